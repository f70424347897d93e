// The official Java client, unchanged, through the checks of cluster-tests/e2e/clients/send-receive.d/checks.txt.
// usage: java E2e ENDPOINT ACCESS_KEY SECRET_KEY COUNT
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

public final class E2e {
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    static String endpoint, accessKey, secretKey;
    static int passed, failed;
    static final AtomicInteger excuses = new AtomicInteger();

    static ClientConfiguration config(String secret) { return config(secret, true); }

    static ClientConfiguration config(String secret, boolean tls) {
        return ClientConfiguration.newBuilder().setEndpoints(endpoint).setRequestTimeout(Duration.ofSeconds(10)).enableSsl(tls)
            .setCredentialProvider(new StaticSessionCredentialsProvider(accessKey, secret)).build();
    }

    static synchronized void check(String name, String complaint) {
        if (complaint.isEmpty()) passed++; else failed++;
        System.out.println((complaint.isEmpty() ? "ok - java: " : "not ok - java: ") + name + (complaint.isEmpty() ? "" : ": " + complaint));
    }

    static void parallel(int threads, Callable<Void> work) throws Exception {
        ExecutorService pool = Executors.newFixedThreadPool(threads);
        List<Future<Void>> futures = new ArrayList<>();
        for (int t = 0; t < threads; t++) futures.add(pool.submit(work));
        for (Future<Void> future : futures) future.get();
        pool.shutdown();
    }

    static Map<String, Integer> sendAll(String topic, int count) throws Exception { return sendAll(topic, 0, count, true); }

    static Map<String, Integer> sendAll(String topic, int first, int count, boolean tls) throws Exception {
        Map<String, Integer> ids = new ConcurrentHashMap<>();
        AtomicInteger next = new AtomicInteger(first);
        try (Producer producer = PROVIDER.newProducerBuilder().setTopics(topic).setClientConfiguration(config(secretKey, tls)).build()) {
            parallel(16, () -> {
                for (int i = next.getAndIncrement(); i < first + count; i = next.getAndIncrement()) {
                    MessageBuilder builder = PROVIDER.newMessageBuilder().setTopic(topic).setBody(Corpus.body(i));
                    if (!Corpus.tag(i).isEmpty()) builder.setTag(Corpus.tag(i));
                    if (!Corpus.keys(i).isEmpty()) builder.setKeys(Corpus.keys(i).toArray(new String[0]));
                    Corpus.properties(i).forEach(builder::addProperty);
                    ids.put(producer.send(builder.build()).getMessageId().toString(), i);
                }
                return null;
            });
        }
        return ids;
    }

    /** Collects deliveries until all came, or for 30 s nothing new. */
    static final class Collector {
        final int count;
        final Map<Integer, String> seen = new ConcurrentHashMap<>();
        final List<String> trouble = Collections.synchronizedList(new ArrayList<>());
        volatile long last = System.currentTimeMillis();

        Collector(int count) { this.count = count; }

        void take(MessageView view) {
            int i = Integer.parseInt(view.getProperties().get("i"));
            String difference = Corpus.difference(i, view);
            if (!difference.isEmpty()) trouble.add(difference);
            boolean again = seen.put(i, view.getMessageId().toString()) != null;
            if ((again || view.getDeliveryAttempt() != 1) && !excused())
                trouble.add("message " + i + ": attempt " + view.getDeliveryAttempt() + ", came before: " + again);
            last = System.currentTimeMillis();
        }

        boolean over() { return seen.size() >= count || System.currentTimeMillis() - last > 30000; }

        String verdict(Map<String, Integer> ids) {
            if (ids.size() != count) trouble.add(count + " sends have " + ids.size() + " ids");
            ids.forEach((id, i) -> { if (!id.equals(seen.get(i))) trouble.add("message " + i + " did not come"); });
            return trouble.isEmpty() ? "" : trouble.size() + " complaints, first: " + trouble.subList(0, Math.min(3, trouble.size()));
        }
    }

    static SimpleConsumer consumer(String topic, String group, int awaitSeconds) throws Exception {
        return consumer(topic, group, awaitSeconds, "*", true);
    }

    static SimpleConsumer consumer(String topic, String group, int awaitSeconds, String tag, boolean tls) throws Exception {
        return PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(config(secretKey, tls)).setConsumerGroup(group)
            .setAwaitDuration(Duration.ofSeconds(awaitSeconds))
            .setSubscriptionExpressions(Map.of(topic, new FilterExpression(tag, FilterExpressionType.TAG))).build();
    }

    /**
     * A poll that ran out of time may have had messages: they come a second time, and rightly so. Each such poll excuses as many as it
     * could have had; other errors excuse nothing.
     */
    static List<MessageView> receive(SimpleConsumer consumer, int invisibleSeconds) {
        final int limit = 32;
        try {
            return consumer.receive(limit, Duration.ofSeconds(invisibleSeconds));
        } catch (Exception error) {
            if (chain(error).matches("(?is).*(deadline|time.?out|timed out).*")) excuses.addAndGet(limit);
            System.out.println("# java: receive: " + error);
            return List.of();
        }
    }

    static boolean excused() { return excuses.getAndUpdate(left -> Math.max(0, left - 1)) > 0; }

    static String chain(Throwable error) {
        StringBuilder text = new StringBuilder();
        for (Throwable at = error; at != null; at = at.getCause()) text.append(at).append("; ");
        return text.toString();
    }

    static String simple(String topic, String group, int count, Map<String, Integer> ids, boolean tls) throws Exception {
        Collector collector = new Collector(count);
        try (SimpleConsumer consumer = consumer(topic, group, 3, "*", tls)) {
            parallel(8, () -> {
                while (!collector.over())
                    for (MessageView view : receive(consumer, 20)) { collector.take(view); consumer.ack(view); }
                return null;
            });
        }
        return collector.verdict(ids);
    }

    static PushConsumer push(String topic, String group, MessageListener listener) throws Exception {
        return PROVIDER.newPushConsumerBuilder().setClientConfiguration(config(secretKey)).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, new FilterExpression("*", FilterExpressionType.TAG))).setMessageListener(listener).build();
    }

    static String pushed(String topic, String group, int count, Map<String, Integer> ids) throws Exception {
        Collector collector = new Collector(count);
        try (PushConsumer consumer = push(topic, group, view -> { collector.take(view); return ConsumeResult.SUCCESS; })) {
            while (!collector.over()) Thread.sleep(50);
        }
        return collector.verdict(ids);
    }

    static final class Redelivery {
        final List<String> trouble = new ArrayList<>();
        final Map<Integer, Long> asked = new HashMap<>();
        final Map<Integer, Integer> attempts = new HashMap<>();
        final Set<Integer> acked = new HashSet<>();

        /** Until so many are acknowledged or the time is over. */
        void take(SimpleConsumer consumer, int wanted, int seconds) throws Exception {
            for (long started = System.currentTimeMillis(); acked.size() != wanted && System.currentTimeMillis() - started < seconds * 1000L;) {
                long now = System.currentTimeMillis(); // it is invisible from a later time on
                for (MessageView view : receive(consumer, 10)) {
                    int i = Integer.parseInt(view.getProperties().get("i")), attempt = view.getDeliveryAttempt();
                    boolean again = attempts.containsKey(i);
                    if (acked.contains(i)) trouble.add(i + " was acknowledged and came again");
                    if (attempt != attempts.getOrDefault(i, 0) + 1 && !excused()) trouble.add(i + ": attempt " + attempt + " after " + attempts.get(i));
                    if (again && System.currentTimeMillis() - asked.get(i) < 9900) trouble.add(i + " came back too early");
                    attempts.put(i, attempt);
                    asked.put(i, now);
                    if (again || i % 2 == 0) { consumer.ack(view); acked.add(i); }
                }
            }
        }
    }

    /** What is not acknowledged comes back with the next attempt after its invisible time; the rest never. */
    static String redelivery(String topic, String group) throws Exception {
        int count = sendAll(topic, 20, 40, true).size(); // none of megabytes: what is timed does not wait for one
        Redelivery all = new Redelivery();
        try (SimpleConsumer consumer = consumer(topic, group, 1)) {
            all.take(consumer, count, 90);
            if (all.acked.size() != count)
                all.trouble.add(all.attempts.size() + " of " + count + " came, " + all.acked.size() + " as often as they should");
            all.take(consumer, -1, 12);
        }
        return all.trouble.isEmpty() ? "" : all.trouble.subList(0, Math.min(3, all.trouble.size())).toString();
    }

    /** 1 s instead of two minutes. */
    static String changed(String topic, String group) throws Exception {
        sendAll(topic, 1);
        try (SimpleConsumer consumer = consumer(topic, group, 2)) {
            long at = 0;
            for (long started = System.currentTimeMillis(); System.currentTimeMillis() - started < 100000;)
                for (MessageView view : receive(consumer, 120)) {
                    if (view.getDeliveryAttempt() == 1) {
                        at = System.currentTimeMillis();
                        consumer.changeInvisibleDuration(view, Duration.ofSeconds(1));
                        continue;
                    }
                    long took = System.currentTimeMillis() - at;
                    consumer.ack(view);
                    return view.getDeliveryAttempt() == 2 && took > 950 ? "" : "attempt " + view.getDeliveryAttempt() + " after " + took + " ms";
                }
        }
        return "it did not come back";
    }

    /** A listener that fails twice: again by the ladder that every group has, 10 s and 30 s; its third step is a minute. */
    static String nack(String topic, String group) throws Exception {
        sendAll(topic, 1);
        List<Long> times = Collections.synchronizedList(new ArrayList<>());
        List<Integer> attempts = Collections.synchronizedList(new ArrayList<>());
        try (PushConsumer consumer = push(topic, group, view -> {
            attempts.add(view.getDeliveryAttempt());
            times.add(System.currentTimeMillis());
            return times.size() < 3 ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
        })) {
            for (long started = System.currentTimeMillis(); times.size() < 3 && System.currentTimeMillis() - started < 100000;) Thread.sleep(50);
        }
        if (!attempts.equals(List.of(1, 2, 3))) return "attempts " + attempts;
        long first = times.get(1) - times.get(0), second = times.get(2) - times.get(1);
        return first > 9900 && first < 29900 && second > 29900 && second < 59900 ? "" : "after " + first + " and " + second + " ms";
    }

    /** A group of two attempts: then the message is in %DLQ%group, whole, and no longer the group's. */
    static String dead(String topic, String group) throws Exception {
        Map<String, Integer> ids = sendAll(topic, 1);
        List<Integer> attempts = new ArrayList<>();
        List<MessageView> letters = new ArrayList<>();
        try (SimpleConsumer failing = consumer(topic, group, 2); SimpleConsumer reader = consumer("%DLQ%" + group, group + "-letters", 2)) {
            for (long until = System.currentTimeMillis() + 60000; System.currentTimeMillis() < until;)
                for (MessageView view : receive(failing, 30)) {
                    attempts.add(view.getDeliveryAttempt());
                    failing.changeInvisibleDuration(view, Duration.ofSeconds(1));
                    if (attempts.size() == 2) until = System.currentTimeMillis() + 5000; // would a third come, it were by then
                }
            for (long started = System.currentTimeMillis(); letters.isEmpty() && System.currentTimeMillis() - started < 60000;)
                letters.addAll(receive(reader, 30));
            for (MessageView letter : letters) reader.ack(letter);
        }
        boolean whole = letters.size() == 1 && ids.containsKey(letters.get(0).getMessageId().toString())
            && letters.get(0).getDeliveryAttempt() == 1 && Corpus.difference(0, letters.get(0)).isEmpty();
        return whole && attempts.equals(List.of(1, 2)) ? "" : "attempts " + attempts + ", " + letters.size() + " letters";
    }

    static String filtered(String topic, String group) throws Exception {
        sendAll(topic, 100);
        List<String> got = new ArrayList<>();
        try (SimpleConsumer consumer = consumer(topic, group, 1, "red || blue", true)) {
            for (long until = System.currentTimeMillis() + 60000; System.currentTimeMillis() < until;) {
                for (MessageView view : receive(consumer, 120)) {
                    got.add(view.getTag().orElse(""));
                    consumer.ack(view);
                }
                if (got.size() == 40) until = Math.min(until, System.currentTimeMillis() + 3000); // would the others come, it were by now
            }
        }
        return got.size() == 40 && Set.of("red", "blue").containsAll(got) ? "" : got.size() + " came: " + new HashSet<>(got);
    }

    static String refused(String topic, String secret, String code) {
        try (Producer producer = PROVIDER.newProducerBuilder().setTopics(topic).setClientConfiguration(config(secret)).build()) {
            return "it started: " + producer;
        } catch (Exception error) {
            return chain(error).matches("(?s).*response-code=" + code + ".*") ? "" : "another error: " + chain(error);
        }
    }

    public static void main(String[] args) throws Exception {
        endpoint = args[0];
        accessKey = args[1];
        secretKey = args[2];
        int count = Integer.parseInt(args[3]);
        Map<String, Integer> ids = sendAll("e2e-java-all", count);
        Map<String, Callable<String>> sets = new LinkedHashMap<>(), works = new LinkedHashMap<>();
        sets.put("exact set by simple consumers", () -> simple("e2e-java-all", "e2e-java-simple", count, ids, true));
        sets.put("exact set by a push consumer", () -> pushed("e2e-java-all", "e2e-java-push", count, ids));
        sets.put("exact set in clear text",
            () -> simple("e2e-java-clear", "e2e-java-clear", 200, sendAll("e2e-java-clear", 0, 200, false), false));
        works.put("tags filter", () -> filtered("e2e-java-tags", "e2e-java-tags"));
        works.put("unacknowledged comes again after its time, acknowledged never", () -> redelivery("e2e-java-again", "e2e-java-again"));
        works.put("a changed invisible time holds", () -> changed("e2e-java-invisible", "e2e-java-invisible"));
        works.put("a nack comes again by the ladder's first two steps", () -> nack("e2e-java-nack", "e2e-java-nack"));
        works.put("after the last attempt it is a dead letter", () -> dead("e2e-java-dead", "e2e-java-dead"));
        works.put("a wrong secret is refused", () -> refused("e2e-java-all", "wrong", "401\\d\\d"));
        works.put("an unknown topic is refused", () -> refused("no-such-topic", secretKey, "404\\d\\d"));
        all(sets);
        System.out.println("# java: from now on it mostly waits");
        all(works);
        System.out.println(passed + " passed, " + failed + " failed");
        System.exit(failed == 0 ? 0 : 1);
    }

    static void all(Map<String, Callable<String>> works) throws Exception {
        ExecutorService pool = Executors.newCachedThreadPool();
        for (Map.Entry<String, Callable<String>> work : works.entrySet())
            pool.submit(() -> {
                try {
                    check(work.getKey(), work.getValue().call());
                } catch (Throwable error) {
                    check(work.getKey(), error.toString());
                }
            });
        pool.shutdown();
        if (!pool.awaitTermination(300, TimeUnit.SECONDS)) check("all ended in 300 s", "no");
    }
}
