#!/usr/bin/env bash
# Tests the web page in Chromium, with and without JavaScript. Installs what it needs, and runs in a
# network namespace of its own where the machine allows one.
#
#   tests/browser/run.sh BINARY [TEST...]             the tests, or some: WithoutScript
#   tests/browser/run.sh BINARY --screenshots FOLDER  pictures of every view instead
#   tests/browser/run.sh --install                    only install what is needed
set -euo pipefail

if [[ ${1-} != --install && ! -x ${1-} ]]; then
    echo "usage: $0 BINARY [TEST... | --screenshots FOLDER] | --install" >&2
    exit 2
fi

root=$(readlink -f "$(dirname "${BASH_SOURCE[0]}")/../..")
venv=$root/target/browser-venv

# shellcheck source=tests/debian.sh
source "$root/tests/debian.sh"

mapfile -t packages < <(
    printf '%s\n' 'chromium chromium' 'openssl openssl' 'ip iproute2' | packages_of_missing
    python3 -c 'import ensurepip, venv' 2>/dev/null || echo python3-venv
)
if ((${#packages[@]})); then
    install_packages "${packages[@]}"
fi
if ! "$venv/bin/python" -c 'import playwright' 2>/dev/null; then
    rm -rf "$venv"
    python3 -m venv "$venv"
    "$venv/bin/python" -m pip install -q 'playwright>=1.50'
fi
[[ $1 != --install ]] || exit 0

ROLLCALL_BIN=$(readlink -f "$1")
export ROLLCALL_BIN PYTHONDONTWRITEBYTECODE=1
shift
if [[ ${1-} == --screenshots ]]; then
    command=("$venv/bin/python" "$root/tests/browser/screenshots.py" "${@:2}")
else
    command=("$venv/bin/python" -m unittest discover --verbose --start-directory "$root/tests/browser" "${@/#/-k}")
fi
if "$root/tests/netns.sh" true; then
    command=("$root/tests/netns.sh" "${command[@]}")
fi
exec "${command[@]}"
