import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.*;

/** Sends and receives in the topic args[0] with made-up credentials, and prints the message's store host. See dev-image. */
public class RoundTrip
{
    public static void main(String[] args) throws Exception
    {
        var signer = new AclClientRPCHook(new SessionCredentials("made", "up"));
        var received = new CompletableFuture<MessageExt>();
        var consumer = new DefaultMQPushConsumer(args[0], signer);
        consumer.subscribe(args[0], "*");
        consumer.registerMessageListener((MessageListenerConcurrently)(messages, context) -> {
            received.complete(messages.get(0));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        var producer = new DefaultMQProducer("producer", signer);
        producer.start();
        producer.send(new Message(args[0], "hello".getBytes()), 20_000);
        System.out.println(received.get().getStoreHost());
        System.exit(0);
    }
}
