// Runs mqadmin's subcommands in this JVM, and checks what they print. It compiles against rocketmq-tools 4.9 and 5.
// usage: java Mqadmin NAME_SERVER SECRET FOLDER MANUAL    FOLDER is ROCKETMQ_HOME; the users boss, keeper and viewer of instance shop have that secret
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.PrintStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.LocalTime;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Pattern;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.MQVersion;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.command.MQAdminStartup;
import org.apache.rocketmq.tools.command.SubCommand;

public final class Mqadmin {
    static final PrintStream REPORT = System.out;
    static final boolean IS_5 = MQVersion.getVersionDesc(MQVersion.CURRENT_VERSION).startsWith("V5");
    static final String TIME = "\\d{4}-\\d\\d-\\d\\d \\d\\d:\\d\\d:\\d\\d\\S*";
    static final int[] QUEUE_SIZES = { 2, 4, 6, 8 };
    static final List<SendResult> sent = new ArrayList<>();
    static final Queue<String> consumed = new ConcurrentLinkedQueue<>();
    static final TreeSet<String> commandsRun = new TreeSet<>();
    static String nameServer, secret, folder, broker, user = "boss";
    static DefaultMQAdminExt admin;
    static DefaultMQPushConsumer consumer;

    static AclClientRPCHook hook() {
        return new AclClientRPCHook(new SessionCredentials(user, secret));
    }

    static List<Thread> eventThreads() {
        Thread[] threads = new Thread[2 * Thread.activeCount()];
        return Arrays.stream(threads, 0, Thread.enumerate(threads)).filter(thread -> thread.getName().equals("NettyEventExecutor")).toList();
    }

    // At its end, each command waits up to three seconds for an idle thread of its client. This wakes that thread.
    static Thread shortenShutdown() {
        Thread main = Thread.currentThread();
        List<Thread> older = eventThreads();
        Thread watcher = new Thread(() -> {
            while (!Thread.currentThread().isInterrupted()) {
                LockSupport.parkNanos(20_000_000);
                if (Arrays.stream(main.getStackTrace()).anyMatch(frame -> frame.toString().contains("ServiceThread.shutdown")))
                    eventThreads().stream().filter(thread -> !older.contains(thread)).forEach(Thread::interrupt);
            }
        });
        watcher.start();
        return watcher;
    }

    // Returns what a command prints, with one space between its columns. A tilde is a space inside an argument.
    static String run(String command) {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        PrintStream errors = System.err, capture = new PrintStream(bytes, true);
        String[] words = Arrays.stream((command + " -n " + nameServer).split(" ")).map(word -> word.replace('~', ' ')).toArray(String[]::new);
        Thread watcher = shortenShutdown();

        commandsRun.add(words[0]);
        System.setOut(capture);
        System.setErr(capture);
        try {
            Files.writeString(Path.of(folder, "conf", "tools.yml"), "accessKey: " + user + "\nsecretKey: " + secret + "\n");
            MQAdminStartup.main0(words, null);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        } finally {
            watcher.interrupt();
            System.setOut(REPORT);
            System.setErr(errors);
        }
        String text = bytes.toString().replaceAll("(?m)^\\s+(at |\\.\\.\\. ).*\\n", "").replaceAll("[ \\t]+", " ").replaceAll("(?m)^ | $", "");
        errors.println(LocalTime.now() + " $ " + command + "\n" + text);
        return text;
    }

    static long count(String text, String pattern) {
        return Pattern.compile(pattern, Pattern.MULTILINE).matcher(text).results().count();
    }

    // An expectation is a pattern that occurs, or a number and a pattern that occurs so often. Returns the first that fails.
    static String mismatch(String text, Object... expected) {
        for (int i = 0; i < expected.length; i++) {
            int wanted = expected[i] instanceof Integer ? (Integer)expected[i++] : -1;
            long found = count(text, (String)expected[i]);

            if (wanted < 0 ? found == 0 : found != wanted) return "/" + expected[i] + "/ occurs " + found + " times";
        }
        return null;
    }

    static String outcome(Callable<Object> call) {
        try {
            return String.valueOf(call.call());
        } catch (Exception error) {
            return error + " " + error.getCause();
        }
    }

    static void report(String name, String failure, String text) {
        name = name.replace(folder, "FOLDER").replace(broker, "BROKER").replaceAll("[0-9A-F]{32,}", "ID");
        REPORT.println(failure == null ? "ok - mqadmin: " + name
            : "not ok - mqadmin: " + name + ": " + failure + " in: " + text.substring(0, Math.min(text.length(), 1500)).replace('\n', '|'));
    }

    static void check(String name, Callable<Object> call, Object... expected) {
        String text = outcome(call);
        report(name, mismatch(text, expected), text);
    }

    // For what happens in the background, such as a commit.
    static void eventually(String name, Callable<Object> call, Object... expected) throws Exception {
        String text = outcome(call);
        for (long end = System.nanoTime() + 60_000_000_000L; mismatch(text, expected) != null && System.nanoTime() < end; text = outcome(call))
            Thread.sleep(200);
        report(name, mismatch(text, expected), text);
    }

    static void works(String command, Object... expected) {
        String text = run(command);
        report(command, count(text, "\\.\\w*Exception\\b") > 0 ? "it failed" : mismatch(text, expected), text);
    }

    static void refused(String command, int code, String reason) {
        check(user + " is refused: " + command, () -> run(command), "CODE: " + code + " DESC: .*" + reason);
    }

    static String file(String name) throws Exception {
        return Files.readString(Path.of(folder, name)).replaceAll("\\s", "");
    }

    static String offsets(String group) throws Exception {
        var table = admin.examineConsumeStats(group, "orders").getOffsetTable();
        List<Long> offsets = new ArrayList<>();
        for (int queue = 0; queue < table.size(); queue++) offsets.add(table.get(new MessageQueue("orders", "shop", queue)).getConsumerOffset());
        return offsets.toString();
    }

    static void offsetsAre(String group, String expected) {
        check(group + " is at " + expected, () -> offsets(group), Pattern.quote(expected));
    }

    static void topicsAndGroups() throws Exception {
        works("updateTopic -c DefaultCluster -t orders -r 2 -w 2", 1, "create topic to .* success");
        works("updateTopic -b " + broker + " -t orders -r 4 -w 4", "success");
        works("updateTopic -c DefaultCluster -t shop -r 1 -w 1 -o true", "success");
        works("updateTopicPerm -c DefaultCluster -t shop -p 4", "from 6 to 4");
        works("topicRoute -t shop", 1, "\"perm\":4");
        works("updateTopicPerm -c DefaultCluster -t shop -p 6", "from 4 to 6");
        works("topicRoute -t orders -l", "^DefaultCluster shop \\{0=" + broker + "\\} 4 4 6$", "^DefaultCluster shop-spare .* 4 4 2$");
        works("topicClusterList -t orders", "\\ADefaultCluster\\n\\z");
        works("allocateMQ -t orders -i 10.0.0.1,10.0.0.2", "10.0.0.1", "10.0.0.2");
        works("updateSubGroup -c DefaultCluster -g idle -r 3", 1, "success");
        works("getConsumerConfig -g idle", 1, ":shop=", 1, ":shop-spare=", 2, "groupName ?= idle$", 2, "retryMaxTimes ?= 3$");
        refused("updateSubGroup -b " + broker + " -g idle -q 0", 29, "retryQueueNums");
        refused("updateTopicPerm -c DefaultCluster -t %DLQ%idle -p 6", 29, "belongs to its group");
        refused("topicStatus -t foreign", 17, "");
        if (!IS_5) return;
        Files.writeString(Path.of(folder, "topics.json"), "[{\"topicName\":\"listed-1\",\"readQueueNums\":3,\"writeQueueNums\":3,\"perm\":6},"
            + "{\"topicName\":\"listed-2\",\"attributes\":{\"+message.type\":\"MIXED\"}}]");
        Files.writeString(Path.of(folder, "groups.json"), "[{\"groupName\":\"listed-1\"},{\"groupName\":\"listed-2\",\"consumeMessageOrderly\":true}]");
        works("updateTopicList -c DefaultCluster -f " + folder + "/topics.json", 1, "success");
        works("updateSubGroupList -c DefaultCluster -f " + folder + "/groups.json", 1, "success");
        check("the lists were applied", () -> admin.examineTopicConfig(broker, "listed-1") + " " + admin.examineTopicConfig(broker, "listed-2") + " "
            + admin.examineSubscriptionGroupConfig(broker, "listed-2"), "listed-1, readQueueNums=3,", "message.type=MIXED", "consumeMessageOrderly=true");
        works("setConsumeMode -c DefaultCluster -t listed-1 -g listed-1 -m POP", "success");
    }

    static void traffic(DefaultMQProducer producer) throws Exception {
        for (int queue = 0; queue < QUEUE_SIZES.length; queue++) {
            for (int i = 0; i < QUEUE_SIZES[queue]; i++) {
                String name = queue + "-" + i;
                Message message = new Message("orders", i % 2 == 0 ? "even" : "odd", "key-" + name + " queue-" + queue, ("body-" + name).getBytes());
                sent.add(producer.send(message, new MessageQueue("orders", queue == 1 ? "shop-spare" : "shop", queue), 20_000));
            }
        }
        consumer = new DefaultMQPushConsumer("live", hook(), new AllocateMessageQueueAveragely());
        consumer.setInstanceName("consumer");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPersistConsumerOffsetInterval(500);
        consumer.subscribe("orders", "even || odd");
        consumer.registerMessageListener((MessageListenerConcurrently)(messages, context) -> {
            messages.forEach(message -> consumed.add(new String(message.getBody())));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        eventually("the consumer commits all messages", () -> {
            consumer.getDefaultMQPushConsumerImpl().persistConsumerOffset();
            return consumed.size() + " " + offsets("live");
        }, "^20 \\[2, 4, 6, 8\\]$");
        works("resetOffsetByTime -g idle -t orders -s 0", 4, "^shop \\d 0$");
    }

    // No message has been read by a tool yet, so the counts are those of the producer and the consumer.
    static void figures() throws Exception {
        works("topicStatus -t orders", "^#Broker Name #QID #Min Offset #Max Offset #Last Updated$", 4, "^shop",
            "^shop 0 0 2 " + TIME, "^shop 1 0 4 " + TIME, "^shop 2 0 6 " + TIME, "^shop 3 0 8 " + TIME);
        works("statsAll -t orders", 2, "^orders ", "^orders live 0 [\\d.]+ [\\d.]+ 20 20$", "^orders idle 20 [\\d.]+ 0.00 20 0$");
        works("clusterList", 1, "^DefaultCluster ", "^DefaultCluster shop 0 " + broker + " V5_3_3 [\\d.]+\\(0,0ms\\)");
        // Yesterday's and today's counts. The test can run across midnight.
        works("clusterList -m", "^DefaultCluster shop (0 0 20 20|20 20 0 0|20 0 0 20)$");
        works("brokerStatus -c DefaultCluster", 1, "msgPutTotalTodayNow ?: 20$", "msgGetTotalTodayNow ?: 20$", "putMessageSizeTotal ?: 160$");
        works("getBrokerConfig -c DefaultCluster", "^brokerName = shop$", "^autoCreateTopicEnable = true$");
        works("topicList", 1, "^orders$", "^%RETRY%live$", "^%DLQ%idle$", 0, "foreign");
        works("topicList -c", "^DefaultCluster orders live$", "^DefaultCluster orders idle$");
        works("consumerProgress -g idle", 4, "^orders shop", "^orders shop 3 8 0 8 ", "Diff Total: 20$");
        works("consumerProgress -g live -s true", 4, "^orders shop \\d (\\d) \\1 \\S+ 0 .*" + TIME, "Diff Total: 0$");
        works("consumerProgress", "^live 1 V\\S+ PUSH CLUSTERING \\d+ 0$", "^idle 0 OFFLINE 0 20$");
        works("brokerConsumeStats -b " + broker, 4, "^orders live shop \\d (\\d) \\1 0 " + TIME, "Diff Total: 20$");
        works("exportMetadata -c DefaultCluster -f " + folder, "success");
        check("the exported metadata", () -> file("metadata.json"), "\"topicName\":\"orders\"", "\"groupName\":\"idle\"", 0, "foreign");
        works("exportConfigs -c DefaultCluster -f " + folder, "success");
        check("the exported settings", () -> file("configs.json"), "\"brokerName\":\"shop\"");
        works("exportMetrics -c DefaultCluster -f " + folder, "success");
        check("the exported metrics", () -> file("metrics.json"), "\"messageAverageSize\":\"8\"", "JAVA%V");
    }

    static void clients() throws Exception {
        String id = consumer.buildMQClientId();

        works("consumerConnection -g live", 1, Pattern.quote(id) + " 127.0.0.1:\\d+ JAVA V", "orders even \\|\\| odd$", "CONSUME_PASSIVELY",
            "CLUSTERING", "CONSUME_FROM_FIRST_OFFSET");
        refused("consumerConnection -g idle", 206, "no consumer online");
        works("consumerStatus -g live -i " + id, 4, "^orders shop \\d ProcessQueueInfo");
        works("producerConnection -g sellers -t orders", 1, "@producer 127.0.0.1:\\d+ JAVA V");
        works("producer -b " + broker, 1, "producer group \\(sellers\\) instance : .*@producer");
    }

    // The calls that no subcommand makes, or whose answers the dashboard and the exporter read in their own way.
    static void dashboardAndExporter() throws Exception {
        Map<String, String> state = admin.fetchBrokerRuntimeStats(broker).getTable();
        check("the exporter's whole numbers", () -> {
            for (String key : ("msgPutTotalTodayNow msgPutTotalTodayMorning msgPutTotalYesterdayMorning msgGetTotalTodayNow msgGetTotalTodayMorning "
                + "msgGetTotalYesterdayMorning bootTimestamp brokerVersion commitLogMinOffset commitLogMaxOffset dispatchMaxBuffer dispatchBehindBytes "
                + "pageCacheLockTimeMills getMessageEntireTimeMax putMessageEntireTimeMax putMessageTimesTotal putMessageSizeTotal "
                + "startAcceptSendRequestTimeStamp earliestMessageTimeStamp remainTransientStoreBufferNumbs").split(" "))
                Long.parseLong(state.get(key));
            for (String pool : List.of("send", "pull", "query"))
                for (String figure : List.of("Size", "Capacity", "HeadWaitTimeMills")) Long.parseLong(state.get(pool + "ThreadPoolQueue" + figure));
            return "parsed";
        }, "^parsed$");
        check("the exporter's other values", () -> state.toString().replace(", ", "\n"),
            6, "(put|getMiss|getFound|getTotal|getTransferr?ed)Tps=[\\d.]+ [\\d.]+ [\\d.]+", 13, "\\[\\S+\\]:\\d+", "commitLogDirCapacity=Total : \\d+ B\\nFree : \\d+ B\\.",
            "commitLogDiskRatio=0\\.\\d+", "consumeQueueDiskRatio=0", "remainHowManyDataToFlush=0 B", "putMessageAverageSize=8");
        check("sums over the brokers of a route count once", () -> {
            List<Long> sums = new ArrayList<>();
            for (String name : List.of("TOPIC_PUT_NUMS orders", "TOPIC_PUT_SIZE orders", "GROUP_GET_NUMS orders@live", "GROUP_GET_SIZE orders@live")) {
                long sum = 0;
                for (var data : admin.examineTopicRouteInfo("orders").getBrokerDatas()) {
                    try {
                        sum += admin.viewBrokerStatsData(data.selectBrokerAddr(), name.split(" ")[0], name.split(" ")[1]).getStatsDay().getSum();
                        // The exporter needs each broker that answers to be in the cluster's table, and ignores code 1.
                        admin.examineBrokerClusterInfo().getBrokerAddrTable().get(data.getBrokerName()).getBrokerAddrs();
                    } catch (MQClientException error) {
                        if (error.getResponseCode() != 1) throw error;
                    }
                }
                sums.add(sum);
            }
            return sums;
        }, "\\[20, 160, 20, 160\\]");
        check("the dashboard reads a topic's settings at each broker of its route before it sends", () -> {
            var known = admin.examineBrokerClusterInfo().getBrokerAddrTable();
            List<Integer> counts = new ArrayList<>();
            for (var data : admin.examineTopicRouteInfo("orders").getBrokerDatas())
                counts.add(admin.examineTopicConfig(known.get(data.getBrokerName()).selectBrokerAddr(), "orders").getWriteQueueNums());
            return counts;
        }, "\\[4, 4\\]");
        check("sums over the cluster's addresses count once", () -> {
            TreeSet<String> addresses = new TreeSet<>();
            long sum = 0;
            admin.examineBrokerClusterInfo().getBrokerAddrTable().values().forEach(data -> addresses.add(data.selectBrokerAddr()));
            for (String address : addresses) sum += Long.parseLong(admin.fetchBrokerRuntimeStats(address).getTable().get("msgPutTotalTodayNow"));
            return sum;
        }, "^20$");
        check("the broker's sum", () -> admin.viewBrokerStatsData(broker, "BROKER_PUT_NUMS", "DefaultCluster").getStatsDay().getSum(), "^20$");
        check("the topics of the cluster", () -> admin.fetchTopicsByCLuster("DefaultCluster").getTopicList(), "orders", 0, "foreign");
        check("one time span for each queue", () -> admin.queryConsumeTimeSpan("orders", "idle").stream()
            .filter(span -> span.getMinTimeStamp() > 0 && span.getMinTimeStamp() <= span.getMaxTimeStamp()).count(), "^4$");
        check("a group's settings can be sent back", () -> {
            admin.createAndUpdateSubscriptionGroupConfig(broker, admin.getAllSubscriptionGroup(broker, 20_000).getSubscriptionGroupTable().get("idle"));
            return admin.examineSubscriptionGroupConfig(broker, "idle").getRetryMaxTimes();
        }, "^3$");
        if (!IS_5) return;
        check("a group's subscription", () -> admin.getClass().getMethod("querySubscription", String.class, String.class).invoke(admin, "live", "orders"),
            "subString=even \\|\\| odd", "tagsSet=\\[(even, odd|odd, even)\\]");
        check("a group's topics", () -> {
            Object list = admin.getClass().getMethod("queryTopicsByConsumer", String.class).invoke(admin, "idle");
            return list.getClass().getMethod("getTopicList").invoke(list);
        }, "^\\[orders\\]$");
    }

    static void messages() throws Exception {
        SendResult third = sent.get(2); // the first of queue 1, whose id names the spare
        String byId = "queryMsgById" + (IS_5 ? " -t orders" : "") + " -i " + third.getOffsetMsgId();

        works("queryMsgByKey -t orders -k queue-2", 6, "^[0-9A-F]{32,} 2 \\d");
        works("queryMsgByUniqueKey -t orders -i " + third.getMsgId(), 1, "^Keys: \\[key-1-0 queue-1\\]$", "consumerGroup=idle, trackType=NOT_ONLINE");
        // The tool connects to the address inside this id.
        if (!third.getOffsetMsgId().startsWith("7F000001")) throw new IllegalStateException("not a loopback id: " + third.getOffsetMsgId());
        works(byId, 1, "^Keys: \\[key-1-0 queue-1\\]$", "^Queue ID: 1$", "^Queue Offset: 0$", "consumerGroup=live, trackType=CONSUMED,");
        works(byId + " -g live -d " + consumer.buildMQClientId(), "CR_SUCCESS");
        check("the consumer got that message again", () -> consumed.stream().filter("body-1-0"::equals).count() + " of " + consumed.size(), "^2 of 21$");
        works("queryMsgByOffset -t orders -b shop -i 3 -o 7", 1, "^Keys: \\[key-3-7 queue-3\\]$");
        works("printMsg -t orders", 20, "BODY: body-\\d-\\d");
        works("printMsg -t orders -s odd", 10, "BODY: body-\\d-[1357]", 10, "BODY:");
        works("printMsgByQueue -t orders -a shop -i 2 -p true -d true", 6, "BODY: body-2-\\d", 6, "BODY:");
        works("consumeMessage -t orders -b shop -i 1 -o 1 -c 2", 2, "BODY: body-1-[12]", 2, "BODY:");
        works("sendMsgStatus -b shop -c 3", 3, "SEND_OK");
        works("checkMsgSendRT -t shop -a 4 -s 16", 4, "^shop\\S* 0 true \\d+$");
        works("sendMessage -t shop -p hello", 1, "^shop\\S* 0 SEND_OK [0-9A-F]+$");
        DefaultMQProducer traced = new DefaultMQProducer("traced", hook(), true, null);
        traced.setInstanceName("traced");
        traced.start();
        String id = traced.send(new Message("shop", "traced".getBytes()), new MessageQueue("shop", "shop", 0), 20_000).getMsgId();
        eventually("queryMsgTraceById", () -> run("queryMsgTraceById -i " + id), 1, "^Pub .* success$");
        works("topicStatus -t shop", "^shop 0 0 10 ");
    }

    static void resets() throws Exception {
        works("cloneGroupOffset -s live -d copy -t orders", "success");
        offsetsAre("copy", "[2, 4, 6, 8]");
        admin.cloneGroupOffset("idle", "copy", "orders", true);
        offsetsAre("copy", "[0, 0, 0, 0]");
        works("skipAccumulatedMessage -g copy -t orders", 4, "^shop \\d \\d$", "^shop 3 8$");
        offsetsAre("copy", "[2, 4, 6, 8]");
        works("resetOffsetByTime -g idle -t orders -s now -f false", 4, "^shop \\d 0$");
        offsetsAre("idle", "[0, 0, 0, 0]");
        works("resetOffsetByTime -g copy -t orders -s 1 -f false", 4, "^shop \\d 0$");
        offsetsAre("copy", "[0, 0, 0, 0]");
        if (IS_5) {
            works("resetOffsetByTime -g copy -t orders -s 0 -b " + broker + " -q 2 -o 5", "reset consumer offset to 5");
            offsetsAre("copy", "[0, 0, 5, 0]");
        }
        consumed.clear();
        works("resetOffsetByTime -g live -t orders -s 0", 4, "^shop \\d 0$");
        eventually("the running consumer gets all messages again", () -> {
            consumer.getDefaultMQPushConsumerImpl().doRebalance();
            return new TreeSet<>(consumed).size();
        }, "^20$");
    }

    @SuppressWarnings("deprecation")
    static void settings(DefaultMQProducer producer) throws Exception {
        String update = "updateBrokerConfig -b " + broker + " -k ";
        MessageQueue full = new MessageQueue("tuned", "shop", 0), delayed = new MessageQueue("tuned", "shop", 1);
        DefaultMQPullConsumer puller = new DefaultMQPullConsumer("tuned", hook());
        Callable<Object> pull = () -> {
            var found = puller.pull(full, "*", 0, 100).getMsgFoundList();
            return found == null ? 0 : found.size();
        };

        works("updateTopic -c DefaultCluster -t tuned -r 4 -w 2", "success");
        works("topicRoute -t tuned -l", "^DefaultCluster shop .* 4 2 6$");
        check("producers see only the write queues", () -> producer.fetchPublishMessageQueues("tuned").stream().map(MessageQueue::getQueueId).distinct().sorted().toList(),
            "^\\[0, 1\\]$");
        refused("updateTopic -b " + broker + " -t tuned -r 4 -w 0", 29, "writeQueueNums");
        for (int i = 0; i < 40; i++) producer.send(new Message("tuned", new byte[1]), full, 20_000);
        puller.setInstanceName("puller");
        puller.start();
        eventually("a pull has 32 messages", pull, "^32$");
        works(update + "maxTransferCountOnMessageInMemory -v 64", "success");
        eventually("a pull has all messages", pull, "^40$");
        works("updateSubGroup -c DefaultCluster -g tuned -s false", "success");
        works("getConsumerConfig -g tuned", 2, "consumeEnable ?= false$");
        eventually("a paused group gets no message", pull, "^0$|CODE: 16");
        works("updateSubGroup -c DefaultCluster -g tuned -s true", "success");
        eventually("the group resumes", pull, "^40$");
        works(update + "messageDelayLevel -v 1s~2s", "success");
        refused(update + "messageDelayLevel -v 1s~soon", 29, "messageDelayLevel");
        refused(update + "traceOn -v false", 3, "traceOn");
        eventually("getBrokerConfig shows the changes", () -> admin.getBrokerConfig(broker), "messageDelayLevel=1s 2s[,}]", "maxTransferCountOnMessageInMemory=64");
        Message late = new Message("tuned", new byte[1]);
        late.setDelayTimeLevel(18); // Two hours before the change, and now the last level.
        producer.send(late, delayed, 20_000);
        eventually("a delayed message follows the new levels", () -> admin.maxOffset(delayed), "^1$");
    }

    // The consumer follows the reset after a pause, so the returned check runs later.
    static Callable<Object> resetBroadcaster() throws Exception {
        DefaultMQPushConsumer broadcaster = new DefaultMQPushConsumer("everyone", hook(), new AllocateMessageQueueAveragely());
        Queue<Long> offsets = new ConcurrentLinkedQueue<>();

        broadcaster.setInstanceName("broadcaster");
        broadcaster.setMessageModel(Enum.valueOf(broadcaster.getMessageModel().getDeclaringClass(), "BROADCASTING")); // Its package depends on the version.
        broadcaster.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        broadcaster.setPersistConsumerOffsetInterval(600_000); // In the client, a write of its file can undo the reset.
        broadcaster.subscribe("tuned", "*");
        broadcaster.registerMessageListener((MessageListenerConcurrently)(messages, context) -> {
            messages.stream().filter(message -> message.getQueueId() == 0).forEach(message -> offsets.add(message.getQueueOffset()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        broadcaster.start();
        Callable<Object> received = () -> {
            broadcaster.getDefaultMQPushConsumerImpl().doRebalance();
            return new TreeSet<>(offsets).size();
        };
        eventually("a broadcasting consumer gets all messages", received, "^40$");
        eventually("it is online", () -> admin.examineConsumerConnectionInfo("everyone").getMessageModel(), "BROADCASTING");
        offsets.clear();
        refused("resetOffsetByTime -g everyone -t tuned -s now -f false", 3, "must be forced");
        works("resetOffsetByTime -g everyone -t tuned -s 0", 4, "^shop \\d 0$");
        return received;
    }

    static void rights() {
        user = "viewer";
        works("topicList", "^orders$", "^%RETRY%idle$", "^%DLQ%idle$", 3, "^.+$");
        works("consumerProgress -g idle", "Diff Total: 20$");
        refused("consumerConnection -g live -b " + broker, 16, "lacks the right get");
        refused("resetOffsetByTime -g idle -t orders -s now", 16, "lacks the right update");
        refused("updateTopic -b " + broker + " -t orders-2", 16, "lacks the right create");
        check("viewer finds no message", () -> run("queryMsgByKey -t orders -k queue-2"), "no message");
        user = "keeper";
        refused("deleteTopic -c DefaultCluster -t orders", 16, "lacks the right delete");
        refused("deleteSubGroup -c DefaultCluster -g idle", 16, "lacks the right delete");
        user = "boss";
    }

    static void deletionsAndTheRest() {
        for (int round = 0; round < 2; round++) {
            works("deleteSubGroup -c DefaultCluster -g copy", "delete subscription group \\[copy\\].* success");
            works("deleteTopic -c DefaultCluster -t shop", "from cluster \\[DefaultCluster\\] success");
        }
        check("they are gone", () -> admin.getAllTopicConfig(broker, 20_000).getTopicConfigTable().keySet() + " "
            + admin.getAllSubscriptionGroup(broker, 20_000).getSubscriptionGroupTable().keySet(), "orders", "idle", 0, "shop|copy");
        refused("deleteTopic -c DefaultCluster -t %DLQ%idle", 29, "deleted with the group");
        refused("updateKvConfig -s space -k key -v value", 3, "keeps no keys");
        works("deleteKvConfig -s space -k key", "success");
        works("updateOrderConf -t orders -m put -v shop:4", "success");
        works("cleanExpiredCQ -b " + broker, "success");
        works("cleanUnusedTopic -b " + broker, "success");
        works("deleteExpiredCommitLog -b " + broker, "success");
        refused("wipeWritePerm -b shop", 3, "tidectl topic update");
        refused("getNamesrvConfig", 3, "tidectl status");
        if (!IS_5) return;
        refused("listUser -b " + broker, 3, "tidectl user");
        refused("listAcl -b " + broker, 3, "tidectl acl");
        refused("haStatus -b " + broker, 3, "tidectl shard list");
    }

    // The manual lists every subcommand, and says "Works" only of those that have run here.
    static void manual(String page) throws Exception {
        TreeSet<String> missing = new TreeSet<>(), untested = new TreeSet<>();
        var commands = MQAdminStartup.class.getDeclaredField("SUB_COMMANDS");

        commands.setAccessible(true);
        for (Object command : (List<?>)commands.get(null)) {
            String name = ((SubCommand)command).commandName();

            if (count(page, "^\\|[^|]*`" + name + "`") != 1) missing.add(name);
            if (count(page, "^\\|[^|]*`" + name + "`[^|]*\\| Works") > 0 && !commandsRun.contains(name)) untested.add(name);
        }
        check("the manual's table", () -> "missing " + missing + ", untested " + untested, "^missing \\[\\], untested \\[\\]$");
    }

    public static void main(String[] args) {
        nameServer = args[0];
        secret = args[1];
        folder = args[2];
        System.setProperty("rocketmq.namesrv.addr", nameServer);
        try {
            admin = new DefaultMQAdminExt(hook(), 20_000);
            admin.setInstanceName("checks");
            admin.start();
            broker = admin.examineBrokerClusterInfo().getBrokerAddrTable().get("shop").selectBrokerAddr();
            topicsAndGroups();
            DefaultMQProducer producer = new DefaultMQProducer("sellers", hook());
            producer.setInstanceName("producer");
            producer.start();
            traffic(producer);
            producer.getDefaultMQProducerImpl().getmQClientFactory().sendHeartbeatToAllBrokerWithLock();
            figures();
            clients();
            dashboardAndExporter();
            messages();
            resets();
            settings(producer);
            Callable<Object> broadcast = resetBroadcaster();
            rights();
            deletionsAndTheRest();
            eventually("the broadcasting consumer gets all messages again", broadcast, "^40$");
            if (IS_5) manual(Files.readString(Path.of(args[3])));
        } catch (Throwable error) {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }
}
