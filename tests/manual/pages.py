"""Finds the project's Markdown files, and reads them as GitHub does."""

import functools
import re
import subprocess
from dataclasses import dataclass
from html.parser import HTMLParser
from pathlib import Path

from markdown_it import MarkdownIt

ROOT = Path(__file__).resolve().parents[2]
MARKDOWN = MarkdownIt("commonmark").enable(["table", "strikethrough"])


@functools.cache
def files():
    """What git tracks or would add, relative to the root. A symbolic link only keeps an old address of a file."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = subprocess.check_output(command, cwd=ROOT, text=True).split("\0")
    present = {name for name in names if name and (ROOT / name).exists()}
    return sorted(name for name in present if not (ROOT / name).is_symlink())


@dataclass(frozen=True)
class Block:
    place: str
    language: str
    text: str


class Page(HTMLParser):
    def __init__(self, name, text):
        super().__init__()
        self.name = name
        self.tokens = MARKDOWN.parse(text)
        self.links, self.anchors = [], set()
        self.heading = None
        self.feed(MARKDOWN.render(text))

    def handle_starttag(self, tag, attrs):
        self.links += [value for key, value in attrs if key in ("href", "src")]
        self.anchors |= {value for key, value in attrs if key in ("id", "name")}
        if re.fullmatch("h[1-6]", tag):
            self.heading = ""

    def handle_data(self, data):
        if self.heading is not None:
            self.heading += data

    def handle_endtag(self, tag):
        if re.fullmatch("h[1-6]", tag):
            anchor = plain = re.sub(r"[^\w -]", "", self.heading.lower()).replace(" ", "-")
            repeats = 0
            while anchor in self.anchors:
                repeats += 1
                anchor = f"{plain}-{repeats}"
            self.anchors.add(anchor)
            self.heading = None

    def section(self, title):
        """The tokens from this heading to the next."""
        starts = [n for n, token in enumerate(self.tokens) if token.type == "heading_open"]
        for start, end in zip(starts, [*starts[1:], None], strict=True):
            if self.tokens[start + 1].content == title:
                return self.tokens[start:end]
        raise AssertionError(f"{self.name} has no section {title!r}")

    def blocks(self):
        return [
            Block(f"{self.name}:{token.map[0] + 1}", token.info.partition(" ")[0], token.content)
            for token in self.tokens
            if token.type in ("fence", "code_block")
        ]


@functools.cache
def page(name):
    return Page(name, (ROOT / name).read_text(encoding="utf-8"))


def pages():
    return [page(name) for name in files() if name.endswith(".md")]
