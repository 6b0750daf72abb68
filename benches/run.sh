#!/usr/bin/env bash
# Measures what probes, checks and scrapes cost, next to HAProxy, blackbox_exporter and the bare system
# calls. Installs the peers from Debian's packages if they are missing, prints tables with the goals,
# and writes target/bench/*.json. Needs two idle CPUs, and root for the firewall and CAP_NET_ADMIN.
#
#   benches/run.sh           five rounds of everything, and the million checks: more than an hour
#   benches/run.sh --quick   one short round
#   benches/run.sh --docs    also replaces the tables in docs/performance.md
#
# PROFILE=fast builds sooner, without link-time optimisation.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source tests/debian.sh
export PATH=$PATH:/usr/sbin

mapfile -t packages < <(packages_of_missing <<'END'
haproxy haproxy
prometheus-blackbox-exporter prometheus-blackbox-exporter
ip iproute2
iptables iptables
taskset util-linux
END
)
if ((${#packages[@]})); then
    install_packages "${packages[@]}"
fi

bench=(cargo bench --locked --profile "${PROFILE:-release}")
"${bench[@]}" --bench compare --bench protocols --bench load --bench exposition --bench wheel -- "$@"
"${bench[@]}" --bench compare -- --only paced --unprivileged "$@"
"${bench[@]}" --bench compare -- --only paced --new-sockets "$@"
"${bench[@]}" --bench registry -- --only memory "$@"
