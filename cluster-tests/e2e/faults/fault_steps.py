"""Steps that the tests of this folder share."""
import json

from harness.wait import wait_until

SHORT_TRY = ("--timeout", "10s")  # for a command that is repeated, so that one attempt cannot use up the whole wait


def start(new_cluster, *flags, settings=None):
    return new_cluster().start(settings or {}, *flags)


def retry(cluster, *words):
    """Repeats a command until it succeeds, because it may meet an election or a node that is not yet seen as lost."""
    return json.loads(cluster.expect_soon(0, "", *words, "-o", "json", *SHORT_TRY) or "{}")


def send(cluster, count, *body):
    """Returns the ids of the messages."""
    return [receipt["messageId"] for receipt in cluster.query("message", "send", "demo", *body, "--count", count)["receipts"]]


def receive(cluster, count, wait="20s"):
    """Receives and acknowledges at most `count` messages, and returns their sorted ids."""
    done = cluster.attempt("message", "receive", "demo", "--group", "demo-group", "--count", count, "--wait", wait, "--ack", "-o", "json")
    assert done.returncode in (0, 4), done.stderr  # 4 means that fewer have arrived.
    answer = json.loads(done.stdout)
    assert answer["acked"] == answer["received"]
    return sorted(message["messageId"] for message in answer["messages"])


def compute_logs(cluster):
    return "".join(map(cluster.log, cluster.names("compute")))


def await_lost(cluster, node):
    wait_until(lambda: (node, "lost") in [(row["node"], row["state"]) for row in retry(cluster, "storage", "list")], f"{node} is not lost")


def processes_of(cluster):
    """Returns the nodes as the supervisor sees them."""
    return {node["name"]: node for node in cluster.report("dev", "status")["nodes"]}
