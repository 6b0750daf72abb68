"""What people are due to be told in the hub's stage, and what Alertmanagers and chats have been."""

import base64
import gzip
import json
import re
import threading
import time
from contextlib import contextmanager
from datetime import datetime

from harness import StandIn
from lab import ADDRESS, WORK, call, expect, fetch, path, until
from monitoring import ALERTMANAGER, messages

PAGE, TICKET, NODE = "RollcallCheckDown", "RollcallWorkloadDegraded", "RollcallNodeLost"
CHAT_PORT = 9100
PAGER_URL = f"http://{ADDRESS}:{CHAT_PORT}/pager"
TEMPLATE = (
    '{"event": {{ event }}, "title": {{ title }}, "text": {{ text }}, "key": {{ key }},'
    ' "node": {{ node }}}'
)

# The namespaces of the releases. The first sends its alerts directly, and the second leaves them to the rules.
DIRECT, RULES = "rollcall", "rules"
releases = [DIRECT]

# The alerts that have to begin once and end once, as (name, service), and the events that each chat has to get.
due_alerts = set()
due_events = {}
# The alerts for which the rules wait longer than a scene lasts.
due_direct = set()
# By chat, the services that fail with the first one. An update may name those that were found later.
followers = {}
chats = []
# The events that the stand-in for PagerDuty has got.
pager = []
# The names of all chats.
chat_names = set()
# When each alert has reached the Alertmanager of the direct release, by its fingerprint.
arrivals = {}
# When the hubs of the direct release were last seen not to call each service down, before they did.
verdicts = {}
# Until when `keep_firing_for` holds an alert whose cause has gone.
held_until = 0


def receive(request):
    message, name = request.json(), request.path.strip("/")
    if name == "pager":
        pager.append(message | {"at": time.time()})
    else:
        # Every chat hears of that, beside the outage of its own scene.
        if "the Kubernetes API server" in message["title"]:
            name = about_api_server(name)
        chats.append(message | {"at": time.time(), "chat": name})


def note_arrivals():
    while True:
        status, text = fetch(f"http://{ALERTMANAGER}/api/v2/alerts")
        for each in json.loads(text) if status == 200 else []:
            at = datetime.fromisoformat(each["updatedAt"]).timestamp()
            arrivals.setdefault(each["fingerprint"], at)
        time.sleep(1)


def hub_addresses():
    status, text = call("GET", path("pods", DIRECT))
    pods = json.loads(text)["items"] if status == 200 else []
    hubs = (it for it in pods if it["metadata"]["name"].startswith("rollcall-hub-"))
    return [it["status"]["podIP"] for it in hubs if "podIP" in it["status"]]


def note_verdicts():
    """The annotation `since` dates an outage from the loss, so the time of the verdict has to be watched."""
    down = re.compile(r'^rollcall_workload_condition\S*service_name="([^"]+)".*condition="down"', re.MULTILINE)
    leader, looked = None, time.time()
    while True:
        began = time.time()
        for address in [leader] if leader else hub_addresses():
            _, text = fetch(f"http://{address}:9850/metrics")
            leader = address if "rollcall_hub_leader 1" in text else None
            if leader:
                for service in down.findall(text):
                    verdicts.setdefault(service, looked)
                looked = began
                break
        time.sleep(0.5 if leader else 2)


@contextmanager
def listening():
    for watcher in note_arrivals, note_verdicts:
        threading.Thread(target=watcher, daemon=True).start()
    try:
        with StandIn(CHAT_PORT, ADDRESS, post=receive):
            yield
    finally:
        lines = sorted(messages + chats, key=lambda each: each["at"])
        (WORK / "told.jsonl").write_text("\n".join(map(json.dumps, lines)))


def about_api_server(chat_name):
    return f"{chat_name}: API server"


def chat_url(name):
    chat_names.add(name)
    return f"http://{ADDRESS}:{CHAT_PORT}/{name}"


def alerts(release):
    """What each message has to say, as ((name, service), alert).

    A page that several services share lists them all whenever one changes, and only those count. If none has
    changed, the page has come twice, and all count. The same holds where a blind spot shares its notification with a
    rule's alert. In place of a service, a blind spot has its name and its severity.
    """
    last = {}
    for message in [it for it in messages if it["release"] == release]:
        before = last.get(message["groupKey"], {})
        listed = message["alerts"]
        last[message["groupKey"]] = {it["fingerprint"]: it["status"] for it in listed}
        has_blind_spot = any("blind_spot" in it["labels"] for it in listed)
        if "incident" in message["groupLabels"] or has_blind_spot:
            news = [it for it in listed if before.get(it["fingerprint"]) != it["status"]]
            listed = news or listed
        delivery = {"at": message["at"], "to": message["receiver"]}
        delivery["joins"] = "firing" in before.values()
        for alert in listed:
            labels = alert["labels"]
            if labels["alertname"] != "RollcallWatchdog":
                about = labels["alertname"], labels.get("service_name")
                if "blind_spot" in labels:
                    about = labels["alertname"], "{blind_spot} {severity}".format(**labels)
                yield about, alert | delivery


def history(release, about):
    return [alert for it, alert in alerts(release) if it == about]


def chat(name):
    return [each for each in chats if each["chat"] == name]


def unpack(state):
    """The text in the hub's ConfigMap."""
    return gzip.decompress(
        base64.b64decode(state["binaryData"]["state.json.gz"])
    ).decode()


def says(what, text, words):
    expect(f"{what} lacks words: {text}", [it for it in words if it not in text], [])


def alert(name, service, *words, seconds=300):
    """Waits for this alert from every release, and returns the direct one."""
    about = name, service
    due_alerts.add(about)
    for release in releases:
        what = f"{name} for {service} from {release}"
        first, *_ = until(what, lambda it=release: history(it, about), seconds=seconds)
        says(what, " ".join(first["annotations"].values()), words)
        # A configured service and a network have no namespace, and so no team.
        if name in (PAGE, TICKET) and ".shop" in service:
            expect(f"the receiver of {what}", first["to"], "team-shop")
    return history(DIRECT, about)[0]


def message(name, *words, events=("opened", "ended")):
    """Waits for the first message in this chat."""
    due_events[name] = list(events)
    first, *_ = until(f"a message in {name}", lambda: chat(name), seconds=200)
    says(f"the message in {name}", f"{first['title']} {first['text']}", words)
    return first


def delays(page, first_message):
    """Seconds from the verdict to both. The verdict is taken to be as early as it can have been.

    Alertmanager keeps an alert that joins an open page for its `group_interval`, so its arrival there counts.
    """
    service = page["labels"]["service_name"]
    since = until(f"the verdict on {service}", lambda: verdicts.get(service))
    at = page["at"]
    if page["joins"]:
        at = min(at, arrivals.get(page["fingerprint"], at))
    return [round(each - since, 1) for each in (at, first_message["at"])]


def states():
    """What has arrived about each thing, and what is due."""
    found, wanted = {}, {}
    for release in releases:
        for about, each in alerts(release):
            found.setdefault((release, *about), []).append(each["status"])
        wanted |= {(release, *it): ["firing", "resolved"] for it in due_alerts}
    wanted |= {(DIRECT, *it): ["firing", "resolved"] for it in due_direct}
    untold = {name: set(it) for name, it in followers.items()}
    for each in chats:
        rest = untold.get(each["chat"], set())
        news = {it for it in rest if it in each["title"]}
        rest -= news
        if not (news and each["event"] == "updated"):
            found.setdefault(("chat", each["chat"]), []).append(each["event"])
    return found, wanted | {("chat", name): it for name, it in due_events.items()}


def all_ends():
    """each page, ticket and message has come once and has ended once, and nothing else has arrived"""

    def unfinished():
        found, wanted = states()
        return [it for it, due in wanted.items() if due[-1] not in found.get(it, [])]

    def differences():
        found, wanted = states()
        keys = sorted(found.keys() | wanted.keys(), key=str)
        return [(it, found.get(it)) for it in keys if found.get(it) != wanted.get(it)]

    time.sleep(max(0, held_until - time.time()))
    try:
        until("ends that are missing", unfinished, [], 240)
    finally:
        expect("notifications that are not as due", differences(), [])
