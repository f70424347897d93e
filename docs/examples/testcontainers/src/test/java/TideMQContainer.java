import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;

/** A whole TideMQ cluster. It is open: anyone who can reach its ports can read and change everything. */
public class TideMQContainer extends GenericContainer<TideMQContainer>
{
    private static final int CLIENT_PORT = 8081;
    private static final int CONSOLE_PORT = 9702;

    public TideMQContainer()
    {
        super(System.getProperty("tidemq.image", "localhost/tidemq-dev:latest"));
        withExposedPorts(CLIENT_PORT, CONSOLE_PORT);
        // This request also tells TideMQ the mapped address, which the routes of classic clients must name.
        waitingFor(Wait.forHttp("/rocketmq/nsaddr").forPort(CLIENT_PORT));
    }

    /** Returns the gRPC endpoint, which is also the address of the name server. */
    public String getEndpoint()
    {
        return getHost() + ":" + getMappedPort(CLIENT_PORT);
    }

    public String getConsoleUrl()
    {
        return "http://" + getHost() + ":" + getMappedPort(CONSOLE_PORT) + "/";
    }
}
