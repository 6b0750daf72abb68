#!/usr/bin/env bash
# Installs the Helm chart on a cluster of three real nodes, with Prometheus and Alertmanager, and
# proves what docs/kubernetes.md says. Takes about seven minutes, and installs what it needs. Where
# the machine cannot run the cluster (see cluster.sh), says so and exits with 77.
#
#   tests/kubernetes/run.sh BINARY     with that binary, packed with its libraries
#   tests/kubernetes/run.sh --install  only install what is needed
#
# PROMETHEUS_OPERATOR_CRDS names a directory with the definitions of PodMonitor and PrometheusRule,
# against which the chart's objects are then checked. KEEP_CLUSTER=1 leaves the cluster running.
# Logs are in target/kubernetes/stage.
set -euo pipefail
export LC_ALL=C

die() { echo "kubernetes: $*" >&2; exit 1; }

(($# == 1)) || die "usage: $0 BINARY | --install"
binary=$(readlink -m -- "$1")
[[ $1 == --install || (-f $binary && -x $binary) ]] || die "$1 is not a program"
crds=${PROMETHEUS_OPERATOR_CRDS:+$(readlink -m "$PROMETHEUS_OPERATOR_CRDS")}

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=/dev/null
source tests/kubernetes/setup.sh

reason=$(obstacle)
if [[ $reason ]]; then
    echo "$reason"
    exit 77
fi
install_tools <<<"prometheus-alertmanager prometheus-alertmanager"
[[ $1 != --install ]] || exit 0

echo "kubernetes: testing $binary"
status=0
# shellcheck disable=SC2154 # setup.sh sets venv
tests/netns.sh --strict "$venv/bin/python" tests/kubernetes/series.py "$binary" "$ROLLCALL_K8S_DIR/tools/bin/helm" || status=$?
PROMETHEUS_OPERATOR_CRDS=$crds in_cluster 3 "$binary" "$PWD/target/kubernetes/stage" tests/kubernetes/stage.py
exit "$status"
