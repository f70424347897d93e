# Apache RocketMQ 5.5.1 as the peer: one JVM with broker and proxy (local mode, SYNC_FLUSH, 2 GB heap) and a
# name server, fetched from Maven Central once per machine. Needs $here and cluster-tests/lib/lib.sh.
peer_cache=${TIDE_PEER_CACHE:-/var/tmp/tidemq-peer}
peer_classpath=$peer_cache/classpath-5.5.1.txt
peer_java=(java --add-exports=java.base/jdk.internal.ref=ALL-UNNAMED --add-exports=java.base/sun.nio.ch=ALL-UNNAMED
    --add-opens=java.base/java.nio=ALL-UNNAMED -XX:+UseG1GC -XX:-UseDynamicNumberOfCompilerThreads)

peer_fetch() {
    mkdir -p "$peer_cache"
    [ -s "$peer_classpath" ] ||
        (cd "$here" && mvn -q -B dependency:build-classpath -Dmdep.outputFile="$peer_classpath") || return 1
}

peer_up() { # directory on the file system that is measured
    local home=$1/peer
    peer_start "$1" && peer_topic bench && peer_topic latency
}
peer_start() { # directory, more lines of broker.conf; sets the addresses peer_grpc, peer_classic and peer_name_server
    local home=$1/peer ports
    take_ports || return 1
    # The broker also listens two ports below its own, and one above.
    peer_name_server=127.0.0.1:$ports peer_classic=127.0.0.1:$((ports + 3)) peer_grpc=127.0.0.1:$((ports + 5))
    mkdir -p "$home/conf" "$home/logs"
    peer_java+=("-Drocketmq.home.dir=$home" "-Duser.home=$home" -cp "$(cat "$peer_classpath")")
    echo "listenPort=$ports" >"$home/conf/namesrv.conf"
    cat >"$home/conf/broker.conf" <<C
brokerClusterName=DefaultCluster
brokerName=broker-a
brokerId=0
brokerIP1=127.0.0.1
listenPort=${peer_classic#*:}
namesrvAddr=$peer_name_server
brokerRole=ASYNC_MASTER
flushDiskType=SYNC_FLUSH
storePathRootDir=$home/store
autoCreateTopicEnable=false
${2:-}
C
    cat >"$home/conf/proxy.json" <<C
{ "rocketMQClusterName": "DefaultCluster", "proxyMode": "LOCAL", "namesrvAddr": "$peer_name_server",
  "localServeAddr": "127.0.0.1", "grpcServerPort": ${peer_grpc#*:}, "remotingListenPort": $((ports + 6)) }
C
    setsid "${peer_java[@]}" -Xms256m -Xmx256m org.apache.rocketmq.namesrv.NamesrvStartup -c "$home/conf/namesrv.conf" >"$home/logs/namesrv.out" 2>&1 &
    peer_namesrv=$!
    sleep 4
    setsid "${peer_java[@]}" -Xms2g -Xmx2g -XX:MaxDirectMemorySize=2g org.apache.rocketmq.proxy.ProxyStartup -pm local -pc "$home/conf/proxy.json" \
        -bc "$home/conf/broker.conf" -n "$peer_name_server" >"$home/logs/proxy.out" 2>&1 &
    peer_broker=$!
    within 180 peer_listens || { tail -n 20 "$home"/logs/*.out; return 1; }
}
peer_listens() {
    (: <"/dev/tcp/${peer_grpc/://}") 2>/dev/null
}
peer_topic() { # name; `home` is that of peer_up
    for _ in 1 2 3 4 5; do
        "${peer_java[@]}" -Xmx256m org.apache.rocketmq.tools.command.MQAdminStartup updateTopic -n "$peer_name_server" -c DefaultCluster \
            -t "$1" -r 8 -w 8 -a +message.type=NORMAL >"$home/logs/topic.out" 2>&1
        grep -q success "$home/logs/topic.out" && return 0
        sleep 2
    done
    tail -n 20 "$home"/logs/*.out
    return 1
}
peer_down() { kill "$peer_broker" "$peer_namesrv" 2>/dev/null; wait "$peer_broker" "$peer_namesrv" 2>/dev/null; }
