"""Follows a page as its reader would, with loopback in place of the network."""

import json
import re
import shlex
import tempfile
import unittest
from datetime import UTC, datetime, timedelta
from pathlib import Path

from harness import Response
from programs import Background, eventually, http_server, run

COMMAND = re.compile(r"(rollcall|dig|curl|prometheus|promtool|alertmanager|amtool) ")


def on_loopback(text):
    """A site becomes a path of the test's server, and 10.0.0.N becomes 127.0.1.N."""
    return text.replace("https://", "http://127.0.0.1:8080/").replace("10.0.0.", "127.0.1.")


class Walk(unittest.TestCase):
    def begin(self, tokens):
        """Takes the commands and files of these tokens, and starts the sites and the chat."""
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.folder / "rollcall.yml"
        self.commands, self.examples = [], []
        for token in tokens:
            lines = [child.content for child in token.children or [] if child.type == "code_inline"]
            if token.info == "sh":
                lines = token.content.replace("\\\n", "").splitlines()
            elif token.info == "yaml":
                self.examples.append(on_loopback(token.content))
            self.commands += [on_loopback(line) for line in lines if COMMAND.match(line)]
        # Requests fail if their address and path contain one of `broken`.
        self.broken, self.chat = [], []
        self.enterContext(http_server(8080, self.answer))

    def answer(self, request):
        if request.command == "POST":
            self.chat.append(json.dumps(request.json(), ensure_ascii=False))
        place = request.connection.getsockname()[0] + request.path
        return Response(503, b"down") if any(part in place for part in self.broken) else Response(200, b"ok")

    def take(self, start):
        """The words of the page's first command that begins so and has not been run."""
        found = [command for command in self.commands if command.startswith(start)]
        self.assertTrue(found, f"the page has no further `{start}`")
        self.commands.remove(found[0])
        return shlex.split(found[0], comments=True)

    def type(self, start):
        return run(self.folder, *self.take(start))

    def start(self, start, **variables):
        words = [word for word in self.take(start) if word != "&"]
        return Background(self.folder, *words, **variables)

    def type_the_rest(self):
        """So that no command of the page goes untried."""
        while self.commands:
            self.type("")

    def rollcall(self, *arguments):
        return run(self.folder, "rollcall", *arguments)

    def add_example(self, key):
        """Appends the page's example to the file. Its window is closed, whatever the time."""
        (example,) = [text for text in self.examples if re.search(rf"(?m)^{key}:", text)]
        self.examples.remove(example)
        with self.file.open("a") as file:
            file.write(example)
        self.move_window(timedelta(hours=12))

    def move_window(self, from_now):
        start = datetime.now(UTC) + from_now
        text = re.sub(r'start: "[\d:]+"', f'start: "{start:%H:%M}"', self.file.read_text())
        self.file.write_text(re.sub(r"time_zone: [\w/]+", "time_zone: UTC", text))
        return start

    def services(self):
        return json.loads(self.rollcall("ls", "--json"))

    def instance_of(self, name):
        return next(one["instances"][0]["id"] for one in self.services() if one["name"] == name)

    def of_checks(self, key):
        instances = [instance for one in self.services() for instance in one["instances"]]
        return tuple(check[key] for instance in instances for check in instance["checks"])

    def await_statuses(self, *wanted):
        """Waits until the checks have these statuses, in the order of `rollcall ls`."""
        eventually(lambda: self.assertEqual(self.of_checks("status"), wanted))

    def await_message(self, number, pattern):
        """Waits for the chat's message of this number, counted from 1, which must be the last."""
        eventually(lambda: self.assertGreaterEqual(len(self.chat), number, self.chat))
        self.assertEqual(len(self.chat), number, self.chat)
        self.assertRegex(self.chat[-1], pattern)

    def assert_web_page(self, tokens, service):
        links = [child.attrs.get("href", "") for token in tokens for child in token.children or []]
        (url,) = {link for link in links if link.startswith("http://127.0.0.1")}
        self.assertIn(service, run(self.folder, "curl", "--fail", url))
