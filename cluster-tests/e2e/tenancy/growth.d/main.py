"""The cases of cluster-tests/e2e/tenancy/growth. Each has an instance of its own, so the ids of their shards interleave."""
import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from classic import wire
from classic.case import QUEUES, Traffic, assert_in_order, assert_same, expect, expect_at_least_once
from classic.script import only, run_script
from harness.cluster import TIDECTL
from harness.wait import wait_until

QUICK_ROUTES = {"PollNameServerInterval": 500}
RATE, LOAD_SECONDS = 2000, 150
HAS_FILTER, RETRY_AT_ONCE, OFFSET_MOVED = 4, 20, 21


class Tenant:
    def __init__(self, case, *topic_flags):
        self.case, self.cluster, self.name = case, case.cluster, case.name
        self.cluster.run("instance", "create", self.name, "--replicas", 1, "--shards", 2, "--spare-broker", "false")
        self.keys = self.cluster.add_user(self.name, "--instance", self.name)
        self.query("topic", "create", self.name, *topic_flags)

    def query(self, *words):
        return self.cluster.query(*words, "--instance", self.name)

    def topic(self, name=None):
        return self.query("topic", "show", name or self.name)

    def update(self, *flags):
        return self.cluster.query("instance", "update", self.name, *flags)

    def grow(self):
        self.update("--shards", 5)
        assert self.query("topic", "update", self.name, "--queues", 10)["openQueues"] == QUEUES
        wait_until(lambda: "openQueues" not in self.topic(), "the new queues stay closed")

    def producer(self, kind="producer"):
        return self.case.producer(kind, keys=self.keys, settings=QUICK_ROUTES)

    def consumer(self, kind="push", settings=None, **fields):
        return self.case.consumer(kind, keys=self.keys, settings=QUICK_ROUTES | (settings or {}), **fields)


def refusal(command, *words):
    try:
        command(*words)
    except AssertionError as error:
        return str(error)
    raise AssertionError(f"{words} was accepted")


def shards_of(topic):
    return [int(queue["broker"].rsplit("-s", 1)[1]) for queue in topic["owners"]]


def commands(case):
    """commands add shards and queues, refuse bad input with the remedy, and keep working on a grown topic"""
    tenant = Tenant(case, "--queues", QUEUES)
    assert "cannot be removed" in refusal(tenant.update, "--shards", 1)
    assert "max-shards" in refusal(tenant.update, "--shards", 9)
    assert "instance update" in refusal(tenant.query, "topic", "update", case.name, "--retention", "100h")
    assert "cannot grow by itself" in refusal(tenant.query, "topic", "create", "ordered", "--type", "fifo", "--queues", "auto")
    assert tenant.topic()["growthStoppedBy"] == "fixed"
    tenant.grow()
    assert shards_of(tenant.topic()) == [0, 1, 0, 1, 2, 3, 4, 2, 3, 4]
    tenant.query("topic", "create", "later", "--queues", 3)
    assert shards_of(tenant.topic("later")) == [2, 3, 4]
    assert case.cluster.query("instance", "create", case.name, "--replicas", 1, "--shards", 2)["outcome"] == "unchanged"
    assert [tenant.update("--route", kind)["route"] for kind in ("access-point", "direct")] == ["access-point", "direct"]
    with wire.Connection(case.cluster.address(), tenant.keys) as connection:
        assert all(connection.call(wire.SEND, b"x", topic=case.name, queueId=queue)["code"] == 0 for queue in range(10))
    tenant.query("group", "create", "readers")
    reset, = tenant.query("group", "reset", "readers", "--topic", case.name, "--to", "earliest", "--yes")["topics"]
    assert (reset["queueCount"], reset["lag"], tenant.query("group", "show", "readers")["lag"]) == (10, 10, 10), reset
    tenant.query("topic", "update", case.name, "--queues", "auto", "--retention", "1h")
    assert tenant.topic()["canGrowForClassic"]
    tenant.query("topic", "create", "still", "--growth", "never")
    assert tenant.topic("still")["growthStoppedBy"] == "never"
    exported = case.run.folder / "exported.yaml"
    exported.write_text(case.cluster.run("export", "--instance", case.name))
    assert "growth: auto" in exported.read_text() and "retention: 1h" in exported.read_text().replace('"', "")
    assert not tenant.query("apply", "-f", exported)["changes"]
    events = case.cluster.run("cluster", "events")
    assert all(name in events for name in ("instance.grown", "topic.grown", "topic.opened")), events


def running_clients(case):
    """running and returning groups get the messages and retries of added queues"""
    tenant = Tenant(case, "--queues", QUEUES)
    # This group's own rule would skip everything in a queue that it has never read.
    late = {"group": f"{case.name}-late", "settings": {"ConsumeFromWhere": "CONSUME_FROM_TIMESTAMP", "ConsumeTimestamp": "20990101000000"}}
    tenant.query("group", "create", late["group"])
    tenant.query("group", "reset", late["group"], "--topic", case.name, "--to", "latest", "--yes")
    consumer, producer = tenant.consumer(), tenant.producer()
    with Traffic(case, producer) as traffic:
        traffic.wait_for(10)
        tenant.grow()
        wait_until(lambda: all(queue["maxOffset"] > 0 for queue in tenant.topic()["owners"]), "some queues get no message")
    sent = traffic.sent + producer.send(case.drafts(10, {"failures": "1", "retryLevel": "1"}))
    assert not traffic.errors, traffic.errors
    returning = tenant.consumer(**late)
    expect_at_least_once(sent, consumer)
    expect_at_least_once(sent, returning)


def fixed_queues(case):
    """new shards leave selectors, orderly consumers and broadcasting consumers as they are"""
    tenant = Tenant(case, "--queues", QUEUES)
    everyone = {"MessageModel": "BROADCASTING", "ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"}
    orderly, listener = tenant.consumer("orderly"), tenant.consumer(group=f"{case.name}-all", settings=everyone)
    with Traffic(case, tenant.producer(), is_ordered=True) as traffic:
        traffic.wait_for(20)
        tenant.update("--shards", 7)
        traffic.wait_for(40)
    assert_in_order(traffic.sent, expect(traffic.sent, orderly))
    expect(traffic.sent, listener)


@only(lambda agent: agent.is_at_least(5, 3, 2))
def handles(case):
    """ids and recall handles outlive a growth, and transactions in new shards are checked"""
    tenant = Tenant(case, "--queues", QUEUES)
    producer = tenant.producer("transactional")
    plain = producer.send(case.drafts(QUEUES))
    delayed = producer.send(case.drafts(QUEUES, {"TIMER_DELAY_SEC": "3600"}))
    undecided = {"local": "unknown", "check": "commit"}
    checked = producer.send(case.drafts(QUEUES, undecided), "transaction")
    tenant.grow()
    for message in delayed:
        assert producer.call("recall", topic=case.name, key=message["sent"]["recallHandle"]) == message["sent"]["id"]
    assert_same(plain, [producer.call("view", topic=case.name, key=message["sent"]["offsetId"]) for message in plain])
    wait_until(lambda: checked.extend(producer.send(case.drafts(2, undecided), "transaction")) or
               len({message["sent"]["queue"] for message in checked}) == 10, "some queues get no transaction")
    expect(plain + checked, tenant.consumer())


def uses(case):
    """a topic says which of its consumers keeps it from growing"""
    tenant = Tenant(case)
    kinds = {"plain": ("push", {}, "pulled"), "orderly": ("orderly", {}, "orderly-consumer"),
             "everyone": ("push", {"MessageModel": "BROADCASTING"}, "broadcasting-consumer")}
    if case.agent.is_at_least(4, 9):
        kinds["lite"] = ("lite", {}, "pulled")
    if not case.agent.is_java:
        tenant.update("--open-routes", "true")
        kinds["lite"] = ("lite", {}, "self-assigning-consumer")
    assert tenant.topic()["canGrow"] and not tenant.topic()["canGrowForClassic"]
    for name, (kind, settings, _) in kinds.items():
        tenant.query("topic", "create", name)
        tenant.consumer(kind, settings, topic=name, group=f"{case.name}-{name}")
    bars = {name: bar for name, (_, _, bar) in kinds.items()}
    if case.agent.is_java:
        tenant.consumer("pull").call("pull", topic=case.name, key=case.name, queue=0, offset=0, expression="*")
        bars[case.name] = "self-assigning-consumer"

    def found():
        return {name: tenant.topic(name).get("growthStoppedBy") for name in bars}

    wait_until(lambda: found() == bars, found)
    tenant.update("--auto-queues", "true")
    assert found() == {name: None if bar == "pulled" else bar for name, bar in bars.items()}, found()


def purged(case):
    """a broadcasting consumer that was away during a purge gets all messages that are left"""
    tenant = Tenant(case, "--queues", QUEUES)
    everyone = {"MessageModel": "BROADCASTING"}
    producer = tenant.producer()
    first = tenant.consumer(instance=case.name, settings=everyone | {"ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"})
    expect(producer.send(case.drafts(QUEUES)), first)
    first.stop()
    producer.send(case.drafts(QUEUES))
    tenant.query("topic", "purge", case.name, "--yes")
    kept = producer.send(case.drafts(QUEUES))
    expect(kept, tenant.consumer(instance=case.name, settings=everyone))
    with wire.Connection(case.cluster.address(), tenant.keys) as connection:
        answers = [connection.call(wire.PULL, consumerGroup="raw", topic=case.name, queueId=0, queueOffset=0, maxMsgNums=1, sysFlag=flags,
                                   subscription="*") for flags in (0, HAS_FILTER)]
    assert [answer["code"] for answer in answers] == [RETRY_AT_ONCE, OFFSET_MOVED], "only a push consumer is spared the pause"


def grow_under(case, load):
    """`load` sends for LOAD_SECONDS, and returns the number of its messages."""
    cluster = case.cluster
    cluster.run("instance", "create", "other")
    cluster.run("topic", "create", case.name)

    def owners():
        return {queue["owner"] for queue in cluster.query("topic", "show", case.name)["owners"] if queue["maxOffset"]} - {"-"}

    def state():
        return cluster.query("instance", "show", "default")["state"]

    began = time.monotonic()
    with ThreadPoolExecutor(1) as pool:
        sending = pool.submit(load)
        while len(owners()) < 6:
            assert not sending.done(), f"after {sending.result()} sends, only {owners()} own a queue with messages"
            time.sleep(2)
        print(f"# {case.name}: six nodes own queues with messages after {time.monotonic() - began:.0f} s", flush=True)
    topic = cluster.query("topic", "show", case.name)
    assert topic["messages"] >= sending.result() and all(queue["maxOffset"] for queue in topic["owners"][:16]), topic
    assert cluster.query("cluster", "status")["storageBytesMoved"] == 0
    wait_until(lambda: state() == "asleep" or len(cluster.owners() - {"-", None}) == 1, "the instance keeps several nodes", 240)
    wait_until(lambda: state() == "asleep", "the instance stays awake", 240)
    cluster.run("message", "send", case.name, "wake up")
    wait_until(lambda: cluster.query("topic", "show", case.name)["messages"] == topic["messages"] + 1, "messages are missing")
    assert len(owners()) == 1
    cluster.run("bill", "verify")


def by_itself(case):
    """under gRPC sends, a topic without flags spreads over six nodes, and then returns to one, sleeps and wakes"""
    def load():
        key, secret = case.cluster.keys
        flags = {"endpoint": case.cluster.address(), "access-key": key, "secret-key": secret, "topic": case.name, "mode": "producer",
                 "connections": 1, "inflight": 1024, "rate": RATE, "size": 100, "warmup": "0s", "seconds": f"{LOAD_SECONDS}s"}
        words = [f"--{name}={value}" for name, value in flags.items()]
        result = json.loads(subprocess.check_output([TIDECTL.with_name("tidebench"), *words]))
        assert result["failed"] == 0, result
        return result["messages"]

    grow_under(case, load)


def with_consent(case):
    """with --auto-queues true, the same holds for a classic producer"""
    def load():
        producer, began = case.producer(), time.monotonic()
        for step in range(LOAD_SECONDS * 4):
            time.sleep(max(0, began + step / 4 - time.monotonic()))
            producer.send([{"topic": case.name, "body": b"x" * 100} for _ in range(RATE // 4)], "async")
        producer.stop()
        return LOAD_SECONDS * RATE

    case.cluster.run("instance", "update", "default", "--auto-queues", "true")
    grow_under(case, load)


def main(run):
    cluster = run.new_cluster()
    cluster.start({"meta.growth-wait": "2s", "meta.max-shards": 8, "transaction-first-check": "4s"}, "--compute", 2)
    agents = [run.new_agent(client, "rocketmq.client.rebalance.waitInterval=1000") for client in run.clients]
    run.check_all([(commands, cluster, agents[0]),
                   *((case, cluster, agent) for case in (running_clients, fixed_queues, handles, uses, purged) for agent in agents)],
                  pause=0.5)
    for case in (by_itself, with_consent) if run.is_full else ():
        run.stop()
        cluster = run.new_cluster()
        cluster.start({"meta.sleep-unlimited": "true", "meta.sleep-after": "70s"}, "--elastic", "--node-tps", 300, "--max-compute", 8)
        run.check(case, cluster, run.new_agent(run.clients[0]))


run_script(main)
