"""Every relative link of the manual, and every mention of it in other files, leads somewhere."""

import functools
import posixpath
import re
import unittest
from pathlib import Path
from urllib.parse import unquote, urlsplit

from pages import ROOT, Page, files, page, pages

# Not the end of a longer path, such as that of another project's URL.
MENTION = re.compile(r"(?<![\w/.-])(?:\.\./)*(docs/[\w./-]*[\w/](?:#[\w-]+)?)")
# Comments and strings in src/ and crates/ become pages in docs/reference/.
LINK_IN_SOURCE = re.compile(r"\]\(([\w./-]+\.md(?:#[\w-]+)?)\)")


@functools.cache
def paths():
    """The files and their folders."""
    return {str(path) for name in files() for path in (Path(name), *Path(name).parents)}


def fault(folder, link, own=None):
    """What is wrong with a link from this folder, if anything. `own` is the page that has it."""
    url = urlsplit(link)
    if url.scheme or url.netloc:
        return None
    target = posixpath.normpath(posixpath.join(folder, unquote(url.path))) if url.path else own
    if target not in paths():
        return f"there is no {target}"
    if url.fragment and not (
        target.endswith(".md") and unquote(url.fragment) in page(target).anchors
    ):
        return f"{target} has no anchor #{url.fragment}"
    return None


def mentions():
    """The file, the folder from which the link starts, and the link."""
    for name in files():
        if name.startswith("tests/manual/") or not (ROOT / name).is_file():
            continue
        text = (ROOT / name).read_text(encoding="utf-8", errors="replace")
        yield from ((name, "", link) for link in MENTION.findall(text))
        if name.startswith(("src/", "crates/")) and name.endswith(".rs"):
            yield from ((name, "docs/reference", link) for link in LINK_IN_SOURCE.findall(text))


class Links(unittest.TestCase):
    def assert_sound(self, links):
        self.assertGreater(len(links), 100)
        faults = [
            f"{name}: {why}" for name, folder, link in links if (why := fault(folder, link, name))
        ]
        self.assertFalse(faults, "".join(f"\n{line}" for line in faults))

    def test_links_of_pages(self):
        self.assert_sound(
            [(one.name, posixpath.dirname(one.name), link) for one in pages() for link in one.links]
        )

    def test_mentions_in_other_files(self):
        self.assert_sound(list(mentions()))

    def test_anchors_are_those_of_github(self):
        text = "# `rollcall run`, [by_hand](x.md)!\n## A & B\n## A & B\n```sh\n# no heading\n```\n"
        self.assertEqual(Page("", text).anchors, {"rollcall-run-by_hand", "a--b", "a--b-1"})

    def test_broken_links_are_found(self):
        for link in (
            "missing.md",
            "../READ",
            "../README.md#missing",
            "#missing",
            "../Cargo.toml#x",
        ):
            self.assertTrue(fault("docs", link, "docs/quick-start.md"), link)


if __name__ == "__main__":
    unittest.main()
