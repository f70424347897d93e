// The official Java client, unchanged: SQL92 filters, PRIORITY messages and lite topics.
// That something does not come is shown by a later message that does.
// usage: java Filters ENDPOINT ACCESS_KEY SECRET_KEY PART [COMMAND THAT KILLS THE OWNERS...]
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.IntPredicate;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

public final class Filters {
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    static final Duration INVISIBLE = Duration.ofMinutes(10);
    static final long PATIENCE_MS = 180_000;
    static ClientConfiguration config;
    static Producer producer;

    interface Step { void run() throws Exception; }

    static void same(Object got, Object wanted) {
        if (!got.equals(wanted)) throw new AssertionError("got " + got + ", wanted " + wanted);
    }

    static void until(String what, Callable<Boolean> isSo) throws Exception {
        for (long end = System.currentTimeMillis() + PATIENCE_MS; !isSo.call(); Thread.sleep(20))
            if (System.currentTimeMillis() > end) throw new AssertionError("never: " + what);
    }

    static void refused(Step step, String... words) {
        StringBuilder said = new StringBuilder();
        try {
            step.run();
        } catch (Throwable thrown) {
            for (Throwable cause = thrown; cause != null; cause = cause.getCause()) said.append(cause).append(' ');
        }
        for (String word : words) if (said.indexOf(word) < 0) throw new AssertionError("no \"" + word + "\" in: " + said);
    }

    static MessageBuilder message(String topic, int n) {
        return PROVIDER.newMessageBuilder().setTopic(topic).setBody(Integer.toString(n).getBytes(StandardCharsets.UTF_8));
    }

    static int number(MessageView view) { return Integer.parseInt(StandardCharsets.UTF_8.decode(view.getBody()).toString()); }

    static List<Integer> range(int from, int end) { return IntStream.range(from, end).boxed().collect(Collectors.toList()); }

    static Map<String, FilterExpression> sql(String topic, String text) {
        return new LinkedHashMap<>(Collections.singletonMap(topic, new FilterExpression(text, FilterExpressionType.SQL92)));
    }

    static SimpleConsumer simple(String group, Map<String, FilterExpression> filters) throws ClientException {
        return simple(group, filters, Duration.ZERO);
    }

    static SimpleConsumer simple(String group, Map<String, FilterExpression> filters, Duration await) throws ClientException {
        return PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(config).setConsumerGroup(group)
            .setSubscriptionExpressions(filters).setAwaitDuration(await).build();
    }

    // ---- SQL92

    static void sendOrders() throws Exception {
        for (int n = 0; n < 60; n++) {
            MessageBuilder builder = message("sql", n).setTag(n % 2 == 0 ? "even" : "odd").setKeys("k" + n, "all")
                .addProperty("n", "" + n).addProperty("price", n + ".5").addProperty("vip", "" + (n % 5 == 0));
            if (n % 3 != 0) builder.addProperty("region", n % 3 == 1 ? "Hangzhou" : "Xi'an");
            producer.send(builder.build());
        }
    }

    static void sqlExactSets() throws Exception {
        Map<String, IntPredicate> cases = new LinkedHashMap<>();
        cases.put("region IS NOT NULL AND region = 'Xi''an' AND price > 30.0", n -> n % 3 == 2 && n >= 30);
        cases.put("TAGS IN ('odd') and (n between 10 and 19 or vip = TRUE)", n -> n % 2 == 1 && (n / 10 == 1 || n % 5 == 0));
        cases.put("region <> 'Hangzhou' OR KEYS STARTSWITH 'k3 '", n -> n % 3 == 2 || n == 3);
        cases.put("n < 2 OR region > 1 OR n = 4 OR n = 6", n -> n < 2 || n == 6);
        sendOrders();
        int index = 0;
        for (Map.Entry<String, IntPredicate> one : cases.entrySet()) {
            Set<Integer> wanted = new TreeSet<>(), got = new TreeSet<>();
            IntStream.range(0, 60).filter(one.getValue()).forEach(wanted::add);
            try (SimpleConsumer consumer = simple("sql-" + index++, sql("sql", one.getKey()))) {
                until("all that match " + one.getKey(), () -> {
                    List<MessageView> views = consumer.receive(32, INVISIBLE);
                    for (MessageView view : views) got.add(number(view));
                    return views.isEmpty() && got.containsAll(wanted);
                });
            }
            same(got, wanted);
        }
    }

    static void sqlPush() throws Exception {
        Map<Integer, Integer> attempts = new ConcurrentHashMap<>();
        PushConsumer consumer = PROVIDER.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup("quick")
                .setSubscriptionExpressions(sql("sql", "n >= 55")).setMessageListener(view -> {
                    attempts.merge(number(view), view.getDeliveryAttempt(), Math::max);
                    return number(view) == 59 && view.getDeliveryAttempt() == 1 ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
                }).build();
        sendOrders();
        until("five, and the last again", () -> attempts.size() >= 5 && attempts.getOrDefault(59, 0) >= 2);
        same(new ArrayList<>(new TreeSet<>(attempts.keySet())), range(55, 60));
    }

    static void sqlRefused() throws Exception {
        String[][] cases = { { "region LIKE 'H%'", "no LIKE" }, { "n + 1 > 2", "no arithmetic" }, { "abs(n) > 2", "no functions" },
            { String.join("", Collections.nCopies(1000, "(")) + "TRUE" + String.join("", Collections.nCopies(1000, ")")), "nested" },
            { String.join(" OR ", Collections.nCopies(7300, "n = 1")), "longer than" } };
        try (SimpleConsumer consumer = simple("sql-refused", sql("sql", "TRUE"))) {
            for (String[] one : cases)
                refused(() -> consumer.subscribe("sql", new FilterExpression(one[0], FilterExpressionType.SQL92)).receive(1, INVISIBLE), "40010", one[1]);
        }
    }

    // ---- PRIORITY

    static void priority() throws Exception {
        for (int n = 0; n < 60; n++) producer.send(message("priority", n).setPriority(n * 7 % 10).build());
        List<Integer> levels = new ArrayList<>();
        Set<Integer> got = new TreeSet<>();
        // A short poll gives the other node one second. What that has taken by then is given back, and comes again behind lower ones.
        try (SimpleConsumer consumer = simple("priority", Collections.singletonMap("priority", FilterExpression.SUB_ALL), Duration.ofSeconds(20))) {
            until("all sixty", () -> {
                for (MessageView view : consumer.receive(4, INVISIBLE)) {
                    same(view.getPriority().orElse(-1), number(view) * 7 % 10);
                    if (got.add(number(view))) levels.add(Math.min(view.getPriority().get(), 7)); // the topic has eight queues
                }
                return got.size() == 60;
            });
        }
        for (int shard = 0; shard < 4; shard++) {
            int number = shard;
            List<Integer> own = levels.stream().filter(level -> level % 4 == number).collect(Collectors.toList());
            same(own, own.stream().sorted(Collections.reverseOrder()).collect(Collectors.toList()));
        }
        System.out.println("# priorities as they came: " + levels.stream().map(Object::toString).collect(Collectors.joining()));
    }

    // ---- lite topics

    /** What came of each lite topic, each message where it came first. */
    static final class Heard implements MessageListener {
        final Map<String, List<Integer>> all = new ConcurrentHashMap<>();

        public ConsumeResult consume(MessageView view) {
            all.computeIfAbsent(view.getLiteTopic().orElse(""), name -> new CopyOnWriteArrayList<>()).add(number(view));
            return ConsumeResult.SUCCESS;
        }

        List<Integer> of(String name) { return new ArrayList<>(new LinkedHashSet<>(all.getOrDefault(name, Collections.emptyList()))); }

        void expect(String name, int from, int end) throws Exception {
            until(name + " up to " + end, () -> of(name).contains(end - 1));
            same(of(name), range(from, end));
        }
    }

    static LitePushConsumer lite(String topic, String group, MessageListener listener) throws ClientException {
        return PROVIDER.newLitePushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(group).bindTopic(topic)
            .setMessageListener(listener).build();
    }

    static void sendLite(String topic, String name, int from, int end) throws Exception {
        for (int n = from; n < end; n++) producer.send(message(topic, n).setLiteTopic(name).build());
    }

    static void liteSelective() throws Exception {
        Heard ann = new Heard(), bob = new Heard();
        sendLite("lite", "early", 0, 40);
        LitePushConsumer a = lite("lite", "agents", ann);
        LitePushConsumer b = lite("lite", "agents", bob);
        a.subscribeLite("early");
        for (int i = 0; i < 8; i++) (i % 2 == 0 ? a : b).subscribeLite("session-" + i);
        sendLite("lite", "nobodys", 0, 3);
        for (int n = 0; n < 10; n++) for (int i = 0; i < 8; i++) sendLite("lite", "session-" + i, n, n + 1);
        ann.expect("early", 0, 40);
        for (int i = 0; i < 8; i++) (i % 2 == 0 ? ann : bob).expect("session-" + i, 0, 10);
        a.unsubscribeLite("session-0");
        sendLite("lite", "session-0", 10, 12);
        b.subscribeLite("session-0");
        until("the rest of session-0", () -> bob.of("session-0").contains(11));
        same(ann.of("session-0"), range(0, 10));
        b.subscribeLite("nobodys", OffsetOption.ofTailN(1));
        bob.expect("nobodys", 2, 3);
        same(ann.all.size() + " " + bob.all.size(), "5 6");
    }

    static void liteExclusive() throws Exception {
        Heard ann = new Heard(), bob = new Heard();
        LitePushConsumer a = lite("lite", "exclusive", ann);
        LitePushConsumer b = lite("lite", "exclusive", bob);
        a.subscribeLite("moving");
        b.subscribeLite("moving");
        until("the first is told", () -> a.getLiteTopicSet().isEmpty());
        sendLite("lite", "moving", 0, 5);
        bob.expect("moving", 0, 5);
        same(ann.all, Collections.emptyMap());
    }

    static void liteRetried() throws Exception {
        Heard heard = new Heard();
        sendLite("lite", "busy", 0, 4);
        LitePushConsumer consumer = lite("lite", "twice", view ->
                number(view) == 0 || (number(view) == 1 && view.getDeliveryAttempt() == 1) ? ConsumeResult.FAILURE : heard.consume(view));
        consumer.subscribeLite("busy");
        heard.expect("busy", 1, 4);
    }

    static void liteRefused() throws Exception {
        refused(() -> sendLite("lite", String.join("", Collections.nCopies(65, "x")), 0, 1), "40020", "1 to 64");
        refused(() -> sendLite("lite", "a.b", 0, 1), "40020");
        try (SimpleConsumer consumer = simple("plain", Collections.singletonMap("lite", FilterExpression.SUB_ALL))) {
            refused(() -> consumer.receive(1, INVISIBLE), "40003", "lite consumer");
        }
        LitePushConsumer consumer = lite("sql", "astray", new Heard());
        refused(() -> consumer.subscribeLite("a"), "40002", "of type LITE");
    }

    // A shard of this cluster takes 20 lite topics and 20 subscriptions.
    static void liteQuotas() throws Exception {
        for (int k = 0; k < 12; k++) sendLite("lite", "session-" + k, 0, 1);
        refused(() -> { for (int i = 0; i <= 80; i++) sendLite("lite", "s" + i, 0, 1); }, "42901", "--lite-ttl");
        refused(() -> {
            for (int i = 0; i <= 6; i++) {
                LitePushConsumer consumer = lite("lite", "crowd", new Heard());
                for (int k = 0; k < 12; k++) consumer.subscribeLite("session-" + k);
            }
        }, "42902");
    }

    static void liteExpires() throws Exception {
        Heard heard = new Heard();
        AtomicInteger groups = new AtomicInteger();
        sendLite("brief", "gone", 0, 2);
        until("a new group finds only a new message", () -> {
            Thread.sleep(7000); // the TTL and a sweep; if that was too short, once more
            heard.all.clear();
            int last = 1 + groups.incrementAndGet();
            LitePushConsumer consumer = lite("brief", "late-" + last, heard);
            consumer.subscribeLite("gone");
            sendLite("brief", "gone", last, last + 1);
            for (int i = 0; i < 250 && !heard.of("gone").contains(last); i++) Thread.sleep(20);
            return heard.of("gone").equals(range(last, last + 1));
        });
    }

    static void liteThroughFailover(List<String> killer) throws Exception {
        Heard heard = new Heard();
        LitePushConsumer consumer = lite("lite", "survivors", heard);
        for (int i = 0; i < 4; i++) consumer.subscribeLite("lasting-" + i);
        for (int n = 0; n < 30; n++) {
            if (n == 10) same(new ProcessBuilder(killer).inheritIO().start().waitFor(), 0);
            for (int i = 0; i < 4; i++) {
                String name = "lasting-" + i;
                int number = n;
                until("a send", () -> {
                    try { sendLite("lite", name, number, number + 1); return true; } catch (ClientException again) { return false; }
                });
            }
        }
        for (int i = 0; i < 4; i++) heard.expect("lasting-" + i, 0, 30);
    }

    static void check(String name, Step step) {
        try {
            step.run();
            System.out.println("ok - " + name);
        } catch (Throwable thrown) {
            System.out.println("not ok - " + name + ": " + thrown);
        }
    }

    public static void main(String[] args) throws Exception {
        config = ClientConfiguration.newBuilder().setEndpoints(args[0]).setRequestTimeout(Duration.ofSeconds(60))
            .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2])).build();
        producer = PROVIDER.newProducerBuilder().setClientConfiguration(config).setTopics("sql", "priority", "lite", "brief").build();
        switch (args[3]) {
            case "sql_sets" -> check("each expression gives exactly its messages", Filters::sqlExactSets);
            case "sql_push" -> check("a push consumer gets what matches, and what failed again", Filters::sqlPush);
            case "sql_refused" -> check("LIKE, arithmetic, a function, 1,000 levels and 64 KB are 40010", Filters::sqlRefused);
            case "priority" -> check("all come with their priority, and within a shard the highest first", Filters::priority);
            case "lite_selective" -> check("each client gets its lite topics in order, and no other", Filters::liteSelective);
            case "lite_exclusive" -> check("the newer subscriber takes over, and the older is told", Filters::liteExclusive);
            case "lite_retried" -> check("what fails stays first, until it succeeds or is a dead letter", Filters::liteRetried);
            case "lite_refused" -> check("a bad name, a plain consumer and a plain topic are refused", Filters::liteRefused);
            case "lite_quotas" -> check("beyond the quotas come 42901 and 42902", Filters::liteQuotas);
            case "lite_expires" -> check("what gets no message for its TTL expires", Filters::liteExpires);
            case "lite_failover" -> check("subscriptions and order outlast their owners",
                () -> liteThroughFailover(List.of(args).subList(4, args.length)));
            default -> System.out.println("not ok - there is no part " + args[3]);
        }
        Runtime.getRuntime().halt(0); // push consumers were left open: each would wait 20 s for its polls
    }
}
