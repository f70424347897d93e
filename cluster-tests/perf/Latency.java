// Measures the time from a send to the push consumer's listener, with Apache's classic Java client and its default settings.
//
//   java Latency.java ROUNDS SECONDS NAME,NAME_SERVER,ACCESS_KEY,SECRET_KEY...
//
// It prints one line of JSON for each round and server. A time counts from when the send was due, so a stalled producer adds to it.
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.*;

public class Latency {
    static final int RATE = 5000, BODY_BYTES = 1024, WARMUP_SECONDS = 5, WARMUP_ROUNDS = 4;
    static final long GAP_NS = 1_000_000_000L / RATE;

    record Round(long start, AtomicLongArray waited, CountDownLatch missing) {}

    static class Server implements MessageListenerConcurrently, SendCallback {
        final String name;
        final DefaultMQProducer producer;
        volatile Round round;

        Server(String[] words) throws Exception {
            var credentials = new AclClientRPCHook(new SessionCredentials(words[2], words[3]));
            var consumer = new DefaultMQPushConsumer("latency-" + words[0], credentials);
            name = words[0];
            consumer.setNamesrvAddr(words[1]);
            consumer.setInstanceName(name + "-consumer");
            consumer.subscribe("latency", "*");
            consumer.registerMessageListener(this);
            consumer.start();
            producer = new DefaultMQProducer("latency-" + name, credentials);
            producer.setNamesrvAddr(words[1]);
            producer.setInstanceName(name + "-producer");
            producer.start();
        }

        @Override
        public ConsumeConcurrentlyStatus consumeMessage(List<MessageExt> messages, ConsumeConcurrentlyContext context) {
            Round current = round;
            for (MessageExt message : messages) {
                ByteBuffer body = ByteBuffer.wrap(message.getBody());
                if (body.getLong() != current.start) continue;
                int number = body.getInt();
                if (current.waited.compareAndSet(number, 0, System.nanoTime() - current.start - number * GAP_NS)) current.missing.countDown();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        }

        @Override
        public void onSuccess(SendResult result) {}

        @Override
        public void onException(Throwable error) {} // The round counts the message as missing.

        String measure(int number, int seconds) throws Exception {
            int count = RATE * seconds;
            round = new Round(System.nanoTime(), new AtomicLongArray(count), new CountDownLatch(count));
            for (int i = 0; i < count; i++) {
                long due = round.start + i * GAP_NS;
                while (System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
                byte[] body = BODIES[i % BODIES.length].clone();
                ByteBuffer.wrap(body).putLong(round.start).putInt(i);
                producer.send(new Message("latency", body), this);
            }
            round.missing.await(30, TimeUnit.SECONDS);
            long[] sorted = new long[count];
            Arrays.setAll(sorted, i -> round.waited.get(i) == 0 ? Long.MAX_VALUE : round.waited.get(i));
            Arrays.sort(sorted);
            return String.format("{ \"listener\": \"%s\", \"round\": %d, \"p50Us\": %d, \"p99Us\": %d, \"failed\": %d }", name, number,
                sorted[count / 2] / 1000, sorted[count / 100 * 99] / 1000, round.missing.getCount());
        }
    }

    static final byte[][] BODIES = new byte[1000][];

    public static void main(String[] arguments) throws Exception {
        Random random = new Random(1);
        Arrays.setAll(BODIES, i -> {
            StringBuilder text = new StringBuilder();
            while (text.length() < BODY_BYTES) text.append("{\"item\":").append(random.nextInt()).append(",\"state\":\"paid\"},");
            return text.substring(0, BODY_BYTES).getBytes(StandardCharsets.UTF_8);
        });
        List<Server> servers = new ArrayList<>();
        for (int i = 2; i < arguments.length; i++) servers.add(new Server(arguments[i].split(",")));
        for (int round = 1 - WARMUP_ROUNDS; round <= Integer.parseInt(arguments[0]); round++) {
            for (Server server : servers) {
                String line = server.measure(round, round < 1 ? WARMUP_SECONDS : Integer.parseInt(arguments[1]));
                if (round >= 1) System.out.println(line);
            }
            Collections.reverse(servers);
        }
        System.exit(0);
    }
}
