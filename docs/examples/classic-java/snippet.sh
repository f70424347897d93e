# Java 25 or later, Maven 3.10
# shellcheck shell=bash
cat >pom.xml <<'END'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>demo</groupId><artifactId>demo</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies><dependency>
    <groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-client</artifactId><version>5.5.1</version>
  </dependency></dependencies>
</project>
END
cat >Demo.java <<'END'
import java.nio.charset.StandardCharsets;
import java.util.concurrent.CountDownLatch;
import org.apache.rocketmq.acl.common.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.*;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.*;

public class Demo {
    public static void main(String[] args) throws Exception {
        AclClientRPCHook signer = new AclClientRPCHook(new SessionCredentials("@ACCESS_KEY@", "@SECRET_KEY@"));
        DefaultMQProducer producer = new DefaultMQProducer("demo-producer", signer);
        producer.setNamesrvAddr("@ENDPOINT@");
        producer.start();
        String id = producer.send(new Message("@TOPIC@", "classic-java", "hello from Java".getBytes(StandardCharsets.UTF_8))).getMsgId();
        System.out.println("sent " + id);

        CountDownLatch received = new CountDownLatch(1);
        DefaultMQPushConsumer consumer = new DefaultMQPushConsumer("@GROUP@-classic-java", signer);
        consumer.setNamesrvAddr("@ENDPOINT@");
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setAwaitTerminationMillisWhenShutdown(5000);
        consumer.subscribe("@TOPIC@", "classic-java");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            for (MessageExt message : messages) {
                System.out.println("received " + message.getMsgId() + " " + new String(message.getBody(), StandardCharsets.UTF_8));
                if (message.getMsgId().equals(id)) received.countDown();
            }
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        received.await();
        consumer.shutdown();
        producer.shutdown();
    }
}
END
mvn -q -B dependency:build-classpath -Dmdep.outputFile=cp.txt && java -cp "$(cat cp.txt)" Demo.java
