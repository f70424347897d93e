"""The instance `shop`, which the backups in backups/ hold, and which the tests of a restore compare with its list."""
import tarfile

from harness.wait import wait_until

from upgrade import fixture

SETTINGS = {"compute.segment-bytes": "1MiB", "compute.checkpoint-bytes": "128KiB", "meta.growth-wait": "100ms"}
HERE = ("--instance", "shop")
IN_FLIGHT = ("--invisible", "10s")


def passphrase(cluster):
    """Returns the flag with the passphrase of all these backups."""
    path = cluster.folder.parent / "passphrase"
    if not path.exists():  # Another command may be reading it.
        path.write_text("for the tests alone\n")
    return "--passphrase-file", path


def create(cluster):
    """Creates the instance, with a message that will become a dead letter. Returns a user."""
    cluster.run("instance", "create", "shop", "--shards", 2, "--mode", "reserved", "--reserved", 2000)
    cluster.run("topic", "create", "orders", "--queues", 2, *HERE)
    user = {"instance": "shop", "user": "shopapp", "secret": cluster.query("user", "create", "shopapp", *HERE)["secretKey"]}
    client = cluster.client(**user)
    cluster.run("user", "create", "shopdeploy", "--admin", *HERE)
    cluster.run("group", "create", "billing", *HERE)
    cluster.run("group", "create", "strict", "--max-attempts", 1, *HERE)
    cluster.run("topic", "create", "withdrawn", *HERE)  # It has the highest id, and the logs keep its records.
    cluster.run("message", "send", "withdrawn", "--count", 8, "--client", client)
    cluster.run("topic", "delete", "withdrawn", "--yes", *HERE)
    for group in ("billing", "strict"):
        cluster.receive(client, "orders", group, 1, "--wait", "100ms")
    cluster.run("message", "send", "orders", "--count", 30, "--size", 300, "--tag", "new", "--client", client)
    cluster.receive(client, "orders", "strict", 29, "--ack")
    cluster.receive(client, "orders", "strict", 1, *IN_FLIGHT)
    return user


def use(cluster, user):
    """Leaves one group halfway, with messages in flight, and one with a dead letter. Returns the list for fixture.Checks."""
    client = cluster.client(**user)
    wait_until(lambda: cluster.receive(client, "orders", "strict", 1, "--wait", "300ms")
               or cluster.run("message", "tail", "%DLQ%strict", "--client", client, "--from", "earliest", "--wait", "100ms"),
               "there is no dead letter")
    done = {message["messageId"] for message in cluster.receive(client, "orders", "billing", 10, "--ack")}
    held = {message["messageId"] for message in cluster.receive(client, "orders", "billing", 3, *IN_FLIGHT)}
    messages = {topic: [fixture.summary(message) for message in cluster.tail(client, topic, least)]
                for topic, least in (("orders", 30), ("%DLQ%strict", 1))}
    pending = {one["messageId"]: 1 + (one["messageId"] in held) for one in messages["orders"] if one["messageId"] not in done}
    fixture.assert_kept([3, 20, 1], [len(held), len(pending), len(messages["%DLQ%strict"])])
    settings = {f"{noun} list --instance shop": cluster.query(noun, "list", *HERE, "--settings") for noun in ("topic", "group")}
    settings["user list --instance shop"] = [{"accessKey": "shopapp", "admin": False}, {"accessKey": "shopdeploy", "admin": True}]
    cluster.run("instance", "update", "shop", "--broker-name", "broker-a", "--auto-create-topics", "true", "--spare-broker", "true")
    settings["instance show shop"] = {"brokerName": "broker-a", "autoCreateTopics": True, "spareBroker": True}
    shown = cluster.query("instance", "capacity", "shop")
    settings["instance capacity shop"] = {name: shown[name] for name in ("mode", "reserved", "lossless", "maximum")}
    return {"users": [user], "settings": settings, "messages": {"shop": messages}, "inDoubt": {},
            "offsets": [{"instance": "shop", "topic": "orders", "group": group, "offsets": cluster.offsets(client, "shop", "orders", group)}
                        for group in ("billing", "strict")],
            "groups": [{"instance": "shop", "topic": "orders", "group": "billing", "pending": pending}]}


def write_fixture(cluster, out):
    cluster.start(SETTINGS, "--storage", 3, "--compute", 2)
    wanted, backup = use(cluster, create(cluster)), cluster.folder.with_suffix(".backup")
    cluster.run("cluster", "backup", backup, "--with-secrets", *passphrase(cluster))
    version = fixture.load(backup / "manifest.json")["version"]
    out.mkdir(exist_ok=True)
    with tarfile.open(out / f"{version}.tar.xz", "w:xz") as archive:
        for path in sorted(backup.iterdir()):
            archive.add(path, path.name)
    fixture.save(wanted, out / f"{version}.json")
