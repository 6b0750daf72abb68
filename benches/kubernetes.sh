#!/usr/bin/env bash
# Measures an agent with its hub in a real cluster and prints a Markdown table: its memory, working
# set, CPU time, wake-ups and API requests with 110 pods, beside a daemon with as many checks from a
# file and blackbox_exporter; the wake-ups of a daemon without checks; and how soon a failed pod
# leaves its Service, beside kubelet's own probe, which --rounds 0 skips. Takes about seven minutes,
# and needs what tests/kubernetes/cluster.sh needs. Fails if the agent misses a goal.
#
#   benches/kubernetes.sh BINARY [--seconds N] [--rounds N]
set -euo pipefail
export LC_ALL=C

die() { echo "kubernetes: $*" >&2; exit 1; }

[[ -f ${1:-} && -x $1 ]] || die "usage: $0 BINARY [--seconds N] [--rounds N]"
binary=$(readlink -f "$1")
shift

cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tests/kubernetes/setup.sh
source tests/kubernetes/setup.sh
# shellcheck source=tests/debian.sh
source tests/debian.sh

"$cluster" check
tests/install.sh agents >&2
mapfile -t packages < <(packages_of_missing <<'END'
nginx nginx-light
prometheus-blackbox-exporter prometheus-blackbox-exporter
END
)
((${#packages[@]} == 0)) || install_packages "${packages[@]}" >&2
reason=$(obstacle agents target/conda/prometheus/bin/prometheus)
[[ -z $reason ]] || die "$reason"
in_cluster 1 "$binary" "$PWD/target/kubernetes/bench" benches/kubernetes.py "$binary" "$@"
