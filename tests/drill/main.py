"""Runs the scenes side by side, each in a process and a network namespace of its own."""

import os
import shutil
import signal
import subprocess
import sys
import time
from collections import deque
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

import hours
from causes import CAUSES, TELLING
from harness import Failure
from lab import CHAT, ROOT
from scenes import SCENES

WORK = ROOT / "target/tmp/drill"

# How much of each daemon's log a scene that fails shows.
LOG_LINES = 15

# The scenes must leave half of the machine free: a daemon needs far more in the moment of an outage,
# and one that has to wait for it tells of only a part.
MAX_BUSY_SHARE = 0.5

# The share is measured over so many pauses, which span the interval of a scene's scrapes.
MEASURED_PAUSES = 10

# So many start in any case, since `drill-smoke` runs beside stages that take all of the CPU time.
MIN_SCENES = 8

# A scene takes about 2 % of a fast core. The cap keeps a quiet moment from letting in too many.
MAX_SCENES = 24 * len(os.sched_getaffinity(0))

# Seconds between two starts, which is about the CPU time that one takes.
START_PAUSE = 1.5

# The longest come first. Those with a chat are short.
RUNS = {
    f"{scene.name}/{mode}": (scene, mode)
    for is_chat in (False, True)
    for scene in (*SCENES, *TELLING, *CAUSES)
    for mode in scene.modes
    if (mode == CHAT) == is_chat
}
SPANS = {f"{span.name}/{step}s": (span, step) for span in hours.SPANS for step in span.steps}


@dataclass(frozen=True)
class CpuTicks:
    """Of all CPUs, since the machine started. The niced promtool gives way, so it does not count as busy."""

    busy: int
    total: int

    @classmethod
    def read(cls):
        ticks = [int(it) for it in Path("/proc/stat").read_text().split()[1:9]]
        _, nice, _, idle, iowait, *_ = ticks
        return cls(busy=sum(ticks) - nice - idle - iowait, total=sum(ticks))

    def busy_share_since(self, earlier):
        return (self.busy - earlier.busy) / max(self.total - earlier.total, 1)


def folder_of(name):
    return WORK / name.replace("/", ".")


def play(binary, name):
    """One scene, in this process."""
    try:
        if name in SPANS:
            hours.play(*SPANS[name], folder_of(name))
            return
        scene, mode = RUNS[name]
        with scene.lab(binary, folder_of(name), mode, scene.setup) as lab:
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
        # Linux shares the CPUs between sessions, and each program of a scene has its own. In one
        # session, the servers of all scenes together would get as much as a single daemon.
        return subprocess.Popen(
            command, stdout=log, stderr=subprocess.STDOUT, start_new_session=name not in SPANS
        )


def show_logs(name):
    """This comes last, since CI keeps no files and shows only the end of the output."""
    print(f"\nFAIL  {name}")
    for path in sorted(folder_of(name).glob("d[0-9].log")):
        for line in path.read_text().splitlines()[-LOG_LINES:]:
            print(f"   {path.stem} | {line[:400]}")
    for line in (folder_of(name) / "scene.log").read_text().splitlines():
        print(f"      | {line}")


def choose(patterns):
    def matching(pattern):
        names = [*RUNS, *SPANS]
        found = [n for n in names if fnmatchcase(n, pattern) or fnmatchcase(n, f"{pattern}/*")]
        return found or sys.exit(f"no scene {pattern}; there are: {' '.join(names)}")

    return list(dict.fromkeys(name for pattern in patterns or ["*"] for name in matching(pattern)))


def may_start(name, running, busy_share):
    if name in SPANS:
        # promtool takes a whole core, so the spans go one after the other.
        return not running.keys() & SPANS.keys()
    limit = MAX_SCENES if busy_share < MAX_BUSY_SHARE else MIN_SCENES
    return len(running.keys() & RUNS.keys()) < limit


def main(binary, *patterns):
    binary = Path(binary).resolve(strict=True)
    waiting = choose(patterns)
    running, passed, failed = {}, 0, []
    ticks = deque(maxlen=MEASURED_PAUSES + 1)
    try:
        while waiting or running:
            ticks.append(CpuTicks.read())
            busy_share = ticks[-1].busy_share_since(ticks[0])
            if name := next((it for it in waiting if may_start(it, running, busy_share)), None):
                waiting.remove(name)
                running[name] = start(binary, name), time.monotonic()
            time.sleep(START_PAUSE)
            for name, (process, began) in list(running.items()):
                if process.poll() is not None:
                    del running[name]
                    verdict = "FAIL" if process.returncode else "ok"
                    print(f"{verdict:5} {name} ({time.monotonic() - began:.0f} s)")
                    if process.returncode:
                        failed.append(name)
                    else:
                        passed += 1
    finally:
        for process, _ in running.values():
            process.terminate()
        for process, _ in running.values():
            process.wait()
    for name in failed:
        show_logs(name)
    print(f"{passed} passed, {len(failed)} failed")
    if failed:
        sys.exit(f"the logs are in {WORK}")


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("terminated"))
    if sys.argv[1] == "--play":
        play(*sys.argv[2:])
    else:
        main(*sys.argv[1:])
