"""Programs that run beside a test: any, and the daemon."""

import json
import subprocess
from collections.abc import Callable, Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path
from typing import Self

from .client import LOOPBACK, UNREACHABLE, Response, call, free_port
from .waiting import Failure, wait


class Program(subprocess.Popen[bytes]):
    """Is killed at the end of a `with`. Without a log, it writes where the test does."""

    def __init__(
        self,
        *command: str | Path,
        log: Path | None = None,
        cwd: Path | None = None,
        env: Mapping[str, str | Path] | None = None,
    ) -> None:
        self.name, self.log = Path(command[0]).name, log
        with log.open("w") if log else nullcontext() as file:
            super().__init__(command, cwd=cwd, env=env, stdin=subprocess.DEVNULL, stdout=file, stderr=file)

    def output(self) -> str:
        return self.log.read_text(encoding="utf-8", errors="replace") if self.log else ""

    def await_start(self, is_up: Callable[[], object], seconds: float) -> None:
        """Fails at once if the program ends."""

        def has_started_or_ended() -> object:
            return self.poll() is not None or is_up()

        wait(f"the start of {self.name}", has_started_or_ended, seconds, despite=UNREACHABLE, pause=0.05)
        if self.poll() is not None:
            raise Failure(f"{self.name} does not start: it exits with {self.returncode}")

    def __exit__(self, _kind: object, error: BaseException | None, _trace: object) -> None:
        self.kill()
        self.wait()
        if error and (output := self.output()):
            error.add_note(f"The output of {self.args!r}:\n{output[-4000:]}")


class Daemon:
    """`rollcall run`, with its configuration and `data` in a folder. `with Daemon(…).start()` kills it at the end.

    It listens for HTTP at `port`, or else at a free one, and not for DNS. `patience` is the seconds that
    a start, a request or a stop may take.
    """

    process: Program

    def __init__(
        self,
        binary: str | Path,
        folder: Path,
        *,
        port: int | None = None,
        log: Path | None = None,
        patience: float = 120,
    ) -> None:
        self.binary, self.folder, self.log, self.patience = binary, folder, log, patience
        self.port = port or free_port()
        self.address = f"{LOOPBACK}:{self.port}"
        self.url = f"http://{self.address}"
        self.config = folder / "rollcall.yml"

    def configure(self, listen: Mapping[str, str] | None = None, **settings: object) -> Self:
        """Replaces the settings. A daemon that runs reads them at a reload."""
        listeners = {"http": self.address, "grpc": f"{LOOPBACK}:0", "dns": "off", **(listen or {})}
        whole = {"data_dir": str(self.folder / "data"), "listen": listeners, **settings}
        self.config.write_text(json.dumps(whole, ensure_ascii=False), encoding="utf-8")
        return self

    def start(self, is_up: Callable[[], object] | None = None, wrapper: Sequence[str] = ()) -> Self:
        """Waits until it is ready, or else for `is_up`. A wrapper must run the binary in its own place."""
        self.process = Program(*wrapper, self.binary, "run", "--config", self.config, log=self.log)
        try:
            self.process.await_start(is_up or self.is_ready, self.patience)
        except BaseException as error:
            self.process.__exit__(None, error, None)
            raise
        return self

    def is_ready(self) -> bool:
        return self.call("GET", "/-/ready").status == 200

    def stop(self) -> int:
        """Asks it to stop, and returns its exit status."""
        self.process.terminate()
        return self.process.wait(self.patience)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, trace: object) -> None:
        self.process.__exit__(kind, error, trace)

    def call(self, method: str, path: str, body: object = None) -> Response:
        return call(self.port, method, path, body, timeout=self.patience)

    def ask(self, method: str, path: str, body: object = None) -> str:
        """The text of a response, whose status must be 200."""
        response = self.call(method, path, body)
        if response.status != 200:
            raise Failure(f"{method} {path}: {response.status} {response.body[:300]!r}")
        return response.body.decode()

    def command(self, *arguments: str) -> str:
        """The output of a command of the binary that talks to this daemon. It must succeed."""
        return subprocess.check_output([self.binary, *arguments, f"--http-addr={self.address}"], text=True)
