#!/usr/bin/env bash
# The stages of tests/run.sh.
#
#   tests/stages.sh --list          the table
#   tests/stages.sh [--idle] STAGE  runs one, whose programs are installed and built
#
# A stage that skips something prints `NOT INSTALLED: reason` if it lacks a program, and otherwise
# `NOT TESTED: reason`. If it cannot go on, it then exits with 77.

# shellcheck disable=SC2317 # stages are called by name
set -euo pipefail
export LC_ALL=C PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 RUST_BACKTRACE=0

cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The name, the smallest set that has the stage, its load, and what it tests.
#
# The load is the percentage of one core that a stage needs to keep its deadlines. Stages begin in
# this order, as soon as the cores have room for them. `idle` gets what the others leave, and needs
# no build; `all` runs alone.
table() {
    cat <<'END'
format      quick    idle  cargo fmt
scripts     quick    idle  shellcheck, ruff, mypy, actionlint
clippy      quick    idle  lints, with all features and with none
docs        default  idle  rustdoc, and the client's examples in it
deny        default  idle  licences, sources and bans of dependencies
mutants     default  idle  the planted bugs still apply
rules       default  idle  rules, runbooks and routing, by promtool and amtool
dashboards  default  idle  dashboards
integration quick    200   the real binary
templates   default  200   the messages of Alertmanager's templates, for up to 10,000 alerts
unit        quick    110   unit tests
kubernetes  default  120   the Helm chart on three nodes, with Prometheus and Alertmanager
drill       default  90    the notifications that each kind of outage gives
verdicts    default  100   one table of outages: pages, incidents, chats, pagers, alerts and rules agree
cluster     default  130   three etcd members and five daemons under faults
etcd        default  70    etcd as a target, a source and a store; members; shared checks
consul      default  60    Consul's clients, and a real Consul
live        default  60    nginx, Redis, gRPC, gunicorn, MariaDB, Prometheus, Alertmanager, blackbox_exporter
catalog     default  100   the tests of Consul's API again, with the catalog in etcd
browser     default  80    the web page in Chromium
messages    default  40    messages for people: the daemon's formats, and what a chat hears
manual      default  50    the examples, first commands and links of the manual
demo        default  20    deploy/demo
hub         default  100   the Kubernetes hub: the notifications for workloads that fail in the usual ways
crash       default  40    kills, power cuts, failing and full disks
systemd     default  30    the unit, under a systemd in a container
compat      default  20    what earlier releases offered and stored
faults      release  all   long rounds of kills, power cuts and faults in a cluster
hub-scenes  release  all   the hub through lost nodes, fail-over and an upgrade, with direct alerts and without
image       release  all   the container image, with an optimised build
cost        release  all   instructions and system calls of a probe
package     release  all   the files of a release, each installed and run
cargo-install release all  cargo install, from git and from the crate's package
END
}

# One set of features for every cargo command, so that nothing is compiled twice.
features=(--locked --all-features)
binary=$PWD/target/debug/rollcall
built=target/test-logs/build.json

# The modules of tests/live by stage. The stage `live` has all others.
etcd_modules=(backend:: cluster:: etcd_members:: etcd_sources:: shared_checks::)
consul_modules=(beside_consul:: clients::)

# step COMMAND...: if it fails, so does the stage, but only at its end.
outcome=0
step() {
    local status=0
    "$@" || status=$?
    if ((status != 0 && (outcome == 0 || outcome == 77))); then
        outcome=$status
    fi
    ((status == 0)) || echo "exit status $status: $*"
}

needs_namespace() {
    tests/netns.sh true || {
        echo "NOT TESTED: this machine allows no network namespace"
        exit 77
    }
}

# isolated [--strict] COMMAND...: in a network namespace, where there are any.
isolated() {
    if tests/netns.sh true; then
        tests/netns.sh "$@"
    elif [[ $1 == --strict ]]; then
        echo "NOT TESTED: that tests stay on loopback: this machine allows no network namespace"
        "${@:2}"
    else
        "$@"
    fi
}

# test_program SOURCE: what the build has made of the tests in this file. Stages run it without
# cargo, which would wait for the lints to release the build directory.
test_program() {
    jq --slurp --raw-output --arg source "$(pwd -P)/$1" \
        'map(select(.target.src_path == $source and .profile.test))[0].executable
            // error("no tests of \($source) were built")' "$built"
}

stage_build() {
    mkdir -p "$(dirname "$built")"
    # Also the binary, and the client's examples, which some tests run.
    cargo test "${features[@]}" --no-run --message-format json-render-diagnostics >"$built"
}

stage_format() { cargo fmt --all -- --check; }

stage_scripts() {
    local actionlint=target/conda/actionlint/bin/actionlint
    step tests/lint.sh
    if [[ -x $actionlint ]]; then
        step "$actionlint" .github/workflows/*.yml
    else
        echo "NOT INSTALLED: actionlint, from conda-forge"
    fi
}

stage_clippy() {
    step cargo clippy "${features[@]}" --all-targets --keep-going -- -D warnings
    step cargo clippy --locked --no-default-features -- -D warnings
}

stage_docs() {
    step env RUSTDOCFLAGS='-D warnings' cargo doc "${features[@]}" --no-deps
    step cargo test "${features[@]}" --doc client/src
}

stage_deny() { tests/deny.sh; }

stage_mutants() { tests/mutants.sh --check; }

stage_rules() { alerts/check.sh; }

stage_dashboards() { python3 dashboards/check.py && python3 dashboards/test_queries.py; }

stage_kubernetes() { tests/kubernetes/run.sh "$binary"; }

stage_hub() { tests/kubernetes/hub.sh "$binary"; }

stage_hub-scenes() { tests/kubernetes/hub.sh "$binary" --all; }

stage_drill() {
    needs_namespace
    tests/drill/run.sh target/debug/rollcall
}

stage_verdicts() { tests/verdicts/run.sh "$binary"; }

stage_templates() {
    needs_namespace
    tests/netns.sh --strict tests/messages.py
}

stage_messages() {
    needs_namespace
    # Its scenes mostly wait, so it runs beside the others.
    tests/netns.sh --strict tests/chats.py "$binary" &
    local chats=$!
    step tests/netns.sh --strict tests/formats.py "$binary"
    step wait "$chats"
}

stage_manual() {
    needs_namespace
    tests/manual/run.sh "$binary"
}

# Snapshot tests find their files by this. Cargo must not see it, or it builds `ring` again.
without_cargo() { export CARGO_MANIFEST_DIR=$PWD; }

stage_unit() {
    local source
    without_cargo
    for source in client/src/lib.rs src/main.rs src/lib.rs; do
        step isolated --strict "$(test_program "$source")"
    done
}

stage_integration() {
    without_cargo
    isolated --strict "$(test_program tests/it/main.rs)"
}

stage_cluster() {
    needs_namespace
    tests/cluster/run.sh "$binary"
}

# live THREADS FILTER...
live() {
    needs_namespace
    tests/netns.sh "$(test_program tests/live/main.rs)" --show-output --test-threads "$@"
}

stage_live() {
    local others=("${etcd_modules[@]}" "${consul_modules[@]}")
    live 3 "${others[@]/#/--skip=}"
}

stage_etcd() { live 2 "${etcd_modules[@]}"; }

stage_consul() { live 2 "${consul_modules[@]}"; }

# Tests that depend on the daemon's own timers stay on the local store; `api::tests::cluster` covers
# sessions in etcd.
stage_catalog() {
    without_cargo
    needs_namespace
    ROLLCALL_TEST_CATALOG=etcd PROPTEST_CASES=16 tests/netns.sh "$(test_program src/lib.rs)" --test-threads 4 \
        api::tests::{access::indirect,agent,catalog,consul,filter,fired,grpc,idempotency,index,kv}:: \
        api::tests::{limits,mistyped,register,routes,session,strange,txn}::
}

stage_browser() { tests/browser/run.sh "$binary"; }

# crashes KILLS POWER_CUTS
crashes() {
    local program
    program=$(test_program tests/crash/main.rs)
    step isolated env CRASH_ROUNDS="$1" "$program" --nocapture --test-threads 1
    step isolated env CRASH_PROGRAM="$program" tests/powercut.sh "$2"
}

stage_crash() { crashes 40 15; }

stage_compat() {
    export ROLLCALL_BIN=$binary
    step isolated tests/compat/check-fixture.py
    step isolated tests/compat/check-later-fixture.py
    step isolated tests/compat/check-0.2-fixture.py
    step isolated tests/compat/surface.py --check
    step tests/compat/rust-shapes.py --check
}

stage_demo() {
    needs_namespace
    DEMO_BINARY=$binary tests/netns.sh deploy/demo/run.sh --once
}

stage_systemd() { tests/unit.sh "$binary"; }

stage_faults() {
    crashes 1000 120
    step tests/cluster/run.sh "$binary" --seed 2 --seconds 600 --faults all
}

stage_image() { PROFILE=fast tests/image.sh; }

stage_cost() {
    local optimised=(target/image/cargo/*/fast/rollcall)
    # The binary of the image, if that is of this code.
    if [[ ! ${optimised[0]} -nt $binary ]]; then
        cargo build --locked --package rollcall --profile fast
        optimised=(target/fast/rollcall)
    fi
    tests/cost.sh "${optimised[0]}"
}

# PACKAGE_BINARY names a static binary to use instead of building one.
stage_package() { PROFILE=fast tests/package/run.sh ${PACKAGE_BINARY:+"$PACKAGE_BINARY"}; }

stage_cargo-install() { tests/cargo-install.sh; }

case ${1-} in
    --list) table ;;
    --idle)
        # Between sessions, only the priority of the session counts.
        { echo 19 >/proc/self/autogroup; } 2>/dev/null || true
        exec chrt --idle 0 tests/stages.sh "$2"
        ;;
    *) "stage_${1:?usage: $0 --list | [--idle] STAGE}" ;;
esac
exit "$outcome"
