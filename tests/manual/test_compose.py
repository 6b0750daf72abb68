"""The Compose file of the quick start gives a status page and tells a chat. No Docker is needed."""

import shlex
import shutil
import unittest

import yaml
from pages import ROOT, page
from programs import Background, eventually, run
from readers import interpolate
from walk import Walk

TEXT = (ROOT / "deploy/standalone/compose.yml").read_text()
TOKENS = page("docs/quick-start.md").section("With Docker Compose")
VARIABLES = {"SITE_URL": "http://127.0.0.1:8080/site", "CHAT_URL": "http://127.0.0.1:8080/chat"}
# Makes the working directory the root. The binary under test may need the machine's libraries.
CONTAINER = """
for folder in /usr /lib /lib64 /proc /dev; do
    [ ! -d $folder ] || { mkdir -p .$folder && mount --rbind $folder .$folder; } || exit
done
touch rollcall && mount --bind "$0" rollcall && exec chroot . /rollcall "$@"
"""


class Compose(Walk):
    def setUp(self):
        self.compose = yaml.safe_load(interpolate(TEXT, VARIABLES))
        (self.service,) = self.compose["services"].values()

    def test_the_page_shows_the_file(self):
        self.assertEqual([token.content for token in TOKENS if token.info == "yaml"], [TEXT])

    def test_an_outage_is_shown_and_told(self):
        self.begin(TOKENS)
        (port,) = self.service["ports"]
        address, outer, inner = port.split(":")
        # That port also has /metrics, which names the targets.
        self.assertEqual(address, "127.0.0.1")
        self.assertEqual(outer, inner)
        (volume,) = self.service["volumes"]
        data = self.folder / volume.partition(":/")[2]
        data.mkdir()
        for name in self.service["configs"]:
            (self.folder / name).write_text(self.compose["configs"][name]["content"])
        command = ["unshare", "--map-root-user", "--mount", "sh", "-c", CONTAINER]
        command += [shutil.which("rollcall"), *shlex.split(self.service["command"])]

        # 127.0.1.1 stands for the container's own address, to which Docker forwards.
        status_page = f"http://127.0.1.1:{inner}/ui/status/"

        def shows(text):
            self.assertIn(text, run(self.folder, "curl", "--fail", status_page))

        with Background(self.folder, *command, **self.service.get("environment", {})) as daemon:
            daemon.await_answer("--fail", status_page)
            self.await_statuses("passing")
            self.assert_web_page(TOKENS, "site")
            with self.assertRaisesRegex(AssertionError, "exits with 7"):
                run(self.folder, "curl", "http://127.0.1.1:8500/-/healthy")
            self.broken = ["site"]
            self.rollcall("recheck", self.instance_of("site"))
            self.await_message(1, "site is down: 503")
            eventually(lambda: shows("site is down"))
            self.assertEqual(daemon.interrupt(), 0)
        self.assertIn("site", (data / "state.json").read_text())


if __name__ == "__main__":
    unittest.main()
