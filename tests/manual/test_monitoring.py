"""The README's commands take the example's dead service to Prometheus, Alertmanager and a dashboard."""

import json
import re
import unittest

import yaml
from pages import ROOT, page
from programs import Background, eventually, http_server, run
from walk import Walk

TOKENS = page("README.md").section("Prometheus, Alertmanager and Grafana")
DASHBOARD = "dashboards/rollcall-check.json"
# Those of the README's picture.
PANELS = "Failing targets", "Probe rate", "Failure ratio", "Probe duration and timeout"
# What Grafana fills in. Any other variable is set to "All".
RANGES = {"__rate_interval": "1m", "__range": "1h"}


class Monitoring(Walk):
    def test_the_dead_service_pages(self):
        self.begin(TOKENS)
        for name in "alerts", "examples":
            (self.folder / name).symlink_to(ROOT / name)
        self.assert_shipped_job()
        pages = []

        def receive(request):
            if request.path == "/page":
                for labels in (alert["labels"] for alert in request.json()["alerts"]):
                    pages.append((labels["alertname"], labels.get("service_name")))

        with (
            http_server(9099, receive),
            Background(self.folder, "rollcall", "run", "--config", "examples/rollcall.yml"),
            self.start("prometheus"),
            self.start("alertmanager"),
        ):
            # Step by step, so that no deadline has to cover the whole way.
            self.await_output(self.take("promtool query"), 'service_name="down".* => ')
            self.await_series('ALERTS{alertname="RollcallCheckDown", service_name="down"}')
            page = "RollcallCheckDown .* down is down: connection refused"
            self.await_output(self.take("amtool alert"), page)
            eventually(lambda: self.assertIn(("RollcallCheckDown", "down"), pages))
            self.assert_panels_have_data()
        self.assertEqual(self.commands, [])

    def assert_shipped_job(self):
        """The README shows the job of the file that its command loads."""
        (example,) = self.examples
        (shown,) = yaml.safe_load(example)["scrape_configs"]
        (shipped,) = yaml.safe_load((ROOT / "alerts/prometheus.yml").read_text())["scrape_configs"]
        self.assertEqual(shown, {key: shipped[key] for key in ("job_name", "static_configs")})

    def await_output(self, command, pattern):
        eventually(lambda: self.assertRegex(run(self.folder, *command), pattern))

    def await_series(self, query):
        self.await_output(["promtool", "query", "instant", "http://127.0.0.1:9090", query], "=>")

    def assert_panels_have_data(self):
        self.assertIn(DASHBOARD, "".join(token.content for token in TOKENS))
        panels = {one["title"]: one for one in json.loads((ROOT / DASHBOARD).read_text())["panels"]}
        for title in PANELS:
            query = panels[title]["targets"][0]["expr"]
            self.await_series(re.sub(r"\$([a-z_]+)", lambda name: RANGES.get(name[1], ".*"), query))


if __name__ == "__main__":
    unittest.main()
