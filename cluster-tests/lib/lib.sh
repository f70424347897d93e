# Shared by the end-to-end and the chaos runs: a cluster of our own in a temporary directory, on ports that nobody else has,
# and the official clients. What is downloaded is shared by all checkouts of a machine; what is built of our own sources is
# this checkout's.
#
#   TIDE_PORTS=FIRST-LAST     where clusters may listen (18000-27999); TIDE_E2E_CACHE: where downloads are kept
# shellcheck source=cluster-tests/lib/check.sh
. "$root/cluster-tests/lib/check.sh"
downloads=${TIDE_E2E_CACHE:-/var/tmp/tidemq-e2e}
clients=$root/cluster-tests/clients cache=$root/build/clients
mkdir -p "$downloads" "$cache"

tidectl() { TIDEMQ_DIR=$dir "$root/build/bin/tidectl" "$@"; }
client() { sed -nE "s/.*\"$1\": *\"?([^\",}]*)\"?.*/\1/p" "$dir/client.json" | head -n 1; }

# Builds those of the named programs that are missing, because tools/run builds only the servers and tidectl.
need_programs() {
    local program
    for program; do [ -x "$root/build/bin/$program" ] || ninja -C "$root/build" "$program" >&2 || exit 1; done
}

node_pid() { # name: its pid, from cluster.json
    sed 's/{ *"name"/\n&/g' "$dir/cluster.json" | sed -nE "/\"name\": *\"$1\"/s/.*\"pid\": *([0-9]+).*/\1/p"
}
address() { # name, what for: rpc http grpc raft
    sed 's/{ *"name"/\n&/g' "$dir/cluster.json" | sed -nE "/\"name\": *\"$1\"/s/.*\"$2\": *\"([^\"]+)\".*/\1/p"
}
metric() { curl -s "http://$(address "$1" http)/metrics" | awk -v name="$2" '$1 == name { print $2 }'; } # of a node

# within SECONDS COMMAND...: waits until COMMAND succeeds; fails when it does not in time.
within() {
    local until=$((SECONDS + $1)); shift
    until "$@"; do
        [ $SECONDS -lt $until ] || return 1
        sleep 0.1
    done
}
ended() { # node [exit status]: the supervisor saw its last process end, and how
    grep "node.ended node=$1 " "$dir/supervisor.log" | tail -n 1 | grep "${2+ exit=$2 *$}" >/dev/null
}

# Reserves a block of ports, and sets $ports to its first (harness/ports.py). The reservation lasts as long as this script or a process
# of its cluster lives.
take_ports() {
    local lock
    exec {lock}>>"$downloads/ports.lock" && ports=$(python3 -B -S "$root/cluster-tests/harness/ports.py" "$lock")
}

cluster_up() { # more of `dev up`
    dir=$(mktemp -d /tmp/tidemq-XXXXXX)/cluster
    take_ports && "$root/build/bin/tidectl" dev up --dir "$dir" --port-base "$ports" --detach "$@" >"$dir.log" 2>&1 && return 0
    cat "$dir.log"
    return 1
}
cluster_down() { # and whatever this script still has in the background
    local left; left=$(jobs -rp)
    [ -z "$left" ] || kill $left 2>/dev/null
    "$root/build/bin/tidectl" dev down --dir "$dir" >/dev/null 2>&1
    [ "$failed" -eq 0 ] && rm -rf "$(dirname "$dir")" || echo "logs are kept in $dir"
}

# make_client NAME FUNCTION SOURCE...: FUNCTION makes $cache/NAME of them. One at a time on this machine, and only when a source is not
# what it was the last time: other scripts run what is there.
make_client() {
    local name=$1 function=$2 made=$cache/$1 sum; shift 2
    mkdir -p "$made"
    sum=$(cat "$@" | sha256sum)
    is_made() { [ "$(cat "$made/sources.sum" 2>/dev/null)" = "$sum" ]; }
    is_made || (
        flock 9
        is_made && exit
        "$function" "$made" "$@" >"$made/build.log" 2>&1 && echo "$sum" >"$made/sources.sum" || { tail -n 20 "$made/build.log"; exit 1; }
    ) 9>"$downloads/lock-$name"
}
# download NAME MANIFEST FUNCTION: a folder for each version of MANIFEST, whole or not there; its path is in $have
download() {
    have=$downloads/$1-$(sha256sum <"$2" | cut -c1-12)
    [ -e "$have" ] && return
    rm -rf "$have.part" && mkdir "$have.part" && cp "$2" "$have.part/" && (cd "$have.part" && "$3") && mv "$have.part" "$have"
}

# Node.js refuses an IP address as a TLS server name, and grpc-js passes one. Without that name, it still checks the certificate.
export NODE_OPTIONS="--import \"data:text/javascript,import net from 'node:net'; import tls from 'node:tls'; const { connect } = tls; \
tls.connect = (...args) => { if (net.isIP(args[0].servername)) delete args[0].servername; return connect(...args); };\" ${NODE_OPTIONS:-}"

node_client() { make_client node make_node "$1"/*.js "$1"/package{-lock,}.json; } # source folder
make_node() {
    local made=$1 manifest=${!#}; shift
    download node "${manifest%.json}-lock.json" npm_install && ln -sfn "$have/node_modules" "$made/node_modules" && cp "$@" "$made/"
}
npm_install() { cp "$manifest" . && npm ci --no-audit --no-fund; }

java_client() { make_client java make_java "$1"/*.java "$1/pom.xml"; } # source folder
make_java() { # for Java 25, or for the maven.compiler.release of the pom
    local made=$1 release; shift
    release=$(sed -nE 's/.*<maven.compiler.release>([0-9]+)<.*/\1/p' "${!#}")
    download java "${!#}" maven_classpath && cp "$have/classpath.txt" "$made/" &&
        javac --release "${release:-25}" -encoding UTF-8 -d "$made/classes" -cp "$(cat "$made/classpath.txt")" "${@:1:$#-1}"
}
maven_classpath() { mvn -q -B dependency:build-classpath -Dmdep.outputFile="$PWD/classpath.txt"; }

go_client() { make_client "go-$2" make_go "$1"/*.go "$clients/go/go.mod"; } # source folder, name of the program
make_go() { mkdir -p "$cache/go" && (cd "$(dirname "$2")" && go build -o "$cache/go/${1##*-}" .); }

python_client() { make_client python make_python "$1"/*.py "$1/requirements.txt"; } # source folder
make_python() {
    local made=$1; shift
    download python "${!#}" python_venv && ln -sfn "$have/venv" "$made/venv" && cp "$@" "$made/"
}
python_venv() { python3 -m venv venv && venv/bin/pip install -q -r requirements.txt; }

rust_client() { make_client rust make_rust "$1"/Cargo.{toml,lock} "$1"/src/*.rs "$1"/src/bin/*.rs; } # source folder
make_rust() { # built in the shared folder, where the client's own crates are built already
    mkdir -p "$downloads/rust" && rm -rf "$downloads/rust/src" && cp -r "$(dirname "$2")"/{Cargo.toml,Cargo.lock,src} "$downloads/rust/" &&
        (cd "$downloads/rust" && cargo build --locked) && cp "$downloads"/rust/target/debug/{e2e,load,agent} "$1/"
}

# No registry has the C++ client. TIDE_CPP_CLIENT names the prefix under which the user has installed it, such as /usr/local.
cpp_client() { # source folder
    local library
    for library in "${TIDE_CPP_CLIENT:-/nonexistent}"/{lib,lib64,lib/*-linux-gnu}/librocketmq.so; do
        [ -e "$library" ] && [ -e "$TIDE_CPP_CLIENT/include/rocketmq/Producer.h" ] || continue
        make_client cpp make_cpp "$1/agent.cpp" "$library"
        return
    done
    echo "TIDE_CPP_CLIENT must name the prefix of an installed C++ client, with include/rocketmq and lib/librocketmq.so: see docs/internals/testing.md"
    return 1
}
make_cpp() { g++ -std=c++23 -pthread -I "$TIDE_CPP_CLIENT/include" -o "$1/agent" "$2" "$3" -Wl,-rpath,"$(realpath "${3%/*}")"; }
