"""What the targets of registered checks saw is what was asked for, and what Prometheus has.

A busy machine makes this slower, but does not change its outcome:

- The interval of a registered check counts from the end of a probe. So load can lengthen a gap
  between two probes, and only jitter can shorten it.
- The targets fail a number of probes, and not for a time.
- A stalled daemon calls a failed probe inconclusive. Those are counted too, and a threshold is
  held against the failures that remain.
"""

import json
import os
import statistics
import tempfile
import time
import unittest
from contextlib import ExitStack, contextmanager
from pathlib import Path

from programs import Background, eventually, run
from targets import Answer, Grpc, Http, Tcp

DAEMON, PROMETHEUS = "127.0.0.1:8500", "127.0.0.1:9090"
KINDS = Http, Tcp, Grpc
# Each kind has its `FailuresBeforeCritical` and `SuccessBeforePassing`, so no constant fits all.
THRESHOLDS = {Http: (3, 2), Tcp: (2, 3), Grpc: (4, 2)}
DEFAULT_JITTER, WIDE_JITTER = 0.05, 0.3
# In seconds. The default jitter of a shorter interval would drown in the delays of a busy machine.
SPREAD_INTERVAL = 2
# As a share of that interval. It covers the scheduler's tick of 5 ms.
TOLERANCE = 0.01

PROBES, FAILURES = "rollcall_probes_total", "rollcall_probe_failures_total"
INCONCLUSIVE = "rollcall_probe_inconclusive_total"
REASONS = "rollcall_probe_failures_by_reason_total"
DURATIONS = "rollcall_probe_duration_seconds_count"
HEALTHY, CHANGES = "rollcall_target_healthy", "rollcall_target_state_changes_total"


def curl(*arguments):
    return run("/", "curl", "--silent", "--show-error", "--fail", *arguments)


def query(expression):
    answer = curl(f"http://{PROMETHEUS}/api/v1/query", "--data-urlencode", f"query={expression}")
    return json.loads(answer)["data"]["result"]


class Scrape:
    """The latest samples that Prometheus has of a target, which is a service of its own."""

    def __init__(self, target):
        self.series = query(f'{{service_name="{target.name}", protocol="{target.protocol}"}}')
        assert self.values(PROBES), f"Prometheus has no probes of {target.name}"

    def values(self, name, **labels):
        wanted = {"__name__": name, **labels}.items()
        return [float(one["value"][1]) for one in self.series if wanted <= one["metric"].items()]

    def total(self, name, **labels):
        return sum(self.values(name, **labels))


def register(target, **settings):
    # No probe times out, however busy the machine is, and a silent target gets no further one.
    check = target.check() | {"Timeout": "1h"} | settings
    body = json.dumps({"Name": target.name, "Address": target.address, "Check": check})
    curl("--request", "PUT", "--data", body, f"http://{DAEMON}/v1/agent/service/register")


@contextmanager
def deployment(targets):
    """The targets' servers, a daemon with its default settings, and a Prometheus."""
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        for target in targets:
            stack.enter_context(target.server())
        job = {"job_name": "rollcall", "static_configs": [{"targets": [DAEMON]}]}
        settings = {"global": {"scrape_interval": "2s"}, "scrape_configs": [job]}
        (folder / "prometheus.yml").write_text(json.dumps(settings))
        (folder / "rollcall.yml").write_text("{}")
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"]
        commands = {
            PROMETHEUS: ["prometheus", *flags, f"--web.listen-address={PROMETHEUS}"],
            DAEMON: [os.environ["ROLLCALL_BIN"], "run", "--config=rollcall.yml"],
        }
        for address, command in commands.items():
            program = stack.enter_context(Background(folder, *command))
            program.await_answer("--fail", f"http://{address}/-/ready")
        yield


def shares(targets):
    """The gaps between the probes of these targets, as shares of the interval."""
    return [gap / SPREAD_INTERVAL for target in targets for gap in target.gaps()]


class Registered(unittest.TestCase):
    def test_the_gaps_between_probes_spread_as_far_as_the_jitter(self):
        usual = {kind: [kind(f"{kind.protocol}-{n}") for n in range(3)] for kind in KINDS}
        wide = {kind: kind(f"{kind.protocol}-wide") for kind in KINDS}
        even = {kind: kind(f"{kind.protocol}-even") for kind in KINDS}
        all_usual = [target for targets in usual.values() for target in targets]
        targets = [*all_usual, *wide.values(), *even.values()]
        interval = f"{SPREAD_INTERVAL}s"
        with deployment(targets):
            for target in all_usual:
                register(target, Interval=interval)
            for kind in KINDS:
                register(wide[kind], Interval=interval, Jitter=f"{WIDE_JITTER:.0%}")
                register(even[kind], Interval=interval, Jitter="0%")
            for target in targets:
                self.await_probes(target, 11)

            # Two neighbouring probes may each move by the jitter, towards each other.
            usual_reach, wide_reach = 2 * DEFAULT_JITTER, 2 * WIDE_JITTER
            for kind in KINDS:
                self.await_spread(usual[kind], beyond=TOLERANCE)
                self.await_spread([wide[kind]], beyond=usual_reach + TOLERANCE)
                self.assert_floor(usual[kind], 1 - usual_reach)
                self.assert_floor([wide[kind]], 1 - wide_reach)
                self.assert_floor([even[kind]], 1)
            # Jitter that only shortened gaps would give 0.975 or less. Chance moves it by about 0.003.
            self.assertGreater(statistics.mean(shares(all_usual)), 0.98)
            self.assert_totals(targets)

    def test_the_status_changes_at_the_thresholds_and_every_probe_is_counted(self):
        falls = {kind(kind.protocol): fall for kind, (fall, _) in THRESHOLDS.items()}
        rises = {target: THRESHOLDS[type(target)][1] for target in falls}
        targets = list(falls)
        with deployment(targets):
            for target in targets:
                fall, rise = falls[target], rises[target]
                register(
                    target, Interval="1s", FailuresBeforeCritical=fall, SuccessBeforePassing=rise
                )
            self.await_status(targets, "passing")
            self.assert_threshold(falls, Answer.FAIL, amid=Answer.PASS)

            for target in targets:
                target.play(Answer.FAIL, 0, then=Answer.FAIL)
            self.await_status(targets, "critical")
            self.assert_threshold(rises, Answer.PASS, amid=Answer.FAIL)
            self.assert_totals(targets)

    def await_probes(self, target, count):
        eventually(lambda: self.assertGreaterEqual(len(target.probes()), count, target.name))

    def await_spread(self, targets, beyond):
        """Waits for gaps that differ from the interval by more than this share, to either side."""

        def spread():
            gaps = shares(targets)
            about = f"{targets[0].name} has gaps of {min(gaps):.3f} to {max(gaps):.3f} intervals"
            self.assertGreaterEqual(sum(gap < 1 - beyond for gap in gaps), 2, about)
            self.assertGreaterEqual(sum(gap > 1 + beyond for gap in gaps), 2, about)

        eventually(spread)

    def assert_floor(self, targets, share):
        self.assertGreater(min(shares(targets)), share - TOLERANCE, targets[0].name)

    def await_status(self, targets, status):
        """In Prometheus and in the registry."""

        def agreement():
            for target in targets:
                self.assertEqual(Scrape(target).values(HEALTHY), [status == "passing"], target.name)
                checks = json.loads(curl(f"http://{DAEMON}/v1/health/checks/{target.name}"))
                self.assertEqual([check["Status"] for check in checks], [status], target.name)

        eventually(agreement)

    def assert_threshold(self, thresholds, answer, amid):
        """A streak of this answer changes the status if it reaches the threshold, and only then."""
        for shortfall in 1, 0:
            before = {target: self.settled(target, amid) for target in thresholds}
            streaks = {target: count - shortfall for target, count in thresholds.items()}
            ends = {}
            for target, streak in streaks.items():
                target.play(answer, streak, then=amid)
                ends[target] = len(target.probes()) + streak
            for target, threshold in thresholds.items():
                after = self.settled(target, amid, beyond=ends[target])
                failures = after.total(FAILURES) - before[target].total(FAILURES)
                streak = failures if answer is Answer.FAIL else streaks[target]
                self.assertEqual(
                    after.total(CHANGES) - before[target].total(CHANGES),
                    2 if streak >= threshold else 0,
                    f"changes of {target.name} after {streak:.0f} times {answer.name}",
                )

    def settled(self, target, answer, beyond=0):
        """A scrape with more probes than that, and with the status to which this answer leads."""

        def scrape():
            found = Scrape(target)
            self.assertGreater(found.total(PROBES) + found.total(INCONCLUSIVE), beyond, target.name)
            self.assertEqual(found.values(HEALTHY), [answer is Answer.PASS], target.name)
            return found

        return eventually(scrape)

    def assert_totals(self, targets):
        """Stops the probing, and compares rate, errors and duration with the targets' records."""
        for target in targets:
            target.play(Answer.SILENCE, 0, then=Answer.SILENCE)
        # In an older scrape, a missing last probe could make up for one that was counted twice.
        later_scrape = f"up == 1 and timestamp(up) > {time.time()}"
        eventually(lambda: self.assertTrue(query(later_scrape)))

        def agreement():
            for target in targets:
                found = Scrape(target)
                probes, failures = len(target.probes()), target.failures()
                # Each is a probe that failed at the target. Only its duration counts.
                inconclusive = found.total(INCONCLUSIVE)
                self.assertEqual(found.total(PROBES), probes - inconclusive, target.name)
                self.assertEqual(found.total(FAILURES), failures - inconclusive, target.name)
                by_reason = found.total(REASONS, reason=target.reason)
                self.assertEqual(by_reason, failures - inconclusive, target.name)
                self.assertEqual(found.total(DURATIONS), probes, target.name)

        eventually(agreement)


if __name__ == "__main__":
    unittest.main()
