"""The README's file for one's own URLs, and its commands, do what the README says."""

import unittest
from datetime import timedelta

from pages import page
from programs import eventually
from walk import Walk

TOKENS = page("README.md").section("Watch your own URLs")
# The README leaves windows to that page. This one mutes `api`.
WINDOW = next(one.text for one in page("docs/maintenance.md").blocks() if "mute_only" in one.text)


class Readme(Walk):
    def test_watch_your_own_urls(self):
        self.begin(TOKENS)
        self.add_example("services")
        self.examples.append(WINDOW.replace("[reports]", "[api]"))
        self.add_example("maintenance_windows")
        self.assertIn("3 services, 3 instances, 3 checks", self.type("rollcall validate"))
        self.type("rollcall notify test")
        self.await_message(1, "(?i)test")
        with self.start("rollcall run") as daemon:
            self.await_statuses("passing", "passing", "passing")
            self.assertTrue((self.folder / "rollcall-data").is_dir())
            self.assert_web_page(TOKENS, "shop")
            self.assertIn("window night opens at", self.rollcall("maint", "ls"))

            self.broken = ["shop"]
            self.await_statuses("passing", "critical", "passing")
            self.await_message(2, "shop is down: 503 Service Unavailable: down")
            self.assertIn("503", self.type("rollcall explain"))
            self.broken = []
            self.rollcall("recheck", self.instance_of("shop"))
            self.await_message(3, "Resolved.*shop")

            self.move_window(timedelta(minutes=-1))
            self.type("rollcall reload")
            self.assertIn("window night is open", self.rollcall("maint", "ls"))
            self.broken = ["api"]
            self.rollcall("recheck", self.instance_of("api"))
            self.await_statuses("critical", "passing", "passing")
            eventually(lambda: self.assertIn("api", self.rollcall("incidents")))
            self.assertEqual(len(self.chat), 3, self.chat)
            self.move_window(timedelta(hours=12))
            self.rollcall("reload")
            self.await_message(4, "api is down: 503 Service Unavailable: down")
            self.type_the_rest()
            self.assertEqual(daemon.interrupt(), 0)
        self.assertEqual(len(self.chat), 4, self.chat)
        self.assertEqual(self.examples, [])


if __name__ == "__main__":
    unittest.main()
