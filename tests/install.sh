#!/usr/bin/env bash
# Installs what stages of tests/run.sh need, from Debian, conda-forge, PyPI, npm and Go's module proxy.
# It removes nothing, and only Debian's packages, Rust's components and the nodes of Kubernetes go
# outside target/. It stops at the first failure, and says what to do.
#
#   tests/install.sh NAME...         for these pieces or stages, or for the `build`
#   tests/install.sh --list NAME...  only name what they need
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/.."
# shellcheck source=tests/environment/conda.sh
source tests/environment/conda.sh
# shellcheck source=tests/debian.sh
source tests/debian.sh

venv=target/venv
kubernetes=$(sed -n 's/^KUBERNETES=//p' tests/kubernetes/cluster.sh)

# needs STAGE: a plain word is a program from Debian; any other begins with its source.
needs() {
    local network='ip unshare setpriv' monitoring='prometheus promtool prometheus-alertmanager amtool'
    local grpc='pypi:grpcio pypi:grpcio-health-checking'
    case $1 in
        build) echo cc jq ;;
        format) echo rust:rustfmt ;;
        clippy) echo cc rust:clippy ;;
        docs) echo cc rust:rustc ;;
        scripts) echo conda:{shellcheck,actionlint} pypi:{ruff,mypy,types-PyYAML} ;;
        deny) echo python3 conda:cargo-deny ;;
        mutants) echo git patch ;;
        runner) echo python3 git ;;
        rules | rules-long) echo promtool amtool ;;
        rules-mixed) echo promtool python3 git ;;
        rules-newest) echo amtool script:newest_promtool ;;
        dashboards) echo python3 promtool ;;
        unit | worlds) echo "$network" openssl ;;
        integration | full-size | timed) echo "$network" nft openssl curl haproxy script conda:grpcurl ;;
        control-plane)
            echo "$network" openssl conda:{control-plane,helm} pypi:PyYAML
            ;;
        routes) echo "$(needs control-plane)" prometheus-alertmanager ;;
        agents | hub | hub-workloads | hub-reports | hub-nodes | hub-spanning | upgrade-hub)
            echo "$(needs control-plane)" git jq nft iptables "$monitoring" conda:prometheus script:nodes
            ;;
        drill | drill-smoke) echo "$network $monitoring" python3 etcd faketime redis-server nginx nft ;;
        verdicts) echo "$network" python3 prometheus etcd ;;
        templates) echo "$network" python3 prometheus-alertmanager ;;
        messages) echo "$network" python3 openssl conda:ntfy ;;
        probes) echo "$network $grpc" prometheus nft curl ;;
        live-smoke) echo "$network $monitoring $grpc" nginx redis-server etcd etcdctl dig prometheus-blackbox-exporter ;;
        live)
            echo "$(needs live-smoke)" curl gunicorn mariadbd mariadb tinyproxy client:grpc_go
            echo pypi:{opentelemetry-proto,flask,oauthlib,websockets}
            ;;
        etcd-smoke | etcd-unit | catalog) echo "$network" etcd etcdctl ;;
        etcd) echo "$(needs etcd-smoke)" dig ;;
        consul-smoke) echo "$network" nft conda:consul pypi:{py-consul,aiohttp} ;;
        consul)
            echo "$(needs consul-smoke) $(needs etcd)" curl node npm conda:{prometheus,grpcurl}
            echo pypi:{packaging,pytest,pytest-asyncio,pytest-xdist} client:{python,node,go}
            ;;
        cluster | upgrade-cluster) echo "$network" git python3 etcd etcdctl prometheus-alertmanager nft ;;
        browser | browser-smoke) echo "$network" chromium openssl pypi:playwright ;;
        manual | manual-smoke)
            echo "$network $monitoring" git nginx openssl dig curl
            echo conda:{consul,helm,prometheus} pypi:{markdown-it-py,PyYAML}
            ;;
        demo) echo "$network $monitoring" curl nginx redis-server ;;
        crash-smoke) echo "$network" strace ;;
        crash) echo "$(needs crash-smoke)" python3 mkfs.ext4 ;;
        faults) needs crash && needs cluster ;;
        compat) echo "$network" python3 etcd faketime openssl ;;
        systemd) echo systemd-analyze systemd-nspawn curl openssl python3 ;;
        image) echo "$network" cc buildah musl-gcc readelf curl script:musl ;;
        release-files) echo "$(needs image) $(needs systemd) $(needs agents)" dh make valgrind dig dnsmasq ;;
        cost) echo cc musl-gcc nginx valgrind strace script:musl ;;
        install) echo "$network" cc git ;;
        *) echo "$0: there is no piece or stage $1; see tests/run.sh --list" >&2 && return 2 ;;
    esac
}

# The package of a program.
debian_package() {
    case $1 in
        amtool) echo prometheus-alertmanager ;;
        cc) echo gcc libc6-dev ;;
        dh) echo debhelper ;;
        dig) echo bind9-dnsutils ;;
        dnsmasq) echo dnsmasq-base ;;
        etcd) echo etcd-server ;;
        etcdctl) echo etcd-client ;;
        ip) echo iproute2 ;;
        mariadb) echo mariadb-client ;;
        mariadbd) echo mariadb-server ;;
        mkfs.ext4) echo e2fsprogs ;;
        musl-gcc) echo musl-tools ;;
        nft) echo nftables ;;
        nginx) echo nginx-light ;;
        node) echo nodejs ;;
        promtool) echo prometheus ;;
        readelf) echo binutils ;;
        script) echo bsdutils ;;
        setpriv | unshare) echo util-linux ;;
        systemd-analyze) echo systemd ;;
        systemd-nspawn) echo systemd-container ;;
        tinyproxy) echo tinyproxy-bin ;;
        *) echo "$1" ;;
    esac
}

# The packages of each environment in target/conda.
declare -A conda_packages=(
    [actionlint]='actionlint=1.7.12'
    [cargo-deny]='cargo-deny=0.19.0'
    [consul]='consul=1.7.3'
    [control-plane]="kubernetes-server=$kubernetes kubernetes-client=$kubernetes etcd=3.4.16"
    # Debian 12's Go cannot read the go.mod of the clients.
    [go]='go-nocgo=1.26.3'
    [grpcurl]='grpcurl=1.9.3'
    [helm]='kubernetes-helm=4.2.0'
    [ntfy]='ntfy=2.21.0'
    # Debian's Prometheus is built without discovery by Consul and Kubernetes.
    [prometheus]='prometheus=2.34.0'
    [shellcheck]='shellcheck=0.9.0'
)

fail() {
    echo "$0: $*" >&2
    exit 1
}

# The stages of a piece, or else the name itself.
stages_of() { tests/stages.sh --list | awk -v name="$1" '$1 == name { print $3; n++ } END { if (!n) print name }'; }

# What is needed from a source, without its prefix.
needed_from() { sed -n "s/^$1://p" <<<"$needed"; }

from_debian() {
    local program packages=()
    while read -r program; do
        [[ -z $program || $program == *:* ]] || PATH=$PATH:/usr/sbin command -v "$program" >/dev/null ||
            read -ra packages <<<"${packages[*]} $(debian_package "$program")"
    done <<<"$needed"
    # Debian keeps the part of Python that makes environments in a package of its own.
    if [[ $(needed_from pypi) && ! -x $venv/bin/pip ]] && ! python3 -c 'import ensurepip, venv' 2>/dev/null; then
        packages+=(python3-venv)
    fi
    ((${#packages[@]})) || return 0
    mapfile -t packages < <(printf '%s\n' "${packages[@]}" | sort -u)
    install_packages "${packages[@]}"
}

# The lints change with each release of Rust, so they have a toolchain of their own.
from_rustup() {
    local version component
    version=$(tests/stages.sh --lint-toolchain)
    [[ $(needed_from rust) ]] || return 0
    command -v rustup >/dev/null || fail "The lints need Rust $version from rustup. Install rustup, and try again."
    rustup toolchain list | grep "^$version-" >/dev/null ||
        rustup toolchain install --profile minimal --no-self-update "$version" ||
        fail "Rust $version could not be installed. Check the network, and try again."
    for component in $(needed_from rust); do
        rustup component list --installed --toolchain "$version" | grep "^$component-" >/dev/null ||
            rustup component add --toolchain "$version" "$component" ||
            fail "Rust's $component could not be installed. Check the network, and try again."
    done
}

# Without a client for conda-forge, the tests that need its programs are skipped.
from_conda() {
    local name packages
    for name in $(needed_from conda); do
        read -ra packages <<<"${conda_packages[$name]}"
        if conda_has "target/conda/$name" "${packages[@]}"; then
            continue
        elif ! conda_tool >/dev/null; then
            echo "NOT INSTALLED: $name, from conda-forge; put micromamba, mamba or conda on PATH to get it"
        else
            conda_install "target/conda/$name" "${packages[@]}" ||
                fail "${packages[*]} could not be installed from conda-forge. Check the network, and try again."
        fi
    done
}

from_pypi() {
    local packages
    mapfile -t packages < <(needed_from pypi)
    ((${#packages[@]})) || return 0
    [[ -x $venv/bin/pip ]] || python3 -m venv --clear "$venv" ||
        fail "$venv could not be made. Install Python 3.11 or later with its module venv, and try again."
    "$venv/bin/python" -m pip install --quiet --disable-pip-version-check --constraint tests/environment/constraints.txt "${packages[@]}" ||
        fail "${packages[*]} could not be installed from PyPI. Check the network, or delete $venv, and try again."
}

clients() {
    local client
    for client in $(needed_from client); do
        # from_conda has named the lack of Go.
        [[ $client != *go || -x target/conda/go/bin/go ]] || continue
        tests/live/clients/install.sh "$client" ||
            fail "The test program $client could not be made. Check the network, and try again."
    done
}

musl() {
    local target
    target=$(uname -m)-unknown-linux-musl
    [[ -d $(rustc --print sysroot)/lib/rustlib/$target ]] || rustup target add "$target" ||
        fail "Rust's target for musl could not be installed. Run: rustup target add $target"
}

newest_promtool() {
    [[ -x target/debian/promtool/usr/bin/promtool ]] || unpack_from_testing promtool target/debian/promtool ||
        fail "promtool could not be fetched from Debian's suite testing. Run apt-get update, and try again."
}

# Where the machine cannot run nodes, the stage says why.
nodes() {
    tests/kubernetes/cluster.sh check 2>/dev/null && [[ -d target/conda/control-plane ]] || return 0
    tests/kubernetes/cluster.sh install ||
        fail "The nodes of Kubernetes could not be installed. Check the network, and try again."
}

only_list=
[[ ${1-} != --list ]] || { only_list=yes && shift; }
(($#)) || { sed -n '6,7s/^# \?//p' tests/install.sh >&2 && exit 2; }

needed=$(for name; do for stage in $(stages_of "$name"); do needs "$stage" || exit; done; done)
[[ $needed != *client:go* && $needed != *client:grpc_go* ]] || needed+=' conda:go'
needed=$(xargs -n 1 <<<"$needed" | sort -u)
[[ -z $only_list ]] || exec echo "$needed"

from_debian
from_rustup
from_conda
from_pypi
clients
for script in $(needed_from script); do "$script"; done
