# shellcheck shell=bash disable=SC2154,SC2034 # This file shares its variables with tools/test.
# The tier sim: which variations of the simulated cluster run, and with how many seeds.

# A long campaign is divided into steps, so that a resumed run repeats little.
simulate() { # name first-seed count option...
    local name=$1 first=$2 count=$3 size=250 at
    for ((at = 0; at < count; at += size)); do
        [ "$count" -le $size ] || name=$1-part-$((at / size + 1))
        whenever script_tier "$name" "${tree:-build}/bin/cluster_sim" --seeds $((first + at)) $((count - at < size ? count - at : size)) \
            "${@:4}" --jobs "$jobs"
    done
}

tier_sim() {
    local seeds=${TIDE_SIM_SEEDS:-40} twice kind long=()
    if $short; then
        for kind in classic=0 classic=1 bucket=1; do simulate "sim-${kind/=/-}" "$seed" 4 "--$kind" --seconds=12 --once; done
        return
    fi
    $ci && seeds=${TIDE_SIM_SEEDS:-150}
    $selection && seeds=${TIDE_SIM_SEEDS:-30}
    $nightly && seeds=${TIDE_SIM_SEEDS:-2000}
    twice=$(((seeds + 4) / 5)) # every fifth runs a second time: the same seed gives the same history
    local once=$((seeds - twice)) years=$((seeds * 2 / 5)) loads=${TIDE_LOADS:-1}
    $nightly && long=(--seconds=300) once=$seeds years=$((seeds * 3 / 2)) loads=${TIDE_LOADS:-20} # times as many loads on the shares without a cluster
    local sizes=('--sizes=9/3/36,18/6/72' --period=2s --calm=3s --surge=4s --outage=4s)
    $nightly && sizes=('--sizes=12/6/300,25/9/600,50/15/1250')
    say "sim: the first seed is $seed"
    if $selection; then # These campaigns repeat the same seeds in every run, so CI takes only their first part.
        TIDE_LOADS=$loads TIDE_CUTS=${TIDE_CUTS:-1000} TIDE_SEEDS=${TIDE_SEEDS:-160} ctest_tier sim build '^sim$'
    else
        TIDE_LOADS=$loads ctest_tier sim build '^sim$'
    fi
    simulate sim-cluster "$seed" "$once" "${long[@]}" --once
    whenever script_tier sim-scale build/bin/scale_sim --seed "$seed" "${sizes[@]}"
    simulate sim-repeated $((seed + once)) "$twice"
    simulate sim-clocks "$seed" $((seeds / 10)) --all_clocks=1 --faults=clock,cut,oneway,slow,reset --once
    simulate sim-delays "$seed" $((seeds / 15)) --delay_ms=8000 --seconds=15 --once
    simulate sim-timer-bursts "$seed" $(((seeds + 49) / 50)) --delay_ms=8000 --bursts=1 --cache_kib=64 --body_bytes=4000 \
        --think_ms=30 --topics=1 --groups=1 --shards=1 --seconds=12 --once
    simulate sim-fifo "$seed" $((seeds / 15)) --fifo=1 --seconds=20 --once
    simulate sim-quotas "$seed" $((seeds / 5)) --quota=1 --seconds=20 --once
    simulate sim-capped-priorities "$seed" $((seeds / 50 + 1)) --quota=1 --filters=2 --queues=8 --seconds=10 --once
    simulate sim-calm-priorities "$seed" $((seeds / 50 + 1)) --quota=$((seed % 2)) --filters=2 --shards=4 --queues=8 \
        --faults= --drains=0 --sleep_ms=0 --secrets=0 --stays_full=0 --seconds=6 --once
    simulate sim-tides "$seed" $((seeds / 5)) --elastic=1 --seconds=20 --once
    simulate sim-nights "$seed" $((seeds / 15)) --elastic=2 --sleep_ms=300 --seconds=20 --once
    simulate sim-transactions "$seed" $((seeds / 10)) --transactions=1 --seconds=15 --once
    for kind in 1 2 3; do # SQL92, PRIORITY, LITE
        simulate sim-filters-$kind "$seed" $(((seeds + 29) / 30)) --filters=$kind --seconds=8 --once
    done
    simulate sim-rollout "$seed" $(((seeds + 29) / 30)) --filters=4 --seconds=10 --once
    simulate sim-rollout-fifo "$seed" $(((seeds + 29) / 30)) --filters=4 --fifo=1 --seconds=10 --once
    simulate sim-sparse "$seed" $(((seeds + 9) / 10)) --sparse=1 --seconds=8 --once
    simulate sim-proxied "$seed" $(((seeds + 49) / 50)) --push=2 --seconds=8 --once
    simulate sim-reorder "$seed" $(((seeds + 29) / 30)) --fifo=2 --seconds=10 --once
    simulate sim-admin "$seed" $((seeds / 30 + 1)) --admin=1 --seconds=8 --once
    simulate sim-recreate "$seed" $(((seeds + 12) / 13)) --recreate=1 --seconds=8 --once
    simulate sim-classic "$seed" $(((seeds + 12) / 13)) --classic=1 --seconds=15 --once
    for kind in 0 1; do # gRPC, classic
        simulate sim-settings-$kind "$seed" $((seeds / 30 + 1)) --settings=1 --classic=$kind --seconds=8 --once
    done
    local growths=(grow=1 classic=1 transactions=1) growth_seeds=$((seeds / 40 + 1)) growth_first=$seed
    if $nightly; then
        growths+=(grow=2 fifo=1 filters={1,2,3,4} delay_ms=4000 offsets=2 search=1 elastic=1 sleep_ms=300)
        growth_seeds=$((seeds / ${#growths[@]} + 1))
    fi
    for kind in "${growths[@]}"; do
        simulate "sim-growth-${kind/=/-}" "$growth_first" "$growth_seeds" --grow=1 "--$kind" --seconds=12 --once
        growth_first=$((growth_first + growth_seeds))
    done
    local buckets=(bucket=1 stale=3 classic=1 delay_ms=4000) bucket_seeds=$((seeds / 40 + 1)) bucket_first=$seed
    if $nightly; then
        buckets+=(stale={1,2} survivor=1 turnover=1 transactions=1 fifo=1 grow=1)
        bucket_seeds=$((seeds / ${#buckets[@]} + 1))
    fi
    for kind in "${buckets[@]}"; do
        simulate "sim-bucket-${kind/=/-}" "$bucket_first" "$bucket_seeds" --bucket=1 "--$kind" --seconds=12 --once
        bucket_first=$((bucket_first + bucket_seeds))
    done
    simulate sim-mirror "$seed" $((seeds / 20 + 1)) --mirror=1 --seconds=10 --once
    simulate sim-standby "$seed" $((seeds / 3)) --mirror=2 --seconds=20 --once
    simulate sim-standby-repeated $((seed + seeds)) $((seeds / 30 + 1)) --mirror=2 --seconds=20
    simulate sim-searches "$seed" $((seeds / 15)) --search=1 --seconds=30 --once
    simulate sim-backlogs "$seed" $((seeds / 40 + 1)) --think_ms=3 --producers=2 --batch=2 --groups=1 \
        --cache_kib=64 --body_bytes=20000 --retention_s=0 --faults=kill,pause --period_ms=600 --fault_ms=500 --seconds=3 --once
    simulate sim-years "$seed" $years --years=1 --seconds=5 --once
    simulate sim-grey "$seed" $((seeds / 4)) --grey=1 --seconds=15 --once
    for kind in 1 2 3; do
        simulate sim-stale$kind "$seed" $((seeds / 16 + 1)) --stale=$kind --seconds=10 --once
    done
    simulate sim-survivor "$seed" $((seeds / 16 + 1)) --survivor=1 --seconds=10 --once
    if $nightly; then # what the years mix, each alone: longer, and under the full load
        simulate sim-scrub "$seed" $((seeds / 20)) --scrub=$((1 + seed % 2)) --seconds=10 --once
        simulate sim-turnover "$seed" $((seeds / 15)) --turnover=1 --seconds=20 --once
        simulate sim-voters "$seed" $((seeds / 15)) --voters=1 --seconds=20 --once
        simulate sim-restores "$seed" $((seeds / 15)) --restore=1 --seconds=12 --once
        simulate sim-joins "$seed" $((seeds / 20)) --joins=1 --seconds=10 --once
        simulate sim-offsets "$seed" $((seeds / 20)) --offsets=$((1 + seed % 2)) --seconds=12 --once
        simulate sim-audit "$seed" $((seeds / 20)) --audit=1 --meta=3 --seconds=10 --once
        simulate sim-bills "$seed" 36 --bill-events 1000 --once --seconds=120 --faults=kill,power --drains=1 \
            --retention_s=0 --tls=0 --meta=3 --shards=4 --period_ms=600 --fault_ms=1500 --groups=1 --topics=1
        whenever script_tier bugs cluster-tests/sim/hunt --first "$seed" --jobs "$jobs"
    elif $ci; then
        whenever script_tier bugs cluster-tests/sim/hunt --smoke --jobs "$jobs"
    fi
    if $ci; then # The build with planted bugs has a made-up next version.
        if $resume && ! is_out_of_time; then compile build-bugs "-DCMAKE_C_COMPILER=gcc -DTIDE_BUGS=ON" cluster_sim || note bugs 0 1 0; fi
        tree=build-bugs simulate sim-growth-upgrades "$seed" "$growth_seeds" --grow=1 --bug version_before --once --seconds=12 \
            --faults=kill,power,pause,cut,reset,slow
        tree=build-bugs simulate sim-upgrades "$seed" $((seeds / 4 + 3)) --bug version_before --once --seconds=20 \
            --faults=kill,power,pause,cut,reset,slow
    fi
}
