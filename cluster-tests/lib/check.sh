# shellcheck shell=bash
# Counts and reports the checks of a shell test script. lib.sh sources this file, and check.py is its Python counterpart.
#
# A script may set two variables:
#
#   evidence=FILE          A failed check shows this file, unless the check has a DETAIL.
#   captures_output=true   `check NAME COMMAND...` writes the command's output to that file instead of printing it.
passed=0 failed=0 evidence='' captures_output=false is_summarized=false

# check NAME STATUS [DETAIL]    Passes if the number STATUS is 0. For example: [ "$count" = 3 ]; check "all arrived" $? "got $count"
# check NAME COMMAND...         Passes if COMMAND succeeds. For example: check "a topic is created" tidectl topic create orders
#
# Prints `ok - SCRIPT: NAME` or `not ok - SCRIPT: NAME: DETAIL`. Returns 1 if the check failed.
# Do not call it in a subshell or a pipeline, because the counts would be lost.
check() {
    case ${2-} in
    0)
        passed=$((passed + 1))
        echo "ok - ${0##*/}: $1"
        ;;
    *[!0-9]*) # This branch declares no local variable, so that it hides none from the command.
        if $captures_output; then "${@:2}" >"$evidence" 2>&1; else "${@:2}"; fi
        check "$1" $?
        ;;
    *) # An empty or missing status fails too.
        local detail=${3-$(evidence_excerpt)}
        failed=$((failed + 1))
        # Further lines are indented, so that they cannot be mistaken for results.
        echo "not ok - ${0##*/}: $1${detail:+: ${detail//$'\n'/$'\n'    }}"
        return 1
        ;;
    esac
}

# Prints the file $evidence, or only its beginning and its end if it is long.
evidence_excerpt() {
    [ -f "$evidence" ] || return 0
    if [ "$(wc -c <"$evidence")" -le 3000 ]; then
        cat "$evidence"
    else
        head -c 1500 "$evidence"
        printf '\n...\n'
        tail -c 1500 "$evidence"
    fi | tr -d '\0'
}

# goal NAME COMMAND...    Checks a figure of speed or size. With TIDE_GOALS=list, as in `tools/test bench`, a miss is only printed.
goal() {
    local status=0
    "${@:2}" || status=$?
    if [ "${TIDE_GOALS:-}" = list ] && [ $status = 1 ]; then # `test` has the status 2 if a figure is missing.
        echo "goal missed - $1"
        passed=$((passed + 1)) # The figure has been measured, which may be all that the script does.
    else
        check "$1" $status
    fi
}

# Like `check`, but ends the script if the check fails. Use it for a step on which the later checks depend.
must() { check "$@" || { summarize; exit 1; }; }

# give_up REASON: counts one failure and ends the script.
give_up() { must "$1" 1; }

# Prints the line that tools/test reads. Returns 0 only if a check passed and none failed, so make it the script's last command.
summarize() {
    $is_summarized || echo "$passed passed, $failed failed" # An EXIT trap may call this function a second time.
    is_summarized=true
    [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
}
