"""From callgrind's profiles to the list of symbols for lld.

Functions are found by the addresses of the instructions that ran. Callgrind's own names would not
do: it renames some functions, and has no name for assembly that declares no size.
"""

import re
from bisect import bisect_right
from pathlib import Path

import lab

# Valgrind hides ADX, SHA, VAES and AVX-512, so a real processor runs other variants of hashes,
# ciphers and checksums, and graviola's key exchange in place of ring's. These are added by name.
# AWS-LC is left out: its variants are large, and only targets with outdated TLS need them.
VARIANTS = re.compile(
    r"^ring_core_|^fiat_|graviola|rollcall.*x25519|crc32fast"
    r"|^_(ZN|R).*(vaes|avx512|_adx|ring.*(sha2|aes_gcm|3gcm|3aes))"
)


def profile(name: str) -> Path:
    return lab.WORK / f"{name}.callgrind"


def callgrind(name: str) -> list[str]:
    """The command that runs a program and writes the profile of this name when it ends."""
    return [
        "valgrind",
        "--tool=callgrind",
        "--vgdb=no",
        "--fair-sched=yes",
        "--dump-instr=yes",
        "--dump-line=no",
        "--compress-pos=no",
        "--compress-strings=no",
        "--demangle=no",
        f"--callgrind-out-file={profile(name)}",
    ]


def addresses(name: str, binary: str) -> set[int]:
    """Those of the binary's instructions that ran, as its symbol table counts them."""
    found, is_own = set(), False
    with profile(name).open() as lines:
        for line in lines:
            if line.startswith("ob="):
                is_own = line == f"ob={binary}\n"
            elif is_own and line.startswith("0x"):
                found.add(int(line.split()[0], 16))
    return found


class Symbols:
    """The functions of a binary, in the order of their addresses."""

    def __init__(self, binary: str) -> None:
        self.binary = binary
        table = lab.run("nm", "--defined-only", "--numeric-sort", binary)
        rows = (line.split(maxsplit=2) for line in table.splitlines())
        # On arm64, names with a leading $ only mark where code begins.
        code = [it for it in rows if it[1] in "tTwW" and not it[2].startswith("$")]
        self.starts = [int(it[0], 16) for it in code]
        self.names = [it[2] for it in code]

    def run_in(self, name: str) -> list[str]:
        ran = addresses(name, self.binary)
        indices = {bisect_right(self.starts, it) - 1 for it in ran} - {-1}
        found = [self.names[it] for it in sorted(indices)]
        lab.expect(f"the profile {name} has the function main", "main" in found)
        return found

    def variants(self) -> list[str]:
        return [it for it in self.names if VARIANTS.search(it)]
