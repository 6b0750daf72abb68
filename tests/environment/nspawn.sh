# shellcheck shell=bash
# Runs a script under a systemd of its own: in a container without network, over a copy-on-write view
# of this machine's root. To be sourced, in the project's root. Needs root and systemd-nspawn.
#
# Each function takes WORK, a temporary folder.

readonly machine=rollcall-trial-$$

# make_container WORK: its root is then WORK/top/root, and it sees WORK/out as /out.
make_container() {
    local work=$1 root=$1/top/root
    mkdir "$work/top" "$work/out"
    mount -t tmpfs tmpfs "$work/top"
    mkdir "$work/top/upper" "$work/top/work" "$work/top/root"
    mount -t overlay -o "lowerdir=/,upperdir=$work/top/upper,workdir=$work/top/work" overlay "$work/top/root"
    cp tests/environment/trial.sh "$work/out/common.sh"

    # Only what is named here is started: nothing that this machine has enabled.
    cat >"$root/etc/systemd/system/trial.target" <<'UNIT'
[Unit]
Requires=sysinit.target dbus.service trial.service
UNIT
    cat >"$root/etc/systemd/system/trial.service" <<'UNIT'
[Unit]
After=sysinit.target dbus.service
[Service]
Type=oneshot
ExecStart=/bin/bash /out/trial.sh
ExecStopPost=/bin/bash -c 'journalctl -b -o cat -u rollcall >/out/journal; systemctl --force --force poweroff'
UNIT
}

# run_trial WORK: boots the container, in which /out/trial.sh sources /out/common.sh and prints `done`
# at its end. Prints what the script has printed. Returns 77 if the container does not boot.
run_trial() {
    local work=$1 boot
    # Its own console is of no interest; what it says of the daemon is in the results and the journal.
    # In a process namespace that ends with this script, whatever becomes of it.
    boot=(--quiet --directory="$work/top/root" --machine="$machine" --link-journal=no --register=no
        --private-network --bind="$work/out:/out" --console=pipe)
    # Without a systemd here there is nobody to ask for a control group.
    [[ -d /run/systemd/system ]] || boot+=(--keep-unit)
    timeout --kill-after=5 400 unshare --pid --fork --kill-child=KILL --mount-proc -- \
        systemd-nspawn "${boot[@]}" --boot systemd.unit=trial.target >"$work/console" 2>&1 </dev/null || true
    if [[ ! -e $work/out/results ]]; then
        cat "$work/console"
        return 77
    fi
    grep -v '^done$' "$work/out/results" || true
    if [[ $(tail -n 1 "$work/out/results") != 'done' ]]; then
        tail -n 30 "$work/out/journal" "$work/console" || true
        return 1
    fi
}

# What systemd-nspawn leaves behind: control groups below our own, if they are empty, and a folder.
sweep() {
    local controllers own group
    while IFS=: read -r _ controllers own; do
        for group in /sys/fs/cgroup{,/unified,"/${controllers#name=}"}"${own%/}"/{payload,supervisor}; do
            [[ ! -d $group ]] || find "$group" -depth -type d -exec rmdir {} + 2>/dev/null || true
        done
    done </proc/self/cgroup
    rmdir "/run/systemd/nspawn/propagate/$machine" 2>/dev/null || true
}

# remove_container WORK: and WORK with it.
remove_container() {
    sweep
    umount --quiet "$1/top/root" 2>/dev/null || true
    umount --quiet "$1/top" 2>/dev/null || true
    rm -rf --one-file-system "$1"
}
