"""Takes pictures of every view: empty, healthy and in an outage; on a desktop and on a phone.

The daemon is real. The month of availability that it starts with is made up.
"""

import json
import sys
import tempfile
import time
from pathlib import Path

from playwright.sync_api import sync_playwright
from stage import Daemon, Target, certificate, chromium

HOUR = 3600
DAYS = 28

# For each service its number of instances, and its outages as hours ago and seconds.
FLEET = {
    "api-gateway": (4, []),
    "checkout": (3, [(7, 420), (200, 1500)]),
    "payments": (2, [(3, 180), (15, 900), (100, 9000), (410, 600)]),
    "search": (3, [(300, 240)]),
    "storefront": (6, []),
}
VIEWS = {
    "overview": "",
    "service": "service?name=checkout",
    "instance": "instance?id=checkout-2",
    "status": "status",
}
SCREENS = {
    "desktop": {"viewport": {"width": 1200, "height": 600}},
    "dark": {"viewport": {"width": 1200, "height": 600}, "color_scheme": "dark"},
    "phone": {"viewport": {"width": 390, "height": 700}, "is_mobile": True},
}


def make_up_history(folder):
    now = int(time.time())
    first = now // HOUR - DAYS * 24
    uptime = now - first * HOUR
    services = {}
    for name, (_, outages) in FLEET.items():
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


def fleet(folder):
    """The targets by the id of their instance, and the services for the configuration."""
    pem = certificate(folder, days=12)
    targets, services = {}, []
    for name, (count, _) in FLEET.items():
        is_secure = name == "checkout"
        own = {f"{name}-{n + 1}": Target(pem=is_secure and pem) for n in range(count)}
        targets |= own
        http = {"path": "/healthz"}
        if is_secure:
            http |= {"https": True, "tls": {"insecure_skip_verify": True}}
        instances = [
            {"id": key, "address": "127.0.0.1", "port": target.port, "tags": ["production"]}
            for key, target in own.items()
        ]
        checks = [{"id": "http", "http": http, "interval": "2s"}]
        services.append({"name": name, "instances": instances, "checks": checks})
    return targets, services


def shoot(browser, daemon, stem, views):
    for screen, options in SCREENS.items():
        page = browser.new_page(**options)
        for view, path in views.items():
            page.goto(f"{daemon.url}/ui/{path}")
            page.screenshot(path=f"{stem}-{view}-{screen}.png", full_page=True)
        page.close()


def main(out):
    with tempfile.TemporaryDirectory() as temporary, sync_playwright() as playwright:
        folder, browser = Path(temporary), chromium(playwright)
        make_up_history(folder)
        daemon = Daemon(folder, status_page={"title": "Shop status", "services": ["*"]})
        try:
            empty = {view: VIEWS[view] for view in ["overview", "service", "status"]}
            shoot(browser, daemon, out / "empty", empty)
            targets, services = fleet(folder)
            daemon.configure(services=services)
            daemon.call("/-/reload", "PUT")
            time.sleep(10)
            shoot(browser, daemon, out / "healthy", VIEWS)
            targets["payments-1"].die()
            targets["payments-2"].die()
            ill = targets["checkout-2"]
            ill.status, ill.body, ill.delay = 503, "no connection to the database", 0.08
            daemon.call("/v1/agent/service/maintenance/search-3?enable=true&reason=Reindexing", "PUT")
            for instance in ["payments-1", "payments-2", "checkout-2"]:
                daemon.wait_for(instance, "critical")
            time.sleep(2)
            more = {"maintenance": "instance?id=search-3", "filter": "?q=search&window=7d"}
            shoot(browser, daemon, out / "outage", VIEWS | more)
            page = browser.new_page(viewport={"width": 300, "height": 20})
            page.goto(f"{daemon.url}/ui/status.svg?service=checkout&window=30d")
            page.screenshot(path=out / "badge.png")
        finally:
            daemon.stop()


if __name__ == "__main__":
    main(Path(sys.argv[1]))
