# shellcheck shell=bash disable=SC2154,SC2034 # This file shares its variables with tools/test.
# The scripts of the tiers e2e and chaos. Each has a level: the smallest run that includes it.
# A script of the level `short` needs no root, and nothing but `tools/setup test`.
levels=(short ci full nightly)
is_wanted() { # level name
    if [ -n "${listed:-}" ]; then
        [[ $listed != "$1" && $listed != all ]] || say "$2"
        return 1
    elif [ ${#named[@]} -gt 0 ]; then
        [[ " ${named[*]} " == *" $2 "* ]]
    else
        case $1 in short) true ;; ci) ! $short ;; full) ! $short && ! $selection ;; nightly) $nightly ;; esac
    fi
}
script_names() { # a level, or all
    local listed=$1
    e2e_scripts; chaos_scripts
}
script() { # level name command...
    is_wanted "$1" "$2" || return 0
    beside "${@:2}"
}
e2e() { script "$1" "${2##*/}" "cluster-tests/e2e/$2" "${@:3}"; } # level path argument...
alone() { # script|e2e argument...: no other script runs at the same time
    [ -n "${listed:-}" ] && { "$@"; return; }
    is_wanted "$2" "${3##*/}" || return 0
    lanes_end; "$@"; lanes_end
}
short_form() { # script|e2e argument...: a nightly run has the long form, which repeats all its checks
    { $nightly && [ ${#named[@]} -eq 0 ]; } || "$@"
}
e2e_scripts() {
    local tier=e2e name full=() languages=() classic=() fixtures=(--sample "$seed")
    $short && languages=(java node) classic=(4.9.8 sync batch ordered delay_levels transactions lite_pull rebalance retries tag_filter tls)
    $nightly && full=(full) fixtures=()
    alone e2e full faults/port-flood # It needs both cores.
    alone e2e full tenancy/quotas "${full[@]}" # Its load has to keep pace.
    idle_begin
    # The clients of these scripts time out after 3 s.
    alone e2e short clients/send-receive "${languages[@]}"
    alone e2e ci clients/message-types "${full[@]}"
    alone script short classic-send-receive cluster-tests/e2e/classic/send-receive "${full[@]}" "${classic[@]}"
    alone script full hosts cluster-tests/hosts/five
    alone e2e full tenancy/autoscale # Its load has to keep pace.

    # These compare texts and interfaces. They are quick, and a change breaks them most often.
    e2e short operations/getting-started
    script ci commands tools/tidectl/tests/commands
    script ci mirror-commands tools/tidectl/tests/mirror
    script short openapi tools/api/tests/openapi
    script ci habits tools/tidectl/tests/habits "${full[@]}"
    script ci interface cluster-tests/upgrade/interface
    script ci outputs cluster-tests/upgrade/outputs # It needs SeaweedFS.
    script ci old-words cluster-tests/upgrade/old_words
    e2e ci operations/start-and-stop
    e2e ci clients/http2-conformance
    script ci setup cluster-tests/deploy/setup
    script ci packages cluster-tests/deploy/packages
    script ci tokens cluster-tests/deploy/tokens
    script ci processes cluster-tests/deploy/processes

    e2e ci operations/init-and-join
    e2e short operations/one-to-three
    e2e ci faults/voter-failures
    e2e ci faults/one-voter-left
    e2e full faults/full-disk-three-copies
    e2e ci operations/certificate-renewal
    e2e full faults/clock-jumps
    e2e ci faults/stale-storage-disk
    e2e ci faults/damaged-files "${full[@]}"
    e2e ci operations/health "${full[@]}"
    e2e ci messages/transactions "${full[@]}"
    e2e ci faults/two-copies-lost
    e2e ci faults/bucket-outage "${full[@]/#/--}"
    e2e ci messages/delay
    short_form script ci perf-smoke cluster-tests/perf/production --smoke
    e2e full messages/retention "${days[@]}"
    e2e ci faults/storage-catch-up
    e2e ci operations/replace-storage
    e2e full operations/scrub
    e2e ci operations/bucket "${full[@]/#/--}"
    e2e full operations/bucket-client
    e2e nightly operations/bucket-health
    script ci upgrade-cold cluster-tests/upgrade/cold
    e2e ci operations/change-voters
    e2e ci faults/full-disk-one-copy
    e2e short tenancy/access-rules
    e2e ci tenancy/access-rules-classic
    e2e short tenancy/billing
    e2e short messages/search-and-dead-letters
    e2e short messages/export-import "${full[@]}"
    e2e short operations/secrets
    e2e short tenancy/isolation
    e2e ci tenancy/classic-settings
    short_form e2e ci tenancy/growth
    e2e short clients/admin-api
    e2e ci clients/mqadmin
    short_form script ci differential cluster-tests/e2e/differential/run
    script nightly differential-live cluster-tests/e2e/differential/run live
    e2e ci clients/failed-calls
    for name in across-protocols addresses broker-settings faults refusals troubles unnoticed operations bad-input; do
        script ci "classic-$name" "cluster-tests/e2e/classic/$name" "${full[@]}"
    done
    script ci mirror-migrate cluster-tests/e2e/mirror/migrate
    short_form script ci mirror-bad-input cluster-tests/e2e/mirror/bad-input
    script full mirror-bad-input-all cluster-tests/e2e/mirror/bad-input full
    script full mirror-drained cluster-tests/e2e/mirror/drained
    script nightly mirror-drained-4.9.3 cluster-tests/e2e/mirror/drained 4.9.3
    script full mirror-detours cluster-tests/e2e/mirror/detours
    script full classic-examples cluster-tests/e2e/classic/examples "${full[@]}"
    script nightly classic-integrations cluster-tests/e2e/classic/integrations
    script nightly mqadmin-4.9.8 cluster-tests/e2e/clients/mqadmin 4.9.8
    script nightly mqadmin-one-node cluster-tests/e2e/clients/mqadmin 5.5.1 1
    short_form script ci mirror-standby cluster-tests/e2e/mirror/standby
    short_form script ci mirror-standby-replicated cluster-tests/e2e/mirror/standby replicated
    script ci mirror-standby-growth cluster-tests/e2e/mirror/standby growth
    script nightly mirror-standby-replicated-full cluster-tests/e2e/mirror/standby replicated full
    script full mirror-target cluster-tests/e2e/mirror/target
    script nightly mirror-standby-full cluster-tests/e2e/mirror/standby full
    script full mirror-commands-apache cluster-tests/e2e/mirror/commands
    e2e short tenancy/scale-to-zero
    e2e short tenancy/lists "${full[@]}"
    e2e short tenancy/apply "${full[@]}"
    script ci upgrade cluster-tests/upgrade/run "${fixtures[@]}"
    e2e short messages/purge
    e2e short messages/group-offsets "${full[@]}"
    e2e short messages/filters-priority-lite "${full[@]}"
    e2e ci clients/large-bursts
    script full large-bursts-proxy cluster-tests/e2e/clients/large-bursts --proxy
    e2e full clients/proxies "${full[@]/full/node}"
    e2e ci operations/backup-restore "${full[@]}"
    e2e nightly operations/bucket-backup
    e2e nightly faults/bucket-damage
    script nightly bucket-replaced cluster-tests/e2e/faults/bucket-damage --other-bucket
    e2e ci operations/console
    short_form e2e ci operations/console-pages
    script full console-pages-all cluster-tests/e2e/operations/console-pages full
    alone e2e full operations/console-scale # It prints times.
    alone script full console-instances cluster-tests/e2e/operations/console-scale instances
    e2e ci operations/console-api

    alone script full mirror-million cluster-tests/e2e/mirror/migrate full # It needs both cores.
    alone script nightly mirror-migrate-4.9 cluster-tests/e2e/mirror/migrate full 4.9.7
    script nightly mirror-bad-input-4.9 cluster-tests/e2e/mirror/bad-input full 4.9.7
    alone script nightly growth-full cluster-tests/e2e/tenancy/growth full
    alone script nightly perf-mirror cluster-tests/perf/mirror full
    alone script nightly autoscale-timed cluster-tests/e2e/tenancy/autoscale timed
    alone script nightly perf-restart cluster-tests/perf/restart --gb "${TIDE_RESTART_GB:-20}" --judge
    for name in production sparse timers start size queues backlog turns drain fifo neighbour grown search; do
        alone script nightly "perf-$name" "cluster-tests/perf/$name" --judge
    done
    alone script nightly perf-bucket cluster-tests/perf/bucket --judge
    alone e2e nightly operations/bucket-small-disks
    alone e2e nightly messages/ageing --judge
    is_wanted nightly hosts-life && lanes_end && script_tier hosts-life after build_next cluster-tests/hosts/five life "$root/build-next"
    for name in zones repair restore; do alone script nightly "hosts-$name" "cluster-tests/hosts/$name"; done
    is_wanted nightly rolling && lanes_end && script_tier rolling after build_before cluster-tests/upgrade/rolling "$root/build-before/bin"
    return 0
}
chaos_scripts() {
    local tier=chaos
    short_form script ci chaos cluster-tests/chaos/run --short
    e2e ci faults/failover
    script full soak cluster-tests/chaos/soak "${soak[@]}"
    script nightly gaps cluster-tests/chaos/gaps
}
tier_e2e() { e2e_scripts; }
tier_script() { e2e_scripts; chaos_scripts; }

after() { "$1" && timeout --foreground --kill-after=60 "$script_limit" "${@:2}"; } # a function that builds, command...
# The same source as a made-up next version, to which hosts-life upgrades its cluster.
build_next() { compile build-next "-DCMAKE_C_COMPILER=gcc -DTIDE_NEXT_VERSION=ON" programs tidedump tidebench; }
# The last release with another version number: its commit is in the name of what it offered.
build_before() {
    local commit before=$root/build-before
    for commit in $(git log --no-renames --format= --name-only --diff-filter=A -- 'cluster-tests/upgrade/interface-*.txt' | sed -n 's/.*interface-\(.*\)\.txt/\1/p'); do
        [ "$(git show "$commit:CMakeLists.txt" | grep '^project(')" = "$(grep '^project(' CMakeLists.txt)" ] || break
    done
    [ "$(cat "$before/commit" 2>/dev/null)" = "$commit" ] && return
    { rm -rf "$before" && mkdir -p "$before/source" && git archive "$commit" | tar -x -C "$before/source" &&
        cmake -S "$before/source" -B "$before" -G Ninja -DCMAKE_C_COMPILER=gcc -DTIDE_WERROR=OFF >"$logs/before.log" && ninja -C "$before" programs >>"$logs/before.log" 2>&1; } ||
        { say "the previous release, $commit, does not build"; tail -n 20 "$logs/before.log"; return 1; }
    echo "$commit" >"$before/commit"
}
tier_chaos() {
    local before=(--old-bin "$root/build-before/bin") part
    idle_begin
    if $ci && ! $nightly && [ ${#chaos_flags[@]} -eq 0 ]; then
        chaos_scripts
    elif ! $nightly || [ ${#chaos_flags[@]} -gt 0 ]; then
        lanes_end
        chaos_tier chaos "${before[@]}" "${chaos_flags[@]}"
    else
        lanes_end
        for part in {1..8}; do chaos_tier "chaos-part-$part" "${before[@]}" --part "$part"; done
        chaos_tier chaos-drawn "${before[@]}" --seed "$seed"
        chaos_tier chaos-load full-load
        chaos_scripts
    fi
}
chaos_tier() { # name flag...: a long run shows each scenario as it ends, and where its report is
    local name=$1 start=$SECONDS; shift
    is_due "$name" || return 0
    { compile build -DCMAKE_C_COMPILER=gcc programs tide-check tideflood tidebench storage_cuts && build_before; } || { note "$name" 0 1 0; return; }
    cluster-tests/chaos/run "$@" 2>&1 | tee "$logs/$name.log" | grep --line-buffered -E '^(# .*: (passed|FAILED)|report: |[0-9]+ scenarios)'
    report "$name" "${PIPESTATUS[0]}" $((SECONDS - start))
}
