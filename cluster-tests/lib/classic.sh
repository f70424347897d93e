# shellcheck shell=bash disable=SC2154,SC2034 # This file shares its variables with lib.sh and with the test script.
# The unchanged clients of the classic protocol. Source lib.sh first.

# A JVM that starts with little CPU time. The clients 4.4 and 4.5 need the opened packages. The last two flags silence
# the warnings about the clients' use of Unsafe and of native libraries, which would mix with their output.
quick_java=(java -Xmx384m -Xss512k -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto -XX:-UsePerfData
    --add-opens java.base/java.nio=ALL-UNNAMED --add-opens java.base/jdk.internal.ref=ALL-UNNAMED
    --sun-misc-unsafe-memory-access=allow --enable-native-access=ALL-UNNAMED)

# classic_jars ARTIFACT VERSION: downloads org.apache.rocketmq:rocketmq-ARTIFACT, and sets $jars to its class path.
# ARTIFACT is client, tools or spring-boot-starter.
classic_jars() {
    local artifact=$1 version=$2 lock status
    exec {lock}>"$downloads/lock-classic-$artifact-$version"
    flock "$lock" && download "classic-$artifact-$version" "$clients/classic-java/pom.xml" resolve_classic_jars &&
        jars=$(cat "$have/classpath.txt")
    status=$?
    exec {lock}>&-
    return $status
}
resolve_classic_jars() {
    local profile=()
    [[ $artifact-$version != client-4.* ]] || profile=(-P client-4)
    mvn -q -B "${profile[@]}" -Dclassic.artifact="$artifact" -Dclassic.version="$version" \
        dependency:build-classpath -Dmdep.outputFile="$PWD/classpath.txt"
}

# apache_servers VERSION: downloads Apache's name server, broker and mqadmin, and writes the words that start a JVM with them to
# $cache/apache-VERSION.command. cluster-tests/lib/classic/apache.py reads that file.
apache_servers() {
    local version=$1
    (
        flock 9 && download "apache-$version" "$root/cluster-tests/perf/pom.xml" resolve_apache_servers &&
            printf '%s\n' "${quick_java[@]}" --add-opens java.base/sun.nio.ch=ALL-UNNAMED -cp "$(cat "$have/classpath.txt")" \
                >"$cache/apache-$version.command.$$" && mv "$cache/apache-$version.command"{.$$,}
    ) 9>"$downloads/lock-apache-$version"
}
resolve_apache_servers() {
    mvn -q -B -P '!proxy' -Dapache.version="$version" dependency:build-classpath -Dmdep.outputFile="$PWD/classpath.txt"
}

# classic_client NAME: builds the agent of `go`, `cpp`, `grpc` or a version of the Java client, and writes the words that start it to
# $cache/classic-NAME.command. cluster-tests/lib/classic/agent.py reads that file.
classic_client() {
    local words
    if [ "$1" = go ]; then
        make_client classic-go make_classic_go "$clients"/classic-go/{main.go,go.mod} || return
        words=("$cache/classic-go/agent")
    elif [ "$1" = cpp ]; then
        make_client classic-cpp make_classic_cpp "$clients"/classic-cpp/{agent.py,requirements.txt} || return
        words=("$cache/classic-cpp/venv/bin/python" -B "$cache/classic-cpp/agent.py")
    elif [ "$1" = grpc ]; then
        go_client "$clients/go/counterpart" counterpart || return
        words=("$cache/go/counterpart")
    else
        make_client classic-java make_classic_java "$clients/classic-java/Agent.java" && classic_jars client "$1" || return
        words=("${quick_java[@]}" -Duser.home=. -cp "$cache/classic-java/classes:$jars" Agent)
    fi
    # Another script may be reading the file.
    printf '%s\n' "${words[@]}" >"$cache/classic-$1.command.$$" && mv "$cache/classic-$1.command"{.$$,}
}
make_classic_go() { (cd "$(dirname "$2")" && go build -o "$1/agent" .); }
make_classic_cpp() { download classic-cpp "$3" python_venv && ln -sfn "$have/venv" "$1/venv" && cp "$2" "$1/"; }
make_classic_java() { classic_jars client 5.5.1 && javac -J-XX:TieredStopAtLevel=1 -proc:none -encoding UTF-8 -d "$1/classes" -cp "$jars" "$2"; }

# shop_client VERSION: builds the applications of the mirror's tests for that version of the Java client, as the agent VERSION-shop.
shop_client() {
    local version=$1
    make_client "shop-$version" make_shop "$clients/classic-java/Shop.java" && classic_jars client "$version" || return
    printf '%s\n' "${quick_java[@]}" -Duser.home=. -cp "$cache/shop-$version/classes:$jars" Shop \
        >"$cache/classic-$version-shop.command.$$" && mv "$cache/classic-$version-shop.command"{.$$,}
}
make_shop() {
    classic_jars client "$version" && javac -J-XX:TieredStopAtLevel=1 -proc:none -encoding UTF-8 -d "$1/classes" -cp "$jars" "$2"
}
