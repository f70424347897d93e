# shellcheck shell=bash
# What the scripts of this folder share. They source cluster-tests/lib/lib.sh through this file.
root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
# shellcheck source=cluster-tests/lib/lib.sh
. "$root/cluster-tests/lib/lib.sh"
need_programs tidebench
judge=false

at_most() { if $judge; then goal "$1, at most $3" test "$2" -le "$3"; else echo "# $1"; fi; } # text figure limit
now_ms() { date +%s%3N; }
median_of() { printf '%s\n' "$@" | sort -n | sed -n "$(($# / 2 + 1))p"; }
node_pids() { grep -oE '"pid": *[0-9]+' "${dir:?}/cluster.json" | grep -oE '[0-9]+' | paste -sd,; }
bench() { # name of its result, then flags
    local name=$1 usual=(); shift
    [[ " $* " == *" --warmup "* ]] || usual+=(--warmup 0s)
    [[ " $* " == *" --seconds "* ]] || usual+=(--seconds 10m)
    "$root/build/bin/tidebench" --endpoint "$(address compute-1 grpc)" --access-key "$(client accessKey)" --secret-key "$(client secretKey)" \
        --pids "$(node_pids)" "${usual[@]}" "$@" >"$dir/$name.json"
}
figure() { sed -nE "s/.*\"$2\": ([0-9.]+).*/\1/p" "$dir/$1.json"; } # name of a result, key
