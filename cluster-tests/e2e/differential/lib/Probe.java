// What the programs of the differential test share. A program observes a server through official clients, and judges nothing:
//
//     public class Example extends Probe {
//         public static void main(String[] words) {
//             start("send", () -> see("send.status", producer("sender").send(new Message(topic("orders", 4), body)).getSendStatus()));
//             finish();
//         }
//     }
//
// Each observation is a line KEY<TAB>VALUE, which must be the same in every run against one server. So an id, a time or an address
// is reported as its shape, or as its relation to something else that the program saw. A program never learns which server it has.
// A line such as `// Older clients: 4.9.8` makes the longer runs repeat a program with those libraries.
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.exception.*;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

public class Probe {
    static final String NAME_SERVER = System.getProperty("rocketmq.namesrv.addr"), GRPC = System.getProperty("probe.grpc");
    static final String CLUSTER = "DefaultCluster", SUFFIX = System.getProperty("probe.suffix");
    static final int CALL_MS = 30_000, WAIT_MS = 120_000; // These limits only end a case that has failed.

    private static final PrintStream OUT = new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);
    private static final Queue<Thread> cases = new ConcurrentLinkedQueue<>();
    private static volatile boolean hasFailed;
    private static DefaultMQAdminExt admin;

    interface Step {
        void run() throws Exception;
    }

    /** Returns a name for a topic or a group that no other run uses. Observations show it without its suffix. */
    static String name(String base) { return base + SUFFIX; }

    /** Prints an observation. A key may be used once. */
    static void see(String key, Object value) { OUT.println(printable(key) + "\t" + printable(String.valueOf(value))); }

    private static String printable(String text) {
        StringBuilder out = new StringBuilder();
        for (char c : text.replace(SUFFIX, "").toCharArray()) out.append(c < ' ' || c > '~' ? String.format("\\u%04x", (int) c) : c);
        return out.length() == 0 ? "(empty)" : out.toString().replaceAll(" $", "\\\\u0020");
    }

    /** Returns the call's result, or a description of its error. The description has the response code, but not the server's text. */
    static String attempt(Callable<?> call) {
        try {
            return String.valueOf(call.call());
        } catch (Exception error) {
            OUT.println(printable("An attempt failed: " + error));
            for (Throwable cause = error; cause != null; cause = cause.getCause())
                if (cause instanceof MQBrokerException broker) return "error " + broker.getResponseCode();
            return "error " + (error instanceof MQClientException client ? client.getResponseCode() : error.getClass().getSimpleName());
        }
    }

    /** Starts a case, which runs at the same time as the others. An exception fails the program. */
    static void start(String name, Step body) {
        Thread thread = new Thread(() -> {
            try {
                body.run();
            } catch (Throwable error) {
                hasFailed = true;
                System.err.print("the case " + name + " failed: ");
                error.printStackTrace();
            }
        }, name);
        thread.start();
        cases.add(thread);
    }

    /** Waits for all cases, also for those that other cases start. */
    static void join() {
        try {
            for (Thread thread; (thread = cases.poll()) != null;) thread.join();
        } catch (InterruptedException error) {
            hasFailed = true;
        }
    }

    /** Waits for all cases, and ends the process. */
    static void finish() {
        join();
        Runtime.getRuntime().halt(hasFailed ? 1 : 0);
    }

    /** Waits until the condition holds. An exception counts as "not yet". */
    static void await(String what, Callable<Boolean> condition) throws Exception {
        Exception last = null;
        for (long end = System.nanoTime() + WAIT_MS * 1_000_000L; System.nanoTime() < end; Thread.sleep(100)) {
            try {
                if (condition.call()) return;
            } catch (Exception error) {
                last = error;
            }
        }
        throw new IllegalStateException("timed out: " + what, last);
    }

    /** Points a client at the server. Clients with the same instance name share their connections and threads. */
    static <T extends ClientConfig> T configure(T client, String instance) {
        client.setNamesrvAddr(NAME_SERVER);
        client.setInstanceName(name(instance));
        client.setVipChannelEnabled(false);
        client.setMqClientApiTimeout(CALL_MS);
        client.setPollNameServerInterval(2000);
        client.setHeartbeatBrokerInterval(2000);
        client.setPersistConsumerOffsetInterval(1000);
        return client;
    }

    static synchronized DefaultMQAdminExt admin() throws Exception {
        if (admin == null) {
            admin = configure(new DefaultMQAdminExt(CALL_MS), "probe-admin");
            admin.start();
            // On a busy machine a new JVM can take so long for its first request that the server closes the silent connection.
            await("the name server", () -> call(admin, "examineBrokerClusterInfo") != null);
        }
        return admin;
    }

    static DefaultMQProducer producer(String group) throws Exception {
        DefaultMQProducer producer = configure(new DefaultMQProducer(name(group)), "shared");
        producer.setSendMsgTimeout(CALL_MS);
        producer.start();
        return producer;
    }

    /**
     * Waits until the producer has the topic's own route, and returns the topic. Call it before a send that lets the client choose the
     * queue. If the first lookup of a send times out on the client's own lock, the client takes the default topic's four queues.
     */
    static String routed(DefaultMQProducer producer, String topic) throws Exception {
        var inner = producer.getDefaultMQProducerImpl();
        await("the producer's route for " + topic, () -> {
            inner.getmQClientFactory().updateTopicRouteInfoFromNameServer(topic);
            return !inner.isPublishTopicNeedUpdate(topic);
        });
        return topic;
    }

    /** Returns the name of the broker that takes admin calls. */
    static String brokerName() throws Exception { return Collections.min(brokers().keySet()); }

    static String brokerAddress() throws Exception { return brokers().get(brokerName()); }

    // Reflection hides that versions 4 and 5 have these classes in different packages.
    private static synchronized Map<String, String> brokers() throws Exception {
        Map<String, String> addresses = new HashMap<>();
        for (var entry : ((Map<?, ?>) call(call(admin(), "examineBrokerClusterInfo"), "getBrokerAddrTable")).entrySet())
            addresses.put((String) entry.getKey(), (String) call(entry.getValue(), "selectBrokerAddr"));
        return addresses;
    }

    static Object call(Object target, String method) throws Exception { return target.getClass().getMethod(method).invoke(target); }

    /** Creates the topic name(base), waits for its route, and returns its name. */
    static String topic(String base, int queues) throws Exception { return topic(base, queues, null); }

    /** `type` is a message type such as FIFO, or null. */
    static String topic(String base, int queues, String type) throws Exception {
        var config = new org.apache.rocketmq.common.TopicConfig(name(base), queues, queues, 6);
        if (type != null) config.setAttributes(new HashMap<>(Map.of("+message.type", type)));
        admin().createAndUpdateTopicConfig(brokerAddress(), config);
        await("a route for " + base, () -> call(admin(), "examineTopicRouteInfo", name(base)) != null);
        return name(base);
    }

    static Object call(Object target, String method, String argument) throws Exception {
        return target.getClass().getMethod(method, String.class).invoke(target, argument);
    }
}
