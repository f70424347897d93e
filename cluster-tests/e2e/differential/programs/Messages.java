// Every field and property that a classic application sees in a send result and in a received message.
//
// Each kind of message is sent once, and a lite pull consumer reports all of it. The other ways to get that message report only
// what they see differently: push and POP consumers, retries, dead letters, lookups, and copies that an application has sent on.
// Older clients: 4.9.8
import java.net.InetSocketAddress;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Consumer;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

public class Messages extends Probe {
    static final boolean IS_5 = MQVersion.getVersionDesc(MQVersion.CURRENT_VERSION).startsWith("V5");
    static final Map<String, Sent> sent = new ConcurrentHashMap<>();
    static final Map<String, Map<String, String>> views = new ConcurrentHashMap<>(); // by "KIND.STAGE"
    static final Map<String, MessageExt> pulled = new ConcurrentHashMap<>();
    static final CountDownLatch allSent = new CountDownLatch(1);
    static String topic;
    static DefaultMQProducer producer;

    /** `offset` and `offsetId` are those of the result, and null if the send has none. */
    record Sent(Map<String, String> properties, byte[] body, long beginMs, long endMs, Long offset, String offsetId) {}

    public static void main(String[] words) {
        start("messages", () -> {
            producer = producer("sender");
            topic = routed(producer, topic("fields", 1));
            start("queues", Messages::queues);
            start("request", Messages::request);
            if (IS_5) start("recall", Messages::recall);
            sendAll();
            start("push", Messages::push);
            start("orderly", Messages::orderly);
            if (IS_5) start("pop", Messages::pop);
            read(topic, "pulled", sent.size(), pulled);
            start("lookups", Messages::lookUp);
            start("forward", () -> forward("forwarded", pulled.values(), message -> {}));
            start("delay again", () -> forward("delayed-again", List.of(pulled.get("timer-sec"), pulled.get("level")),
                message -> MessageAccessor.putProperty(message, "TIMER_DELAY_MS", "1500")));
        });
        join();
        report();
        finish();
    }

    // ---- Sending

    static Message draft(String kind, String... properties) {
        Message message = new Message(topic, "paid", "order-1 " + kind, (kind + ":\0\u00e9").getBytes());
        message.setFlag(7);
        message.putUserProperty("city", "\u676d\u5dde = a b");
        for (int i = 0; i < properties.length; i += 2) MessageAccessor.putProperty(message, properties[i], properties[i + 1]);
        return message;
    }

    static String kindOf(Message message) { return new String(message.getBody()).split(":")[0]; }

    static void sendAll() throws Exception {
        String soon = String.valueOf(System.currentTimeMillis() + 15_000);
        Message bare = new Message(topic, "bare:".getBytes()), large = draft("compressed"), impatient = draft("no-wait");
        large.setBody(("compressed:" + "x".repeat(20_000)).getBytes());
        impatient.setWaitStoreMsgOK(false);
        for (Message message : List.of(draft("timer-at", "TIMER_DELIVER_MS", soon), draft("ons-at", "__STARTDELIVERTIME", soon),
                 draft("normal"), bare, large, impatient, draft("ordered", "__SHARDINGKEY", "customer-1"),
                 draft("spaced-keys", "KEYS", " a  b "), draft("long-id", "UNIQ_KEY", "k".repeat(300)),
                 draft("level", "DELAY", "1"), draft("level-0", "DELAY", "0"), draft("timer-sec", "TIMER_DELAY_SEC", "2"),
                 draft("timer-ms", "TIMER_DELAY_MS", "2000"), draft("timer-past", "TIMER_DELIVER_MS", "1000"),
                 draft("level-and-timer", "DELAY", "1", "TIMER_DELAY_SEC", "2")))
            send(message, () -> producer.send(message));
        Message oneWay = draft("one-way"), async = draft("async");
        send(oneWay, () -> { producer.sendOneway(oneWay); return null; });
        send(async, () -> {
            CompletableFuture<SendResult> result = new CompletableFuture<>();
            producer.send(async, new SendCallback() {
                public void onSuccess(SendResult value) { result.complete(value); }
                public void onException(Throwable error) { result.completeExceptionally(error); }
            });
            return result.get();
        });
        sendBatch();
        sendTransactions();
        allSent.countDown();
    }

    static void send(Message message, Callable<SendResult> call) throws Exception {
        long beginMs = System.currentTimeMillis();
        byte[] body = message.getBody();
        SendResult result = call.call();
        String kind = kindOf(message);
        sent.put(kind, new Sent(new HashMap<>(message.getProperties()), body, beginMs, System.currentTimeMillis(),
            result == null ? null : result.getQueueOffset(), result == null ? null : result.getOffsetMsgId()));
        if (result != null) seeResult(kind, result, message.getProperty("UNIQ_KEY"));
    }

    static void seeResult(String kind, SendResult result, String id) throws Exception {
        MessageQueue queue = result.getMessageQueue();
        see("result.status." + kind, result.getSendStatus() + ", " + queue.getTopic() + "/" + queue.getQueueId() + ", region " + result.getRegionId()
            + ", trace " + result.isTraceOn() + ", known broker " + queue.getBrokerName().startsWith(brokerName()));
        see("result.msgId." + kind, result.getMsgId().equals(id) ? "the message's id" : shape(result.getMsgId()));
        see("result.offsetMsgId." + kind, shape(result.getOffsetMsgId()));
        see("result.transactionId." + kind, id.equals(result.getTransactionId()) ? "the message's id" : shape(result.getTransactionId()));
        if (IS_5) see("result.recallHandle." + kind, result.getRecallHandle() == null ? null : "a handle");
    }

    static void sendBatch() throws Exception {
        List<Message> batch = List.of(draft("batch-0"), draft("batch-1"));
        long beginMs = System.currentTimeMillis();
        SendResult result = producer.send(batch);
        for (int i = 0; i < batch.size(); i++)
            sent.put("batch-" + i, new Sent(batch.get(i).getProperties(), batch.get(i).getBody(), beginMs, System.currentTimeMillis(),
                result.getQueueOffset() + i, result.getOffsetMsgId().split(",")[i]));
        seeResult("batch", result, batch.get(0).getProperty("UNIQ_KEY") + "," + batch.get(1).getProperty("UNIQ_KEY"));
    }

    static void sendTransactions() throws Exception {
        TransactionMQProducer sender = configure(new TransactionMQProducer(name("transactor")), "transactor");
        sender.setSendMsgTimeout(CALL_MS);
        sender.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message message, Object state) { return (LocalTransactionState) state; }

            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                note("check", message);
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        sender.start();
        routed(sender, topic);
        // The long immunity keeps a check from overtaking the commit on a busy machine.
        Message direct = draft("committed", "CHECK_IMMUNITY_TIME_IN_SECONDS", "600"), checked = draft("checked");
        send(direct, () -> sender.sendMessageInTransaction(direct, LocalTransactionState.COMMIT_MESSAGE));
        send(checked, () -> sender.sendMessageInTransaction(checked, LocalTransactionState.UNKNOW));
    }

    /** Sends received messages on, as they are, to another topic. */
    static void forward(String stage, Collection<MessageExt> messages, Consumer<Message> change) throws Exception {
        String target = routed(producer, topic(stage, 1));
        Map<String, String> ids = new HashMap<>();
        Map<String, MessageExt> arrived = new HashMap<>();
        for (MessageExt message : messages) {
            Message copy = new Message(target, message.getBody());
            copy.setFlag(message.getFlag());
            MessageAccessor.setProperties(copy, new HashMap<>(message.getProperties()));
            change.accept(copy);
            // Apache takes a copy with this mark for a new transaction, which no producer ends.
            MessageAccessor.clearProperty(copy, "TRAN_MSG");
            ids.put(kindOf(copy), producer.send(copy).getOffsetMsgId());
        }
        read(target, stage, messages.size(), arrived);
        arrived.forEach((kind, message) -> see(stage + ".waited." + kind, !isSamePlace(offsetId(message), ids.get(kind))));
    }

    // ---- Receiving

    static void read(String from, String stage, int count, Map<String, MessageExt> into) throws Exception {
        DefaultLitePullConsumer consumer = configure(new DefaultLitePullConsumer(name("reader-" + stage)), "shared");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPullThreadNums(2);
        consumer.start();
        await("a route for " + from, () -> !consumer.fetchMessageQueues(from).isEmpty());
        consumer.assign(consumer.fetchMessageQueues(from));
        await(count + " messages in " + from, () -> {
            for (List<MessageExt> some; !(some = consumer.poll(50)).isEmpty(); )
                for (MessageExt message : some) {
                    into.put(kindOf(message), message);
                    note(stage, message);
                }
            return into.size() >= count;
        });
    }

    static DefaultMQPushConsumer pushConsumer(String group, String from) throws Exception {
        DefaultMQPushConsumer consumer = configure(new DefaultMQPushConsumer(name(group)), "shared");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setConsumeThreadMin(2);
        consumer.setMaxReconsumeTimes(1);
        consumer.subscribe(from, "*");
        return consumer;
    }

    static void push() throws Exception {
        DefaultMQPushConsumer consumer = pushConsumer("push", topic);
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            note(messages.get(0).getReconsumeTimes() == 0 ? "push" : "retry", messages.get(0));
            context.setDelayLevelWhenNextConsume(1);
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer.start();
        Map<String, MessageExt> dead = new HashMap<>();
        read("%DLQ%" + name("push"), "dead", sent.size(), dead);
        forward("revived", List.of(dead.get("normal"), dead.get("timer-sec")), message -> {});
    }

    static void orderly() throws Exception {
        DefaultMQPushConsumer consumer = pushConsumer("orderly", topic);
        consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
            note(messages.get(0).getReconsumeTimes() == 0 ? "orderly" : "orderly-retry", messages.get(0));
            context.setSuspendCurrentQueueTimeMillis(10);
            return ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
        });
        consumer.start();
        read("%DLQ%" + name("orderly"), "orderly-dead", sent.size(), new HashMap<>());
    }

    static void pop() throws Exception {
        DefaultMQPushConsumer consumer = pushConsumer("pop", topic);
        Set<String> retried = ConcurrentHashMap.newKeySet();
        admin().setMessageRequestMode(brokerAddress(), topic, name("pop"), MessageRequestMode.POP, 8, CALL_MS);
        consumer.setClientRebalance(false);
        consumer.setMaxReconsumeTimes(16);
        // The client has no setting for the waits between retries, of which the first is 10 s.
        var waits = consumer.getDefaultMQPushConsumerImpl().getClass().getDeclaredField("popDelayLevel");
        waits.setAccessible(true);
        Arrays.fill((int[]) waits.get(consumer.getDefaultMQPushConsumerImpl()), 1);
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            boolean isFirst = messages.get(0).getReconsumeTimes() == 0;
            note(isFirst ? "pop" : "pop-retry", messages.get(0));
            if (!isFirst) retried.add(kindOf(messages.get(0)));
            return isFirst ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        await("the retries of POP", () -> retried.size() == sent.size());
    }

    static void lookUp() throws Exception {
        for (String kind : List.of("normal", "compressed", "batch-1", "level", "timer-sec", "committed")) {
            note("by-offset-id", producer.viewMessage(topic, offsetId(pulled.get(kind))));
            await("the key " + kind, () -> {
                producer.queryMessage(topic, kind, 8, 0, Long.MAX_VALUE).getMessageList().forEach(message -> note("by-key", message));
                return views.containsKey(kind + ".by-key");
            });
        }
    }

    // ---- Describing

    static String offsetId(MessageExt message) { return message instanceof MessageClientExt own ? own.getOffsetMsgId() : message.getMsgId(); }

    /** Compares two offset ids without their addresses, because the producer may choose any broker. queues() compares whole ids. */
    static boolean isSamePlace(String id, String other) { return other != null && id.length() == 32 && id.endsWith(other.substring(16)); }

    static String shape(String text) {
        if (text == null) return null;
        return text.replaceAll("\\b([0-9A-F]{32}|[0-9A-F]{56})\\b", "<id>").replaceAll("\\b1\\d{12}\\b", "<time>");
    }

    /** Keeps the first sight of a message at a stage. */
    static void note(String stage, MessageExt message) {
        try {
            allSent.await();
        } catch (InterruptedException error) {
            throw new IllegalStateException(error);
        }
        views.putIfAbsent(kindOf(message) + "." + stage, describe(message, sent.get(kindOf(message))));
    }

    static Map<String, String> describe(MessageExt message, Sent origin) {
        Map<String, String> view = new TreeMap<>();
        String id = origin.properties.get("UNIQ_KEY");
        boolean isInPlace = isSamePlace(offsetId(message), origin.offsetId);
        InetSocketAddress born = (InetSocketAddress) message.getBornHost(), store = (InetSocketAddress) message.getStoreHost();
        view.put("topic", message.getTopic());
        view.put("body", Arrays.equals(message.getBody(), origin.body) ? "as sent" : "changed");
        view.put("bodyCRC", message.getBodyCRC() == UtilAll.crc32(origin.body) ? "of the body" : "of other bytes");
        view.put("flag", "" + message.getFlag());
        view.put("sysFlag", "0x" + Integer.toHexString(message.getSysFlag()));
        view.put("msgId", message.getMsgId().equals(id) ? "the message's id" : shape(message.getMsgId()));
        view.put("transactionId", id.equals(message.getTransactionId()) ? "the message's id" : "" + message.getTransactionId());
        view.put("place", !isInPlace ? shape(offsetId(message))
            : "the result's offset id, " + (message.getQueueOffset() == origin.offset ? "and its offset" : "but another offset"));
        view.put("commitLogOffset", offsetId(message).endsWith(String.format("%016X", message.getCommitLogOffset())) ? "in the id" : "other");
        view.put("reconsumeTimes", "" + message.getReconsumeTimes());
        view.put("preparedOffset", message.getPreparedTransactionOffset() == 0 ? "0" : "set");
        view.put("bornTime", message.getBornTimestamp() < origin.beginMs ? "too early" : "from the send on");
        view.put("storeTime", Math.abs(message.getStoreTimestamp() - origin.endMs) < 2 * WAIT_MS ? "recent" : "wrong");
        view.put("bornHost", born.getAddress().getHostAddress() + (born.getPort() == 0 ? "" : ":<port>"));
        view.put("storeHost", store.getAddress().getHostAddress() + (store.getPort() == 0 ? "" : ":<port>"));
        view.put("storeSize", message.getStoreSize() > 90 ? "set" : "" + message.getStoreSize());
        view.put("brokerName", message.getBrokerName() == null ? "null" : attempt(() -> message.getBrokerName().equals(brokerName())));
        message.getProperties().forEach((key, value) -> view.put(key, switch (key) {
            case "MIN_OFFSET" -> Long.parseLong(value) <= message.getQueueOffset() ? "up to its offset" : "above its offset";
            case "MAX_OFFSET" -> Long.parseLong(value) > message.getQueueOffset() ? "above its offset" : "up to its offset";
            case "REAL_QID" -> Integer.parseInt(value) >= 0 ? "a queue id" : value; // A retry's queue depends on its shard.
            case "POP_CK" -> value.split(" ").length + " parts";
            case "TRAN_PREPARED_QUEUE_OFFSET", "TRANSACTION_CHECK_TIMES" -> Long.parseLong(value) > 0 ? "a count" : value;
            default -> value.equals(origin.properties.get(key)) ? "as sent" : value.equals(id) ? "the message's id"
                : isSamePlace(value, origin.offsetId) ? "the result's offset id" : shape(value);
        }));
        return view;
    }

    /** Prints STAGE.KEY.KIND. The pulled normal message is the base of the other pulled ones, which are the bases of their stages. */
    static void report() {
        Map<String, Set<String>> kindsAt = new TreeMap<>();
        views.forEach((name, view) -> {
            String kind = name.split("\\.")[0], stage = name.split("\\.")[1];
            Map<String, String> base = name.equals("normal.pulled") ? Map.of() : views.get((stage.equals("pulled") ? "normal" : kind) + ".pulled");
            Set<String> keys = new TreeSet<>(view.keySet());
            keys.addAll(base.keySet());
            kindsAt.computeIfAbsent(stage, unused -> new TreeSet<>()).add(kind);
            for (String key : keys)
                if (!Objects.equals(view.get(key), base.get(key))) see(stage + "." + key + "." + kind, view.getOrDefault(key, "(removed)"));
        });
        kindsAt.forEach((stage, kinds) -> see(stage + ".kinds", String.join(" ", kinds)));
    }

    // ---- Cases with topics of their own

    static void queues() throws Exception {
        String spread = routed(producer, topic("queues", 4));
        List<String> results = new ArrayList<>();
        for (int key : new int[] {3, 1, 3, 0, 3}) {
            SendResult result = producer.send(new Message(spread, ("" + key).getBytes()), (queues, message, unused) -> queues.get(key), null);
            MessageExt[] found = new MessageExt[1];
            await("the message", () -> (found[0] = producer.viewMessage(spread, result.getOffsetMsgId())) != null);
            results.add(result.getMessageQueue().getQueueId() + "@" + result.getQueueOffset() + "=" + found[0].getQueueId() + "@" + found[0].getQueueOffset());
        }
        see("selector.places", results);
        List<MessageQueue> queues = producer.fetchPublishMessageQueues(spread);
        SendResult last = producer.send(new Message(spread, new byte[1]), Collections.max(queues));
        DefaultMQPullConsumer puller = configure(new DefaultMQPullConsumer(name("puller")), "shared");
        puller.start();
        await("the last message", () -> {
            MessageQueue queue = new MessageQueue(spread, brokerName(), last.getMessageQueue().getQueueId());
            MessageExt message = puller.pull(queue, "*", last.getQueueOffset(), 1).getMsgFoundList().get(0);
            see("last-queue.offsetId", offsetId(message).equals(last.getOffsetMsgId()) ? "the result's" : "another address");
            return true;
        });
        see("queues-for-sends", queues.size());
    }

    static Map<String, String> shapes(Message message) {
        Map<String, String> shapes = new TreeMap<>();
        message.getProperties().forEach((key, value) -> shapes.put(key, switch (key) {
            case "CORRELATION_ID" -> value.length() + " characters";
            case "REPLY_TO_CLIENT" -> value.equals(producer.buildMQClientId()) ? "the requester" : value;
            case "UNIQ_KEY" -> value.matches("[0-9A-F]{32,56}") ? "an id" : value;
            default -> shape(value);
        }));
        return shapes;
    }

    static void request() throws Exception {
        String requests = routed(producer, topic("requests", 1));
        DefaultMQPushConsumer consumer = pushConsumer("replier", requests);
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            shapes(messages.get(0)).forEach((key, value) -> see("request." + key, value));
            see("reply.result", attempt(() -> {
                Message reply = MessageUtil.createReplyMessage(messages.get(0), "answer".getBytes());
                reply.putUserProperty("own", "value");
                reply.setFlag(5);
                return producer.send(reply).getSendStatus();
            }));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        MessageExt reply = (MessageExt) producer.request(new Message(requests, "question".getBytes()), WAIT_MS);
        shapes(reply).forEach((key, value) -> see("reply." + key, value));
        see("reply.fields", List.of(reply.getTopic(), new String(reply.getBody()), reply.getFlag(), reply.getSysFlag(), reply.getReconsumeTimes(),
            reply.getBornHostString(), shape(reply.getBornTimestamp() + " " + reply.getStoreTimestamp())));
        await("the end of the reply", () -> consumer.getDefaultMQPushConsumerImpl().getRebalanceImpl().getProcessQueueTable().values().stream()
            .allMatch(queue -> queue.getMsgCount().get() == 0));
    }

    static void recall() throws Exception {
        String timers = routed(producer, topic("recalls", 1));
        Message recalled = new Message(timers, "recalled".getBytes()), kept = new Message(timers, "kept".getBytes());
        recalled.setDelayTimeSec(12);
        kept.setDelayTimeSec(14);
        SendResult result = producer.send(recalled);
        see("recall.result", attempt(() -> producer.recallMessage(timers, result.getRecallHandle()).equals(result.getMsgId())));
        see("recall.twice", attempt(() -> producer.recallMessage(timers, result.getRecallHandle()).equals(result.getMsgId())));
        see("recall.other-topic", attempt(() -> producer.recallMessage(topic, result.getRecallHandle())));
        SendResult late = producer.send(kept);
        await("the timer that was not recalled", () -> producer.maxOffset(late.getMessageQueue()) > 0);
        see("recall.delivered", producer.maxOffset(late.getMessageQueue()));
        see("recall.too-late", attempt(() -> producer.recallMessage(timers, late.getRecallHandle()).equals(late.getMsgId())));
    }
}
