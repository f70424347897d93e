"""Short forms of the tidectl commands that several tests of messages use."""
import base64
import json
import re

from harness.processes import describe

AS_OPERATOR = ("--instance", "default")


def hide_client_keys(cluster):
    """Afterwards a command has only the operator's certificate, unless it names hidden.json."""
    (cluster.folder / "client.json").rename(cluster.folder / "hidden.json")
    return cluster


def client_of(cluster, node):
    """Returns a file for --client, with which tidectl connects to that compute node."""
    path = cluster.folder / f"client-{node}.json"
    path.write_text(json.dumps(json.loads((cluster.folder / "client.json").read_text()) | {"endpoint": cluster.address(node)}))
    return path


def restart_computes(cluster):
    """All compute nodes are down at the same time, so that they must recover from the logs."""
    for action in (cluster.kill_node, cluster.start_node):
        for node in cluster.names("compute"):
            action(node)


def refused(cluster, status, pattern, *words, **options):
    """Runs `tidectl message WORDS`, which must give its reason on standard error."""
    done = cluster.attempt("message", *words, **options)
    assert done.returncode == status and re.search(pattern, done.stderr), f"expected {status} and {pattern!r}, but {describe(done)}"


def create(cluster, topic, *flags):
    cluster.run("topic", "create", topic, *flags)
    return topic


def send(cluster, topic, *words, **options):
    """Sends as an operator, and returns the message's id."""
    return cluster.query("message", "send", topic, *words, *AS_OPERATOR, **options)["receipts"][0]["messageId"]


def shown(cluster, message_id, *flags):
    return cluster.query("message", "show", message_id, *flags)["messages"][0]


def audited(cluster, command):
    return [record for record in cluster.query("audit", "list") if record["command"] == command]


def b64(content):
    return base64.b64encode(content).decode()


def lines_of(messages):
    return "".join(json.dumps(message) + "\n" for message in messages)


def import_into(cluster, topic, messages):
    cluster.run("message", "import", topic, input=lines_of(messages))


def exported(cluster, topic, *flags):
    return [json.loads(line) for line in cluster.run("message", "export", topic, *flags, text=False).splitlines()]
