"""Scenes that last hours. promtool plays them to the shipped rules, as series of one daemon.

Each is played with direct alerts on and off. There is no Alertmanager here: an alert counts each
time that it begins to fire without RollcallCheckDown to mute it. Tickets about the error budget are
not counted.
"""

import json
import subprocess
from dataclasses import dataclass, replace
from itertools import accumulate

from harness import Failure
from lab import ROOT

PASSING, CRITICAL, MAINTENANCE, STALE = "passing", "critical", "maintenance", "stale"
WELL, DOWN = (PASSING,) * 3, (CRITICAL,) * 3
ONE_DOWN = (CRITICAL, PASSING, PASSING)


@dataclass(frozen=True)
class Span:
    name: str
    # Minutes, and the states of the three targets.
    phases: list
    # How often each alert is sent. With direct alerts, the rules must not send the daemon's.
    told: dict
    # The seconds between scrapes and between evaluations. 15 costs four times as much.
    steps: tuple = (60,)
    # Whether the user has set the objective. It is 99 % either way.
    has_objective: bool = True
    # Whether the daemon counts the service's downtime, which agents and older releases do not.
    counts_downtime: bool = True


SPANS = [
    Span("hours-of-outage", [(60, WELL), (120, DOWN), (45, WELL)], {"RollcallCheckDown": 1}),
    Span(
        "half-an-hour-of-outage",
        [(120, WELL), (30, DOWN), (0.75, ONE_DOWN), (60, WELL)],
        {"RollcallCheckDown": 1},
        steps=(15, 60),
    ),
    Span(
        "two-outages",
        [(60, WELL), (10, DOWN), (20, WELL), (10, DOWN), (45, WELL)],
        {"RollcallCheckDown": 2},
        steps=(15, 60),
    ),
    Span(
        "hours-of-partial-outage",
        [(60, WELL), (120, ONE_DOWN), (45, WELL)],
        {"RollcallTargetDown": 1},
    ),
    Span(
        "hours-of-partial-outage-by-checks",
        [(60, WELL), (120, ONE_DOWN), (45, WELL)],
        {"RollcallTargetDown": 1, "RollcallErrorBudgetBurn": 1},
        counts_downtime=False,
    ),
    Span(
        "hours-of-partial-outage-by-default",
        [(60, WELL), (120, ONE_DOWN), (45, WELL)],
        {"RollcallTargetDown": 1},
        has_objective=False,
        counts_downtime=False,
    ),
    Span("hours-of-maintenance", [(30, WELL), (120, (MAINTENANCE,) * 3), (45, WELL)], {}),
    Span(
        "hours-without-a-result",
        [(30, WELL), (120, (STALE,) * 3), (15, WELL)],
        {"RollcallCheckUnknown": 1},
    ),
]

# An outage is one page by either way of counting.
SPANS += [
    replace(span, name=f"{span.name}-by-checks", counts_downtime=False)
    for span in SPANS
    if "RollcallCheckDown" in span.told
]

SENT_DIRECTLY = ("RollcallCheckDown", "RollcallTargetDown", "RollcallCheckUnknown")

AUDIBLE = """group by (alertname) (
    ALERTS{alertstate="firing", alertname=~"RollcallCheck(Down|Unknown)"} AGO
    or (
      ALERTS{alertstate="firing", severity="critical"} AGO
      or ALERTS{alertstate="firing", alertname="RollcallTargetDown"} AGO
    ) unless on () (
      ALERTS{alertstate="firing", alertname="RollcallCheckDown"} AGO
      or rollcall_alert_delivered{alert="RollcallCheckDown"} AGO
    )
)"""


def series_of(scrapes, step, is_direct, span):
    """What the daemon exports, given the states of the targets at each scrape."""
    check = {"job": "rollcall", "instance": "d1", "service_name": "web", "check": "http"}

    def series(name, values, **more):
        labels = check | {"protocol": "http"} | more
        selector = ", ".join(f'{key}="{value}"' for key, value in labels.items() if value)
        text = " ".join("stale" if value is None else str(value) for value in values)
        return {"series": f"{name}{{{selector}}}", "values": text}

    def delivered(alert, holds, **more):
        values = [1 if is_direct and holds(states) else None for states in scrapes]
        return series("rollcall_alert_delivered", values, alert=alert, **more)

    def seconds_in(*wanted):
        return accumulate(step * sum(map(states.count, wanted)) for states in scrapes)

    yield series("up", [1] * len(scrapes), service_name="", check="", protocol="")
    yield series("rollcall_check_slo_objective_ratio", [0.99] * len(scrapes), protocol="")
    if span.has_objective:
        yield series("rollcall_check_slo_configured", [1] * len(scrapes), protocol="")
    yield series("rollcall_check_observed_seconds_total", seconds_in(PASSING, CRITICAL))
    yield series("rollcall_check_failing_seconds_total", seconds_in(CRITICAL))
    if span.counts_downtime:
        observed = [step * (PASSING in it or CRITICAL in it) for it in scrapes]
        down = [step * it.count(CRITICAL) // 3 * (it.count(CRITICAL) > it.count(PASSING)) for it in scrapes]
        for name, seconds in (("observed", observed), ("downtime", down)):
            yield series(f"rollcall_service_{name}_seconds_total", accumulate(seconds), check="", protocol="")
    for state in (PASSING, CRITICAL, MAINTENANCE, STALE):
        yield series("rollcall_targets", [states.count(state) for states in scrapes], state=state)
    yield delivered("RollcallCheckDown", lambda it: it.count(CRITICAL) > it.count(PASSING))
    yield delivered("RollcallCheckUnknown", lambda it: STALE in it)
    for n in range(3):
        target, own = f"web-{n + 1}", [states[n] for states in scrapes]
        health = [{PASSING: 1, CRITICAL: 0}.get(state) for state in own]
        yield series("rollcall_target_healthy", health, target=target)
        yield delivered("RollcallTargetDown", lambda it, n=n: it[n] == CRITICAL, target=target)
        # Targets in maintenance are probed too, and are taken to be stopped.
        probes = accumulate(step // 5 * (state != STALE) for state in own)
        failures = accumulate(step // 5 * (state in (CRITICAL, MAINTENANCE)) for state in own)
        yield series("rollcall_probes_total", probes, target=target)
        yield series("rollcall_probe_failures_total", failures, target=target)


def test_of(span, step, is_direct):
    scrapes = [states for minutes, states in span.phases for _ in range(round(minutes * 60 / step))]
    seconds = (len(scrapes) - 1) * step
    now, before = AUDIBLE.replace("AGO", ""), AUDIBLE.replace("AGO", f"offset {step}s")
    question = {
        "expr": f"count_over_time(({now} unless {before})[{seconds}s:{step}s])",
        "eval_time": f"{seconds}s",
        "exp_samples": [
            {"labels": f'{{alertname="{alert}"}}', "value": times}
            for alert, times in span.told.items()
            if not (is_direct and alert in SENT_DIRECTLY)
        ],
    }
    return {
        "interval": f"{step}s",
        "input_series": list(series_of(scrapes, step, is_direct, span)),
        "promql_expr_test": [question],
    }


def play(span, step, folder):
    files = [ROOT / "alerts/rollcall.rules.yml", ROOT / "alerts/rollcall.alerts.yml"]
    lines = [line for path in files for line in path.read_text().splitlines()]
    groups = [line.split()[-1] for line in lines if line.startswith("  - name: ")]
    for mode, is_direct in (("direct", True), ("rules", False)):
        tests = {
            "rule_files": list(map(str, files)),
            "evaluation_interval": f"{step}s",
            "group_eval_order": groups,
            "tests": [test_of(span, step, is_direct)],
        }
        path = folder / f"{mode}.json"
        path.write_text(json.dumps(tests, indent=1))
        command = ["nice", "promtool", "test", "rules", path]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode:
            said = (result.stdout + result.stderr).splitlines()
            raise Failure("\n".join([mode, *(line for line in said if "expr:" not in line)]))
