# shellcheck shell=bash disable=SC2154,SC2034 # This file shares its variables with tools/test.
# Records each step of a nightly run, so that the run can be resumed, and reported by tier.
# A line of the file has: tier, step, commit, passed checks, failed checks, seconds. The last line of a step counts.
results=$logs/nightly.txt
left_count=0 # steps that --minutes has left for a later run

# A resumed run keeps its first seed. Otherwise a fix would change the seeds, and the seed that failed would not run again.
results_open() { # true for a new run
    if $1 || [ ! -s "$results" ]; then echo "# seed $seed" >"$results"; fi
    seed=$(sed -n 's/^# seed //p' "$results")
    revision=$(git describe --always --dirty --exclude '*' 2>/dev/null || echo unknown)
}

record() { # step passed failed seconds; a step that has not ended has `-` for all three
    ! $nightly || echo "$tier $1 $revision $2 $3 $4" >>"$results"
}

is_out_of_time() { [ -n "$minutes" ] && [ $SECONDS -ge $((minutes * 60)) ]; }

# Returns 0 if the step has to run now. The checks of a step that has passed before are counted again.
is_due() { # step
    local last
    $nightly || return 0
    read -ra last < <(awk -v step="$1" '$2 == step { last = $0 } END { print last }' "$results")
    if ! [[ $1 =~ ^($only)$ ]]; then
        [ ${#last[@]} -gt 0 ] || record "$1" - - -
        return 1
    elif $resume && [ "${last[4]:-}" = 0 ]; then
        passed=$((passed + last[3]))
        return 1
    elif is_out_of_time; then
        left_count=$((left_count + 1))
        [ ${#last[@]} -gt 0 ] || record "$1" - - -
        return 1
    fi
    record "$1" - - - # An interrupted step must not keep an earlier success.
}

results_report() { # every tier
    [ -s "$results" ] || { echo "test: no nightly run is recorded in $results" >&2; return 1; }
    awk -v tiers="$*" '
        !/^#/ { if (!($2 in last)) order[++count] = $2; last[$2] = $0 }
        END {
            for (i = 1; i <= count; i++) {
                $0 = last[order[i]]
                steps[$1]++
                if ($5 == "-") { left[$1]++; continue }
                passed[$1] += $4; failed[$1] += $5; seconds[$1] += $6
                if ($5 > 0) failures = failures "failed: " $2 "\n"
                if (!seen[$1, $3]++) commits[$1] = commits[$1] " " $3
            }
            print "tier      steps  left  passed  failed  minutes  commits"
            count = split(tiers, names)
            for (i = 1; i <= count; i++) {
                t = names[i]
                printf "%-9s %5d %5d %7d %7d %8.0f %s\n", t, steps[t], left[t], passed[t], failed[t], seconds[t] / 60, commits[t]
                if (!steps[t] || left[t] || failed[t]) status = 1
            }
            printf "%s", failures
            exit status
        }' "$results"
}
