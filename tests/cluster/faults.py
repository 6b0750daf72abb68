"""The faults. Each is given the daemon to harm, and has undone its harm when it returns."""

import signal
import time
from contextlib import contextmanager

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


def leader_of(stage):
    [leader] = [member for member in stage.etcd if member.is_leader()]
    return leader


def lose_leader(stage, victim):
    leader = leader_of(stage)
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


@contextmanager
def lock_held(daemon):
    """Fails if a lock that is taken at the daemon is lost, although its session is long enough."""

    def ask(method, path, body=None):
        return daemon.call(method, f"/v1/{path}", body, timeout=20).json()

    session = ask("PUT", "session/create", {"TTL": "2m"})["ID"]
    assert ask("PUT", f"kv/held/{session}?acquire={session}")
    yield
    # Nobody is declared failed before a lease's time has passed.
    time.sleep(LONG)
    wait(
        f"the lock that was taken at {daemon.name} is still held",
        lambda: ask("GET", f"kv/held/{session}?consistent")[0].get("Session") == session,
        seconds=30,
    )


def stalled_leader(stage, victim):
    """When it wakes, it still thinks that it leads, and that all leases have expired."""
    with lock_held(victim):
        leader = leader_of(stage)
        leader.process.send_signal(signal.SIGSTOP)
        time.sleep(LONG)
        leader.process.send_signal(signal.SIGCONT)


def full_etcd(stage, victim):
    """etcd raises this alarm when its database reaches the quota, and then refuses every put."""
    member = stage.etcd[0]
    alarm = {"alarm": "NOSPACE", "memberID": member.ask("maintenance/status")["header"]["member_id"]}
    with lock_held(victim):
        member.ask("maintenance/alarm", action="ACTIVATE", **alarm)
        wait(f"{victim.name} notices", lambda: victim.totals()["rollcall_cluster_etcd_full"])
        time.sleep(LONG)
        member.ask("maintenance/alarm", action="DEACTIVATE", **alarm)


def restart(stage, victim):
    assert victim.end(signal.SIGTERM) == 0, f"{victim.name} did not stop cleanly"
    victim.start()
    wait(f"{victim.name} is ready", lambda: victim.call("GET", "/-/ready").status == 200)


def rolling_restart(stage, victim):
    for daemon in stage.daemons:
        restart(stage, daemon)


DEFAULT = {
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

# The long schedule.
ALL = DEFAULT | {fault.__name__: fault for fault in [stalled_leader, full_etcd]}
