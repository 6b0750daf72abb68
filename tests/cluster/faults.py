"""The faults. Each is given the daemon to harm, and has undone its harm when it returns."""

import signal
import time

from lab import wait
from servers import RELAY, TARGETS

# Longer than a daemon's lease.
LONG = 8


def kill(stage, victim):
    victim.end()
    time.sleep(LONG)
    victim.start()


def sigstop(stage, victim):
    victim.process.send_signal(signal.SIGSTOP)
    time.sleep(LONG)
    victim.process.send_signal(signal.SIGCONT)


def cut_off(victim, *addresses):
    victim.cut(*addresses)
    time.sleep(LONG)
    victim.heal()


def cut_from_etcd(stage, victim):
    cut_off(victim, RELAY)


def cut_from_targets(stage, victim):
    cut_off(victim, *TARGETS)


def cut_from_some_targets(stage, victim):
    """The daemon still hears others, so only the quorum can tell that the fault is its own."""
    cut_off(victim, TARGETS[0])


def late_writes(stage, victim):
    """The daemon sees recoveries, which reach etcd when it has lost its claims and they are false."""
    targets = stage.fresh_targets(6, victim)
    for name in targets:
        stage.world.stop(name)
    stage.published()
    for name in targets:
        stage.world.start(name)
    stage.relay.delays[victim.address] = LONG
    time.sleep(2.5)
    for name in targets:
        stage.world.stop(name)
    time.sleep(LONG + 3)
    del stage.relay.delays[victim.address]


def lose_leader(stage, victim):
    [leader] = [member for member in stage.etcd if member.is_leader()]
    leader.end()
    time.sleep(LONG)
    leader.start(stage.etcd)


def lose_etcd(stage, victim):
    for member in stage.etcd:
        member.end()
    time.sleep(LONG)
    for member in stage.etcd:
        member.start(stage.etcd)


def compaction(stage, victim):
    """The revision at which the daemon's watches stopped is gone when it returns."""
    victim.cut(RELAY)
    time.sleep(LONG / 2)
    stage.etcd[0].ask("kv/compaction", revision=stage.history.revision - 1, physical=True)
    victim.heal()


def rolling_restart(stage, victim):
    for daemon in stage.daemons:
        assert daemon.end(signal.SIGTERM) == 0, f"{daemon.name} did not stop cleanly"
        daemon.start()
        wait(f"{daemon.name} is ready", lambda d=daemon: d.call("GET", "/-/ready").status == 200)


ALL = {
    fault.__name__: fault
    for fault in [
        kill,
        sigstop,
        cut_from_etcd,
        cut_from_targets,
        cut_from_some_targets,
        late_writes,
        lose_leader,
        lose_etcd,
        compaction,
        rolling_restart,
    ]
}
