#!/usr/bin/env bash
# The stages of tests/run.sh.
#
#   tests/stages.sh --list            the table
#   tests/stages.sh --lint-toolchain  the version of Rust for the lints
#   tests/stages.sh STAGE             runs one, whose programs are installed and built
#
# A stage that skips something prints `NOT INSTALLED: reason` if it lacks a program, and otherwise
# `NOT TESTED: reason`. If it cannot go on, it then exits with 77.

# shellcheck disable=SC2317 # stages are called by name
set -euo pipefail
export LC_ALL=C PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 RUST_BACKTRACE=0
# Only root has these on PATH, and they hold servers such as nginx, and nft.
export PATH=$PATH:/usr/sbin:/sbin

cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The piece, the phase, the stage, whether it needs the debug build, and what it tests.
#
# The stages of a phase run side by side, and the phases one after the other. No stage of the default
# has a bound on real time. Some of the long pieces have, and their phases leave two cores room for it.
# `drill-smoke` is among the stages that compute, because it waits for five minutes and needs little CPU.
# `rules` only computes, and takes the CPU time that the real programs leave.
# `live-smoke` runs alone, because it asserts that no alert is about its daemon, which must not be short of CPU.
table() {
    cat <<'END'
default       1 unit            build  unit tests
default       1 integration     build  the real binary
default       1 dashboards      -      dashboards
default       1 runner          -      tests/run.sh and its installer
default       1 drill-smoke     build  a few outages, through Prometheus, Alertmanager and a chat
default       2 rules           -      rules, runbooks and routing, by promtool and amtool
default       2 control-plane   build  the chart, and an agent and a hub on a real API server
default       2 etcd-smoke      build  etcd as the store, and a takeover
default       2 consul-smoke    build  a real Consul, and py-consul
default       2 browser-smoke   build  an outage in Chromium
default       2 manual-smoke    build  the README, and the examples and links of the manual
default       2 crash-smoke     build  ten kills, and failing and full disks
default       2 messages        build  messages for people: the daemon's formats, and what a chat hears
default       2 probes          build  what the targets of registered checks saw, against what Prometheus has
default       2 compat          build  what earlier releases offered and stored
default       3 live-smoke      build  nginx, Redis, gRPC, Prometheus, Alertmanager, blackbox_exporter
lint          1 format          -      cargo fmt
lint          1 scripts         -      shellcheck, ruff, mypy, actionlint
lint          1 mutants         -      the planted bugs still apply
lint          1 clippy          -      lints, with Kubernetes and without
lint          2 docs            -      rustdoc, the items that it shows, and the client's examples in it
lint          2 deny            -      licences, sources and bans of dependencies
pages         1 drill           build  the notifications that each kind of outage gives
pages         2 verdicts        build  one table of outages: pages, incidents, chats, pagers, alerts and rules agree
pages         2 routes          build  outages under other people's routes, with Alertmanager's default templates
pages         3 templates       -      the messages of Alertmanager's templates, for up to 10,000 alerts
pages         4 live            build  real targets, proxies, collectors and Alertmanagers
pages         4 browser         build  the web page in Chromium
pages         4 manual          build  every walk through the manual
pages         5 demo            build  deploy/demo
pages         6 rules-long      -      the rules again, with their longest unit tests
pages         6 rules-mixed     -      no page is lost if only some files of rules are updated
pages         6 rules-newest    -      the same with Debian's newest promtool, which is of Prometheus 3
stores        1 cluster         build  three etcd members and five daemons under faults
stores        1 etcd            build  etcd as a target, a source and a store; members; shared checks
stores        2 consul          build  Consul's clients, and a real Consul
stores        2 systemd         build  the unit, under a systemd in a container
stores        3 catalog         build  the tests of Consul's API again, with the catalog in etcd
stores        3 etcd-unit       build  the unit and integration tests on a real etcd
stores        4 crash           build  kills, power cuts, failing and full disks
stores        5 timed           build  bounds on real time, such as those beside hostile targets
seeds         1 full-size       build  unit and integration tests at full size, with a new seed
seeds         2 worlds          build  the worlds of pages at full size, and then 1,000 of them
kubernetes    1 agents          build  the Helm chart on three nodes, with Prometheus and Alertmanager
kubernetes    2 hub             build  the hub's notifications for workloads that fail in the usual ways
hub-workloads 1 hub-workloads   build  every scene of workloads, with direct alerts and without
hub-reports   1 hub-reports     build  every scene of the agents' reports, with direct alerts and without
hub-nodes     1 hub-nodes       build  the hub through lost nodes and fail-over
hub-spanning  1 hub-spanning    build  outages that span workloads: one ring each, and its root
upgrade       1 upgrade-hub     build  from the last release's chart and image
upgrade       2 upgrade-cluster build  a rolling upgrade of a cluster on etcd, from the last release
faults        1 faults          build  long rounds of kills, power cuts and faults in a cluster
package       1 release-files   -      the files of a release, each installed and run
package       2 cost            -      instructions and system calls of a probe
package       3 image           -      the image of the Dockerfile
install       1 install         -      cargo install, from git and from the crates' packages
END
}

lint_toolchain=1.95.0

binary=$PWD/target/debug/rollcall
built=target/test-logs/build.json

# The modules of tests/live by stage. The stage `live` has all others.
etcd_modules=(backend:: cluster:: etcd_members:: etcd_sources:: shared_checks::)
consul_modules=(beside_consul:: clients::)

# The unit and integration tests on a real etcd, which has to answer within the daemon's own deadlines.
etcd_unit_tests=(api::tests::cluster:: cluster::shared::election:: outbound::etcd::tests:: store::etcd::tests::)
etcd_integration_tests=(
    incidents::an_acknowledgement_holds_for_a_whole_cluster
    incidents::an_outage_without_etcd_is_an_incident_that_goes_on_when_etcd_is_back
    incidents::the_daemons_of_a_cluster_show_the_same_incident
    notifications::parts::one_failing_node_of_a_cluster_pages_and_is_named
)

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
# cargo, which would have them wait for each other.
test_program() {
    jq --slurp --raw-output --arg source "$(pwd -P)/$1" \
        'map(select(.target.src_path == $source and .profile.test))[0].executable
            // error("no tests of \($source) were built")' "$built"
}

# What cargo would set for tests. Cargo itself must not see the first, or it builds `ring` again.
without_cargo() {
    export CARGO_MANIFEST_DIR=$PWD
    : "${PROPTEST_RNG_SEED:=$(sed -n 's/^PROPTEST_RNG_SEED = "\(.*\)"/\1/p' .cargo/config.toml)}"
    export PROPTEST_RNG_SEED
}

# The same build as that of `cargo test`, with the binary and the client's examples, and then the
# test programs that it leaves out.
stage_build() {
    local build=(cargo test --locked --no-run --message-format json-render-diagnostics)
    mkdir -p "$(dirname "$built")"
    "${build[@]}" >"$built"
    "${build[@]}" --test '*' >>"$built"
}

# --- Computing ----------------------------------------------------------------------------

# Many of the tests wait for part of their time.
threads=$(($(nproc) + 2))

# unit_tests CRATE OPTION...: runs those of a crate in crates/.
unit_tests() { step isolated --strict "$(test_program "crates/$1/src/lib.rs")" "${@:2}"; }

# unit_tests_of SOURCE TEST...: runs those of one program but these, whose names begin with a crate in crates/.
# Two can run at once: it writes whole lines, and does not ignore SIGINT as a background job would.
unit_tests_of() {
    local crate=${1#crates/} name skips=()
    for name in "${@:2}"; do
        [[ $name != "${crate%%/*}"::* ]] || skips+=("--skip=${name#*::}")
    done
    isolated --strict env --default-signal "$(test_program "$1")" --test-threads "$threads" "${skips[@]}" 2>&1 |
        grep --text --line-buffered ''
}

# unit_tests_but TEST...: runs those of all crates but these. The last test of a crate leaves a core idle, so
# the crate that takes longest runs beside the others.
unit_tests_but() {
    local source longest=crates/sink/src/lib.rs
    unit_tests_of "$longest" "$@" &
    local job=$!
    for source in crates/*/src/lib.rs client/src/lib.rs src/main.rs src/lib.rs; do
        [[ $source == "$longest" || $source == crates/testing/* ]] || step unit_tests_of "$source" "$@"
    done
    step wait "$job"
}

stage_unit() {
    local costly
    mapfile -t costly < <(grep -v '^#' tests/costly.txt)
    without_cargo
    unit_tests_but "${costly[@]}" "${etcd_unit_tests[@]}"
}

stage_integration() {
    without_cargo
    isolated --strict "$(test_program tests/it/main.rs)" --test-threads "$threads" \
        "${etcd_integration_tests[@]/#/--skip=}"
}

stage_rules() { alerts/check.sh --quick; }

stage_rules-long() { alerts/check.sh; }

stage_rules-mixed() { tests/rules/mixed.py; }

stage_rules-newest() {
    local programs=$PWD/target/debian/promtool/usr/bin
    "$programs/promtool" --version
    PATH=$programs:$PATH alerts/check.sh
}

stage_dashboards() { python3 dashboards/check.py && python3 dashboards/test_queries.py; }

stage_runner() { python3 -m unittest discover --start-directory tests/runner; }

stage_full-size() {
    export PROPTEST_RNG_SEED=${PROPTEST_RNG_SEED:-$SRANDOM}
    echo "PROPTEST_RNG_SEED=$PROPTEST_RNG_SEED"
    without_cargo
    export ROLLCALL_TEST_SIZE=full
    # The stage `worlds` has those of `sink`.
    unit_tests_but sink:: "${etcd_unit_tests[@]}"
    step isolated --strict "$(test_program tests/it/main.rs)" "${etcd_integration_tests[@]/#/--skip=}"
}

# simulate OPTION...: runs the unit tests of the crate `sink`, whose worlds take hours without optimisation.
simulate() {
    local build=(cargo test --locked --profile simulation --package rollcall-sink --lib) program
    program=$("${build[@]}" --no-run --message-format json-render-diagnostics | jq --raw-output '.executable // empty')
    without_cargo
    step isolated --strict "$program" "$@"
}

# The worlds of teams take many times as long, so only the first run has them.
stage_worlds() {
    (ROLLCALL_TEST_SIZE=full simulate && exit "$outcome") || outcome=1
    WORLD_SEEDS=1000 simulate tests::no_world_has_a_false
}

# --- Lints --------------------------------------------------------------------------------

lint() { cargo "+$lint_toolchain" "$@"; }

stage_format() { lint fmt --all -- --check; }

stage_scripts() {
    local actionlint=target/conda/actionlint/bin/actionlint
    step tests/lint/scripts.sh
    if [[ -x $actionlint ]]; then
        step "$actionlint" .github/workflows/*.yml
    else
        echo "NOT INSTALLED: actionlint, from conda-forge"
    fi
}

# `--all-targets` would leave out the test programs with `test = false`. `--benches` has the unit tests.
stage_clippy() {
    step lint clippy --locked --lib --bins --examples --benches --test '*' --keep-going -- -D warnings
    # As it is shipped: the tests turn on helpers in the crates that the daemon must do without.
    step lint clippy --locked --package rollcall -- -D warnings
    # Only here, since kube turns on a feature of `tracing` with which each line logged counts many times.
    step lint clippy --locked --package rollcall --no-default-features -- -D warnings -D clippy::cognitive_complexity
}

stage_docs() {
    RUSTDOCFLAGS='-D warnings' step lint doc --locked --no-deps
    step tests/compat/rust-items.py --check target/doc/rollcall
    step cargo test --locked --doc client/src
}

stage_deny() { tests/lint/deny.sh; }

stage_mutants() { tests/mutants.sh --check; }

# --- Pages --------------------------------------------------------------------------------

stage_drill() { tests/drill/run.sh "$binary" "$@"; }

stage_drill-smoke() {
    stage_drill outage/rules {recovery-one-by-one,maintenance-in-an-outage,webhook-across-a-restart}/direct \
        cause-redis-dies/chat
}

stage_probes() {
    needs_namespace
    tests/probes/run.sh "$binary"
}

stage_routes() { tests/kubernetes/control-plane.sh "$binary" --routes; }

stage_verdicts() { tests/verdicts/run.sh "$binary"; }

stage_templates() {
    needs_namespace
    tests/netns.sh --strict tests/messages/templates.py
}

stage_messages() {
    needs_namespace
    # Its scenes mostly wait, so it runs beside the others.
    tests/netns.sh --strict tests/messages/chats.py "$binary" &
    local chats=$!
    step tests/netns.sh --strict tests/messages/formats.py "$binary"
    step wait "$chats"
}

stage_manual() {
    needs_namespace
    tests/manual/run.sh "$binary" "$@"
}

stage_manual-smoke() { stage_manual readme monitoring routing examples links; }

stage_browser() { tests/browser/run.sh "$binary" "$@"; }

stage_browser-smoke() { stage_browser follows_an_outage_of_redis; }

stage_demo() {
    needs_namespace
    DEMO_BINARY=$binary tests/netns.sh deploy/demo/run.sh --once
}

# live THREADS FILTER...
live() {
    needs_namespace
    tests/netns.sh "$(test_program tests/live/main.rs)" --show-output --test-threads "$@"
}

# live_exactly TEST...: a name that matches nothing is an error.
live_exactly() {
    local found
    found=$("$(test_program tests/live/main.rs)" --list --exact "$@" | grep -c ': test$') || true
    ((found == $#)) || { echo "tests/live has only $found of these: $*" && return 1; }
    live $# --exact "$@"
}

stage_live() {
    local others=("${etcd_modules[@]}" "${consul_modules[@]}")
    live 3 "${others[@]/#/--skip=}"
}

stage_live-smoke() {
    live_exactly the_daemon_does_what_it_says_beside_real_programs \
        blackbox::rollcall_reports_what_blackbox_exporter_does
}

# --- Stores -------------------------------------------------------------------------------

stage_cluster() { tests/cluster/run.sh "$binary"; }

stage_etcd() { live 2 "${etcd_modules[@]}"; }

stage_etcd-smoke() {
    live_exactly backend::the_store_does_what_etcd_does \
        shared_checks::another_daemon_takes_over_an_outage_from_one_that_is_killed
}

stage_consul() { live 2 "${consul_modules[@]}"; }

stage_consul-smoke() {
    live_exactly beside_consul::its_catalog_shows_what_the_daemon_finds clients::py_consul_works_as_it_is
}

stage_etcd-unit() {
    local name
    without_cargo
    for name in "${etcd_unit_tests[@]}"; do
        unit_tests "${name%%::*}" "${name#*::}"
    done
    step isolated --strict "$(test_program tests/it/main.rs)" "${etcd_integration_tests[@]}"
}

# Tests that depend on the daemon's own timers stay on the local store; `api::tests::cluster` covers
# sessions in etcd.
stage_catalog() {
    without_cargo
    needs_namespace
    ROLLCALL_TEST_CATALOG=etcd PROPTEST_CASES=16 tests/netns.sh "$(test_program crates/api/src/lib.rs)" --test-threads 4 \
        --skip=dns:: tests::{access::indirect,agent,catalog,consul,filter,fired,grpc,idempotency,index,kv}:: \
        tests::{limits,mistyped,register,routes,session,strange,txn}::
}

# kills ROUNDS: and the failing disks.
kills() { step isolated env CRASH_ROUNDS="$1" "$(test_program tests/crash/main.rs)" --nocapture --test-threads 1; }

# power_cuts ROUNDS
power_cuts() { step isolated env CRASH_PROGRAM="$(test_program tests/crash/main.rs)" tests/powercut.sh "$1"; }

stage_crash-smoke() { kills 10; }

stage_crash() { kills 40 && power_cuts 15; }

stage_faults() {
    export CRASH_SEED=${CRASH_SEED:-$SRANDOM}
    kills 1000
    power_cuts 120
    step tests/cluster/run.sh "$binary" --seed 2 --seconds 600 --faults all
}

stage_timed() {
    without_cargo
    isolated --strict "$(test_program tests/timed/main.rs)" --test-threads 1
}

stage_systemd() { tests/unit.sh "$binary"; }

stage_compat() {
    local check
    export ROLLCALL_BIN=$binary
    for check in tests/compat/check*-fixture.py; do
        step isolated "$check"
    done
    step isolated tests/compat/surface.py --check
    step tests/compat/rust-shapes.py --check
}

# --- Kubernetes ---------------------------------------------------------------------------

stage_control-plane() { tests/kubernetes/control-plane.sh "$binary"; }

stage_agents() { tests/kubernetes/run.sh "$binary"; }

stage_hub() { tests/kubernetes/hub.sh "$binary" "$@"; }

stage_hub-workloads() { stage_hub --workloads; }

stage_hub-reports() { stage_hub --reports; }

stage_hub-nodes() { stage_hub --nodes; }

stage_hub-spanning() { stage_hub --spanning; }

# --- Releases -----------------------------------------------------------------------------

stage_upgrade-hub() { stage_hub --upgrade; }

stage_upgrade-cluster() {
    local previous
    previous=$(tests/environment/previous.sh)
    tests/cluster/upgrade.sh "${PREVIOUS_BINARY:-$previous/target/debug/rollcall}" "$binary"
}

# PACKAGE_BINARY names a static binary to use instead of building one.
stage_release-files() { PROFILE=fast tests/package/run.sh ${PACKAGE_BINARY:+"$PACKAGE_BINARY"}; }

# With the optimised build of `release-files`, which is made here if that stage has not run. With another
# revision than there, Cargo would compile it again.
stage_cost() {
    local optimised
    ROLLCALL_REVISION=$(git rev-parse HEAD)
    export ROLLCALL_REVISION
    optimised=${PACKAGE_BINARY:-$(release/compile.sh "$(uname -m)-unknown-linux-musl" fast)}
    tests/cost.sh "$optimised"
}

stage_image() { tests/image.sh; }

stage_install() { tests/package/cargo-install.sh; }

case ${1-} in
    --list) table ;;
    --lint-toolchain) echo "$lint_toolchain" ;;
    *) "stage_${1:?usage: $0 --list | --lint-toolchain | STAGE}" ;;
esac
exit "$outcome"
