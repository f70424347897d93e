"""Puts a message into each place where an Apache broker can hold one, and expects `tidectl mirror status --drained` to name it.

The verdict is about the whole source, so each test has its own servers.
"""
import json
import time
import uuid
from concurrent.futures import ThreadPoolExecutor, wait

import pytest
from classic import wire
from harness.processes import describe
from harness.wait import wait_until
from mirrors import PROBLEM

pytestmark = pytest.mark.setup("test")
NEW, OLD = "5.5.1", pytest.param("4.9.3", marks=pytest.mark.slow)
POP, PREPARED, COMMIT = 200050, 4, 8
LEVELS = " ".join(["1s"] * 18 + ["1d", "1d"])
ROCKSDB = {"transRocksDBEnable": "true", "transWriteOriginTransHalfEnable": "false", "timerRocksDBEnable": "true",
           "timerStopEnqueue": "true"}


class Source:
    """Has the topic `orders`, which a mirror follows. Its second broker of version 5 keeps timers and transactions in RocksDB."""

    def __init__(self, apache, cluster, follow):
        self.apache, self.cluster, self.flags, self.ignored = apache, cluster, ["--from", apache.address()], []
        if apache.version == NEW:
            self.reconfigure("broker-b", ROCKSDB)
        apache.start()
        apache.create_topic("orders", 2)
        apache.send("orders", 40)
        apache.create_group("billing")
        apache.commit("billing", "orders", 3)
        self.expect("left topic orders", "positions group billing", "not_copied source")
        follow(*self.flags, "--topic", "orders")
        self.expect()

    def reconfigure(self, broker, settings):
        with open(self.apache.folder / f"conf/{broker}.conf", "a") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items())

    def reasons(self):
        done = self.cluster.attempt("mirror", "status", "--drained", *self.flags, *self.ignored, "-o", "json")
        assert done.stdout, describe(done)
        drained = json.loads(done.stdout)["drained"]
        reasons = {f"{reason['code']} {reason['subject']}" for reason in drained["reasons"] if not reason["ignored"]}
        assert (done.returncode, drained["isDrained"]) == ((PROBLEM, False) if reasons else (0, True)), describe(done)
        return reasons

    def expect(self, *expected, then_ignore=False):
        """Waits for exactly these reasons. If there are any, the source must not seem drained meanwhile."""
        def is_reached():
            reasons = self.reasons()
            assert reasons or not expected, "the source seems drained"
            return reasons == set(expected)

        wait_until(is_reached, self.reasons)
        self.ignored += [word for reason in expected if then_ignore for word in ("--ignore", reason)]

    def send(self, broker, flag=0, **properties):
        properties = {"UNIQ_KEY": uuid.uuid4().hex, "WAIT": "true", "PGROUP": "shop", **properties}
        return self.apache.call(broker, wire.SEND, b"body", producerGroup="shop", topic="orders", defaultTopic="TBW102", queueId=0,
                                defaultTopicQueueNums=4, sysFlag=flag, bornTimestamp=int(time.time() * 1000), flag=0, reconsumeTimes=0,
                                properties="".join(f"{name}\x01{value}\x02" for name, value in properties.items()))["extFields"]


@pytest.fixture
def source(version, new_apache, cluster, follow):
    return Source(new_apache(version, settings={"messageDelayLevel": LEVELS}), cluster, follow)


@pytest.mark.parametrize("version", [NEW])
def test_idle_producer(source):
    with source.apache.connect("broker-a") as connection:
        connection.call(wire.HEARTBEAT, json.dumps({"clientID": "host@1", "producerDataSet": [{"groupName": "shop"}]}).encode())
        source.expect("connected producer shop")
    source.expect()


@pytest.mark.parametrize("version", [OLD])
def test_unlisted_producer(source):
    """This version cannot list its producers, so one shows only by its messages."""
    def reasons_under_traffic():
        with ThreadPoolExecutor(1) as thread:
            checking = thread.submit(source.reasons)
            while wait([checking], 3).not_done:
                source.send("broker-a")
        # The check ends early if it happens to see a message that is not copied yet.
        return checking.result() != {"left topic orders"} and checking

    assert "still_written topic orders" in wait_until(reasons_under_traffic, "messages are left", 600).result()


@pytest.mark.parametrize("version", [NEW, OLD])
def test_long_id(source, cluster):
    """A message with an id of 300 bytes is copied and verified."""
    source.send("broker-a", UNIQ_KEY="K" * 300)
    source.expect()
    verify = cluster.query("mirror", "status", "--verify", "--topic", "orders", *source.flags)["verify"]
    assert verify["equal"] and verify["compared"] == 41


@pytest.mark.parametrize("version", [NEW])
def test_pop_retry(source, cluster):
    """A POP consumer's retry is left until the switch lets the mirror copy it."""
    source.apache.create_group("popping")
    source.apache.call("broker-a", POP, consumerGroup="popping", topic="orders", queueId=0, maxMsgNums=1, invisibleTime=5000,
                       pollTime=0, bornTime=int(time.time() * 1000), initMode=0, order="false")
    source.expect("left group popping")
    cluster.run("mirror", "switch", "orders", *source.flags)
    source.expect()


@pytest.mark.parametrize("version", [NEW])
def test_timers(source):
    """A timer counts in the wheel until it is due, and also in RocksDB and before it has reached the wheel."""
    source.send("broker-a", TIMER_DELAY_SEC=20)
    source.expect("waiting_delayed topic orders")
    source.expect()
    assert source.apache.offset(wire.MAX_OFFSET, "orders", ("broker-a", 0)) == 10 + 1, "the source seemed drained too early"
    source.send("broker-b", TIMER_DELAY_SEC=3600)
    source.expect("waiting_delayed timers at broker broker-b in topic orders", then_ignore=True)
    source.apache.configure("broker-a", timerStopEnqueue="true")
    source.send("broker-a", TIMER_DELAY_SEC=3)
    source.expect("waiting_delayed timer wheel")


@pytest.mark.parametrize("version", [NEW, OLD])
def test_transactions(source, version):
    """An open transaction counts. One in RocksDB cannot be checked soon after its commit."""
    if version == NEW:
        sent = source.send("broker-b", PREPARED, TRAN_MSG="true")
        source.expect("open_transactions broker broker-b")
        source.apache.call("broker-b", wire.END_TRANSACTION, producerGroup="shop", topic="orders", commitOrRollback=COMMIT,
                           tranStateTableOffset=sent["queueOffset"], commitLogOffset=int(sent["msgId"][16:], 16), msgId=sent["msgId"])
        source.expect("not_checked transactions at broker broker-b", then_ignore=True)
    source.send("broker-a", PREPARED, TRAN_MSG="true")
    source.expect("open_transactions source")


@pytest.mark.parametrize("version", [NEW, OLD])
def test_queues_without_mirror(source):
    """Messages count in a topic that is not mirrored, as dead letters of a deleted group, and in an added or removed queue."""
    apache = source.apache
    apache.create_topic("unselected", 1)
    source.expect()
    apache.send("unselected", 2)
    source.expect("left topic unselected", then_ignore=True)
    apache.create_topic("%DLQ%deleted", 1)
    apache.send("%DLQ%deleted", 2)
    source.expect("not_copied topic %DLQ%deleted", then_ignore=True)
    apache.create_topic("orders", 8, brokers=["broker-a"])
    apache.send("orders", 2, queues=[("broker-a", 6)])
    source.expect("not_copied topic orders")
    apache.create_topic("orders", 2)
    source.expect("removed_queues topic orders", then_ignore=True)
    source.expect()


@pytest.mark.parametrize("version", [NEW, OLD])
def test_delay_level(source):
    """A message at level 20 counts while its broker is away, and when that broker no longer has the level."""
    source.send("broker-b", DELAY=20)
    source.expect("waiting_delayed source")
    source.apache.stop("broker-b")
    wait_until(lambda: len(source.apache.queues("orders")) == 2, "the name server still knows the broker")
    assert "silent_brokers broker-b" in source.reasons()
    source.reconfigure("broker-b", {"messageDelayLevel": "1s 2s"})
    source.apache.start("broker-b")
    source.expect("waiting_delayed broker broker-b")
