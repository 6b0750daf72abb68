#!/usr/bin/env bash
# Runs all tests, and installs what they need before: on a machine with a Rust toolchain and
# access to Debian's packages, PyPI and crates.io (for the clients of Consul also to npm, conda-forge
# and Go's module proxy: what cannot be had is skipped, and said), this is the only command. Runs from anywhere,
# as often as you like; what is installed already is left alone. Stops at the first failure.
#
#   tests/run.sh            everything
#   tests/run.sh quick      format, lints, unit and integration tests
#   tests/run.sh --install  only install what is needed
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/.."

venv=target/live-venv
clients=target/live-clients
began=$SECONDS

# What could not be tested here; told at the end.
untested=()

# One set of features for every cargo command, so that nothing is compiled twice.
features=(--locked --all-features)

# Begins a stage, and notes how long the one before has taken.
stages=() stage='' stage_began=$SECONDS
heading() {
    [[ -z $stage ]] || stages+=("$(printf '%5d s  %s' $((SECONDS - stage_began)) "$stage")")
    stage=$1 stage_began=$SECONDS
    printf '\n=== [%3d s] %s\n' $((SECONDS - began)) "$1"
}

finish() {
    heading "time of each stage"
    printf '%s\n' "${stages[@]}"
    for what in "${untested[@]}"; do
        heading "NOT TESTED: $what"
    done
    heading "$1"
    exit 0
}

case ${1-} in
    '' | quick | --install) ;;
    *) echo "usage: $0 [quick | --install]" >&2 && exit 2 ;;
esac

# --- Installing ---------------------------------------------------------------------------

source tests/conda.sh
source tests/debian.sh

# Names the Debian packages whose programs are missing.
missing_packages() {
    packages_of_missing <<'END'
cc gcc
cc libc6-dev
nginx nginx-light
redis-server redis-server
etcd etcd-server
etcdctl etcd-client
gunicorn gunicorn
tinyproxy tinyproxy-bin
mariadbd mariadb-server
mariadb mariadb-client
prometheus prometheus
promtool prometheus
prometheus-alertmanager prometheus-alertmanager
amtool prometheus-alertmanager
prometheus-blackbox-exporter prometheus-blackbox-exporter
python3 python3
dig bind9-dnsutils
curl curl
haproxy haproxy
script bsdutils
openssl openssl
node nodejs
npm npm
go golang-go
setpriv util-linux
unshare util-linux
ip iproute2
nft nftables
strace strace
valgrind valgrind
mkfs.ext4 e2fsprogs
END
    # Debian keeps the part of Python that makes environments in a package of its own.
    python3 -c 'import ensurepip, venv' 2>/dev/null || echo python3-venv
}

install_all() {
    local packages component
    mapfile -t packages < <(missing_packages | sort -u)
    if ((${#packages[@]})); then
        install_packages "${packages[@]}"
    fi
    if ! "$venv/bin/python" -c 'import grpc, grpc_health, opentelemetry.proto' 2>/dev/null; then
        rm -rf "$venv"
        python3 -m venv "$venv"
        "$venv/bin/python" -m pip install -q 'grpcio>=1.60' 'grpcio-health-checking>=1.60' opentelemetry-proto
    fi
    tests/live/clients/install.sh "$clients" "$venv/bin/python"
    conda_install target/conda/grpcurl grpcurl || untested+=("grpcurl: it could not be installed")
    conda_install target/conda/consul consul || untested+=("beside Consul: it could not be installed")
    tests/lint.sh --install
    tests/browser/run.sh --install
    for component in rustfmt clippy; do
        cargo "${component/rustfmt/fmt}" --version >/dev/null 2>&1 || rustup component add "$component"
    done
}

# --- Testing ------------------------------------------------------------------------------

heading "install what the tests need"
install_all
[[ ${1-} != --install ]] || exit 0

heading "format"
cargo fmt --all -- --check

heading "lints"
cargo clippy "${features[@]}" --all-targets -- -D warnings
cargo clippy --locked --no-default-features -- -D warnings

heading "lints of scripts (shellcheck, ruff, mypy)"
tests/lint.sh

heading "unit and integration tests"
tests=(cargo test "${features[@]}" --lib --bins --test it)
"${tests[@]}" --no-run
# Some tests run the examples of the client.
cargo build "${features[@]}" --examples
if tests/netns.sh true; then
    tests/netns.sh --strict "${tests[@]}" --offline
else
    untested+=("whatever needs a network namespace: this machine allows none")
    "${tests[@]}"
fi

[[ ${1-} != quick ]] || finish "quick tests passed"

heading "documentation"
RUSTDOCFLAGS='-D warnings' cargo doc "${features[@]}" --no-deps
cargo test "${features[@]}" --doc client/src

heading "licences, sources and bans of dependencies (cargo deny)"
denied=0
tests/deny.sh || denied=$?
case $denied in
    0) ;;
    77) untested+=("cargo deny: it cannot be installed") ;;
    *) exit "$denied" ;;
esac

heading "what earlier releases offered and stored"
if [[ -d ../shared ]]; then
    compat=(env ROLLCALL_BIN="$PWD/target/debug/rollcall" PYTHONDONTWRITEBYTECODE=1 python3)
    "${compat[@]}" ../shared/compat/check-fixture.py
    "${compat[@]}" ../shared/compat/surface.py --check
else
    echo "skipped: there is no ../shared"
    untested+=("compatibility with earlier releases: there is no ../shared")
fi

heading "planted bugs still apply"
tests/mutants.sh --check

heading "what survives: kills, power cuts, failing and full disks"
RUST_BACKTRACE=0 cargo test "${features[@]}" --test crash -- --nocapture --test-threads 1
tests/powercut.sh 15

heading "rules, runbooks and routing (promtool, amtool)"
alerts/check.sh

heading "dashboards"
python3 dashboards/check.py

heading "live stage (nginx, Redis, etcd, gRPC, gunicorn, MariaDB, Prometheus, Alertmanager)"
RUST_BACKTRACE=0 cargo test "${features[@]}" --test live the_daemon -- --nocapture

heading "/probe beside blackbox_exporter"
RUST_BACKTRACE=0 cargo test "${features[@]}" --test live blackbox -- --nocapture

heading "etcd (clusters that are probed, the store beside it, members, shared checks)"
RUST_BACKTRACE=0 cargo test "${features[@]}" --test live etcd -- --nocapture --test-threads 1

heading "the tests of Consul's API again, with the catalog in etcd"
ROLLCALL_TEST_CATALOG=etcd PROPTEST_CASES=16 cargo test "${features[@]}" --lib -- --test-threads 6 \
    api::tests::{access::indirect,agent,catalog,consul,filter,fired,grpc,idempotency,index,kv}:: \
    api::tests::{limits,mistyped,register,routes,session,strange,txn}::

heading "clients of Consul (py-consul, Node.js, Go, Prometheus' discovery, grpcurl, curl)"
RUST_BACKTRACE=0 cargo test "${features[@]}" --test live clients_of_consul -- --nocapture

heading "a cluster under faults (three etcd members, five daemons, Alertmanager)"
faulted=0
tests/cluster/run.sh target/debug/rollcall || faulted=$?
case $faulted in
    0) ;;
    77) untested+=("a cluster under faults: this machine allows no network namespace") ;;
    *) exit "$faulted" ;;
esac

heading "beside a real Consul"
RUST_BACKTRACE=0 cargo test "${features[@]}" --test live beside_consul -- --nocapture

heading "web page (Chromium)"
tests/browser/run.sh target/debug/rollcall

heading "demo"
DEMO_BINARY=$PWD/target/debug/rollcall DEMO_HTTP_PORT=28500 DEMO_GRPC_PORT=28502 \
    DEMO_WEB_PORT=28081 DEMO_CACHE_PORT=28379 DEMO_PROMETHEUS_PORT=28090 \
    DEMO_ALERTMANAGER_PORT=28093 DEMO_PAGER_PORT=28094 deploy/demo/run.sh --once

heading "systemd unit"
tests/unit.sh "$PWD/target/debug/rollcall"

heading "container image"
PROFILE=fast tests/image.sh

heading "what a probe costs, in instructions and system calls"
optimised=(target/image/cargo/*/fast/rollcall)
if [[ ! -x ${optimised[0]} ]]; then
    # There was no image to be built here.
    cargo build --locked --package rollcall --profile fast
    optimised=(target/fast/rollcall)
fi
tests/cost.sh "${optimised[0]}"

heading "Kubernetes (the Helm chart on three nodes, Prometheus, Alertmanager)"
tests/kubernetes/run.sh "${optimised[0]}"

# A client that could not be had is told once more at the end.
for missing in "$clients"/*.missing; do
    [[ ! -e $missing ]] || untested+=("client $(basename "$missing" .missing): $(<"$missing")")
done

finish "all tests passed"
