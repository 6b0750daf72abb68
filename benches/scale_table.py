"""Prints the figures of scale.py for one size or two, and checks their bounds. Run by scale.sh."""

import json
import sys
from pathlib import Path

Figures = dict[str, float]

ROWS = {
    "pods": "pods",
    "workloads": "workloads",
    "agent_targets": "targets of the real agent",
    "rest_bytes": "bytes to the agent in a minute at rest",
    "rollout_bytes": "bytes to the agent in a rollout",
    "rollout_seconds": "length of the rollout, s",
    "rollout_writes": "the hub's writes to nodes' Leases in the rollout",
    "rollout_moves": "changes of a node's Services in the rollout",
    "rest_cpu": "the hub's CPU at rest, millicores",
    "rollout_cpu": "the hub's CPU in the rollout, millicores",
    "loss_cpu": "the hub's CPU in the loss, polled twice a second, millicores",
    "rest_memory": "the hub's anonymous memory at rest, MiB",
    "loss_memory": "the hub's anonymous memory after the loss, MiB",
    "peak_memory": "the hub's peak resident memory, MiB",
    "workloads_memory": "what workloads and Services add to a new hub, MiB",
    "pods_memory": "what pods add to a new hub, MiB",
    "lost": "nodes lost",
    "down": "workloads down",
    "degraded": "workloads degraded",
    "services_down": "probed Services down",
    "messages": "chat messages",
    "node_lateness": "latest verdict on a node, s",
    "workload_lateness": "latest verdict on a workload that is down, s",
    "loss_seconds": "time watched from the loss, s",
    "hub_writes": "writes of the hub in that time",
    "agent_writes": "writes of the agents in that time",
    "heartbeats": "heartbeats of the remaining kubelets in that time",
    "busiest_writes": "writes of hub and agents in their busiest 10 s",
    "busiest_heartbeats": "heartbeats in their busiest 10 s",
    "rejected": "reports that the hub rejected",
    "rest_hub_series": "series of the hub at rest",
    "loss_hub_series": "series of the hub after the loss",
    "agent_series": "series of the agent",
    "lease_size": "mean size of a node's Lease as JSON, bytes",
}

# How many times its figure in the small cluster each may be in the large one.
GROWTH = {
    "rest_bytes": 1.2,
    "rollout_bytes": 1.2,
    "rest_cpu": 12,
    "rollout_cpu": 12,
    "loss_cpu": 12,
    "rest_memory": 12,
    "loss_memory": 12,
    "peak_memory": 12,
}

# KB of the hub's memory for each. To miss these fails nothing.
AIMS = {"pods": 1, "workloads": 5}


def bounds(it: Figures) -> dict[str, bool]:
    """Those that hold at each size."""
    misplaced = it["rest_misplaced"] + it["rollout_misplaced"] + it["loss_misplaced"]
    lateness = max(it["node_lateness"], it["workload_lateness"])
    writes = it["hub_writes"] + it["agent_writes"]
    return {
        "two nodes probe each Service": misplaced == 0,
        "the rollout moves no Service": it["rollout_moves"] == 0,
        "no chat message before the loss": it["early_messages"] == 0,
        "one to six chat messages after it": 1 <= it["messages"] <= 6,
        "all but the first of them are updates": it["rings"] == 1,
        "every verdict that is due, and no other": it["wrong_verdicts"] == 0,
        "verdicts at most 10 s late": lateness <= 10,
        "fewer writes than heartbeats": writes < it["heartbeats"],
    }


def number(value: float) -> str:
    return f"{value:,.0f}" if value == int(value) or value >= 100 else f"{value:.1f}"


def main() -> int:
    runs: list[Figures] = [json.loads(Path(it).read_text()) for it in sys.argv[1:]]
    small, large = runs[0], runs[-1]
    rows = [["", *(f"{it['nodes']} nodes" for it in runs)]]
    rows += [[text, *(number(it[key]) for it in runs)] for key, text in ROWS.items()]
    goals = {
        f"{it['nodes']} nodes: {goal}": met
        for it in runs
        for goal, met in bounds(it).items()
    }
    if large is not small:
        ratios = [f"{large[it] / small[it]:.2f}" if small[it] else "" for it in ROWS]
        rows = [[*row, it] for row, it in zip(rows, ["ratio", *ratios], strict=True)]
        for key, most in GROWTH.items():
            goals[f"{ROWS[key]}: at most {most} times"] = (
                large[key] <= most * small[key]
            )

    rows.insert(1, ["---"] * len(rows[0]))
    for row in rows:
        print("|", " | ".join(row), "|", flush=True)
    for kind, aim in AIMS.items() if large is not small else ():
        # The difference leaves out what does not grow, such as the page of a list.
        mebibytes = large[f"{kind}_memory"] - small[f"{kind}_memory"]
        each = mebibytes * 2**20 / 1000 / (large[kind] - small[kind])
        print(
            f"\nFurther {kind} take {each:.1f} KB each; the aim is {aim} KB.",
            flush=True,
        )
    for goal, met in goals.items():
        print(f"scale: {'met' if met else 'MISSED'}: {goal}", file=sys.stderr)
    return 0 if all(goals.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
