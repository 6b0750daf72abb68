#!/usr/bin/env python3
"""Loads the present files of rules together with those of each release, as after an update of only some.

    tests/rules/mixed.py

Every outage that pages with the release's files must page with each mixture too, or else
RollcallRulesOutdated must fire.
"""

import itertools
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
RELEASES = "dde7df1", "9902d709", "b55c40de", "ffea9155", "0256a784"
FILES = "rollcall.rules.yml", "rollcall.alerts.yml", "rollcall-kubernetes.alerts.yml"

DAEMON = 'job="rollcall", instance="a", node="n1"'
CHECK = f'{DAEMON}, service_name="web", check="http", protocol="http"'
HUB = 'job="rollcall", instance="hub", node="n1"'
ALWAYS, NEVER = "1x30", "0x30"

DOWN = {
    f"up{{{DAEMON}}}": ALWAYS,
    f'rollcall_targets{{{CHECK}, state="critical"}}': ALWAYS,
    f'rollcall_targets{{{CHECK}, state="passing"}}': NEVER,
    f'rollcall_service_instances{{{DAEMON}, service_name="web", state="critical"}}': ALWAYS,
}
READY_HUB = {f"{name}{{{HUB}}}": ALWAYS for name in ("up", "rollcall_hub_ready", "rollcall_hub_leader")}
PEER = f'{DAEMON}, service_name="rollcall-peers", source_node="n1", target="n2.peer"'

# The alert that must page, and the series from which it must.
OUTAGES = {
    "counted": ("RollcallCheckDown", DOWN),
    "exported": (
        "RollcallCheckDown",
        DOWN
        | {
            f"rollcall_pages_exported{{{DAEMON}}}": ALWAYS,
            f'rollcall_service_page{{{DAEMON}, service_name="web", check="http"}}': ALWAYS,
        },
    ),
    "intermittent": (
        "RollcallCheckDown",
        {
            f'rollcall_targets{{{CHECK}, state="passing"}}': ALWAYS,
            f'rollcall_service_instances{{{DAEMON}, service_name="web", state="passing"}}': ALWAYS,
            f'rollcall_service_intermittent{{{DAEMON}, service_name="web"}}': ALWAYS,
        },
    ),
    "budget": (
        "RollcallErrorBudgetBurn",
        {
            f'rollcall_targets{{{CHECK}, state="passing"}}': "2x30",
            f'rollcall_targets{{{CHECK}, state="critical"}}': ALWAYS,
            f"rollcall_check_slo_objective_ratio{{{CHECK}}}": "0.999x30",
            f"rollcall_probes_total{{{CHECK}}}": "0+18x30",
            f"rollcall_probe_failures_total{{{CHECK}}}": "0+6x30",
        },
    ),
    "budget-of-a-service": (
        "RollcallErrorBudgetBurn",
        {
            f'rollcall_targets{{{CHECK}, state="passing"}}': ALWAYS,
            f"rollcall_check_slo_objective_ratio{{{CHECK}}}": "0.999x30",
            f"rollcall_check_observed_seconds_total{{{CHECK}}}": "0+60x30",
            f"rollcall_check_failing_seconds_total{{{CHECK}}}": "0+20x30",
            f"rollcall_probes_total{{{CHECK}}}": "0+18x30",
            f"rollcall_probe_failures_total{{{CHECK}}}": "0+6x30",
            f'rollcall_service_observed_seconds_total{{{DAEMON}, service_name="web"}}': "0+60x30",
            f'rollcall_service_downtime_seconds_total{{{DAEMON}, service_name="web"}}': "0+20x30",
        },
    ),
    "workload": (
        "RollcallCheckDown",
        READY_HUB
        | {
            f'rollcall_workload_condition_timestamp_seconds{{{HUB}, service_name="web.shop", '
            'target_namespace="shop", condition="down"}': ALWAYS
        },
    ),
    "lost-node": (
        "RollcallNodeLost",
        READY_HUB
        | {
            f'rollcall_node_condition_timestamp_seconds{{{HUB}, service_name="n2.node", '
            'target_node="n2", condition="lost"}': ALWAYS
        },
    ),
    "unreachable-node": ("RollcallNodeUnreachable", {f"rollcall_target_healthy{{{PEER}}}": NEVER}),
    "no-daemon": ("RollcallDown", {f"up{{{DAEMON}}}": NEVER}),
}


def scene(name, alert, series):
    page = f'ALERTS{{alertname="{alert}", severity="critical", alertstate="firing"}}'
    ticket = 'ALERTS{alertname="RollcallRulesOutdated", alertstate="firing"}'
    pages = f"group({page} or {ticket})"
    return {
        "interval": "1m",
        "input_series": [{"series": it, "values": values} for it, values in series.items()],
        # promtool quotes the expression that fails, but not always the name of its test.
        "promql_expr_test": [
            {
                "expr": f"{pages} # {name}",
                "eval_time": "15m",
                "exp_samples": [{"labels": "{}", "value": 1}],
            }
        ],
    }


def silent_outages(texts):
    """Those of which nobody hears with files of these texts."""
    with tempfile.TemporaryDirectory() as folder:
        for name, text in zip(FILES, texts, strict=True):
            Path(folder, name).write_text(text)
        scenes = [scene(name, *outage) for name, outage in OUTAGES.items()]
        test = {"rule_files": FILES, "evaluation_interval": "1m", "tests": scenes}
        Path(folder, "test.yml").write_text(json.dumps(test))
        command = "promtool", "test", "rules", "test.yml"
        done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)
    silent = set(re.findall(r'# ([-a-z]+)"', done.stdout + done.stderr))
    assert silent or done.returncode == 0, done.stdout + done.stderr
    return silent


def git(*arguments):
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=False)


def main():
    present = [(ROOT / "alerts" / name).read_text() for name in FILES]
    assert not silent_outages(present), silent_outages(present)
    faults = 0
    for release in RELEASES:
        if git("cat-file", "-e", release).returncode:
            print(f"NOT TESTED: this checkout lacks the commit {release}")
            return 77
        former = [git("show", f"{release}:alerts/{name}").stdout or "groups: []" for name in FILES]
        excused = silent_outages(former)
        for count in (1, 2):
            for updated in itertools.combinations(FILES, count):
                texts = [new if name in updated else old for name, new, old in zip(FILES, present, former, strict=True)]
                lost = silent_outages(texts) - excused
                faults += bool(lost)
                print(f"{'FAIL' if lost else 'ok  '}  {release} with {' and '.join(updated)}", *sorted(lost))
    return int(faults > 0)


if __name__ == "__main__":
    sys.exit(main())
