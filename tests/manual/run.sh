#!/usr/bin/env bash
# Tests the manual: its examples, its first commands and its links. The files of tests run side by
# side, each in a network namespace of its own, as their daemons listen on the default ports.
#
#   tests/manual/run.sh BINARY [certificate | compose | examples | links | monitoring | quick_start | readme]...
#
# `tests/install.sh manual` installs what it needs.
set -euo pipefail

if [[ ! -f ${1-} || ! -x $1 ]]; then
    echo "usage: $0 BINARY [TEST...]" >&2
    exit 2
fi
binary=$(readlink -f "$1")
shift
cd "$(dirname "${BASH_SOURCE[0]}")/../.."

programs=$(mktemp -d)
trap 'rm -r "$programs"' EXIT
ln -s "$binary" "$programs/rollcall"
conda=$PWD/target/conda
export PATH=$programs:$conda/helm/bin:$conda/consul/bin:$PATH:/usr/sbin
export PYTHONDONTWRITEBYTECODE=1

python=target/venv/bin/python
for program in "$python" "$conda/prometheus/bin/prometheus" helm consul prometheus promtool \
    prometheus-alertmanager amtool nginx openssl dig curl git; do
    command -v "$program" >/dev/null || {
        echo "NOT INSTALLED: $program, which \`tests/install.sh manual\` gets"
        exit 77
    }
done
# The README calls it by the name that it has outside Debian.
ln -s "$(command -v prometheus-alertmanager)" "$programs/alertmanager"
# This one has discovery by Kubernetes, which Debian's lacks, but is too old for the shipped rules.
ln -s "$conda/prometheus/bin/prometheus" "$programs/prometheus-with-discovery"

files=(tests/manual/test_*.py)
(($# == 0)) || mapfile -t files < <(printf 'tests/manual/test_%s.py\n' "$@")
printf '%s\n' "${files[@]}" | xargs --max-procs 0 --max-args 1 tests/netns.sh --strict "$python"
