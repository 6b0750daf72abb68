#!/usr/bin/env bash
# Tests the web page in Chromium, with and without JavaScript, in a network namespace of its own where
# the machine allows one. `tests/install.sh browser` installs what it needs.
#
#   tests/browser/run.sh BINARY [TEST...]             the tests, or some: WithoutScript
#   tests/browser/run.sh BINARY --screenshots FOLDER  pictures of every view instead
set -euo pipefail

if [[ ! -x ${1-} ]]; then
    echo "usage: $0 BINARY [TEST... | --screenshots FOLDER]" >&2
    exit 2
fi

root=$(readlink -f "$(dirname "${BASH_SOURCE[0]}")/../..")
venv=$root/target/venv

if ! command -v chromium >/dev/null || [[ ! -x $venv/bin/playwright ]]; then
    echo "NOT INSTALLED: Chromium and Playwright, which \`tests/install.sh browser\` gets"
    exit 77
fi

ROLLCALL_BIN=$(readlink -f "$1")
export ROLLCALL_BIN PYTHONDONTWRITEBYTECODE=1
shift
if [[ ${1-} == --screenshots ]]; then
    command=("$venv/bin/python" "$root/tests/browser/screenshots.py" "${@:2}")
else
    # Before Python 3.12, unittest succeeds if nothing matches.
    for name; do
        grep -qF "$name" "$root"/tests/browser/test_*.py || { echo "$0: there is no test $name" >&2 && exit 2; }
    done
    command=("$venv/bin/python" -m unittest discover --verbose --start-directory "$root/tests/browser" "${@/#/-k}")
fi
if "$root/tests/netns.sh" true; then
    command=("$root/tests/netns.sh" "${command[@]}")
fi
exec "${command[@]}"
