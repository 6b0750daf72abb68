#!/usr/bin/env bash
# Runs fuzz targets one after another, each for FUZZ_SECONDS (default 300), and fails if any finds a
# fault. Needs a C++ compiler and `cargo install cargo-fuzz`.
#
#   fuzz/run.sh             all targets
#   fuzz/run.sh http yaml   some of them
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The coverage flags are unstable. No sanitizer, as the parsers have no unsafe code.
export RUSTC_BOOTSTRAP=1
build=(--dev --sanitizer none)
limits=(-max_total_time="${FUZZ_SECONDS:-300}" -rss_limit_mb=512 -malloc_limit_mb=128 -timeout=10 -max_len=4096)

# The target `log` syncs its files.
[[ ! -w /dev/shm ]] || export TMPDIR=/dev/shm

# The same versions as in the daemon.
[[ fuzz/Cargo.lock -nt Cargo.lock ]] || cp Cargo.lock fuzz/

targets=("$@")
((${#targets[@]})) || mapfile -t targets < <(cargo fuzz list)

failed=()
for target in "${targets[@]}"; do
    mkdir -p "fuzz/corpus/$target"
    cargo fuzz run "${build[@]}" "$target" "fuzz/corpus/$target" "fuzz/seeds/$target" \
        -- "${limits[@]}" -print_final_stats=1 || failed+=("$target")
done
if ((${#failed[@]})); then
    echo "faults in: ${failed[*]}; the inputs are in fuzz/artifacts" >&2
    exit 1
fi
