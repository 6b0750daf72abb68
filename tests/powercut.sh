#!/usr/bin/env bash
# Power cuts on a file system of our own: the kill test of tests/crash, but at the moment of the end
# ext4 drops everything that was not synced (its shutdown ioctl without a flush of the journal), and
# is mounted again before the next start. Needs root, a loop device, ext4, and python3 for the ioctl.
# Writes acknowledged once a cut has begun do not count: the shutdown lets some syncs succeed unwritten.
#
#   tests/powercut.sh [ROUNDS]    120 by default
#
# CRASH_PROGRAM names a build of tests/crash; otherwise cargo makes one, with POWERCUT_PROFILE.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

skip() {
    echo "NOT ${2:-TESTED}: power cuts: $1"
    exit 77
}

((EUID == 0)) || skip "needs root"
command -v mkfs.ext4 >/dev/null || skip "needs mkfs.ext4 (e2fsprogs)" INSTALLED
command -v python3 >/dev/null || skip "needs python3" INSTALLED

# A container that started meanwhile would get a copy of the mount, and keep it from ending.
if [[ -z ${POWERCUT_OWN_MOUNTS-} ]]; then
    unshare --mount true 2>/dev/null || skip "needs a mount namespace"
    POWERCUT_OWN_MOUNTS=yes exec unshare --mount tests/powercut.sh "$@"
fi

work=$(mktemp -d)
mounted=$work/mounted
# The program that the test calls: it cuts the power, and brings it back.
cat >"$work/power" <<END
#!/usr/bin/env bash
set -euo pipefail
case \$1 in
    cut) exec python3 -c 'import fcntl, os, struct, sys
place = os.open("$mounted", os.O_RDONLY)
sys.stdin.readline()
fcntl.ioctl(place, 0x8004587d, struct.pack("I", 2))' ;;
    restore)
        umount "$mounted"
        mount -o loop "$work/image" "$mounted" ;;
esac
END
chmod +x "$work/power"
trap 'umount "$mounted" 2>/dev/null || true; rm -rf "$work"' EXIT

truncate -s 1G "$work/image"
mkfs.ext4 -qF "$work/image"
mkdir "$mounted"
mount -o loop "$work/image" "$mounted" 2>/dev/null || skip "no loop device can be mounted"
"$work/power" cut </dev/null 2>/dev/null || skip "ext4 here cannot be shut down"
"$work/power" restore

program=(cargo test ${POWERCUT_PROFILE:+--profile "$POWERCUT_PROFILE"} --locked --test crash --)
[[ -z ${CRASH_PROGRAM-} ]] || program=("$CRASH_PROGRAM")
CRASH_ROUNDS=${1:-120} CRASH_DIR=$mounted CRASH_CUT=$work/power RUST_BACKTRACE=0 \
    "${program[@]}" --nocapture kill
