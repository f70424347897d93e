// Which names of topics and groups a server accepts.
import org.apache.rocketmq.common.message.Message;

public class Names extends Probe
{
    public static void main(String[] words)
    {
        start("send",
            ()
                -> see("topic.plain", producer("sender")
                                          .send(new Message(topic("plain", 4), new byte[1]))
                                          .getSendStatus()));
        finish();
    }
}
