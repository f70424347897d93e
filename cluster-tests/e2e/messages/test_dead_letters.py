"""`tidectl message dlq` lists dead letters, marks them as handled, and resends them."""
import pytest
from harness.wait import wait_until
from message_commands import create, restart_computes, send

pytestmark = [pytest.mark.short, pytest.mark.merge]
COUNT = 40


def dlq(cluster, verb, *words):
    return cluster.query("message", "dlq", verb, "worker", *words)


def counts(cluster):
    group = cluster.query("group", "show", "worker", "--lag")
    return group["deadLetters"], group["unhandledDeadLetters"]


def receive_all(cluster, group):
    return cluster.query("message", "receive", "jobs", "--group", group, "--count", COUNT, "--ack", "--wait", "60s", "--invisible", "10m")


@pytest.fixture
def letters(cluster):
    """The ids of the dead letters of the group `worker`, which has let the only delivery of each job expire."""
    def all_dead():
        cluster.attempt("message", "receive", "jobs", "--group", "worker", "--count", COUNT, "--invisible", "10s", "--wait", "1s")
        ids = [letter["messageId"] for letter in cluster.report("message", "dlq", "list", "worker", "--limit", 1000).get("messages", [])]
        return len(ids) == COUNT and ids

    cluster.run("group", "create", "worker", "--max-attempts", 1)
    cluster.run("message", "send", create(cluster, "jobs"), "job", "--key", "job", "--count", COUNT)
    return wait_until(all_dead, "the jobs do not become dead letters", 120)


def test_list_and_mark(cluster, letters):
    first, second, *_ = letters
    alive = send(cluster, "demo", "alive")
    cluster.expect(0, f"^{first} .* jobs +1 +false +job +job +false", "message", "dlq", "list", "worker")
    cluster.expect(4, "nobody", "message", "dlq", "list", "nobody")
    cluster.expect(4, f"no dead letter has the id {alive}", "message", "dlq", "handle", "worker", first, alive)
    cluster.expect(0, f"would mark {COUNT} dead", "message", "dlq", "handle", "worker", "--all", "--dry-run")
    assert dlq(cluster, "handle", first, "--id", second).items() >= {"handled": 2, "handledBefore": 0}.items()
    assert dlq(cluster, "handle", first).items() >= {"handled": 0, "handledBefore": 1}.items()
    cluster.expect(0, f"worker .*ids={first},{second}", "audit", "list")
    assert counts(cluster) == (COUNT, COUNT - 2)
    wait_until(lambda: [row["unhandledDeadLetters"] for row in cluster.query("group", "list") if row["group"] == "worker"] == [COUNT - 2],
               lambda: cluster.query("group", "list"), 60)
    unhandled = dlq(cluster, "list", "--unhandled", "--limit", 1000)["messages"]
    assert len(unhandled) == COUNT - 2
    page = dlq(cluster, "list", "--unhandled", "--newest", "--limit", 1)
    assert [letter["stored"] for letter in page["messages"]] == [unhandled[-1]["stored"]] and page["older"]


def test_each_is_resent_once_and_to_its_group_alone(cluster, letters):
    first, second, *_ = letters
    alive = send(cluster, "demo", "alive")
    receive_all(cluster, "other")
    cluster.expect(4, f"no dead letter has the id {alive}", "message", "dlq", "resend", "worker", first, alive)
    cluster.expect(0, f"would resend {COUNT} dead", "message", "dlq", "resend", "worker", "--all", "--dry-run")
    dlq(cluster, "handle", first, second)
    assert dlq(cluster, "resend", first)["resent"] == 1
    cluster.expect(0, f"resend .*worker .*ids={first}", "audit", "list")
    assert dlq(cluster, "resend", "--all").items() >= {"resent": COUNT - 2, "resentBefore": 1, "handledBefore": 1}.items()
    restart_computes(cluster)
    assert counts(cluster) == (COUNT, 0)
    assert dlq(cluster, "resend", "--all", "--include-handled")["resent"] == 1
    assert dlq(cluster, "resend", "--all").items() >= {"resent": 0, "resentBefore": COUNT}.items()

    assert [topic["lag"] for topic in cluster.query("group", "show", "worker")["topics"] if topic["topic"] == "jobs"] == [COUNT]
    assert [topic["lag"] for topic in cluster.query("group", "show", "other")["topics"]] == [0]
    again = receive_all(cluster, "worker")
    assert len({message["messageId"] for message in again["messages"] if message["attempt"] == 1}) == again["acked"] == COUNT
    cluster.expect(4, "0 of 1 messages arrived", "message", "receive", "jobs", "--group", "other", "--wait", "300ms")
    story = cluster.query("message", "story", first)
    assert [event["event"] for event in story["events"] if event["group"] == "worker"] == [
        "delivered", "dead-lettered", "resent", "delivered", "acknowledged"]
    assert [group["state"] for group in story["groups"] if group["group"] == "worker"] == ["acknowledged"]
    assert [topic["lag"] for topic in cluster.query("group", "reset", "worker", "--to", "earliest", "--topic", "jobs")["topics"]] == [COUNT]


def test_those_of_a_deleted_topic_are_not_resent(cluster, letters):
    cluster.run("topic", "delete", "jobs", "--yes")
    create(cluster, "jobs")
    cluster.expect(4, f"{len(letters)} belong to a deleted topic", "message", "dlq", "resend", "worker", "--all")
    assert dlq(cluster, "handle", "--all", "--skip-deleted")["handled"] == 0
    assert dlq(cluster, "handle", "--all")["handled"] == COUNT
    assert dlq(cluster, "resend", "--all").items() >= {"topicDeleted": 0, "handledBefore": COUNT}.items()
