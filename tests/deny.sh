#!/usr/bin/env bash
# Checks the dependencies against deny.toml: licences, banned crates and features, and sources.
# Also checks that THIRD-PARTY-LICENSES has the crates that are linked.
# Installs cargo-deny from conda-forge if it is missing; exits with 77 if it cannot.
#
#   tests/deny.sh             what needs no network beyond the crates themselves
#   tests/deny.sh advisories  known vulnerabilities; downloads RustSec's database
#   tests/deny.sh --install   only install what is needed
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
if ! command -v cargo-deny >/dev/null; then
    # shellcheck source=tests/conda.sh
    source tests/conda.sh
    conda_install target/conda/cargo-deny 'cargo-deny>=0.18' || {
        echo "NOT INSTALLED: cargo-deny, from conda-forge"
        exit 77
    }
    PATH=$PWD/target/conda/cargo-deny/bin:$PATH
fi
[[ ${1-} != --install ]] || exit 0
if (($# == 0)); then
    release/licenses.py --check
    set -- bans licenses sources
fi
cargo deny --locked check --allow duplicate --allow license-not-encountered "$@"
