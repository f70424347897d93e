"""Official clients have a backlog in a bucket that stops, refuses and is slow.

The full run adds three replicas, Java 4, further kinds of consumers, longer outages, a kill under running clients, and send-backs of
cold messages. It also reads the whole backlog with 3 s for each request.
"""
import signal
import time
from collections import defaultdict

import pytest
from bucket_cluster import BENCH, DENIED, NOT_FOUND
from harness.wait import wait_until

pytestmark = pytest.mark.setup("bucket", "clients")
JAVA = "5.5.1"
PATIENCE_S = 180
SETTINGS = {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET", "HeartbeatBrokerInterval": "3000"}
# The gRPC agent's listener fails as often as a body's first digit says.
EARLY, LATE = ([f"0-{part}-{number}" for number in range(48)] for part in ("early", "late"))


def group_of(role, client):
    return f"{role}-{client.replace('.', '')}"


class Clients:
    """The topic `old` has the backlog. The topics `tail` and `timers` have the traffic that must go on."""

    def __init__(self, cluster, classic, new_application):
        self.cluster, self.classic, self.pushed = cluster, classic, defaultdict(list)
        self.grpc = new_application("java", lambda _, group, message, __: self.pushed[group].append(message.split(",")))

    def start(self, client, role, topic, kind="push", **settings):
        """Returns the name of the group."""
        name, (access_key, secret_key) = group_of(role, client), self.cluster.keys
        if client == "grpc":
            assert self.grpc.ask("push", name, topic).ok
        else:
            settings = {"PollNameServerInterval": "1000"} | ({} if kind == "producer" else SETTINGS) | settings
            self.classic[client].call("start", name, kind=kind, group=name, instance=name, topic=topic, expression="*", settings=settings,
                                      nameServer=self.cluster.address(), accessKey=access_key, secretKey=secret_key)
        return name

    def send(self, client, topic, bodies, **properties):
        drafts = [{"topic": topic, "body": body.encode(), "keys": [body], "properties": properties} for body in bodies]
        results = self.classic[client].call("send", group_of("producer", client), kind="sync", messages=drafts)
        assert not [result for result in results if "error" in result]
        return results

    def bodies(self, group, kind="consumed"):
        events = [event for agent in self.classic.values() for event in agent.events.get(group, []) if event["event"] == kind]
        return [event["message"]["body"].decode() for event in events] + [words[0] for words in self.pushed[group]]

    def expect(self, group, bodies):
        wait_until(lambda: set(bodies) <= set(self.bodies(group)), lambda: f"{group} lacks {set(bodies) - set(self.bodies(group))}",
                   PATIENCE_S)


@pytest.fixture
def cluster(request, new_cluster, is_full):
    """After each test, no block has been taken for lost, and failed reads have not flooded the logs."""
    cluster = new_cluster().start_bench(3 if is_full else 1)
    yield cluster
    if not request.node.has_failed:
        logs = "".join(map(cluster.log, cluster.names("compute")))
        assert logs.count("data.suspect") == 0
        assert logs.count("log_read.failed") < 200


@pytest.fixture
def clients(cluster, new_agent, new_application, is_full):
    topics = [{"name": name, "queues": 8, "type": "delay" if name == "timers" else "normal"}
              for name in ("old", "tail", "timers", "poison")]
    cluster.apply(topics=topics, groups=[{"name": group_of(role, "grpc")} for role in ("old", "tail", "timers", "reset")])
    cluster.run("instance", "update", "bench", "--open-routes", "true")  # Go's pull consumer signs no route query.
    clients = Clients(cluster, {name: new_agent(name) for name in [JAVA, "go", *(["4.9.8"] if is_full else [])]}, new_application)
    clients.start(JAVA, "producer", "old", "producer", SendMsgTimeout="20000", MqClientApiTimeout="20000")
    return clients


def send_backlog(clients):
    """Returns the id of the first message, and a whole second that lies between the early and the late messages."""
    early_id = clients.send(JAVA, "old", EARLY)[0]["id"]
    middle_s = int(time.time()) + 2
    clients.send(JAVA, "poison", ["poison"], failures="1", retryLevel="1")
    wait_until(lambda: time.time() > middle_s + 0.5, "the clock stands still")
    clients.send(JAVA, "old", LATE)
    return early_id, middle_s


def push_out(cluster):
    """Writes enough to seal the open segments, and to evict their blocks from the compute nodes."""
    cluster.fill(1000, "--size", 16384, "--noise=true", topic=f"filler-{len(cluster.filled)}")


def drop_backlog(cluster, server, proxy):
    push_out(cluster)
    server.write("warm", b"warm")  # SeaweedFS holds up writes for a while after its start.
    cluster.attach(proxy.url, server, "--keep-local", "0s")
    cluster.wait_until_cold()


def fail_over(cluster, node):
    def owners():
        return {row["owner"] if row["state"] == "serving" else "" for row in cluster.query("shard", "list") if "bench" in row["shard"]}

    cluster.run("dev", "add", "compute")
    wait_until(lambda: node in owners(), owners, PATIENCE_S)
    cluster.kill_node(node)
    wait_until(lambda: owners() == {"compute-1"}, owners, PATIENCE_S)


def start_clients(clients, middle_s, is_full):
    """Returns what each reader of the backlog must get."""
    backlogs = {}
    for client in [*clients.classic, "grpc"]:
        backlogs[clients.start(client, "old", "old")] = EARLY + LATE
        clients.start(client, "tail", "tail")
    clients.start("grpc", "timers", "timers")
    clients.start("go", "producer", "tail", "producer")
    assert clients.grpc.ask("producer", "tail", "timers").ok
    for client in clients.classic if is_full else []:
        clients.classic[client].call("release", group_of("back", client))
        for kind in ("orderly", "lite"):
            backlogs[clients.start(client, kind, "old", kind)] = EARLY + LATE
        if client != "go":
            stamp = time.strftime("%Y%m%d%H%M%S", time.localtime(middle_s))
            backlogs[clients.start(client, "time", "old", ConsumeFromWhere="CONSUME_FROM_TIMESTAMP", ConsumeTimestamp=stamp)] = LATE
    return backlogs


def assert_traffic_goes_on(clients, phase, is_full):
    time.sleep(35 if is_full else 0)  # This outlasts every timeout of a client, and its old routes.
    timers, grpc, java, go = ([f"0-{phase}-{name}-{number}" for number in range(8)] for name in ("timer", "grpc", "java", "go"))
    answers = [clients.grpc.ask("send", "timers", body, "-", int(time.time() * 1000) + 1000) for body in timers]
    answers += [clients.grpc.ask("send", "tail", body, "-", 0) for body in grpc]
    assert not [answer for answer in answers if not answer.ok]
    clients.send(JAVA, "tail", java)
    clients.send("go", "tail", go)
    for client in [*clients.classic, "grpc"]:
        clients.expect(group_of("tail", client), grpc + java + go)
    clients.expect("timers-grpc", timers)


@pytest.mark.timed  # The clients' calls time out after 3 s.
def test_traffic_goes_on_and_the_backlog_waits(cluster, clients, server, proxy, is_full):
    _, middle_s = send_backlog(clients)
    senders_back = clients.classic if is_full else []
    for client in senders_back:  # Their listeners fail during the outage, when the message is cold.
        clients.classic[client].call("hold", group_of("back", client))
        clients.start(client, "back", "poison")
    drop_backlog(cluster, server, proxy)

    server.process.send_signal(signal.SIGSTOP)
    fail_over(cluster, "compute-2")
    backlogs = start_clients(clients, middle_s, is_full)
    if is_full:
        fail_over(cluster, "compute-3")
    assert_traffic_goes_on(clients, "stopped", is_full)
    push_out(cluster)
    if is_full:
        server.stop()
        assert_traffic_goes_on(clients, "killed", is_full)

    proxy.refusal = DENIED
    assert_traffic_goes_on(clients, "refusing", is_full)
    assert cluster.attempt("message", "query", "old", "--key", EARLY[0], *BENCH, "--timeout", "10s").returncode not in (0, NOT_FOUND)
    cluster.run("group", "show", "old-grpc", *BENCH, "--timeout", "10s")
    assert not [group for group in backlogs if clients.bodies(group)]
    cluster.wait_for_bucket(lambda status: status["waitingBytes"] > 0, PATIENCE_S)

    if is_full:
        server.start()
    server.process.send_signal(signal.SIGCONT)
    proxy.latency_s, proxy.refusal = 3, None
    assert_traffic_goes_on(clients, "slow", is_full)
    proxy.latency_s = 3 if is_full else 0
    for group, bodies in backlogs.items():
        clients.expect(group, bodies)
        assert set(clients.bodies(group)) == set(bodies)
    assert {words[3] for words in clients.pushed["old-grpc"]} == {"1"}, "the outage has used up delivery attempts"
    for client in senders_back:
        clients.expect(group_of("back", client), ["poison"])
    proxy.latency_s = 0
    cluster.wait_until_cold(PATIENCE_S)


def test_searches_and_reset_on_dropped_segments(cluster, clients, server, proxy):
    early_id, middle_s = send_backlog(clients)
    drop_backlog(cluster, server, proxy)
    cluster.empty_caches()
    assert [one["messageId"] for one in cluster.query("message", "query", "old", "--key", EARLY[0], *BENCH)["messages"]] == [early_id]
    assert [one["keys"] for one in cluster.query("message", "show", early_id, *BENCH)["messages"]] == [[EARLY[0]]]
    cluster.run("group", "reset", "reset-grpc", "--topic", "old", "--to", time.strftime("%FT%TZ", time.gmtime(middle_s)), "--yes", *BENCH)
    clients.expect(clients.start("grpc", "reset", "old"), LATE)
    assert sorted(clients.bodies("reset-grpc")) == sorted(LATE)
    found = clients.classic[JAVA].call("query", group_of("producer", JAVA), topic="old", key=LATE[0])
    assert [message["body"].decode() for message in found] == [LATE[0]]


def test_cold_dead_letter_is_resent(cluster, clients, server, proxy):
    def dead_letters():
        return cluster.query("message", "dlq", "list", group, *BENCH)["messages"]

    send_backlog(clients)
    group = clients.start(JAVA, "dead", "poison", MaxReconsumeTimes="0")
    wait_until(lambda: clients.bodies(group, "failed") and dead_letters(), "no message becomes a dead letter", PATIENCE_S)
    clients.classic[JAVA].call("stop", group)
    drop_backlog(cluster, server, proxy)
    cluster.empty_caches()
    assert len(dead_letters()) == 1
    cluster.run("message", "dlq", "resend", group, "--all", "--yes", *BENCH)
    clients.expect(clients.start(JAVA, "dead", "poison"), ["poison"])
