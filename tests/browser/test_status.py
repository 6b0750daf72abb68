"""The public status page in Chromium. Every test also fails on an error in the console."""

import json
import re
import tempfile
import unittest
from datetime import UTC, datetime, timedelta
from pathlib import Path
from urllib.parse import quote, urljoin, urlsplit
from xml.etree import ElementTree

from harness import Response, StandIn, call
from playwright.sync_api import expect, sync_playwright
from stage import PLAIN_HOST, Monitor, Target, chromium, until

MARKUP = "\"'><img src=x id=injected></title><script>alert(1)</script>]]>&amp;"
MESSAGES = "/v1/rollcall/status-page/messages"
ATOM = {"": "http://www.w3.org/2005/Atom"}
LOGO = """<svg xmlns="http://www.w3.org/2000/svg" width="40" height="40"><circle cx="20" cy="20" r="20"/>
    <script>document.documentElement.id = "injected"</script></svg>"""


def setUpModule():
    global browser
    playwright = sync_playwright().start()
    unittest.addModuleCleanup(playwright.stop)
    browser = chromium(playwright)
    unittest.addModuleCleanup(browser.close)
    expect.set_options(timeout=30_000)


class StatusPage(unittest.TestCase):
    def start(self, has_script=True, **settings):
        folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        (folder / "logo.svg").write_text(LOGO)
        self.settings = {"services": ["*"], "logo_file": str(folder / "logo.svg")} | settings
        self.daemon = Monitor(folder, status_page=self.settings, damping={"enabled": False})
        self.addCleanup(self.daemon.stop)
        self.page = browser.new_page(
            java_script_enabled=has_script,
            base_url=self.daemon.public_url,
            timezone_id="Asia/Kathmandu",
            locale="en-GB",
        )
        self.addCleanup(self.page.close)
        self.errors = []
        self.page.on("console", lambda line: line.type == "error" and self.errors.append(line.text))
        self.page.on("pageerror", lambda error: self.errors.append(error.message))

    def tearDown(self):
        self.assertEqual(self.errors, [])

    def register(self, service, *instances):
        for instance in instances:
            check = {"CheckID": instance, "TTL": "1h"}
            body = {"Name": service, "ID": instance, "Check": check}
            self.daemon.ask("PUT", "/v1/agent/service/register", body)
            self.report("pass", instance)

    def report(self, result, instance, note=""):
        self.daemon.ask("PUT", f"/v1/agent/check/{result}/{instance}?note={quote(note, safe='')}")

    def post(self, title, number="", **more):
        return json.loads(self.daemon.ask("POST", MESSAGES + number, {"title": title} | more))

    def plan(self, title, **more):
        start, end = ((datetime.now(UTC) + timedelta(days=days)).isoformat() for days in (1, 2))
        return self.post(title, kind="maintenance", start=start, end=end, **more)

    def feed(self):
        return ElementTree.fromstring(self.daemon.ask("GET", "/ui/status/feed.atom"))

    def test_an_open_page_follows_an_outage_to_its_end(self):
        groups = [{"name": "Shop", "services": ["web"]}]
        self.start(groups=groups, display_names={"web": "Storefront"}, degraded_percent=50)
        self.register("web", "web-1", "web-2", "web-3")
        self.register("mail", "mail-1")
        self.report("fail", "web-1", "secret output")
        page = self.page
        page.goto("/ui/status/")
        expect(page.locator(".availability b")).to_have_text(["Storefront", "mail"])
        expect(page.locator(".group h3")).to_have_text(["Shop", "Other services"])
        expect(page.locator(".headline")).to_have_text("All services are up")
        self.report("fail", "web-2", "secret output")
        self.post("Pages load slowly", kind="incident", text="We are on it.", services=["web"])
        expect(page.locator(".standing").first).to_have_text(re.compile(r"degraded\s+for .*, since .*GMT\+5:45"))
        expect(page.locator(".headline h2")).to_have_text("Storefront is degraded")
        expect(page.locator(".announced")).to_contain_text("Affects Storefront")
        self.report("pass", "web-2")
        self.post("Pages loaded slowly", "/1", text="It is mended.", resolved=True)
        expect(page.locator(".past .parts")).to_contain_text("Storefront was degraded for")
        expect(page.locator(".past .event h3")).to_have_text(["Pages loaded slowly Resolved"])
        expect(page.locator(".past .update span")).to_have_text(["It is mended.", "We are on it."])
        expect(page.locator(".announced")).to_have_count(0)
        self.assertNotRegex(page.content(), "secret|web")

    def test_markup_is_shown_as_text_and_long_words_fit_a_phone(self):
        text = MARKUP + "x" * 100
        groups = [{"name": text, "services": ["web"]}]
        reveal = ["cause", "instances", "output"]
        self.start(False, title=text, groups=groups, display_names={"web": text}, reveal=reveal)
        self.register("web", "web-1")
        self.register(text + "\uffff", "other-1")
        self.report("fail", "web-1", text)
        self.report("fail", "other-1", text)
        self.post(text, text=text, services=["web"])
        self.post(text, text=text, resolved=True)
        self.plan(text, text=text + "\ufffe")
        until("both outages are shown", lambda: self.daemon.ask("GET", "/ui/status/").count("Output: ") == 2)
        page = self.page
        page.set_viewport_size({"width": 320, "height": 640})
        page.goto("/ui/status/")
        parts = [f"{card} {part}" for card in (".announced", ".planned", ".past") for part in ("h3", ".update")]
        for selector in ["h1", ".group h3", ".announced .period", *parts]:
            expect(page.locator(selector).first).to_contain_text(text)
        expect(page.locator(".availability b")).to_contain_text([text, text])
        expect(page.locator("samp", has_text="Output: " + text)).to_have_count(2)
        expect(page).to_have_title(text)
        expect(page.locator("#injected, body script")).to_have_count(0)
        self.assertEqual(page.evaluate("document.documentElement.scrollWidth"), 320)

        feed = self.feed()
        self.assertEqual(feed.findtext("title", None, ATOM), text)
        entries = feed.findall("entry", ATOM)
        self.assertEqual(len({entry.findtext("id", None, ATOM) for entry in entries}), 5)
        for entry in entries:
            self.assertIn(text, entry.findtext("title", None, ATOM))
            self.assertIn(text, "".join(entry.find("content", ATOM).itertext()))
            datetime.fromisoformat(entry.findtext("updated", None, ATOM))
        self.assertEqual(feed.findall(".//{*}script"), [])

    def test_it_is_whole_at_any_path_of_a_proxy(self):
        self.start()
        self.register("web", "web-1")
        public = urlsplit(self.daemon.public_url).port

        def publish(request):
            """/ui/status/ at the prefix, and nothing else."""
            if not request.path.startswith(prefix):
                return Response(404)
            response = call(public, "GET", "/ui/status/" + request.path.removeprefix(prefix))
            del response.headers["Content-Length"]
            return response

        proxy = self.enterContext(StandIn(get=publish))
        page, site = self.page, f"http://127.0.0.1:{proxy.port}"
        for path, url in [("/a/b/", site + "/a/b/"), ("/", site + "/"), ("/", "/ui/status")]:
            # An open page would go on asking for the former path.
            page.goto("about:blank")
            prefix = path
            page.goto(url)
            page.get_by_role("link", name="7 days").click()
            expect(page).to_have_url(urljoin(self.daemon.public_url, url) + "?window=7d")
            expect(page.locator(".masthead img")).to_have_js_property("naturalWidth", 40)
            expect(page.locator(".masthead")).to_have_css("display", "flex")
            expect(page.locator(".public")).to_have_css("max-width", "768px")
            link = page.get_by_role("link", name="Subscribe").get_attribute("href")
            feed = page.request.get(urljoin(page.url, link))
            self.assertEqual(feed.headers["content-type"], "application/atom+xml; charset=utf-8")

    def test_only_named_sites_can_frame_it_and_a_logo_runs_no_script(self):
        site = Target()
        self.addCleanup(site.stop)
        named, other = (f"http://{host}:{site.port}" for host in (PLAIN_HOST, "127.0.0.1"))
        self.start(frame_ancestors=[named])
        urls = [self.daemon.public_url + "/ui/status/", self.daemon.url + "/ui/"]
        site.body = "".join(f'<iframe src="{url}"></iframe>' for url in urls)
        for url, headings in [(named, [1, 0]), (other, [0, 0])]:
            self.page.goto(url)
            frames = self.page.main_frame.child_frames
            self.assertEqual([frame.locator("#live h1").count() for frame in frames], headings, url)
        self.page.goto("/ui/status/logo")
        expect(self.page.locator("circle")).to_have_count(1)
        expect(self.page.locator("#injected")).to_have_count(0)
        # The refusals are errors.
        self.page.close()
        self.errors = []
