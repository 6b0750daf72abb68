#!/usr/bin/env bash
# Proves deploy/systemd: the unit is well-formed and scores 1.5 or better in `systemd-analyze
# security`, its configuration is valid, and under a systemd of its own the daemon starts, reloads,
# survives a hang through the watchdog, and stops in order, with every restriction in force.
#
#   tests/unit.sh [BINARY]      by default target/debug/rollcall, built first
#
# Needs root, and what `tests/install.sh systemd` installs. The systemd boots in a container over
# a copy-on-write view of this machine's root, without network; nothing remains.
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/.."
readonly unit=deploy/systemd/rollcall.service configuration=deploy/systemd/rollcall.yml
# In tenths, as systemd-analyze takes it.
readonly most_exposure=15
work=

say() { printf '%s\n' "$*"; }
die() { say "unit.sh: $*" >&2; exit 1; }
skip() { say "NOT ${2:-TESTED}: the unit: $1"; exit 77; }
passed=0
ok() { say "ok    $*"; passed=$((passed + 1)); }

source tests/environment/nspawn.sh

cleanup() {
    local status=$?
    [[ -z $work ]] || remove_container "$work"
    exit "$status"
}
trap cleanup EXIT
trap 'exit 130' INT TERM

for program in systemd-analyze systemd-nspawn curl openssl; do
    command -v "$program" >/dev/null || skip "$program is missing" INSTALLED
done
if (($# == 0)); then
    cargo build --quiet --locked
    binary=target/debug/rollcall
else
    binary=$1
fi
work=$(mktemp -d)

# --- On paper ----------------------------------------------------------------------------------

# The unit names a binary that is not installed here; any other will do for the form.
sed 's#/usr/bin/rollcall#/bin/true#' "$unit" >"$work/rollcall.service"
systemd-analyze verify --man=no "$work/rollcall.service" || die "FAIL  $unit is not well-formed"
ok "the unit is well-formed"
score=$(systemd-analyze security --offline=true --threshold="$most_exposure" "$unit" | tail -n 1) ||
    die "FAIL  ${score:-no score}"
ok "${score#*[>→] }"
"$binary" validate --strict "$configuration" >/dev/null || die "FAIL  $configuration is not valid"
ok "the configuration is valid"

# --- At work -----------------------------------------------------------------------------------

[[ $EUID == 0 ]] || skip "the rest: needs root, to boot a container ($passed passed)"

make_container "$work"
readonly root=$work/top/root
install -m 0755 "$binary" "$root/usr/bin/rollcall"
install -D -m 0644 "$configuration" "$root/etc/rollcall/rollcall.yml"
install -m 0644 "$unit" "$root/etc/systemd/system/rollcall.service"

cp deploy/systemd/secure.{conf,yml} "$work/out"

cat >"$work/out/trial.sh" <<'TRIAL'
source /out/common.sh

systemctl start rollcall
is "ready as soon as systemd says so" "$(ask /-/ready)" "rollcall is ready"
user=$(of_process Uid)
((user >= 61184 && user <= 65519)) || fail "no dynamic user: $user"
echo "ok    dynamic user: $user"
is "capabilities" "$(of_process CapPrm) $(of_process CapBnd)" "0000000000000000 0000000000000000"
is "no new privileges" "$(of_process NoNewPrivs)" 1
is "system calls are filtered" "$(of_process Seccomp)" 2
# This machine may not allow as many as the unit asks for.
allowed=$(cat /proc/sys/fs/nr_open)
[[ $(ulimit -Hn) == unlimited ]] || ((allowed <= $(ulimit -Hn))) || allowed=$(ulimit -Hn)
is "open files" "$(metric process_max_fds)" "$((allowed < 1048576 ? allowed : 1048576))"
ports=$(ask /v1/rollcall/self | python3 -c 'import json, sys; print(json.load(sys.stdin)["ports"]["max"])')
is "it knows what ports there are" "$ports" "$(awk '{ print $2 - $1 + 1 }' /proc/sys/net/ipv4/ip_local_port_range)"
well() { ask '/v1/health/service/rollcall?passing' | grep '"ServiceID": *"rollcall"' >/dev/null; }
within 30 well
echo "ok    a probe succeeds under all restrictions"

before=$(metric rollcall_config_last_reload_success_timestamp_seconds)
sleep 1.1
systemctl reload rollcall
later() { [[ $(metric rollcall_config_last_reload_success_timestamp_seconds) != "$before" ]]; }
within 5 later
echo "ok    reloads"
cp "$configuration" /tmp/good.yml
echo 'nonsense: 1' >>"$configuration"
systemctl reload rollcall
refused() { [[ $(metric rollcall_config_last_reload_successful) == 0 ]]; }
within 5 refused
is "after a bad configuration" "$(property ActiveState)" active
cp /tmp/good.yml "$configuration"

# "Secrets under systemd" in docs/install.md. The chat notes the path of each request.
python3 - <<'CHAT' &
import http.server
class Chat(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        with open("/tmp/chat", "a") as paths:
            print(self.path, file=paths)
        self.send_response(200)
        self.end_headers()
    def log_message(self, *_): pass
server = http.server.HTTPServer(("127.0.0.1", 8099), Chat)
open("/tmp/chat", "w").close()
server.serve_forever()
CHAT
chat=$!
within 10 test -e /tmp/chat
url=/etc/rollcall/secrets/slack-url
groupadd --system rollcall-secrets
install -d -m 2750 -g rollcall-secrets /etc/rollcall/secrets
install -m 0640 -g rollcall-secrets /dev/null "$url"
echo http://127.0.0.1:8099/first >"$url"
mkdir -p /etc/systemd/system/rollcall.service.d
printf '[Service]\nSupplementaryGroups=rollcall-secrets\n' >/etc/systemd/system/rollcall.service.d/secrets.conf
echo "webhooks: [{ url_file: $url, format: slack }]" >>"$configuration"
chgrp rollcall-secrets "$configuration"
chmod 0640 "$configuration"
if setpriv --reuid=65534 --regid=65534 --clear-groups cat "$url" 2>/dev/null; then fail "anybody reads the URL"; fi
rollcall validate --strict "$configuration" >/dev/null
rollcall notify test --config "$configuration" >/dev/null
is "root's sample reaches the chat" "$(sort -u /tmp/chat)" /first
systemctl daemon-reload
systemctl restart rollcall
echo "ok    starts with a URL and a configuration that only a group reads"
echo http://127.0.0.1:8099/second >"$url"
sed -i 's#^services:$#&\n  - { name: gone, instances: [{ address: 127.0.0.1, port: 1 }], checks: [{ tcp: {} }] }#' "$configuration"
systemctl reload rollcall
within 60 grep -qx /second /tmp/chat
echo "ok    after a reload, an outage is told to the new URL"
kill "$chat"
install -m 0644 /tmp/good.yml "$configuration"

# A daemon that hangs. Two seconds, so that nobody has to wait for thirty.
printf '[Service]\nWatchdogSec=2\n' >/etc/systemd/system/rollcall.service.d/watchdog.conf
systemctl daemon-reload
systemctl restart rollcall
sleep 5
is "restarts of a daemon that is well" "$(property NRestarts)" 0
kill -STOP "$(property MainPID)"
restarted() { [[ $(property NRestarts) == 1 && $(property ActiveState) == active ]]; }
within 30 restarted
is "restarts after it hung" "$(property NRestarts)" 1
is "ready again" "$(ask /-/ready)" "rollcall is ready"

SECONDS=0
systemctl stop rollcall
is "result of stopping" "$(property Result) $(property ExecMainStatus)" "success 0"
((SECONDS <= 15)) || fail "stopping took $SECONDS s"
[[ -s /var/lib/rollcall/state.json ]] || fail "no state in /var/lib/rollcall: $(ls -lR /var/lib/rollcall/)"
is "state, kept for the next start" "$(stat -c %a /var/lib/private/rollcall)" 700

echo 'nonsense: 1' >>"$configuration"
systemctl reset-failed
if systemctl start rollcall 2>/dev/null; then fail "it starts with a bad configuration"; fi
sleep 3
is "a bad configuration" "$(property ActiveState) $(property ExecMainStatus) $(property NRestarts)" "failed 2 0"

# The set-up of secure.yml. One self-signed certificate for each side, each the other's authority.
cd /tmp
self_signed() {
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/CN=$1" -days "$4" \
        -addext "subjectAltName=DNS:$1" -addext basicConstraints=CA:FALSE -out "$2" -keyout "$3" 2>/dev/null
}
renew() {
    self_signed rollcall.example.com cert.pem key.pem "$1"
    install -m 0640 -g rollcall-tls cert.pem key.pem client-ca.pem /etc/rollcall/tls
}
scrape() {
    curl --silent --show-error --fail --max-time 5 --resolve rollcall.example.com:8500:127.0.0.1 --noproxy '*' \
        --cacert cert.pem --cert client-ca.pem --key client.key https://rollcall.example.com:8500/metrics >/dev/null
}
groupadd --system rollcall-tls
install -d -m 0750 -g rollcall-tls /etc/rollcall/tls
self_signed prometheus.example.com client-ca.pem client.key 1
renew 1
cp /out/secure.conf /etc/systemd/system/rollcall.service.d
cp /out/secure.yml "$configuration"
systemctl daemon-reload
systemctl start rollcall
within 5 scrape
echo "ok    mutual TLS, with a key that only its group reads"
renew 2
within 5 scrape
echo "ok    a renewed certificate, without a reload"
echo done
TRIAL

run_trial "$work" || case $? in
    77) skip "the rest: systemd does not boot in a container here ($passed passed)" ;;
    *) die "FAIL  the trial under systemd" ;;
esac
say "$((passed + $(grep -c '^ok' "$work/out/results"))) passed"
