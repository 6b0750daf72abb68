# shellcheck shell=bash
# The life of the Debian package. run.sh runs this as root of a container; see tests/environment/nspawn.sh.

[[ -f /out/this.deb ]] || exit 1
# shellcheck source=tests/environment/trial.sh
source /out/common.sh

# As on a server: services may start. And the index of all manual pages would take minutes.
rm -f /usr/sbin/policy-rc.d /var/lib/man-db/auto-update /etc/dpkg/dpkg.cfg.d/*
export DEBIAN_FRONTEND=noninteractive

quietly() { "$@" >/tmp/said 2>&1 </dev/null || fail "$*: $(cat /tmp/said)"; }
has() { rollcall ls | grep -E "^$1 +$2 " >/dev/null; }

quietly apt-get install --yes /out/this.deb
is "after the installation" "$(property ActiveState) $(property UnitFileState)" "active enabled"
cmp /usr/bin/rollcall /out/rollcall || fail "the package has another binary than the archive"
cmp /usr/share/doc/rollcall/THIRD-PARTY-LICENSES /out/THIRD-PARTY-LICENSES || fail "the package has other licences"
is "conffiles" "$(dpkg-query --show --showformat '${Conffiles}' rollcall | awk '{ print $1 }')" "$configuration"
for file in man/man1/rollcall{,-run}.1.gz bash-completion/completions/rollcall zsh/vendor-completions/_rollcall \
    fish/vendor_completions.d/rollcall.fish doc/rollcall/{copyright,examples/secure.{conf,yml}}; do
    [[ -s /usr/share/$file ]] || fail "there is no /usr/share/$file"
done
# This machine has more than a minimal system, so a reload that works proves nothing about these.
depends=$(dpkg-query --show --showformat '${Depends}' rollcall)
programs=$(sed -n 's/^Exec[A-Za-z]*=[-@:+!]*\([^ ]*\).*/\1/p' "$(property FragmentPath)" \
    /usr/share/doc/rollcall/examples/secure.conf)
[[ $programs ]] || fail "the unit runs nothing"
for program in $programs; do
    # Newer systems list the files of /bin under /usr.
    owner=$(dpkg-query --search "$program" 2>/dev/null || dpkg-query --search "/usr$program") ||
        fail "no package has $program"
    [[ " rollcall ${depends//,/} " == *" ${owner%%:*} "* ]] || fail "the package does not depend on $owner"
done
echo "ok    it depends on what its unit runs"
within 60 has passing rollcall
echo "ok    it probes itself"

echo '  - { name: site, checks: [{ http: "http://127.0.0.1:8080/", interval: 1s, timeout: 1s }] }' >>"$configuration"
systemctl reload rollcall
within 60 has critical site
python3 -m http.server --bind 127.0.0.1 --directory /usr/share/doc/rollcall 8080 >/dev/null 2>&1 &
within 60 has passing site
echo "ok    it probes a target that was added, and sees it come up"

quietly rollcall kv put kept yes
before=$(property MainPID)
quietly dpkg --install --force-confold /out/next.deb
is "after an upgrade" "$(property ActiveState)" active
[[ $(property MainPID) != "$before" ]] || fail "the upgrade has not restarted the daemon"
is "data after an upgrade" "$(rollcall kv get kept)" yes
grep -q 'name: site' "$configuration" || fail "the upgrade has replaced the configuration"
within 60 has passing site
echo "ok    an upgrade restarts it, and keeps the configuration"

quietly dpkg --remove rollcall
is "after the removal" "$(property ActiveState)" inactive
[[ ! -e /usr/bin/rollcall ]] || fail "the removal has left the binary"
[[ -s $configuration && -s /var/lib/rollcall/state.json ]] || fail "the removal has taken configuration or data"
quietly dpkg --install --force-confold /out/next.deb
is "data after installing again" "$(rollcall kv get kept)" yes

quietly dpkg --purge rollcall
is "after the purge" "$(property ActiveState) $(property LoadState)" "inactive not-found"
is "files left" "$(find /etc /var/lib/{rollcall,private,systemd} /usr/share/{doc,man} -name 'rollcall*' 2>/dev/null)" ""
echo 'done'
