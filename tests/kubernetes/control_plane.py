"""The order of the scenarios that need no node. Run by control-plane.sh."""

import os
import sys
from concurrent.futures import ThreadPoolExecutor

import chart
import installs
import rules
import values
from lab import ROOT, run
from missing import Sequel
from one_outage import Scene, audit
from steps import conclude, play, step


def compact_metrics():
    """config.metrics.compact leaves a third of the series, and all that alerts read"""
    series = sys.executable, ROOT / "tests/kubernetes/series.py", sys.argv[1], "helm"
    print(run(ROOT / "tests/netns.sh", "--strict", *series), end="")


def main():
    # Helm runs often and briefly. So it takes a quarter less CPU.
    os.environ.update(GOGC="off", GOMAXPROCS="1")
    beside = (
        *chart.SCENARIOS,
        *rules.SCENARIOS,
        *values.SCENARIOS,
        installs.none_is_left_out,
        compact_metrics,
    )
    with ThreadPoolExecutor() as pool, Scene(sys.argv[1]) as scene:
        # One at a time, since the scene mostly waits and other stages share the machine.
        pool.submit(step, *beside, at_once=1)
        # In this thread, since a daemon ends with the thread that has started it.
        for each in *scene.steps(), *Sequel(scene).steps(), audit:
            if not play(each):
                break
    conclude()


if __name__ == "__main__":
    main()
