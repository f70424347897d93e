import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.*;

import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.*;
import org.apache.rocketmq.client.producer.selector.SelectMessageQueueByHash;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;
import org.junit.jupiter.api.*;
import org.testcontainers.junit.jupiter.*;

/** Each test has a topic and a group of its own, so the tests can share a container. */
@Testcontainers @Timeout(120) class ClassicClientTest
{
    @Container static final TideMQContainer tidemq = new TideMQContainer();
    static final TransactionMQProducer producer = new TransactionMQProducer("checkout");
    final BlockingQueue<String> received = new LinkedBlockingQueue<>();
    DefaultMQPushConsumer consumer;

    @BeforeAll static void startProducer() throws Exception
    {
        producer.setNamesrvAddr(tidemq.getEndpoint());
        producer.setSendMsgTimeout(20_000);
        producer.setTransactionListener(new TransactionListener() {
            public LocalTransactionState executeLocalTransaction(Message message, Object outcome)
            {
                return (LocalTransactionState)outcome;
            }

            public LocalTransactionState checkLocalTransaction(MessageExt message)
            {
                return LocalTransactionState.COMMIT_MESSAGE;
            }
        });
        producer.start();
    }

    @AfterAll static void stopProducer()
    {
        producer.shutdown();
    }

    @AfterEach void stopConsumer()
    {
        consumer.shutdown();
    }

    @Test void normal() throws Exception
    {
        subscribe("orders", "billing");
        producer.send(message("orders", "hello"));
        assertEquals("hello", received.take());
    }

    @Test void delayed() throws Exception
    {
        subscribe("reminders", "mail");
        for (int seconds : List.of(3600, 1)) {
            Message message = message("reminders", "after " + seconds + " s");
            message.setDelayTimeSec(seconds);
            producer.send(message);
        }
        assertEquals("after 1 s", received.take());
    }

    @Test void ordered() throws Exception
    {
        subscribe("steps", "shipping");
        List<String> steps = List.of("paid", "packed", "sent");
        for (String step : steps) {
            producer.send(message("steps", step), new SelectMessageQueueByHash(), "order-17");
        }
        assertEquals(steps, List.of(received.take(), received.take(), received.take()));
    }

    @Test void transactional() throws Exception
    {
        subscribe("payments", "ledger");
        producer.sendMessageInTransaction(
            message("payments", "declined"), LocalTransactionState.ROLLBACK_MESSAGE);
        // The server asks checkLocalTransaction() for the outcome of this one.
        producer.sendMessageInTransaction(
            message("payments", "paid"), LocalTransactionState.UNKNOW);
        assertEquals("paid", received.take());
    }

    static Message message(String topic, String body)
    {
        return new Message(topic, body.getBytes(UTF_8));
    }

    void subscribe(String topic, String group) throws Exception
    {
        consumer = new DefaultMQPushConsumer(group);
        consumer.setNamesrvAddr(tidemq.getEndpoint());
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerOrderly)(messages, context) -> {
            messages.forEach(message -> received.add(new String(message.getBody(), UTF_8)));
            return ConsumeOrderlyStatus.SUCCESS;
        });
        consumer.start();
    }
}
