#!/usr/bin/env bash
# Installs the Helm chart on a cluster of three real nodes, with Prometheus and Alertmanager, and
# proves what docs/reference/kubernetes.md says. Takes about seven minutes. Where the machine cannot run the
# cluster (see cluster.sh), or a program is missing, says so and exits with 77.
#
#   tests/kubernetes/run.sh BINARY
#
# PROMETHEUS_OPERATOR_CRDS names a directory with the definitions of PodMonitor and PrometheusRule,
# with which values-secure.yaml is then installed. KEEP_CLUSTER=1 leaves the cluster running.
# Logs are in target/kubernetes/stage.
set -euo pipefail
export LC_ALL=C

die() { echo "kubernetes: $*" >&2; exit 1; }

(($# == 1)) || die "usage: $0 BINARY"
binary=$(readlink -m -- "$1")
[[ -f $binary && -x $binary ]] || die "$1 is not a program"
crds=${PROMETHEUS_OPERATOR_CRDS:+$(readlink -m "$PROMETHEUS_OPERATOR_CRDS")}

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=/dev/null
source tests/kubernetes/setup.sh

skip_for "$(obstacle agents target/conda/prometheus/bin/prometheus prometheus-alertmanager)"

echo "kubernetes: testing $binary"
PROMETHEUS_OPERATOR_CRDS=$crds in_cluster 3 "$binary" "$PWD/target/kubernetes/stage" tests/kubernetes/stage.py
