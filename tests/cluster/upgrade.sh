#!/usr/bin/env bash
# Replaces the daemons of a cluster one by one, under the clients and the checker of run.sh. While old
# and new daemons work together, both kinds go through the faults.
#
#   tests/cluster/upgrade.sh OLD_BINARY NEW_BINARY [--seed N] [--faults NAME,…]
set -euo pipefail

if (($# < 2)); then
    echo "usage: $0 OLD_BINARY NEW_BINARY [--seed N] [--faults NAME,…]" >&2
    exit 2
fi
exec "$(dirname "${BASH_SOURCE[0]}")/run.sh" "$1" --upgrade-to "$2" --faults kill "${@:3}"
