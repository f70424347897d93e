// Spring Cloud Stream with the RocketMQ binder. test_classic_integrations.py describes the arguments and the output.
package integration;

import java.util.function.Consumer;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.stream.function.StreamBridge;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.MessageBuilder;

@SpringBootApplication
public class Main {
    @Bean
    Consumer<Message<String>> listener() {
        return message -> System.out.println("received " + message.getPayload() + " " + message.getHeaders().get("ROCKET_TAGS") + " "
            + message.getHeaders().get("ROCKET_KEYS"));
    }

    public static void main(String[] arguments) {
        String topic = arguments[3], stream = "spring.cloud.stream.";
        StreamBridge producer = new SpringApplicationBuilder(Main.class).properties("spring.cloud.function.definition=listener",
            stream + "rocketmq.binder.name-server=" + arguments[0], stream + "rocketmq.binder.access-key=" + arguments[1],
            stream + "rocketmq.binder.secret-key=" + arguments[2], stream + "bindings.listener-in-0.destination=" + topic,
            stream + "bindings.listener-in-0.group=" + topic, stream + "bindings.sender-out-0.destination=" + topic,
            stream + "rocketmq.bindings.sender-out-0.producer.group=" + topic + "-producer").run().getBean(StreamBridge.class);
        for (int i = 1; i <= 20; i++) {
            producer.send("sender-out-0", MessageBuilder.withPayload("body" + i).setHeader("TAGS", "tag" + i).setHeader("KEYS", "key" + i).build());
        }
    }
}
