#!/usr/bin/env bash
# Takes the last release from git, builds it, and prints the folder of its source. Its binary is
# target/debug/rollcall in that folder. With PREVIOUS_BINARY set, nothing is built.
set -euo pipefail

release=0256a784

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
folder=$PWD/target/previous/$release
mkdir -p "$folder"
git archive "$release" | tar --extract --directory "$folder"
if [[ -z ${PREVIOUS_BINARY-} ]]; then
    (cd "$folder" && CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0 cargo build --locked --target-dir target) >&2
fi
echo "$folder"
