"""Troubles that users of RocketMQ often report do not occur with TideMQ. The comment of each test names its trouble."""
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from classic import wire
from classic.case import QUEUES, Traffic, assert_in_order, expect, expect_at_least_once, wait_for_shares
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1")


@pytest.fixture
def java_properties():
    """The client never rebalances by its timer, so a missing notification stalls it permanently."""
    return ["rocketmq.client.rebalance.waitInterval=3600000"]


def test_no_route(case):
    """`No route info of this topic`, whatever the cause."""
    case.create_topic()
    case.cluster.run("instance", "create", "strict", "--replicas", 1)  # It does not create topics on a send.
    causes = {"signature": (case.cluster.keys[0], "not the secret"), "credentials": None,
              "does not exist": case.cluster.add_user("strict", "--instance", "strict")}
    for cause, keys in causes.items():
        producer = case.producer(keys=keys)
        wait_until(lambda producer=producer, cause=cause: cause in producer.refusal(case.drafts(1)[0]),
                   lambda producer=producer: producer.refusal(case.drafts(1)[0]))
        assert "No route info" not in producer.refusal(case.drafts(1)[0])


def test_second_port(case, new_cluster):
    """Sends time out on a second port or address."""
    case.create_topic()
    nodes = {case.cluster.address(node) for node in ("compute-1", "compute-2")}
    assert set(case.cluster.brokers(case.name)) == nodes, "a route names another port than the name server's"
    # The VIP channel connects to the port that is two below the broker's.
    case.cluster = new_cluster()
    port = case.cluster.port_base + 902
    case.cluster.start({"remoting-ports": f"{port},{port - 2}", "remoting-advertise": f"127.0.0.1:{port}"})
    case.create_topic()
    settings = {"VipChannelEnabled": "true"}
    expect(case.producer(settings=settings).send(case.drafts(20)), case.consumer(settings=settings))
    case.wait_for_commits()


def test_broker_busy(case):
    """`broker busy` when a send has waited for 200 ms."""
    case.create_topic()
    producer = case.producer(settings={"RetryTimesWhenSendFailed": 0, "RetryTimesWhenSendAsyncFailed": 0})
    sent = producer.send(case.drafts(2 * QUEUES))
    case.cluster.run("dev", "kill", "storage-1", "--signal", "STOP")
    try:
        sending = ThreadPoolExecutor(1).submit(producer.send, case.drafts(100), "async")
        time.sleep(0.6)
        assert not sending.done(), "the sends did not wait for the disk"
    finally:
        case.cluster.run("dev", "kill", "storage-1", "--signal", "CONT")
    expect(sent + sending.result(), case.consumer())


def test_dead_broker(case):
    """A dead broker fails sends."""
    case.create_topic()
    home = case.cluster.home(case.name)
    survivor = case.cluster.address("compute-2" if home == "compute-1" else "compute-1")
    with Traffic(case, case.producer(nameServer=survivor), "async") as traffic:
        traffic.wait_for(20)
        case.cluster.run("dev", "kill", home)
        traffic.wait_for(40)
    assert not traffic.errors, f"{len(traffic.errors)} sends failed: {traffic.errors[0]}"
    expect_at_least_once(traffic.sent, case.consumer(nameServer=survivor, settings={"PollNameServerInterval": 1000}))


def wait_for_warning(case, words, event):
    wait_until(lambda: words in case.cluster.run("group", "show", case.name), lambda: case.cluster.run("group", "show", case.name))
    logs = [case.cluster.folder / node / "log" for node in ("compute-1", "compute-2")]
    wait_until(lambda: any(event in log.read_text() for log in logs), f"no node has logged {event}")


def test_differing_subscriptions(case):
    """Differing subscriptions in a group lose messages unnoticed."""
    case.create_topic()
    consumers = [case.consumer(expression="tag0"), case.consumer(expression="tag1", instance="second")]
    shares = wait_for_shares(*consumers)
    wait_for_warning(case, "subscriptions of the classic members differ", "group.subscriptions_differ")
    # The subscription of one member does not replace that of the other.
    sent = case.producer().send(case.drafts(48))
    for consumer, share, tag in zip(consumers, shares, ("tag0", "tag1"), strict=True):
        expect([message for message in sent if message["tag"] == tag and message["sent"]["queue"] in share], consumer)


def test_differing_namespaces(case):
    """Two stages that differ only in namespaceV2 share a group's messages unnoticed."""
    case.create_topic()
    wait_for_shares(*(case.consumer(instance=stage, settings={"NamespaceV2": stage}) for stage in ("live", "test")))
    wait_for_warning(case, "different namespaces", "group.namespaces_differ")
    group = case.cluster.query("group", "show", case.name)
    assert sorted(member["namespace"] for member in group["members"]) == ["live", "test"]
    assert group["namespacesDiffer"] and not group["subscriptionsDiffer"]


def test_equal_client_ids(case):
    """Equal client ids in containers leave queues without a consumer."""
    case.create_topic()
    with case.cluster.connect(source="127.0.0.2") as twin:
        response = twin.call(wire.HEARTBEAT, wire.heartbeat(f"127.0.0.9@twin-{case.cluster.port_base}", case.name, case.name))
        assert response["code"] == 0, response
        consumer = case.consumer(instance="twin", settings={"ClientIP": "127.0.0.9"})
        wait_for_shares(consumer)
        wait_for_warning(case, "several hosts use the id", "group.duplicate_client")
        expect(case.producer().send(case.drafts(20)), consumer)


def test_consume_from_where(case):
    """consumeFromWhere is ignored."""
    case.create_topic()
    producer = case.producer()
    early = producer.send(case.drafts(12))
    middle = int(time.time()) + 2  # The client takes whole seconds.
    time.sleep(middle + 1 - time.time())
    late = producer.send(case.drafts(12))
    at_time = {"ConsumeFromWhere": "CONSUME_FROM_TIMESTAMP", "ConsumeTimestamp": time.strftime("%Y%m%d%H%M%S", time.localtime(middle))}
    expect(late, case.consumer(settings=at_time))
    expect(early + late, case.consumer(group=f"{case.name}-first", settings={"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}))


def test_ordered_stall(case):
    """Ordered consumers stall after a rebalance."""
    case.create_topic()
    first = case.consumer("orderly")
    with Traffic(case, case.producer(), is_ordered=True) as traffic:
        wait_until(first.messages, "the first consumer gets nothing")
        second = case.consumer("orderly", instance="second")
        wait_until(lambda: len({message["queue"] for message in second.messages()}) == QUEUES // 2, "the second consumer stalls")
        second.stop()
        traffic.wait_for(20)
    expect_at_least_once(traffic.sent, first, second)
    arrivals = sorted(first.messages() + second.messages(), key=lambda message: message["at"], reverse=True)
    assert_in_order(traffic.sent, sorted({message["body"]: message for message in arrivals}.values(), key=lambda message: message["at"]))


def test_reset(case):
    """A reset has no effect while consumers run."""
    case.create_topic()
    consumer = case.consumer()
    sent = case.producer().send(case.drafts(20))
    expect(sent, consumer)
    case.cluster.run("group", "reset", case.name, "--to", "earliest", "--yes")
    expect(sent * 2, consumer)
    case.wait_for_commits()


def test_reset_past_a_failure(case):
    """A reset to the end has no effect on an orderly consumer that is stuck on a message."""
    case.create_topic()
    producer, consumer = case.producer(), case.consumer("orderly")
    before = producer.send(case.drafts(2, selector=0))
    producer.send(case.drafts(1, {"failures": "1000000"}, selector=0) + case.drafts(5, selector=0))
    wait_until(lambda: len(consumer.messages("failed")) >= 3, "the listener does not fail")
    case.cluster.run("group", "reset", case.name, "--to", "latest", "--yes")
    expect(before + producer.send(case.drafts(5, selector=0)), consumer)
    case.wait_for_commits()


def test_bare_errors(case):
    """A bare `service not available`, and SQL92 filters that are switched off."""
    case.create_topic()
    producer = case.producer()
    sent = producer.send(case.drafts(4, {"color": "red"}))
    producer.send(case.drafts(4, {"color": "blue"}))
    expect(sent, case.consumer(sql=True, expression="color = 'red'"))
    limited = f"{case.name}-limited"
    case.create_topic("--max-send-tps", 1, name=limited)
    errors = [outcome["error"] for outcome in producer.try_send(case.drafts(40, topic=limited), "async") if "error" in outcome]
    assert errors and all("CODE: 215" in error and "limit" in error for error in errors), errors[:1]
