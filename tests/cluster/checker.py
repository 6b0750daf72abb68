"""What must hold after the faults. Each rule returns how many cases it saw, and the violations."""

import base64
from collections import Counter, defaultdict
from itertools import groupby, pairwise

# A critical status may be written so many seconds after the target was last down.
LATENESS = 5


def no_acknowledged_write_lost(stage):
    clients, lost = stage.clients, []
    for daemon in stage.daemons:

        def get(path, daemon=daemon):
            return daemon.call("GET", f"/v1/{path}consistent", timeout=20).json()

        found = {key.removeprefix("written/") for key in get("kv/written/?keys&")}
        for service in ("local", "listed"):
            found |= {row["ServiceID"] for row in get(f"catalog/service/{service}?")}
        acknowledged = {*clients.keys, *clients.services, *clients.nodes}
        lost += [f"{daemon.name} lacks {name}" for name in sorted(acknowledged - found)]
        counter = int(base64.b64decode(get("kv/counter?")[0]["Value"]))
        if counter < max(clients.counted):
            lost.append(f"{daemon.name} has the counter at {counter}")
    lost += [f"{n} increments wrote {v}" for v, n in Counter(clients.counted).items() if n > 1]
    return len(acknowledged) + len(clients.counted), lost


def no_two_holders_of_a_lock(stage):
    tenures = stage.clients.tenures
    held = [tenure for tenure in tenures if tenure.released]
    found = [
        f"{other.session} acquired it while {tenure.session} held it"
        for tenure in held
        for other in tenures
        if tenure.acquired < other.asked and other.acquired < tenure.released
    ]
    # In etcd, the lock passes from one session to another only by way of being free.
    writes = [write for write in stage.history.writes if write.key == "catalog/kv/lock"]
    holders = [write.value["row"]["pair"].get("session") for write in writes]
    found += [f"{b} took it from {a}" for a, b in pairwise(holders) if a and b and a != b]
    return len(held), found


def no_write_of_a_stale_owner(stage):
    claims, statuses, seen, found = {}, {}, 0, []
    for revision, writes in groupby(stage.history.writes, lambda write: write.revision):
        writes = list(writes)
        signed = [write for write in writes if write.key.startswith("shared/writes/")]
        for write in signed:
            seen += 1
            claim = claims.get(write.key.split("/")[2])
            if claim != (write.value["daemon"], write.value["token"]):
                found.append(f"revision {revision}: {write.value} wrote, the claim is {claim}")
        for write in writes:
            if write.key.startswith("shared/claims/"):
                claims[write.key.split("/")[2]] = write.value and (write.value["daemon"], revision)
            elif status := write.status():
                name, now = status
                if statuses.get(name, now) != now and not signed:
                    found.append(f"revision {revision}: {name} turned {now} without a claim")
                statuses[name] = now
    return seen, found


def no_index_going_backwards(stage):
    reads = stage.clients.indexes + stage.clients.values
    return len(reads), [f"{path}: {now} after {was}" for path, was, now in reads if now < was]


def criticals(stage):
    """When each target turned critical."""
    statuses, times = {}, defaultdict(list)
    for write in stage.history.writes:
        if status := write.status():
            name, now = status
            if now == "critical" != statuses.get(name):
                times[name].append(write.at)
            statuses[name] = now
    return times


def no_false_critical(stage):
    each = [(name, at) for name, times in criticals(stage).items() for at in times]
    return len(each), [
        f"{name} at {at - stage.began:.1f} s"
        for name, at in each
        if not any(began < at < ended + LATENESS for began, ended in stage.world.outages[name])
    ]


def one_alert_for_each_outage(stage):
    """Outages with a recovery of a few seconds between them may count as one."""
    world, turned, found = stage.world, criticals(stage), []
    for name in world.names:
        outages = len(world.outages[name])
        counts = {
            "transitions": len(turned[name]),
            "notifications of Alertmanager": world.pages[name].count("firing"),
            "webhooks": list(world.hooks[name].values()).count("critical"),
        }
        for what, count in counts.items():
            if not min(outages, 1) <= count <= outages:
                found.append(f"{name}: {count} {what} for {outages} outages")
    return sum(map(len, world.outages.values())), found


def check(stage):
    """Prints a line for each rule, and returns whether all hold."""
    holds = True
    for rule in [
        no_acknowledged_write_lost,
        no_two_holders_of_a_lock,
        no_write_of_a_stale_owner,
        no_index_going_backwards,
        no_false_critical,
        one_alert_for_each_outage,
    ]:
        seen, violations = rule(stage)
        if not seen:
            violations.append("there was nothing to check")
        holds &= not violations
        print(
            f"{'FAILED' if violations else 'ok':6} {rule.__name__.replace('_', ' ')} ({seen} cases)"
        )
        for violation in violations[:10]:
            print(f"         {violation}")
    return holds
