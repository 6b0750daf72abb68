#!/usr/bin/env bash
# Runs a command in a new network namespace that has only loopback, so that nothing it sends can
# leave the machine. Without root, the command has all capabilities in a new user namespace. It
# keeps its user id: as root, servers would try to change to users that the namespace lacks.
#
#   tests/netns.sh COMMAND...           exits as the command does
#   tests/netns.sh --strict COMMAND...  also fails if the command tried to reach another address
#   tests/netns.sh true                 tells whether this machine allows such a namespace
set -euo pipefail

# The number of packets and connections for which this namespace had no route.
unrouted() {
    local v4 v6=0
    v4=$(awk '$1 == "Ip:" { if (column) print $column; else while ($column != "OutNoRoutes") column++ }' \
        column=0 /proc/net/snmp)
    [[ ! -e /proc/net/snmp6 ]] || v6=$(awk '$1 == "Ip6OutNoRoutes" { print $2 }' /proc/net/snmp6)
    echo $((v4 + v6))
}

if [[ ${1-} != --inside ]]; then
    if (($# == 0)); then
        echo "usage: $0 [--strict] COMMAND..." >&2
        exit 2
    fi
    # Root in a container may lack the capability, and still be allowed a user namespace.
    flags=(--net)
    unshare --net true 2>/dev/null || flags+=(--user --map-current-user --keep-caps)
    exec unshare "${flags[@]}" -- "$BASH" "${BASH_SOURCE[0]}" --inside "$@"
fi
shift

PATH=$PATH:/usr/sbin:/sbin ip link set lo up
[[ $1 == --strict ]] || exec "$@"
shift
"$@"
attempts=$(unrouted)
if ((attempts > 0)); then
    echo "$0: $attempts attempts to reach an address outside loopback; see docs/develop/testing.md" >&2
    exit 1
fi
