#!/usr/bin/env bash
# Plays outages to the daemon, a real Prometheus with the shipped rules and a real Alertmanager with
# the shipped routes, and counts the notifications. Exits with 77 where it cannot run.
#
#   tests/drill/run.sh BINARY [SCENE…]    a SCENE is a name, NAME/MODE or a pattern
#
# The MODE `direct` has direct alerts, `rules` the rules alone, and `chat` only a chat.
# The scenes are in scenes.py, causes.py and hours.py. Logs are in target/tmp/drill.
set -euo pipefail

here=$(dirname "${BASH_SOURCE[0]}")
export PATH=$PATH:/usr/sbin:/sbin PYTHONDONTWRITEBYTECODE=1

if (($# == 0)); then
    echo "usage: $0 BINARY [SCENE…]" >&2
    exit 2
fi
for program in python3 prometheus promtool prometheus-alertmanager etcd faketime redis-server nginx nft; do
    command -v "$program" >/dev/null || {
        echo "NOT INSTALLED: the drill: $program is missing"
        exit 77
    }
done
"$here/../netns.sh" true 2>/dev/null || {
    echo "NOT TESTED: the drill: this machine allows no network namespace"
    exit 77
}
exec python3 -u "$here/main.py" "$@"
