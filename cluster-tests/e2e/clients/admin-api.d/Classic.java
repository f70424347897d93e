// Apache's DefaultMQAdminExt, unchanged, as a program uses it before it speaks gRPC.
// usage: java Classic NAME_SERVER PREFIX SECRET    the users boss and app of instance shop, and neighbour, have that secret
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.constant.PermName;
import org.apache.rocketmq.remoting.exception.RemotingException;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;
import org.apache.rocketmq.tools.command.CommandUtil;

public final class Classic {
    static final String CLUSTER = "DefaultCluster";
    static String nameServer, prefix;

    static DefaultMQAdminExt start(String key, String secret) throws Exception {
        DefaultMQAdminExt admin = key == null ? new DefaultMQAdminExt()
            : new DefaultMQAdminExt(new AclClientRPCHook(new SessionCredentials(key, secret)));
        admin.setInstanceName(key + secret);
        admin.setAdminExtGroup("admin-" + key + secret.length());
        admin.setNamesrvAddr(nameServer);
        admin.start();
        return admin;
    }

    // The answer as text, or "CODE remark". What says "try again" is tried again: the machine may stall.
    static String outcome(Callable<Object> call) {
        for (int attempt = 1; ; attempt++) {
            try {
                return String.valueOf(call.call());
            } catch (Exception error) {
                Throwable cause = error;
                while (cause.getCause() != null) cause = cause.getCause();
                int code = cause instanceof MQClientException e ? e.getResponseCode() : cause instanceof MQBrokerException e ? e.getResponseCode() : -1;
                boolean passes = code == 1 || code == 2 || error instanceof RemotingException || cause instanceof RemotingException;
                if (!passes || attempt == 10) return code + " " + cause.getMessage();
            }
        }
    }

    static void check(String name, String pattern, Callable<Object> call) {
        String said = outcome(call).replace('\n', ' ');
        System.out.println(said.matches(pattern) ? "ok - admin: " + prefix + ": " + name : "not ok - admin: " + prefix + ": " + name + ": " + said);
    }

    static int make(DefaultMQAdminExt admin, String topic, int queues, String type) throws Exception {
        admin.createTopic(CLUSTER, topic, queues, Map.of("+message.type", type));
        return admin.examineTopicStats(topic).getOffsetTable().size();
    }

    static String makeGroup(DefaultMQAdminExt admin, String name, boolean isOrdered) throws Exception {
        SubscriptionGroupConfig config = new SubscriptionGroupConfig();
        config.setGroupName(name);
        config.setConsumeMessageOrderly(isOrdered);
        config.setRetryMaxTimes(3);
        Set<String> masters = CommandUtil.fetchMasterAddrByClusterName(admin, CLUSTER);
        for (String address : masters) admin.createAndUpdateSubscriptionGroupConfig(address, config);
        return "made at " + masters.size();
    }

    public static void main(String[] args) throws Exception {
        nameServer = args[0];
        prefix = args[1];
        DefaultMQAdminExt boss = start("boss", args[2]), app = start("app", args[2]), neighbour = start("neighbour", args[2]);
        String normal = prefix + "-NORMAL";

        check("the cluster", "\\[shop\\]", () -> boss.examineBrokerClusterInfo().getClusterAddrTable().get(CLUSTER));
        for (String type : new String[] { "NORMAL", "FIFO", "DELAY", "TRANSACTION" })
            check("a topic of type " + type + " has its queues at once", "6", () -> make(boss, prefix + "-" + type, 6, type));
        check("it is made again", "6", () -> make(boss, normal, 6, "NORMAL"));
        check("it gets more queues, by a broker's address", "9", () -> {
            for (String address : CommandUtil.fetchMasterAddrByClusterName(boss, CLUSTER))
                boss.createAndUpdateTopicConfig(address, new TopicConfig(normal, 9, 9, 6));
            return boss.examineTopicRouteInfo(normal).getQueueDatas().stream()
                .filter(queues -> PermName.isReadable(queues.getPerm())).mapToInt(queues -> queues.getWriteQueueNums()).sum();
        });
        check("but no other type", "29 .*type cannot be changed.*", () -> make(boss, normal, 9, "FIFO"));
        check("a name that is none", "29 .*letters, digits.*", () -> make(boss, "|ab", 1, "NORMAL"));
        check("a group", "made at 1", () -> makeGroup(boss, prefix + "-plain", false));
        check("an ordered group", "made at 1", () -> makeGroup(boss, prefix + "-ordered", true));
        check("a user who is no admin reads offsets", "5", () ->
            app.examineTopicStats("filled").getOffsetTable().values().stream().mapToLong(queue -> queue.getMaxOffset()).sum());
        check("and makes no topic", "16 .*user update app --admin.*", () -> make(app, "denied", 1, "NORMAL"));
        check("and no group", "16 .*only admin users.*", () -> makeGroup(app, "denied", false));
        check("another instance has no such topic", "17 .*", () -> neighbour.examineTopicRouteInfo(normal));
        check("and makes its own of that name", "2", () -> make(neighbour, normal, 2, "DELAY"));
        check("the list of topics is the instance's", "\\[" + normal + "\\]", () ->
            neighbour.fetchAllTopicList().getTopicList().stream().filter(name -> name.startsWith(prefix)).toList());
        check("a call about the cluster names tidectl", "3 .*tidectl.*", () -> boss.getNameServerConfig(java.util.List.of(nameServer)));
        DefaultMQAdminExt wrong = start("boss", "not the secret"), nobody = start(null, "");
        check("a wrong secret", "16 .*signature is wrong.*", wrong::examineBrokerClusterInfo);
        check("no credentials", "16 .*no credentials.*", nobody::examineBrokerClusterInfo);
        System.exit(0);
    }
}
