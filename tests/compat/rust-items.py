#!/usr/bin/env python3
"""Compares what the documentation of the crate `rollcall` shows with the list in rust-items.txt.

Whatever it shows is released. A member that an inner crate opens to its siblings therefore needs
`#[doc(hidden)]` if its type is released. Run in the project's root, after `cargo doc`.

Usage: rust-items.py FOLDER            writes the list; FOLDER is target/doc/rollcall
       rust-items.py --check FOLDER    fails on any difference
"""

import re
import sys
from pathlib import Path

RECORD = Path(__file__).resolve().with_name("rust-items.txt")

# On the page of a type, its own members come before the first of these sections.
BORROWED = re.compile(r'<h2 id="(?:deref-methods|\w+-implementations|implementors|foreign-impls)')
MEMBER = re.compile(
    r'\bid="(?:structfield|variant|method|tymethod|associatedconstant|associatedtype)\.([\w.]+)'
)


def shown(folder: Path) -> set[str]:
    """The path of each module, item and member."""
    paths = set()
    for page in folder.rglob("*.html"):
        html = page.read_text(encoding="utf-8")
        if page.name == "all.html" or 'http-equiv="refresh"' in html:
            continue
        # A page is `index.html`, or such as `struct.Name.html`.
        parts = [*page.parent.relative_to(folder.parent).parts, *page.name.split(".")[1:-1]]
        path = "::".join(parts)
        paths.add(path)
        own = BORROWED.split(html)[0]
        paths.update(f"{path}::{member}" for member in MEMBER.findall(own))
    return paths


def check(present: set[str]) -> int:
    recorded = set(RECORD.read_text(encoding="utf-8").split())
    for path in sorted(recorded - present):
        print(f"{path} is released, and no longer shown")
    for path in sorted(present - recorded):
        print(f"{path} is new: hide it, or release it by adding it to {RECORD.name}")
    if present != recorded:
        return 1
    print(f"ok: the documentation shows the {len(recorded)} released items, and no others")
    return 0


def main() -> int | str | None:
    match sys.argv[1:]:
        case ["--check", folder]:
            return check(shown(Path(folder)))
        case [folder] if Path(folder).is_dir():
            RECORD.write_text("\n".join(sorted(shown(Path(folder)))) + "\n", encoding="utf-8")
            return 0
        case _:
            return __doc__


if __name__ == "__main__":
    sys.exit(main())
