# shellcheck shell=bash
# What the Kubernetes stage and benchmark share. To be sourced, in the project's root.

# shellcheck source=/dev/null
source tests/debian.sh
# shellcheck source=/dev/null
source tests/conda.sh

export ROLLCALL_K8S_DIR=${ROLLCALL_K8S_DIR:-/var/tmp/rollcall-cluster}
export PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 PYTHONPATH=$PWD/tests/kubernetes
export PATH=$PATH:/usr/sbin
cluster=$PWD/tests/kubernetes/cluster.sh
venv=$PWD/target/kubernetes/venv

# obstacle: prints why the cluster cannot run here, if it cannot.
obstacle() {
    local reason
    if ! reason=$("$cluster" check 2>&1); then
        echo "NOT TESTED: Kubernetes ${reason#cluster: }"
    elif [[ ! -e $ROLLCALL_K8S_DIR/tools/done || ! -x target/conda/prometheus/bin/prometheus ]]; then
        conda_tool >/dev/null || echo "NOT INSTALLED: Kubernetes needs micromamba, mamba or conda"
    fi
}

# install_tools: the cluster, Prometheus, Python's packages, and the Debian packages on standard
# input, as for packages_of_missing.
install_tools() {
    local packages
    mapfile -t packages < <(
        packages_of_missing
        python3 -c 'import ensurepip, venv' 2>/dev/null || echo python3-venv
    )
    ((${#packages[@]} == 0)) || install_packages "${packages[@]}"
    "$cluster" install
    # Debian's Prometheus is built without the discovery of Kubernetes. The list is the one of
    # tests/live/clients/install.sh, as another would replace the environment.
    conda_install target/conda/prometheus 'prometheus>=2.34'
    if ! "$venv/bin/python" -c 'import yaml' 2>/dev/null; then
        python3 -m venv --clear "$venv"
        "$venv/bin/python" -m pip install -q --disable-pip-version-check 'PyYAML>=6'
    fi
}

# in_cluster NODES BINARY WORK SCRIPT ARG...: starts a cluster that has BINARY as the image
# localhost/rollcall:test, runs the Python SCRIPT on its network, and ends the cluster. WORK is
# emptied first, and has the logs afterwards. In place of BINARY, it takes an image as a .tar.
in_cluster() {
    local nodes=$1 binary=$2 library
    work=$3
    shift 3

    exec 9>"$ROLLCALL_K8S_DIR/lock"
    flock --nonblock 9 || { echo "waiting for another user of $ROLLCALL_K8S_DIR"; flock 9; }
    trap end_cluster EXIT
    trap 'exit 130' INT TERM
    "$cluster" down

    rm -rf "$work"
    mkdir -p "$work"
    if [[ $binary == *.tar ]]; then
        cp "$binary" "$work/image.tar"
    else
        # The Dockerfile's image, and the libraries of a binary that is not static.
        install -d -m 0755 "$work/root"
        install -m 0755 "$binary" "$work/root/rollcall"
        install -d -m 0700 -o 65532 -g 65532 "$work/root/data"
        for library in $(ldd "$binary" 2>/dev/null | grep -o '/[^ ]*'); do
            install -D "$library" "$work/root$library"
        done
        "$cluster" image localhost/rollcall:test "$work/root" "$work/image.tar" /rollcall
        rm -r "$work/root"
    fi

    "$cluster" up "$nodes" 9>&-
    "$cluster" load "$work/image.tar"
    rm "$work/image.tar"
    WORK=$work "$cluster" exec "$venv/bin/python" "$@" 9>&-
}

end_cluster() {
    local node
    for node in "$ROLLCALL_K8S_DIR"/run/node?; do
        find "$node/log/pods" -path '*/rollcall/*.log' -exec cat {} + >"$work/agent-${node##*/}.log" 2>/dev/null || true
    done
    cp -r "$ROLLCALL_K8S_DIR/run/log" "$work/cluster" 2>/dev/null || true
    [[ ${KEEP_CLUSTER:-} ]] || "$cluster" down
}
