"""Compares what the readers of a release find with what its fixture expects."""

import re
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

from release_0_2 import Enough
from release_9902d709 import Json


@dataclass
class Comparison:
    archive: Path
    readers: dict[str, Callable[[Path, Enough], Json]]
    # The places of the objects in which nothing may be added.
    closed: re.Pattern[str]

    def report(self, names: list[str], expected: Json) -> int:
        """Prints the first differences in each of these folders, and counts all."""
        count = 0
        for name in names:
            found = self.in_folder(name, expected[name])
            count += len(found)
            for line in found[:20]:
                print(f"{name}: {line}")
        return count

    def in_folder(self, name: str, expected: Json) -> list[str]:
        """The differences in a copy of one folder, and the files that a daemon has set aside as unreadable."""

        def is_enough(key: str, value: Json) -> bool:
            return not any(self.differences(expected[key], value, key))

        try:
            with tempfile.TemporaryDirectory() as top:
                with tarfile.open(self.archive) as tar:
                    tar.extraction_filter = getattr(tarfile, "data_filter", None)
                    tar.extractall(top)
                said = self.readers[name](Path(top, name), is_enough)
                found = [line for key, want in expected.items() for line in self.differences(want, said[key], key)]
                return found + [f"{path.name}: set aside" for path in Path(top).glob("**/data/*.damaged-*")]
        except Exception as error:  # noqa: BLE001 - a difference like any other; the other folders still run
            return [repr(error)]

    def differences(self, want: Json, got: Json, at: str) -> Iterator[str]:
        if isinstance(want, dict) and isinstance(got, dict):
            if self.closed.search(at):
                yield from (f"{at} .{key}: unexpected" for key in got if key not in want)
            for key in want:
                yield from self.differences(want[key], got[key], f"{at} .{key}") if key in got else [f"{at} .{key}: missing"]
        elif isinstance(want, list) and isinstance(got, list) and len(want) == len(got):
            for n, (wanted, found) in enumerate(zip(want, got)):
                yield from self.differences(wanted, found, f"{at}[{n}]")
        elif want != got:
            yield f"{at}: {got!r:.100} instead of {want!r:.100}"
