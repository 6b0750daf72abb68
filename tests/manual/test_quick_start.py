"""The commands of docs/quick-start.md do what the page says."""

import json
import socket
import unittest
from datetime import timedelta

from pages import page
from programs import eventually, run
from walk import Walk, on_loopback

PAGE = page("docs/quick-start.md")
# test_compose.py follows that section.
TOKENS = [token for token in PAGE.tokens if token not in PAGE.section("With Docker Compose")]
CHAT = next(one.text for one in page("docs/alerts.md").blocks() if "format: slack" in one.text)


class QuickStart(Walk):
    def test_the_page(self):
        self.begin(TOKENS)
        self.watch_two_urls()
        self.write_a_file()
        with self.start("rollcall run --config"):
            self.await_statuses("passing", "passing", "passing")
            self.assertEqual(self.of_checks("interval_seconds"), (10, 10, 10))
            self.assertIn("changed: 0", self.type("rollcall reload"))
            self.hear_of_an_outage()
            self.use_the_results()
            self.stay_quiet_at_night()
            self.type_the_rest()
        self.assertEqual(self.examples, [])

    def watch_two_urls(self):
        with socket.create_server(("127.0.0.1", 5432)), self.start("rollcall run") as daemon:
            self.await_statuses("passing", "passing")
            self.assertIn("2 checks: 2 passing", self.type("rollcall ls"))
            service = self.services()[0]["name"]
            self.assert_web_page(TOKENS, service)
            instance = self.instance_of(service)
            with self.start("rollcall watch") as watch:
                # Whenever it has begun to listen, it sees one of these changes.
                def sees_a_change():
                    self.rollcall("maint", "on", instance)
                    self.rollcall("maint", "off", instance)
                    self.assertIn("-> maintenance", watch.output())

                eventually(sees_a_change)
            self.assertEqual(daemon.interrupt(), 0)

    def write_a_file(self):
        self.type("rollcall init")
        self.assertIn("#", self.file.read_text())
        self.rollcall("validate", "--strict", self.file)
        self.file.unlink()
        self.add_example("services")
        self.assertIn("the daemon can start", self.type("rollcall doctor"))

    def hear_of_an_outage(self):
        # The page refers to this example.
        self.examples.append(on_loopback(CHAT))
        self.add_example("webhooks")
        self.assertIn("200", self.type("rollcall notify test"))
        self.await_message(1, "(?i)test")
        self.type("rollcall reload")
        self.broken = ["127.0.1.1"]
        self.rollcall("recheck", "api-1")
        self.await_statuses("critical", "passing", "passing")
        self.await_message(2, "api.*503")

    def use_the_results(self):
        self.assertRegex(self.type("rollcall explain"), r"CRITICAL.*\(threshold 3\).*503")
        self.dig, self.curl = self.take("dig"), self.take("curl 'http://127.0.0.1:8500/v1/health")
        self.await_healthy("127.0.1.2")
        metrics = self.type("curl http://127.0.0.1:8500/metrics")
        self.assertRegex(metrics, r'(?m)^rollcall_target_healthy\{.*"api-1".*\} 0$')
        self.broken = []
        self.rollcall("recheck", "api-1")
        self.await_healthy("127.0.1.1", "127.0.1.2")
        self.type("rollcall maint on")
        self.await_healthy("127.0.1.2")

    def stay_quiet_at_night(self):
        self.add_example("maintenance_windows")
        self.move_window(timedelta(minutes=-1))
        self.rollcall("reload")
        self.assertIn("window nightly is open", self.rollcall("maint", "ls"))
        self.await_statuses("maintenance", "passing", "passing")
        self.await_healthy("127.0.1.2")

    def await_healthy(self, *addresses):
        def clients_get_them():
            self.assertCountEqual(run(self.folder, *self.dig).split(), addresses)
            entries = json.loads(run(self.folder, *self.curl))
            self.assertCountEqual([entry["Service"]["Address"] for entry in entries], addresses)

        eventually(clients_get_them)


if __name__ == "__main__":
    unittest.main()
