"""A shop for the scenes of cause: real Redis and nginx, and stand-ins for Spring Boot applications.

The daemons have the default settings, but for the timeout of probes that a stand-in answers.
"""

import json
import re
import signal
import socket
import subprocess
import threading
import time
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from fnmatch import fnmatchcase
from pathlib import Path

from harness import Failure, Response, StandIn
from harness.receivers import timestamp
from lab import ROOT, TIMEOUT, Lab, Setup
from servers import Receiver

EXTERNAL_URL = "https://rollcall.example.org"

# Recorded from /actuator/health of Spring Boot 3.3.5 with H2, Redis and `show-details=always`: all is
# well, H2's server is killed, the disk is full, Redis is stopped by SIGSTOP, its port is closed. Only
# the disk's path is changed.
BODIES = {it.stem: it.read_bytes() for it in Path(__file__).with_name("spring").glob("*.json")}
BODIES["redis-refuses"] = (ROOT / "crates/probe/src/http/components/recorded/spring.json").read_bytes()

# `spring.data.redis.timeout`
REDIS_TIMEOUT = 3

REDIS, SPRING, NGINX = "redis", "spring", "nginx"


def address(host):
    return f"10.0.1.{host}"


@dataclass(frozen=True)
class Service:
    name: str
    program: str
    port: int
    # The instance on host N is NAME-N.
    hosts: tuple = (1, 2, 3)
    # The service that it really asks, whatever it declares.
    uses: "Service | None" = None
    depends_on: tuple = ()
    # The hosts with version 2.
    upgraded: tuple = ()

    def entry(self):
        """As in the configuration."""
        check = {"http": "/actuator/health"}
        if self.program == REDIS:
            check = {"tcp": {"send": r"PING\r\n", "expect": "+PONG"}}
        elif self.program == SPRING or self.uses:
            check["timeout"] = TIMEOUT
        instances = [
            {
                "id": f"{self.name}-{host}",
                "address": address(host),
                "port": self.port,
                "meta": {"zone": "ab"[host > 3], "version": "12"[host in self.upgraded]},
            }
            for host in self.hosts
        ]
        entry = {"name": self.name, "instances": instances, "checks": [check]}
        return entry | {"depends_on": self.depends_on}


@dataclass(frozen=True)
class ShopSetup(Setup):
    daemons: dict = field(default_factory=lambda: {"d1": {}})
    services: tuple = ()
    notify_after: str | None = None


@dataclass(frozen=True)
class Opening:
    """The first message about an outage."""

    title: str
    # Lines that it must have. They may contain `*`.
    true: tuple
    # What it must not say anywhere, as whole words.
    wrong: tuple

    def __str__(self):
        return repr(self.title)

    def check(self, message):
        lines = message.text.splitlines()
        missing = [it for it in self.true if not any(fnmatchcase(line, it) for line in lines)]
        said = f"{message.title}\n{message.text}"
        wrong = [it for it in self.wrong if re.search(rf"\b{re.escape(it)}\b", said)]
        if missing or wrong:
            raise Failure(f"the message lacks {missing}, and wrongly has {wrong}:\n{said}")
        if not any(link.startswith(f"{EXTERNAL_URL}/") for link in message.links):
            raise Failure(f"the message has no link to {EXTERNAL_URL}: {message.links}")


class Application:
    """Asks its Redis at every request, and answers as Spring Boot did in the same state."""

    def __init__(self, service, host):
        self.redis = address(service.uses.hosts[0]), service.uses.port
        self.fault = None
        self.server = StandIn(service.port, address(host), get=self.answer)

    def answer(self, _):
        state = self.ask_redis() or self.fault or "up"
        return Response(200 if state == "up" else 503, BODIES[state])

    def ask_redis(self):
        try:
            with socket.create_connection(self.redis, REDIS_TIMEOUT) as connection:
                connection.sendall(b"PING\r\n")
                return None if connection.recv(7) == b"+PONG\r\n" else "redis-refuses"
        except TimeoutError:
            return "redis-hangs"
        except OSError:
            return "redis-refuses"


def nginx_conf(service, folder):
    """One process for all instances. Each passes requests to the application on its own host."""
    kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
    text = f"daemon off; master_process off; pid {service.name}.pid; events {{}}\n"
    text += "http { access_log off; " + "".join(f"{it}_temp_path {it}; " for it in kinds)
    text += "map $connection $errs { ~[147]$ 1; }"
    errors = f'set $fails ""; if (-f {folder}/{service.name}.errors) {{ set $fails $errs; }} if ($fails) {{ return 500; }}'
    for host in map(address, service.hosts):
        does = f"proxy_pass http://{host}:{service.uses.port}" if service.uses else "return 200 ok"
        text += f"\nserver {{ listen {host}:{service.port}; {errors} location / {{ {does}; }} }}"
    return text + "\n}\n"


def run(*command, **options):
    subprocess.run(command, check=True, text=True, **options)


def filter_input(*rules):
    """Replaces the rules of the namespace's firewall."""
    chain = f"chain in {{ type filter hook input priority 0; {''.join(f'{it}; ' for it in rules)}}}"
    run("nft", "-f", "-", input=f"flush ruleset\ntable ip faults {{\n{chain}\n}}\n")


class Shop(Lab):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.catalog = {service.name: service for service in self.setup.services}
        self.applications = {}
        self.windows = []
        self.window_ends = self.failed_at = None

    # Programs

    def start_targets(self):
        run("ip", "address", "add", f"{address(254)}/24", "dev", "lo")
        self.start(*self.catalog)

    def healthy(self):
        return sum(len(service.hosts) for service in self.catalog.values())

    def config(self, name):
        config = super().config(name)
        del config["check_defaults"]
        config["services"] = [service.entry() for service in self.catalog.values()]
        config["alerting"] = config.get("alerting", {}) | {"external_url": EXTERNAL_URL}
        if self.setup.notify_after:
            config["alerting"]["notify_after"] = self.setup.notify_after
        config["maintenance_windows"] = self.windows
        if not self.has_prometheus:
            url = f"http://127.0.0.1:{Receiver.PORT}/chat"
            config["webhooks"] = [{"url": url, "format": "slack"}]
        if self.setup.shared:
            config["cluster"]["shared_services"] = list(self.catalog)
        return config

    def applications_of(self, name):
        """The service and host of each instance that a service or an instance stands for."""
        service, _, host = name.partition("-")
        return [(service, it) for it in ([int(host)] if host else self.catalog[service].hosts)]

    def start_program(self, service):
        hosts = list(map(address, service.hosts))
        if service.program == REDIS:
            command = ["redis-server", "--port", str(service.port), "--bind", *hosts]
            command += ["--save", "", "--protected-mode", "no"]
        else:
            (self.folder / f"{service.name}.conf").write_text(nginx_conf(service, self.folder))
            command = ["nginx", "-p", self.folder, "-e", "stderr", "-c", f"{service.name}.conf"]
        self.spawn(service.name, *command)
        place = hosts[-1], service.port
        self.wait_for(f"{service.name} listens", lambda: not socket.create_connection(place).close())

    def command(self, *arguments):
        command = [self.binary, *arguments, "--http-addr", f"127.0.0.1:{self.ports['d1']}"]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout

    # Steps: what must happen

    def opens(self, *openings):
        """Exactly these messages come next, in any order. Of other messages, give the title."""
        titles = (it.title if isinstance(it, Opening) else it for it in openings)
        self.told(*(f"chat: {title}" for title in titles))
        for opening in (it for it in openings if isinstance(it, Opening)):
            said = self.receiver.chat.messages
            opening.check([it for it in said if fnmatchcase(it.title, opening.title)][-1])

    def has_named(self, affected):
        """The chat's last message has named these dependents, or an update does."""
        if not self.receiver.chat.messages[-1].title.endswith(f"(affects {affected})"):
            self.told(f"chat: Update: * (affects {affected})")

    def has_said(self, expected):
        """The chat's last message is this one, be it the first or an update."""
        message = self.receiver.chat.messages[-1]
        if message.title.removeprefix("Update: ") != expected.title:
            raise Failure(f"expected {expected}, not {message.title!r}")
        expected.check(message)

    def page_names(self, cause, within, count=1):
        """The last page has this cause, a link, and a `since` within so many seconds of the kill."""
        alert, *others = self.receiver.last_page["alerts"]
        if len(others) + 1 != count:
            raise Failure(f"expected a page of {count} alerts, not: {[alert, *others]}")
        said = alert["annotations"]
        try:
            since = timestamp(said.get("since", ""))
        except AssertionError as error:
            raise Failure(f"{error}: {said}") from error
        is_timely = -2 <= (since - self.failed_at).total_seconds() <= within
        has_link = said.get("link", "").startswith(f"{EXTERNAL_URL}/")
        if not (fnmatchcase(said.get("cause", ""), cause) and is_timely and has_link):
            raise Failure(f"expected {cause!r} since {self.failed_at} with a link, not: {said}")

    def shows_down(self, service):
        """Clients and `rollcall incidents` learn that a service is down."""

        def statuses():
            checks = json.loads(self.ask(self.ports["d1"], "GET", f"/v1/health/checks/{service}"))
            return {check["Status"] for check in checks}

        def in_incidents():
            incidents = json.loads(self.command("incidents", "--open", "--json"))["incidents"]
            return {it["name"] for incident in incidents for it in incident["services"]}

        self.quietly(f"{service} is critical", lambda: statuses() == {"critical"})
        self.quietly(f"an incident of {service}", lambda: service in in_incidents())
        if datetime.now(UTC) >= self.window_ends:
            raise Failure("that was not shown within the window")

    def silence_in_the_window(self):
        self.wait_for("the window's end", lambda: datetime.now(UTC) >= self.window_ends)
        if self.receiver.first_heard and self.receiver.first_heard < self.window_ends:
            self.expect_no_news()

    def has_just_probed(self, service):
        """So the service's dependents are seen to fail before it is."""
        labels = "rollcall_probes_total", f'service_name="{service}"'
        before = self.total(*labels)
        self.quietly(f"a probe of {service}", lambda: self.total(*labels) > before)

    # Steps: what is done

    def start(self, *names):
        for name in names:
            if name in self.catalog and self.catalog[name].program != SPRING:
                self.start_program(self.catalog[name])
                continue
            for service, host in self.applications_of(name):
                self.applications[service, host] = Application(self.catalog[service], host)

    def kill(self, *names):
        """Services, or single instances of an application."""
        self.failed_at = datetime.now(UTC)
        for name in names:
            if name in self.processes:
                self.stop(name, signal.SIGKILL)
                continue
            for key in self.applications_of(name):
                self.applications.pop(key).server.stop()

    def restart_in_turn(self, service):
        """Each instance refuses connections until it is critical, and is back when the next goes."""
        for host in self.catalog[service].hosts:
            filter_input(f"ip daddr {address(host)} tcp dport {self.catalog[service].port} reject with tcp reset")
            labels = "rollcall_target_healthy", f'{service}-{host}"'
            self.quietly(f"{service}-{host} is critical", lambda it=labels: not self.total(*it))
        filter_input()

    def send(self, name, how):
        self.processes[name].send_signal(how)

    def fault(self, name, body):
        """While its Redis is well, an application answers with this body. None ends that."""
        for key in self.applications_of(name):
            self.applications[key].fault = body

    def lose_hosts(self, *hosts):
        """Packets to these hosts are dropped, and to no others."""
        self.failed_at = datetime.now(UTC)
        filter_input(*(f"ip daddr {address(host)} drop" for host in hosts))

    def crash_every(self, period, down, service):
        """In the background, a service refuses connections for a part of each period."""

        def loop():
            while True:
                filter_input(f"tcp dport {self.catalog[service].port} reject with tcp reset")
                time.sleep(down)
                filter_input()
                time.sleep(period - down)

        threading.Thread(target=loop, daemon=True).start()

    def errors(self, service, are_on):
        """Three of ten connections to nginx get a 500, and never two in a row."""
        self.failed_at = datetime.now(UTC)
        flag = self.folder / f"{service}.errors"
        flag.touch() if are_on else flag.unlink()

    def scale(self, service, hosts):
        """Registers the instances on these hosts. New ones listen only once the program is started again."""
        self.catalog[service] = replace(self.catalog[service], hosts=hosts)
        self.configure("d1")
        self.ask(self.ports["d1"], "POST", "/-/reload")

    def mute(self, seconds, *services):
        """Opens a window with `mute_only`, which has begun with this minute."""
        now = datetime.now(UTC)
        duration = now.second + seconds
        self.window_ends = now.replace(second=0, microsecond=0) + timedelta(seconds=duration)
        window = {"name": "upgrade", "services": services, "mute_only": True, "time_zone": "UTC"}
        self.windows = [window | {"start": f"{now:%H:%M}", "duration": f"{duration}s"}]
        self.configure("d1")
        self.ask(self.ports["d1"], "POST", "/-/reload")
