"""An agent or a hub of the installed chart, run without a container."""

import ctypes
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import lab
import yaml
from lab import RUN, WORK, api, path


class Daemon(ExitStack):
    """A container of the chart as a plain process, with its configuration, arguments and environment."""

    def __init__(self, binary: str, resource: str, name: str, **listen: str) -> None:
        super().__init__()
        self.binary, self.name, self.starts, self.pid = binary, name, 0, 0
        # A command that runs the binary in its own place.
        self.launcher: list[str] = []
        pod = api("GET", path(resource, "rollcall", name))["spec"]["template"]
        (self.container,) = pod["spec"]["containers"]
        files = api("GET", path("configmaps", "rollcall", name))["data"]
        config = yaml.safe_load(files["rollcall.yml"])
        config["listen"] |= listen
        self.config = lab.write_yaml(f"{name}.yml", config)
        self.url = f"http://127.0.0.1:{config['listen']['metrics'].rsplit(':')[-1]}"

    def start(
        self, node_name: str, token: str, server: str = lab.API, **env: str
    ) -> None:
        kubeconfig = yaml.safe_load((RUN / "pki/admin.conf").read_text())
        kubeconfig["clusters"][0]["cluster"]["server"] = server
        kubeconfig["users"][0]["user"] = {"token": token}
        kubeconfig["contexts"][0]["context"]["namespace"] = "rollcall"
        data = self.enter_context(tempfile.TemporaryDirectory(dir=WORK))

        def expand(text: str) -> str:
            text = text.replace("=/etc/rollcall/rollcall.yml", f"={self.config}")
            return text.replace("=/data", f"={data}").replace("$(NODE_NAME)", node_name)

        env |= {
            it["name"]: expand(it.get("value", "$(NODE_NAME)"))
            for it in self.container["env"]
        }
        env["KUBECONFIG"] = str(lab.write_yaml(f"{self.name}.kubeconfig", kubeconfig))
        command = *self.launcher, self.binary, *map(expand, self.container["args"])
        self.starts += 1
        process = lab.background(f"{self.name}-{self.starts}", *command, **env)
        self.process = self.enter_context(process)
        self.pid = self.process.pid
        lab.until(f"{self.name} is ready", self.readiness, 200, 120)

    def readiness(self) -> int:
        lab.expect(f"the exit status of {self.name}", self.process.poll(), None)
        return lab.status_of(f"{self.url}/-/ready")

    def stop(self) -> None:
        self.close()
        lab.expect(f"the exit status of {self.name}", self.process.returncode, 0)

    def series(self) -> list[str]:
        status, text = lab.fetch(f"{self.url}/metrics")
        lab.expect(f"the metrics of {self.name}", status, 200)
        return [line for line in text.splitlines() if not line.startswith("#")]

    def total(self, metric: str, label: str = "") -> float:
        series = (it for it in self.series() if it.startswith(f"{metric}{{"))
        return sum(float(it.split()[-1]) for it in series if label in it)

    def cpu_seconds(self) -> float:
        clock = ctypes.c_int()
        error = ctypes.CDLL(None).clock_getcpuclockid(self.pid, ctypes.byref(clock))
        lab.expect(f"the CPU clock of {self.name}", error, 0)
        return time.clock_gettime(clock.value)

    def memory(self, field: str = "RssAnon") -> float:
        """In MiB."""
        status = Path(f"/proc/{self.pid}/status").read_text()
        return int(status.partition(f"{field}:")[2].split()[0]) / 1024
