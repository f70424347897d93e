# shellcheck shell=bash disable=SC2154,SC2034 # This file shares its variables with lib.sh and with the test script.
# A cluster that is made as on real hosts, with `cluster init` and tokens, here on loopback. Source lib.sh first.
# The script then runs in a temporary directory, where the file `out` has the output of the last `ctl`.
take_ports || give_up "no free ports"
work=$(mktemp -d /tmp/tidemq-XXXXXX)
cd "$work" || exit 1
bin=$root/build/bin evidence=$work/out
declare -A pids
clean_up() {
    { kill -9 "${pids[@]}"; wait; } 2>/dev/null
    if [ "$failed" -eq 0 ]; then rm -rf "$work"; else echo "logs are kept in $work"; fi
}
trap clean_up EXIT
export TIDEMQ_CONFIG=$work/config.toml
unset TIDEMQ_DIR TIDEMQ_META TIDEMQ_TLS TIDEMQ_CONTEXT NOTIFY_SOCKET

ctl() { "$bin/tidectl" --timeout 60s "$@" >out 2>&1 </dev/null; }
shows() { "$bin/tidectl" --timeout 60s -o json "${@:2}" >out 2>notes && jq -e "$1" out >/dev/null; } # condition, command
exits() { "${@:3}"; [ $? -eq "$1" ] && grep -q -- "$2" out; }                                         # code, words, command
token() { shows .token token create --role "$@" && jq -r .token out; }
at() { echo "127.0.0.1:$((ports + 100 * ($1 - 1) + $2))"; } # the k-th node of a role, and which of its ten ports
start() { "$bin/tidemq-$2" --data "$1" "${@:3}" >>"$1.log" 2>&1 & pids[$1]=$!; } # directory, role, flags
finish() { local pid=${pids[$1]}; unset "pids[$1]"; wait "$pid" 2>/dev/null; }
stop() { kill "-${2:-TERM}" "${pids[$1]}" && finish "$1"; }
serving() { ctl cluster status; [ "$(grep -c "^$1.* serving" out)" -eq "$2" ]; } # start of the names, count

join_storage() { # k
    start "s$1" storage --join "$(at 1 1)" --token "$(token storage)" --advertise "$(at "$1" 3)" --http "$(at "$1" 4)" \
        --zone "z$1" --volume-bytes 32MiB
}
first_machine() { # a metadata node, a storage node, and the instance `shop` with one replica
    ctl cluster init --data m1 --advertise "$(at 1 1)" --http "$(at 1 2)" && start m1 meta && within 60 serving meta 1 &&
        within 60 test ! -e m1/tls/ca.key && join_storage 1 && within 60 serving storage 1 &&
        ctl instance delete default --yes && ctl instance create shop --replicas 1
}
