# Java 25 or later, Maven 3.10
# shellcheck shell=bash
cat >pom.xml <<'END'
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>demo</groupId><artifactId>demo</artifactId><version>1</version><packaging>pom</packaging>
  <dependencies><dependency>
    <groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-spring-boot-starter</artifactId><version>2.3.6</version>
  </dependency></dependencies>
</project>
END
cat >application.properties <<'END'
rocketmq.name-server=@ENDPOINT@
rocketmq.producer.group=demo-producer
rocketmq.producer.access-key=@ACCESS_KEY@
rocketmq.producer.secret-key=@SECRET_KEY@
rocketmq.consumer.access-key=@ACCESS_KEY@
rocketmq.consumer.secret-key=@SECRET_KEY@
logging.level.root=warn
spring.main.banner-mode=off
END
cat >Demo.java <<'END'
package demo;

import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.spring.annotation.*;
import org.apache.rocketmq.spring.core.*;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;
import org.springframework.stereotype.Component;

@SpringBootApplication
public class Demo {
    static final BlockingQueue<String> RECEIVED = new LinkedBlockingQueue<>();

    @Component
    @RocketMQMessageListener(topic = "@TOPIC@", selectorExpression = "spring-boot", consumerGroup = "@GROUP@-spring-boot")
    static class Listener implements RocketMQListener<MessageExt>, RocketMQPushConsumerLifecycleListener {
        public void prepareStart(DefaultMQPushConsumer consumer) {
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        }

        public void onMessage(MessageExt message) {
            System.out.println("received " + message.getMsgId() + " " + new String(message.getBody(), StandardCharsets.UTF_8));
            RECEIVED.add(message.getMsgId());
        }
    }

    @RocketMQTransactionListener
    static class Transactions implements RocketMQLocalTransactionListener {
        public RocketMQLocalTransactionState executeLocalTransaction(Message message, Object argument) {
            return RocketMQLocalTransactionState.COMMIT; // A real application writes to its database here.
        }

        public RocketMQLocalTransactionState checkLocalTransaction(Message message) {
            return RocketMQLocalTransactionState.COMMIT;
        }
    }

    public static void main(String[] args) throws Exception {
        try (ConfigurableApplicationContext application = SpringApplication.run(Demo.class, args)) {
            RocketMQTemplate template = application.getBean(RocketMQTemplate.class);
            String destination = "@TOPIC@:spring-boot"; // the topic and the tag
            Set<String> awaited = new HashSet<>();
            for (SendResult result : List.of(
                    template.syncSend(destination, "hello from Spring Boot"),
                    template.syncSendOrderly(destination, "hello in order", "customer-4711"),
                    template.syncSend(destination, MessageBuilder.withPayload("hello a second later").build(), 3000, 1),
                    template.sendMessageInTransaction(destination, MessageBuilder.withPayload("hello in a transaction").build(), null))) {
                System.out.println("sent " + result.getMsgId());
                awaited.add(result.getMsgId());
            }
            while (!awaited.isEmpty()) awaited.remove(RECEIVED.take());
        }
        System.exit(0);
    }
}
END
# The starter brings Spring 5, which cannot read the class files of Java 25.
mvn -q -B dependency:build-classpath -Dmdep.outputFile=cp.txt && javac --release 17 -d classes -cp "$(cat cp.txt)" Demo.java &&
    java -cp "classes:$(cat cp.txt)" demo.Demo
