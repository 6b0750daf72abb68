"""Runs programs and servers for the tests."""

import os
import signal
import subprocess
import tempfile
import threading
import time
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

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
    end = time.monotonic() + PATIENCE
    while True:
        try:
            return attempt()
        except AssertionError:
            if time.monotonic() > end:
                raise
        time.sleep(0.3)


class Background(subprocess.Popen):
    """A program that runs until the end of a `with`."""

    def __init__(self, folder, *command, **variables):
        log, name = tempfile.mkstemp(dir=folder, suffix=".log")
        self.log = Path(name)
        env = environment(folder, **variables)
        super().__init__(
            command, cwd=folder, env=env, stdin=subprocess.DEVNULL, stdout=log, stderr=log
        )
        os.close(log)

    def output(self):
        return self.log.read_text(encoding="utf-8", errors="replace")

    def await_answer(self, *request):
        """Waits until curl succeeds with these arguments."""
        eventually(lambda: self.poll() is not None or run(self.log.parent, "curl", *request))
        assert self.poll() is None, self.output()

    def interrupt(self):
        """Ctrl-C. Returns the exit status."""
        self.send_signal(signal.SIGINT)
        return self.wait(PATIENCE)

    def __exit__(self, kind, error, trace):
        self.kill()
        self.wait()
        if error:
            error.add_note(f"The output of {self.args}:\n{self.output()[-4000:]}")


@contextmanager
def http_server(port, answer):
    """Serves all addresses of the namespace. `answer(request, body)` gives a status and a body."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            status, body = answer(self, self.rfile.read(int(self.headers.get("Content-Length", 0))))
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

        def log_message(self, *_):
            pass

    class Server(ThreadingHTTPServer):
        request_queue_size = 64

        def handle_error(self, *_):
            """Probes hang up without reading the body."""

    with Server(("0.0.0.0", port), Handler) as server:
        threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
