# Shared by the runs that kill and pause a cluster of 3 + 3 + 2: who is drawn, and how it goes down and comes back. Draws from RANDOM.
kills=0 pauses=0
declare -A role_nodes=([meta]="meta-1 meta-2 meta-3" [storage]="storage-1 storage-2 storage-3" [compute]="compute-1 compute-2")
everyone=(meta-1 meta-2 meta-3 storage-1 storage-2 storage-3 compute-1 compute-2)
pause() { sleep "$(awk -v r=$RANDOM -v low="$1" -v high="$2" 'BEGIN { printf "%.2f", low + (high - low) * r / 32768 }')"; }
one_of() { local items=($1); echo "${items[RANDOM % ${#items[@]}]}"; }
sends() { cat "$dir"/java.jsonl "$dir"/go.jsonl 2>/dev/null | grep -c '"t":"sent"'; }
note() { echo "$(date +%T.%N | cut -c1-12) $*" >>"$dir/nemesis.log"; }

down() { # nodes; when each was killed is a line of kills.tsv
    for node in "$@"; do
        note kill "$node"
        tidectl dev kill "$node" >>"$dir/kills.log" 2>&1 && kills=$((kills + 1)) || failed=$((failed + 1))
        printf '%s\t%s\n' "$(date +%s%3N)" "$node" >>"$dir/kills.tsv"
    done
}
up() { # each waits until it serves, which may need the others
    local starts=()
    for node in "$@"; do note start "$node"; tidectl dev start "$node" >>"$dir/kills.log" 2>&1 & starts+=($!); done
    for start in "${starts[@]}"; do wait "$start" || { note "a start failed"; failed=$((failed + 1)); }; done
}
hold() { # nodes: stopped as a whole, for 5 to 20 s
    local pids=()
    for node in "$@"; do note pause "$node"; pids+=("$(node_pid "$node")"); pauses=$((pauses + 1)); done
    kill -STOP "${pids[@]}"; pause 5 20; kill -CONT "${pids[@]}"; note resume "$@"
}
victims() { # one node, or two of different roles
    local roles=(meta storage compute) first=$((RANDOM % 3)) second
    drawn=("$(one_of "${role_nodes[${roles[first]}]}")")
    if [ $((RANDOM % 3)) -eq 0 ]; then
        second=$(((first + 1 + RANDOM % 2) % 3))
        drawn+=("$(one_of "${role_nodes[${roles[second]}]}")")
    fi
}

# The official Java and Go clients send and receive, each in a topic of its own, until the file `stop` is there; they are at work on return.
load_up() { # more of their arguments
    for topic in chaos-java chaos-go; do tidectl topic create $topic >/dev/null || failed=$((failed + 1)); done
    java -Xmx512m -cp "$cache/java/classes:$(cat "$cache/java/classpath.txt")" -Drocketmq.log.root="$dir" Load "$(client endpoint)" \
        "$(client accessKey)" "$(client secretKey)" chaos-java chaos-java "$dir/java.jsonl" "$dir/stop" "$@" >"$dir/java.log" 2>&1 &
    java_pid=$!
    "$cache/go/load" "$(client endpoint)" "$(client accessKey)" "$(client secretKey)" chaos-go chaos-go "$dir/go.jsonl" "$dir/stop" "$@" \
        >"$dir/go.log" 2>&1 &
    go_pid=$!
    within 60 load_is_up; sleep 1
}
load_is_up() { grep -q '"t":"got"' "$dir/java.jsonl" 2>/dev/null && grep -q '"t":"got"' "$dir/go.jsonl" 2>/dev/null; }
load_down() {
    touch "$dir/stop"
    wait $java_pid; check "the Java client ran to its end" $?
    wait $go_pid; check "the Go client ran to its end" $?
}
