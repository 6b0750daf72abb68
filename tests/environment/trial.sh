# shellcheck shell=bash
# What the scripts have in common that tests/environment/nspawn.sh runs in its container. To be sourced there.

set -euo pipefail
exec >/out/results 2>&1
# shellcheck disable=SC2034 # for the scripts
configuration=/etc/rollcall/rollcall.yml
fail() { echo "FAIL  $*"; exit 1; }
is() { [[ $2 == "$3" ]] || fail "$1: expected '$3', found '$2'"; echo "ok    $1: $2"; }
property() { systemctl show --value --property "$1" rollcall; }
ask() { curl --silent --show-error --fail --max-time 5 "http://127.0.0.1:8500$1"; }
metric() { ask /metrics | awk -v name="$1" '$1 == name { print $2 }'; }
of_process() { awk -v key="$1:" '$1 == key { print $2 }' "/proc/$(property MainPID)/status"; }
# within SECONDS COMMAND...: waits until it succeeds.
within() {
    local i limit=$1
    shift
    for ((i = 0; i < limit * 5; i++)); do
        if "$@" 2>/dev/null; then return; fi
        sleep 0.2
    done
    fail "not within $limit s: $*"
}
