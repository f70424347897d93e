# shellcheck shell=bash disable=SC2154,SC2034 # This file shares its variables with tools/test.
# Runs the steps of a tier, one by one, side by side or in idle time, and counts their results.
declare -A lanes=() # scripts that run now: pid to name, start and tier
put_off=() can_wait=false idle='' # steps that wait for idle time, and the pid and session of who works on them

say() { printf '%s\n' "$*"; }
note() { # tier passed failed seconds
    passed=$((passed + $2)) failed=$((failed + $3))
    record "$@"
    [ "$3" -eq 0 ] || say "$1" >>"$logs/failed"
    printf 'tier %-24s %5d passed, %d failed, %d s\n' "$1" "$2" "$3" "$4"
}

# Adds up Criterion's synthesis lines; a ctest entry without one counts as one.
count_ctest() { # log
    awk '
        /Test +#[0-9]+:/ || /^ *[0-9]+\/[0-9]+ Test/ { if (/ Passed /) ok++; else if (/Failed|Timeout|Exception|Not Run/) bad++ }
        /Synthesis: Tested:/ {
            line = $0; gsub(/\033\[[0-9;]*m/, "", line)
            match(line, /Passing: [0-9]+/); p += substr(line, RSTART + 9, RLENGTH - 9)
            match(line, /Failing: [0-9]+/); f += substr(line, RSTART + 9, RLENGTH - 9); n++
        }
        END { ok = ok - (n > ok ? ok : n); if (bad > f) f = bad; print p + ok, f + 0 }' "$1"
}

ctest_tier() { # name dir label...
    local name=$1 dir=$2 label=$3 start=$SECONDS counts
    is_due "$name" || return 0
    (cd "$dir" && ctest -L "$label" -V --timeout 900 -j "$jobs") >"$logs/$name.log" 2>&1
    local status=$?
    read -ra counts < <(count_ctest "$logs/$name.log")
    [ $status -ne 0 ] && [ "${counts[1]}" -eq 0 ] && counts[1]=1
    [ "${counts[0]}" -eq 0 ] && [ "${counts[1]}" -eq 0 ] && { say "$name: no test ran"; counts[1]=1; }
    [ "${counts[1]}" -gt 0 ] && grep -E '\[FAIL\]|\[CRASH\]|\*\*\*Failed|\*\*\*Timeout|Timed out|: Assertion Failed|ERROR: |SUMMARY: ' "$logs/$name.log" | head -40
    note "$name" "${counts[0]}" "${counts[1]}" $((SECONDS - start))
}

report() { # name status seconds: the script's last `N passed, N failed` line counts
    local name=$1 status=$2 line p=0 f=0
    line=$(grep -E '^[0-9]+ passed, [0-9]+ failed' "$logs/$name.log" | tail -n 1)
    [ -n "$line" ] && { p=${line%% *}; f=${line#*, }; f=${f%% *}; }
    { [ "$status" -ne 0 ] || [ -z "$line" ]; } && [ "$f" -eq 0 ] && f=1
    [ "$status" -eq 124 ] && say "$name: stopped after $script_limit"
    [[ $name != chaos* && $name != analyze* ]] || grep '^left out' "$logs/$name.log"
    [ "$name" != coverage ] || grep '^coverage: ' "$logs/$name.log"
    [ "$f" -gt 0 ] && { grep '^not ok' "$logs/$name.log"; tail -n 40 "$logs/$name.log" | grep -v '^not ok'; }
    note "$name" "$p" "$f" "$3"
}
script_tier() { # name command...
    local name=$1 start=$SECONDS; shift
    is_due "$name" || return 0
    "$@" >"$logs/$name.log" 2>&1
    report "$name" $? $((SECONDS - start))
}

# Scripts that mostly wait run side by side, each with a cluster, ports and a log of its own; one that fails leaves the others alone.
beside() { # name command...
    local name=$1; shift
    while [ ${#lanes[@]} -ge "$lane_count" ]; do lane_end; done
    is_due "$name" || return 0
    timeout --kill-after=60 "$script_limit" "$@" >"$logs/$name.log" 2>&1 &
    lanes[$!]="$name $SECONDS $tier"
}
lane_end() { # reports the first that ends
    local pid='' status lane tier
    wait -n -p pid "${!lanes[@]}"; status=$?
    read -ra lane <<<"${lanes[$pid]}"
    unset "lanes[$pid]"
    tier=${lane[2]}
    report "${lane[0]}" $status $((SECONDS - lane[1]))
}
lanes_end() { while [ ${#lanes[@]} -gt 0 ]; do lane_end; done; }

# Simulations compute and do not look at the clock; the scripts of e2e and chaos leave the cores idle much of their time. So where such
# scripts follow, a simulation is put off and gets what they leave. What is not done when they end goes on then.
# Not for Criterion's programs: each test is a session of its own, which takes a full share of the cores (see idle_work).
whenever() { # function name argument...
    if $can_wait; then put_off+=("${*@Q}"); else "$@"; fi
}
idle_begin() {
    [ -z "$idle" ] && [ ${#put_off[@]} -gt 0 ] || return 0
    rm -rf "$logs/idle"; mkdir -p "$logs/idle"
    { declare -p nightly root logs jobs script_limit put_off; declare -f; echo "set -uo pipefail; idle_work $$"; } >"$logs/idle/work"
    setsid chrt --idle 0 bash "$logs/idle/work" </dev/null 3>&1 >"$logs/idle/work.log" 2>&1 &
    idle=$!
}
idle_work() { # pid of the run; descriptor 3 is the run's output, where each step reports as soon as it has ended
    local i
    # Linux may share the cores among sessions first, and each cluster is one: then it is the session's priority that counts.
    [ ! -e /proc/self/autogroup ] || echo 19 >/proc/self/autogroup || exit
    for i in "${!put_off[@]}"; do
        kill -0 "$1" || exit
        passed=0 failed=0
        eval "${put_off[i]}" >"$logs/idle/$i.said" 2>&1 3>&-
        echo "$passed $failed" >"$logs/idle/$i.counts"
        sed '/^tier /s/$/ in idle time/' "$logs/idle/$i.said" >&3
    done
}
idle_stop() {
    local signal
    jobs -rp | grep -x "${idle:-none}" >/dev/null || return 0
    kill "$idle"; wait "$idle" # first, or it would count what is stopped as failed
    for signal in TERM TERM TERM KILL; do pkill -$signal -s "$idle" || break; sleep 1; done
} 2>/dev/null
idle_end() {
    local i p f
    if jobs -rp | grep -x "${idle:-none}" >/dev/null; then
        { echo 0 >"/proc/$idle/autogroup"; } 2>/dev/null # or other work on the machine starves it
        wait "$idle"
    fi
    for i in "${!put_off[@]}"; do
        if [ -n "$idle" ] && [ -s "$logs/idle/$i.counts" ]; then
            read -r p f <"$logs/idle/$i.counts"
            passed=$((passed + p)) failed=$((failed + f))
        else
            eval "${put_off[i]}"
        fi
    done
    put_off=() idle=''
}

# An interrupted run leaves no cluster behind: each script stops its own.
trap 'trap - TERM; idle_stop; [ ${#lanes[@]} -eq 0 ] || { kill "${!lanes[@]}" 2>/dev/null; wait; }' EXIT
trap 'exit 130' INT TERM

one() { # name what-passes... : one check
    local name=$1; shift
    if "$@" >"$logs/one.log" 2>&1; then ok=$((ok + 1)); else bad=$((bad + 1)); say "$name:"; tail -n 30 "$logs/one.log"; fi
}
