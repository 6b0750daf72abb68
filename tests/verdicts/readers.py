"""Reads what people are shown and sent, and compares it with a row.

A comparison yields, for each thing that it has read, where that was, what it says, and whether the row
allows that.
"""

import json
import re
from functools import cache

from harness import call
from table import ANNOUNCED

LEVELS = {"🔴": "critical", "🟡": "warning", "🟢": "resolved"}


def found(pattern, text):
    match = re.search(pattern, text, re.DOTALL)
    return match and match[1]


def is_notice(message):
    return " cannot be checked" in message.title


def are_the_checks(row, checks):
    wanted = [it.split("|") for it in row.pages.split()]
    return len(checks) == len(wanted) and all(it in some for it, some in zip(checks, wanted))


class Look:
    """One look at a deployment, which asks for each document once."""

    def __init__(self, lab):
        self.lab = lab
        self.query = cache(lab.query)
        self.get = cache(lambda daemon, path: call(lab.ports[daemon], "GET", path).body.decode())

    # The public

    def entry(self, daemon, row):
        pattern = rf'<li class="availability" data-key="{row.name}">(.*?)</li>'
        return found(pattern, self.get(daemon, "/ui/status/")) or ""

    def conditions(self, daemon, row):
        badge = self.get(daemon, f"/ui/status/badge.svg?service={row.name}")
        return {
            f"page of {daemon}": found(r'<span class="state .*?</svg>(\w+)', self.entry(daemon, row)),
            f"badge of {daemon}": found(r"<title>.*?: (\w+)</title>", badge),
        }

    def outages(self, daemon, row):
        """Such as `is down` and `was down for 7s`."""
        feed = self.get(daemon, "/ui/status/feed.atom")
        pattern = rf"<(?:h3|p|li[^>]*|title[^>]*)>(?:Ongoing: )?{row.name} ((?:is|was) d[^<]*?) ?<"
        return sorted(set(re.findall(pattern, self.get(daemon, "/ui/status/") + feed)))

    def public(self, row):
        for daemon in self.lab.ports:
            for where, reads in self.conditions(daemon, row).items():
                yield where, reads, reads == row.reads
            if row.window == ANNOUNCED:
                share = found(r"([\d.]+)\s*%</span> available", self.entry(daemon, row))
                yield f"availability at {daemon}", share, float(share or 100) == 100
                outages = self.outages(daemon, row)
                yield f"outages at {daemon}", outages, not outages

    def public_without_etcd(self, row):
        for daemon in self.lab.ports:
            services = json.loads(self.get(daemon, "/v1/rollcall/services"))
            probed = sum(len(it["instances"]) for it in services if it["name"] == row.name)
            allowed = {row.reads if probed == len(row.instances) else "unknown"}
            # A daemon needs no etcd to know its windows.
            allowed |= {"maintenance"} if row.window == ANNOUNCED else set()
            for where, reads in self.conditions(daemon, row).items():
                yield where, reads, reads in allowed

    # Operators

    def incidents(self, row):
        for daemon in self.lab.ports:
            listed = json.loads(self.get(daemon, "/v1/rollcall/incidents?open"))["incidents"]
            whole = (json.loads(self.get(daemon, f"/v1/rollcall/incidents/{it['id']}")) for it in listed)
            members = (it for incident in whole for it in incident.get("services", []))
            failing = [it["failing"] for it in members if it["name"] == row.name and not it["ended"]]
            expected = [row.critical] if row.critical else []
            yield f"incident at {daemon}", f"failing {failing}", failing == expected

    def chat_levels(self, row):
        """Without notices, and the notes that an incident goes on as a part of another."""
        messages = [it for it in self.lab.inboxes["slack", row.name].messages if not is_notice(it)]
        return [LEVELS[it.level] for it in messages if not it.title.startswith("Part of another")]

    def notices(self, row):
        """A daemon that does not lead its cluster waits five minutes, which is longer than the play."""
        messages = self.lab.inboxes["slack", row.name].messages
        told = [(LEVELS[it.level], it.title) for it in messages if is_notice(it)]
        title = f"{row.name} cannot be checked: rollcall's host has no route there"
        due = [("warning", title)] if row.unchecked else []
        may_wait = len(self.lab.ports) > 1
        yield "notices", told, told == due or (may_wait and not told)

    def rings(self, row):
        """The keys that are open in PagerDuty, and what has happened there."""
        keys, history = set(), []
        for event in list(self.lab.inboxes["pagerduty", row.name].messages):
            if (event.level == "resolve") == (event.key in keys):
                keys ^= {event.key}
                history.append("rings" if event.key in keys else "ends")
        return keys, history

    def notifications(self, row):
        level = (self.chat_levels(row) or [None])[-1]
        yield "chat", level, level == row.chat
        keys, _ = self.rings(row)
        yield "PagerDuty", f"{len(keys)} open", len(keys) == bool(row.pages)
        checks = self.lab.alertmanager.firing(row.name)
        yield "direct alerts", checks, are_the_checks(row, checks)
        has_grown = row.name in self.lab.alertmanager.now_down
        yield "direct update", has_grown, has_grown == row.grows

    def checks_of(self, row, expression):
        series = (it["metric"] for it in self.query(expression))
        return sorted(it["check"] for it in series if it["service_name"] == row.name)

    def rule(self, row, must_fire):
        state = "firing" if must_fire and row.pages else "pending|firing"
        checks = self.checks_of(row, f'ALERTS{{alertname="RollcallCheckDown", now_down="", alertstate=~"{state}"}}')
        yield "rule", checks, are_the_checks(row, checks)

    def everything(self, row, must_fire):
        yield from self.public(row)
        yield from self.incidents(row)
        yield from self.notifications(row)
        yield from self.rule(row, must_fire)

    # The past

    def history(self, row):
        return {
            "chat": self.chat_levels(row),
            "PagerDuty": self.rings(row)[1],
            "direct alerts": list(self.lab.alertmanager.history[row.name]),
        }

    def past(self, row, before):
        """`before` is the row's history from before the restart."""
        for where, events in self.history(row).items():
            news = events[len(before[where]) :]
            if where == "chat":
                # A new sender repeats the last messages, so only a level that is new is wrong.
                allowed = {*before[where], row.after_the_restart().chat}
                is_right = set(news) <= allowed and (bool(row.pages) or "critical" not in events)
            elif row.pages:
                is_right = [it.split()[-1] for it in news] == ["ends"] * row.recovers
            else:
                is_right = not events
            yield where, f"{before[where]}, and since the restart {news}", is_right
        if not row.pages:
            ever = 'max_over_time(ALERTS{alertname="RollcallCheckDown", alertstate="firing"}[1h])'
            checks = self.checks_of(row, ever)
            yield "rule", f"has fired for {checks}", not checks
        for daemon in self.lab.ports if row.reads != "down" else ():
            outages = self.outages(daemon, row)
            yield f"outages at {daemon}", outages, not any("down" in it for it in outages)
        for form in ("slack", "pagerduty"):
            refusals = self.lab.inboxes[form, row.name].refusals
            yield form, refusals[:1], not refusals

    def downtime(self, daemon, row, most):
        outages = self.outages(daemon, row)
        times = [found(r"^was down for ([\dms ]+)$", it) or "" for it in outages]
        parts = re.findall(r"(\d+)([ms])", " ".join(times))
        seconds = sum(int(count) * (60 if unit == "m" else 1) for count, unit in parts)
        yield f"past outage at {daemon}", f"{outages}, with {most:.0f} s at most", 0 < seconds <= most
