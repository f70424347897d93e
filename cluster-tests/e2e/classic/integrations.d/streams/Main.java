// A job of RocketMQ Streams that counts words. Its arguments are the name server and a topic. It prints `(key=WORD, value=COUNT)` for each word.
package integration;

import java.util.List;
import java.util.Properties;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.streams.core.RocketMQStream;
import org.apache.rocketmq.streams.core.rstream.StreamBuilder;
import org.apache.rocketmq.streams.core.running.WorkerThread;
import org.apache.rocketmq.streams.core.topology.TopologyBuilder;
import org.apache.rocketmq.streams.core.util.Pair;

public class Main {
    public static void main(String[] arguments) {
        StreamBuilder builder = new StreamBuilder("counter");
        builder.source(arguments[1], body -> new Pair<Void, String>(null, new String(body)))
            .<String>flatMap(line -> List.of(line.split(" ")))
            .keyBy(word -> word)
            .count()
            .toRStream()
            .print();
        Properties properties = new Properties();
        properties.put(MixAll.NAMESRV_ADDR_PROPERTY, arguments[0]);
        TopologyBuilder topology = builder.build();
        // The job's thread ends if an admin call takes a second, which a cold JVM can need on a busy machine.
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            if (thread instanceof WorkerThread) new RocketMQStream(topology, properties).start();
        });
        new RocketMQStream(topology, properties).start();
    }
}
