"""The programs of one scene, and the steps that a scene can take.

The scene has its network namespace to itself, so Prometheus and Alertmanager read the shipped files
with the shipped addresses. Only the list of daemons to scrape is replaced.
"""

import base64
import json
import os
import shutil
import signal
import subprocess
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path
from urllib.parse import quote

from harness import UNREACHABLE, Failure, call, wait
from servers import JSON, Proxy, Receiver, Resolver, Targets

ROOT = Path(__file__).resolve().parents[2]

# Whether the daemons send alerts themselves. The rules are loaded in both modes.
DIRECT, RULES = "direct", "rules"
# Neither Prometheus nor Alertmanager runs.
CHAT = "chat"

PROMETHEUS, ALERTMANAGER, ETCD = 9090, 9094, 2379
# Prometheus and the daemons each reach Alertmanager through a proxy of their own.
PROXIES = {"prometheus": 9093, "daemons": 9095}

# For any one thing to happen. It only has to exceed the slowest of them on a busy machine.
PATIENCE = 330

# Of probes. Their targets are threads of the scene, which a busy machine stalls for longer than the
# default of 2 s; the daemon then rightly finds them down. No failure that they play is a timeout.
TIMEOUT = "20s"

WEB = ("web-1", "web-2", "web-3")


@dataclass(frozen=True)
class Setup:
    # For each daemon, its services with their instances.
    daemons: dict = field(default_factory=lambda: {"d1": {"web": WEB}})
    # The daemons form a cluster on etcd, and share all services.
    shared: bool = False
    # Targets are reached by the name SERVICE.test.
    by_name: bool = False
    # The services whose names give SERVFAIL from the start.
    unresolvable: tuple = ()
    webhook: bool = False
    # The daemons' clock, in faketime's notation.
    clock: str | None = None
    resend_interval: str = "1m"
    # Alerts about each of several daemons, which may join their open incident one by one.
    may_update: tuple = ()


class Lab:
    # In bytes; so small that a scene can fill it.
    etcd_quota = 4 << 20

    def __init__(self, binary, folder, mode, setup):
        self.binary, self.folder, self.mode, self.setup = binary, folder, mode, setup
        self.has_prometheus = mode != CHAT
        self.services = dict(setup.daemons)
        self.ports = {name: 8500 + n for n, name in enumerate(setup.daemons)}
        self.processes = {}
        self.began = self.changed = time.monotonic()
        self.heard = 0
        self.open = set()
        self.targets, self.resolver = Targets(), Resolver()
        self.resolver.broken.update(setup.unresolvable)
        self.receiver = Receiver(self.note)
        self.proxies = {who: Proxy(port, ALERTMANAGER) for who, port in PROXIES.items()}

    def __enter__(self):
        threading.Thread(target=self.note_stalls, daemon=True).start()
        try:
            self.start_all()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for name in list(self.processes):
            self.stop(name, signal.SIGKILL)
        # It is allocated in large pieces, and says nothing about a failure.
        shutil.rmtree(self.folder / "etcd", ignore_errors=True)

    def note(self, text):
        print(f"{time.monotonic() - self.began:5.0f} s  {text}")

    def note_stalls(self):
        while True:
            before = time.monotonic()
            time.sleep(0.5)
            if (late := time.monotonic() - before - 0.5) > 1:
                self.note(f"  (the scene and its servers have stood still for {late:.1f} s)")

    # Waiting

    def require_all_to_run(self):
        for name, process in self.processes.items():
            if process.poll() is not None:
                raise Failure(f"{name} has ended with {process.returncode}")

    def wait_for(self, what, condition):
        wait(what, lambda: self.require_all_to_run() or condition(), PATIENCE, despite=UNREACHABLE, pause=0.5)

    def news(self):
        """The next notification, if there is one."""
        while self.heard < len(self.receiver.lines):
            line = self.receiver.lines[self.heard]
            self.heard += 1
            alert = line.split()[1]
            if line.endswith((" resolved", " closed by maintenance")):
                self.open.discard(alert)
            elif alert in self.open and alert in self.setup.may_update:
                continue
            else:
                self.open.add(alert)
            return line
        return None

    def expect_no_news(self):
        if line := self.news():
            raise Failure(f"nobody should be told this: {line}")

    def quietly(self, what, condition):
        self.wait_for(what, lambda: self.expect_no_news() or condition())

    def query(self, expression):
        response = call(PROMETHEUS, "GET", f"/api/v1/query?query={quote(expression)}")
        return response.json()["data"]["result"] if response.status == 200 else []

    def total(self, metric, *labels):
        """The sum over all daemons, as they say it now."""
        texts = (call(port, "GET", "/metrics").body.decode() for port in self.ports.values())
        return sum(
            float(line.rsplit(" ", 1)[1])
            for text in texts
            for line in text.splitlines()
            if line.startswith((f"{metric}{{", f"{metric} ")) and all(it in line for it in labels)
        )

    def count(self, state):
        return self.total("rollcall_targets", f'state="{state}"')

    # Programs

    def spawn(self, name, *command):
        with (self.folder / f"{name}.log").open("a") as log:
            self.processes[name] = subprocess.Popen(
                command,
                cwd=self.folder,
                env={key: it for key, it in os.environ.items() if key in ("PATH", "HOME")},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def launch(self, name, port, path, *command):
        self.spawn(name, *command)
        self.wait_for(f"{name} is ready", lambda: call(port, "GET", path).status == 200)

    def stop(self, name, how=signal.SIGTERM):
        process = self.processes.pop(name)
        with suppress(ProcessLookupError):
            os.killpg(process.pid, how)
        process.wait()

    def start_all(self):
        self.start_targets()
        if self.setup.shared:
            self.start_etcd()
        if self.has_prometheus:
            self.start_alertmanager()
        for name in self.ports:
            self.start_daemon(name)
        self.quietly("all targets pass", lambda: self.count("passing") == self.healthy())
        if self.has_prometheus:
            self.start_prometheus()
            self.quietly("the first scrape", lambda: len(self.query("up == 1")) == len(self.ports))
        self.began = self.changed = time.monotonic()
        self.note("all is well" + ", and has just been scraped" * self.has_prometheus)

    def start_targets(self):
        self.route(True)

    def healthy(self):
        """How many targets pass at the start."""
        lists = [
            (service, instance)
            for services in self.services.values()
            for service, instances in services.items()
            for instance in instances
            if service not in self.setup.unresolvable
        ]
        return len(set(lists) if self.setup.shared else lists)

    def start_etcd(self):
        url = f"http://127.0.0.1:{ETCD}"
        flags = ["--listen-client-urls", url, "--advertise-client-urls", url]
        flags += ["--data-dir=etcd", f"--quota-backend-bytes={self.etcd_quota}"]
        self.launch("etcd", ETCD, "/version", "etcd", *flags)

    def start_alertmanager(self):
        flags = [f"--config.file={ROOT}/alerts/alertmanager.yml", "--storage.path=alertmanager"]
        flags += [f"--web.listen-address=127.0.0.1:{ALERTMANAGER}", "--cluster.listen-address="]
        self.launch("alertmanager", ALERTMANAGER, "/-/ready", "prometheus-alertmanager", *flags)

    def start_prometheus(self):
        for path in (ROOT / "alerts").glob("*.yml"):
            shutil.copy(path, self.folder)
        config = self.folder / "prometheus.yml"
        line = "          - 127.0.0.1:{}\n".format
        daemons = "".join(map(line, self.ports.values()))
        config.write_text(config.read_text().replace(line(8500), daemons))
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"]
        flags += [f"--web.listen-address=127.0.0.1:{PROMETHEUS}"]
        self.launch("prometheus", PROMETHEUS, "/-/ready", "prometheus", *flags)

    def start_daemon(self, name):
        self.configure(name)
        command = [self.binary, "run", "--config", f"{name}.json"]
        if self.setup.clock:
            command = ["faketime", "-m", "--exclude-monotonic", "-f", self.setup.clock, *command]
        self.launch(name, self.ports[name], "/-/ready", *command)

    def configure(self, name):
        (self.folder / f"{name}.json").write_text(json.dumps(self.config(name), indent=1))

    def config(self, name):
        setup, services = self.setup, self.services[name]
        config = {
            "node_name": name,
            "data_dir": str(self.folder / name),
            "listen": {
                "http": f"127.0.0.1:{self.ports[name]}",
                "grpc": "127.0.0.1:0",
                "dns": "off",
            },
            "check_defaults": {"interval": "5s", "timeout": TIMEOUT},
            "services": [
                {"name": service, "instances": [self.instance(name, service, it) for it in ids]}
                for service, ids in services.items()
            ],
        }
        if setup.by_name:
            config["check_defaults"]["dial"] = {"resolver": "{}:{}".format(*Resolver.ADDRESS)}
        if self.mode == DIRECT:
            config["alertmanagers"] = [f"http://127.0.0.1:{PROXIES['daemons']}"]
            config["alerting"] = {"resend_interval": setup.resend_interval}
        if setup.webhook:
            config["webhooks"] = [{"url": f"http://127.0.0.1:{Receiver.PORT}/webhook"}]
        if setup.shared:
            etcd = {"endpoints": [f"http://127.0.0.1:{ETCD}"]}
            config["cluster"] = {"etcd": etcd, "zone": name, "shared_services": list(services)}
        return config

    def instance(self, daemon, service, name):
        path = name if len(self.ports) == 1 or self.setup.shared else f"{daemon}/{name}"
        address = f"{service}.test" if self.setup.by_name else Targets.ADDRESS
        checks = [{"http": f"/{path}"}]
        return {"id": name, "address": address, "port": Targets.PORT, "checks": checks}

    def ask(self, port, method, path, body=None):
        response = call(port, method, path, body, headers=JSON)
        if response.status != 200:
            raise Failure(f"{method} {path}: {response.status} {response.body!r}")
        return response.body

    def finish(self):
        """Silence proves something only if the whole path has worked."""
        if not self.has_prometheus:
            return
        self.quietly("the heartbeat", lambda: self.receiver.heartbeats)
        groups = json.loads(self.ask(PROMETHEUS, "GET", "/api/v1/rules"))["data"]["groups"]
        errors = [it["lastError"] for group in groups for it in group["rules"] if "lastError" in it]
        if errors:
            raise Failure(f"rules cannot be evaluated: {errors}")

    # Steps: what must happen

    def told(self, *lines):
        """Exactly these notifications come next, in any order. They may contain `*`."""
        sender = "d1" if self.mode == DIRECT else "the rule"
        missing = [line.format(sender=sender) for line in lines]

        def have_all_come():
            while missing and (line := self.news()):
                matches = [it for it in missing if fnmatchcase(line, it)]
                if not matches:
                    raise Failure(f"expected {missing}, not: {line}")
                missing.remove(matches[0])
            return not missing

        self.wait_for(missing, have_all_come)

    def silence_until(self, second):
        """Nobody is told anything until this second of the scene."""
        self.quietly(f"second {second}", lambda: time.monotonic() >= self.began + second)

    def silence_for(self, seconds):
        self.silence_until(time.monotonic() - self.began + seconds)

    def calm(self):
        """No alert is left that could notify anybody."""
        left = """ALERTS{alertname!="RollcallWatchdog", alertstate="firing"}
            or ALERTS{alertname=~"RollcallCheckDown|RollcallTargetDown|RollcallCheckUnknown"}"""

        def is_calm():
            held = json.loads(self.ask(ALERTMANAGER, "GET", "/api/v2/alerts"))
            names = {alert["labels"]["alertname"] for alert in held}
            return names <= {"RollcallWatchdog"} and not self.query(left)

        # A scrape and an evaluation after the last change.
        self.silence_until(self.changed - self.began + 35)
        self.quietly("all alerts end", is_calm)

    def sees(self, state, count):
        """The daemons count so many targets in this state."""
        self.wait_for(f"{count} targets are {state}", lambda: self.count(state) == count)

    def was_refused(self, who):
        self.wait_for(f"a refusal of {who}", lambda: self.proxies[who].refused)

    # Steps: what is done

    def fail(self, *targets):
        """With several daemons that share nothing, a target is DAEMON/INSTANCE."""
        self.targets.down.update(targets)

    def mend(self, *targets):
        self.targets.down.difference_update(targets)

    def fail_probes(self, count, *targets):
        self.targets.failures_left.update(dict.fromkeys(targets, count))
        self.quietly("the probes fail", lambda: not self.targets.failures_left.total())

    def servfail(self, *services):
        """The names of these services give SERVFAIL, and no others."""
        self.resolver.broken = set(services)

    def route(self, exists):
        """Without a route to the targets, probes are inconclusive."""
        verb = "add" if exists else "del"
        subprocess.run(["ip", "address", verb, f"{Targets.ADDRESS}/32", "dev", "lo"], check=True)

    def maintenance(self, enable, *instances):
        for instance in instances:
            path = f"/v1/agent/service/maintenance/{instance}?enable={json.dumps(enable)}"
            self.ask(self.ports["d1"], "PUT", path)

    def remove(self, service):
        self.reload({k: it for k, it in self.services["d1"].items() if k != service})

    def replace(self, service, *instances):
        self.reload(self.services["d1"] | {service: instances})

    def reload(self, services):
        self.services["d1"] = services
        self.configure("d1")
        self.ask(self.ports["d1"], "POST", "/-/reload")

    def restart(self, name, how=signal.SIGTERM):
        self.stop(name, how)
        if name == "alertmanager":
            self.start_alertmanager()
        else:
            self.start_daemon(name)

    def refuse(self, status, *who):
        """Alertmanager's proxy answers `prometheus` or the `daemons` so; None ends that."""
        for each in who:
            self.proxies[each].status = status

    def limit_requests(self, size):
        self.proxies["daemons"].limit = size

    def webhook_answers(self, status):
        self.receiver.webhook_status = status

    def fill_etcd(self):
        value = base64.b64encode(os.urandom(400_000)).decode()
        put = {"key": base64.b64encode(b"ballast").decode(), "value": value}
        self.wait_for(
            "etcd is full", lambda: b"space exceeded" in call(ETCD, "POST", "/v3/kv/put", put, headers=JSON).body
        )

    def free_etcd(self):
        """As the runbook says."""
        alarms = json.loads(self.ask(ETCD, "POST", "/v3/maintenance/alarm", {"action": "GET"}))
        status = json.loads(self.ask(ETCD, "POST", "/v3/maintenance/status"))
        compaction = {"revision": status["header"]["revision"], "physical": True}
        self.ask(ETCD, "POST", "/v3/kv/compaction", compaction)
        self.ask(ETCD, "POST", "/v3/maintenance/defragment")
        for alarm in alarms["alarms"]:
            self.ask(ETCD, "POST", "/v3/maintenance/alarm", alarm | {"action": "DEACTIVATE"})


def step(method):
    """Turns a method of Lab into a function that makes a step of a scene."""

    def make(*arguments):
        def take(lab):
            lab.note(f"{method.__name__} {' '.join(map(str, arguments))}")
            method(lab, *arguments)
            if method not in (Lab.told, Lab.silence_for, Lab.silence_until):
                lab.changed = time.monotonic()

        return take

    return make
