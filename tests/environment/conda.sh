# shellcheck shell=bash
# Installs conda-forge's packages for tests: programs that Debian lacks. To be sourced.

# Names the client for conda-forge that this machine has; fails if there is none.
conda_tool() { command -v micromamba || command -v mamba || command -v conda; }

# conda_has PREFIX PACKAGE...: whether conda_install has made PREFIX from this list.
conda_has() { [[ -f $1/.installed && $(<"$1/.installed") == "${*:2}" ]]; }

# conda_install PREFIX PACKAGE...
#
# Makes PREFIX an environment with exactly these packages (`name` or `name=version`), whose programs
# are then in PREFIX/bin. Does nothing if it was made from the same list before. On failure, the
# last line of the output is the reason.
conda_install() {
    if (($# < 2)); then
        echo "usage: conda_install PREFIX PACKAGE..." >&2
        return 2
    fi
    local prefix=$1 tool
    shift
    [[ $prefix == /* ]] || prefix=$PWD/$prefix
    if conda_has "$prefix" "$@"; then
        return 0
    fi
    if ! tool=$(conda_tool); then
        echo "cannot install $* from conda-forge: none of micromamba, mamba and conda is on PATH" >&2
        return 1
    fi
    # Only an environment is replaced, never a directory that holds something else.
    if [[ -d $prefix/conda-meta ]]; then
        rm -rf "$prefix"
    elif [[ -e $prefix ]] && ! rmdir "$prefix" 2>/dev/null; then
        echo "cannot install $* into $prefix: it exists and is not a conda environment" >&2
        return 1
    fi
    mkdir -p "$(dirname "$prefix")" || return
    if ! "$tool" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$@"; then
        echo "cannot install $* from conda-forge: $tool failed" >&2
        return 1
    fi
    echo "$*" >"$prefix/.installed"
}
