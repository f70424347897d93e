"""The steps of cluster-tests/e2e/mirror/commands. They build on each other, with one source and one target."""
import json
import subprocess
import time

from check import check
from classic import wire
from classic.apache import CREATE_TOPIC, parse
from classic.mirror import Mirror
from classic.script import run_script
from harness.cluster import TIDECTL
from harness.wait import wait_until

ALL_TOPICS, LOCK, ALL_OFFSETS, ALL_GROUPS, POP = 21, 41, 43, 201, 200050
UNREACHABLE, CONFLICT = 3, 5
LEVELS = "1s,2m,1d"
RETENTION_SECONDS = 60  # An instance cannot have less.


class Steps:
    def __init__(self, run):
        self.run, self.apache, self.cluster = run, run.new_apache(), run.new_cluster()
        self.apache.start()
        self.cluster.start({})
        for topic in ("orders", "logs"):
            self.apache.create_topic(topic, 2)
            self.apache.send(topic, 400)
        self.sent_at = time.monotonic()
        self.apache.create_group("billing")
        self.apache.commit("billing", "orders", 30)
        self.apache.create_topic("%DLQ%billing", 1)
        self.apache.send("%DLQ%billing", 6)

    def mirror(self, *words):
        """Returns the exit code, and the JSON with its topics and groups by name."""
        done = subprocess.run([TIDECTL, "mirror", *words, "--from", self.apache.address(), "-o", "json"], env=self.cluster.environment(),
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=180, check=False)
        assert done.stdout, f"mirror {words[0]} ended with {done.returncode}: {done.stderr}"
        answer = json.loads(done.stdout)
        for kind in ("topic", "group"):
            answer[kind] = {row[kind]: row for row in answer.get(kind + "s", [])}
        return done.returncode, answer

    def reasons(self, topic):
        code, answer = self.mirror("switch", topic, "--dry-run")
        reasons = {reason["code"] for reason in answer["topic"][topic]["reasons"]}
        assert code == (CONFLICT if reasons else 0), answer
        return reasons

    def source_state(self):
        tables = ((ALL_TOPICS, "topicConfigTable"), (ALL_GROUPS, "subscriptionGroupTable"), (ALL_OFFSETS, "offsetTable"))
        return ([parse(self.apache.call(broker, code)["body"])[table] for broker in self.apache.brokers for code, table in tables],
                [self.apache.offset(wire.MAX_OFFSET, topic, queue) for topic in ("orders", "logs") for queue in self.apache.queues(topic)])

    def target_state(self):
        return self.cluster.run("export"), self.cluster.run("audit", "list")

    def copy(self):
        source, target = self.source_state(), self.target_state()
        code, plan = self.mirror("plan")
        billing = plan["group"]["billing"]
        check((code, plan["messages"], billing["lag"], billing["deadLetters"]) == (0, 806, 280, 6),
              "the plan counts messages, lag and dead letters", plan)
        check((self.source_state(), self.target_state()) == (source, target), "the plan changes nothing on either side")
        self.mirror("run", "--until-caught-up")
        code, status = self.mirror("status", "--verify")
        check((code, status["verify"]["equal"], status["verify"]["compared"]) == (0, True, 806),
              "messages and dead letters are verified", status)
        check(not self.reasons("orders") and self.source_state() == source, "the copy and its checks change nothing at the source")

    def consumers(self):
        with self.apache.connect("broker-b") as connection:
            connection.call(wire.HEARTBEAT, wire.heartbeat("host@1", "billing", "orders"))
            clients = [(client["kind"], client["group"], client["clientId"]) for client in self.mirror("plan")[1]["clients"]]
            check(("consumer", "billing", "host@1") in clients, "the plan lists a consumer", clients)
            reasons = self.reasons("orders"), self.reasons("logs")
            check(reasons == ({"group_at_source"}, set()), "it prevents the switch of its own topic only", reasons)
        wait_until(lambda: self.mirror("status")[1]["group"]["billing"]["state"] == "ready", "the group leaves the source")

    def positions(self):
        self.apache.send("orders", 8)
        self.apache.commit("billing", "orders", 101)
        reasons = self.reasons("orders")
        check("group_ahead" in reasons, "a group that is ahead of the copy prevents the switch", reasons)
        self.apache.commit("billing", "orders", 60)
        self.mirror("run", "--until-caught-up")

    def order(self):
        self.apache.send("orders", 4)
        with self.cluster.connect() as connection:
            connection.call(wire.HEARTBEAT, wire.heartbeat("host@2", "billing", "orders"))
            queues = [{"topic": "orders", "brokerName": "default", "queueId": 0}]
            lock = json.dumps({"consumerGroup": "billing", "clientId": "host@2", "mqSet": queues}).encode()
            assert json.loads(connection.call(LOCK, lock)["body"])["lockOKMQSet"]
            switch = subprocess.Popen([TIDECTL, "mirror", "switch", "orders", "--from", self.apache.address()],
                                      env=self.cluster.environment(), stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
            while switch.poll() is None:
                self.apache.send("orders", 1)
                connection.call(LOCK, lock)
                time.sleep(0.1)
            said = switch.communicate()[1]
        check(switch.returncode == CONFLICT and "producers still send" in said, "an orderly consumer makes its topic an ordered one", said)
        self.mirror("run", "--until-caught-up")

    def order_by_key(self):
        self.apache.create_topic("steps", 2)
        self.cluster.run("group", "create", "packing", "--order", "fifo")
        self.apache.create_group("packing")
        self.apache.send("steps", 8)
        self.apache.commit("packing", "steps", 1)
        self.mirror("run", "--until-caught-up")
        reasons = [self.reasons("steps")]
        self.apache.commit("packing", "steps", 2)
        reasons.append(self.reasons("steps"))
        for position in ("earliest", "latest"):
            self.cluster.run("group", "reset", "packing", "--topic", "steps", "--to", position, "--yes")
            reasons.append(self.reasons("steps"))
        check(reasons == [{"ordered_unconsumed"}, set()] * 2, "an ordered topic is switched only when its groups have finished it", reasons)

    def fewer_write_queues(self):
        self.apache.create_topic("shrunk", 2)
        self.apache.send("shrunk", 8)
        self.apache.call("broker-a", CREATE_TOPIC, topic="shrunk", defaultTopic="TBW102", readQueueNums=2, writeQueueNums=1, perm=6,
                         topicFilterType="SINGLE_TAG", topicSysFlag=0, order="false")
        code, answer = self.mirror("run", "--until-caught-up", "--topic", "shrunk")
        check((code, answer["copied"]) == (0, 8), "a queue that is only read is copied too", answer)

    def settings(self):
        def here():
            instance = self.cluster.query("instance", "show", "default")
            return instance["delayLevels"], instance["maxPullMessages"], self.cluster.query("group", "show", "billing")["paused"]

        def notes():
            return {note["code"] for note in self.mirror("plan")[1]["notes"]}

        self.cluster.run("instance", "update", "default", "--delay-levels", "2s,3s", "--max-pull-messages", 50)
        own = here()
        self.mirror("run", "--until-caught-up")
        check(here() == own and "setting_kept" in notes(), "the source's defaults leave the instance's own settings alone", here())
        tuning = {"messageDelayLevel": "1s 120s 1d", "maxTransferCountOnMessageInMemory": 5000}
        self.apache.configure("broker-a", **tuning, autoCreateTopicEnable="true", traceTopicEnable="true")
        check(notes() >= {"delay_levels", "pull_limit", "auto_create_topics", "trace_topic"}, "the plan names what it cannot copy", notes())
        follower = Mirror(self.run, [TIDECTL, "mirror", "run", "--from", self.apache.address()], self.cluster.environment())
        wait_until(lambda: here() == (own[0], 1024, False), here)
        self.apache.configure("broker-b", **tuning)
        self.apache.create_group("billing", consumeEnable=False)
        wait_until(lambda: here() == (LEVELS, 1024, True), here)
        self.apache.create_group("billing")
        wait_until(lambda: here() == (LEVELS, 1024, False), here)
        check(follower.stop() == 0, "a running mirror follows the source's settings", follower.said())

    def pop_retries(self):
        if self.apache.version.startswith("4"):  # That version has no POP consumers.
            return
        self.apache.create_group("popping")
        self.apache.call("broker-a", POP, consumerGroup="popping", topic="shrunk", queueId=0, maxMsgNums=1, invisibleTime=600000,
                         pollTime=0, bornTime=int(time.time() * 1000), initMode=0, order="false")
        wait_until(lambda: ("waiting_delayed", "POP and gRPC consumers") in
                   [(note["code"], note["subject"]) for note in self.mirror("plan")[1]["notes"]], "the plan counts a received message")

    def final_positions(self):
        self.apache.create_group("archive")
        self.apache.commit("archive", "logs", 77)
        code, _ = self.mirror("switch", "logs")
        queues = self.cluster.query("group", "show", "archive")["topics"][0]["queues"]
        check(code == 0 and [queue["consumed"] for queue in queues] == [77] * 4, "the switch copies the last positions itself", queues)

    def paused_retries(self):
        self.apache.create_group("resting")
        self.apache.commit("resting", "logs", 5)
        self.apache.create_topic("%RETRY%resting", 1)
        for broker in self.apache.brokers * 2:
            self.apache.call(broker, wire.SEND, b"again", producerGroup="shop", topic="%RETRY%resting", defaultTopic="TBW102", queueId=0,
                             defaultTopicQueueNums=4, sysFlag=0, bornTimestamp=1, flag=0, properties="RETRY_TOPIC\x01logs\x02")
        self.apache.create_group("resting", consumeEnable=False)
        self.mirror("run", "--until-caught-up")
        group, here = self.mirror("status")[1]["group"]["resting"], self.cluster.query("group", "show", "resting")
        check((here["paused"], group["state"], group["retries"]["copied"]) == (True, "ready", 4),
              "the positions and retries of a paused group are copied", (group, here))

    def retention(self):
        self.cluster.run("instance", "create", "brief", "--replicas", 1, "--retention", f"{RETENTION_SECONDS}s")
        time.sleep(max(0.0, self.sent_at + RETENTION_SECONDS + 1 - time.monotonic()))
        codes = [[note["code"] for note in self.mirror("plan", "--instance", name)[1]["notes"]] for name in ("brief", "default")]
        check("retention" in codes[0] and "retention" not in codes[1], "the plan warns of a retention that is too short", codes)

    def lost_broker(self):
        self.apache.kill("broker-b")
        reasons = self.reasons("orders")
        check(bool(reasons & {"mirror_stuck", "broker_silent"}), "a lost broker prevents the switch", reasons)
        code, status = self.mirror("status", "--verify")
        verified = {topic["topic"]: topic for topic in status["verify"]["topics"]}
        results = [queue["result"] for queue in verified["orders"]["queues"]]
        check((code, results) == (UNREACHABLE, ["equal"] * 2 + ["incomplete"] * 2), "its queues are not called equal", verified["orders"])
        self.apache.kill("broker-a", "namesrv")
        code, status = self.mirror("status")
        check(code == UNREACHABLE and status["topic"]["orders"]["copied"] > 400, "without it, the target's counts are shown", status)
        code, answer = self.mirror("switch", "orders", "--source-gone")
        queues = [(queue["sourceQueue"], queue["lastOffset"]) for queue in answer["topic"]["orders"]["queues"]]
        check(code == 0 and queues[1:] == [("broker-a/1", 102), ("broker-b/0", 102), ("broker-b/1", 102)],
              "--source-gone names each queue of the source with its last offset", queues)


def main(run):
    steps = Steps(run)
    for step in (steps.copy, steps.consumers, steps.positions, steps.order, steps.order_by_key, steps.fewer_write_queues,
                 steps.settings, steps.pop_retries, steps.final_positions, steps.paused_retries, steps.retention,
                 steps.lost_broker):
        step()


run_script(main)
