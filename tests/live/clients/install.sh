#!/usr/bin/env bash
# Gets a Consul client that the live tests run, at the version that is written down, into
# target/live-clients/CLIENT. One that is up to date is left alone. Called by tests/install.sh.
#
#   install.sh python | node | go | grpc_go
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../../.." && pwd)
client=$1
folder=$root/target/live-clients/$client
# The files go.sum have every hash.
export PATH=$root/target/conda/go/bin:$PATH GOSUMDB=off GOTOOLCHAIN=local CGO_ENABLED=0
unset GOROOT

# Its source, because its tests are only there.
get_python() {
    "$root/target/venv/bin/python" -m pip download --quiet --disable-pip-version-check --no-deps \
        --no-binary py-consul --constraint "$root/tests/environment/constraints.txt" py-consul
    tar -xzf py_consul-*.tar.gz --strip-components=1
}

get_node() {
    cp "$here"/node/* .
    npm ci --no-audit --no-fund --ignore-scripts
}

# The client's own tests wait for the certificates of Consul's service mesh, and for two seconds,
# each time they start a server: their way of starting one is made to do without.
get_go() {
    cp "$here"/go/* .
    go mod download
    cp -r "$(go list -m -f '{{.Dir}}' github.com/hashicorp/consul/sdk)" sdk
    chmod -R u+w sdk
    sed -i -e '/WaitForActiveCARoot(t testing.TB) {/s/$/ return/' \
        -e '/waitForAPI() error {/,/^}/ {
            s/retry.TwoSeconds()/\&retry.Timer{Timeout: 30 * time.Second, Wait: 25 * time.Millisecond}/
            s/failed = false/return nil/
        }' sdk/testutil/server.go
    go mod edit -replace github.com/hashicorp/consul/sdk=./sdk
    local api=github.com/hashicorp/consul/api
    go build -o client .
    go test -c -vet=off -o api.test $api
    go test -c -vet=off -o watch.test $api/watch
}

# No client, but a target: our health server on the grpc-go library.
get_grpc_go() {
    cd "$root/tests/live/grpc-go"
    go build -buildvcs=false -o "$folder/server" .
}

case $client in
    python) inputs=("$root/tests/environment/constraints.txt") ;;
    grpc_go) inputs=("$root"/tests/live/grpc-go/*) ;;
    *) inputs=("$here/$client"/*) ;;
esac
wanted=$(cat "$here/install.sh" "${inputs[@]}" | sha256sum)
[[ $(cat "$folder/.installed" 2>/dev/null) != "$wanted" ]] || exit 0
rm -rf "$folder"
mkdir -p "$folder"
cd "$folder"
"get_$client"
echo "$wanted" >"$folder/.installed"
