#!/usr/bin/env bash
# Tests the chart, and one agent and one hub with its configuration and permissions, against a real
# API server. Nodes and pods are only objects, so this needs neither root nor cgroups. It asserts no
# bound on time. Where the machine allows no namespaces, or a program is missing, says so and exits
# with 77.
#
#   tests/kubernetes/control-plane.sh BINARY
#   tests/kubernetes/control-plane.sh BINARY --routes    instead, outages under other people's routes of Alertmanager
#
# PROMETHEUS_OPERATOR_CRDS names a directory with the definitions of PodMonitor and PrometheusRule,
# against which the chart's objects are then checked. Logs are in target/kubernetes/STAGE.
set -euo pipefail
export LC_ALL=C

usage() { echo "usage: $0 BINARY [--routes]" >&2 && exit 2; }

[[ -f ${1-} && -x $1 ]] || usage
case ${*:2} in
    '') stage=control-plane script=control_plane.py programs=() ;;
    --routes) stage=routes script=other_routes.py programs=(prometheus-alertmanager) ;;
    *) usage ;;
esac
binary=$(readlink -f -- "$1")
crds=${PROMETHEUS_OPERATOR_CRDS:+$(readlink -m "$PROMETHEUS_OPERATOR_CRDS")}

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
# shellcheck source=tests/kubernetes/setup.sh
source tests/kubernetes/setup.sh

# No packet leaves these namespaces, and no process outlives the run.
isolated=(tests/netns.sh unshare --pid --fork --kill-child --mount-proc)
skip_for "$(not_installed "$stage" "${programs[@]}")"
"${isolated[@]}" true ||
    skip_for "NOT TESTED: the control plane needs root, or the permission to create user namespaces"

work=$PWD/target/kubernetes/$stage
rm -rf "$work"
mkdir -p "$work"
state=$(mktemp -d)
trap 'cp -r "$state/run/log" "$work/cluster" 2>/dev/null || true; rm -rf "$state"' EXIT
trap 'exit 130' INT TERM

# An empty environment: no proxy, kubeconfig or setting of rollcall reaches the run. The other
# controllers would replace the pods, or take the node for lost if its heartbeat were starved.
env -i PATH="$PATH" HOME="$state" WORK="$work" ROLLCALL_K8S_DIR="$state" \
    ROLLCALL_K8S_CONTROLLERS=serviceaccount-controller,endpointslice-controller \
    LAB_PATIENCE=300 PROMETHEUS_OPERATOR_CRDS="$crds" PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 \
    "${isolated[@]}" "$cluster" control-plane "$venv/bin/python" "tests/kubernetes/$script" "$binary"
