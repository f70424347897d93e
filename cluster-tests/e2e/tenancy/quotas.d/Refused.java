// Sends with the official Java client, one attempt each, until a send fails; prints the class and the text of that failure.
// usage: java Refused ENDPOINT ACCESS_KEY SECRET_KEY TOPIC BODY_BYTES
import java.time.Duration;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.producer.Producer;

public final class Refused {
    static final int SENDS_MAX = 200;

    public static void main(String[] args) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration config = ClientConfiguration.newBuilder().setEndpoints(args[0]).setRequestTimeout(Duration.ofSeconds(30))
            .setCredentialProvider(new StaticSessionCredentialsProvider(args[1], args[2])).build();
        Producer producer = provider.newProducerBuilder().setTopics(args[3]).setMaxAttempts(1).setClientConfiguration(config).build();
        byte[] body = new byte[Integer.parseInt(args[4])];
        try {
            for (int n = 0; n < SENDS_MAX; n++) producer.send(provider.newMessageBuilder().setTopic(args[3]).setBody(body).build());
            System.out.println("no send failed");
        } catch (ClientException error) {
            System.out.println(error.getClass().getSimpleName() + ": " + error.getMessage());
        }
        System.out.flush();
        Runtime.getRuntime().halt(0); // its own threads know no end
    }
}
