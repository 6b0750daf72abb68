"""Takes pictures of every view, on a desktop and on a phone: empty, healthy, in two outages, and dead.

The daemon is real. The month of availability and latency that it starts with is made up.
"""

import json
import math
import sys
import tempfile
import time
from pathlib import Path

from playwright.sync_api import sync_playwright
from shop import Shop, failing, incident
from stage import Monitor, Target, certificate, chromium

HOUR = 3600
DAYS = 28

# For each service its usual latency in microseconds, and its outages as hours ago and seconds.
HISTORY = {
    "redis": (300, [(200, 1500)]),
    "api": (2400, [(7, 420), (200, 1500)]),
    "web": (3100, [(3, 180), (15, 900), (100, 9000), (200, 1500)]),
    "assets": (900, []),
    "search": (1800, [(300, 240)]),
    "checkout": (6000, []),
}
VIEWS = {
    "overview": "",
    "incidents": "incidents",
    "service": "service?name=web",
    "instance": "instance?id=web-2",
    "status": "status",
    "report": "report",
}
SCREENS = {
    "desktop": {"viewport": {"width": 1200, "height": 700}},
    "dark": {"viewport": {"width": 1200, "height": 600}, "color_scheme": "dark"},
    "phone": {"viewport": {"width": 390, "height": 700}, "is_mobile": True},
}


def make_up_history(folder):
    now = int(time.time())
    first = now // HOUR - DAYS * 24
    uptime = now - first * HOUR
    services = {}
    for name, (_, outages) in HISTORY.items():
        points, down = [[0, 0, 0]], 0
        for hours_ago, seconds in reversed(outages):
            at = uptime - hours_ago * HOUR
            points += [[at, at - down, down], [at + seconds, at - down, down + seconds]]
            down += seconds
        services[name] = {"up": True, "points": points}
    hours = [[first + hour, hour * HOUR] for hour in range(DAYS * 24 + 1)]
    saved = {"version": 1, "uptime": uptime, "hours": hours, "services": services}
    (folder / "data").mkdir()
    (folder / "data/availability.json").write_text(json.dumps(saved))


def make_up_latency(folder):
    def bucket(usual, hour, hours):
        mean = round(usual * (1 + 0.3 * math.sin(hour / 4) + 0.2 * math.sin(hour / 90)))
        return [hour, 720 * hours, 720 * hours * mean, 9 * mean]

    def window(usual, count, hours):
        last = int(time.time()) // HOUR // hours
        return [bucket(usual, n * hours, hours) for n in range(last - count + 1, last)]

    windows = [(24, 1), (28, 6), (DAYS, 24)]
    services = {name: [window(usual, *it) for it in windows] for name, (usual, _) in HISTORY.items()}
    (folder / "data/latency.json").write_text(json.dumps({"version": 1, "services": services}))


def checkout(folder):
    """A service with a certificate."""
    target = Target(pem=certificate(folder, days=12))
    instance = {"id": "checkout-1", "address": target.host, "port": target.port, "tags": ["production"]}
    http = {"https": True, "tls": {"insecure_skip_verify": True}}
    return {"name": "checkout", "instances": [instance], "checks": [{"http": http, "interval": "2s"}]}


def shoot(browser, daemon, stem, views):
    for screen, options in SCREENS.items():
        page = browser.new_page(**options)
        for view, path in views.items():
            page.goto(f"{daemon.url}/ui/{path}")
            if view == "unfolded":
                page.locator(".incidents summary").first.click()
            page.screenshot(path=f"{stem}-{view}-{screen}.png", full_page=True)
        page.close()


def outage(browser, daemon, stem, is_whole):
    found = incident(daemon, is_whole)
    time.sleep(3)
    shoot(browser, daemon, stem, VIEWS | {"unfolded": "", "incident": f"incident?id={found['id']}"})
    return found["id"]


def dead(browser, daemon, stem):
    pages = {screen: browser.new_page(**options) for screen, options in SCREENS.items()}
    for page in pages.values():
        page.goto(f"{daemon.url}/ui/")
    daemon.process.kill()
    for screen, page in pages.items():
        page.get_by_role("alert").wait_for()
        page.screenshot(path=f"{stem}-overview-{screen}.png", full_page=True)


def scenes(browser, daemon, out):
    shoot(browser, daemon, out / "empty", VIEWS)
    shop = Shop(interval="2s")
    daemon.change(services=[*shop.services, checkout(daemon.folder)])
    daemon.ask("PUT", "/-/reload")
    backup = {"Name": "backup", "Check": {"CheckID": "ran", "TTL": "24h"}}
    daemon.ask("PUT", "/v1/agent/service/register", backup)
    daemon.ask("PUT", "/v1/agent/check/pass/ran?note=4.2+GB+written")
    time.sleep(10)
    more = {"heartbeat": "instance?id=backup", "jobs": "service?name=backup", "tls": "instance?id=checkout-1"}
    shoot(browser, daemon, out / "healthy", VIEWS | more)
    shop.lose_redis()
    first = outage(browser, daemon, out / "redis", lambda it: failing(it) == 7)
    shop.recover()
    incident(daemon, lambda it: it["ended"])
    daemon.ask("PUT", "/v1/agent/service/maintenance/search-1?enable=true&reason=Reindexing")
    more = {"incident": f"incident?id={first}", "maintenance": "instance?id=search-1"}
    shoot(browser, daemon, out / "recovered", more | {"filter": "?q=search&window=7d"})
    page = browser.new_page(viewport={"width": 300, "height": 20})
    page.goto(f"{daemon.url}/ui/status.svg?service=web&window=30d")
    page.screenshot(path=out / "badge.png")
    # Otherwise the next failure of a service would be a relapse.
    daemon.stop()
    (daemon.folder / "data/incidents.json").unlink()
    daemon.start()
    daemon.ask("PUT", "/v1/agent/service/maintenance/search-1?enable=false")
    time.sleep(5)
    shop.lose_host(2)
    outage(browser, daemon, out / "host", lambda it: failing(it) == 4 and it["cause"][0]["kind"] == "place")
    shop.recover()
    incident(daemon, lambda it: it["ended"])
    dead(browser, daemon, out / "dead")


def main(out):
    with tempfile.TemporaryDirectory() as temporary, sync_playwright() as playwright:
        folder, browser = Path(temporary), chromium(playwright)
        make_up_history(folder)
        make_up_latency(folder)
        daemon = Monitor(folder, status_page={"title": "Shop status", "services": ["*"]})
        try:
            scenes(browser, daemon, out)
        finally:
            daemon.stop()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
