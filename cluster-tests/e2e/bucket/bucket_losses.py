"""The steps that damage objects and accept their loss."""
from bucket_cluster import CHECK_FAILED, SHARDS
from harness.wait import wait_until

MESSAGES = 6000
SCRUB = ("storage", "scrub", "--all")


def accept(shard):
    return "shard", "accept-loss", shard, "--yes"


def messages(cluster):
    """Returns the store time and a hash of each message, by its id."""
    return {message["messageId"]: (message["stored"], hash(str(message))) for message in cluster.export()}


def fill(cluster, server, proxy, *flags):
    """Returns the messages as they were before their upload."""
    cluster.fill(MESSAGES, "--size", 8192)
    sent = messages(cluster)
    assert len(sent) == MESSAGES
    cluster.attach(proxy.url + "/first", server, "--grace", "1s", *flags)
    cluster.wait_until_uploaded()
    return sent


def fill_and_drop(cluster, server, proxy):
    sent = fill(cluster, server, proxy, "--keep-local", "0s")
    cluster.wait_for_bucket(lambda status: status["droppedBytes"] == status["uploadedBytes"])
    return sent


def damage(server):
    """Damages the second object of three shards, each in another way. Returns the original objects."""
    def second_objects():
        return sorted(key for key in server.objects() if "/00000001-" in key and key.endswith("data-000000000001"))

    wait_until(lambda: len(second_objects()) == SHARDS, second_objects)  # Obsolete uploads are deleted first.
    saved = {key: server.read(key) for key in second_objects()[:3]}
    truncated, changed, deleted = saved
    server.write(truncated, saved[truncated][:-1])
    server.write(changed, saved[changed][:500] + bytes([saved[changed][500] ^ 1]) + saved[changed][501:])
    server.delete(deleted)
    return saved


def accept_all(cluster, before):
    """Only messages of the reported times may be lost. Returns the messages that are left."""
    cluster.empty_caches()
    cluster.expect(CHECK_FAILED, "damaged or missing", *SCRUB)
    report = cluster.bucket()["damaged"]
    assert cluster.query(*accept("bench-s0"), "--dry-run")["damaged"]
    assert len(cluster.bucket()["damaged"]) == len(report)
    for shard in sorted({row["shard"] for row in report}):
        cluster.expect(0, "accepted, the shard", *accept(shard))
    left = messages(cluster)
    lost_times = [before[key][0] for key in before.keys() - left.keys()]
    assert lost_times and left
    assert not [time for time in lost_times if not any(row["from"] <= time <= row["to"] for row in report)]
    return left


def give_up_three_objects(cluster, server, sent):
    """Returns the messages that are left."""
    damage(server)
    left = accept_all(cluster, sent)
    assert len(left) > MESSAGES * 0.9, "the rest of their segments is lost too"
    cluster.run(*SCRUB)
    backup = cluster.folder.with_suffix(".backup")
    cluster.run("cluster", "backup", backup)
    cluster.expect(0, "given up before the backup", "cluster", "backup", backup, "--verify")
    return left


def give_up_the_bucket(cluster, sent, before):
    """After the loss is accepted, neither a detach nor a restart loses more, and the cluster works."""
    cluster.fill(40)  # These stay on the disks.
    left = accept_all(cluster, before)
    cluster.run("bucket", "detach")
    cluster.wait_for_bucket(lambda status: status["state"] == "none")
    assert messages(cluster) == left
    cluster.empty_caches()
    found = messages(cluster)
    assert not left.items() - found.items()
    # A starting node fills the gaps of its segments from volumes that it has not reused yet, and so may find dropped blocks.
    assert found.items() - left.items() <= sent.items()
    cluster.run(*SCRUB)
    cluster.fill(200, topic="new")
    cluster.assert_delivers("grpc", "new")
