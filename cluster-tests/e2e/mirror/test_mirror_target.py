"""The target of a mirror that has stopped. The source is a second TideMQ cluster."""
import re

import pytest
from harness.wait import wait_until
from mirrors import CONFLICT, DENIED


@pytest.fixture
def source(new_cluster):
    source = new_cluster()
    source.start({})
    source.run("topic", "create", "orders", "--queues", 4)
    source.run("message", "send", "orders", "--count", 200, "--size", "1KiB")
    source.run("message", "send", "orders", "--size", "4MiB")
    source.run("message", "receive", "orders", "--group", "billing", "--count", 50, "--ack")
    return source


@pytest.fixture
def cluster(new_cluster, source):
    """The mirror copies the source's user `default`, so the target's own has to go, and its client needs the source's secret."""
    cluster = new_cluster()
    cluster.start({"meta.sleep-after": "1s", "meta.sleep-unlimited": "true"})
    cluster.run("user", "delete", "default", "--yes")
    client = cluster.folder / "client.json"
    client.write_text(client.read_text().replace(cluster.keys[1], source.keys[1]))
    copy(source, cluster)
    return cluster


def source_flags(source):
    return "--from-meta", source.address("meta-1", "rpc"), "--from-keys", source.folder / "operator"


def copy(source, cluster):
    cluster.run("mirror", "run", "--until-caught-up", *source_flags(source))


def offsets(cluster):
    """Returns the first and the last offset of each queue of `orders`, and the positions of its group."""
    return ([(queue["minOffset"], queue["maxOffset"]) for queue in cluster.query("topic", "show", "orders")["owners"]],
            [queue["consumed"] for queue in cluster.query("group", "show", "billing", "--lag")["topics"][0]["queues"]])


def is_asleep(cluster, instance):
    return re.search(rf"(?m)^{instance} .*asleep", cluster.run("instance", "list"))


def lags_ms(cluster):
    return [value for sample, value in cluster.metrics("compute-1").items()
            if sample.startswith("tidemq_compute_mirror_lag_milliseconds{") and 'topic="orders"' in sample]


def test_offsets(source, cluster):
    """Messages and positions have the offsets of the source."""
    assert offsets(cluster) == offsets(source)


def test_user_on_both_sides(source, cluster, follow):
    """The mirror reports such a user, and tries it again at once when it changes at the source."""
    source.run("user", "create", "twice")
    cluster.run("user", "create", "twice")
    mirror = follow(*source_flags(source))
    mirror.wait_until(lambda: "user twice cannot be copied" in mirror.said(), "the user is not reported")
    cluster.run("user", "delete", "twice", "--yes")
    source.run("user", "rotate", "twice")
    mirror.wait_until(lambda: "twice" in [user["accessKey"] for user in cluster.query("user", "list")], "the user is not copied", 60)
    source.run("message", "send", "orders")
    mirror.wait_until(lambda: offsets(cluster) == offsets(source), "the message is not copied")
    assert mirror.process.stop() == 0


def test_a_taken_key_in_the_plan_and_the_verification(source, cluster):
    """The plan foretells the gap. A verification omits the stored gap when its cause is gone."""
    def gaps(*flags):
        return [gap["subject"] for gap in cluster.report("mirror", "status", *flags, *source_flags(source))["gaps"]]
    for side, user in (source, "twice"), (cluster, "twice"), (source, "once"):
        side.run("user", "create", user)
    notes = cluster.query("mirror", "plan", *source_flags(source))["notes"]
    assert [note["subject"] for note in notes if note["code"] == "user_taken"] == ["user twice"]
    cluster.expect(CONFLICT, "user twice cannot be copied", "mirror", "run", "--until-caught-up", *source_flags(source))
    assert gaps("--verify") == ["user twice"]
    source.run("user", "delete", "twice", "--yes")
    assert gaps() == ["user twice"] and gaps("--verify") == []


def test_the_plan_asks_only_for_what_the_target_lacks(source, cluster):
    def advice(*flags):
        notes = cluster.query("mirror", "plan", *flags, *source_flags(source))["notes"]
        return next(note["text"] for note in notes if note["code"] == "instance_settings")
    cluster.run("instance", "create", "other", "--replicas", 1)
    assert advice().endswith("are not copied.")
    other = advice("--instance", "other", "--from-instance", "default")
    assert other.endswith("are not copied. Give the target's instance the broker name default.")


def test_refusals(cluster):
    """A topic that follows its source refuses sends and more queues, and names the remedy."""
    cluster.expect(0, "^mirror: follows tidemq ", "topic", "show", "orders")
    cluster.expect(DENIED, "tidectl mirror switch", "message", "send", "orders", "hello")
    cluster.expect(CONFLICT, "tidectl mirror switch", "topic", "update", "orders", "--queues", 8)


def test_stays_awake(cluster):
    """The lag grows without a mirror. An instance that became idle later shows when this one would have fallen asleep."""
    cluster.run("instance", "create", "idle", "--replicas", 1, "--shards", 1)
    wait_until(lambda: is_asleep(cluster, "idle"), "the idle instance stays awake")
    before = max(wait_until(lambda: lags_ms(cluster), "there is no lag"))
    wait_until(lambda: max(lags_ms(cluster)) > before + 3000, "the lag does not grow")
    assert not is_asleep(cluster, "default")


def test_restore(source, cluster, folder):
    """After a restore, the mirror continues from the restored cursors, and still moves the group."""
    (folder / "passphrase").write_text("a passphrase for this test\n")
    backup = folder / "target.backup", "--passphrase-file", folder / "passphrase"
    cluster.run("cluster", "backup", *backup, "--with-secrets")
    source.run("message", "send", "orders", "--count", 100, "--size", "1KiB")
    copy(source, cluster)
    cluster.run("instance", "delete", "default", "--yes")
    cluster.run("cluster", "restore", *backup)
    assert cluster.query("topic", "show", "orders")["mirror"] == "following"
    assert offsets(cluster) != offsets(source)
    source.run("message", "receive", "orders", "--group", "billing", "--count", 30, "--ack")
    copy(source, cluster)
    assert offsets(cluster) == offsets(source)
    assert cluster.query("mirror", "status", "--verify", *source_flags(source))["verify"]["equal"]
    assert cluster.query("mirror", "status", "--topic", "orders")["topics"][0]["copied"] == 301


def test_dead_letters(source, cluster):
    """A copied dead letter is resent to its consumers, although its topic's only queue is in another shard than at the source."""
    # The mirror creates topics in the order of their names, so at least one of each pair gets another shard than at the source.
    topics = {"plain-b": "normal", "plain-a": "normal", "ranked-b": "priority", "ranked-a": "priority"}
    source.run("group", "create", "failing", "--max-attempts", 1)
    for topic, kind in topics.items():
        source.run("topic", "create", topic, "--queues", 1, "--type", kind)
        source.run("message", "send", topic, f"letter-of-{topic}", *(["--priority", 0] if kind == "priority" else []))
        source.run("message", "receive", topic, "--group", "failing", "--invisible", "10s")
    copy(source, cluster)

    def are_dead():
        for topic in topics:  # A receive makes the dead letters.
            source.attempt("message", "receive", topic, "--group", "failing", "--wait", "100ms")
        return source.run("message", "dlq", "list", "failing").count("letter-of") == len(topics)

    wait_until(are_dead, "the messages do not become dead letters")
    copy(source, cluster)
    cluster.run("message", "dlq", "resend", "failing", "--all")
    for topic in topics:
        cluster.expect(0, f"letter-of-{topic}", "message", "receive", topic, "--group", "failing", "--ack")


def test_switched(source, cluster):
    """A switched topic takes sends, has no lag and lets its instance sleep. Its cursors outlive the sleep."""
    cluster.run("mirror", "switch", "--all", "--source-gone")
    cluster.run("message", "send", "orders", "hello")
    assert not lags_ms(cluster)
    wait_until(lambda: is_asleep(cluster, "default"), "the instance stays awake")
    source.run("message", "send", "orders", "--count", 8)
    copy(source, cluster)
    assert cluster.query("mirror", "status", "--topic", "orders")["topics"][0]["copied"] == 201 + 8
