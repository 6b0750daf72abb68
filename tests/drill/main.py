"""Runs the scenes side by side, each in a process and a network namespace of its own."""

import shutil
import signal
import subprocess
import sys
import time
from fnmatch import fnmatchcase
from pathlib import Path

import hours
from lab import ROOT, Failure, Lab
from scenes import SCENES

WORK = ROOT / "target/tmp/drill"

RUNS = {f"{scene.name}/{mode}": (scene, mode) for scene in SCENES for mode in scene.modes}
SPANS = {f"{span.name}/{step}s": (span, step) for span in hours.SPANS for step in span.steps}


def folder_of(name):
    return WORK / name.replace("/", ".")


def play(binary, name):
    """One scene, in this process."""
    try:
        if name in SPANS:
            hours.play(*SPANS[name], folder_of(name))
            return
        scene, mode = RUNS[name]
        with Lab(binary, folder_of(name), mode, scene.setup) as lab:
            for step in scene.steps:
                step(lab)
            lab.finish()
    except Failure as failure:
        sys.exit(f"FAILED: {failure}")


def start(binary, name):
    folder = folder_of(name)
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    command = [ROOT / "tests/netns.sh", sys.executable, "-u", __file__, "--play", binary, name]
    with (folder / "scene.log").open("w") as log:
        return subprocess.Popen(command, stdout=log, stderr=subprocess.STDOUT)


def report(name, status, seconds):
    print(f"{'FAIL' if status else 'ok':5} {name} ({seconds:.0f} s)")
    if status:
        for line in (folder_of(name) / "scene.log").read_text().splitlines():
            print(f"      | {line}")


def choose(patterns):
    def matching(pattern):
        names = [*RUNS, *SPANS]
        found = [n for n in names if fnmatchcase(n, pattern) or fnmatchcase(n, f"{pattern}/*")]
        return found or sys.exit(f"no scene {pattern}; there are: {' '.join(names)}")

    return list(dict.fromkeys(name for pattern in patterns or ["*"] for name in matching(pattern)))


def main(binary, *patterns):
    binary = Path(binary).resolve(strict=True)
    waiting = choose(patterns)
    running, statuses = {}, []
    try:
        while waiting or running:
            # promtool takes a whole core, so the spans go one after the other.
            if waiting and not (waiting[0] in SPANS and running.keys() & SPANS.keys()):
                name = waiting.pop(0)
                running[name] = start(binary, name), time.monotonic()
            time.sleep(0.5)
            for name, (process, began) in list(running.items()):
                if process.poll() is not None:
                    del running[name]
                    statuses.append(process.returncode)
                    report(name, process.returncode, time.monotonic() - began)
    finally:
        for process, _ in running.values():
            process.terminate()
        for process, _ in running.values():
            process.wait()
    print(f"{statuses.count(0)} passed, {len(statuses) - statuses.count(0)} failed")
    if any(statuses):
        sys.exit(f"the logs are in {WORK}")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if sys.argv[1] == "--play":
        play(*sys.argv[2:])
    else:
        main(*sys.argv[1:])
