"""The names of the services' labels in the rules, as the chart and the README's command replace them."""

import re
import shutil

import yaml
from chart import only
from lab import CHART, LOADER, ROOT, WORK, attempt, expect, rendered, run

KEYS = ["team", "app.kubernetes.io/part-of", "example.org/team"]
SHIPPED, OWN = "team, owner, env, environment, tier", "team, part_of"


def of_chart(keys, **more):
    config = {"alerting": {"service_labels": keys, **more}}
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
    """the commands in alerts/README.md give the plain files the same rules as the chart"""
    folder = WORK / "own-labels"
    folder.mkdir()
    files = [shutil.copy(it, folder) for it in sorted(ROOT.glob("alerts/rollcall*.yml"))]
    readme = (ROOT / "alerts/README.md").read_text()
    for replaced in SHIPPED, "common_labels":
        (command,) = re.findall(rf"(?m)^sed .*{replaced}.*", readme)
        run("env", f"--chdir={folder}", "sh", "-c", command)
    groups = []
    for name in files:
        with open(name) as file:
            groups += yaml.load(file, LOADER)["groups"]
    expect("the rules are the same", groups == of_chart(KEYS, common_labels=True))


def common_labels():
    """with config.alerting.common_labels, and only then, the rules' alerts have a service and an instance"""

    def labels(name, **settings):
        rules = [rule for group in of_chart([], **settings) for rule in group["rules"]]
        own = [rule["labels"] for rule in rules if rule.get("alert") == name]
        return {(it.get("service"), it.get("instance")) for it in own}

    for name, instance in (
        ("RollcallCheckDown", "service_name"),
        ("RollcallTargetDown", "target"),
        ("RollcallNodeLost", "node"),
    ):
        wanted = {("{{ $labels.service_name }}", f"{{{{ $labels.{instance} }}}}")}
        expect(name, labels(name, common_labels=True), wanted)
        expect(f"{name} by default", labels(name), {(None, None)})


SCENARIOS = every_alert_has_labels, common_labels, command_of_readme
