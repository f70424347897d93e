# NATS 2.15.3 as the peer: three servers, one JetStream stream with three replicas in files; `default` (a sync every two
# minutes) or `always` (a sync before each answer, our durability). Fetched and built once per machine by `go install`.
# Sourced by run.
nats_version=v2.15.3
nats_port=24222 nats_cluster_port=26222
nats_pids=""

nats_fetch() {
    [ -x "$peer_cache/bin/nats-server" ] && "$peer_cache/bin/nats-server" --version | grep "${nats_version#v}" >/dev/null && return 0
    mkdir -p "$peer_cache/bin"
    GOBIN=$peer_cache/bin go install "github.com/nats-io/nats-server/v2@$nats_version"
}

nats_request() { # port subject payload: prints the answer's payload
    local port=$1 subject=$2 payload=$3 line size
    exec 9<>"/dev/tcp/127.0.0.1/$port" || return 1
    printf 'CONNECT {"verbose":false}\r\nSUB _INBOX.perf 1\r\nPUB %s _INBOX.perf %d\r\n%s\r\n' "$subject" "${#payload}" "$payload" >&9
    while IFS= read -r -t 5 line <&9; do
        line=${line%$'\r'}
        case $line in
        PING) printf 'PONG\r\n' >&9 ;;
        MSG*) size=${line##* }; IFS= read -r -t 5 -N "$size" line <&9; printf '%s\n' "$line"; exec 9>&-; return 0 ;;
        esac
    done
    exec 9>&-
    return 1
}

nats_up() { # default|always directory
    local mode=$1 dir=$2/nats-$1 routes="" i answer
    for i in 0 1 2; do routes="$routes nats-route://127.0.0.1:$((nats_cluster_port + i))"; done
    for i in 0 1 2; do
        mkdir -p "$dir/$i"
        { echo "port: $((nats_port + i))"
          echo "host: 127.0.0.1"
          echo "server_name: n$i"
          echo "jetstream { store_dir: \"$dir/$i\"$([ "$mode" = always ] && echo ', sync_interval: always'), max_file_store: 200GB }"
          echo "cluster { name: perf, listen: 127.0.0.1:$((nats_cluster_port + i)), routes: [ $(echo $routes | sed 's/ /, /g') ] }"
        } >"$dir/$i.conf"
    done
    # One session for the three, as our roles have one: a session is what the scheduler weighs.
    setsid bash -c 'for i in 0 1 2; do "$0" -c "$1/$i.conf" -l "$1/$i.log" & echo $! >"$1/$i.pid"; done; wait' "$peer_cache/bin/nats-server" "$dir" &
    sleep 0.5
    nats_pids=$(cat "$dir"/*.pid | paste -sd,)
    for _ in $(seq 60); do
        sleep 0.5
        answer=$(nats_request $nats_port '$JS.API.STREAM.CREATE.bench' \
            '{"name":"bench","subjects":["bench"],"storage":"file","num_replicas":3}' 2>/dev/null)
        [[ $answer == *'"config"'* || $answer == *'already in use'* ]] && break
    done
    for _ in $(seq 20); do # to the leader's server: no hop inside, the best case for the peer
        answer=$(nats_request $nats_port '$JS.API.STREAM.INFO.bench' '' 2>/dev/null)
        if [[ $answer =~ \"leader\":\ *\"n([0-2])\" ]]; then
            nats_endpoint=127.0.0.1:$((nats_port + BASH_REMATCH[1]))
            return 0
        fi
        sleep 0.5
    done
    tail -n 5 "$dir"/*.log
    return 1
}
nats_down() {
    local pids=${nats_pids//,/ }
    [ -n "$pids" ] || return 0
    kill $pids 2>/dev/null
    for _ in $(seq 50); do kill -0 $pids 2>/dev/null || break; sleep 0.1; done
    nats_pids=""
    rm -rf "$1/nats-default" "$1/nats-always"
}
