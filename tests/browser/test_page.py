"""The web page in Chromium. Every test also fails on an error in the console."""

import json
import re
import tempfile
import unittest
from datetime import datetime
from pathlib import Path
from urllib.parse import quote
from xml.etree import ElementTree

from playwright.sync_api import expect, sync_playwright
from stage import PLAIN_HOST, Monitor, Target, certificate, chromium, until

MARKUP = "\"'><img src=x id=injected></title><script>alert(1)</script>&amp;../#?"

# Notes when the open page first shows that the service `web` is down.
NOTE_OUTAGE = """() => {
    window.shown = null;
    new MutationObserver(() => {
        const row = document.querySelector('.services [data-key=web] .state');
        if (row.textContent === 'down') window.shown ??= Date.now();
    }).observe(document.body, { subtree: true, childList: true, characterData: true });
}"""


def setUpModule():
    global browser
    playwright = sync_playwright().start()
    unittest.addModuleCleanup(playwright.stop)
    browser = chromium(playwright)
    unittest.addModuleCleanup(browser.close)
    expect.set_options(timeout=20_000)


def service(name, target, **check):
    return {
        "name": name,
        "instances": [{"id": f"{name}-1", "address": "127.0.0.1", "port": target.port}],
        "checks": [{"id": "http", "http": {}, "interval": "500ms", "timeout": "400ms"} | check],
    }


class Either:
    """What holds with and without JavaScript."""

    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.target, self.other = Target(), Target()
        self.daemon = Monitor(
            self.folder,
            services=[service("web", self.target), service("api", self.other)],
            status_page={"services": ["web"]},
            damping={"enabled": False},
        )
        self.addCleanup(self.daemon.stop)
        context = browser.new_context(java_script_enabled=self.has_script, base_url=self.daemon.url)
        self.addCleanup(context.close)
        self.open_page(context)
        for instance in ["web-1", "api-1"]:
            self.daemon.wait_for(instance, "passing")

    def open_page(self, context):
        errors = []
        self.page, self.errors = context.new_page(), errors
        self.page.on("console", lambda line: line.type == "error" and errors.append(line.text))
        self.page.on("pageerror", lambda error: errors.append(error.message))

    def tearDown(self):
        self.assertEqual(self.errors, [])

    def button(self, name):
        return self.page.get_by_role("button", name=name)

    def link(self, name):
        return self.page.get_by_role("link", name=name, exact=True)

    def reconfigure(self, **settings):
        self.daemon.change(**settings)
        self.daemon.ask("PUT", "/-/reload")

    def test_from_the_root_to_the_cause_of_an_outage(self):
        self.target.status = 503
        self.daemon.wait_for("web-1", "critical")
        self.page.goto("/")
        expect(self.page.locator("h1")).to_have_text("1 service is down")
        expect(self.page.locator(".services .name")).to_have_text(["web", "api"])
        self.page.get_by_label("Search").fill("API")
        self.button("Filter").click()
        expect(self.page.locator(".services .name")).to_have_text(["api"])
        self.link("Clear").click()
        self.link("web").click()
        self.link("web-1").first.click()
        expect(self.page.get_by_label("Last result")).to_contain_text("503")
        expect(self.page.locator(".waterfall")).to_contain_text("connect")
        transition = self.page.locator("[data-key=transitions] li").first
        expect(transition).to_contain_text(re.compile("passing → critical.*code 503", re.DOTALL))

    def test_maintenance_by_button(self):
        self.page.goto("/ui/instance?id=web-1")
        self.page.get_by_label("Reason for maintenance").fill("new disk & fan")
        self.button("Start maintenance").click()
        expect(self.page.locator(".title .state")).to_have_text("maintenance")
        checks = json.loads(self.daemon.ask("GET", "/v1/agent/checks"))
        self.assertEqual(checks["_service_maintenance:web-1"]["Notes"], "new disk & fan")
        self.button("End maintenance").click()
        expect(self.page.get_by_role("status")).to_have_text("Maintenance has ended.")
        self.page.get_by_label("Duration of maintenance").select_option("for 1 hour")
        self.button("Start maintenance").click()
        expect(self.page.locator(".callout.paused")).to_contain_text("until")
        self.button("End maintenance").click()
        expect(self.page.get_by_role("status")).to_have_text("Maintenance has ended.")
        self.assertEqual(len(json.loads(self.daemon.ask("GET", "/v1/health/service/web?passing"))), 1)

    def test_recheck_by_button(self):
        self.reconfigure(services=[service("web", self.target, interval="1h", initial_delay="1h")])
        for path in ["/ui/instance?id=web-1", "/ui/service?name=web&q=web"]:
            self.page.goto(path)
            before = self.daemon.observed("web-1")["probes"]
            self.button("Recheck").click()
            expect(self.page.get_by_role("status")).to_contain_text(re.compile("[Pp]robe"))
            self.assertTrue(self.page.url.startswith(self.daemon.url + path), self.page.url)
            until("a probe", lambda n=before: self.daemon.observed("web-1")["probes"] > n)

    def test_markup_is_shown_as_text(self):
        name = quote(MARKUP, safe="")
        check = {"CheckID": "c" + MARKUP, "Name": MARKUP, "Notes": MARKUP, "TTL": "1h"}
        meta = {"target_namespace": MARKUP}
        body = {"ID": MARKUP, "Name": MARKUP, "Tags": [MARKUP], "Meta": meta, "Check": check}
        self.reconfigure(status_page={"title": MARKUP, "services": ["*"]})
        self.daemon.ask("PUT", "/v1/agent/service/register", body)
        self.daemon.ask("PUT", f"/v1/agent/check/fail/c{name}?note=output{name}")
        until("it is sampled", lambda: self.daemon.ask("GET", "/ui/status").count("injected") > 2)

        def shows(selector, text=MARKUP):
            expect(self.page.locator(selector).first).to_contain_text(text)
            expect(self.page.locator("#injected, body script")).to_have_count(0)

        self.page.goto(f"/ui/?q={name}&tag={name}&namespace={name}")
        shows(".attention samp", "output" + MARKUP)
        expect(self.page.get_by_label("Search")).to_have_value(MARKUP)
        self.page.locator(".services a").click()
        shows(".instances .chip")
        self.page.locator(".instances a").click()
        shows("h1")
        shows(".output", "output" + MARKUP)
        self.page.get_by_label("Reason for maintenance").fill(MARKUP)
        self.button("Start maintenance").click()
        shows(".callout.paused")
        self.page.goto("/ui/status")
        shows("h1")
        shows(".availability b")
        badge = self.daemon.ask("GET", f"/ui/status.svg?service={name}")
        self.assertEqual(ElementTree.fromstring(badge).find(".//{*}text").text, MARKUP[:40] + "…")

    def test_no_view_is_wider_than_a_phone(self):
        secure = Target(pem=certificate(self.folder, days=5))
        long = "x" * 200
        http = {"https": True, "tls": {"insecure_skip_verify": True}}
        self.reconfigure(services=[service(long, secure, http=http)], status_page={"services": [long]})
        secure.status = 500
        self.daemon.wait_for(f"{long}-1", "critical")
        self.page.set_viewport_size({"width": 320, "height": 640})
        for path in ["", "status", f"service?name={long}", f"instance?id={long}-1"]:
            self.page.goto(f"/ui/{path}")
            self.assertEqual(self.page.evaluate("document.documentElement.scrollWidth"), 320, path)
        expect(self.page.locator("dl")).to_contain_text(re.compile("expires in [45]d.*shop.example"))


class WithoutScript(Either, unittest.TestCase):
    has_script = False

    def test_a_link_refreshes_the_page(self):
        def wait_for_headline(text):
            """The verdict on a service follows the statuses of its instances by a moment."""
            until(text, lambda: text in self.page.request.get("/ui/").text())

        wait_for_headline("All services are up")
        self.page.goto("/ui/")
        self.target.stop()
        wait_for_headline("1 service is down")
        expect(self.page.locator("h1")).to_have_text("All services are up")
        self.link("Refresh").click()
        expect(self.page.locator("h1")).to_have_text("1 service is down")


class WithScript(Either, unittest.TestCase):
    has_script = True

    def test_a_target_dies_and_the_open_page_shows_it_within_a_second(self):
        self.page.goto("/ui/")
        self.page.get_by_label("Search").fill("half typed")
        delays = []
        # A busy machine may hold up the browser; a page that only polls is late in most rounds.
        while len(delays) < 6 and not (len(delays) >= 2 and max(delays[-2:]) <= 1):
            expect(self.page.locator("h1")).to_have_text("All services are up")
            self.page.evaluate(NOTE_OUTAGE)
            self.target.stop()
            shown = until("the page shows it", lambda: self.page.evaluate("window.shown"))
            changed = datetime.fromisoformat(self.daemon.observed("web-1")["since"])
            delays.append(round(shown / 1000 - changed.timestamp(), 3))
            self.target = Target(self.target.port)
        print(f"\nseconds from the transition to the page: {delays}")
        self.assertLessEqual(max(delays[-2:]), 1)
        expect(self.page.get_by_label("Search")).to_have_value("half typed")
        expect(self.page.get_by_label("Search")).to_be_focused()

    def test_by_keyboard_while_rows_move(self):
        self.page.goto("/ui/")
        focused = self.page.locator(":focus")

        def tab_to(text):
            for _ in range(30):
                self.page.keyboard.press("Tab")
                if focused.count() and focused.text_content() == text:
                    return
            self.fail(f"Tab does not lead to {text}")

        tab_to("web")
        self.target.status = 500
        expect(self.page.locator(".services .name")).to_have_text(["web", "api"])
        expect(focused).to_have_text("web")
        for heading, following in [("web", "web-1"), ("web-1", "Start maintenance")]:
            self.page.keyboard.press("Enter")
            expect(self.page.locator("h1")).to_have_text(heading)
            tab_to(following)
        self.page.keyboard.press("Enter")
        self.daemon.wait_for("web-1", "maintenance")

    def test_another_site_can_neither_press_a_button_nor_frame_it(self):
        self.reconfigure(allowed_hosts=[PLAIN_HOST])
        for url in [self.daemon.url, self.daemon.url.replace("127.0.0.1", PLAIN_HOST)]:
            self.other.body = f"""<iframe src="{url}/ui/instance?id=web-1"></iframe>
                <form method=post action="{url}/ui/maintenance"><input name=id value=web-1>
                <button name=enable value=true>Win</button></form>"""
            self.page.goto(f"http://127.0.0.1:{self.other.port}/")
            self.assertEqual(self.page.frames[1].locator("form").count(), 0)
            with self.page.expect_response("**/ui/maintenance") as answer:
                self.button("Win").click()
            self.assertEqual(answer.value.status, 403)
            self.page.wait_for_load_state()
        self.assertEqual(self.daemon.observed("web-1")["status"], "passing")
        # The refusals were errors, and Chromium may still be asking for their /favicon.ico.
        self.open_page(self.page.context)
        self.page.goto(f"{url}/ui/instance?id=web-1")
        self.button("Start maintenance").click()
        self.daemon.wait_for("web-1", "maintenance")

    def test_another_site_can_show_a_public_badge(self):
        self.other.body = f'<img src="{self.daemon.public_url}/ui/status.svg?service=web">'
        self.page.goto(f"http://{PLAIN_HOST}:{self.other.port}/")
        expect(self.page.locator("img")).to_have_js_property("naturalHeight", 20)

    def test_with_a_token_as_the_password(self):
        token = self.folder / "token"
        token.write_text("a-token-for-this-test")
        self.daemon.stop()
        auth = {
            "roles": {"web": {"services": {"web": "write"}, "nodes": "read"}},
            "tokens": [{"name": "web", "token_file": str(token), "role": "web"}],
        }
        self.daemon.change(auth=auth)
        self.daemon.start()
        credentials = {"username": "anybody", "password": token.read_text()}
        page = browser.new_page(http_credentials=credentials)
        self.addCleanup(page.close)
        page.goto(self.daemon.url)
        expect(page.locator(".services .name")).to_have_text(["web"])
        self.target.status = 500
        page.locator(".incidents summary").click()
        page.get_by_role("link", name="web-1").click()
        page.get_by_role("button", name="Start maintenance").click()
        expect(page.locator(".title .state")).to_have_text("maintenance")

    def test_the_status_page_outlasts_a_restart(self):
        self.page.goto(f"{self.daemon.public_url}/ui/status?window=24h")
        self.target.status = 500
        expect(self.page.locator(".headline h2")).to_have_text("web is down")
        bar = self.page.get_by_role("img", name="Last 24 hours")
        expect(bar).to_have_attribute("aria-label", re.compile(r"down \d+s"))
        self.daemon.stop()
        expect(self.page.get_by_role("alert")).to_contain_text("No connection")
        self.daemon.change(services=[])
        self.daemon.start()
        expect(self.page.locator(".availability .state")).to_have_text("unknown")
        expect(self.page.get_by_role("alert")).to_be_hidden()
        expect(bar).to_have_attribute("aria-label", re.compile(r"down \d+s, unknown"))
        self.errors = [error for error in self.errors if "net::ERR_" not in error]


if __name__ == "__main__":
    unittest.main(verbosity=2)
