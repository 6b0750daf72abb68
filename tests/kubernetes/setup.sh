# shellcheck shell=bash
# What the Kubernetes stages and benchmarks share. To be sourced, in the project's root.

export ROLLCALL_K8S_DIR=${ROLLCALL_K8S_DIR:-/var/tmp/rollcall-cluster}
export PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1 PYTHONPATH=$PWD/tests/kubernetes
export PATH=$PATH:/usr/sbin:/sbin
cluster=$PWD/tests/kubernetes/cluster.sh
venv=$PWD/target/venv

# not_installed STAGE PROGRAM...: prints what is missing of these and of the control plane, if anything.
not_installed() {
    local stage=$1 program missing=()
    for program in target/conda/control-plane/bin/{kube-apiserver,kube-controller-manager,kubectl,etcd} \
        target/conda/helm/bin/helm ip openssl setpriv "${@:2}"; do
        command -v "$program" >/dev/null || missing+=("${program##*/}")
    done
    "$venv/bin/python" -c 'import yaml' 2>/dev/null || missing+=(PyYAML)
    ((${#missing[@]} == 0)) || echo "NOT INSTALLED: ${missing[*]}; run tests/install.sh $stage"
}

# obstacle [STAGE PROGRAM...]: prints why a cluster with nodes cannot run here, if it cannot.
obstacle() {
    local stage=${1:-agents} reason
    if ! reason=$("$cluster" check "$stage" 2>&1); then
        echo "NOT TESTED: Kubernetes ${reason#cluster: }"
    elif ! grep -qsxF "$(sed -n 's/^KUBERNETES=//p' "$cluster")" "$ROLLCALL_K8S_DIR/tools/done"; then
        echo "NOT INSTALLED: the programs of Kubernetes' nodes; run tests/install.sh $stage"
    else
        not_installed "$stage" target/conda/control-plane/bin/kube-scheduler nft iptables jq "${@:2}"
    fi
}

# skip_for REASON: ends the stage as skipped, unless REASON is empty.
skip_for() {
    [[ $1 ]] || return 0
    echo "$1"
    exit 77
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
