#!/usr/bin/env bash
# Plays the outages of table.py to one daemon and to two kinds of cluster, and compares everything that
# people are shown or sent with the table. Exits with 77 where it cannot run.
#
#   tests/verdicts/run.sh BINARY [--patience SECONDS] [--rows PATTERN] [single] [own] [shared]
#
# Prometheus is real, and drops `rollcall_alert_delivered` and `rollcall_alerts_direct`, so that the rule
# does not stand down for direct alerts. Each row has webhooks of its own, because so many failures at
# once are one incident. An instance turns stale by losing its route. The steps are in main.py; each
# waits up to four minutes (--patience) for agreement, so a run that fails takes longer.
#
# Logs are in target/tmp/verdicts, with every message in play.log.
set -euo pipefail

here=$(dirname "${BASH_SOURCE[0]}")
export PATH=$PATH:/usr/sbin:/sbin PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$here/../drill

for program in python3 prometheus etcd ip; do
    command -v "$program" >/dev/null || {
        echo "NOT INSTALLED: the table of outages: $program is missing"
        exit 77
    }
done
"$here/../netns.sh" true 2>/dev/null || {
    echo "NOT TESTED: the table of outages: this machine allows no network namespace"
    exit 77
}
exec python3 -u "$here/main.py" "$@"
