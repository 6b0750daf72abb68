"""Installs a release's chart with its image, from the folder of the chart. Run by tests/package/run.sh."""

import os
import sys
from pathlib import Path

from installs import RESTRICTED, await_text, output
from lab import ROOT, agents, await_rollout, create_namespace, expect, items, run
from workloads import create_deployment, ready_pods


def main(chart):
    expect("the chart is in the repository", chart.is_relative_to(ROOT), False)
    os.chdir(chart.parent)
    create_namespace("rollcall", **RESTRICTED)
    create_namespace("shop")
    create_deployment("shop", "web", 1)

    # No tag: the chart's own must be that of the image.
    values = "--set=image.repository=localhost/rollcall,dashboards.enabled=true"
    run("helm", "install", "rollcall", chart.name, "--namespace=rollcall", values)
    await_rollout("daemonset", "rollcall", "rollcall")
    expect("ready agents", list(agents()), ["node1"])
    dashboards = items("configmaps", "rollcall", "grafana_dashboard=1")
    expect("there are dashboards", bool(dashboards))
    print("ok    the packaged chart installs, and the agent of the image is ready")

    ready_pods("shop", "web")
    agent = "kubectl", "--namespace=rollcall", "exec", "daemonset/rollcall", "--"
    ls = *agent, "/rollcall", "ls", "--status=passing"
    await_text("ls", lambda: output(*ls), "web.shop")
    print(f"ok    it probes a pod\n{output(*ls)}")

    await_rollout("deployment", "rollcall", "rollcall-hub")
    hub = "kubectl", "--namespace=rollcall", "exec", "deploy/rollcall-hub", "--"
    judged = *hub, "/rollcall", "ls", "--status=passing"
    await_text("the hub's ls", lambda: output(*judged), "web.shop")
    print("ok    the hub judges its workload")


if __name__ == "__main__":
    main(Path(sys.argv[1]))
