# Java 25 or later, Maven 3.10
cat >pom.xml <<'END'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>demo</groupId><artifactId>demo</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies><dependency>
    <groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-client-java</artifactId><version>5.2.2</version>
  </dependency></dependencies>
</project>
END
cat >Demo.java <<'END'
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.*;
import org.apache.rocketmq.client.apis.consumer.*;
import org.apache.rocketmq.client.apis.message.*;
import org.apache.rocketmq.client.apis.producer.*;

public class Demo {
    public static void main(String[] args) throws Exception {
        ClientServiceProvider provider = ClientServiceProvider.loadService();
        ClientConfiguration cluster = ClientConfiguration.newBuilder().setEndpoints("@ENDPOINT@")
            .setCredentialProvider(new StaticSessionCredentialsProvider("@ACCESS_KEY@", "@SECRET_KEY@")).build();
        Producer producer = provider.newProducerBuilder().setClientConfiguration(cluster).setTopics("@TOPIC@").build();
        SendReceipt receipt = producer.send(provider.newMessageBuilder().setTopic("@TOPIC@").setTag("hello")
            .setBody("hello from Java".getBytes(StandardCharsets.UTF_8)).build());
        System.out.println("sent " + receipt.getMessageId());

        SimpleConsumer consumer = provider.newSimpleConsumerBuilder().setClientConfiguration(cluster)
            .setConsumerGroup("@GROUP@").setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of("@TOPIC@", FilterExpression.SUB_ALL)).build();
        for (boolean isMine = false; !isMine;) {
            for (MessageView message : consumer.receive(16, Duration.ofSeconds(20))) {
                System.out.println("received " + message.getMessageId() + " " + StandardCharsets.UTF_8.decode(message.getBody()));
                consumer.ack(message);
                isMine = isMine || message.getMessageId().equals(receipt.getMessageId());
            }
        }
        consumer.close();
        producer.close();
    }
}
END
mvn -q -B dependency:build-classpath -Dmdep.outputFile=cp.txt && java -cp "$(cat cp.txt)" Demo.java
