// Load by the official Java client with a history of what it asked and heard, for the chaos runs.
// usage: java Load ENDPOINT ACCESS_KEY SECRET_KEY TOPIC GROUP HISTORY.JSONL STOPFILE [SECONDS]
// With SECONDS a push consumer receives, and waits so long behind the last send for what did not come.
import java.io.PrintWriter;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.java.message.MessageViewImpl;

public final class Load {
    static int ahead = 2000; // producers wait when consumers are so many messages behind: all must be received in the end
    static final long PAUSE_MS = Long.parseLong(System.getenv().getOrDefault("TIDE_LOAD_PAUSE_MS", "0")); // after each send
    static final int ATTEMPTS = Integer.parseInt(System.getenv().getOrDefault("TIDE_LOAD_ATTEMPTS", "3")); // 1: no failed send is hidden
    static PrintWriter out;
    static final Set<Integer> sent = ConcurrentHashMap.newKeySet(), got = ConcurrentHashMap.newKeySet();
    static final Set<Integer> left = ConcurrentHashMap.newKeySet(); // not acknowledged, to come again
    static volatile boolean stopped;
    static volatile long lastNews = System.currentTimeMillis();

    static synchronized void write(String format, Object... values) { out.println(String.format(format, values)); }

    static String text(Throwable error) {
        String text = String.valueOf(error.getMessage()).replaceAll("[^ -~]|[\"\\\\]", "'");
        return text.substring(0, Math.min(120, text.length()));
    }

    static byte[] body(int n) {
        StringBuilder builder = new StringBuilder(n + ":");
        while (builder.length() < 20 + n % 3000) builder.append(n % 10);
        return builder.toString().getBytes(StandardCharsets.UTF_8);
    }

    /** Our receipts say where a message stands: shard at 26, queue at 34, offset at 38, attempt at 46. */
    static String place(MessageView view) {
        ByteBuffer raw = ByteBuffer.wrap(Base64.getUrlDecoder().decode(((MessageViewImpl) view).getReceiptHandle())).order(ByteOrder.LITTLE_ENDIAN);
        return String.format("\"place\":\"%d/%d\",\"offset\":%d,\"attempt\":%d", raw.getLong(26), raw.getInt(34), raw.getLong(38), raw.getInt(46));
    }

    static void produce(ClientServiceProvider provider, Producer producer, String topic, AtomicInteger next) throws Exception {
        while (!stopped) {
            if (sent.size() - got.size() > ahead) {
                Thread.sleep(10);
                continue;
            }
            int n = next.getAndIncrement();
            write("{\"t\":\"send\",\"n\":%d,\"at\":%d}", n, System.currentTimeMillis());
            try {
                producer.send(provider.newMessageBuilder().setTopic(topic).setBody(body(n)).addProperty("n", "" + n).build());
                sent.add(n);
                write("{\"t\":\"sent\",\"n\":%d,\"at\":%d}", n, System.currentTimeMillis());
                Thread.sleep(PAUSE_MS);
            } catch (Throwable error) {
                write("{\"t\":\"uncertain\",\"n\":%d,\"at\":%d,\"text\":\"%s\"}", n, System.currentTimeMillis(), text(error));
                Thread.sleep(20);
            }
        }
    }

    static void consume(SimpleConsumer consumer) throws Exception {
        for (;;) {
            long started = System.currentTimeMillis();
            List<MessageView> views = List.of();
            try {
                views = consumer.receive(16, Duration.ofSeconds(10));
            } catch (Throwable error) {
                write("{\"t\":\"receive-error\",\"at\":%d,\"text\":\"%s\"}", System.currentTimeMillis(), text(error));
                Thread.sleep(50);
            }
            for (MessageView view : views) {
                int n = Integer.parseInt(view.getProperties().get("n"));
                String stands = place(view);
                got.add(n);
                lastNews = System.currentTimeMillis();
                write("{\"t\":\"got\",\"n\":%d,%s,\"told\":%d,\"started\":%d,\"at\":%d,\"good\":%b}", n, stands, view.getDeliveryAttempt(),
                    started, System.currentTimeMillis(), view.getBody().equals(ByteBuffer.wrap(body(n))));
                if (n % 50 == 9 && view.getDeliveryAttempt() == 1) { left.add(n); continue; }
                left.remove(n);
                try {
                    consumer.ack(view);
                    write("{\"t\":\"acked\",\"n\":%d,%s,\"at\":%d}", n, stands, System.currentTimeMillis());
                } catch (Throwable error) {
                    write("{\"t\":\"ack-uncertain\",\"n\":%d,%s,\"at\":%d,\"text\":\"%s\"}", n, stands, System.currentTimeMillis(), text(error));
                }
            }
            long silence = System.currentTimeMillis() - lastNews;
            if (stopped && ((silence > 13000 && left.isEmpty() && got.containsAll(sent)) || silence > 45000)) return;
        }
    }

    static ConsumeResult take(MessageView view) {
        int n = Integer.parseInt(view.getProperties().get("n"));
        write("{\"t\":\"got\",\"n\":%d,%s,\"at\":%d,\"good\":%b}", n, place(view), System.currentTimeMillis(), view.getBody().equals(ByteBuffer.wrap(body(n))));
        got.add(n);
        return ConsumeResult.SUCCESS;
    }

    /** Until all has come, or it is too late. A send may be acknowledged after the stop, so the producers end first. */
    static void awaitAll(CountDownLatch producing, long seconds) throws Exception {
        producing.await();
        for (long since = System.currentTimeMillis(); !got.containsAll(sent) && System.currentTimeMillis() - since < seconds * 1000;) Thread.sleep(100);
    }

    public static void main(String[] args) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration config = ClientConfiguration.newBuilder().setEndpoints(args[0])
            .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2])).build();
        String topic = args[3];
        out = new PrintWriter(Files.newBufferedWriter(Path.of(args[5])));
        Path stop = Path.of(args[6]);
        Producer producer = provider.newProducerBuilder().setTopics(topic).setClientConfiguration(config).setMaxAttempts(ATTEMPTS).build();
        Map<String, FilterExpression> all = Map.of(topic, new FilterExpression("*", FilterExpressionType.TAG));
        ExecutorService pool = Executors.newCachedThreadPool();
        AtomicInteger next = new AtomicInteger();
        int producers = args.length > 7 ? 16 : 4;
        CountDownLatch producing = new CountDownLatch(producers);
        if (args.length > 7) {
            ahead = 500; // what waits behind others is not late
            provider.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(args[4]).setSubscriptionExpressions(all)
                .setMessageListener(Load::take).build();
            pool.submit(() -> {
                awaitAll(producing, Long.parseLong(args[7]));
                return null;
            });
        } else {
            SimpleConsumer consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(config).setConsumerGroup(args[4])
                .setAwaitDuration(Duration.ofSeconds(2)).setSubscriptionExpressions(all).build();
            for (int t = 0; t < 8; t++) pool.submit(() -> { consume(consumer); return null; });
        }
        for (int t = 0; t < producers; t++)
            pool.submit(() -> {
                try {
                    produce(provider, producer, topic, next);
                } finally {
                    producing.countDown();
                }
                return null;
            });
        while (!stopped) {
            stopped = Files.exists(stop);
            Thread.sleep(100);
        }
        lastNews = System.currentTimeMillis();
        pool.shutdown();
        pool.awaitTermination(args.length > 7 ? 3600 : 180, TimeUnit.SECONDS);
        synchronized (Load.class) { // nobody acknowledges what the history no longer takes
            out.close();
            Runtime.getRuntime().halt(0);
        }
    }
}
