// The Java client of ONS. test_classic_integrations.py describes the arguments and the output.
package integration;

import com.aliyun.openservices.ons.api.*;
import java.util.Properties;

public class Main {
    public static void main(String[] arguments) {
        String topic = arguments[3];
        Properties properties = new Properties();
        properties.put(PropertyKeyConst.NAMESRV_ADDR, arguments[0]);
        properties.put(PropertyKeyConst.AccessKey, arguments[1]);
        properties.put(PropertyKeyConst.SecretKey, arguments[2]);
        properties.put(PropertyKeyConst.GROUP_ID, "GID_" + topic);
        properties.put(PropertyKeyConst.MsgTraceSwitch, "false");
        Consumer consumer = ONSFactory.createConsumer(properties);
        consumer.subscribe(topic, "*", (message, context) -> {
            System.out.println("received " + new String(message.getBody()) + " " + message.getTag() + " " + message.getKey());
            return Action.CommitMessage;
        });
        consumer.start();
        Producer producer = ONSFactory.createProducer(properties);
        producer.start();
        for (int i = 1; i <= 20; i++) {
            Message message = new Message(topic, "tag" + i, "key" + i, ("body" + i).getBytes());
            if (i % 5 == 0) message.setStartDeliverTime(System.currentTimeMillis() + 1000);
            producer.send(message);
        }
    }
}
