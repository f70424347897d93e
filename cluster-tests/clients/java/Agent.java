// The official Java client does what it is told and says what happened, in the words of cluster-tests/lib/application/agent.py.
// usage: java Agent ENDPOINTS ACCESS_KEY SECRET_KEY OUT
import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.java.impl.producer.SendReceiptImpl;
import org.apache.rocketmq.client.java.message.MessageViewImpl;

public final class Agent
{
    static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    static ClientConfiguration config;
    static PrintStream out;
    static volatile Producer producer;
    static final Map<String, SimpleConsumer> consumers = new ConcurrentHashMap<>();
    static final Map<String, MessageView> views = new ConcurrentHashMap<>();
    static final Map<String, Transaction> transactions = new ConcurrentHashMap<>();
    static final Map<String, String> decisions = new ConcurrentHashMap<>();
    static final Map<String, Integer> calls = new ConcurrentHashMap<>();
    static final CompletableFuture<Void> release = new CompletableFuture<>();

    static synchronized void say(String line)
    {
        out.println(line.replace('\n', ' '));
    }

    static String body(MessageView view)
    {
        return StandardCharsets.UTF_8.decode(view.getBody()).toString();
    }

    static String receipt(MessageView view)
    {
        return ((MessageViewImpl)view).getReceiptHandle();
    }

    static String word(MessageView view)
    {
        return String.join(",", body(view), view.getMessageId().toString(), receipt(view),
            "" + view.getDeliveryAttempt(), view.getMessageGroup().orElse(""),
            "" + view.getDeliveryTimestamp().orElse(0L));
    }

    static MessageBuilder message(String topic, String body)
    {
        return PROVIDER.newMessageBuilder().setTopic(topic).setBody(
            body.getBytes(StandardCharsets.UTF_8));
    }

    static TransactionResolution check(MessageView view)
    {
        String decision = decisions.getOrDefault(body(view), "unknown");
        say("checked " + body(view) + " " + decision);
        return TransactionResolution.valueOf(decision.toUpperCase());
    }

    static ConsumeResult listen(String group, MessageView view)
    {
        if (body(view).endsWith("-held")) {
            say("holds " + group + " " + word(view));
            release.join();
        }
        if (body(view).endsWith("-slow") || body(view).endsWith("-kills"))
            LockSupport.parkNanos(body(view).endsWith("-slow") ? 600_000_000 : 300_000_000);
        if (body(view).endsWith("-kills"))
            Runtime.getRuntime().halt(137);
        boolean fails =
            calls.merge(group + body(view), 1, Integer::sum) <= body(view).charAt(0) - '0';
        say("pushed " + group + " " + word(view) + (fails ? " failure" : " success"));
        return fails ? ConsumeResult.FAILURE : ConsumeResult.SUCCESS;
    }

    static String obey(String verb, String[] a) throws Exception
    {
        switch (verb) {
            case "producer" -> producer = PROVIDER.newProducerBuilder().setClientConfiguration(config).setTopics(a)
                .setTransactionChecker(Agent::check).build();
            case "send" -> {
                MessageBuilder message = message(a[0], a[1]);
                if (!a[2].equals("-")) message.setMessageGroup(a[2]);
                if (!a[3].equals("0")) message.setDeliveryTimestamp(Long.parseLong(a[3]));
                SendReceipt receipt = producer.send(message.build());
                return receipt.getMessageId() + " " + ((SendReceiptImpl) receipt).getRecallHandle();
            }
            case "recall" -> { return producer.recallMessage(a[0], a[1]).getMessageId().toString(); }
            case "begin" -> {
                transactions.put(a[1], producer.beginTransaction());
                return producer.send(message(a[0], a[1]).build(), transactions.get(a[1])).getMessageId().toString();
            }
            case "decide" -> decisions.put(a[0], a[1]);
            case "commit" -> transactions.get(a[0]).commit();
            case "rollback" -> transactions.get(a[0]).rollback();
            case "push" -> PROVIDER.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(a[0])
                .setSubscriptionExpressions(Map.of(a[1], FilterExpression.SUB_ALL)).setMessageListener(view -> listen(a[0], view)).build();
            case "release" -> release.complete(null);
            case "simple" -> consumers.put(a[0], PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(config).setConsumerGroup(a[0])
                .setSubscriptionExpressions(Map.of(a[1], FilterExpression.SUB_ALL)).setAwaitDuration(Duration.ofSeconds(5)).build());
            case "receive" -> {
                StringBuilder words = new StringBuilder();
                for (MessageView view : consumers.get(a[0]).receive(Integer.parseInt(a[2]), Duration.ofMillis(Long.parseLong(a[3]))))
                {
                    views.put(receipt(view), view);
                    words.append(word(view)).append(' ');
                }
                return words.toString();
            }
            case "ack" -> consumers.get(a[0]).ack(views.get(a[1]));
            case "hide" -> consumers.get(a[0]).changeInvisibleDuration(views.get(a[1]), Duration.ofMillis(Long.parseLong(a[2])));
            default -> throw new IllegalArgumentException("no such verb");
        }
        return "";
    }

    public static void main(String[] args) throws Exception {
        config = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false)
            .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2])).build();
        out = new PrintStream(new FileOutputStream(args[3]), true);
        ExecutorService pool = Executors.newCachedThreadPool();
        new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(words -> pool.execute(() -> {
            try {
                say(words[0] + " ok " + obey(words[1], Arrays.copyOfRange(words, 2, words.length)));
            } catch (Throwable error) {
                say(words[0] + " error " + error);
            }
        }));
        Runtime.getRuntime().halt(0);
    }
}
