"""The scenes: what happens, and exactly what people are told.

A scene fails on any notification that its next `told` does not list. One reads
`RECEIVER: ALERT SUBJECT from SENDER` or `RECEIVER: ALERT resolved`. `{sender}` is `d1` with direct
alerts and `the rule` without. Unless its Setup says otherwise, a scene has one daemon, d1, which
probes three instances of the service web every 5 s. The steps are methods of Lab.
"""

from dataclasses import dataclass, field
from signal import SIGKILL

from lab import DIRECT, RULES, WEB, Lab, Setup, step

told, calm, sees = step(Lab.told), step(Lab.calm), step(Lab.sees)
silence_until, silence_for = step(Lab.silence_until), step(Lab.silence_for)
fail, mend, fail_probes = step(Lab.fail), step(Lab.mend), step(Lab.fail_probes)
maintenance, servfail = step(Lab.maintenance), step(Lab.servfail)
remove, replace = step(Lab.remove), step(Lab.replace)
restart, stop, start_etcd = step(Lab.restart), step(Lab.stop), step(Lab.start_etcd)
fill_etcd, free_etcd, route = step(Lab.fill_etcd), step(Lab.free_etcd), step(Lab.route)
refuse, was_refused = step(Lab.refuse), step(Lab.was_refused)
limit_requests, webhook_answers = step(Lab.limit_requests), step(Lab.webhook_answers)


@dataclass(frozen=True)
class Scene:
    name: str
    steps: list
    setup: Setup = field(default_factory=Setup)
    modes: tuple = (DIRECT, RULES)
    lab: type = Lab


PAGE = "page: RollcallCheckDown web from {sender}"
PAGE_BY_RULE = "page: RollcallCheckDown web from the rule"
PAGE_ENDS = "page: RollcallCheckDown resolved"
TICKET_ENDS = "ticket: RollcallTargetDown resolved"
UNKNOWN = "ticket: RollcallCheckUnknown web from {sender}"
UNKNOWN_ENDS = "ticket: RollcallCheckUnknown resolved"

# By then a rule that should have stood down has notified, and so has a ticket that should be muted.
LONG_ENOUGH = silence_until(175)
RECOVERY = [mend(*WEB), told(PAGE_ENDS), calm()]

# Four instances, so that no daemon has a majority of them.
SHARED = (*WEB, "web-4")
CLUSTER = {name: {"web": SHARED} for name in ("d1", "d2", "d3")}

SCENES = [
    # Outages
    Scene("outage", [fail(*WEB), told(PAGE), LONG_ENOUGH, *RECOVERY]),
    Scene(
        "partial-outage",
        [
            fail("web-1"),
            told("ticket: RollcallTargetDown web-1 from {sender}"),
            LONG_ENOUGH,
            mend("web-1"),
            told(TICKET_ENDS),
            calm(),
        ],
    ),
    Scene(
        "outage-that-spreads",
        [fail("web-1"), silence_for(45), fail(*WEB), told(PAGE), LONG_ENOUGH, *RECOVERY],
    ),
    Scene(
        "blip",
        [
            fail_probes(2, *WEB),
            fail("web-1"),
            sees("critical", 1),
            silence_for(15),
            mend("web-1"),
            LONG_ENOUGH,
            calm(),
        ],
    ),
    # Maintenance
    Scene(
        "maintenance-with-restarts",
        [
            maintenance(True, *WEB),
            fail(*WEB),
            silence_for(30),
            restart("d1"),
            LONG_ENOUGH,
            mend(*WEB),
            maintenance(False, *WEB),
            sees("passing", 3),
            silence_for(80),
            calm(),
        ],
    ),
    Scene(
        "maintenance-in-an-outage",
        [
            fail(*WEB),
            told(PAGE),
            maintenance(True, *WEB),
            told("page: RollcallCheckDown closed by maintenance"),
            LONG_ENOUGH,
            calm(),
        ],
    ),
    # Recoveries
    Scene(
        "recovery-one-by-one",
        [
            fail(*WEB),
            told(PAGE),
            silence_until(52),
            mend("web-1", "web-2"),
            sees("passing", 2),
            silence_for(40),
            *RECOVERY,
        ],
    ),
    Scene(
        "recovery-of-all-but-one",
        [
            fail(*WEB),
            told(PAGE),
            mend("web-1", "web-2"),
            told(PAGE_ENDS, "ticket: RollcallTargetDown *web-3 from {sender}"),
        ],
    ),
    Scene(
        "check-removed-in-an-outage",
        [fail(*WEB), told(PAGE), remove("web"), told(PAGE_ENDS), calm()],
        Setup({"d1": {"web": WEB, "db": ["db-1"]}}),
    ),
    Scene(
        "recovery-by-new-instances",
        [
            fail(*WEB),
            told(PAGE),
            replace("web", "new-1", "new-2", "new-3"),
            told(PAGE_ENDS),
            LONG_ENOUGH,
            calm(),
        ],
        modes=(RULES,),
    ),
    # Restarts in an outage
    Scene(
        "rollcall-restarts",
        [
            fail(*WEB),
            told(PAGE),
            restart("d1"),
            silence_for(30),
            restart("d1", SIGKILL),
            LONG_ENOUGH,
            *RECOVERY,
        ],
    ),
    Scene(
        "alertmanager-restarts",
        [fail(*WEB), told(PAGE), silence_for(5), restart("alertmanager"), LONG_ENOUGH, *RECOVERY],
    ),
    Scene(
        "rollcall-dies",
        [
            fail(*WEB),
            told(PAGE),
            stop("d1", SIGKILL),
            silence_for(240),
            told("page: RollcallDown rollcall from the rule"),
        ],
    ),
    # Delivery
    Scene(
        "clock-ten-minutes-behind",
        [fail(*WEB), told(PAGE), LONG_ENOUGH, *RECOVERY],
        Setup(clock="-10m"),
        modes=(DIRECT,),
    ),
    Scene(
        "proxy-refuses-large-requests",
        [limit_requests(12_000), fail(*WEB), told(PAGE), LONG_ENOUGH, *RECOVERY],
        Setup(resend_interval="15s"),
        modes=(DIRECT,),
    ),
    *(
        Scene(
            f"proxy-gives-the-daemon-{status}",
            [
                refuse(status, "daemons"),
                fail(*WEB),
                told(PAGE_BY_RULE),
                was_refused("daemons"),
                refuse(None, "daemons"),
                silence_for(100),
                *RECOVERY,
            ],
            modes=(DIRECT,),
        )
        for status in (413, 503)
    ),
    Scene(
        "delivery-breaks-in-an-outage",
        [
            fail(*WEB),
            told(PAGE),
            refuse(503, "daemons"),
            # The incident stays open, and the rule takes it over.
            told(PAGE_BY_RULE),
            refuse(None, "daemons"),
            *RECOVERY,
        ],
        modes=(DIRECT,),
    ),
    Scene(
        "alertmanager-refuses-for-a-while",
        [
            refuse(507, "daemons", "prometheus"),
            fail(*WEB),
            sees("critical", 3),
            silence_for(25),
            refuse(None, "daemons", "prometheus"),
            told(PAGE),
            LONG_ENOUGH,
            *RECOVERY,
        ],
    ),
    Scene(
        "webhook-across-a-restart",
        [
            webhook_answers(503),
            fail("web-1"),
            told(PAGE),
            restart("d1"),
            webhook_answers(200),
            told("webhook: web-1 critical"),
            restart("d1"),
            silence_for(20),
            mend("web-1"),
            told("webhook: web-1 passing", PAGE_ENDS),
            calm(),
        ],
        Setup({"d1": {"web": ["web-1"]}}, webhook=True),
        modes=(DIRECT,),
    ),
    Scene(
        "webhook-of-a-removed-check",
        [
            fail("web-1"),
            told("webhook: web-1 critical", PAGE),
            remove("web"),
            told("webhook: web-1 removed", PAGE_ENDS),
            calm(),
        ],
        Setup({"d1": {"web": ["web-1"], "db": ["db-1"]}}, webhook=True),
        modes=(DIRECT,),
    ),
    # Several daemons
    Scene(
        "two-daemons-have-the-same-instance",
        [
            fail("d1/web", "d2/web"),
            told(PAGE, "ticket: RollcallTargetDown web from d2"),
            mend("d1/web"),
            # Alertmanager adds to the open ticket the end of what it had muted.
            told(PAGE_ENDS, "ticket: RollcallTargetDown web from d1 is over, web from d2"),
            silence_until(210),
            mend("d2/web"),
            told(TICKET_ENDS),
            calm(),
        ],
        Setup({"d1": {"web": ["web"]}, "d2": {"web": ["web", "web-2", "web-3"]}}),
        modes=(DIRECT,),
    ),
    *(
        Scene(
            "shared-outage",
            [
                fail(*SHARED),
                told(f"page: RollcallCheckDown web from {sender}"),
                LONG_ENOUGH,
                mend(*SHARED),
                told(PAGE_ENDS),
                calm(),
            ],
            Setup(CLUSTER, shared=True),
            modes=(mode,),
        )
        for mode, sender in ((DIRECT, "the cluster"), (RULES, "the rule"))
    ),
    Scene(
        "etcd-away",
        [
            stop("etcd", SIGKILL),
            fail(*SHARED),
            told("page: RollcallCheckDown web from *", "page: RollcallClusterDisconnected *rule"),
            start_etcd(),
            mend(*SHARED),
            told(PAGE_ENDS, "page: RollcallClusterDisconnected resolved"),
            calm(),
        ],
        Setup(CLUSTER, shared=True, may_update=("RollcallClusterDisconnected",)),
    ),
    Scene(
        "etcd-full",
        [
            fill_etcd(),
            fail(*SHARED),
            told("page: RollcallCheckDown web from *", "page: RollcallEtcdFull rollcall from *"),
            LONG_ENOUGH,
            free_etcd(),
            mend(*SHARED),
            told(PAGE_ENDS, "page: RollcallEtcdFull resolved"),
            calm(),
        ],
        Setup(CLUSTER, shared=True),
    ),
    # Names, and checks without a verdict
    Scene(
        "one-name-gives-servfail",
        [servfail("web"), told(PAGE), LONG_ENOUGH, servfail(), told(PAGE_ENDS), calm()],
        Setup({"d1": {"web": WEB, "db": ["db-1"], "mail": ["mail-1"]}}, by_name=True),
    ),
    Scene(
        "check-becomes-stale",
        [route(False), told(UNKNOWN), silence_until(200), route(True), told(UNKNOWN_ENDS), calm()],
    ),
    Scene(
        "check-stays-unknown",
        [told(UNKNOWN), silence_until(200), servfail(), told(UNKNOWN_ENDS), calm()],
        Setup(by_name=True, unresolvable=("web",)),
    ),
    Scene(
        "webhook-of-a-stale-check",
        [
            route(False),
            told("webhook: web-1 unknown", UNKNOWN),
            route(True),
            told("webhook: web-1 passing", UNKNOWN_ENDS),
            calm(),
        ],
        Setup({"d1": {"web": ["web-1"]}}, webhook=True),
        modes=(DIRECT,),
    ),
]
