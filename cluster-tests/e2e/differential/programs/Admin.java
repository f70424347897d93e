// The answers of admin calls, and their effects on producers and on each kind of consumer.
//
// To learn what a consumer gets after a change, a case sends a last message and waits for it. So no case waits for a fixed time.
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Consumer;
import java.util.function.Function;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.protocol.admin.*;
import org.apache.rocketmq.remoting.protocol.header.QueryConsumerOffsetRequestHeader;
import org.apache.rocketmq.remoting.protocol.heartbeat.*;
import org.apache.rocketmq.remoting.protocol.subscription.*;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

@SuppressWarnings("deprecation")
public class Admin extends Probe {
    static final String FILTER = "a || b";
    static DefaultMQAdminExt admin;
    static DefaultMQProducer producer;
    static String broker, address;

    enum Kind { push, orderly, broadcast, lite, pull, pop, grpcSimple, grpcPush }

    // ---- calls and their answers

    /** Repeats a call that has failed only because the machine is busy. */
    static String answer(Callable<?> call) {
        for (int left = 5;; left--) {
            String result = attempt(call);
            if (left == 0 || !result.matches("error (2|207|RemotingTimeoutException)")) return result;
        }
    }

    static void ask(String key, Callable<?> call) { see(key, answer(call)); }

    static void order(String key, Step call) {
        ask(key, () -> {
            call.run();
            return "done";
        });
    }

    static <T> List<String> sorted(Collection<T> items, Function<T, Object> describe) {
        return items.stream().map(describe).map(String::valueOf).sorted().toList();
    }

    /** Leaves out the retry topic, whose rows depend on when a client first commits there. */
    static <T> List<String> rows(Map<MessageQueue, T> table, Function<T, Object> describe) {
        return sorted(table.keySet().stream().filter(queue -> !queue.getTopic().startsWith("%RETRY%")).toList(),
            queue -> (queue.getBrokerName().equals(broker) ? "" : "elsewhere ") + queue.getQueueId() + ":" + describe.apply(table.get(queue)));
    }

    static List<String> plain(Collection<String> names) { return names.stream().filter(name -> !name.startsWith("%RETRY%")).sorted().toList(); }

    static List<String> progress(ConsumeStats stats) { return rows(stats.getOffsetTable(), row -> row.getConsumerOffset() + "/" + row.getBrokerOffset()); }

    static String describe(SubscriptionData data) {
        return data == null ? null : data.getExpressionType() + " " + data.getSubString() + " " + new TreeSet<>(data.getTagsSet()) + new TreeSet<>(data.getCodeSet());
    }

    static String group(String base, Consumer<SubscriptionGroupConfig> change) throws Exception {
        SubscriptionGroupConfig config = new SubscriptionGroupConfig();
        config.setGroupName(name(base));
        change.accept(config);
        admin.createAndUpdateSubscriptionGroupConfig(address, config);
        return name(base);
    }

    static String group(String base) throws Exception { return group(base, config -> {}); }

    /** A topic, and the messages that were sent to its first queue. No two of them have the same store time. */
    static class Log {
        final String topic;
        final MessageQueue queue;
        final List<MessageClientExt> messages = new ArrayList<>();

        Log(String base, int queueCount, int messageCount) throws Exception {
            topic = topic(base, queueCount, "NORMAL");
            queue = new MessageQueue(topic, broker, 0);
            while (messages.size() < messageCount) send();
        }

        String send() throws Exception {
            String body = "m" + messages.size();
            SendResult sent = producer.send(new Message(topic, messages.isEmpty() ? "b" : "a", "all " + body, body.getBytes()), queue);
            await("the message is in its queue", () -> admin.maxOffset(queue) > sent.getQueueOffset());
            await("the message is found", () -> messages.add((MessageClientExt) admin.viewMessage(topic, sent.getOffsetMsgId())));
            await("a later time", () -> System.currentTimeMillis() > time(messages.size() - 1) + 5);
            return body;
        }

        long time(int index) { return messages.get(index).getStoreTimestamp(); }

        /** Names the message that was stored at this time. */
        String at(long time) {
            for (int i = 0; i < messages.size(); i++)
                if (Math.abs(time(i) - time) <= 2) return "m" + i;
            return time <= 0 ? String.valueOf(time) : "another time";
        }
    }

    /** What tools ask about a group. */
    static void inspect(String key, String group, Log log) {
        ask(key + ".progress", () -> progress(admin.examineConsumeStats(group)));
        ask(key + ".progressInTopic", () -> progress(admin.examineConsumeStats(group, log.topic)));
        ask(key + ".progressAtBroker", () -> progress(admin.examineConsumeStats(address, group, null, CALL_MS)));
        ask(key + ".lastTime", () -> rows(admin.examineConsumeStats(address, group, log.topic, CALL_MS).getOffsetTable(), row -> log.at(row.getLastTimestamp())));
        ask(key + ".topics", () -> plain(admin.queryTopicsByConsumer(group).getTopicList()));
        ask(key + ".readsTopic", () -> admin.queryTopicConsumeByWho(log.topic).getGroupList().contains(group));
        // Apache remembers for a while what a consumer has last pulled with.
        if (!key.endsWith("offline")) ask(key + ".subscription", () -> describe(admin.querySubscription(group, log.topic)));
        ask(key + ".spans", () -> sorted(admin.queryConsumeTimeSpan(log.topic, group), span -> span.getMessageQueue().getQueueId() + ":"
            + log.at(span.getMinTimeStamp()) + " " + log.at(span.getConsumeTimeStamp()) + " " + log.at(span.getMaxTimeStamp()) + (span.getMinTimeStamp() > 0 && span.getDelayTime() > 0 ? " late" : "")));
        ask(key + ".connection", () -> {
            var found = admin.examineConsumerConnectionInfo(group, address);
            return sorted(found.getConnectionSet(), one -> one.getLanguage()) + " " + found.getConsumeType() + " " + found.getMessageModel() + " "
                + found.getConsumeFromWhere() + " " + describe(found.getSubscriptionTable().get(log.topic));
        });
        ask(key + ".status", () -> sorted(admin.getConsumeStatus(log.topic, group, "").values(), table -> rows(table, offset -> offset)));
        if (!log.messages.isEmpty())
            ask(key + ".track", () -> sorted(admin.messageTrackDetail(log.messages.get(0)).stream().filter(track -> track.getConsumerGroup().equals(group)).toList(),
                track -> track.getTrackType()));
    }

    // ---- consumers

    /** A running consumer of any kind. It handles one message at a time. */
    static class Reader {
        final Set<String> got = new ConcurrentSkipListSet<>();
        final Kind kind;
        final String group;
        final Log log;
        volatile boolean isStopping;
        Thread loop;
        AutoCloseable client;
        Step commit = () -> {};

        Reader(Kind kind, String group, Log log) throws Exception {
            this.kind = kind;
            this.group = group;
            this.log = log;
            switch (kind) {
            case lite -> startLite();
            case pull -> startPull();
            case grpcSimple, grpcPush -> startGrpc();
            default -> startPush();
            }
        }

        /** The consumer commits only when the case says so. At Apache, a commit that is on its way can undo a reset. */
        <T extends ClientConfig> T prepare(T consumer) {
            configure(consumer, group).setPersistConsumerOffsetInterval(10 * WAIT_MS);
            return consumer;
        }

        void take(List<MessageExt> messages) { messages.forEach(message -> got.add(new String(message.getBody()))); }

        void take(MessageView message) { got.add(java.nio.charset.StandardCharsets.UTF_8.decode(message.getBody()).toString()); }

        void repeat(Step step) {
            loop = new Thread(() -> {
                while (!isStopping) attempt(() -> {
                    Thread.sleep(100);
                    step.run();
                    return null;
                });
            });
            loop.start();
        }

        void startPush() throws Exception {
            DefaultMQPushConsumer consumer = prepare(new DefaultMQPushConsumer(group));
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.setConsumeThreadMin(1);
            consumer.setConsumeThreadMax(1);
            consumer.setMessageModel(kind == Kind.broadcast ? MessageModel.BROADCASTING : MessageModel.CLUSTERING);
            consumer.setClientRebalance(kind != Kind.pop);
            consumer.subscribe(log.topic, FILTER);
            if (kind == Kind.orderly) consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                take(messages);
                return ConsumeOrderlyStatus.SUCCESS;
            });
            else consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                take(messages);
                return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
            });
            consumer.start();
            commit = () -> consumer.getDefaultMQPushConsumerImpl().persistConsumerOffset();
            client = consumer::shutdown;
        }

        void startLite() throws Exception {
            DefaultLitePullConsumer consumer = prepare(new DefaultLitePullConsumer(group));
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
            consumer.setAutoCommit(false);
            consumer.subscribe(log.topic, FILTER);
            consumer.start();
            repeat(() -> {
                List<MessageExt> messages = consumer.poll(100);
                take(messages);
                if (!messages.isEmpty()) consumer.commit();
            });
            commit = () -> consumer.getOffsetStore().persistAll(Set.of(log.queue));
            client = consumer::shutdown;
        }

        void startPull() throws Exception {
            DefaultMQPullConsumer consumer = prepare(new DefaultMQPullConsumer(group));
            consumer.setRegisterTopics(new HashSet<>(Set.of(log.topic)));
            consumer.start();
            repeat(() -> {
                PullResult result = consumer.pull(log.queue, FILTER, Math.max(0, consumer.fetchConsumeOffset(log.queue, false)), 32);
                if (result.getPullStatus() == PullStatus.FOUND) take(result.getMsgFoundList());
                consumer.updateConsumeOffset(log.queue, result.getNextBeginOffset());
                consumer.getOffsetStore().persist(log.queue);
            });
            client = consumer::shutdown;
        }

        void startGrpc() throws Exception {
            var provider = ClientServiceProvider.loadService();
            var settings = ClientConfiguration.newBuilder().setEndpoints(GRPC).enableSsl(false).setRequestTimeout(Duration.ofMillis(CALL_MS)).build();
            var subscriptions = Map.of(log.topic, new FilterExpression(FILTER));
            if (kind == Kind.grpcPush) {
                client = provider.newPushConsumerBuilder().setClientConfiguration(settings).setConsumerGroup(group).setSubscriptionExpressions(subscriptions)
                    .setConsumptionThreadCount(1).setMessageListener(message -> {
                        take(message);
                        return ConsumeResult.SUCCESS;
                    }).build();
                return;
            }
            var consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(settings).setConsumerGroup(group)
                .setSubscriptionExpressions(subscriptions).setAwaitDuration(Duration.ofSeconds(5)).build();
            repeat(() -> {
                for (MessageView message : consumer.receive(32, Duration.ofMinutes(5))) {
                    take(message);
                    consumer.ack(message);
                }
            });
            client = consumer;
        }

        /** Returns all that the consumer has got since the last call, once it has a new last message and the `awaited` ones. */
        String drain(String... awaited) throws Exception {
            String last = log.send();
            await(group + " gets " + last, () -> got.contains(last) && got.containsAll(List.of(awaited)));
            String all = got.toString();
            got.clear();
            return all;
        }

        void awaitCommit() throws Exception {
            int end = log.messages.size();
            if (kind.compareTo(Kind.lite) < 0)
                await(group + " has its offset", () -> admin.getConsumeStatus(log.topic, group, "").values().iterator().next().get(log.queue) == end);
            await(group + " commits", () -> {
                commit.run();
                return kind == Kind.broadcast || admin.examineConsumeStats(address, group, log.topic, CALL_MS).getOffsetTable().get(log.queue).getConsumerOffset() == end;
            });
        }

        void stop() throws Exception {
            isStopping = true;
            if (loop != null) loop.join();
            client.close();
        }
    }

    static void consumer(Kind kind) throws Exception {
        Log log = new Log("read-" + kind, 1, 2);
        String group = group("kind-" + kind), key = "consumer." + kind;
        boolean isGrpc = kind.compareTo(Kind.pop) > 0;

        if (kind == Kind.pop) order(key + ".mode", () -> admin.setMessageRequestMode(address, log.topic, group, MessageRequestMode.POP, 8, CALL_MS));
        // At Apache's proxy, a new group starts at the end of a queue.
        if (isGrpc) admin.updateConsumeOffset(address, group, log.queue, 0);
        Reader reader = new Reader(kind, group, log);
        see(key + ".first", reader.drain());
        await(group + " is online", () -> admin.examineConsumerConnectionInfo(group, address).getSubscriptionTable().containsKey(log.topic));
        reader.awaitCommit();
        if (isGrpc) {
            ask(key + ".online.progress", () -> progress(admin.examineConsumeStats(address, group, null, CALL_MS)));
            ask(key + ".online.connection", () -> admin.examineConsumerConnectionInfo(group, address).getConsumeType());
            ask(key + ".online.subscription", () -> describe(admin.querySubscription(group, log.topic)));
        } else {
            inspect(key + ".online", group, log);
            String id = admin.examineConsumerConnectionInfo(group, address).getConnectionSet().iterator().next().getClientId();
            ask(key + ".runningInfo", () -> {
                var info = admin.getConsumerRunningInfo(group, id, false);
                return info.getProperties().get("PROP_CONSUME_TYPE") + " " + rows(info.getMqTable(), queue -> queue.getCommitOffset());
            });
            ask(key + ".directly", () -> admin.consumeMessageDirectly(group, id, log.topic, log.messages.get(0).getOffsetMsgId()).getConsumeResult() + " " + reader.got);
            reader.got.clear();
        }
        ask(key + ".online.reset", () -> rows(admin.resetOffsetByTimestamp(log.topic, group, log.time(1), true), offset -> offset));
        see(key + ".online.afterReset", reader.drain("m1", "m2"));
        if (kind == Kind.grpcPush) return; // Closing it takes as long as its poll.
        reader.awaitCommit();
        reader.stop();
        await(group + " is offline", () -> answer(() -> admin.examineConsumerConnectionInfo(group, address)).startsWith("error"));
        if (!isGrpc) inspect(key + ".offline", group, log);
        log.send();
        log.send();
        order(key + ".offline.skip", () -> admin.resetOffsetByQueueId(address, group, log.topic, 0, 5));
        see(key + ".offline.afterSkip", new Reader(kind, group, log).drain());
    }

    // ---- groups without consumers

    static void idleGroups() throws Exception {
        Log empty = new Log("empty", 2, 0), used = new Log("used", 2, 3);
        String fresh = group("fresh"), behind = group("behind");

        inspect("group.new.emptyTopic", fresh, empty);
        inspect("group.new.usedTopic", fresh, used);
        inspect("group.absent", name("absent"), used);
        admin.updateConsumeOffset(address, behind, used.queue, 1);
        inspect("group.behind", behind, used);
        ask("group.behind.otherTopic", () -> progress(admin.examineConsumeStats(behind, empty.topic)));
        ask("group.behind.absentTopic", () -> progress(admin.examineConsumeStats(address, behind, name("absent"), CALL_MS)));
        ask("group.behind.inBrokerList", () -> admin.fetchConsumeStatsInBroker(address, false, CALL_MS).getConsumeStatsList().stream()
            .filter(entry -> entry.containsKey(behind)).map(entry -> sorted(entry.get(behind), Admin::progress)).toList());
        ask("group.new.runningInfo", () -> admin.getConsumerRunningInfo(fresh, "nobody", false));
        ask("group.new.directly", () -> admin.consumeMessageDirectly(fresh, "nobody", used.topic, used.messages.get(0).getOffsetMsgId()));
        ask("group.absent.isCreated", () -> admin.getAllSubscriptionGroup(address, CALL_MS).getSubscriptionGroupTable().containsKey(name("absent")));
    }

    /** Returns the offset that a consumer of the group is given when it starts. */
    static String position(String group, MessageQueue queue) {
        QueryConsumerOffsetRequestHeader header = new QueryConsumerOffsetRequestHeader();
        header.setConsumerGroup(group);
        header.setTopic(queue.getTopic());
        header.setQueueId(queue.getQueueId());
        header.setSetZeroIfNotFound(false);
        return answer(() -> producer.getDefaultMQProducerImpl().getMqClientFactory().getMQClientAPIImpl().queryConsumerOffset(address, header, CALL_MS));
    }

    interface Move {
        Object apply(String group) throws Exception;
    }

    /** Tries a call on a new group, and on one that is at offset 2. */
    static void move(String what, Log log, Move move) throws Exception {
        for (String state : List.of("new", "used")) {
            String group = group(what + "-" + state);
            if (state.equals("used")) admin.updateConsumeOffset(address, group, log.queue, 2);
            see("move." + what + "." + state, answer(() -> move.apply(group)) + " -> " + position(group, log.queue));
        }
    }

    static void moves() throws Exception {
        Log log = new Log("moved", 2, 4);
        Map<String, Long> times = new TreeMap<>(Map.of("start", 0L, "back", log.time(1), "forward", log.time(3), "end", -1L, "future", log.time(3) + 3_600_000));

        for (var time : times.entrySet())
            move(time.getKey(), log, group -> rows(admin.resetOffsetByTimestamp(log.topic, group, time.getValue(), true), offset -> offset));
        for (String to : List.of("back", "forward")) {
            move(to + "Unforced", log, group -> rows(admin.resetOffsetByTimestamp(log.topic, group, times.get(to), false), offset -> offset));
            for (boolean force : List.of(true, false))
                move(to + (force ? "Old" : "OldUnforced"), log, group -> new TreeSet<>(
                    sorted(admin.resetOffsetByTimestampOld(group, log.topic, times.get(to), force), row -> row.getQueueId() + ":" + row.getRollbackOffset())));
        }
        for (long offset : List.of(1L, 4L, 9L)) {
            move("queueTo" + offset, log, group -> {
                admin.resetOffsetByQueueId(address, group, log.topic, 0, offset);
                return "done";
            });
            move("commit" + offset, log, group -> {
                admin.updateConsumeOffset(address, group, log.queue, offset);
                return "done";
            });
        }
        ask("move.absentGroup", () -> admin.resetOffsetByTimestamp(log.topic, name("nobody"), 0, true));
        ask("move.absentTopic", () -> admin.resetOffsetByTimestamp(name("nothing"), name("start-new"), 0, true));
        order("move.commitAbsentGroup", () -> admin.updateConsumeOffset(address, name("nobody"), log.queue, 1));
        order("move.commitAbsentTopic", () -> admin.updateConsumeOffset(address, name("start-new"), new MessageQueue(name("nothing"), broker, 0), 1));
    }

    /** A consumer makes the source group, because Apache finds a group by its retry topic. */
    static void cloneAndDelete() throws Exception {
        Log log = new Log("cloned", 1, 2);
        String source = group("source");
        Reader reader = new Reader(Kind.push, source, log);

        reader.drain();
        reader.awaitCommit();
        reader.stop();
        move("clone", log, group -> {
            admin.cloneGroupOffset(source, group, log.topic, true);
            return "done";
        });
        see("move.clone.consumer", new Reader(Kind.push, name("clone-new"), log).drain());
        for (boolean removesOffsets : List.of(true, false)) {
            String base = "deleted-" + removesOffsets, group = group(base), key = "group.delete." + (removesOffsets ? "withOffsets" : "withoutOffsets");
            admin.updateConsumeOffset(address, group, log.queue, 1);
            order(key, () -> admin.deleteSubscriptionGroup(address, group, removesOffsets));
            ask(key + ".settings", () -> admin.examineSubscriptionGroupConfig(address, group));
            see(key + ".madeAgain", position(group(base), log.queue));
        }
        order("group.delete.absent", () -> admin.deleteSubscriptionGroup(address, name("never"), true));
    }

    static void setting(String what, Consumer<SubscriptionGroupConfig> change, Function<SubscriptionGroupConfig, Object> read) {
        ask("group.setting." + what, () -> read.apply(admin.examineSubscriptionGroupConfig(address, group("set-" + what, change))));
    }

    static String pull(DefaultMQPullConsumer consumer, Log log) { return answer(() -> consumer.pull(log.queue, "*", 0, 32).getPullStatus()); }

    static DefaultMQPullConsumer puller(String group) throws Exception {
        DefaultMQPullConsumer consumer = configure(new DefaultMQPullConsumer(group), "shared");
        consumer.start();
        return consumer;
    }

    static void groupSettings() throws Exception {
        Log log = new Log("settings", 1, 1);

        setting("defaults", config -> {}, config -> config);
        setting("orderly", config -> config.setConsumeMessageOrderly(true), config -> config.isConsumeMessageOrderly());
        setting("retryMaxTimes", config -> config.setRetryMaxTimes(0), config -> config.getRetryMaxTimes());
        setting("exponential", config -> config.getGroupRetryPolicy().setType(GroupRetryPolicyType.EXPONENTIAL), config -> config.getGroupRetryPolicy().getType());
        setting("noRetryQueue", config -> config.setRetryQueueNums(0), config -> config.getRetryQueueNums());
        setting("retryQueueNums", config -> config.setRetryQueueNums(3), config -> config.getRetryQueueNums());
        setting("broadcast", config -> config.setConsumeBroadcastEnable(false), config -> config.isConsumeBroadcastEnable());
        setting("fromMin", config -> config.setConsumeFromMinEnable(false), config -> config.isConsumeFromMinEnable());
        setting("notify", config -> config.setNotifyConsumerIdsChangedEnable(false), config -> config.isNotifyConsumerIdsChangedEnable());
        setting("timeout", config -> config.setConsumeTimeoutMinute(5), config -> config.getConsumeTimeoutMinute());
        setting("unknownAttribute", config -> config.setAttributes(new HashMap<>(Map.of("+colour", "red"))), config -> config.getAttributes());
        see("group.setting.fromMin.pull", pull(puller(name("set-fromMin")), log));
        pause(log);
        ask("group.list", () -> {
            List<SubscriptionGroupConfig> list = List.of(new SubscriptionGroupConfig(), new SubscriptionGroupConfig());
            for (int i = 0; i < list.size(); i++) list.get(i).setGroupName(name("listed-" + i));
            admin.createAndUpdateSubscriptionGroupConfigList(address, list);
            return admin.getUserSubscriptionGroup(address, CALL_MS).getSubscriptionGroupTable().keySet().containsAll(List.of(name("listed-0"), name("listed-1")));
        });
        order("group.mode.pull", () -> admin.setMessageRequestMode(address, log.topic, name("set-defaults"), MessageRequestMode.PULL, 0, CALL_MS));
        ask("group.forbidTopic", () -> admin.updateAndGetGroupReadForbidden(address, name("set-defaults"), log.topic, false).getReadable());
        retries(log, name("set-retryMaxTimes"));
    }

    static void pause(Log log) throws Exception {
        DefaultMQPullConsumer consumer = puller(group("set-paused"));

        setting("paused", config -> config.setConsumeEnable(false), config -> config.isConsumeEnable());
        await("the group pauses", () -> !pull(consumer, log).equals("FOUND"));
        see("group.setting.paused.pull", pull(consumer, log));
        order("group.setting.paused.commit", () -> admin.updateConsumeOffset(address, name("set-paused"), log.queue, 0));
        group("set-paused");
        await("the group resumes", () -> pull(consumer, log).equals("FOUND"));
    }

    /** A classic consumer's own limit counts, and not that of its group. */
    static void retries(Log log, String group) throws Exception {
        Set<Integer> attempts = new ConcurrentSkipListSet<>();
        DefaultMQPushConsumer consumer = configure(new DefaultMQPushConsumer(group), group);
        String dead = "%DLQ%" + group;

        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setMaxReconsumeTimes(1);
        consumer.subscribe(log.topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            attempts.add(messages.get(0).getReconsumeTimes());
            context.setDelayLevelWhenNextConsume(1);
            return ConsumeConcurrentlyStatus.RECONSUME_LATER;
        });
        consumer.start();
        Callable<Long> deadCount = () -> admin.examineTopicStats(dead).getOffsetTable().values().stream().mapToLong(TopicOffset::getMaxOffset).sum();
        await("a dead letter", () -> deadCount.call() > 0);
        see("group.setting.retryMaxTimes.attempts", attempts);
        ask("group.dead.count", deadCount);
        ask("group.dead.listed", () -> admin.fetchAllTopicList().getTopicList().containsAll(List.of(dead, "%RETRY%" + group)));
        await("the dead letter's key", () -> admin.queryMessage(dead, "m0", 8, 0, Long.MAX_VALUE) != null);
        ask("group.dead.byKey", () -> bodies(admin.queryMessage(dead, "m0", 8, 0, Long.MAX_VALUE).getMessageList()));
        order("group.dead.makeReadable", () -> {
            TopicConfig config = admin.examineTopicConfig(address, dead);
            admin.createAndUpdateTopicConfig(address, new TopicConfig(dead, config.getReadQueueNums(), config.getWriteQueueNums(), 6));
        });
    }

    // ---- topics

    static String route(String topic) {
        return answer(() -> sorted(admin.examineTopicRouteInfo(topic).getQueueDatas().stream().filter(data -> data.getBrokerName().equals(broker)).toList(),
            data -> "read " + data.getReadQueueNums() + " write " + data.getWriteQueueNums() + " perm " + data.getPerm()));
    }

    static String settings(String topic) {
        return answer(() -> {
            TopicConfig config = admin.examineTopicConfig(address, topic);
            return "[read " + config.getReadQueueNums() + " write " + config.getWriteQueueNums() + " perm " + config.getPerm() + "]";
        });
    }

    /** Apache's broker tells its name server of a change after it has answered. */
    static void change(String key, String topic, int readCount, int writeCount, int permission) throws Exception {
        order(key, () -> admin.createAndUpdateTopicConfig(address, new TopicConfig(topic, readCount, writeCount, permission)));
        await("the route of " + key, () -> route(topic).equals(settings(topic)));
        see(key + ".route", route(topic));
    }

    static String send(String topic, int queue) {
        return answer(() -> producer.send(new Message(topic, new byte[1]), new MessageQueue(topic, broker, queue)).getSendStatus());
    }

    static void topicChanges() throws Exception {
        Log log = new Log("changed", 2, 1);
        DefaultMQPullConsumer consumer = puller(group("of-changed"));

        see("topic.change.before", pull(consumer, log));
        for (int permission : List.of(4, 2, 6)) {
            change("topic.perm" + permission, log.topic, 2, 2, permission);
            see("topic.perm" + permission + ".clients", send(log.topic, 0) + " " + pull(consumer, log));
        }
        change("topic.grow", log.topic, 4, 4, 6);
        see("topic.grow.send", send(log.topic, 3));
        change("topic.drain", log.topic, 4, 2, 6);
        see("topic.drain.staleSend", send(log.topic, 3));
        ask("topic.drain.stats", () -> rows(admin.examineTopicStats(log.topic).getOffsetTable(), TopicOffset::getMaxOffset).subList(1, 4));
        change("topic.noWriteQueue", log.topic, 4, 0, 6);
        change("topic.undrain", log.topic, 4, 4, 6);
        change("topic.perm0", log.topic, 4, 4, 0);
        change("topic.shrink", log.topic, 2, 2, 6);
        ask("topic.change.keepsType", () -> admin.examineTopicConfig(address, log.topic).getAttributes());
        admin.updateConsumeOffset(address, name("of-changed"), log.queue, 1);
        order("topic.delete", () -> admin.deleteTopic(log.topic, CLUSTER));
        see("topic.delete.settings", settings(log.topic));
        ask("topic.delete.stats", () -> admin.examineTopicStats(address, log.topic).getOffsetTable().size());
        order("topic.delete.again", () -> admin.deleteTopic(log.topic, CLUSTER));
        change("topic.madeAgain", log.topic, 1, 1, 6);
        ask("topic.madeAgain.state", () -> admin.maxOffset(log.queue) + " " + position(name("of-changed"), log.queue));
    }

    static void topicSetting(String what, Consumer<TopicConfig> change, Function<TopicConfig, Object> read) {
        ask("topic.setting." + what, () -> {
            TopicConfig config = new TopicConfig(name("set-" + what), 1, 1, 6);
            change.accept(config);
            admin.createAndUpdateTopicConfig(address, config);
            return read.apply(admin.examineTopicConfig(address, config.getTopicName()));
        });
    }

    static void topicSettings() throws Exception {
        topicSetting("defaults", config -> {}, config -> config.getTopicMessageType() + " " + config.getTopicFilterType() + " " + config.getTopicSysFlag());
        topicSetting("order", config -> config.setOrder(true), TopicConfig::isOrder);
        for (String attribute : List.of("message.type=FIFO", "message.type=DELAY", "message.type=TRANSACTION", "message.type=ROUND", "reserve.time=5", "colour=red"))
            topicSetting(attribute.replaceAll("\\W", "-"), config -> config.setAttributes(new HashMap<>(Map.of("+" + attribute.split("=")[0], attribute.split("=")[1]))),
                TopicConfig::getAttributes);
        order("topic.list", () -> admin.createAndUpdateTopicConfigList(address, List.of(new TopicConfig(name("listed-0"), 3, 3, 6), new TopicConfig(name("listed-1"), 1, 1, 4))));
        see("topic.list.settings", settings(name("listed-0")) + settings(name("listed-1")));
        order("topic.byProducer", () -> producer.createTopic("TBW102", name("by-producer"), 3, null));
        see("topic.byProducer.settings", settings(name("by-producer")));
        String topic = topic("found", 1), absent = name("unknown");
        ask("topic.lists", () -> List.of(admin.fetchAllTopicList().getTopicList().contains(topic), admin.fetchTopicsByCLuster(CLUSTER).getTopicList().contains(topic),
            admin.getAllTopicConfig(address, CALL_MS).getTopicConfigTable().containsKey(topic),
            admin.getUserTopicConfig(address, false, CALL_MS).getTopicConfigTable().containsKey(topic), admin.getTopicClusterList(topic)));
        see("topic.absent", route(absent) + ", " + settings(absent) + ", " + answer(() -> admin.examineTopicStats(absent)));
    }

    static List<String> bodies(List<MessageExt> messages) { return sorted(messages, message -> new String(message.getBody())); }

    static void queuesAndMessages() throws Exception {
        Log log = new Log("searched", 2, 3);
        MessageClientExt second = log.messages.get(1);
        long[] times = { 0, log.time(0), log.time(1) - 1, log.time(1), log.time(2), log.time(2) + 1 };

        ask("queue.stats", () -> rows(admin.examineTopicStats(log.topic).getOffsetTable(), row -> row.getMinOffset() + "-" + row.getMaxOffset() + " " + log.at(row.getLastUpdateTimestamp())));
        for (var entry : Map.of("used", 0, "empty", 1, "absent", 7).entrySet()) {
            MessageQueue queue = new MessageQueue(log.topic, broker, entry.getValue());
            String key = "queue." + entry.getKey();
            ask(key + ".bounds", () -> producer.minOffset(queue) + "-" + producer.maxOffset(queue) + " " + log.at(producer.earliestMsgStoreTime(queue)));
            see(key + ".byTime", Arrays.stream(times).mapToObj(time -> answer(() -> admin.searchLowerBoundaryOffset(queue, time))).toList());
            see(key + ".byTimeUpper", Arrays.stream(times).mapToObj(time -> answer(() -> admin.searchUpperBoundaryOffset(queue, time))).toList());
        }
        await("the index", () -> admin.queryMessage(log.topic, "m2", 8, 0, Long.MAX_VALUE) != null);
        ask("find.key", () -> bodies(producer.queryMessage(log.topic, "m1", 8, 0, Long.MAX_VALUE).getMessageList()));
        ask("find.sharedKey", () -> bodies(admin.queryMessage(log.topic, "all", 8, 0, Long.MAX_VALUE).getMessageList()));
        ask("find.fewer", () -> admin.queryMessage(log.topic, "all", 2, 0, Long.MAX_VALUE).getMessageList().size());
        ask("find.absentKey", () -> admin.queryMessage(log.topic, "none", 8, 0, Long.MAX_VALUE));
        ask("find.earlier", () -> admin.queryMessage(log.topic, "all", 8, 0, log.time(0) - 3_600_000));
        ask("find.id", () -> bodies(List.of(producer.viewMessage(log.topic, second.getMsgId()))));
        ask("find.idAgain", () -> bodies(List.of(producer.viewMessage(log.topic, second.getMsgId()))));
        ask("find.idInCluster", () -> bodies(List.of(admin.queryMessage(CLUSTER, log.topic, second.getMsgId()))));
        ask("find.offsetId", () -> bodies(List.of(producer.viewMessage(log.topic, second.getOffsetMsgId()))));
        await("the producer's heartbeat", () -> admin.examineProducerConnectionInfo(name("sender"), log.topic) != null);
        ask("producer.connection", () -> sorted(admin.examineProducerConnectionInfo(name("sender"), log.topic).getConnectionSet(),
            one -> one.getLanguage() + " " + one.getVersion() + " " + one.getClientId().equals(producer.buildMQClientId())));
        ask("producer.absent", () -> admin.examineProducerConnectionInfo(name("nobody"), log.topic));
        ask("producer.all", () -> admin.getAllProducerInfo(address).getData().get(name("sender")).size());
        ask("rates.topic", () -> admin.viewBrokerStatsData(address, "TOPIC_PUT_NUMS", log.topic).getStatsMinute() != null);
        ask("rates.unknown", () -> admin.viewBrokerStatsData(address, "NO_SUCH_NUMS", log.topic));
    }

    // ---- the broker and the name server

    /** Other programs share the broker, so its settings keep their values here. */
    static void server() throws Exception {
        String topic = topic("ordered", 2), space = name("space");

        for (String key : List.of("brokerClusterName", "brokerId", "brokerPermission", "autoCreateTopicEnable", "autoCreateSubscriptionGroup", "maxMessageSize"))
            ask("broker.config." + key, () -> admin.getBrokerConfig(address).get(key));
        for (String line : List.of("messageDelayLevel=1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h", "maxTransferCountOnMessageInMemory=32", "colour=red"))
            ask("broker.update." + line.split("=")[0], () -> {
                Properties settings = new Properties();
                settings.put(line.split("=")[0], line.split("=")[1]);
                admin.updateBrokerConfig(address, settings);
                return admin.getBrokerConfig(address).get(line.split("=")[0]);
            });
        ask("broker.state", () -> admin.fetchBrokerRuntimeStats(address).getTable().keySet().containsAll(List.of("putTps", "msgPutTotalTodayNow", "bootTimestamp")));
        order("keys.put", () -> admin.createAndUpdateKvConfig(space, "key", "value"));
        ask("keys.get", () -> admin.getKVConfig(space, "key"));
        ask("keys.list", () -> admin.getKVListByNamespace(space).getTable());
        order("keys.delete", () -> admin.deleteKvConfig(space, "key"));
        ask("keys.getDeleted", () -> admin.getKVConfig(space, "key"));
        order("keys.order.put", () -> admin.createOrUpdateOrderConf(topic, broker + ":2", true));
        ask("keys.order.get", () -> admin.getKVConfig("ORDER_TOPIC_CONFIG", topic).replace(broker, "BROKER"));
        ask("keys.order.route", () -> admin.examineTopicRouteInfo(topic).getOrderTopicConf());
        ask("clean.queues", () -> admin.cleanExpiredConsumerQueueByAddr(address));
        ask("clean.log", () -> admin.deleteExpiredCommitLogByAddr(address));
        ask("clean.topics", () -> admin.cleanUnusedTopicByAddr(address) + " " + route(topic));
    }

    public static void main(String[] words) throws Exception {
        admin = admin();
        producer = producer("sender");
        broker = brokerName();
        address = brokerAddress();
        for (Kind kind : Kind.values()) start(kind.name(), () -> consumer(kind));
        start("idle groups", Admin::idleGroups);
        start("moves", Admin::moves);
        start("clone and delete", Admin::cloneAndDelete);
        start("group settings", Admin::groupSettings);
        start("topic changes", Admin::topicChanges);
        start("topic settings", Admin::topicSettings);
        start("queues and messages", Admin::queuesAndMessages);
        start("server", Admin::server);
        finish();
    }
}
