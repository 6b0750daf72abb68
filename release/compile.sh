#!/usr/bin/env bash
# Compiles rollcall, puts the functions that run side by side, and prints the path of the binary.
#
#   release/compile.sh TARGET PROFILE
#
# A daemon runs a tenth of its code, but Linux maps 64 KiB around each page that is touched, so
# scattered functions make half of the binary resident. Cargo therefore links with lld, which keeps
# its inputs in an archive (--reproduce). They are linked again with symbols, for train.sh to find
# the functions that run, and a last time in that order. Nothing is compiled twice. Read-only data
# keeps its order, since most of it has no symbols.
#
# If a tool is missing, this says so and prints the path of Cargo's ordinary binary.
set -euo pipefail
export LC_ALL=C

say() { echo "release: $*" >&2; }
die() { say "$@"; exit 1; }

(($# == 2)) || die "usage: $0 TARGET PROFILE"
target=$1 profile=$2
cd "$(dirname "${BASH_SOURCE[0]}")/.."

folder=$profile
[[ $profile != dev ]] || folder=debug
built=$(readlink -m "${CARGO_TARGET_DIR:-target}/$target/$folder")
work=$built/ordered
inputs=$built/link-inputs.tar
lld=$(rustc --print sysroot)/lib/rustlib/$(rustc --print host-tuple)/bin/gcc-ld/ld.lld
selection=(--package rollcall --profile "$profile" --target "$target" --target-dir "${CARGO_TARGET_DIR:-target}")
# The library `rollcall` is optimised for size. The binary is optimised for speed, since link-time optimisation
# takes its level from there. A profile cannot tell the two apart. The Dockerfile has the same options.
compile=(cargo rustc --locked "${selection[@]}" --config 'profile.release.package.rollcall.opt-level="s"'
    --bin rollcall -- -C opt-level=3)

# link NAME ARGUMENTS [OPTION...]: links the kept inputs into $work/NAME, by a response file.
link() { (cd "$work/inputs" && "$lld" "@$2" "${@:3}" -o "$work/$1"); }

unpack_inputs() {
    rm -rf "$work"
    mkdir -p "$work/inputs"
    # Cargo writes no archive when it has nothing to do, so the one that is there has to be checked.
    { tar --extract --file "$inputs" --directory "$work/inputs" --strip-components 1 &&
        link unordered response.txt && cmp --silent "$work/unordered" "$built/rollcall"; } ||
        die "$inputs does not give Cargo's binary; run: cargo clean ${selection[*]}"
    grep -vxE -- '--strip-(all|debug)' "$work/inputs/response.txt" >"$work/inputs/symbols.txt"
}

# The table of relocations is read once and stays resident. Packed, it is a fiftieth of the size,
# but the start code of musl before 1.2.4 ignores it, and the program crashes.
pack_relocations() {
    link packed response.txt -z pack-relative-relocs
    # Not as the last command, so that the subshell reports a crash, unheard.
    if (ulimit -c 0 && "$work/packed" --version && true) >/dev/null 2>&1; then
        options+=(-z pack-relative-relocs)
    else
        say "the relocations are not packed: this toolchain's musl cannot read them"
    fi
}

check_hardening() {
    local headers
    headers=$(readelf --wide --program-headers --dynamic "$1")
    grep -q GNU_RELRO <<<"$headers" || die "$1 has no RELRO"
    grep -qE 'GNU_STACK.* RW +0' <<<"$headers" || die "$1 has an executable stack"
    # Rust's target for arm64 makes no static PIE, and so has nothing to bind.
    [[ $target == x86_64-* ]] || return 0
    grep -qE 'FLAGS_1.* PIE' <<<"$headers" || die "$1 is not position-independent"
    grep -q BIND_NOW <<<"$headers" || die "$1 has only partial RELRO"
}

missing=$(
    [[ -x $lld ]] || echo "lld: a Rust toolchain from rustup, which has $lld"
    release/train.sh --missing
)
if [[ $missing ]]; then
    say "the functions are NOT ORDERED, so the daemon will take about twice the memory. These are missing:"
    echo "  ${missing//$'\n'/$'\n'  }" >&2
    "${compile[@]}" >&2
    echo "$built/rollcall"
    exit
fi

"${compile[@]}" -C link-arg=-fuse-ld=lld -C "link-arg=-B${lld%/*}" -C "link-arg=-Wl,--reproduce=$inputs" >&2
unpack_inputs
options=()
pack_relocations
link with-symbols symbols.txt "${options[@]}"
release/train.sh "$work/with-symbols" "$work/training" >&2
order=$work/training/order.txt
# Relative, because lld looks for absolute paths among the kept inputs.
link rollcall response.txt "${options[@]}" --symbol-ordering-file=../training/order.txt --no-warn-symbol-ordering
for other in unordered packed; do
    ! cmp --silent "$work/rollcall" "$work/$other" || die "lld has ignored $order"
done
check_hardening "$work/rollcall"
rm -r "$work"/{inputs,unordered,packed}
say "ordered $(wc -l <"$order") functions"
echo "$work/rollcall"
