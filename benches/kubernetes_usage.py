"""What a process uses, as the kernel counts it: CPU time, memory, its working set and wake-ups."""

import ctypes
import os
import shutil
import threading
import time
from contextlib import ExitStack
from pathlib import Path

import lab

MIB = 1 << 20
SAMPLING = 0.2


def cpu_seconds(pid: int) -> float:
    clock = ctypes.c_int()
    lab.expect(
        "clock_getcpuclockid",
        ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)),
        0,
    )
    return time.clock_gettime(clock.value)


def number(status: Path, field: str) -> int:
    fields = dict(line.split(":", 1) for line in status.read_text().splitlines())
    return int(fields[field].split()[0])


def mebibytes(pid: int, field: str) -> float:
    return number(Path(f"/proc/{pid}/status"), field) / 1024


class Container:
    """A memory cgroup and a copy of a program, so that a process is charged as in a container.

    A page of a file is charged to whoever reads it first, so the copy starts outside the page cache.
    Shared libraries stay charged to others. This is cgroup v1, as the cluster needs that.
    """

    def __init__(self, stack: ExitStack, name: str, program: str) -> None:
        copy = lab.WORK / "programs" / name / Path(program).name
        copy.parent.mkdir(parents=True)
        shutil.copy(program, copy)
        stack.callback(copy.unlink)
        with copy.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        self.program = str(copy)

        # The command that runs another in the cgroup, and why there is no working set, if so.
        self.launcher: list[str] = []
        self.obstacle = ""
        own = Path("/proc/self/cgroup").read_text().partition(":memory:")[2]
        parent = Path("/sys/fs/cgroup/memory" + own.partition("\n")[0])
        self.group = parent / f"rollcall-bench-{os.getpid()}-{name}"
        try:
            self.group.mkdir()
        except OSError as error:
            self.obstacle = f"cgroups are not usable: {error}"
            return
        stack.callback(self.group.rmdir)
        join = 'echo $$ >"$0" && exec "$@"'
        self.launcher = ["sh", "-c", join, str(self.group / "cgroup.procs")]

    def working_set(self, pid: int) -> float | None:
        """In MiB, as kubelet has it: the usage (v2's memory.current) less the inactive file cache."""
        if self.obstacle:
            return None
        lines = (self.group / "memory.stat").read_text().splitlines()
        stat = {key: int(value) for key, value in map(str.split, lines)}
        if stat["total_cache"] / MIB < mebibytes(pid, "RssFile") / 2:
            self.obstacle = f"the pages of {self.program} are charged to another cgroup"
            return None
        usage = int((self.group / "memory.usage_in_bytes").read_text())
        return (usage - stat["total_inactive_file"]) / MIB


class WakeUps:
    """Counts the voluntary context switches of all threads of a process, from now until `stop`.

    /proc forgets a thread when it ends, so the counts are read five times a second, which wakes
    nobody. A thread that has ended keeps its last count, and one more for waking up to end.
    """

    def __init__(self, pid: int) -> None:
        self.tasks = Path(f"/proc/{pid}/task")
        self.first = self.read()
        self.last = dict(self.first)
        self.stopped = threading.Event()
        self.sampler = threading.Thread(target=self.sample, daemon=True)
        self.sampler.start()

    def read(self) -> dict[str, int]:
        counts = {}
        for task in self.tasks.iterdir():
            try:
                counts[task.name] = number(task / "status", "voluntary_ctxt_switches")
            except (FileNotFoundError, ProcessLookupError):
                continue
        return counts

    def sample(self) -> None:
        while not self.stopped.wait(SAMPLING):
            self.last |= self.read()

    def stop(self) -> int:
        self.stopped.set()
        self.sampler.join()
        alive = self.read()
        self.last |= alive
        ended = len(self.last) - len(alive)
        return sum(self.last.values()) - sum(self.first.values()) + ended
