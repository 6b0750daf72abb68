"""Runs the training workload and writes order.txt. Started by release/train.sh.

Each process has a profile of its own, and a function takes its place from the first that has it: a
healthy agent, an agent that sees failures, the hub, and a daemon with everything else. So what
every node runs is in one piece, and the rest costs memory only where it is used.
"""

import sys
import time

import in_cluster
import lab
import order
import standalone
import targets
from harness import Failure

BEGAN = time.monotonic()


def progress(text: str) -> None:
    print(f"train: {time.monotonic() - BEGAN:3.0f} s: {text}", file=sys.stderr)


def train(binary: str) -> None:
    targets.start()
    progress("a daemon without Kubernetes")
    standalone.train(binary)
    cluster = in_cluster.Cluster(binary)
    with cluster.hub, cluster.agent:
        progress("the hub")
        cluster.start_hub()
        progress("a healthy agent")
        cluster.healthy_agent()
        progress("an agent that sees failures")
        cluster.troubled_agent()
        cluster.hub.stop()


def write_order(binary: str) -> None:
    symbols = order.Symbols(binary)
    groups = {
        "a healthy agent": symbols.run_in("agent"),
        "other processors": symbols.variants(),
        "failures": symbols.run_in("failures"),
        "the hub": symbols.run_in("hub"),
        "the rest": symbols.run_in("standalone"),
    }
    ordered: dict[str, None] = {}
    for what, names in groups.items():
        before = len(ordered)
        ordered |= dict.fromkeys(names)
        progress(f"{len(ordered) - before} functions for {what}")
    (lab.WORK / "order.txt").write_text("".join(f"{it}\n" for it in ordered))


if __name__ == "__main__":
    try:
        train(sys.argv[1])
        write_order(sys.argv[1])
    except Failure as failure:
        sys.exit(f"train: {failure}")
