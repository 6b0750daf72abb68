#!/usr/bin/env bash
# Registers instances with HTTP, TCP and gRPC checks, and compares what their targets saw with what
# a real Prometheus has. It runs in a network namespace of its own.
#
#   tests/probes/run.sh BINARY [-k PATTERN]
#
# `tests/install.sh probes` installs what it needs.
set -euo pipefail

if [[ ! -f ${1-} || ! -x $1 ]]; then
    echo "usage: $0 BINARY [-k PATTERN]" >&2
    exit 2
fi
ROLLCALL_BIN=$(readlink -f "$1")
shift
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

export ROLLCALL_BIN PATH=$PATH:/usr/sbin PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$PWD/tests/manual

python=target/venv/bin/python
for program in "$python" prometheus nft curl; do
    command -v "$program" >/dev/null || {
        echo "NOT INSTALLED: $program, which \`tests/install.sh probes\` gets"
        exit 77
    }
done

exec tests/netns.sh --strict "$python" tests/probes/test_registered.py "$@"
