#!/usr/bin/env bash
# Runs a binary with symbols under callgrind, as an agent, a hub and a daemon without Kubernetes,
# and lists the functions that ran in FOLDER/order.txt. The logs stay in FOLDER. Takes about three
# minutes, and fails if a part of the workload did not happen.
#
#   release/train.sh BINARY FOLDER
#   release/train.sh --missing      print what this machine lacks, a line for each
#   release/train.sh --install      install the API server, Helm and PyYAML, unless they are there
#
# The API server is real, and nodes and pods are only objects, so no root is needed. Everything runs
# in namespaces of its own: no packet leaves, and no process outlives the run.
set -euo pipefail
export LC_ALL=C

die() { echo "train: $*" >&2; exit 1; }

root=$(readlink -f "$(dirname "${BASH_SOURCE[0]}")/..")
export PATH=$root/target/conda/control-plane/bin:$root/target/conda/helm/bin:$PATH:/usr/sbin:/sbin
isolated=("$root/tests/netns.sh" unshare --pid --fork --kill-child --mount-proc)

has() { command -v "$1" >/dev/null; }
has_control_plane() { has kube-apiserver && has kube-controller-manager && has kubectl && has etcd; }

python_with_yaml() {
    local python
    for python in "$root/target/venv/bin/python" python3 /usr/bin/python3; do
        "$python" -c 'import sys, yaml; from datetime import UTC; print(sys.executable)' 2>/dev/null && return
    done
}

missing() {
    local tool
    for tool in valgrind:valgrind nm:binutils ip:iproute2 openssl:openssl dig:bind9-dnsutils \
        dnsmasq:dnsmasq-base setpriv:util-linux; do
        has "${tool%:*}" || echo "${tool%:*}: Debian's package ${tool#*:}"
    done
    has helm || echo "helm: release/train.sh --install"
    has_control_plane || echo "kube-apiserver, kube-controller-manager, kubectl and etcd: release/train.sh --install"
    python_with_yaml >/dev/null || echo "Python 3.11 with PyYAML: Debian's package python3-yaml"
    ! has ip || "${isolated[@]}" true 2>/dev/null || echo "namespaces: root, or the permission to create user namespaces"
}

case $#:${1-} in
    1:--missing) missing && exit ;;
    1:--install) exec "$root/tests/install.sh" control-plane ;;
    2:[!-]*) [[ -f $1 && -x $1 ]] || die "$1 is not a program" ;;
    *) sed -n '2,8s/^# \?//p' "${BASH_SOURCE[0]}" >&2 && exit 2 ;;
esac
lacking=$(missing)
[[ -z $lacking ]] || die "these are missing:"$'\n'"$lacking"
[[ ! -e $2 ]] || die "$2 exists already"
mkdir -p "$2"
binary=$(readlink -f "$1") work=$(readlink -f "$2") python=$(python_with_yaml)

state=$(mktemp -d)
trap 'cp -r "$state/run/log" "$work/cluster" 2>/dev/null || true; rm -rf "$state"' EXIT
trap 'exit 130' INT TERM
# An empty environment: no proxy, kubeconfig or setting of rollcall reaches the run. The other
# controllers would replace the pods.
env -i PATH="$PATH" HOME="$state" WORK="$work" ROLLCALL_K8S_DIR="$state" \
    ROLLCALL_K8S_CONTROLLERS=node-lifecycle-controller,serviceaccount-controller,endpointslice-controller \
    PYTHONDONTWRITEBYTECODE=1 PYTHONPATH="$root/tests/kubernetes" \
    "${isolated[@]}" "$root/tests/kubernetes/cluster.sh" control-plane \
    "$python" "$root/release/training/main.py" "$binary" ||
    die "the training run failed; its logs are in $work"
