// Apache's classic Java client, unchanged, under the control of a test. cluster-tests/lib/classic/agent.py describes the commands.
//
// This file is compiled once, against the newest client, and runs with every version from 4.5 on. For that reason it calls the
// setters by name (some of their types have moved to other packages), and the newer features are in classes of their own.
import java.io.*;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.Collectors;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.*;

@SuppressWarnings("deprecation") // Many applications still use DefaultMQPullConsumer.
public class Agent {
    public static class Draft {
        public String topic, body, tag;
        public List<String> keys = List.of();
        public Map<String, String> properties = Map.of();
        public int flag;
        public Integer selector;
    }

    public static class Command {
        public int id, queue;
        public long offset, time;
        public String verb, name, kind, group, instance, nameServer, accessKey, secretKey, topic,
            secondTopic, expression, key, replier;
        public boolean sql, trace, binary;
        public Map<String, String> settings = Map.of();
        public List<Draft> messages;
    }

    static final PrintStream OUT = new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);
    static final Map<String, Object> CLIENTS = new ConcurrentHashMap<>();
    static final Map<String, Runnable> STOPPERS = new ConcurrentHashMap<>();
    static final Map<String, CompletableFuture<Void>> HOLDS = new ConcurrentHashMap<>();
    static final Map<String, Object> INSTANCE_LOCKS = new ConcurrentHashMap<>();
    static final ExecutorService THREADS = Executors.newCachedThreadPool();

    static Map<String, Object> object(Object... pairs) {
        Map<String, Object> object = new HashMap<>();
        for (int i = 0; i < pairs.length; i += 2) object.put((String) pairs[i], pairs[i + 1]);
        return object;
    }

    static void print(Object... pairs) {
        OUT.println(RemotingSerializable.toJson(object(pairs), false));
    }

    static String explain(Throwable error) {
        return error + (error.getCause() == null ? "" : ", caused by " + explain(error.getCause()));
    }

    static Message message(Draft draft) {
        Message message = new Message(draft.topic, Base64.getDecoder().decode(draft.body));
        if (draft.tag != null) message.setTags(draft.tag);
        if (!draft.keys.isEmpty()) message.setKeys(draft.keys);
        message.setFlag(draft.flag);
        draft.properties.forEach((name, value) -> MessageAccessor.putProperty(message, name, value));
        return message;
    }

    static Map<String, Object> describe(Message message) {
        Map<String, Object> fields = object("topic", message.getTopic(), "body", Base64.getEncoder().encodeToString(message.getBody()),
            "flag", message.getFlag(), "properties", new HashMap<>(message.getProperties()));
        if (message instanceof MessageExt) {
            MessageExt stored = (MessageExt) message;
            fields.putAll(object("id", stored.getMsgId(), "queue", stored.getQueueId(), "offset", stored.getQueueOffset(),
                "retries", stored.getReconsumeTimes(), "storedBytes", stored.getStoreSize()));
        }
        return fields;
    }

    static List<Object> describe(List<MessageExt> messages) {
        return messages == null ? List.of() : messages.stream().map(Agent::describe).collect(Collectors.toList());
    }

    static Map<String, Object> describe(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) return object("error", result.getSendStatus().name());
        Map<String, Object> fields = object("id", result.getMsgId(), "offsetId", result.getOffsetMsgId(), "offset", result.getQueueOffset(),
            "queue", result.getMessageQueue().getQueueId(), "broker", result.getMessageQueue().getBrokerName());
        try {
            fields.put("recallHandle", SendResult.class.getMethod("getRecallHandle").invoke(result));
        } catch (ReflectiveOperationException absent) {
            // Clients before 5.3.2 cannot recall a message.
        }
        return fields;
    }

    // ---- Starting and stopping

    static RPCHook hook(Command command) {
        if (command.accessKey == null) return null;
        SessionCredentials credentials = new SessionCredentials(command.accessKey, command.secretKey);
        if (!command.binary) return new AclClientRPCHook(credentials);
        // The property rocketmq.serialize.type does the same, but for all clients of the process.
        return new AclClientRPCHook(credentials) {
            @Override
            public void doBeforeRequest(String address, RemotingCommand request) {
                super.doBeforeRequest(address, request);
                request.setSerializeTypeCurrentRPC(SerializeType.ROCKETMQ);
            }
        };
    }

    @SuppressWarnings({"unchecked", "rawtypes"})
    static void set(Object client, String name, String text) throws Exception {
        Method setter = Arrays.stream(client.getClass().getMethods()).filter(method -> method.getName().equals("set" + name)).findFirst()
            .orElseThrow(() -> new NoSuchMethodException("set" + name));
        Class type = setter.getParameterTypes()[0];
        Object value = text;
        if (type == int.class) value = Integer.valueOf(text);
        if (type == long.class) value = Long.valueOf(text);
        if (type == boolean.class) value = Boolean.valueOf(text);
        if (type.isEnum()) value = Enum.valueOf(type, text);
        setter.invoke(client, value);
    }

    static void configure(ClientConfig client, Command command) throws Exception {
        client.setNamesrvAddr(Objects.requireNonNull(command.nameServer));
        client.setInstanceName(command.instance);
        for (Map.Entry<String, String> setting : command.settings.entrySet()) set(client, setting.getKey(), setting.getValue());
        CLIENTS.put(command.name, client);
    }

    static LocalTransactionState decision(Message message, String property) {
        String word = String.valueOf(message.getProperty(property));
        if (word.equals("commit")) return LocalTransactionState.COMMIT_MESSAGE;
        return word.equals("rollback") ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.UNKNOW;
    }

    static void startProducer(Command command) throws Exception {
        DefaultMQProducer producer;
        if (command.kind.equals("transactional")) {
            TransactionMQProducer transactional = new TransactionMQProducer(command.group, hook(command));
            transactional.setTransactionListener(new TransactionListener() {
                public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
                    return decision(message, "local");
                }

                public LocalTransactionState checkLocalTransaction(MessageExt message) {
                    Map<String, Object> fields = describe(message);
                    fields.put("id", message.getTransactionId()); // In a check, getMsgId() returns the offset id.
                    print("event", "checked", "name", command.name, "message", fields);
                    return decision(message, "check");
                }
            });
            producer = transactional;
        } else {
            producer = new DefaultMQProducer(command.group, hook(command), command.trace, null);
        }
        configure(producer, command);
        STOPPERS.put(command.name, producer::shutdown);
        producer.start();
    }

    static AllocateMessageQueueStrategy reportingStrategy(Command command) {
        return new AllocateMessageQueueAveragely() {
            @Override
            public List<MessageQueue> allocate(String group, String self, List<MessageQueue> queues, List<String> members) {
                List<MessageQueue> mine = super.allocate(group, self, queues, members);
                if (!queues.get(0).getTopic().startsWith("%RETRY%")) {
                    print("event", "assigned", "name", command.name, "members", members.size(),
                        "queues", mine.stream().map(MessageQueue::getQueueId).collect(Collectors.toList()));
                }
                return mine;
            }
        };
    }

    // Reports the message, and returns whether the listener succeeds.
    static boolean consume(Command command, MessageExt message, String source) {
        Optional.ofNullable(HOLDS.get(command.name)).ifPresent(CompletableFuture::join);
        String body = new String(message.getBody(), StandardCharsets.UTF_8);
        if (body.endsWith("-slow") || body.endsWith("-kills"))
            java.util.concurrent.locks.LockSupport.parkNanos(body.endsWith("-slow") ? 600_000_000 : 300_000_000);
        if (body.endsWith("-kills")) Runtime.getRuntime().halt(137);
        String failures = message.getProperty("failures");
        boolean succeeds = failures == null || message.getReconsumeTimes() >= Integer.parseInt(failures);
        print("event", succeeds ? "consumed" : "failed", "name", command.name, "source", source, "message", describe(message));
        if (command.replier != null) Requests.reply(command, message);
        return succeeds;
    }

    static void startPushConsumer(Command command) throws Exception {
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer(command.group, hook(command), reportingStrategy(command), command.trace, null);
        consumer.setConsumeThreadMin(2);
        configure(consumer, command);
        if (command.sql) consumer.subscribe(command.topic, MessageSelector.bySql(command.expression));
        else consumer.subscribe(command.topic, command.expression);
        if (command.secondTopic != null)
            consumer.subscribe(command.secondTopic, "*");
        if (command.kind.equals("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                context.setSuspendCurrentQueueTimeMillis(50);
                return consume(command, messages.get(0), context.getMessageQueue().getTopic())
                    ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT;
            });
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                String level = messages.get(0).getProperty("retryLevel");
                if (level != null) context.setDelayLevelWhenNextConsume(Integer.parseInt(level));
                return consume(command, messages.get(0), context.getMessageQueue().getTopic())
                    ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
        }
        STOPPERS.put(command.name, consumer::shutdown);
        consumer.start();
    }

    static void startPullConsumer(Command command) throws Exception {
        DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(command.group, hook(command));
        configure(consumer, command);
        STOPPERS.put(command.name, consumer::shutdown);
        consumer.start();
    }

    static class LitePull {
        static void start(Command command) throws Exception {
            DefaultLitePullConsumer consumer = new DefaultLitePullConsumer(command.group, hook(command));
            configure(consumer, command);
            if (command.sql)
                consumer.subscribe(command.topic, MessageSelector.bySql(command.expression));
            else if (command.kind.equals("lite"))
                consumer.subscribe(command.topic, command.expression);
            consumer.start();
            if (command.kind.equals("assign")) consumer.assign(consumer.fetchMessageQueues(command.topic));
            CountDownLatch stop = new CountDownLatch(1);
            CompletableFuture<Void> polling = CompletableFuture.runAsync(() -> {
                while (stop.getCount() > 0) consumer.poll(200).forEach(message -> consume(command, message, message.getTopic()));
                consumer.commitSync();
                consumer.shutdown();
            }, THREADS);
            STOPPERS.put(command.name, () -> {
                stop.countDown();
                polling.join();
            });
        }
    }

    // The clients of one instance start and stop one at a time: a client skips its first heartbeat while another one is sending one.
    static Object lockOf(String instance) {
        return INSTANCE_LOCKS.computeIfAbsent(String.valueOf(instance), unused -> new Object());
    }

    static void start(Command command) throws Exception {
        switch (command.kind) {
            case "producer": case "transactional": startProducer(command); break;
            case "push": case "orderly": startPushConsumer(command); break;
            case "pull": startPullConsumer(command); break;
            case "lite": case "assign": LitePull.start(command); break;
            default: throw new IllegalArgumentException(command.kind);
        }
    }

    static void stop(Command command) {
        synchronized (lockOf(((ClientConfig) CLIENTS.remove(command.name)).getInstanceName())) {
            STOPPERS.remove(command.name).run();
        }
    }

    // ---- Sending

    static class Requests {
        static Object request(DefaultMQProducer producer, Message message) throws Exception {
            return object("reply", describe(producer.request(message, 20_000)));
        }

        static void reply(Command command, MessageExt request) {
            byte[] body = ("reply to " + new String(request.getBody(), StandardCharsets.UTF_8)).getBytes(StandardCharsets.UTF_8);
            try {
                ((DefaultMQProducer) CLIENTS.get(command.replier)).send(MessageUtil.createReplyMessage(request, body));
            } catch (Exception error) {
                print("event", "error", "name", command.name, "error", explain(error));
            }
        }
    }

    static CompletableFuture<Object> send(DefaultMQProducer producer, String kind, Draft draft) throws Exception {
        Message message = message(draft);
        MessageQueueSelector byModulo = (queues, unused, selector) -> queues.get((Integer) selector % queues.size());
        CompletableFuture<Object> result = new CompletableFuture<>();
        switch (kind) {
            case "sync":
                result.complete(describe(draft.selector == null ? producer.send(message) : producer.send(message, byModulo, draft.selector)));
                break;
            case "async":
                producer.send(message, new SendCallback() {
                    public void onSuccess(SendResult sent) { result.complete(describe(sent)); }
                    public void onException(Throwable error) { result.complete(object("error", explain(error))); }
                });
                break;
            case "oneway":
                if (draft.selector == null) {
                    producer.sendOneway(message);
                } else {
                    producer.sendOneway(message, byModulo, draft.selector);
                }
                result.complete(object());
                break;
            case "transaction": result.complete(describe(producer.sendMessageInTransaction(message, null))); break;
            case "request": result.complete(Requests.request(producer, message)); break;
            default: throw new IllegalArgumentException(kind);
        }
        return result;
    }

    static List<Object> send(DefaultMQProducer producer, Command command) throws Exception {
        if (command.kind.equals("batch")) {
            return List.of(describe(producer.send(command.messages.stream().map(Agent::message).collect(Collectors.toList()))));
        }
        List<CompletableFuture<Object>> results = new ArrayList<>();
        for (Draft draft : command.messages) {
            try {
                results.add(send(producer, command.kind, draft));
            } catch (Exception error) {
                results.add(CompletableFuture.completedFuture(object("error", explain(error))));
            }
        }
        return results.stream().map(CompletableFuture::join).collect(Collectors.toList());
    }

    // ---- Commands

    static Object obeyPullConsumer(DefaultMQPullConsumer consumer, Command command) throws Exception {
        MessageQueue queue = new MessageQueue(command.topic, command.key, command.queue);
        switch (command.verb) {
            case "pull":
                PullResult pulled = consumer.pull(queue, command.expression, command.offset, 32);
                return object("next", pulled.getNextBeginOffset(), "min", pulled.getMinOffset(), "max", pulled.getMaxOffset(),
                    "messages", describe(pulled.getMsgFoundList()));
            case "commit":
                consumer.getOffsetStore().updateConsumeOffsetToBroker(queue, command.offset, false);
                return null;
            case "offsets":
                return object("min", consumer.minOffset(queue), "max", consumer.maxOffset(queue),
                    "atTime", consumer.searchOffset(queue, command.time), "committed", consumer.fetchConsumeOffset(queue, true));
            default: throw new IllegalArgumentException(command.verb);
        }
    }

    static Object obey(Command command) throws Exception {
        Object client = CLIENTS.get(command.name);
        switch (command.verb) {
            case "start": synchronized (lockOf(command.instance)) { start(command); } return null;
            case "stop": stop(command); return null;
            case "hold": HOLDS.putIfAbsent(command.name, new CompletableFuture<>()); return null;
            case "release": Optional.ofNullable(HOLDS.remove(command.name)).ifPresent(hold -> hold.complete(null)); return null;
            case "send": return send((DefaultMQProducer) client, command);
            case "recall": return ((DefaultMQProducer) client).recallMessage(command.topic, command.key);
            case "view": return describe(((DefaultMQProducer) client).viewMessage(command.topic, command.key));
            case "query": return describe(((DefaultMQProducer) client).queryMessage(command.topic, command.key, 32, 0, Long.MAX_VALUE).getMessageList());
            default: return obeyPullConsumer((DefaultMQPullConsumer) client, command);
        }
    }

    public static void main(String[] arguments) throws IOException {
        System.setOut(System.err); // Some libraries print to standard output.
        // The client loads these classes between its first connect and its first write. On a busy machine, that can take longer
        // than the 5 s for which a node keeps a silent connection.
        io.netty.buffer.PooledByteBufAllocator.DEFAULT.directBuffer().writeBytes(RemotingCommand.createRequestCommand(0, null).encode()).release();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null;) {
            Command command = RemotingSerializable.fromJson(line, Command.class);
            THREADS.execute(() -> {
                try {
                    print("id", command.id, "result", obey(command));
                } catch (Throwable error) {
                    print("id", command.id, "error", explain(error));
                }
            });
        }
        Runtime.getRuntime().halt(0);
    }
}
