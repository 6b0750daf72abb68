# shellcheck shell=bash
# Installs Debian's packages for tests and benchmarks. To be sourced.

as_root() {
    if ((EUID == 0)); then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        echo "$0: this needs root or sudo: $*" >&2
        return 1
    fi
}

# Reads lines of a program and its package, and names the packages whose programs are missing.
packages_of_missing() {
    local program package
    while read -r program package; do
        PATH=$PATH:/usr/sbin command -v "$program" >/dev/null || echo "$package"
    done
}

# On a machine that has just booted, another program often holds apt's locks. `apt-get install` can
# wait for that of dpkg, but nothing waits for those of the lists and of the downloads.
apt_get() {
    local said deadline=$((SECONDS + 600))
    until said=$(as_root env LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get -q -o DPkg::Lock::Timeout=600 "$@" 2>&1); do
        echo "$said" >&2
        [[ $said == *'Could not get lock'* ]] && ((SECONDS < deadline)) || return 1
        sleep 5
    done
    echo "$said"
}

# The unit files of systemd, if it runs here. The arguments are those of `systemctl list-unit-files`.
unit_files() {
    [[ ! -d /run/systemd/system ]] || systemctl list-unit-files --no-legend "$@" | cut -d ' ' -f 1 | sort
}

# Installs packages without starting their services, now or at the next boot: the tests start the
# programs themselves, on ports that are free, and a service would hold the usual ones. It removes
# no package, and leaves the units that were there before as they are.
#
# Callers may test its status, which turns `errexit` off in it, so each command's status is checked.
# The body is a subshell, so that its trap takes the ban on starting back whatever happens.
install_packages() (
    fail() {
        echo "Debian's packages $* could not be installed." >&2
        echo "Install them as root, and try again: apt-get install --no-install-recommends $*" >&2
        exit 1
    }
    command -v apt-get >/dev/null || {
        echo "There is no apt-get. Install what Debian calls $*, and try again." >&2
        exit 1
    }
    policy=/usr/sbin/policy-rc.d
    if [[ ! -e $policy ]]; then
        printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null || fail "$@"
        trap 'as_root rm -f "$policy"' EXIT
        as_root chmod 755 "$policy" || fail "$@"
    fi
    units=$(unit_files) || fail "$@"
    # One source that is out of order fails the update, and the others may have what is needed.
    apt_get update || true
    status=0
    apt_get install -y --no-install-recommends --no-remove --no-upgrade "$@" || status=$?
    for unit in $(unit_files --state=enabled | comm -23 - <(echo "$units")); do
        as_root systemctl disable -q "$unit" || status=$?
    done
    ((status == 0)) || fail "$@"
)

# unpack_from_testing PACKAGE FOLDER: the newest version that Debian has of a program that needs nothing else of its
# suite. It comes from the machine's own mirror, with lists of its own, so the machine's packages stay as they are.
unpack_from_testing() (
    work=$(mktemp -d)
    trap 'rm -r "$work"' EXIT
    mkdir -p "$work/lists/partial" "$2"
    # shellcheck disable=SC2016 # a format of apt
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror testing main" >"$work/sources.list"
    apt=(apt-get -q -o "Dir::Etc::SourceList=$work/sources.list" -o Dir::Etc::SourceParts=-)
    apt+=(-o "Dir::State::Lists=$work/lists" -o "Dir::Cache=$work" -o Acquire::Languages=none)
    "${apt[@]}" update && (cd "$work" && "${apt[@]}" download "$1/testing") && dpkg-deb --extract "$work"/*.deb "$2"
)
