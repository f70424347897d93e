# shellcheck shell=bash disable=SC2154,SC2034,SC2086 # It shares its variables with `run`, and some of them are lists of ids.
# The measurements that only `run --classic` has. Each is a name in --shapes.
#
#   forward   sends to the node that owns the shard, and to a node that has to forward them
#   parked    sends with and without 10,000 pulls that wait on another topic of the instance
#   idle      the growth of a new compute node's memory with 4,000 connections, each with one waiting pull
#   latency   the time from a send to the listener at 5,000 messages a second, with Apache's Java client
# shellcheck source=cluster-tests/lib/classic.sh
. "$root/cluster-tests/lib/classic.sh"

wants() { [[ ,$wanted, == *,$1,* ]]; }
resident_kib() { awk '/VmRSS/ { print $2 }' "/proc/$1/status"; }

park_pulls() { # connections, pulls on each: they wait until end_pulls
    "$root/build/bin/tidebench" --mode classic-pull --push --endpoint "$(client endpoint)" --topic quiet --queues 1000 --connections "$1" --inflight "$2" \
        --access-key "$single_access" --secret-key "$single_secret" --seconds 10m >"$work/parked.log" 2>&1 &
    parked_pid=$!
    within 30 has_parked $(($1 * $2)) || { say "the pulls do not wait: $(cat "$work/parked.log")"; exit 1; }
}
has_parked() { [ "$(metric compute-1 tidemq_compute_remoting_requests_total)" -ge $((requests_before + $1)) ]; }
end_pulls() { kill "$parked_pid"; wait "$parked_pid" 2>/dev/null; sleep 1; }
count_requests() { requests_before=$(metric compute-1 tidemq_compute_remoting_requests_total); }

# This runs before any load, because a node would reuse the memory that a load has freed.
measure_idle() {
    local connections=4000 pid before
    use single
    pid=$(node_pid compute-1)
    before=$(resident_kib "$pid")
    count_requests
    park_pulls $connections 1
    sleep 2
    echo "{ \"idleConnectionKiB\": $((($(resident_kib "$pid") - before + connections - 1) / connections)) }" >>"$results"
    end_pulls
    use tide
}

measure_parked() { # who
    use single
    count_requests
    [ "$1" = parked=0 ] || park_pulls 100 100
    load "$1" "$(client endpoint)" "$ours" 8 8 --access-key "$single_access" --secret-key "$single_secret"
    [ "$1" = parked=0 ] || end_pulls
}

measure_forward() { # who
    local owner node
    use pair
    owner=$(tidectl shard list -o json | jq -r '.[] | select(.shard == "pair-s0") | .owner')
    [ -n "$owner" ] || { say "the shard of the instance pair has no owner"; exit 1; }
    for node in compute-1 compute-2; do
        [ "$1" = "$([ $node = "$owner" ] && echo owned || echo forwarded)" ] || continue
        load "$1" "$(address $node grpc)" "$ours" 8 128 --access-key "$pair_access" --secret-key "$pair_secret"
    done
}

# One JVM measures both servers in turns, so both get a client whose code is compiled.
measure_latency() {
    local servers
    use single
    servers=("tidemq,$(client endpoint),$single_access,$single_secret")
    ! has_peer apache || servers+=("apache,$peer_name_server,unchecked,unchecked")
    classic_jars client 5.5.1 || exit 1
    ! has_peer apache || kill -CONT $peer_pids
    java -Xms1g -Xmx1g -Duser.home="$work" -cp "$jars" "$here/Latency.java" "$rounds" "$seconds" "${servers[@]}" >>"$results" || failed=1
    ! has_peer apache || kill -STOP $peer_pids
    use tide
}

prepare_classic() {
    use single
    tidectl topic create quiet --instance one --queues 1000 >/dev/null && tidectl topic create latency --instance one --queues 8 >/dev/null || exit 1
    ! wants idle || measure_idle
    if wants forward; then
        up pair "$bin" 2
        use pair
        weigh ${ours//,/ }
        tenant pair 1 3 8
        pair_access=$access pair_secret=$secret
    fi
    use tide
}
