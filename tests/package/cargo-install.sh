#!/usr/bin/env bash
# Installs rollcall with `cargo install`, from a git URL and from the output of `cargo package`, and
# runs the README's example with each. Both are made from the working tree.
#
# What cargo compiles is kept in target/cargo-install, so a second run compiles only rollcall.
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
readonly project=$PWD

die() { echo "FAIL  $*" >&2; exit 1; }

# The columns of `ls` that are the same in every run, and its summary.
steady() { awk '/ checks: / { print; next } NF { print $1, $2, $3, $4, $7 }'; }

# example PROGRAM SOURCE: the example listens on the default ports, so this needs its own network.
example() {
    local program=$1 wanted found=
    wanted=$(awk '/^```/ && table { exit } /^STATUS / { table = 1 } table' README.md | steady)
    [[ $wanted == *critical* ]] || die "the README shows no output of ls"
    cd "$2"
    unset "${!ROLLCALL_@}"
    "$program" run --config examples/rollcall.yml >daemon.log 2>&1 &
    daemon=$!
    trap 'kill "$daemon" 2>/dev/null; wait' EXIT
    until [[ $found == "$wanted" ]]; do
        ((SECONDS < 60)) || die "ls shows"$'\n'"$found"$'\n'"instead of"$'\n'"$wanted"$'\n'"$(cat daemon.log)"
        sleep 0.5
        found=$("$program" ls 2>&1 | steady) || true
    done
    "$program" ls
}

if [[ ${1-} == --example ]]; then
    example "${@:2}"
    exit
fi
tests/netns.sh true || {
    echo "NOT TESTED: cargo install: this machine allows no network namespace"
    exit 77
}

export CARGO_TARGET_DIR=$project/target/cargo-install CARGO_PROFILE_DEV_DEBUG=0 CARGO_INCREMENTAL=0
# Outside the project, whose workspace cargo would otherwise find.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# installs NAME SOURCE OPTION...: runs the example of the folder SOURCE with what these options install.
installs() {
    (cd "$work" && cargo install --locked --debug --root "$work/$1" "${@:3}") || die "cargo install from $1"
    tests/netns.sh --strict tests/package/cargo-install.sh --example "$work/$1/bin/rollcall" "$2"
    echo "ok    installed from $1, it runs the README's example"
}

# From here on cargo is offline for the packages, so that it cannot ask a registry for a crate of ours.
cargo fetch --locked
rm -f "$CARGO_TARGET_DIR"/package/*.crate
cargo package --locked --offline --workspace --allow-dirty --no-verify
version=$(cargo pkgid --package rollcall)
version=${version##*[#@]}
size=0 patches=()
for package in "$CARGO_TARGET_DIR"/package/*.crate; do
    size=$((size + $(stat -c %s "$package")))
    # Cargo goes by modification times, and those in a package never change.
    tar --extract --touch --file "$package" --directory "$work"
done
for folder in crates/*; do
    name=rollcall-${folder#crates/}
    patches+=(--config "patch.crates-io.$name.path='$work/$name-$version'")
done
((size < 4000000)) || die "the packages have $size bytes"
[[ ! -e $work/rollcall-$version/tests ]] || die "the package holds tests/"
echo "ok    the packages have $size bytes"
installs packages "$work/rollcall-$version" --offline --path "$work/rollcall-$version" "${patches[@]}"

repository=$work/repository
git init --quiet "$repository"
git --git-dir "$repository/.git" --work-tree "$project" add --all
git -C "$repository" -c user.name=test -c user.email=test@localhost -c commit.gpgSign=false \
    commit --quiet --message 'the working tree'
git -C "$repository" checkout --quiet -- .
# By name, because the fuzzers are programs too.
installs git "$repository" --git "file://$repository" rollcall
