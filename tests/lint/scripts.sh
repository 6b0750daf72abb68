#!/usr/bin/env bash
# Checks shell files with shellcheck, Python files with ruff, and Python files that are not tests
# with mypy, as well as tests/harness. `tests/install.sh scripts` installs the three. Runs from anywhere.
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/../.."

# Files that are older than these checks. Any other file is covered without being listed.
exempt=(
    alerts/check.sh
    benches/run.sh
    dashboards/check.py
    deploy/demo/run.sh
    tests/compat/check-fixture.py
    tests/compat/check-later-fixture.py
    tests/compat/common.py
    tests/compat/release_9902d709.py
    tests/compat/rust-shapes.py
    tests/compat/surface.py
    tests/cost.sh
    tests/debian.sh
    tests/image.sh
    tests/live/clients/consul
    tests/live/clients/pyconsul/conftest.py
    tests/live/clients/pyconsul/round.py
    tests/live/health.py
    tests/mutants.sh
    tests/powercut.sh
    tests/unit.sh
)

venv=target/venv
shellcheck=target/conda/shellcheck/bin/shellcheck
for program in "$shellcheck" "$venv"/bin/{ruff,mypy}; do
    [[ -x $program ]] || {
        echo "NOT INSTALLED: ${program##*/}, which \`tests/install.sh scripts\` gets"
        exit 77
    }
done

# Prints `shell`, `python` or nothing, by a file's extension or else its first line.
language_of() {
    local first=
    case ${1##*/} in
        *.sh | *.bash) echo shell ;;
        *.py) echo python ;;
        *.*) ;;
        *)
            read -r first <"$1" || true
            if [[ $first =~ ^#!.*[/\ ](ba|da)?sh(\ |$) ]]; then
                echo shell
            elif [[ $first =~ ^#!.*python ]]; then
                echo python
            fi
            ;;
    esac
}

shell=() python=() typed=()
while IFS= read -r -d '' file; do
    [[ " ${exempt[*]} " != *" $file "* ]] || continue
    case $(language_of "$file") in
        shell) shell+=("$file") ;;
        python)
            python+=("$file")
            [[ /$file == */tests/* || /$file == */test_* ]] || typed+=("$file")
            ;;
    esac
done < <(find . \( -name .git -o -name node_modules -o -path ./target -o -path ./rollcall-data \) \
    -prune -o -type f ! -name '*.rs' -printf '%P\0' | sort -z)

status=0
if ((${#shell[@]})); then
    "$shellcheck" --external-sources "${shell[@]}" || status=1
fi
if ((${#python[@]})); then
    "$venv/bin/ruff" check --quiet --no-cache "${python[@]}" || status=1
fi
# One at a time: scripts in different folders may have the same name. Benchmarks
# import the modules of tests, whose own errors are not reported.
for file in "${typed[@]}"; do
    modules=tests/kubernetes
    [[ $file != benches/cluster.py ]] || modules=tests/cluster
    [[ $file != release/* ]] || modules+=:benches
    MYPYPATH=$modules "$venv/bin/mypy" --strict --follow-imports silent --no-error-summary \
        --cache-dir target/mypy "$file" || status=1
done
"$venv/bin/mypy" --strict --no-error-summary --cache-dir target/mypy tests/harness || status=1
echo "shellcheck: ${#shell[@]} files, ruff: ${#python[@]}, mypy: ${#typed[@]}"
exit "$status"
