"""A test page takes a real Alertmanager's shipped routes, and the command says where it went."""

import json
import subprocess
import unittest

from pages import ROOT, page
from programs import Background, eventually, http_server, run
from walk import Walk

TOKENS = page("docs/teams.md").section("Testing who is told")
ALERTMANAGER = "http://127.0.0.1:9093"
CONFIG = {
    "alertmanagers": [ALERTMANAGER],
    "alerting": {"service_labels": ["team"]},
    "services": [
        {"name": name, "meta": {"team": team}, "checks": [{"http": "http://127.0.0.1:8080/"}]}
        for name, team in (("web", "shop"), ("db", "data"))
    ],
}


class Routing(Walk):
    def test_a_test_page_is_routed_and_its_fate_read_back(self):
        self.begin(TOKENS)
        self.file.write_text(json.dumps(CONFIG))
        routes = f"--config.file={ROOT / 'alerts/alertmanager.yml'}"
        alerts = {}

        def receive(request):
            alerts[request.path] = request.json()["alerts"]

        with (
            http_server(9099, receive),
            Background(
                self.folder, "alertmanager", routes, "--storage.path=am", "--cluster.listen-address="
            ),
            Background(self.folder, "rollcall", "run", "--config", self.file),
        ):
            eventually(lambda: self.amtool("alert"))
            eventually(lambda: self.assertIn("Alertmanager.", self.rollcall("explain", "web")))
            self.type("rollcall explain")
            said = self.type("rollcall notify test")
            self.assertIn("routed to `team-shop`, neither silenced nor inhibited", said)
            eventually(lambda: self.assertIn("/team-shop", alerts))
            (alert,) = alerts["/team-shop"]
            self.assertRegex(alert["labels"]["rollcall_test"], "^test-")
            groups = json.loads(run(self.folder, "curl", "-sS", f"{ALERTMANAGER}/api/v2/alerts/groups"))
            self.assertEqual(["rollcall_test" in group["labels"] for group in groups], [True])
            self.assertEqual(alert["labels"]["check"], "http")
            self.assertIn("only a test", alert["annotations"]["description"])

            silence = self.amtool("silence", "add", "service_name=db", "-c", "c", "-a", "a").strip()
            self.assertIn(f"routed to `page`, but silenced by {silence}", self.held_back("db"))
            self.amtool("silence", "expire", silence)
            self.amtool("alert", "add", "alertname=RollcallCheckDown", *self.labels_without_daemon("db"))
            self.assertIn("routed to `page`, but inhibited by the alert", self.held_back("db"))
        self.rollcall(*self.take("rollcall validate")[1:], "--strict", self.file)
        self.assertEqual(self.commands, [])

    def amtool(self, *arguments):
        return run(self.folder, "amtool", f"--alertmanager.url={ALERTMANAGER}", *arguments)

    def labels_without_daemon(self, service):
        """Those of a rule's page, which the shipped inhibitions prefer to the daemon's own."""
        return f"service_name={service}", "check=http", "protocol=http", "severity=critical"

    def held_back(self, service):
        command = "rollcall", "notify", "test", service
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 1, done.stdout)
        return done.stdout


if __name__ == "__main__":
    unittest.main()
