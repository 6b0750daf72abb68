#!/usr/bin/env bash
# Checks the dependencies against deny.toml: licences, banned crates and features, and sources.
# Also checks that THIRD-PARTY-LICENSES has the crates that are linked.
# Exits with 77 without cargo-deny, which `tests/install.sh deny` gets.
#
#   tests/lint/deny.sh             what needs no network beyond the crates themselves
#   tests/lint/deny.sh advisories  known vulnerabilities; downloads RustSec's database
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
PATH=$PWD/target/conda/cargo-deny/bin:$PATH
command -v cargo-deny >/dev/null || {
    echo "NOT INSTALLED: cargo-deny, which \`tests/install.sh deny\` gets"
    exit 77
}
if (($# == 0)); then
    release/licenses.py --check
    set -- bans licenses sources
fi
cargo deny --locked check --allow duplicate --allow license-not-encountered "$@"
