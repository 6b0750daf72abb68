#!/usr/bin/env bash
# Measures a binary for docs/reference/performance.md, beside HAProxy, blackbox_exporter and etcd. Installs those
# from Debian's packages if they are missing. Needs two idle CPUs and root, and takes about 100 minutes
# after the build. Goes on after a part that fails or misses a bound.
#
#   benches/run.sh BINARY [PART...]
#
# Parts: probes million detection registry cluster kubernetes scale blackbox outage soak
set -euo pipefail

if [[ ! -f ${1-} || ! -x $1 ]]; then
    sed -n '2,8s/^# \?//p' "${BASH_SOURCE[0]}" >&2
    exit 2
fi
ROLLCALL_MEASURED=$(readlink -f "$1")
export ROLLCALL_MEASURED
shift
(($#)) || set -- probes million detection registry cluster kubernetes scale blackbox outage soak

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source tests/debian.sh
export PATH=$PATH:/usr/sbin

mapfile -t packages < <(packages_of_missing <<'END'
haproxy haproxy
prometheus-blackbox-exporter prometheus-blackbox-exporter
prometheus prometheus
prometheus-alertmanager prometheus-alertmanager
etcd etcd-server
nginx nginx-light
ip iproute2
iptables iptables
nft nftables
taskset util-linux
END
)
if ((${#packages[@]})); then
    install_packages "${packages[@]}"
fi

outcome=0
run() { "$@" || outcome=1; }
bench() { run cargo bench --locked --profile fast --bench "$1" -- "${@:2}"; }

for part; do
    echo "## $part"
    case $part in
        probes)
            bench compare --quick --rounds 5 --only paced --unprivileged
            bench compare --quick --rounds 5 --only paced --new-sockets
            bench protocols --quick --rounds 3
            ;;
        million) bench compare --only million --seconds 180 ;;
        detection) bench detection --only detection,loss,starved,blackhole ;;
        registry) bench registry --only write,read,wake,restart,memory ;;
        cluster) run env PYTHONPATH=tests/cluster tests/netns.sh benches/cluster.py "$ROLLCALL_MEASURED" ;;
        kubernetes) run benches/kubernetes.sh "$ROLLCALL_MEASURED" ;;
        scale) run benches/scale.sh "$ROLLCALL_MEASURED" ;;
        blackbox) run benches/blackbox.py "$ROLLCALL_MEASURED" ;;
        outage) run benches/outage.py "$ROLLCALL_MEASURED" ;;
        soak) run benches/soak.py "$ROLLCALL_MEASURED" ;;
        *) echo "$0: there is no part $part" >&2 && exit 2 ;;
    esac
done
exit "$outcome"
