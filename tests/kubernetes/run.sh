#!/usr/bin/env bash
# Installs the Helm chart on a cluster of three real nodes, with Prometheus and Alertmanager, and
# proves what docs/kubernetes.md says. Takes about six minutes, and installs what it needs. Where
# the machine cannot run the cluster (see cluster.sh), says so and succeeds.
#
#   tests/kubernetes/run.sh           with the binary of the image that tests/image.sh built last
#   tests/kubernetes/run.sh BINARY    with that binary, packed with its libraries
#
# PROMETHEUS_OPERATOR_CRDS names a directory with the definitions of PodMonitor and PrometheusRule,
# against which the chart's objects are then checked. KEEP_CLUSTER=1 leaves the cluster running.
# Logs are in target/kubernetes/stage.
set -euo pipefail
export LC_ALL=C

die() { echo "kubernetes: $*" >&2; exit 1; }

(($# <= 1)) || die "usage: $0 [BINARY]"
binary=${1:+$(readlink -m "$1")}
[[ -z $binary || (-f $binary && -x $binary) ]] || die "$1 is not a program"
crds=${PROMETHEUS_OPERATOR_CRDS:+$(readlink -m "$PROMETHEUS_OPERATOR_CRDS")}

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=/dev/null
source tests/kubernetes/setup.sh

reason=$(obstacle)
if [[ $reason ]]; then
    echo "kubernetes: SKIPPED: this machine cannot run the cluster: ${reason#cluster: }"
    exit 0
fi
install_tools <<<"prometheus-alertmanager prometheus-alertmanager"

image_binary() {
    find target/image/cargo -mindepth 3 -maxdepth 3 -type f -name rollcall -printf '%T@ %p\n' 2>/dev/null |
        sort -n | tail -n 1 | cut -d' ' -f2- || true
}
if [[ -z $binary ]]; then
    [[ $(image_binary) ]] || tests/image.sh
    binary=$(image_binary)
    [[ $binary ]] || die "tests/image.sh built no image; name a binary instead"
fi
echo "kubernetes: testing $binary"

if [[ -z $crds && -d ../shared/kubernetes/crds ]]; then
    crds=$(readlink -f ../shared/kubernetes/crds)
fi
PROMETHEUS_OPERATOR_CRDS=$crds in_cluster 3 "$binary" "$PWD/target/kubernetes/stage" tests/kubernetes/stage.py
