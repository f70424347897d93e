// The applications of docs/operating/migrating.md, on Apache's unchanged classic client. They write all that they send and consume
// to the file `ledger`, which cluster-tests/e2e/mirror/migration_judge.py describes. Commands arrive as for Agent.java:
//
//     start    An application connects to a `side`, old or new. A producer first sends `count` messages as fast as it can, and then
//              goes on slowly. A consumer with a `count` becomes slow after that many messages, so that it keeps a backlog.
//     pause    A producer sends no more, but stays connected.
//     stop
//     fill     sends `count` messages to the topic `name` in batches, and returns the seconds. It writes no ledger.
//     read     reads the whole topic `name` and commits nothing. It returns the seconds and the count. With a `side` it writes the ledger.
import java.io.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import java.util.zip.CRC32;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.*;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.RemotingSerializable;

@SuppressWarnings("deprecation") // DefaultMQPullConsumer reads without joining a group.
public class Shop {
    public static class Command {
        public int id, count, size;
        public boolean timers; // The old cluster has timers, and not only delay levels.
        public String verb, name, side, nameServer, accessKey, secretKey;
    }

    static final Map<String, String> PRODUCERS =
        Map.of("checkout", "orders", "cashier", "payments", "scheduler", "reminders", "accounting", "invoices");
    static final Map<String, List<String>> CONSUMERS =
        Map.of("shipping", List.of("orders", "reminders", "invoices"), "bookkeeping", List.of("payments"), "reports", List.of("invoices"));
    static final int BATCH = 32, KEYS = 61, PAUSE_MS = 40, TIMEOUT_MS = 60_000;

    static final PrintStream OUT = new PrintStream(new FileOutputStream(FileDescriptor.out), true, StandardCharsets.UTF_8);
    static final ExecutorService THREADS = Executors.newCachedThreadPool();
    static final Map<String, Application> RUNNING = new ConcurrentHashMap<>();
    static final Map<String, AtomicInteger> NUMBERS = new ConcurrentHashMap<>();
    static final AtomicInteger INSTANCES = new AtomicInteger();
    static final byte[] TEXT = text();
    static PrintWriter ledger;

    static void record(Object... fields) {
        StringJoiner line = new StringJoiner(" ", "", "\n");
        for (Object field : fields) line.add(String.valueOf(field));
        ledger.write(line.toString());
    }

    // Bodies are pieces of this text, which compresses about as well as JSON from an application does.
    static byte[] text() {
        Random random = new Random(1);
        StringBuilder text = new StringBuilder();
        while (text.length() < 1 << 22) {
            text.append("{\"item\":").append(random.nextInt(1_000_000)).append(",\"state\":\"paid\",\"customer\":\"")
                .append(Long.toHexString(random.nextLong())).append("\"},");
        }
        return text.toString().getBytes(StandardCharsets.UTF_8);
    }

    static Message message(String topic, int key, int size) {
        int number = NUMBERS.computeIfAbsent(topic, unused -> new AtomicInteger()).getAndIncrement();
        int from = ThreadLocalRandom.current().nextInt(TEXT.length - size);
        byte[] body = Arrays.copyOfRange(TEXT, from, from + size);
        body[0] = (byte) number; // This makes bodies that are not text.
        Message message = new Message(topic, "tag" + number % 3, "key" + key + " n" + number, body);
        message.setFlag(topic.equals("invoices") ? 0 : number % 5); // Apache loses the flag when it checks a transaction.
        message.putUserProperty("number", String.valueOf(number));
        message.putUserProperty("key", String.valueOf(key));
        message.putUserProperty("city", "杭州 = a b");
        return message;
    }

    static int number(Message message) { return Integer.parseInt(message.getProperty("number")); }

    // It covers the body, tag, keys and flag, and the properties of applications, whose names are in lower case.
    static long digest(Message message) {
        Map<String, String> properties = new TreeMap<>(message.getProperties());
        properties.keySet().removeIf(name -> !Character.isLowerCase(name.charAt(0)));
        CRC32 sum = new CRC32();
        sum.update(message.getBody());
        sum.update((message.getTags() + message.getKeys() + message.getFlag() + properties).getBytes(StandardCharsets.UTF_8));
        return sum.getValue();
    }

    static RPCHook hook(Command command) { return new AclClientRPCHook(new SessionCredentials(command.accessKey, command.secretKey)); }

    static void configure(ClientConfig client, Command command) {
        client.setNamesrvAddr(Objects.requireNonNull(command.nameServer));
        client.setInstanceName(command.name + INSTANCES.incrementAndGet());
        client.setVipChannelEnabled(false);
        client.setPollNameServerInterval(3000);
        client.setHeartbeatBrokerInterval(3000);
        client.setMqClientApiTimeout(TIMEOUT_MS);
    }

    static <T extends DefaultMQProducer> T started(T producer, Command command) throws Exception {
        configure(producer, command);
        producer.setSendMsgTimeout(TIMEOUT_MS);
        producer.setRetryTimesWhenSendFailed(0); // A duplicate must never be the producer's fault.
        producer.start();
        return producer;
    }

    // The client gives a request for a route only 3 s, which can be too little on a busy machine.
    static <T> T route(Callable<T> fetch) throws Exception {
        for (int attempt = 1;; attempt++) {
            try {
                return fetch.call();
            } catch (MQClientException error) {
                if (attempt == 10) throw error;
            }
        }
    }

    static void inParallel(int threads, Callable<?> task) throws Exception {
        List<Future<?>> results = new ArrayList<>();
        for (int i = 0; i < threads; i++) results.add(THREADS.submit(task));
        for (Future<?> result : results) result.get();
    }

    interface Application {
        default void pause() throws Exception {}

        void stop() throws Exception;
    }

    static class Producer implements Application, TransactionListener {
        final Command command;
        final String topic;
        final DefaultMQProducer client;
        final List<MessageQueue> queues;
        final AtomicInteger turns = new AtomicInteger();
        final Future<?> sending;
        volatile boolean isPaused;

        Producer(Command command) throws Exception {
            this.command = command;
            topic = PRODUCERS.get(command.name);
            if (topic.equals("invoices")) {
                TransactionMQProducer transactional = new TransactionMQProducer(command.name, hook(command));
                transactional.setTransactionListener(this);
                client = started(transactional, command);
            } else {
                client = started(new DefaultMQProducer(command.name, hook(command)), command);
            }
            queues = route(() -> client.fetchPublishMessageQueues(topic));
            int step = topic.equals("orders") || topic.equals("payments") ? BATCH : 1;
            AtomicInteger left = new AtomicInteger(command.count);
            inParallel(topic.equals("payments") ? 1 : 4, () -> {
                for (int count; (count = Math.min(step, left.getAndAdd(-step))) > 0;) send(count);
                return null;
            });
            send(1);
            sending = THREADS.submit(() -> {
                for (; !isPaused; Thread.sleep(PAUSE_MS)) send(1);
                return null;
            });
        }

        static boolean commits(Message message) { return number(message) % 10 > 1; }

        // At the old cluster, a fifth of the transactions stay open until the broker asks.
        public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
            return command.side.equals("old") && number(message) % 5 == 1 ? LocalTransactionState.UNKNOW : decision(message);
        }

        public LocalTransactionState checkLocalTransaction(MessageExt message) { return decision(message); }

        static LocalTransactionState decision(Message message) {
            return commits(message) ? LocalTransactionState.COMMIT_MESSAGE : LocalTransactionState.ROLLBACK_MESSAGE;
        }

        void send(int count) {
            int turn = turns.getAndIncrement(), key = turn % KEYS;
            List<Message> messages = new ArrayList<>();
            // The client compresses a body of more than 4 KiB.
            while (messages.size() < count) messages.add(message(topic, key, count == 1 && turn % 20 == 0 ? 6000 : command.size));
            Message first = messages.get(0);
            long due = System.currentTimeMillis();
            if (topic.equals("reminders") && command.timers && turn % 2 == 0) {
                MessageAccessor.putProperty(first, "TIMER_DELIVER_MS", String.valueOf(due + 5000));
                due += 3000; // Apache's timers fire up to two seconds early.
            } else if (topic.equals("reminders")) {
                first.setDelayTimeLevel(2);
                due += 5000;
            }
            String outcome = topic.equals("invoices") && !commits(first) ? "rolled-back" : "acknowledged";
            try {
                SendResult result;
                if (topic.equals("invoices")) result = client.sendMessageInTransaction(first, null);
                else if (count > 1) result = client.send(messages, queues.get(key % queues.size()));
                else if (topic.equals("payments")) result = client.send(first, (all, unused, none) -> all.get(key % all.size()), null);
                else result = client.send(first);
                if (result.getSendStatus() != SendStatus.SEND_OK) throw new IOException(result.toString());
            } catch (Exception error) {
                error.printStackTrace();
                outcome = "failed";
            }
            for (Message message : messages) {
                record("sent", command.side, topic, number(message), MessageClientIDSetter.getUniqID(message), digest(message),
                    key, due, outcome);
            }
        }

        public void pause() throws Exception {
            isPaused = true;
            sending.get();
        }

        public void stop() throws Exception {
            pause();
            client.shutdown();
        }
    }

    static class Consumer implements Application {
        final Command command;
        final DefaultMQPushConsumer client;
        final AtomicInteger deliveries = new AtomicInteger();
        volatile boolean isStopped;

        Consumer(Command command) throws Exception {
            this.command = command;
            client = new DefaultMQPushConsumer(command.name, hook(command), new AllocateMessageQueueAveragely());
            configure(client, command);
            client.setConsumeThreadMin(2);
            client.setMaxReconsumeTimes(1);
            // If a stop interrupts a send-back, the client also sends the message to its retry topic, so the source has two retries.
            if (command.name.equals("shipping")) client.setAwaitTerminationMillisWhenShutdown(1500);
            client.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET); // A lost position then shows as repeated messages.
            for (String topic : CONSUMERS.get(command.name)) client.subscribe(topic, "*");
            if (command.name.equals("bookkeeping")) {
                client.registerMessageListener((MessageListenerOrderly) (messages, context) -> {
                    consume(messages.get(0), context.getMessageQueue());
                    return ConsumeOrderlyStatus.SUCCESS;
                });
            } else {
                client.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                    String outcome = consume(messages.get(0), context.getMessageQueue());
                    context.setDelayLevelWhenNextConsume(outcome.equals("dead") ? -1 : command.side.equals("old") ? 2 : 1);
                    return outcome.equals("done") ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
                });
            }
            client.start();
        }

        // Some orders can never be shipped: half of them are given up at once, and half after a retry. Others succeed at their retry.
        String consume(MessageExt message, MessageQueue queue) {
            int delivery = deliveries.incrementAndGet(), number = number(message);
            boolean isSlow = command.count > 0 && delivery > command.count, isFirst = message.getReconsumeTimes() == 0;
            try {
                if (isSlow) Thread.sleep(3 * PAUSE_MS);
            } catch (InterruptedException stopping) {
                // The next line handles it.
            }
            if (isStopped) new Semaphore(0).acquireUninterruptibly(); // The process of a real application would have ended.
            String outcome = "done";
            if (command.name.equals("shipping")) {
                if (message.getTopic().equals("orders") && number % 97 == 13) outcome = isFirst && number % 2 == 0 ? "retry" : "dead";
                else if (isFirst && delivery % (isSlow ? 5 : 100) == 0) outcome = "retry";
            }
            record("got", command.side, message.getTopic(), number, message.getMsgId(), digest(message), command.name, queue.getTopic(),
                queue.getBrokerName(), queue.getQueueId(), message.getQueueOffset(), System.currentTimeMillis(), outcome);
            return outcome;
        }

        public void stop() {
            isStopped = true;
            client.shutdown();
        }
    }

    static Object fill(Command command) throws Exception {
        DefaultMQProducer producer = started(new DefaultMQProducer("filler", hook(command)), command);
        List<MessageQueue> queues = route(() -> producer.fetchPublishMessageQueues(command.name));
        AtomicInteger turns = new AtomicInteger();
        long start = System.nanoTime();
        inParallel(16, () -> {
            for (int turn; (turn = turns.getAndIncrement()) * BATCH < command.count;) {
                List<Message> messages = new ArrayList<>();
                int count = Math.min(BATCH, command.count - turn * BATCH);
                while (messages.size() < count) messages.add(message(command.name, turn % KEYS, command.size));
                SendResult result = producer.send(messages, queues.get(turn % queues.size()));
                if (result.getSendStatus() != SendStatus.SEND_OK) throw new IOException(result.toString());
            }
            return null;
        });
        double seconds = (System.nanoTime() - start) / 1e9;
        producer.shutdown();
        return Map.of("seconds", seconds, "count", command.count);
    }

    static Object read(Command command) throws Exception {
        // Every broker of Apache's has this group, so reading creates none.
        DefaultMQPullConsumer consumer = new DefaultMQPullConsumer("TOOLS_CONSUMER", hook(command));
        configure(consumer, command);
        consumer.setConsumerPullTimeoutMillis(TIMEOUT_MS);
        consumer.start();
        List<MessageQueue> queues = new ArrayList<>(new TreeSet<>(route(() -> consumer.fetchSubscribeMessageQueues(command.name))));
        AtomicInteger turns = new AtomicInteger(), count = new AtomicInteger();
        long start = System.nanoTime();
        inParallel(queues.size(), () -> {
            int index = turns.getAndIncrement();
            MessageQueue queue = queues.get(index);
            for (long offset = consumer.minOffset(queue), end = consumer.maxOffset(queue); offset < end;) {
                PullResult pulled = consumer.pull(queue, "*", offset, BATCH);
                offset = pulled.getNextBeginOffset();
                if (pulled.getPullStatus() != PullStatus.FOUND) continue;
                count.addAndGet(pulled.getMsgFoundList().size());
                if (command.side == null) continue;
                for (MessageExt message : pulled.getMsgFoundList()) {
                    record("stored", command.side, command.name, number(message), message.getMsgId(), digest(message), index,
                        queue.getBrokerName(), queue.getQueueId(), message.getQueueOffset(), message.getBornTimestamp());
                }
            }
            return null;
        });
        double seconds = (System.nanoTime() - start) / 1e9;
        consumer.shutdown();
        return Map.of("seconds", seconds, "count", count.get());
    }

    static Object obey(Command command) throws Exception {
        String process = command.name + " at " + command.side;
        switch (command.verb) {
            case "start": RUNNING.put(process, PRODUCERS.containsKey(command.name) ? new Producer(command) : new Consumer(command)); break;
            case "pause": RUNNING.get(process).pause(); break;
            case "stop": RUNNING.remove(process).stop(); break;
            case "fill": return fill(command);
            case "read": return read(command);
            default: throw new IllegalArgumentException(command.verb);
        }
        return true;
    }

    public static void main(String[] arguments) throws IOException {
        System.setOut(System.err); // Some libraries print to standard output.
        ledger = new PrintWriter("ledger", StandardCharsets.UTF_8);
        Executors.newSingleThreadScheduledExecutor().scheduleAtFixedRate(ledger::flush, 0, 100, TimeUnit.MILLISECONDS);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null;) {
            Command command = RemotingSerializable.fromJson(line, Command.class);
            THREADS.execute(() -> {
                Map<String, Object> reply = new HashMap<>(Map.of("id", command.id));
                try {
                    reply.put("result", obey(command));
                } catch (Throwable error) {
                    error.printStackTrace();
                    reply.put("error", error.toString());
                }
                ledger.flush();
                OUT.println(RemotingSerializable.toJson(reply, false));
            });
        }
        Runtime.getRuntime().halt(0);
    }
}
