// What a gRPC application sees of messages, and what happens to a message that crosses between the two protocols.
//
// Each type of topic gets messages from a gRPC producer and from a classic one. A simple consumer and a classic consumer read them all.
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.UnaryOperator;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.*;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;

public class Protocols extends Probe {
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    static final ClientConfiguration CONFIG =
        ClientConfiguration.newBuilder().setEndpoints(GRPC).enableSsl(false).setRequestTimeout(Duration.ofMillis(CALL_MS)).build();
    static final Map<String, String> ids = new ConcurrentHashMap<>();
    static final Set<String> checks = ConcurrentHashMap.newKeySet();
    static final Set<String> routedTopics = ConcurrentHashMap.newKeySet();
    static volatile long dueMs;
    static Producer grpc;
    static TransactionMQProducer classic;
    static DefaultMQPullConsumer puller;

    public static void main(String[] words) {
        start("protocols", () -> {
            String transactions = topic("transaction", 1, "TRANSACTION");
            grpc = PROVIDER.newProducerBuilder().setClientConfiguration(CONFIG).setTopics(transactions).setTransactionChecker(view -> {
                if (kindOf(view).equals("grpc-checked") && checks.add(kindOf(view))) seeView("check", view);
                return TransactionResolution.COMMIT;
            }).build();
            classic = configure(new TransactionMQProducer(name("sender")), "shared");
            classic.setSendMsgTimeout(CALL_MS);
            classic.setTransactionListener(new TransactionListener() {
                public LocalTransactionState executeLocalTransaction(org.apache.rocketmq.common.message.Message message, Object unused) {
                    return LocalTransactionState.COMMIT_MESSAGE;
                }

                public LocalTransactionState checkLocalTransaction(MessageExt message) { return LocalTransactionState.COMMIT_MESSAGE; }
            });
            classic.start();
            puller = configure(new DefaultMQPullConsumer(name("puller")), "shared");
            puller.start();
            start("delay", Protocols::delay);
            start("normal", Protocols::normal);
            start("fifo", Protocols::fifo);
            start("transaction", () -> transactions(transactions));
            start("dead letter", Protocols::deadLetter);
            start("texts", Protocols::texts);
            start("filters", Protocols::filters);
        });
        finish();
    }

    // ---- Sending

    static MessageBuilder draft(String topic, String kind) {
        return PROVIDER.newMessageBuilder().setTopic(topic).setBody((kind + ":").getBytes()).setTag("paid").setKeys("k1", "k2")
            .addProperty("city", "\u676d\u5dde = a b");
    }

    /** The client corrupts its telemetry stream if two threads find the same new node, so first sends to topics take turns. */
    static SendReceipt sendRouted(org.apache.rocketmq.client.apis.message.Message message) throws Exception {
        if (routedTopics.contains(message.getTopic())) return grpc.send(message);
        synchronized (routedTopics) {
            SendReceipt receipt = grpc.send(message);
            routedTopics.add(message.getTopic());
            return receipt;
        }
    }

    static void sendGrpc(String topic, String kind, UnaryOperator<MessageBuilder> change) throws Exception {
        SendReceipt receipt = sendRouted(change.apply(draft(topic, kind)).build());
        ids.put(kind, receipt.getMessageId().toString());
        see("receipt." + kind, receipt.getRecallHandle().isEmpty() ? "no recall handle" : "a recall handle");
    }

    static void sendClassic(String topic, String kind, int size, String... properties) throws Exception {
        var message = new org.apache.rocketmq.common.message.Message(topic, "paid", "k1 k2", (kind + ":" + "x".repeat(size)).getBytes());
        message.putUserProperty("city", "\u676d\u5dde = a b");
        for (int i = 0; i < properties.length; i += 2) MessageAccessor.putProperty(message, properties[i], properties[i + 1]);
        routed(classic, topic);
        ids.put(kind, (kind.endsWith("committed") ? classic.sendMessageInTransaction(message, null) : classic.send(message)).getMsgId());
    }

    // ---- Receiving

    static String group(String base, boolean isOrdered) throws Exception {
        SubscriptionGroupConfig config = new SubscriptionGroupConfig();
        config.setGroupName(name(base));
        config.setConsumeMessageOrderly(isOrdered);
        config.setRetryMaxTimes(1);
        admin().createAndUpdateSubscriptionGroupConfig(brokerAddress(), config);
        return name(base);
    }

    static SimpleConsumer consumer(String group, String topic, FilterExpression filter) throws Exception {
        return PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(CONFIG).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, filter)).setAwaitDuration(Duration.ofSeconds(5)).build();
    }

    static String kindOf(MessageView view) { return StandardCharsets.UTF_8.decode(view.getBody()).toString().split(":")[0]; }

    /** Ignores duplicates, like pull(): Apache commits a transaction twice if two checks are answered. */
    static List<MessageView> receive(SimpleConsumer consumer, int count) throws Exception {
        Map<String, MessageView> views = new HashMap<>();
        await(count + " messages for " + consumer.getConsumerGroup(), () -> {
            consumer.receive(32, Duration.ofMinutes(5)).forEach(view -> views.putIfAbsent(kindOf(view), view));
            return views.size() >= count;
        });
        return List.copyOf(views.values());
    }

    static List<MessageExt> pull(String topic, int count) throws Exception {
        Map<String, MessageExt> messages = new HashMap<>();
        await(count + " messages in " + topic, () -> {
            for (var queue : puller.fetchSubscribeMessageQueues(topic))
                for (var message : Objects.requireNonNullElse(puller.pull(queue, "*", 0, 32).getMsgFoundList(), List.<MessageExt>of()))
                    messages.putIfAbsent(new String(message.getBody()), message);
            return messages.size() >= count;
        });
        return List.copyOf(messages.values());
    }

    static List<MessageView> readBothWays(String topic, String group, int count) throws Exception {
        List<MessageView> views = receive(consumer(group, topic, FilterExpression.SUB_ALL), count);
        views.forEach(view -> seeView("grpc", view));
        for (MessageExt message : pull(topic, count))
            if (new String(message.getBody()).startsWith("grpc")) seeClassic("classic", message);
        return views;
    }

    static String shape(String kind, Object value) {
        String text = String.valueOf(value);
        return text.equals(ids.get(kind)) ? "the send's id" : text.equals("" + dueMs) ? "the wanted time"
            : text.replaceAll("\\b1\\d{12}\\b", "<time>").replaceAll("\\b[0-9A-F]{32,56}\\b", "<id>");
    }

    static String hostShape(String host) {
        return host.equals(org.apache.rocketmq.client.java.misc.Utilities.hostName()) ? "the host's name" : host.replaceAll(":\\d+$", ":<port>");
    }

    static void seeView(String stage, MessageView view) {
        String kind = kindOf(view), key = stage + "." + kind + ".";
        see(key + "content", List.of(view.getTopic(), view.getBody().remaining() + " bytes", view.getTag(), new TreeSet<>(view.getKeys())));
        see(key + "id", shape(kind, view.getMessageId()));
        see(key + "born", hostShape(view.getBornHost()) + " at " + shape(kind, view.getBornTimestamp()));
        see(key + "attempt", view.getDeliveryAttempt());
        view.getMessageGroup().ifPresent(group -> see(key + "messageGroup", group));
        view.getDeliveryTimestamp().ifPresent(time -> see(key + "deliveryTime", shape(kind, time)));
        view.getProperties().forEach((name, value) -> see(key + name, name.equals("TRANSACTION_CHECK_TIMES") ? "a count" : shape(kind, value)));
    }

    static void seeClassic(String stage, MessageExt message) {
        String kind = new String(message.getBody()).split(":")[0], key = stage + "." + kind + ".";
        see(key + "content", List.of(message.getTopic(), message.getBody().length + " bytes", "flag " + message.getFlag()));
        see(key + "id", shape(kind, message.getMsgId()));
        see(key + "sysFlag", message.getSysFlag());
        see(key + "reconsumeTimes", message.getReconsumeTimes());
        see(key + "transactionId", shape(kind, message.getTransactionId()));
        see(key + "bornHost", ((InetSocketAddress) message.getBornHost()).getAddress().getHostAddress());
        message.getProperties().forEach((name, value) -> see(key + name, switch (name) {
            case "MIN_OFFSET", "MAX_OFFSET" -> Long.parseLong(value) > message.getQueueOffset() ? "above its offset" : "up to its offset";
            case "KEYS" -> new TreeSet<>(List.of(value.split(" ")));
            case "__BORNHOST" -> hostShape(value);
            case "POP_CK" -> value.split(" ").length + " parts";
            case "TRANSACTION_CHECK_TIMES" -> "a count";
            default -> shape(kind, value);
        }));
    }

    // ---- The types of message

    static void normal() throws Exception {
        String topic = topic("normal", 1, "NORMAL"), group = group("normal", false);
        sendGrpc(topic, "grpc-normal", draft -> draft);
        sendGrpc(topic, "grpc-large", draft -> draft.setBody(("grpc-large:" + "x".repeat(20_000)).getBytes()));
        sendClassic(topic, "classic-normal", 0);
        sendClassic(topic, "classic-compressed", 20_000);
        sendClassic(topic, "classic-odd", 0, "KEYS", "a  b ", "TAGS", "a|b", "WAIT", "false", "CORRELATION_ID", "7", "UNIQ_KEY", "k".repeat(300));
        sendOn(readBothWays(topic, group, 5), topic("copies", 1, "NORMAL"));
    }

    /** An application that copies all properties must be able to send them. */
    static void sendOn(List<MessageView> views, String target) {
        for (MessageView view : views)
            see("sent-on." + kindOf(view), attempt(() -> {
                MessageBuilder copy = PROVIDER.newMessageBuilder().setTopic(target).setBody(new byte[1]);
                view.getProperties().forEach(copy::addProperty);
                return sendRouted(copy.build()) != null;
            }));
    }

    static void fifo() throws Exception {
        String topic = topic("fifo", 1, "FIFO"), group = group("fifo", true);
        sendGrpc(topic, "grpc-fifo", draft -> draft.setMessageGroup("customer-1"));
        sendClassic(topic, "classic-fifo", 0, "__SHARDINGKEY", "customer-2");
        readBothWays(topic, group, 2);
    }

    static void delay() throws Exception {
        String topic = topic("delay", 1, "DELAY"), group = group("delay", false);
        dueMs = System.currentTimeMillis() / 1000 * 1000 + 18_000;
        sendGrpc(topic, "grpc-delay", draft -> draft.setDeliveryTimestamp(dueMs));
        sendClassic(topic, "classic-at", 0, "TIMER_DELIVER_MS", "" + dueMs);
        sendClassic(topic, "classic-level", 0, "DELAY", "1");
        sendClassic(topic, "classic-seconds", 0, "TIMER_DELAY_SEC", "2");
        sendOn(readBothWays(topic, group, 4), topic("delay-copies", 1, "NORMAL"));
    }

    static void transactions(String topic) throws Exception {
        String group = group("transaction", false);
        sendClassic(topic, "classic-committed", 0, "CHECK_IMMUNITY_TIME_IN_SECONDS", "600");
        ids.put("grpc-checked", grpc.send(draft(topic, "grpc-checked").build(), grpc.beginTransaction()).getMessageId().toString());
        sendOn(readBothWays(topic, group, 2), topic("transaction-copies", 1, "NORMAL"));
    }

    static void deadLetter() throws Exception {
        String topic = topic("failing", 1, "NORMAL"), group = group("failing", false);
        SimpleConsumer consumer = consumer(group, topic, FilterExpression.SUB_ALL);
        sendGrpc(topic, "grpc-failing", draft -> draft);
        consumer.changeInvisibleDuration(receive(consumer, 1).get(0), Duration.ofSeconds(1));
        MessageView retry = receive(consumer, 1).get(0);
        seeView("retry", retry);
        consumer.changeInvisibleDuration(retry, Duration.ofSeconds(1));
        // Apache's proxy moves the message when a receive finds it.
        await("the dead letter", () -> consumer.receive(1, Duration.ofMinutes(5)).isEmpty()
            && admin().examineTopicStats("%DLQ%" + group).getOffsetTable().values().stream().anyMatch(queue -> queue.getMaxOffset() > 0));
        seeClassic("dead", pull("%DLQ%" + group, 1).get(0));
    }

    // ---- What is accepted

    static void texts() throws Exception {
        String topic = topic("texts", 1, "NORMAL");
        Map<String, UnaryOperator<MessageBuilder>> cases = new TreeMap<>();
        for (String text : List.of("a b", " a ", "a\tb", "a\u007f", "\u676d\u5dde", "x".repeat(5000), "x".repeat(17_000))) {
            String shown = "[" + (text.length() > 9 ? text.length() + " characters" : text) + "]";
            cases.put("tag." + shown, draft -> draft.setTag(text));
            cases.put("key." + shown, draft -> draft.setKeys(text));
            cases.put("name." + shown, draft -> draft.addProperty(text, "v"));
            cases.put("value." + shown, draft -> draft.addProperty("p", text));
        }
        for (String name : List.of("KEYS", "DELAY", "TTL", "PGROUP", "TIMER_OUT_MS", "__SHARDINGKEY", "__transactionId__", "TRACE_CONTEXT", "keys"))
            cases.put("name." + name, draft -> draft.addProperty(name, "1"));
        cases.put("group-in-normal-topic", draft -> draft.setMessageGroup("g"));
        cases.put("empty-body", draft -> draft.setBody(new byte[0]));
        cases.forEach((name, change) -> see("accepts." + name, attempt(() -> sendRouted(change.apply(draft(topic, "text")).build()) != null)));
    }

    static void filters() throws Exception {
        String topic = topic("filters", 1, "NORMAL");
        List<String> filters = List.of("Aa || a b || end", " a ||end||", "a|b || end", "TAGS IN ('end', 'a|b') OR TAGS = 'BB'");
        for (int i = 0; i < filters.size(); i++) group("filter-" + i, false);
        for (String tag : List.of("a", " a ", "a b", "a|b", "Aa", "BB", "end")) sendClassic(topic, tag, 0, "TAGS", tag);
        for (String filter : filters)
            start("filter", () -> see("filter.[" + filter + "]", attempt(() -> {
                SimpleConsumer consumer = consumer(name("filter-" + filters.indexOf(filter)), topic,
                    new FilterExpression(filter, filter.startsWith("TAGS") ? FilterExpressionType.SQL92 : FilterExpressionType.TAG));
                Set<String> tags = new TreeSet<>();
                for (int i = 0; i < 20 && !tags.contains("end"); i++)
                    consumer.receive(32, Duration.ofMinutes(5)).forEach(view -> tags.add(kindOf(view)));
                return tags;
            })));
    }
}
