#!/usr/bin/env bash
# Makes what compose.yml needs in `credentials` beside this file, or in FOLDER: a certificate
# authority, certificates for rollcall and Prometheus, and an admin token. Needs openssl.
#
#   deploy/compose/credentials.sh [FOLDER]
#
# Run it again to renew the certificates, which last 90 days; the authority and the token stay.
set -euo pipefail

folder=${1:-$(dirname "${BASH_SOURCE[0]}")/credentials}
mkdir -p "$folder"
# Only you can enter the folder. Each container is given one folder below it, and reads that as a
# user of its own.
chmod 700 "$folder"
cd "$folder"
umask 022
mkdir -p rollcall prometheus

# Runs openssl, and shows what it says only if it fails.
quietly() {
    local said
    said=$(openssl "$@" 2>&1) || { echo "$said" >&2; return 1; }
}

new_key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)

# issue NAME USAGE ALTERNATIVE_NAMES
issue() {
    quietly req "${new_key[@]}" -subj "/CN=$1" -keyout next.key -out next.csr
    printf 'extendedKeyUsage=%s\nsubjectAltName=%s\nauthorityKeyIdentifier=keyid\n' "$2" "$3" >next.ext
    quietly x509 -req -in next.csr -extfile next.ext -CA ca.pem -CAkey ca.key -CAcreateserial \
        -days 90 -out next.pem
    chmod 644 next.key
    mv next.key "$1/key.pem"
    mv next.pem "$1/cert.pem"
    cp ca.pem "$1/ca.pem"
    rm next.csr next.ext
}

[[ -e ca.pem ]] || quietly req -x509 "${new_key[@]}" -subj /CN=rollcall-compose-ca -days 3650 \
    -addext keyUsage=critical,keyCertSign -keyout ca.key -out ca.pem
[[ -s rollcall/admin.token ]] || openssl rand -hex 32 >rollcall/admin.token
issue rollcall serverAuth DNS:rollcall,DNS:localhost,IP:127.0.0.1
issue prometheus clientAuth DNS:prometheus

echo "export CONSUL_HTTP_ADDR=https://127.0.0.1:8500"
printf 'export CONSUL_CACERT=%q\n' "$PWD/ca.pem"
printf 'export CONSUL_HTTP_TOKEN_FILE=%q\n' "$PWD/rollcall/admin.token"
