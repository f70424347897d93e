"""Classic clients keep working while compute nodes die, join and leave."""
import pytest
from classic import wire
from classic.case import Traffic, assert_in_order, expect_at_least_once, wait_for_shares
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1", slow="4.9.8 go")
SHARDS = 4


@pytest.fixture
def java_properties():
    """With these intervals, the clients ask for their group's members and renew their locks during each fault."""
    return ["rocketmq.client.rebalance.waitInterval=1000", "rocketmq.client.rebalance.lockInterval=1000"]


@pytest.fixture
def cluster(new_cluster):
    """Each test starts the cluster with its own settings."""
    return new_cluster()


def first_arrivals(*consumers):
    """A send that is repeated after an error may be stored twice."""
    first = {}
    for message in sorted((message for consumer in consumers for message in consumer.messages()), key=lambda message: message["at"]):
        first.setdefault(message["body"], message)
    return list(first.values())


def wait_for_owners(cluster, *numbers):
    wait_until(lambda: cluster.owners() == {f"compute-{number}" for number in numbers}, lambda: f"the owners are {cluster.owners()}")


def test_owner_dies(case):
    """Behind one stable address, an owner's death causes no rebalance, no loss and no reordering."""
    cluster = case.cluster
    cluster.start({"remoting-advertise": f"127.0.0.1:{cluster.port_base}"}, "--compute", 2)
    case.create_topic()
    # Groups that are created one after the other have their members in different shards, so the dead node has kept some of them.
    groups = [f"{case.name}-{i}" for i in range(SHARDS)]
    for group in groups:
        cluster.run("group", "create", group)
    wait_for_owners(cluster, 1, 2)
    kinds = ("orderly", "orderly", "push", "push")
    pairs = [[case.consumer(kind, group=group, instance=f"{'' if case.agent.is_java else group}{side}") for side in ("left", "right")]
             for kind, group in zip(kinds, groups, strict=True)]
    shares = [wait_for_shares(*pair) for pair in pairs]
    settled = {consumer: len(consumer.events("assigned")) for pair in pairs for consumer in pair}

    with Traffic(case, case.producer(), is_ordered=True) as traffic:
        traffic.wait_for(40)
        wait_until(lambda: all(consumer.messages() for consumer in settled), "a consumer gets nothing")
        cluster.run("dev", "kill", "compute-2")
        traffic.wait_for(80)
        cluster.run("dev", "start", "compute-2")
        wait_for_owners(cluster, 1, 2)
        traffic.wait_for(40)

    for kind, pair, pair_shares in zip(kinds, pairs, shares, strict=True):
        expect_at_least_once(traffic.sent, *pair)
        places = [(message["queue"], message["offset"]) for consumer in pair for message in consumer.messages()]
        assert len(places) == len(set(places)), f"{kind} consumers have read an offset twice"
        for consumer, share in zip(pair, pair_shares, strict=True):
            changes = [event for event in consumer.events("assigned")[settled[consumer]:] if event["queues"] != share]
            assert not changes, f"a consumer has rebalanced: {changes[0]}"
        if kind == "orderly":
            assert_in_order(traffic.sent, first_arrivals(*pair))


@pytest.mark.clients("5.5.1", slow="4.9.8")  # The Go client retries at the next queue, which may be at the same node.
def test_home_dies(case):
    """With a home and a spare node, synchronous sends survive the home's death."""
    cluster = case.cluster
    cluster.start({}, "--compute", 2)
    case.create_topic()
    wait_for_owners(cluster, 1, 2)
    name_servers = f"{cluster.address('compute-1')};{cluster.address('compute-2')}"
    home = cluster.home(case.name)
    # The producer keeps its route, with the dead address in it.
    with Traffic(case, case.producer(nameServer=name_servers, settings={"PollNameServerInterval": 600000})) as traffic:
        traffic.wait_for(30)
        cluster.run("dev", "kill", home)
        traffic.wait_for(80)
    assert not traffic.errors, f"{len(traffic.errors)} sends failed: {traffic.errors[0]}"
    survivor = cluster.address("compute-2" if home == "compute-1" else "compute-1")
    expect_at_least_once(traffic.sent, case.consumer(nameServer=survivor, settings={"PollNameServerInterval": 1000}))


@pytest.mark.clients("5.5.1", slow="4.9.8")  # Only Java clients are released.
def test_leaving_node_releases_its_clients(case):
    """A leaving node closes the connections that a balancer gave it, and that fails no send. Here they all return to it, many times."""
    cluster = case.cluster
    cluster.start({"remoting-advertise": f"127.0.0.1:{cluster.port_base}", "linger-min": "2s"}, "--compute", 2)
    case.create_topic()
    wait_for_owners(cluster, 1, 2)
    with Traffic(case, case.producer(nameServer=cluster.address("compute-2"))) as traffic:
        traffic.wait_for(20)
        cluster.run("compute", "drain", "compute-1", "--yes")
        for _ in range(4):
            with cluster.connect() as idle:
                idle.call(wire.ROUTE, topic=case.name)
                with pytest.raises(ConnectionResetError):
                    idle.socket.recv(1)
        traffic.wait_for(20)
    assert not traffic.errors, f"{len(traffic.errors)} sends failed: {traffic.errors[0]}"
    assert sum(queue["maxOffset"] for queue in cluster.query("topic", "show", case.name)["owners"]) >= len(traffic.sent)


def test_scale_out_and_in(case, is_full):
    """A scale-out from one to four nodes and back causes no client error, no loss and no reordering."""
    cluster = case.cluster
    # A node must linger for longer than its clients take to poll their routes.
    is_quick = case.agent.is_java and not is_full
    cluster.start({"linger-min": "6s", "linger-idle": "2s"} if is_quick else {})
    settings = {"PollNameServerInterval": 1000} if is_quick else {}
    case.create_topic()
    concurrent, orderly = case.consumer(settings=settings), case.consumer("orderly", group=f"{case.name}-orderly", settings=settings)
    added = [f"compute-{number}" for number in (2, 3, 4)]

    with Traffic(case, case.producer(settings=settings), is_ordered=True) as traffic:  # The client does not retry ordered sends.
        traffic.wait_for(20)
        for _ in added:
            cluster.run("dev", "add", "compute")
        wait_for_owners(cluster, 1, 2, 3, 4)
        traffic.wait_for(50 if is_quick else 800)
        for node in added:
            cluster.run("compute", "cordon", node)
        for node in added:
            cluster.run("compute", "drain", node, "--yes")
        wait_for_owners(cluster, 1)
        log = cluster.folder / "supervisor.log"
        wait_until(lambda: all(f"node.ended node={node} " in log.read_text() for node in added), "a drained node keeps running")
        traffic.wait_for(30)

    assert not traffic.errors, f"{len(traffic.errors)} sends failed: {traffic.errors[0]}"
    for consumer in (concurrent, orderly):
        expect_at_least_once(traffic.sent, consumer)
        assert len(consumer.messages()) == len(traffic.sent), "a message arrived twice"
    assert_in_order(traffic.sent, orderly.messages())
