"""The real programs of the scale benchmark: the hub, one agent, and what they talk to."""

import ctypes
import json
import tempfile
import time
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import lab
import scale_objects as objects
import yaml
from lab import RUN, WORK, Json, api, path
from scale_api import spawn

CHAT = {
    "url": f"http://{lab.ADDRESS}:{objects.PORT}/chat",
    "format": "template",
    "template": '{"title": {{ title }}, "text": {{ text }}}',
}
messages: list[Json] = []


class Everyone(BaseHTTPRequestHandler):
    """Answers as every pod and Service, and as the chat."""

    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_POST(self) -> None:
        message = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        messages.append(message | {"at": time.time()})
        (WORK / "chat.json").write_text(json.dumps(messages, indent=2))
        self.do_GET()

    def log_message(self, *_: object) -> None:
        pass


def answer_everywhere() -> None:
    """The real agent listens on every address, and so answers for its peers."""
    for network in objects.POD_NETWORK, objects.SERVICE_NETWORK:
        lab.run("ip", "route", "add", "local", network, "dev", "lo")
    ThreadingHTTPServer.request_queue_size = 128
    spawn(ThreadingHTTPServer(("", objects.PORT), Everyone).serve_forever)


def silence(addresses: list[str]) -> None:
    rule = f"ip daddr {{ {', '.join(addresses)} }} drop"
    chain = f"chain input {{ type filter hook input priority 0; {rule}; }}"
    lab.run("nft", "--file", "-", stdin=f"table ip lost {{\n{chain}\n}}\n")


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
        ready = f"{self.url}/-/ready"
        lab.until(f"{self.name} is ready", lambda: lab.status_of(ready), 200, 120)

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
