// Apache Camel's component. test_classic_integrations.py describes the arguments and the output.
package integration;

import java.util.Map;
import org.apache.camel.*;
import org.apache.camel.builder.RouteBuilder;
import org.apache.camel.component.rocketmq.RocketMQConstants;
import org.apache.camel.impl.DefaultCamelContext;

public class Main {
    public static void main(String[] arguments) throws Exception {
        String topic = arguments[3];
        String endpoint = "rocketmq:" + topic + "?namesrvAddr=" + arguments[0] + "&accessKey=" + arguments[1] + "&secretKey=RAW(" + arguments[2] + ")";
        CamelContext camel = new DefaultCamelContext();
        RouteBuilder.addRoutes(camel, routes -> routes.from(endpoint + "&consumerGroup=" + topic).process(exchange -> {
            Message message = exchange.getIn();
            System.out.println("received " + message.getBody(String.class) + " " + message.getHeader(RocketMQConstants.TAG) + " "
                + message.getHeader(RocketMQConstants.KEY));
        }));
        camel.start();
        ProducerTemplate producer = camel.createProducerTemplate();
        for (int i = 1; i <= 20; i++) {
            producer.sendBodyAndHeaders(endpoint + "&producerGroup=" + topic + "-producer", "body" + i,
                Map.of(RocketMQConstants.OVERRIDE_TAG, "tag" + i, RocketMQConstants.OVERRIDE_MESSAGE_KEY, "key" + i));
        }
    }
}
