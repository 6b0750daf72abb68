#!/usr/bin/env bash
# Installs what stages of tests/run.sh need, from Debian, PyPI, npm, Go's module proxy and conda-forge.
# What is there already is left alone. Goes on after a failure.
#
#   tests/install.sh STAGE...
#   tests/install.sh --compiler  only what the build needs

# shellcheck disable=SC2317 # called through `step`
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tests/conda.sh
source tests/conda.sh
# shellcheck source=tests/debian.sh
source tests/debian.sh

stages=" $* "
venv=target/live-venv
clients=target/live-clients

# Whether one of these stages is to run.
for_stage() {
    local stage
    for stage; do
        [[ $stages != *" $stage "* ]] || return 0
    done
    return 1
}

# Programs with their Debian packages.
programs() {
    cat <<'END'
nginx nginx-light
redis-server redis-server
etcd etcd-server
etcdctl etcd-client
gunicorn gunicorn
tinyproxy tinyproxy-bin
mariadbd mariadb-server
mariadb mariadb-client
prometheus prometheus
promtool prometheus
prometheus-alertmanager prometheus-alertmanager
amtool prometheus-alertmanager
prometheus-blackbox-exporter prometheus-blackbox-exporter
python3 python3
dig bind9-dnsutils
curl curl
faketime faketime
haproxy haproxy
jq jq
script bsdutils
shellcheck shellcheck
openssl openssl
node nodejs
npm npm
go golang-go
setpriv util-linux
unshare util-linux
ip iproute2
nft nftables
strace strace
mkfs.ext4 e2fsprogs
END
    ! for_stage manual || echo 'git git'
    ! for_stage browser || echo 'chromium chromium'
    ! for_stage systemd package || printf '%s\n' 'systemd-analyze systemd' 'systemd-nspawn systemd-container'
    ! for_stage image package || printf '%s\n' 'buildah buildah' 'musl-gcc musl-tools' 'readelf binutils'
    ! for_stage package || printf '%s\n' 'dh debhelper' 'make make' 'valgrind valgrind'
    ! for_stage cargo-install || echo 'git git'
    ! for_stage cost || echo 'valgrind valgrind'
}

debian() {
    local packages
    mapfile -t packages < <(
        programs | packages_of_missing | sort -u
        # Debian keeps the part of Python that makes environments in a package of its own.
        python3 -c 'import ensurepip, venv' 2>/dev/null || echo python3-venv
        ! for_stage package || /usr/bin/python3 -c 'import yaml' 2>/dev/null || echo python3-yaml
    )
    ((${#packages[@]} == 0)) || install_packages "${packages[@]}"
}

component() { cargo "${1/rustfmt/fmt}" --version >/dev/null 2>&1 || rustup component add "$1"; }

musl_target() {
    local target
    target=$(uname -m)-unknown-linux-musl
    [[ -d $(rustc --print sysroot)/lib/rustlib/$target ]] || rustup target add "$target"
}

python_with_grpc() {
    "$venv/bin/python" -c 'import grpc, grpc_health, opentelemetry.proto' 2>/dev/null || {
        python3 -m venv --clear "$venv" &&
            "$venv/bin/python" -m pip install -q 'grpcio>=1.60' 'grpcio-health-checking>=1.60' opentelemetry-proto
    }
}

# The servers of tests/live/applications.py.
python_servers() {
    "$venv/bin/python" -c 'import flask, oauthlib, websockets.sync.server' 2>/dev/null ||
        "$venv/bin/python" -m pip install -q 'flask>=3,<4' 'oauthlib>=3.2,<4' 'websockets>=15,<17'
}

manual_python() {
    local venv=target/manual-venv
    "$venv/bin/python" -c 'import markdown_it, yaml' 2>/dev/null || {
        python3 -m venv --clear "$venv" &&
            "$venv/bin/python" -m pip install -q 'markdown-it-py>=3,<5' 'PyYAML>=6,<7'
    }
}

# from_conda PACKAGE [VERSIONS]
from_conda() { conda_install "target/conda/$1" "$1${2-}" || echo "NOT INSTALLED: $1, from conda-forge"; }

# step COMMAND...: 77 is a skip, which the command has explained.
failed=0
step() {
    local status=0
    echo "--- [$SECONDS s] $*"
    "$@" || status=$?
    if ((status != 0 && status != 77)); then
        echo "exit status $status: $*"
        failed=1
    fi
}

command -v cc >/dev/null || install_packages gcc libc6-dev
[[ ${1-} != --compiler ]] || exit 0

step debian
! for_stage format || step component rustfmt
! for_stage clippy || step component clippy
! for_stage scripts || step tests/lint.sh --install
! for_stage scripts || step from_conda actionlint
! for_stage deny || step tests/deny.sh --install
! for_stage integration || step from_conda grpcurl
! for_stage consul manual || step from_conda consul
! for_stage messages || step from_conda ntfy
if for_stage manual; then
    step manual_python
    step from_conda kubernetes-helm
    # As in tests/kubernetes/setup.sh: another list would replace the environment.
    step from_conda prometheus '>=2.34'
fi
if for_stage live etcd consul; then
    step python_with_grpc
    step python_servers
    step tests/live/clients/install.sh "$clients" "$venv/bin/python"
fi
! for_stage browser || step tests/browser/run.sh --install
! for_stage kubernetes hub hub-scenes package || step tests/kubernetes/run.sh --install
if for_stage package; then
    step from_conda kubernetes-helm
    [[ ${PACKAGE_BINARY-} ]] || step musl_target
    [[ ${PACKAGE_BINARY-} ]] || step release/train.sh --install
fi
exit "$failed"
