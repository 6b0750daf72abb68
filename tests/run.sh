#!/usr/bin/env bash
# Runs the stages of tests/stages.sh, after installing and building what they need. Goes on after a
# stage has failed, and ends with each stage's times and every skip. See docs/develop/testing.md.
#
#   tests/run.sh [OPTION...]           the default: every part of the product, in a few minutes
#   tests/run.sh [OPTION...] NAME...   these pieces or stages, such as `lint`, `pages` or `unit`
#   tests/run.sh [OPTION...] release   the pieces that have not passed on the present files
#
#   --list     name the pieces and their stages
#   --install  only install what they need
#   --strict   fail on any skip, as the long pieces do anyway
#   --serial   one stage at a time
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/.."

logs=target/test-logs
# For each piece, a file that names the tree on which it has last passed.
passes=target/test-passes
# The seconds after which a stage is taken to hang.
limit=2700

ci=
if [[ ${CI:-false} != false ]]; then
    ci=yes
    # A checkout that is built once has no use for these.
    export CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG:-0} CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
fi

# Git's hash of the files as they are, committed or not. Outside a repository there is none.
present_tree() (
    folder=$(mktemp -d)
    trap 'rm -r "$folder"' EXIT
    export GIT_INDEX_FILE=$folder/index
    { git read-tree HEAD && git add --all && git write-tree; } 2>/dev/null || true
)

has_passed() { [[ $tree && $(cat "$passes/$1" 2>/dev/null) == "$tree" ]]; }

# --- Which stages -------------------------------------------------------------------------

strict='' serial='' only_install='' words=()
for word; do
    case $word in
        --strict) strict=yes ;;
        --serial) serial=yes ;;
        --install) only_install=yes ;;
        --list) tests/stages.sh --list | sed -E 's/ (build|- +)  / /' && exit ;;
        -*) sed -n '5,12s/^# \?//p' tests/run.sh >&2 && exit 2 ;;
        *) words+=("$word") ;;
    esac
done
((${#words[@]})) || words=(default)

tree=$(present_tree)
declare -A piece_of=() phase_of=() stages_of=()
stages=() needs_build=
while read -r piece phase name needs _; do
    piece_of[$name]=$piece phase_of[$name]=$piece/$phase stages_of[$piece]+=" $name"
    for word in "${words[@]}"; do
        if [[ $word == "$name" || $word == "$piece" ]] || { [[ $word == release ]] && ! has_passed "$piece"; }; then
            stages+=("$name")
            [[ $needs != build ]] || needs_build=yes
            break
        fi
    done
done < <(tests/stages.sh --list)
for word in "${words[@]}"; do
    if [[ $word != release && ! -v piece_of[$word] && ! -v stages_of[$word] ]]; then
        echo "$0: there is no piece or stage $word; see $0 --list" >&2
        exit 2
    fi
done
if ((${#stages[@]} == 0)); then
    echo "Every piece has passed on these files."
    exit
fi
[[ -z $only_install ]] || exec tests/install.sh ${needs_build:+build} "${stages[@]}"

# --- Running ------------------------------------------------------------------------------

declare -A running=() began=() took=() verdict=()
ended=() skips=()

say() { printf '[%4d s] %s\n' "$SECONDS" "$*"; }

# timed NAME COMMAND...: leaves the output in NAME.log, and the CPU time in NAME.cpu.
timed() {
    local TIMEFORMAT='%U %S'
    { time "${@:2}" >"$logs/$1.log" 2>&1; } 2>"$logs/$1.cpu"
}

begin() {
    say "$1 begins"
    began[$1]=$SECONDS
    rm -f "$logs/$1.cpu"
}

# In a session of its own, which Linux gives its own share of the CPUs. `timeout` passes a signal on to
# all processes of the stage. A shell has its background jobs ignore SIGINT, and tests send it.
start() {
    begin "$1"
    timed "$1" env --default-signal setsid timeout --verbose --kill-after=30 "$limit" \
        tests/stages.sh "$1" </dev/null &
    running[$1]=$!
}

# Whether this skip fails this stage. In CI, every program can be installed.
is_fatal() { [[ $strict || ${piece_of[$1]:-default} != default || ($ci && $2 != 'NOT TESTED: '*) ]]; }

# conclude STAGE STATUS: judges a stage by its exit status and the skips in its log.
conclude() {
    local name=$1 status=$2 found skip result=ok
    mapfile -t found < <(grep -aoE 'NOT (TESTED|INSTALLED): .*' "$logs/$name.log" | sort -u)
    if ((status == 77 && ${#found[@]} == 0)); then
        found=("SKIPPED: $(tail -n 1 "$logs/$name.log")")
    fi
    ((status != 77)) || result=skipped
    ((status == 0 || status == 77)) || result=FAILED
    for skip in "${found[@]}"; do
        skips+=("$name: $skip")
        ! is_fatal "$name" "$skip" || result=FAILED
    done
    ended+=("$name")
    verdict[$name]=$result took[$name]=$((SECONDS - began[$name]))
    say "$name: $result after ${took[$name]} s"
    if [[ $result == FAILED ]]; then
        sed '/^test .* ok$/d' "$logs/$name.log" | tail -n 120 | cut -c 1-500 | sed 's/^/    | /'
    else
        sed -n 's/^test result: /    /p' "$logs/$name.log"
    fi
    [[ ! -v piece_of[$name] ]] || note_pass "${piece_of[$name]}"
}

# Notes that a piece has passed, once all its stages have on the same files. A failure withdraws the note.
note_pass() {
    local name is_whole=yes
    for name in ${stages_of[$1]}; do
        [[ ${verdict[$name]-} != FAILED ]] || rm -f "$passes/$1"
        [[ ${verdict[$name]-} == ok ]] || is_whole=
    done
    if [[ $is_whole && $tree && $(present_tree) == "$tree" ]]; then
        echo "$tree" >"$passes/$1"
    fi
}

await_all() {
    local name status
    while ((${#running[@]})); do
        sleep 0.2
        for name in "${!running[@]}"; do
            ! kill -0 "${running[$name]}" 2>/dev/null || continue
            status=0
            wait "${running[$name]}" || status=$?
            unset "running[$name]"
            conclude "$name" "$status"
        done
    done
}

# Signals the `timeout` of each stage, and waits for them.
stop_all() {
    local job
    for job in "${running[@]}"; do
        xargs --no-run-if-empty kill -TERM <"/proc/$job/task/$job/children" || true
    done 2>/dev/null
    wait
    running=()
}

cpu_seconds() { tail -n 1 "$logs/$1.cpu" | awk '{ print int($1 + $2) }'; }

# Prints the summary, and exits.
finish() {
    local name passed=0 failed=() again=
    printf '\n%-15s %-8s %8s %8s %8s\n' stage result began took CPU
    for name in "${ended[@]}"; do
        printf '%-15s %-8s %6d s %6d s %6d s\n' \
            "$name" "${verdict[$name]}" "${began[$name]}" "${took[$name]}" "$(cpu_seconds "$name")"
        case ${verdict[$name]} in
            ok) passed=$((passed + 1)) ;;
            FAILED) failed+=("$name") ;;
        esac
    done
    printf '\nin all: %d min %d s\n' $((SECONDS / 60)) $((SECONDS % 60))
    ((${#skips[@]} == 0)) || printf '%s\n' "${skips[@]}"
    for name in "${failed[@]}"; do
        echo "failed: $logs/$name.log"
        # For a reader who has only the end of the output.
        if [[ $name == setup ]]; then
            tail -n 4 "$logs/$name.log"
        else
            grep -a -m 5 -A 2 -E "^thread .* panicked at|(^|\] )FAIL " "$logs/$name.log" || true
        fi | cut -c 1-300 | sed 's/^/    | /'
        [[ ! -v piece_of[$name] ]] || again+=" $name"
    done
    [[ -z $again ]] || echo "to repeat: ${ci:+CI=true }tests/run.sh${strict:+ --strict}$again"
    echo "stages: $passed passed, ${#failed[@]} failed, $((${#ended[@]} - passed - ${#failed[@]})) skipped"
    exit $((${#failed[@]} > 0))
}

trap 'trap "" INT TERM; stop_all; exit 130' INT TERM

mkdir -p "$logs" "$passes"
say "the logs are in $logs"

if [[ $needs_build ]]; then
    tests/install.sh build
    start build
fi
# In the foreground, where sudo can ask for a password.
begin setup
status=0
timed setup tests/install.sh "${stages[@]}" || status=$?
conclude setup "$status"
[[ ${verdict[setup]} != FAILED ]] || { stop_all && finish; }
await_all
[[ ${verdict[build]-} != FAILED ]] || finish

phase=
for name in "${stages[@]}"; do
    [[ -z $serial && ${phase_of[$name]} == "$phase" ]] || await_all
    phase=${phase_of[$name]}
    start "$name"
done
await_all
finish
