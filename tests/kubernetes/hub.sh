#!/usr/bin/env bash
# Plays outages and ordinary operation to the hub on a cluster of three real nodes, and compares what
# Alertmanager and a chat are told with what is due. Where the machine cannot run the cluster (see
# cluster.sh), says so and exits with 77.
#
#   tests/kubernetes/hub.sh BINARY           the short scenes, with direct alerts: four minutes
#   tests/kubernetes/hub.sh BINARY --all     all scenes, also by the rules alone: an hour
#   tests/kubernetes/hub.sh BINARY SCENE...  these functions of hub_stage.py's modules, in the same way
#
# The scene `upgrade` builds the previous release from git, unless PREVIOUS_BINARY names its binary.
# KEEP_CLUSTER=1 leaves the cluster running. Logs are in target/kubernetes/hub.
set -euo pipefail
export LC_ALL=C

previous=b55c40de

[[ -f ${1-} && -x $1 ]] || { echo "usage: $0 BINARY [--all | SCENE...]" >&2; exit 2; }
binary=$(readlink -m -- "$1")
shift

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=/dev/null
source tests/kubernetes/setup.sh

reason=$(obstacle)
if [[ $reason ]]; then
    echo "$reason"
    exit 77
fi
install_tools <<'END'
prometheus prometheus
prometheus-alertmanager prometheus-alertmanager
END

if [[ " $* " == *" --all "* || " $* " == *" upgrade "* ]]; then
    export PREVIOUS_SOURCE=$PWD/target/kubernetes/$previous
    mkdir -p "$PREVIOUS_SOURCE"
    git archive "$previous" | tar -x -C "$PREVIOUS_SOURCE"
    if [[ ! ${PREVIOUS_BINARY-} ]]; then
        (cd "$PREVIOUS_SOURCE" && cargo build --locked --target-dir target)
        PREVIOUS_BINARY=$PREVIOUS_SOURCE/target/debug/rollcall
    fi
    export PREVIOUS_BINARY
fi

export PROMETHEUS_OPERATOR_CRDS='' PYTHONPATH=$PYTHONPATH:$PWD/tests
in_cluster 3 "$binary" "$PWD/target/kubernetes/hub" tests/kubernetes/hub_stage.py "$@"
