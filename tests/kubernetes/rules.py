"""The names of the services' labels in the rules, as the chart and the README's command replace them."""

import re
import shutil

import yaml
from chart import only
from lab import CHART, LOADER, ROOT, WORK, attempt, expect, rendered, run

KEYS = ["team", "app.kubernetes.io/part-of", "example.org/team"]
SHIPPED, OWN = "team, owner, env, environment, tier", "team, part_of"


def of_chart(keys):
    config = {"alerting": {"service_labels": keys}}
    objects = rendered(prometheusRule={"enabled": True}, config=config)
    return only("PrometheusRule", objects)["spec"]["groups"]


def every_alert_has_labels():
    """every alert about a service copies the labels that config.alerting.service_labels names"""
    groups = of_chart(KEYS)
    expect("the shipped names are left", "owner, env" in str(groups), False)
    about_services = [
        rule
        for group in groups
        for rule in group["rules"]
        if "alert" in rule and re.search(r"\bby \([^)]*service_name", rule["expr"])
        if rule["alert"] != "RollcallNodeLost"
    ]
    expect("the alerts were found", len(about_services) > 15)
    for rule in about_services:
        expect(f"{rule['alert']} has the labels", f"{OWN})" in rule["expr"])
    expect("a name with a dot", "group_left (cost_center)" in str(of_chart(["cost.center"])))

    value = "prometheusRule.enabled=true,config.alerting.service_labels={a b}"
    done = attempt("helm", "template", CHART, "--set", value)
    expect(done.stderr, done.returncode != 0 and "service_labels" in done.stderr)


def command_of_readme():
    """the command in alerts/README.md gives the plain files the same rules as the chart"""
    folder = WORK / "own-labels"
    folder.mkdir()
    files = [shutil.copy(it, folder) for it in sorted(ROOT.glob("alerts/rollcall*.yml"))]
    readme = (ROOT / "alerts/README.md").read_text()
    (command,) = re.findall(rf"(?m)^sed .*{SHIPPED}.*", readme)
    run("env", f"--chdir={folder}", "sh", "-c", command)
    groups = []
    for name in files:
        with open(name) as file:
            groups += yaml.load(file, LOADER)["groups"]
    expect("the rules are the same", groups == of_chart(KEYS))


SCENARIOS = every_alert_has_labels, command_of_readme
