import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.*;

import java.time.Duration;
import java.util.*;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.*;
import org.junit.jupiter.api.*;
import org.testcontainers.junit.jupiter.*;

/** Each test has a topic and a group of its own, so the tests can share a container. */
@Testcontainers @Timeout(120) class GrpcClientTest
{
    @Container static final TideMQContainer tidemq = new TideMQContainer();
    static final ClientServiceProvider provider = ClientServiceProvider.loadService();
    static ClientConfiguration config;
    static Producer producer;

    @BeforeAll static void startProducer() throws Exception
    {
        config = ClientConfiguration.newBuilder()
                     .setEndpoints(tidemq.getEndpoint())
                     .setRequestTimeout(Duration.ofSeconds(20))
                     .build();
        producer = provider.newProducerBuilder()
                       .setClientConfiguration(config)
                       .setTransactionChecker(message -> TransactionResolution.UNKNOWN)
                       .build();
    }

    @AfterAll static void stopProducer() throws Exception
    {
        producer.close();
    }

    @Test void normal() throws Exception
    {
        producer.send(message("orders", "hello").build());
        assertEquals(List.of("hello"), receive("orders", "billing", 1));
    }

    @Test void delayed() throws Exception
    {
        long now = System.currentTimeMillis();
        producer.send(
            message("reminders", "in an hour").setDeliveryTimestamp(now + 3_600_000).build());
        producer.send(message("reminders", "soon").setDeliveryTimestamp(now + 1_000).build());
        assertEquals(List.of("soon"), receive("reminders", "mail", 1));
    }

    @Test void ordered() throws Exception
    {
        // A group that is created on first use does not keep the order.
        var created =
            tidemq.execInContainer("tidectl", "group", "create", "shipping", "--order", "fifo");
        assertEquals(0, created.getExitCode(), created.getStderr());
        List<String> steps = List.of("paid", "packed", "sent");
        for (String step : steps) {
            producer.send(message("steps", step).setMessageGroup("order-17").build());
        }
        assertEquals(steps, receive("steps", "shipping", 3));
    }

    @Test void transactional() throws Exception
    {
        Transaction failed = producer.beginTransaction();
        producer.send(message("payments", "declined").build(), failed);
        failed.rollback();
        Transaction succeeded = producer.beginTransaction();
        producer.send(message("payments", "paid").build(), succeeded);
        succeeded.commit();
        assertEquals(List.of("paid"), receive("payments", "ledger", 1));
    }

    static MessageBuilder message(String topic, String body)
    {
        return provider.newMessageBuilder().setTopic(topic).setBody(body.getBytes(UTF_8));
    }

    static List<String> receive(String topic, String group, int count) throws Exception
    {
        List<String> bodies = new ArrayList<>();
        try (SimpleConsumer consumer = provider.newSimpleConsumerBuilder()
                 .setClientConfiguration(config)
                 .setConsumerGroup(group)
                 .setAwaitDuration(Duration.ofSeconds(5))
                 .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
                 .build()) {
            while (bodies.size() < count) {
                for (MessageView message : consumer.receive(16, Duration.ofSeconds(30))) {
                    bodies.add(UTF_8.decode(message.getBody()).toString());
                    consumer.ack(message);
                }
            }
        }
        return bodies;
    }
}
