"""The programs of one deployment, which has a network namespace to itself, and their configuration."""

import json
import time
from collections import defaultdict
from datetime import datetime

from harness import Response, StandIn, receivers
from lab import ALERTMANAGER, DIRECT, PROMETHEUS, ROOT, TIMEOUT, Lab, Setup
from servers import Targets
from table import ANNOUNCED

# One daemon; three with instances of their own; three that share all checks.
SINGLE, OWN, SHARED = KINDS = ("single", "own", "shared")

RECEIVERS = 9100

# The settings of a check that bring its instance into these states.
SETTINGS = {
    "warning": {"failures_before_warning": 1, "failures_before_critical": 10_000},
    "pending": {"initial_delay": "1h"},
}

# While there is a route to the first, the instances there pass. There is never one to the second.
ADDRESSES = {"stale": Targets.ADDRESS, "inconclusive": "10.0.0.2"}


class Alertmanager:
    """Remembers which RollcallCheckDown it holds, and every beginning and end of one."""

    def __init__(self):
        self.ends = {}
        self.now_down = set()
        self.history = defaultdict(list)
        StandIn(ALERTMANAGER, get=self.answer, post=self.answer)

    def answer(self, request):
        for alert in json.loads(request.body or "[]"):
            labels = alert["labels"]
            if "now_down" in labels:
                self.now_down.add(labels["now_down"])
            elif labels["alertname"] == "RollcallCheckDown":
                key = (labels["service_name"], labels["check"], *sorted(labels.items()))
                end, now = datetime.fromisoformat(alert["endsAt"]).timestamp(), time.time()
                if (end > now) != (self.ends.get(key, 0) > now):
                    self.history[key[0]].append(f"{key[1]} {'fires' if end > now else 'ends'}")
                self.ends[key] = end

    def firing(self, service):
        """The check of each alert. One that two daemons label differently comes twice."""
        held = (key for key, end in list(self.ends.items()) if end > time.time())
        return sorted(key[1] for key in held if key[0] == service)


class Deployment(Lab):
    etcd_quota = 256 << 20

    def __init__(self, binary, folder, kind, rows):
        names = ["d1"] if kind == SINGLE else ["d1", "d2", "d3"]
        # To the lab, `shared` means a cluster. Which services are shared is decided in `config`.
        setup = Setup(daemons={name: {} for name in names}, shared=kind != SINGLE)
        super().__init__(binary, folder, DIRECT, setup)
        self.kind, self.rows = kind, rows
        self.alertmanager = Alertmanager()
        # So many failures at once are one incident. Receivers of its own keep each row's part apart.
        self.inboxes = {
            (form, row.name): receivers.Inbox() for form in ("slack", "pagerduty") for row in rows
        }
        StandIn(RECEIVERS, post=self.receive)

    def note(self, text):
        """In one write, since the receivers' threads take notes too."""
        print(f"{time.monotonic() - self.began:5.0f} s  {text}\n", end="")

    def receive(self, request):
        _, form, service = request.path.split("/")
        inbox = self.inboxes[form, service]
        if not inbox.accept(getattr(receivers, form), request.body):
            return Response(400, b"invalid_payload")
        message = inbox.messages[-1]
        self.note(f"  -> {form} of {service}: {message.level} {message.title} {message.key}")
        return Response(200, b"ok")

    def instances(self, row):
        """Each with its id and the daemon that has it, unless it is shared."""
        daemons = list(self.ports)
        for n, instance in enumerate(row.instances):
            yield f"{row.name}.{n}", daemons[n % len(daemons)], instance

    def all_instances(self):
        return [it for row in self.rows for it in self.instances(row)]

    # Configuration

    def config(self, name):
        config = super().config(name)
        key = self.folder / "routing-key"
        key.write_text(receivers.ROUTING_KEY)
        start = time.strftime("%H:%M", time.gmtime(time.time() - 3600))
        window = {"start": start, "duration": "6h", "time_zone": "UTC", "mute_only": True}
        services = [self.service(row, name) for row in self.rows]
        config |= {
            # People follow the observed status, but so many failures would set the guard off.
            "guard": {"enabled": False},
            "check_defaults": {"interval": "2s", "timeout": TIMEOUT, "max_backoff": 1},
            "services": [it for it in services if it["instances"]],
            "maintenance_windows": [
                window | {"name": row.name, "services": [row.name]} for row in self.rows if row.window
            ],
            "status_page": {
                "services": [row.name for row in self.rows],
                "maintenance_windows": [row.name for row in self.rows if row.window == ANNOUNCED],
            },
            "alertmanagers": [f"http://127.0.0.1:{ALERTMANAGER}"],
            "webhooks": [
                {"url": f"http://127.0.0.1:{RECEIVERS}/{form}/{it}", "format": form, "services": [it]}
                | ({"routing_key_file": str(key)} if form == "pagerduty" else {})
                for form, it in self.inboxes
            ],
        }
        if self.kind == SHARED:
            config["cluster"]["shared_services"] = [row.name for row in self.rows]
        return config

    def service(self, row, daemon):
        instances = [
            {
                "id": name,
                "address": ADDRESSES.get(instance.state, "127.0.0.1"),
                "port": Targets.PORT,
                "checks": [
                    {"id": it, "http": f"/{name}/{it}", "tripwire": False}
                    | SETTINGS.get(instance.state, {})
                    for it in instance.checks
                ],
            }
            for name, home, instance in self.instances(row)
            if home == daemon or self.kind == SHARED
        ]
        return {"name": row.name, "instances": instances}

    # Programs

    def start_all(self):
        self.route(True)
        if self.kind != SINGLE:
            self.start_etcd()
        for name in self.ports:
            self.start_daemon(name)
        self.start_prometheus()
        probed = [it for *_, it in self.all_instances() if it.state not in ("pending", "inconclusive")]
        checks = sum(len(it.checks) for it in probed)
        self.wait_for("all targets pass", lambda: self.count("passing") == checks)

    def start_prometheus(self):
        # The rule leaves out what a daemon has delivered itself. Here both must speak.
        delivered = "rollcall_alert_delivered|rollcall_alerts_direct"
        job = {
            "job_name": "rollcall",
            "static_configs": [{"targets": [f"127.0.0.1:{it}" for it in self.ports.values()]}],
            "metric_relabel_configs": [
                {"source_labels": ["__name__"], "regex": delivered, "action": "drop"}
            ],
        }
        config = {
            "global": {"scrape_interval": "5s", "evaluation_interval": "5s"},
            "rule_files": [f"{ROOT}/alerts/*.rules.yml", f"{ROOT}/alerts/*.alerts.yml"],
            "scrape_configs": [job],
        }
        (self.folder / "prometheus.yml").write_text(json.dumps(config, indent=1))
        flags = ["--config.file=prometheus.yml", "--storage.tsdb.path=prometheus"]
        flags += [f"--web.listen-address=127.0.0.1:{PROMETHEUS}"]
        self.launch("prometheus", PROMETHEUS, "/-/ready", "prometheus", *flags)

    # What is done

    def failing_targets(self, row):
        return [f"{name}/{check}" for name, _, it in self.instances(row) for check in it.failing]

    def wait_until_listed(self, name, daemon):
        """A shared instance passes at its owner before the other daemons have it in their catalogs."""
        path = f"/v1/catalog/service/{name.partition('.')[0]}"
        self.wait_for(f"{daemon} lists {name}", lambda: name in str(self.ask(self.ports[daemon], "GET", path)))

    def begin_outages(self):
        for name, home, instance in self.all_instances():
            if instance.state == "maintenance":
                self.wait_until_listed(name, home)
                self.ask(self.ports[home], "PUT", f"/v1/rollcall/maintenance/{name}?enable=true")
        paused = sum(it.state == "maintenance" for *_, it in self.all_instances())
        self.sees("maintenance", paused)
        self.route(False)
        self.fail(*(target for row in self.rows for target in self.failing_targets(row)))
