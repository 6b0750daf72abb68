"""The Kubernetes dashboard, as the chart installs it, against the stage's Prometheus."""

import json
import math
import re
import time

from lab import api, expect, path
from monitoring import ask, labels

HUB_METRICS = "hub_", "workload", "nodes", "node_condition_"


def is_of_hub(expression):
    """By its first metric, since queries about agents name the hub's to leave hubs out."""
    return expression.partition("rollcall_")[2].startswith(HUB_METRICS)


def every_panel_has_data(began, of_hub: bool):
    """the Kubernetes dashboard's variables have data, and so have the panels that this stage feeds"""
    stored = api("GET", path("configmaps", "rollcall", "rollcall-dashboard-kubernetes"))
    dashboard = json.loads(stored["data"]["rollcall-kubernetes.json"])
    variables = [
        each for each in dashboard["templating"]["list"] if each["type"] == "query"
    ]
    values = {each["name"]: each["allValue"] for each in variables} | {
        "__rate_interval": "15s",
        "__interval": "5s",
        "__range": f"{int(time.time() - began)}s",
    }

    def filled(expression):
        return re.sub(r"\$([a-z_]+)", lambda found: values[found[1]], expression)

    def numbers(expression):
        # A panel that falls back to zero or a note must have had data of its own during the stage.
        expression, *_ = filled(expression).partition("# Otherwise")
        answer = ask(
            "query_range", query=expression, start=began, end=time.time(), step=2
        )["result"]
        return [
            value
            for series in answer
            for _, value in series["values"]
            if math.isfinite(float(value))
        ]

    for variable in variables:
        selector, label = re.fullmatch(
            r"label_values\((.*), (\w+)\)", variable["query"]["query"]
        ).groups()
        expect(
            f"the variable {variable['name']} has choices",
            any(labels(filled(selector), label)),
        )

    panels = [
        panel
        for outer in dashboard["panels"]
        for panel in [outer, *outer.get("panels", [])]
    ]
    queries = [
        (panel["title"], target["expr"])
        for panel in panels
        for target in panel.get("targets", [])
        if is_of_hub(target["expr"]) == of_hub
    ]
    expect("the dashboard has queries", bool(queries))
    expect(
        "panels without data",
        [title for title, expression in queries if not numbers(expression)],
        [],
    )
