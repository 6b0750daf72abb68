#!/usr/bin/env bash
# Runs the stages of tests/stages.sh, after installing and building what they need. Goes on after a
# failure, and ends with each stage's time and every skip. Runs from anywhere; see docs/testing.md.
#
#   tests/run.sh [OPTION...]           the default stages
#   tests/run.sh [OPTION...] quick     format, lints, unit and integration tests
#   tests/run.sh [OPTION...] release   also the image, the packages, costs, and long rounds of faults
#   tests/run.sh [OPTION...] STAGE...  only these
#
#   --list     name the stages
#   --install  only install what they need
#   --strict   fail on any skip; with CI=true, a skip for want of a program fails anyway
#   --serial   one stage at a time
set -euo pipefail
export LC_ALL=C

cd "$(dirname "${BASH_SOURCE[0]}")/.."

logs=target/test-logs
capacity=$(($(nproc) * 100))
# The seconds after which a stage is ended, so that there is a summary. The hub's scenes take an hour.
declare -A limits=([quick]=2700 [default]=2700 [release]=5400)

ci=
if [[ ${CI:-false} != false ]]; then
    ci=yes
    # A checkout that is built once has no use for these.
    export CARGO_PROFILE_DEV_DEBUG=${CARGO_PROFILE_DEV_DEBUG:-0} CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
fi

# --- Which stages -------------------------------------------------------------------------

strict='' serial='' only_install='' words=()
for word; do
    case $word in
        --strict) strict=yes ;;
        --serial) serial=yes ;;
        --install) only_install=yes ;;
        --list) exec tests/stages.sh --list ;;
        -*) sed -n '5,13s/^# \?//p' tests/run.sh >&2 && exit 2 ;;
        *) words+=("$word") ;;
    esac
done
((${#words[@]})) || words=(default)

declare -A load=() limit=([build]=${limits[quick]})
declare -A sets=([quick]='quick default release' [default]='default release' [release]=release)
stages=()
while read -r name set share _; do
    load[$name]=$share limit[$name]=${limits[$set]}
    for word in "${words[@]}"; do
        if [[ " $name ${sets[$set]} " == *" $word "* ]]; then
            stages+=("$name")
            break
        fi
    done
done < <(tests/stages.sh --list)
for word in "${words[@]}"; do
    if [[ ! -v load[$word] && ! -v sets[$word] ]]; then
        echo "$0: there is no stage $word; see $0 --list" >&2
        exit 2
    fi
done
[[ -z $only_install ]] || exec tests/install.sh "${stages[@]}"

# --- Running ------------------------------------------------------------------------------

declare -A running=() began=() deadline=() took=() verdict=()
ended=() skips=()

say() { printf '[%4d s] %s\n' "$SECONDS" "$*"; }

# In a session of its own, which Linux gives its own share of the CPUs, and which can be ended whole.
start() {
    local idle=()
    # Without a build, no stage has deadlines to give way to.
    [[ ${load[$1]-} != idle || ! -v verdict[build] ]] || idle=(--idle)
    say "$1 begins"
    began[$1]=$SECONDS deadline[$1]=$((SECONDS + limit[$1]))
    # A shell has its background jobs ignore SIGINT, and tests send it. `timeout` passes a signal on
    # to all processes of the stage, and takes SIGALRM for the end of its time.
    env --default-signal setsid timeout --verbose --kill-after=30 infinity \
        tests/stages.sh "${idle[@]}" "$1" </dev/null >"$logs/$1.log" 2>&1 &
    running[$1]=$!
}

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
        if [[ $strict || ($ci && $skip != 'NOT TESTED: '*) ]]; then
            result=FAILED
        fi
    done
    ended+=("$name")
    verdict[$name]=$result took[$name]=$((SECONDS - began[$name]))
    say "$name: $result after ${took[$name]} s"
    if [[ $result == FAILED ]]; then
        sed '/^test .* ok$/d' "$logs/$name.log" | tail -n 120 | cut -c 1-500 | sed 's/^/    | /'
    else
        sed -n 's/^test result: /    /p' "$logs/$name.log"
    fi
}

# An idle stage may get no CPU beside the others, so its time counts from when they have ended.
end_overdue() {
    local name busy=
    for name in "${!running[@]}"; do
        [[ ${load[$name]-} == idle ]] || busy=yes
    done
    for name in "${!running[@]}"; do
        if [[ $busy && ${load[$name]-} == idle ]]; then
            deadline[$name]=$((SECONDS + limit[$name]))
        elif [[ ${deadline[$name]} ]] && ((SECONDS > deadline[$name])); then
            deadline[$name]=
            kill -ALRM "${running[$name]}" 2>/dev/null || true
        fi
    done
}

# Waits until at least one stage has ended.
await_some() {
    local name status before=${#running[@]}
    while ((${#running[@]} == before)); do
        sleep 0.2
        end_overdue
        for name in "${!running[@]}"; do
            ! kill -0 "${running[$name]}" 2>/dev/null || continue
            status=0
            wait "${running[$name]}" || status=$?
            unset "running[$name]"
            conclude "$name" "$status"
        done
    done
}

# Whether a stage can begin beside those that run.
fits() {
    local name sum=0 busy=0
    ((${#running[@]})) || return 0
    [[ -z $serial ]] || return 1
    for name in "${!running[@]}" "$1"; do
        case ${load[$name]} in
            all) return 1 ;;
            idle) ;;
            *) sum=$((sum + load[$name])) busy=$((busy + 1)) ;;
        esac
    done
    [[ ${load[$1]} == idle ]] || ((busy == 1 || sum <= capacity))
}

interrupt() {
    trap '' INT TERM
    ((${#running[@]} == 0)) || kill -TERM "${running[@]}" 2>/dev/null || true
    wait
    exit 130
}
trap interrupt INT TERM

mkdir -p "$logs"
say "the logs are in $logs"

tests/install.sh --compiler
for name in "${stages[@]}"; do
    if [[ ${load[$name]} != idle ]]; then
        start build
        break
    fi
done

# In the foreground, where sudo can ask for a password.
say "install begins"
began[install]=$SECONDS
status=0
tests/install.sh "${stages[@]}" >"$logs/install.log" 2>&1 || status=$?
conclude install "$status"
((${#running[@]} == 0)) || await_some

waiting=("${stages[@]}")
while ((${#waiting[@]} + ${#running[@]})); do
    later=()
    for name in "${waiting[@]}"; do
        if [[ ${verdict[build]-} == FAILED && ${load[$name]} != idle ]]; then
            began[$name]=$SECONDS
            echo "not run, as the build has failed" >"$logs/$name.log"
            conclude "$name" 1
        elif fits "$name"; then
            start "$name"
        else
            later+=("$name")
        fi
    done
    waiting=("${later[@]}")
    ((${#running[@]} == 0)) || await_some
done

# --- The summary --------------------------------------------------------------------------

printf '\n%-13s %-8s %8s %8s\n' stage result began took
passed=0 failed=()
for name in "${ended[@]}"; do
    printf '%-13s %-8s %6d s %6d s\n' "$name" "${verdict[$name]}" "${began[$name]}" "${took[$name]}"
    case ${verdict[$name]} in
        ok) passed=$((passed + 1)) ;;
        FAILED) failed+=("$name") ;;
    esac
done
printf '\nin all: %d min %d s\n' $((SECONDS / 60)) $((SECONDS % 60))
((${#skips[@]} == 0)) || printf '%s\n' "${skips[@]}"
again=
for name in "${failed[@]}"; do
    echo "failed: $logs/$name.log"
    # For a reader who has only the end of the output.
    grep -a -m 5 -A 2 -E "^thread .* panicked at|\] FAIL " "$logs/$name.log" | cut -c 1-300 | sed 's/^/    | /' || true
    [[ ! -v load[$name] ]] || again+=" $name"
done
[[ -z $again ]] || echo "to repeat: ${ci:+CI=true }tests/run.sh${strict:+ --strict}$again"
echo "stages: $passed passed, ${#failed[@]} failed, $((${#ended[@]} - passed - ${#failed[@]})) skipped"
((${#failed[@]} == 0))
