// Which names, tags, keys, properties, bodies and filters a server accepts from a classic application, and what the filters match.
// Older clients: 4.9.8
import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

public class Texts extends Probe {
    static final String HANGZHOU = "\u676d\u5dde", LONG = "x".repeat(5000);
    static DefaultMQProducer producer;
    static DefaultMQPullConsumer puller;

    public static void main(String[] words) {
        start("texts", () -> {
            producer = producer("sender");
            puller = configure(new DefaultMQPullConsumer(name("puller")), "shared");
            puller.setConsumerPullTimeoutMillis(CALL_MS);
            puller.start();
            // Calls fail if they wait for another thread's first connection to the name server for more than 3 s.
            await("the name server", () -> !producer.fetchPublishMessageQueues(topic("first", 1)).isEmpty());
            start("names", Texts::names);
            start("tags", Texts::tags);
            start("keys", Texts::keys);
            start("properties", Texts::properties);
            start("sql", Texts::sql);
        });
        finish();
    }

    /** Quotes a text, and shortens a long one. */
    static String show(String text) {
        return text == null ? "null" : "[" + (text.length() > 90 ? text.substring(0, 12) + "... " + text.length() + " characters" : text) + "]";
    }

    static MessageQueue queueOf(String topic) throws Exception { return new MessageQueue(topic, brokerName(), 0); }

    static List<MessageExt> pullAll(MessageQueue queue, MessageSelector selector) throws Exception {
        List<MessageExt> messages = new ArrayList<>();
        for (long next = 0; ; ) {
            PullResult result = puller.pull(queue, selector, next, 32);
            if (result.getMsgFoundList() != null) messages.addAll(result.getMsgFoundList());
            if ((next = result.getNextBeginOffset()) >= result.getMaxOffset()) return messages;
        }
    }

    static List<String> bodies(Collection<MessageExt> messages) { return messages.stream().map(message -> new String(message.getBody())).toList(); }

    static void awaitEnd(MessageQueue queue, int count) throws Exception { await(count + " messages", () -> puller.maxOffset(queue) >= count); }

    static void names() throws Exception {
        int suffix = SUFFIX.length();
        for (String base : List.of("a_b-C9", "9", "-dash", "ns%orders", "a|b", "|bar", "%percent", "a.b", "a b", HANGZHOU, "rmq_sys_own",
                 "rocketmq-broker-own", "t".repeat(127 - suffix), "t".repeat(128 - suffix))) {
            String topic = name(base);
            see("topic." + show(topic), attempt(() -> producer.send(new Message(topic, new byte[1])).getSendStatus()));
        }
        for (String topic : List.of("BenchmarkTest", "SCHEDULE_TOPIC_XXXX", "RMQ_SYS_TRANS_HALF_TOPIC", "OFFSET_MOVED_EVENT", "TBW102"))
            see("topic." + show(topic), attempt(() -> producer.send(new Message(topic, new byte[1])).getSendStatus()));
        MessageQueue queue = queueOf(topic("groups", 1));
        producer.send(new Message(queue.getTopic(), "one".getBytes()));
        awaitEnd(queue, 1);
        for (String base : List.of("a_b-C9", "GID_shop", "ns%billing", "a|b", "|bar", "%percent", "a.b", "CID_RMQ_SYS_own",
                 "g".repeat(120 - suffix), "g".repeat(121 - suffix)))
            see("group." + show(name(base)), attempt(() -> {
                DefaultMQPullConsumer consumer = configure(new DefaultMQPullConsumer(name(base)), "shared");
                consumer.setConsumerPullTimeoutMillis(CALL_MS);
                consumer.start();
                try {
                    return consumer.pull(queue, "*", 0, 1).getPullStatus();
                } finally {
                    consumer.shutdown();
                }
            }));
    }

    /** "Aa" and "BB" have one hash code, and that of "f5a5a608" is 0. */
    static void tags() throws Exception {
        MessageQueue queue = queueOf(topic("tags", 1));
        List<String> tags = Arrays.asList(null, "a", "b", "A", "a b", " a", "a ", " ", "a|b", "a||b", "|", "a|", "|b", "*", "a*", "a,b", "a\tb",
            "a\nb", "a\u007f", "\u3000a", HANGZHOU, "Aa", "BB", "f5a5a608", "null", LONG);
        for (String tag : tags) {
            Message message = new Message(queue.getTopic(), show(tag).getBytes());
            if (tag != null) message.setTags(tag);
            producer.send(message, queue);
        }
        awaitEnd(queue, tags.size());
        for (MessageExt message : pullAll(queue, MessageSelector.byTag("*"))) see("tag." + new String(message.getBody()), show(message.getTags()));
        List<String> filters = new ArrayList<>(tags);
        filters.addAll(List.of("", " * ", "a || b", "a||b||", "||a", "a|| ||b", "a|||b", "a | b", "a|b || b", "||", " || ", "a || *", "a\t||\nb",
            "Aa || " + HANGZHOU, "missing", "a || a", String.join("||", java.util.stream.IntStream.range(0, 2000).mapToObj(i -> "t" + i).toList()) + "||a"));
        for (String filter : filters) see("tag-filter." + show(filter), attempt(() -> summary(pullAll(queue, MessageSelector.byTag(filter)), tags.size())));
        // A push consumer declares its filter in heartbeats. The last message shows that it has passed all others.
        producer.send(new Message(queue.getTopic(), "end", "end".getBytes()));
        for (String filter : List.of("a b || a|b", "Aa || a\tb", " a ||" + HANGZHOU)) {
            List<MessageExt> got = new CopyOnWriteArrayList<>();
            DefaultMQPushConsumer consumer = configure(new DefaultMQPushConsumer(name("tags-" + filter.length() + filter.charAt(1))
                .replace(' ', '_')), "shared");
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.setConsumeThreadMin(1);
            consumer.setConsumeThreadMax(1);
            consumer.subscribe(queue.getTopic(), filter + "||end");
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                got.addAll(messages);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
            start("push", () -> {
                await("the last message for " + filter, () -> bodies(got).contains("end"));
                see("push-filter." + show(filter), bodies(got));
            });
        }
    }

    static String summary(List<MessageExt> messages, int total) { return messages.size() == total ? "all" : "matches " + bodies(messages); }

    static void keys() throws Exception {
        String topic = topic("keys", 1);
        List<String> texts = List.of("a", "a b", " a", "b  c ", "A", "a,b", "a\tb", "a#b", "Aa", "BB", HANGZHOU, "d d", " ", LONG, "end");
        for (String keys : texts) {
            Message message = new Message(topic, show(keys).getBytes());
            message.setKeys(keys);
            producer.send(message, queueOf(topic));
        }
        await("the index", () -> producer.queryMessage(topic, "end", 32, 0, Long.MAX_VALUE).getMessageList().size() == 1);
        for (MessageExt message : pullAll(queueOf(topic), MessageSelector.byTag("*"))) see("keys." + new String(message.getBody()), show(message.getKeys()));
        for (String key : List.of("a", "b", "c", "A", "a b", " a", "a,b", "a\tb", "a#b", "Aa", HANGZHOU, "d", "missing", LONG))
            see("by-key." + show(key),
                attempt(() -> new TreeSet<>(bodies(producer.queryMessage(topic, key, 32, 0, Long.MAX_VALUE).getMessageList()))));
    }

    static void properties() throws Exception {
        MessageQueue queue = queueOf(topic("properties", 1));
        Map<String, String> cases = new LinkedHashMap<>();
        for (String key : List.of("plain", "with space", " padded ", "a=b", "a.b-c", HANGZHOU, "line\nbreak", "tags", "__own", LONG, "BUYER_ID",
                 "INSTANCE_ID", "SHARDING_KEY", "TRACE_CONTEXT", "CLUSTER", "MSG_REGION", "RETRY_TOPIC", "ORIGIN_MESSAGE_ID", "REAL_TOPIC",
                 "RECONSUME_TIME", "PGROUP", "TRAN_MSG", "WAIT", "DELAY", "TIMER_DELAY_SEC", "__STARTDELIVERTIME"))
            cases.put(key, "value");
        List<String> values = List.of(" ", " padded ", "a\tb\r\n", "nul\0", "one\1two", "one\2two", "\ud83d\ude00", "", "y".repeat(32_000), "y".repeat(33_000));
        for (String value : values) cases.put("value " + show(value), value);
        for (var entry : cases.entrySet()) {
            Message message = new Message(queue.getTopic(), new byte[1]);
            MessageAccessor.putProperty(message, entry.getKey(), entry.getValue());
            see("property." + show(entry.getKey()), attempt(() -> show(roundTrip(queue, message).getProperty(entry.getKey()))));
        }
        Message crowded = new Message(queue.getTopic(), new byte[1]);
        for (int i = 0; i < 2000; i++) crowded.putUserProperty("p" + i, "v");
        see("property.many", attempt(() -> roundTrip(queue, crowded).getProperties().keySet().stream().filter(key -> key.matches("p\\d+")).count()));
        for (int size : new int[] {1, 4096, 4 << 20}) {
            byte[] body = new byte[size];
            Arrays.fill(body, (byte) 0xFF);
            see("body." + size, attempt(() -> Arrays.equals(roundTrip(queue, new Message(queue.getTopic(), body)).getBody(), body)));
        }
    }

    static MessageExt roundTrip(MessageQueue queue, Message message) throws Exception {
        long offset = producer.send(message, queue).getQueueOffset();
        awaitEnd(queue, (int) offset + 1);
        return puller.pull(queue, "*", offset, 1).getMsgFoundList().get(0);
    }

    static void sql() throws Exception {
        MessageQueue queue = queueOf(topic("sql", 1));
        List<String> values = Arrays.asList(null, "1", "2", "01", "+1", "-1", " 1", "1.0", "2.5", "1e3", "3000000000", "true", "TRUE", "false", "abc", "ABC",
            "it's", "a b", HANGZHOU, "NaN");
        for (String value : values) {
            Message message = new Message(queue.getTopic(), "abc".equals(value) ? "paid" : "", "1".equals(value) ? "k1 k2" : "", show(value).getBytes());
            if (value != null) message.putUserProperty("v", value);
            if ("2".equals(value)) {
                for (String key : List.of("a.b", "a-b", "_u", "$d", HANGZHOU)) message.putUserProperty(key, "x");
                MessageAccessor.putProperty(message, "UNIQ_KEY", "ID2");
                MessageAccessor.putProperty(message, "__SHARDINGKEY", "customer");
                message.setDelayTimeLevel(0);
            }
            // If its first route lookup is late, the client takes the route of the default topic, which has more queues.
            producer.send(message, queue);
        }
        awaitEnd(queue, values.size());
        // The client refuses SQL filters itself until the answer to one of its periodic heartbeats has told it the broker's version.
        await("the broker's version", () -> !pullAll(queue, MessageSelector.bySql("TRUE")).isEmpty());
        for (String filter : List.of("v = 1", "v = '1'", "v <> 1", "v <> 'abc'", "v != 1", "v > 1", "v >= 1.0", "v < 2.6", "v = 1.0", "v = -1", "v = 1000",
                 "v > 2147483647", "v = 3000000000", "v = 1L", "v = 0x1", "v = 01", "v > 0.0", "v > .5", "1 = v", "1 < v", "v BETWEEN 1 AND 2",
                 "v NOT BETWEEN 1 AND 2", "v BETWEEN 2 AND 1", "v between 1.0 and 2.5", "v IN ('1', 'abc')", "v NOT IN ('1', 'abc')", "v IN (1, 2)",
                 "v IS NULL", "v IS NOT NULL", "v = NULL", "v = TRUE", "v = FALSE", "v <> TRUE", "TRUE = v", "v", "NOT v", "TRUE", "FALSE", "1 = 1",
                 "NOT (v = 1)", "NOT (v = 'abc')", "NOT v = 1", "v = 1 OR v = 'abc'", "v = 'abc' OR v = 1", "v > 1 OR TRUE", "v IS NULL OR v = 2",
                 "v = 'it''s'", "v = \"abc\"", "v = 'a b'", "v = ''", "v = '" + HANGZHOU + "'", "v > 'a'", "v LIKE 'a%'", "v CONTAINS 'b'",
                 "v NOT CONTAINS 'b'", "v STARTSWITH 'a'", "v ENDSWITH 'C'", "v CONTAINS ''", "v + 1 = 2", "v = v", "V = 1", "a.b = 'x'", "a-b = 'x'",
                 "_u = 'x'", "$d = 'x'", HANGZHOU + " = 'x'", "TAGS = 'paid'", "TAGS IS NULL", "TAGS in ('paid', 'new') and v is not null",
                 "KEYS = 'k1 k2'", "KEYS CONTAINS 'k2'", "UNIQ_KEY = 'ID2'", "__SHARDINGKEY = 'customer'", "DELAY = 0", "v = 1 -- comment\n",
                 "v /* comment */ = 1", "\tv\n=\r1 ", "v = 1;", "v = 1 v", "(v = 1", "v == 1", "*", " "))
            see("sql." + show(filter), attempt(() -> {
                checkSql(queue.getTopic(), filter);
                return summary(pullAll(queue, MessageSelector.bySql(filter)), values.size());
            }));
    }

    /** Makes the call with which a push consumer's start checks its filter. The argument's package depends on the version. */
    static void checkSql(String topic, String filter) throws Exception {
        Object api = puller.getDefaultMQPullConsumerImpl().getRebalanceImpl().getmQClientFactory().getMQClientAPIImpl();
        var check = Arrays.stream(api.getClass().getMethods()).filter(method -> method.getName().equals("checkClientInBroker")).findAny().get();
        Object subscription = check.getParameterTypes()[3].getConstructor(String.class, String.class).newInstance(topic, filter);
        call(subscription, "setExpressionType", "SQL92");
        try {
            check.invoke(api, brokerAddress(), name("puller"), puller.buildMQClientId(), subscription, CALL_MS);
        } catch (java.lang.reflect.InvocationTargetException error) {
            throw (Exception) error.getCause();
        }
    }
}
