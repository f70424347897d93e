"""What `tidectl mirror plan`, `status` and `switch` find out about Apache RocketMQ. tools/tidectl/tests covers a TideMQ source."""
import json
import time

import pytest
from classic import wire
from classic.apache import CREATE_TOPIC, parse
from harness.processes import describe
from harness.wait import wait_until
from mirrors import CONFLICT, UNREACHABLE, Operator

pytestmark = pytest.mark.setup("test")
ALL_TOPICS, LOCK, ALL_OFFSETS, ALL_GROUPS, POP = 21, 41, 43, 201, 200050
RETENTION_SECONDS = 60  # An instance cannot have less.


class Commands(Operator):
    """The source has a topic and a group with this name. The topic has 100 messages in each queue, of which the group has read 30."""

    def __init__(self, apache, cluster, name, *selection):
        super().__init__(cluster.environment())
        self.apache, self.selection = apache, selection
        apache.create_topic(name, 2)
        apache.send(name, 400)
        apache.create_group(name)
        apache.commit(name, name, 30)

    def mirror(self, verb, *words, status=0):
        """Returns the JSON, with its topics and groups by name. Any exit status is accepted if `status` is None."""
        done = self.attempt("mirror", verb, *words, *(() if verb == "switch" else self.selection), "--from", self.apache.address(),
                            "-o", "json")
        assert done.stdout and status in (None, done.returncode), describe(done)
        answer = json.loads(done.stdout)
        return answer | {kind: {row[kind]: row for row in answer.get(f"{kind}s", [])} for kind in ("topic", "group")} | {"done": done}

    def copy(self):
        return self.mirror("run", "--until-caught-up")

    def notes(self, *flags):
        return {(note["code"], note["subject"]) for note in self.mirror("plan", *flags, status=None)["notes"]}

    def codes(self, *flags):
        return {code for code, _ in self.notes(*flags)}

    def reasons(self, topic):
        """Returns what prevents a switch."""
        answer = self.mirror("switch", topic, "--dry-run", status=None)
        reasons = {reason["code"] for reason in answer["topic"][topic]["reasons"]}
        assert answer["done"].returncode == (CONFLICT if reasons else 0), describe(answer["done"])
        return reasons


@pytest.fixture
def apache(shared_apache):
    return shared_apache()


@pytest.fixture
def commands(apache, cluster, name):
    return Commands(apache, cluster, name, "--topic", f"{name}*")


@pytest.fixture
def whole(new_apache, cluster):
    """Commands without a selection of topics, for a source that only this test uses."""
    apache = new_apache()
    apache.start()
    return Commands(apache, cluster, "orders")


def test_copy(whole, cluster):
    """The plan counts messages, lag and dead letters, and changes nothing. The copy and its checks change nothing at the source."""
    apache = whole.apache
    for topic, queue_count, count in ("logs", 2, 400), ("%DLQ%orders", 1, 6):
        apache.create_topic(topic, queue_count)
        apache.send(topic, count)

    def source_state():
        tables = {ALL_TOPICS: "topicConfigTable", ALL_GROUPS: "subscriptionGroupTable", ALL_OFFSETS: "offsetTable"}
        return ([parse(apache.call(broker, code)["body"])[table] for broker in apache.brokers for code, table in tables.items()],
                [apache.offset(wire.MAX_OFFSET, topic, queue) for topic in ("orders", "logs") for queue in apache.queues(topic)])

    def target_state():
        return cluster.run("export"), cluster.run("audit", "list")

    source, target = source_state(), target_state()
    plan = whole.mirror("plan")
    assert (plan["messages"], plan["group"]["orders"]["lag"], plan["group"]["orders"]["deadLetters"]) == (806, 280, 6)
    assert (source_state(), target_state()) == (source, target)
    whole.copy()
    verify = whole.mirror("status", "--verify")["verify"]
    assert (verify["equal"], verify["compared"]) == (True, 806)
    assert not whole.reasons("orders")
    assert source_state() == source


def test_consumer(commands, apache, name):
    """The plan lists a consumer, which prevents the switch of its own topic only."""
    apache.create_topic(f"{name}-other", 2)
    apache.send(f"{name}-other", 400)
    commands.copy()
    with apache.connect("broker-b") as connection:
        connection.call(wire.HEARTBEAT, wire.heartbeat("host@1", name, name))
        clients = [(client["kind"], client["group"], client["clientId"]) for client in commands.mirror("plan")["clients"]]
        assert ("consumer", name, "host@1") in clients
        assert (commands.reasons(name), commands.reasons(f"{name}-other")) == ({"group_at_source"}, set())
    wait_until(lambda: commands.mirror("status")["group"][name]["state"] == "ready", "the group does not leave the source")


def test_group_ahead(commands, apache, name):
    """A group that is ahead of the copy prevents the switch."""
    commands.copy()
    apache.send(name, 8)
    apache.commit(name, name, 101)
    assert "group_ahead" in commands.reasons(name)


def test_orderly_consumer(commands, apache, cluster, name, spawn):
    """An orderly consumer makes its topic an ordered one, which is not switched while producers still send."""
    commands.copy()
    apache.send(name, 4)
    queues = [{"topic": name, "brokerName": "default", "queueId": 0}]
    lock = json.dumps({"consumerGroup": name, "clientId": "host@2", "mqSet": queues}).encode()
    with cluster.connect() as connection:
        connection.call(wire.HEARTBEAT, wire.heartbeat("host@2", name, name))
        assert json.loads(connection.call(LOCK, lock)["body"])["lockOKMQSet"]
        switch = spawn("switch", *commands.command("mirror", "switch", name, "--from", apache.address()), env=cluster.environment())
        wait_until(lambda: apache.send(name, 1) and connection.call(LOCK, lock) and not switch.is_running(), switch.output)
    assert switch.wait() == CONFLICT and "producers still send" in switch.output()


def test_ordered_group(commands, apache, cluster, name):
    """An ordered topic is switched only when its groups have finished it."""
    cluster.run("group", "create", name, "--order", "fifo")
    apache.commit(name, name, 99)
    commands.copy()
    assert commands.reasons(name) == {"ordered_unconsumed"}
    apache.commit(name, name, 100)
    assert not commands.reasons(name)
    for position, reasons in ("earliest", {"ordered_unconsumed"}), ("latest", set()):
        cluster.run("group", "reset", name, "--topic", name, "--to", position, "--yes")
        assert commands.reasons(name) == reasons


def test_fewer_write_queues(commands, apache, name):
    """A queue that is only read is copied too."""
    apache.call("broker-a", CREATE_TOPIC, topic=name, defaultTopic="TBW102", readQueueNums=2, writeQueueNums=1, perm=6,
                topicFilterType="SINGLE_TAG", topicSysFlag=0, order="false")
    assert commands.copy()["copied"] == 400


def test_settings(whole, cluster, follow):
    """The source's defaults leave the instance's own settings alone. A running mirror follows the other values."""
    def here():
        instance = cluster.query("instance", "show", "default")
        return instance["delayLevels"], instance["maxPullMessages"], cluster.query("group", "show", "orders")["paused"]

    apache, tuning = whole.apache, {"messageDelayLevel": "1s 120s 1d", "maxTransferCountOnMessageInMemory": 5000}
    whole.copy()
    cluster.run("instance", "update", "default", "--delay-levels", "2s,3s", "--max-pull-messages", 50)
    whole.copy()
    assert here() == ("2s,3s", 50, False)
    assert "setting_kept" in whole.codes()
    apache.configure("broker-a", **tuning, autoCreateTopicEnable="true", traceTopicEnable="true")
    assert whole.codes() >= {"delay_levels", "pull_limit", "auto_create_topics", "trace_topic"}
    mirror = follow("--from", apache.address())
    wait_until(lambda: here() == ("2s,3s", 1024, False), here)
    apache.configure("broker-b", **tuning)
    for is_paused in True, False:
        apache.create_group("orders", consumeEnable=not is_paused)
        wait_until(lambda is_paused=is_paused: here() == ("1s,2m,1d", 1024, is_paused), here)
    mirror.stop()


def test_pop_retries(commands, apache, name):
    """The plan counts a message that a POP consumer has received and not acknowledged."""
    apache.create_group("popping")
    apache.call("broker-a", POP, consumerGroup="popping", topic=name, queueId=0, maxMsgNums=1, invisibleTime=600000, pollTime=0,
                bornTime=int(time.time() * 1000), initMode=0, order="false")
    wait_until(lambda: ("waiting_delayed", "POP and gRPC consumers") in commands.notes(), commands.notes)


def test_final_positions(commands, apache, cluster, name):
    """The switch copies the last positions itself, also those of a group that the mirror has not seen."""
    commands.copy()
    apache.create_group("archive")
    apache.commit("archive", name, 77)
    commands.mirror("switch", name)
    assert [queue["consumed"] for queue in cluster.query("group", "show", "archive")["topics"][0]["queues"]] == [77] * 4


def test_paused_retries(commands, apache, cluster, name):
    """The positions and retries of a paused group are copied, also after the switch."""
    commands.copy()
    commands.mirror("switch", name)
    apache.create_group("resting")
    apache.commit("resting", name, 5)
    apache.create_topic("%RETRY%resting", 1)
    for broker in apache.brokers * 2:
        apache.call(broker, wire.SEND, b"again", producerGroup="shop", topic="%RETRY%resting", defaultTopic="TBW102", queueId=0,
                    defaultTopicQueueNums=4, sysFlag=0, bornTimestamp=1, flag=0, properties=f"RETRY_TOPIC\x01{name}\x02")
    apache.create_group("resting", consumeEnable=False)
    commands.copy()
    group = commands.mirror("status")["group"]["resting"]
    assert (cluster.query("group", "show", "resting")["paused"], group["state"], group["retries"]["copied"]) == (True, "ready", 4)


def test_retention(commands, cluster):
    """The plan warns of a retention that is shorter than the age of the source's messages."""
    cluster.run("instance", "create", "brief", "--replicas", 1, "--retention", f"{RETENTION_SECONDS}s")
    time.sleep(RETENTION_SECONDS + 1)
    assert "retention" in commands.codes("--instance", "brief")
    assert "retention" not in commands.codes("--instance", "default")


def test_lost_source(commands, apache, name):
    """A lost broker prevents the switch, and its queues are not called equal. --source-gone names the last offset of each queue."""
    commands.copy()
    apache.kill("broker-b")
    assert commands.reasons(name) & {"mirror_stuck", "broker_silent"}
    verified, = commands.mirror("status", "--verify", status=UNREACHABLE)["verify"]["topics"]
    assert [queue["result"] for queue in verified["queues"]] == ["equal", "equal", "incomplete", "incomplete"]
    apache.kill("broker-a", "namesrv")
    assert commands.mirror("status", status=UNREACHABLE)["topic"][name]["copied"] == 400
    queues = commands.mirror("switch", name, "--source-gone")["topic"][name]["queues"]
    assert [(queue["sourceQueue"], queue["lastOffset"]) for queue in queues] == [
        ("broker-a/0", 99), ("broker-a/1", 99), ("broker-b/0", 99), ("broker-b/1", 99)]
