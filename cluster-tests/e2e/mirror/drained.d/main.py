"""The steps of cluster-tests/e2e/mirror/drained. A reason that does not end is ignored in the later steps."""
import json
import subprocess
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from check import check
from classic import wire
from classic.mirror import Mirror
from classic.script import run_script
from harness.cluster import TIDECTL
from harness.wait import wait_until

POP, PREPARED, COMMIT, PROBLEM = 200050, 4, 8, 9
LEVELS = ["1s"] * 18 + ["1d", "1d"]
ROCKSDB = {"transRocksDBEnable": "true", "transWriteOriginTransHalfEnable": "false", "timerRocksDBEnable": "true",
           "timerStopEnqueue": "true"}


class Steps:
    def __init__(self, run):
        self.apache, self.cluster, self.ignored = run.new_apache(settings={"messageDelayLevel": " ".join(LEVELS)}), run.new_cluster(), []
        self.is_5 = self.apache.version[0] == "5"
        if self.is_5:
            self.reconfigure("broker-b", ROCKSDB)
        self.apache.launch()
        self.cluster.start({})
        self.apache.wait_until_ready()
        self.apache.create_topic("orders", 2)
        self.apache.send("orders", 40)
        self.apache.create_group("billing")
        self.apache.commit("billing", "orders", 3)
        self.source = ["--from", self.apache.address()]
        self.expect("before the copy", "left topic orders", "positions group billing", "not_copied source")
        self.mirror = Mirror(run, [TIDECTL, "mirror", "run", *self.source, "--topic", "orders"], self.cluster.environment())
        self.expect("after the copy")

    def reconfigure(self, broker, settings):
        with open(self.apache.folder / f"conf/{broker}.conf", "a") as file:
            file.writelines(f"{name}={value}\n" for name, value in settings.items())

    def reasons(self):
        ignoring = [word for pattern in self.ignored for word in ("--ignore", pattern)]
        done = subprocess.run([TIDECTL, "mirror", "status", "--drained", *self.source, *ignoring, "-o", "json"], check=False,
                              env=self.cluster.environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180)
        drained = json.loads(done.stdout)["drained"]
        self.last = {f"{reason['code']} {reason['subject']}": reason["text"] for reason in drained["reasons"] if not reason["ignored"]}
        assert (done.returncode, drained["isDrained"]) == ((PROBLEM, False) if self.last else (0, True)), done
        return set(self.last)

    def expect(self, when, *reasons, stays=False):
        """Waits for exactly these reasons. If there are any, the source must not seem drained meanwhile."""
        def is_reached():
            assert self.reasons() or not reasons, f"{when}, the source seems drained"
            return set(self.last) == set(reasons)

        wait_until(is_reached, lambda: f"{when}: {self.last}")
        check(True, f"{when}: {', '.join(reasons) or 'drained'}")
        self.ignored += reasons if stays else ()

    def send(self, broker, flag=0, **properties):
        properties = {"UNIQ_KEY": uuid.uuid4().hex, "WAIT": "true", "PGROUP": "shop", **properties}
        return self.apache.call(broker, wire.SEND, b"body", producerGroup="shop", topic="orders", defaultTopic="TBW102", queueId=0,
                                defaultTopicQueueNums=4, sysFlag=flag, bornTimestamp=int(time.time() * 1000), flag=0, reconsumeTimes=0,
                                properties="".join(f"{name}\x01{value}\x02" for name, value in properties.items()))["extFields"]

    def producers(self):
        if self.apache.version == "4.9.3":
            with ThreadPoolExecutor(1) as thread:
                while True:  # The check ends early if it happens to see a message that is not copied yet.
                    checking = thread.submit(self.reasons)
                    while not checking.done():
                        time.sleep(3)
                        self.send("broker-a")
                    if checking.result() != {"left topic orders"}:
                        break
            check("still_written topic orders" in checking.result(), "a producer that is not listed shows by its messages", self.last)
            return
        with self.apache.connect("broker-a") as connection:
            connection.call(wire.HEARTBEAT, json.dumps({"clientID": "host@1", "producerDataSet": [{"groupName": "shop"}]}).encode())
            self.expect("with an idle producer", "connected producer shop")

    def long_key(self):
        self.send("broker-a", UNIQ_KEY="K" * 300)
        self.expect("after a message with an id of 300 bytes")
        verify = self.cluster.query("mirror", "status", "--verify", "--topic", "orders", *self.source)["verify"]
        check(verify["equal"] and verify["compared"] > 40, "that message is copied and verified", verify)

    def pop(self):
        self.apache.create_group("popping")
        self.apache.call("broker-a", POP, consumerGroup="popping", topic="orders", queueId=0, maxMsgNums=1, invisibleTime=5000,
                         pollTime=0, bornTime=int(time.time() * 1000), initMode=0, order="false")
        self.expect("when a POP consumer's retry is due", "left group popping")
        self.cluster.run("mirror", "switch", "orders", *self.source)
        self.expect("when it is copied")

    def timers(self):
        before = self.apache.offset(wire.MAX_OFFSET, "orders", ("broker-a", 0))
        self.send("broker-a", TIMER_DELAY_SEC=20)
        self.expect("with a timer", "waiting_delayed topic orders")
        self.expect("when it was due")
        assert self.apache.offset(wire.MAX_OFFSET, "orders", ("broker-a", 0)) == before + 1, "the source seemed drained too early"
        self.send("broker-b", TIMER_DELAY_SEC=3600)
        self.expect("with a timer in RocksDB", "waiting_delayed timers at broker broker-b in topic orders", stays=True)
        self.apache.configure("broker-a", timerStopEnqueue="true")
        self.send("broker-a", TIMER_DELAY_SEC=3)
        self.expect("with a timer that has not reached the wheel", "waiting_delayed timer wheel", stays=True)

    def transactions(self):
        if self.is_5:
            sent = self.send("broker-b", PREPARED, TRAN_MSG="true")
            self.expect("with an open transaction in RocksDB", "open_transactions broker broker-b")
            self.apache.call("broker-b", wire.END_TRANSACTION, producerGroup="shop", topic="orders", commitOrRollback=COMMIT,
                             tranStateTableOffset=sent["queueOffset"], commitLogOffset=int(sent["msgId"][16:], 16), msgId=sent["msgId"])
            self.expect("soon after its commit", "not_checked transactions at broker broker-b", stays=True)
        self.send("broker-a", PREPARED, TRAN_MSG="true")
        self.expect("with an open transaction", "open_transactions source", stays=True)

    def queues(self):
        self.apache.create_topic("unselected", 1)
        self.expect("with an empty topic that is not mirrored")
        self.apache.send("unselected", 2)
        self.expect("with its messages", "left topic unselected", stays=True)
        self.apache.create_topic("%DLQ%deleted", 1)
        self.apache.send("%DLQ%deleted", 2)
        self.expect("with the dead letters of a deleted group", "not_copied topic %DLQ%deleted", stays=True)
        self.apache.create_topic("orders", 8, brokers=["broker-a"])
        self.apache.send("orders", 2, queues=[("broker-a", 6)])
        self.expect("with messages in an added queue", "not_copied topic orders")
        self.apache.create_topic("orders", 2)
        self.expect("when that queue is removed again", "removed_queues topic orders", stays=True)

    def levels(self):
        self.send("broker-b", DELAY=20)
        self.expect("with a message at level 20", "waiting_delayed source")
        self.apache.stop("broker-b")
        wait_until(lambda: len(self.apache.queues("orders")) == 2, "the name server forgets the broker")
        check("silent_brokers broker-b" in self.reasons(), "a broker that the name server has forgotten is named", self.last)
        self.reconfigure("broker-b", {"messageDelayLevel": "1s 2s"})
        self.apache.start("broker-b")
        self.expect("when the broker no longer has that level", "waiting_delayed broker broker-b")


def main(run):
    steps = Steps(run)
    for step in (steps.producers, steps.long_key, *((steps.pop, steps.timers) if steps.is_5 else ()), steps.transactions, steps.queues,
                 steps.levels):
        step()


run_script(main)
