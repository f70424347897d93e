# shellcheck shell=bash disable=SC2154,SC2034 # This file shares its variables with lib.sh and with the test script.
# The unchanged clients of the classic protocol. Source lib.sh first.

# A JVM that starts with little CPU time. The clients 4.4 and 4.5 need the opened packages on Java 17.
quick_java=(java -Xmx384m -Xss512k -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto -XX:-UsePerfData
    --add-opens java.base/java.nio=ALL-UNNAMED --add-opens java.base/jdk.internal.ref=ALL-UNNAMED)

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
