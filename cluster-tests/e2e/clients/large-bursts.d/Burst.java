// Bursts by the official Java client: all messages of one are sent at once.
// usage: java Burst ENDPOINT ACCESS_KEY SECRET_KEY [COUNT BYTES]...
import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.producer.Producer;

public final class Burst
{
    static void send(String[] args) throws Exception
    {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration config =
            ClientConfiguration.newBuilder()
                .setEndpoints(args[0])
                .setRequestTimeout(Duration.ofSeconds(120))
                .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2]))
                .build();
        Producer producer = provider.newProducerBuilder()
                                .setClientConfiguration(config)
                                .setTopics("demo")
                                .setMaxAttempts(1)
                                .build();
        for (int at = 3; at < args.length; at += 2) {
            Message message = provider.newMessageBuilder()
                                  .setTopic("demo")
                                  .setBody(new byte[Integer.parseInt(args[at + 1])])
                                  .build();
            CompletableFuture<?>[] sends = new CompletableFuture<?>[ Integer.parseInt(args[at]) ];
            for (int i = 0; i < sends.length; i++)
                sends[i] = producer.sendAsync(message);
            CompletableFuture.allOf(sends).join();
        }
    }

    public static void main(String[] args)
    {
        try {
            send(args);
        } catch (Exception thrown) {
            System.out.println(thrown);
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }
}
