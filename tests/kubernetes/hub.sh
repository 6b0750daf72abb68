#!/usr/bin/env bash
# Plays outages and ordinary operation to the hub on a cluster of three real nodes, and compares what
# Alertmanager and a chat are told with what is due. Where the machine cannot run the cluster (see
# cluster.sh), or a program is missing, says so and exits with 77.
#
#   tests/kubernetes/hub.sh BINARY              the short scenes, with direct alerts
#   tests/kubernetes/hub.sh BINARY --workloads  workloads, Services and certificates that fail or change; teams
#   tests/kubernetes/hub.sh BINARY --reports    agents that are restarted, cut off, forged or without a hub
#   tests/kubernetes/hub.sh BINARY --nodes      lost DNS, nodes and hubs, a lost API server; the dashboard
#   tests/kubernetes/hub.sh BINARY --spanning   outages that span workloads, each of which must ring once
#   tests/kubernetes/hub.sh BINARY --upgrade    from the last release, which tests/environment/previous.sh builds
#   tests/kubernetes/hub.sh BINARY SCENE...     these functions of hub_stage.py's modules
#
# All but the first also play to a second release, which leaves its alerts to the rules. The scene
# `teams` plays only to a release of values-teams.yaml.
# PREVIOUS_BINARY names the last release's binary. KEEP_CLUSTER=1 leaves the cluster running. Logs
# are in target/kubernetes/STAGE: hub, hub-workloads, hub-reports, hub-nodes, hub-spanning or
# upgrade-hub.
set -euo pipefail
export LC_ALL=C

usage() {
    echo "usage: $0 BINARY [--workloads | --reports | --nodes | --spanning | --upgrade | SCENE...]" >&2
    exit 2
}

[[ -f ${1-} && -x $1 ]] || usage
binary=$(readlink -m -- "$1")
shift
case $* in
    --workloads | --reports | --nodes | --spanning) stage=hub-${1#--} ;;
    --upgrade) stage=upgrade-hub ;;
    *-*) usage ;;
    *) stage=hub ;;
esac
[[ ! ${PREVIOUS_BINARY-} ]] || PREVIOUS_BINARY=$(readlink -m -- "$PREVIOUS_BINARY")

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=/dev/null
source tests/kubernetes/setup.sh

# monitoring.py says why there are two.
if (($# == 0)); then
    skip_for "$(obstacle hub target/conda/prometheus/bin/prometheus prometheus-alertmanager)"
elif [[ $stage == hub ]]; then
    skip_for "$(obstacle hub-workloads prometheus prometheus-alertmanager)"
else
    skip_for "$(obstacle "$stage" prometheus prometheus-alertmanager)"
fi

if [[ $stage == upgrade-hub || " $* " == *" upgrade "* ]]; then
    PREVIOUS_SOURCE=$(tests/environment/previous.sh)
    export PREVIOUS_SOURCE PREVIOUS_BINARY=${PREVIOUS_BINARY:-$PREVIOUS_SOURCE/target/debug/rollcall}
fi

export PROMETHEUS_OPERATOR_CRDS=''
in_cluster 3 "$binary" "$PWD/target/kubernetes/$stage" tests/kubernetes/hub_stage.py "$@"
