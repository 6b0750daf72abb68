"""Incidents, latency and times in Chromium. Every test also fails on an error in the console."""

import json
import re
import tempfile
import unittest
from datetime import datetime, timedelta
from pathlib import Path
from urllib.parse import quote

from playwright.sync_api import expect, sync_playwright
from shop import Shop, failing, incident
from stage import Monitor, Target, chromium

MARKUP = "\"'><img src=x id=injected></title><script>alert(1)</script>&amp;#?"

# It has no summer time, and no other zone has its offset.
ZONE, OFFSET = "Asia/Kathmandu", timedelta(hours=5, minutes=45)


def setUpModule():
    global browser
    playwright = sync_playwright().start()
    unittest.addModuleCleanup(playwright.stop)
    browser = chromium(playwright)
    unittest.addModuleCleanup(browser.close)
    expect.set_options(timeout=120_000)


class Incidents(unittest.TestCase):
    def start(self, services, has_script=True, **settings):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.daemon = Monitor(folder, services=services, damping={"enabled": False}, **settings)
        self.addCleanup(self.daemon.stop)
        self.page = browser.new_page(
            java_script_enabled=has_script, base_url=self.daemon.url, timezone_id=ZONE, locale="en-GB"
        )
        self.addCleanup(self.page.close)
        self.page.set_default_timeout(120_000)
        self.errors = []
        self.page.on("console", lambda line: line.type == "error" and self.errors.append(line.text))
        self.page.on("pageerror", lambda error: self.errors.append(error.message))

    def start_shop(self, **options):
        shop = Shop(interval="2s")
        self.addCleanup(shop.close)
        self.start(shop.services, **options)
        for instance in shop.targets:
            self.daemon.wait_for(instance, "passing")
        return shop

    def tearDown(self):
        self.assertEqual(self.errors, [])

    def link(self, name):
        return self.page.get_by_role("link", name=name, exact=True)

    def timeline_entry(self, service, event):
        """Services that change at the same moment share an entry, in any order."""
        # Playwright ends a pattern at a bare quote or slash.
        name = re.sub(r"\W", lambda it: f"\\x{ord(it[0]):02x}", service)
        return self.page.locator(".timeline > li", has_text=re.compile(f"{name}.* {event}")).first

    def test_an_open_page_follows_an_outage_of_redis_from_its_beginning_to_its_end(self):
        shop = self.start_shop()
        page, title = self.page, "redis is down, and with it api and web"
        page.set_viewport_size({"width": 390, "height": 700})
        page.goto("/ui/")
        shop.lose_redis()
        row = page.locator(".incidents > li")
        expect(row.locator(".about > a")).to_have_text([title])
        expect(row.locator("summary")).to_have_text("7 instances of 3 services")
        expect(row.locator(".reason")).to_have_text(["redis: connection refused"])
        expect(row.locator(".reason")).to_be_in_viewport()
        expect(row.locator("> .state.bad")).to_have_text("critical")
        began = datetime.fromisoformat(incident(self.daemon, lambda it: failing(it) == 7)["began"])
        expect(row.locator(".when time")).to_contain_text(f"{began + OFFSET:%H:%M:%S} GMT+5:45")
        expect(self.link("web-2")).to_be_hidden()
        row.locator("summary").click()
        expect(row.locator("[data-key=web-2]")).to_contain_text("redis: DOWN (Unable to connect to Redis)")
        # It stays unfolded while the page changes.
        self.daemon.ask("PUT", "/v1/agent/service/maintenance/search-1?enable=true")
        expect(page.locator(".services [data-key=search]")).to_contain_text("1 maintenance")
        expect(self.link("web-2")).to_be_visible()

        self.link(title).click()
        expect(page.locator(".cause")).to_contain_text("all 3 failing instances of api report redis: DOWN")
        expect(self.timeline_entry("redis", "began to fail")).to_be_visible()
        shop.recover()
        expect(page.locator("h1")).to_have_text(title.replace(" is ", " was "))
        expect(self.timeline_entry("web", "recovered")).to_be_visible()
        self.link("Overview").click()
        expect(page.locator("h1")).to_have_text("All services are up")
        expect(row).to_have_count(0)

    def test_a_lost_host_without_script(self):
        self.start_shop(has_script=False).lose_host(2)
        found = incident(self.daemon, lambda it: failing(it) == 4 and it["cause"][0]["kind"] == "place")
        self.page.goto("/ui/")
        row = self.page.locator(".incidents > li")
        expect(row.locator(".about")).to_contain_text("fail at host=127.0.1.2; none passes there")
        began = datetime.fromisoformat(found["began"])
        expect(row.locator(".when time")).to_have_text(f"{began:%Y-%m-%d %H:%M:%S} UTC")
        row.locator("summary").click()
        self.link("assets-2").click()
        expect(self.page.get_by_label("Last result")).to_contain_text("refused")

    def test_markup_is_text_views_fit_a_phone_and_heartbeats_are_due(self):
        job = {"name": "backup", "cron": "0 3 * * *", "time_zone": "UTC", "grace": "30m"}
        self.start([], heartbeats=[job | {"token": "a-token-for-this-test"}])
        page, long = self.page, "x" * 200
        for name, meta in [(MARKUP, {}), (long, {"depends_on": MARKUP})]:
            check = {"CheckID": name, "TTL": "1h"}
            self.daemon.ask("PUT", "/v1/agent/service/register", {"Name": name, "Meta": meta, "Check": check})
            self.daemon.ask("PUT", f"/v1/agent/check/update/{quote(name, safe='')}", {"Status": "critical", "Output": f"out{MARKUP}"})
        found = incident(self.daemon, lambda it: failing(it) == 2)
        page.set_viewport_size({"width": 320, "height": 640})
        name = quote(MARKUP, safe="")
        for path in ["", "incidents", f"incidents?service={name}", f"service?name={name}", f"incident?id={found['id']}"]:
            page.goto(f"/ui/{path}")
            for summary in page.locator("summary").all():
                summary.click()
            expect(page.locator(".reason")).to_have_text(f"{MARKUP[:64]}…: out{MARKUP}")
            expect(page.locator(".members samp").first).to_have_text(f"out{MARKUP}")
            expect(page.locator("#injected, body script")).to_have_count(0)
            self.assertEqual(page.evaluate("document.documentElement.scrollWidth"), 320, path)
        expect(page.locator(".cause")).to_contain_text(f"{MARKUP} went down; {long} depends on it")
        expect(self.timeline_entry(MARKUP, "began to fail")).to_be_visible()
        page.locator(".members .name a").first.click()
        expect(page.locator("h1")).to_have_text(MARKUP)
        expect(page.locator("dl")).to_contain_text(re.compile(r"GMT\+5:45: next heartbeat due in (59m|58m|1h)"))
        page.goto("/ui/instance?id=backup")
        expect(page.locator("dl")).to_contain_text("a heartbeat within 30m of each run at 0 3 * * * (UTC)")
        expect(page.locator("dl")).to_contain_text(re.compile(r"09:15:00 GMT\+5:45: (next )?heartbeat"))

    def test_a_page_says_that_the_daemon_is_dead_and_has_the_latency_again_after_it(self):
        target = Target()
        self.addCleanup(target.stop)
        instance = {"id": "web-1", "address": target.host, "port": target.port}
        self.start([{"name": "web", "instances": [instance], "checks": [{"http": {}}]}])
        self.daemon.wait_for("web-1", "passing")
        page, charts = self.page, self.page.get_by_role("img", name="Latency over")
        page.goto("/ui/service?name=web&window=24h")
        expect(charts).to_have_count(3)
        expect(page.get_by_role("img", name="Mean latency").locator("title").first).to_contain_text(re.compile(r":45:00 GMT\+5:45: mean \d"))
        self.daemon.stop()
        expect(page.get_by_role("alert")).to_have_text(re.compile(r"No connection.* stood at .*GMT\+5:45"))
        expect(page).to_have_title("No connection")
        expect(page.locator("#live")).to_have_css("filter", "grayscale(1)")
        self.assertIn("web", json.loads((self.daemon.folder / "data/latency.json").read_text())["services"])
        target.status = 500
        self.daemon.start()
        expect(page).to_have_title("web · rollcall")
        expect(page.get_by_role("alert")).to_be_hidden()
        expect(charts).to_have_count(3)
        self.errors = [error for error in self.errors if "net::ERR_" not in error]
