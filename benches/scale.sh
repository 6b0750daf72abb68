#!/usr/bin/env bash
# Measures a hub and an agent in clusters of N/10 and N nodes (default 300) with 30 pods each: at
# rest, in a rollout of rollcall, and when a third of the nodes is lost. The API server is real, and
# the nodes and pods are objects. Prints a Markdown table, and fails if a bound is missed. Takes
# about 15 minutes, and needs what tests/kubernetes/cluster.sh needs. Logs and chat messages stay in
# target/kubernetes/scale-NODES.
#
#   benches/scale.sh BINARY [--nodes N | --only N]
#
# --only measures just that size, and so checks no ratio.
set -euo pipefail
export LC_ALL=C

die() { echo "scale: $*" >&2; exit 1; }

usage="usage: $0 BINARY [--nodes N | --only N]"
[[ -f ${1:-} && -x $1 ]] || die "$usage"
binary=$(readlink -f "$1")
shift
(($#)) || set -- --nodes 300
[[ $# == 2 && $2 =~ ^[1-9][0-9]{0,3}$ ]] || die "$usage"
case $1 in
    --nodes) sizes=($(($2 / 10)) "$2") ;;
    --only) sizes=("$2") ;;
    *) die "$usage" ;;
esac
((sizes[0] >= 10 && $2 <= 5000)) || die "each cluster must have from 10 to 5000 nodes"

cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tests/kubernetes/setup.sh
source tests/kubernetes/setup.sh

"$cluster" check
tests/install.sh agents >&2
reason=$(obstacle agents)
[[ -z $reason ]] || die "$reason"

# The others would replace or delete the benchmark's pods, and start those of the chart.
export ROLLCALL_K8S_CONTROLLERS=node-lifecycle-controller,serviceaccount-controller,root-ca-certificate-publisher-controller

figures=()
for nodes in "${sizes[@]}"; do
    directory=$PWD/target/kubernetes/scale-$nodes
    # No container runs, so any program will do as the image.
    (in_cluster 1 /bin/true "$directory" benches/scale.py "$binary" "$nodes") >&2
    figures+=("$directory/figures.json")
done
"$venv/bin/python" benches/scale_table.py "${figures[@]}"
