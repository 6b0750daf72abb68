"""Runs programs and servers for the tests."""

import os
import signal
import subprocess
import tempfile
from pathlib import Path
from unittest.mock import ANY

from harness import Program, StandIn, wait

# Catches a hang.
PATIENCE = 180


def environment(folder, **more):
    """No proxy, token or address of the user's, and none of the user's files."""
    return {"PATH": os.environ["PATH"], "HOME": str(folder), **more}


def run(folder, *command):
    """The standard output of a command, which must succeed."""
    done = subprocess.run(
        command,
        cwd=folder,
        env=environment(folder),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        encoding="utf-8",
        timeout=PATIENCE,
        check=False,
    )
    if done.returncode:
        raise AssertionError(f"{command} exits with {done.returncode}:\n{done.stdout}{done.stderr}")
    return done.stdout


def eventually(attempt):
    """Repeats a function until its assertions hold."""
    return wait("the assertions", attempt, PATIENCE, wanted=ANY, despite=AssertionError, pause=0.3)


class Background(Program):
    """A program that runs in a folder until the end of a `with`."""

    def __init__(self, folder, *command, **variables):
        file, log = tempfile.mkstemp(dir=folder, suffix=".log")
        os.close(file)
        super().__init__(*command, log=Path(log), cwd=folder, env=environment(folder, **variables))

    def await_answer(self, *request):
        """Waits until curl succeeds with these arguments."""
        eventually(lambda: self.poll() is not None or run(self.log.parent, "curl", *request))
        assert self.poll() is None, self.output()

    def interrupt(self):
        """Ctrl-C. Returns the exit status."""
        self.send_signal(signal.SIGINT)
        return self.wait(PATIENCE)


def http_server(port, answer):
    """Serves all addresses of the namespace."""
    return StandIn(port, "0.0.0.0", get=answer, post=answer)
