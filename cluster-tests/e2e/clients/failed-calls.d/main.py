"""The cases of cluster-tests/e2e/clients/failed-calls. A listener fails as often as the first digit of a message's body says."""
import json
import os
import threading
import time

from application.agent import Agent
from classic import wire
from classic.case import Case, expect
from classic.script import Run, run_script
from harness.wait import WAIT_SECONDS, wait_until

PYTHON_THREADS = 20  # A push consumer has this many threads for all its topics.
GO_DIAL_SECONDS = 5


class Application:
    """A process with a gRPC client."""

    def __init__(self, case: Case, language: str, keys: tuple[str, str] | None = None) -> None:
        self.bodies: list[str] = []  # of all calls of its listeners
        folder = case.run.folder / f"{case.name}-{language}-{next(case.numbers)}"
        self.agent = Agent(language, folder, case.cluster.address(), keys or case.cluster.keys, self.hear)
        case.run.agents.append(self.agent)

    def hear(self, _event: str, _group: str, message: str, _result: str) -> None:
        self.bodies.append(message.split(",")[0])

    def do(self, *words: object) -> list[str]:
        """Runs a command that must succeed. A client that hangs is killed."""
        watchdog = threading.Timer(WAIT_SECONDS, self.agent.kill)
        watchdog.start()
        try:
            answer = self.agent.ask(*words)
        finally:
            watchdog.cancel()
        assert answer.ok, f"{words}: {' '.join(answer.words)}"
        return list(answer.words)

    def wait_for(self, body: str, count: int = 1) -> None:
        wait_until(lambda: self.bodies.count(body) >= count, lambda: f"{body} is missing in {self.bodies}")


def dead_letters(case: Case, group: str) -> int:
    return len(case.cluster.run("message", "tail", f"%DLQ%{group}", "--from", "earliest", "--wait", "500ms", "-o", "json").splitlines())


def go_dead_letter(case: Case) -> None:
    """an ordered message that a Go consumer fails during an outage becomes a dead letter"""
    case.create_topic("--type", "fifo")
    case.cluster.run("group", "create", case.name, "--order", "fifo", "--retry", "fixed:2s", "--max-attempts", 2)
    go = Application(case, "go")
    go.do("producer", case.name)
    for body in ("9-poison", "0-next"):
        go.do("send", case.name, body, "key", 0)
    go.do("push", case.name, case.name)
    go.wait_for("9-poison")
    case.cluster.run("dev", "kill", "compute-1")
    time.sleep(2 + GO_DIAL_SECONDS)  # The outage outlasts a local retry and the call that follows it.
    case.cluster.run("dev", "start", "compute-1")
    go.wait_for("0-next")
    assert go.bodies == ["9-poison", "9-poison", "0-next"], go.bodies
    assert dead_letters(case, case.name) == 1, "the message is lost"


def go_late_ack(case: Case) -> None:
    """a Go application learns that its acknowledgement came too late"""
    case.create_topic()
    case.cluster.run("group", "create", case.name)
    case.cluster.run("message", "send", case.name, "0-late")
    go = Application(case, "go")
    go.do("simple", case.name, case.name)
    receipts: list[str] = []

    def receive() -> bool:
        messages = go.do("receive", case.name, case.name, 1, 60000)
        receipts.extend(message.split(",")[2] for message in messages)
        return bool(messages)

    wait_until(receive, "the first delivery")
    go.do("hide", case.name, receipts[0], 1)
    wait_until(receive, "the second delivery")
    late = go.agent.ask("ack", case.name, receipts[0])
    assert not late.ok and "40013:" in late.words, late
    go.do("ack", case.name, receipts[1])


def python_denied_topic(case: Case) -> None:
    """a busy Python consumer loses its right to one topic, and continues with the other"""
    denied = f"{case.name}-denied"
    case.create_topic()
    case.create_topic(name=denied)
    case.cluster.run("group", "create", case.name)
    case.cluster.run("message", "send", denied, "0-held", "--count", PYTHON_THREADS)
    python = Application(case, "python", case.cluster.add_user(case.name))
    python.do("push", case.name, denied, case.name)
    python.wait_for("0-held", PYTHON_THREADS)
    case.cluster.run("acl", "grant", case.name, "--topic", denied, "--actions", "sub", "--deny")
    python.do("release")
    case.cluster.run("message", "send", case.name, "0-other")
    python.wait_for("0-other")
    allowed = Application(case, "go")
    allowed.do("push", case.name, denied)
    allowed.wait_for("0-held", PYTHON_THREADS)


def consume_beside(case: Case, subscription: str) -> None:
    case.create_topic()
    case.cluster.run("group", "create", case.name)
    case.cluster.run("message", "send", case.name, "0-other")
    node = Application(case, "node")
    node.do("push", case.name, case.name, subscription)
    node.wait_for("0-other")


def node_missing_topic(case: Case) -> None:
    """a Node.js consumer starts although its second topic is missing"""
    consume_beside(case, "missing")


def node_invalid_filter(case: Case) -> None:
    """an invalid filter does not stop a consumer's other topic"""
    case.create_topic(name="filtered")
    consume_beside(case, "filtered=||")


def limits_on_sending(case: Case) -> None:
    """gRPC and POP consumers acknowledge, fail messages and make dead letters at the storage limit and under a send quota"""
    cluster, groups = case.cluster, {"concurrent": "go", "fifo": "node"}
    case.create_topic()
    case.create_topic(name="bulk")
    for order in groups:
        cluster.run("group", "create", order, "--order", order, "--retry", "fixed:1s", "--max-attempts", 2)
    cluster.run("group", "create", case.name, "--max-attempts", 1)  # A second attempt with POP would add 30 s.
    with cluster.connect() as connection:
        mode = {"topic": case.name, "consumerGroup": case.name, "mode": "POP", "popShareQueueNum": 0}
        assert connection.call(wire.SET_REQUEST_MODE, json.dumps(mode).encode())["code"] == 0
    producer = case.producer()
    job = producer.send(case.drafts(1, body=b"1-job"))
    for number in range(4):
        producer.send(case.drafts(1, {"failures": "9"}, body=f"9-poison{number}".encode()))
    cluster.run("topic", "update", case.name, "--max-send-tps", 1)
    cluster.run("instance", "update", "default", "--max-storage", "1MiB")

    def is_full() -> bool:
        return "storage limit" in producer.try_send(case.drafts(1, topic="bulk", body=os.urandom(300000)))[0].get("error", "")

    wait_until(is_full, "the instance does not reach its storage limit")
    pop = case.consumer(settings={"ClientRebalance": "false", "ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"})
    applications = {group: Application(case, language) for group, language in groups.items()}
    for group, application in applications.items():
        application.do("push", group, case.name)
    for application in applications.values():
        application.wait_for("1-job", 2)
    expect(job, pop)
    for group in (*groups, case.name):
        case.wait_for_commits(group)
        assert dead_letters(case, group) == 4, group
    assert is_full()


def main(run: Run) -> None:
    killed, full, calm = clusters = [run.new_cluster() for _ in range(3)]
    agent = run.new_agent(run.clients[0])
    for cluster in clusters:
        cluster.start({})
    run.check_all([(limits_on_sending, full, agent), (go_dead_letter, killed, agent),
                   *((case, calm, agent) for case in (python_denied_topic, node_missing_topic, node_invalid_filter, go_late_ack))])


run_script(main)
