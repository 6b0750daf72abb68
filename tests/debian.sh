# shellcheck shell=bash
# Installs Debian's packages for tests and benchmarks. To be sourced.

as_root() {
    if ((EUID == 0)); then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        echo "$0: needs root (or sudo) once, to run: $*" >&2
        return 1
    fi
}

# Reads lines of a program and its package, and names the packages whose programs are missing.
packages_of_missing() {
    local program package
    while read -r program package; do
        PATH=$PATH:/usr/sbin:/usr/local/go/bin command -v "$program" >/dev/null || echo "$package"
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

# Installs packages without starting their services, now or at the next boot: the tests start the
# programs themselves, on ports that are free, and a service would hold the usual ones. The body is
# a subshell, so that its trap takes the ban on starting back whatever happens.
install_packages() (
    policy=/usr/sbin/policy-rc.d
    if [[ ! -e $policy ]]; then
        trap 'as_root rm -f "$policy"' EXIT
        printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" >/dev/null
        as_root chmod 755 "$policy"
    fi
    apt_get update
    apt_get install -y --no-install-recommends "$@"
    if [[ -d /run/systemd/system ]]; then
        for package in "$@"; do
            # The units that differ in name from their package.
            case $package in
                nginx-light) unit=nginx ;;
                etcd-server) unit=etcd ;;
                mariadb-server) unit=mariadb ;;
                *) unit=$package ;;
            esac
            as_root systemctl disable -q "$unit" 2>/dev/null || true
        done
    fi
)
