#!/usr/bin/env bash
# Takes three etcd members and five daemons, each in a network namespace, through a seeded schedule
# of faults, and checks what they did. Exits with 77 where the machine allows no namespaces.
#
#   tests/cluster/run.sh BINARY [--seed N] [--seconds N] [--faults NAME,…|all] [--quorum 2/3]
#
# The seed fixes the order of the faults, but not their timing. checker.py has the rules.
# Needs about one core, because targets that get no CPU are really down.
# Needs etcd, Alertmanager, ip and nft. Logs are in target/tmp/cluster.
set -euo pipefail

here=$(dirname "${BASH_SOURCE[0]}")
"$here/../netns.sh" true 2>/dev/null || {
    echo "NOT TESTED: a cluster under faults: this machine allows no network namespace"
    exit 77
}
export PATH=$PATH:/usr/sbin:/sbin PYTHONDONTWRITEBYTECODE=1
exec "$here/../netns.sh" python3 -u "$here/main.py" "$@"
