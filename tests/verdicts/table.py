"""The table of outages. Each row is a service, with what happens to it and what people must be told.

The expectations are written out, not computed, so that they share no mistake with the daemon.
"""

from dataclasses import dataclass, replace

ANNOUNCED, UNANNOUNCED = "announced", "unannounced"


@dataclass(frozen=True)
class Instance:
    state: str
    # The ids of its checks, a letter each, and of those that fail during the outage.
    checks: str = "a"
    failing: str = ""


def fails(failing, of):
    return Instance("critical", of, failing)


PASSES = Instance("passing")
PASSES_ABC = Instance("passing", "abc")
FAILS = fails("a", of="a")
# It fails, but not yet often enough to be critical.
WARNS = Instance("warning", failing="a")
# Its first probe is not due yet.
PENDING = Instance("pending")
# It has passed, and then the daemons lose their route to it, which makes probes inconclusive.
STALE = Instance("stale")
# They have never had a route to it.
INCONCLUSIVE = Instance("inconclusive")
# It fails, as an instance that is being worked on does.
IN_MAINTENANCE = Instance("maintenance", failing="a")


@dataclass(frozen=True)
class Row:
    name: str
    instances: list[Instance]
    # On the status page and the badge.
    reads: str
    # The level of the chat's last message about an outage.
    chat: str | None = None
    # The checks for which RollcallCheckDown fires; `a|b` is exactly one of the two. PagerDuty rings
    # if there are any.
    pages: str = ""
    # A window with `mute_only` is open, which the status page names or not.
    window: str | None = None
    # The outage ends while a daemon is stopped.
    recovers: bool = False
    # The chat also hears that the service cannot be checked.
    unchecked: bool = False
    # It pages well before it is down, so Alertmanager gets an update.
    grows: bool = False

    @property
    def critical(self):
        """An incident is open for so many instances."""
        return sum(it.state == "critical" for it in self.instances)

    def after_the_restart(self):
        if not self.recovers:
            return self
        reads = "maintenance" if self.window == ANNOUNCED else "up"
        instances = [PASSES] * len(self.instances)
        return replace(self, instances=instances, reads=reads, chat=self.chat and "resolved", pages="")


TABLE = [
    Row("all-pass", [PASSES] * 3, "up"),
    Row("one-of-three", [FAILS, PASSES, PASSES], "degraded", "warning"),
    Row("half", [FAILS, PASSES], "degraded", "warning"),
    Row("two-of-three", [FAILS, FAILS, PASSES], "degraded", "critical", "a"),
    Row("all-fail", [FAILS] * 3, "down", "critical", "a"),
    # Uneven checks.
    Row("each-another-check", [fails(it, of="abc") for it in "abc"], "down", "critical", "a|b|c"),
    Row("extra-check", [PASSES, fails("b", of="ab"), PASSES, PASSES], "degraded", "warning"),
    # An alert keeps the check under which it began, so these page only once the choice is clear.
    Row("worst-check", [fails(it, of="abc") for it in "abb"] + [PASSES_ABC] * 2, "degraded", "critical", "b"),
    Row("two-checks", [fails("ab", of="abc")] * 2 + [PASSES_ABC], "degraded", "critical", "a b"),
    # Instances that neither pass nor fail.
    Row("two-warn", [WARNS, FAILS, WARNS], "degraded", "warning"),
    Row("two-pending", [PENDING, FAILS, PENDING], "unknown", "warning"),
    Row("two-stale", [STALE, FAILS, STALE], "unknown", "warning", unchecked=True),
    Row("stale-and-failing", [STALE, FAILS, FAILS], "down", "critical", "a", unchecked=True, grows=True),
    Row("stale-and-passing", [PASSES, PASSES, STALE], "degraded", unchecked=True),
    Row("two-inconclusive", [INCONCLUSIVE, FAILS, INCONCLUSIVE], "down", "critical", "a", unchecked=True),
    # Maintenance.
    Row("all-in-maintenance", [IN_MAINTENANCE] * 3, "maintenance"),
    Row("last-in-service", [IN_MAINTENANCE, IN_MAINTENANCE, FAILS], "down", "critical", "a"),
    Row("muted", [FAILS] * 3, "down", window=UNANNOUNCED),
    Row("announced", [FAILS] * 3, "maintenance", window=ANNOUNCED),
    # Outages that end.
    Row("announced-and-over", [FAILS], "maintenance", window=ANNOUNCED, recovers=True),
    Row("over", [FAILS], "down", "critical", "a", recovers=True),
]
