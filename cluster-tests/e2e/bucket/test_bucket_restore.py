"""A cluster is destroyed, and another one is restored from its bucket in MinIO alone."""
import shutil
import time
from datetime import datetime

import pytest
from bucket import Minio
from bucket_cluster import BENCH, CHECK_FAILED, NOT_ALLOWED, NOT_FOUND, SMALL, USAGE
from harness.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.setup("bucket")]
SERVER = Minio
PROTOCOLS = ("grpc", "classic")
QUICK_POINTS = SMALL | {"meta.restore-point-period": "1s"}
SLEEPY = QUICK_POINTS | {"meta.sleep-after": "8s", "meta.sleep-unlimited": "true"}


@pytest.fixture
def url(proxy):
    return f"{proxy.url}/lost"


@pytest.fixture
def restore(url, server):
    return "cluster", "restore", url, "--credentials-file", server.credentials_file


@pytest.fixture
def passphrase(folder):
    (folder / "passphrase").write_text("a passphrase for the test\n")
    return folder / "passphrase"


def time_of(point):
    return datetime.fromisoformat(point["taken"]).timestamp() if point else 0


def wait_for_point(cluster, after=None):
    """Waits for a point that was taken after this call, or after the given time. Returns the time of the newest point."""
    after = time.time() if after is None else after
    cluster.wait_for_bucket(lambda status: time_of(status["restorePoint"]) > after)
    return time_of(cluster.bucket()["restorePoint"])


def destroy(cluster):
    cluster.cut_power()
    for node in cluster.nodes():
        shutil.rmtree(cluster.folder / node / "data")


def manifests(server):
    return sorted(key for key in server.objects() if "/points/" in key)


def settings_of(cluster):
    fields = ("name", "accessKey", "type", "queues", "maxAttempts")
    rows = [row for kind in ("topic", "group", "user") for row in cluster.query(kind, "list", *BENCH)]
    return [{key: row[key] for key in fields if key in row} for row in rows], cluster.run("acl", "list", "reader", *BENCH)


def create_state(source):
    """Gives the instance a group with a position, a timer, an open transaction and a rule."""
    for topic, kind in (("jobs", "normal"), ("later", "delay"), ("paid", "transaction")):
        source.run("topic", "create", topic, "--type", kind, *BENCH)
    source.run("group", "create", "workers", "--max-attempts", 7, *BENCH)
    source.run("user", "create", "reader", *BENCH)
    source.run("acl", "grant", "reader", "--topic", "jobs", "--actions", "sub", *BENCH)
    source.run("message", "send", "jobs", "job", "--count", 10, *BENCH)
    source.run("group", "reset", "workers", "--topic", "jobs", "--to", "latest", "--yes", *BENCH)
    source.run("message", "send", "jobs", "job", "--count", 3, *BENCH)
    source.run("message", "send", "later", "tomorrow", "--delay", "20h", *BENCH)
    source.run("message", "send", "paid", "undecided", "--leave-open", *BENCH)


def try_dry_runs(target, server, command, reported):
    """A dry run verifies the newest point, and skips its manifest if that is incomplete or damaged."""
    report = target.query(*command, "--dry-run")
    assert time_of(report) >= reported and report["ageMs"] > 0 and not report["missing"]
    newest = manifests(server)[-1]
    content = server.read(newest)
    for damaged in (content[:-40], content[:60] + b"\xff\x00" + content[62:]):
        server.write(newest, damaged)
        assert report["taken"] not in target.expect(0, "is skipped", *command, "--dry-run")
    server.write(newest, content)


def test_disaster_under_load(cluster, new_cluster, server, proxy, url, restore, passphrase, folder, spawn):
    cluster.apply(topics=[{"name": protocol, "queues": 8} for protocol in PROTOCOLS])
    create_state(cluster)
    cluster.attach(url, server, "--keep-local", "0s", "--grace", "2s", "--upload-within", "1m", "--passphrase-file", passphrase)
    loads = [spawn(protocol, *cluster.bench_command(protocol, protocol, "--rate", 200, "--size", 2048)) for protocol in PROTOCOLS]
    cluster.wait_for_bucket(lambda status: status["droppedBytes"] > 0)
    cluster.kill_node("storage-2")
    confirmed, settings = {protocol: set(cluster.messages(protocol)) for protocol in PROTOCOLS}, settings_of(cluster)
    reported = wait_for_point(cluster)
    cluster.start_node("storage-2")
    assert all(load.is_running() for load in loads)
    destroy(cluster)
    for load in loads:
        load.kill()
    objects = server.objects()
    assert 2 <= len(manifests(server)) <= 3
    assert not [key for key in objects if cluster.keys[1].encode() in server.read(key)]

    target = new_cluster().start_empty(3)
    proxy.requests.clear()
    (folder / "wrong").write_text("not the passphrase\n")
    target.expect(NOT_ALLOWED, "wrong passphrase", *restore, "--passphrase-file", folder / "wrong")
    target.expect(NOT_FOUND, "no objects", "cluster", "restore", proxy.url + "/unused", "--credentials-file", server.credentials_file)
    (folder / "from-windows").write_text(passphrase.read_text(), encoding="utf-16", newline="\r\n")
    command = (*restore, "--passphrase-file", folder / "from-windows")
    try_dry_runs(target, server, command, reported)
    assert target.query("instance", "list") == []

    target.expect(0, "restored: the restore point", *command)
    assert settings_of(target) == settings
    assert target.query("group", "show", "workers", "--lag", *BENCH)["lag"] == 3
    assert target.metric_sum("compute", "tidemq_compute_timers_count") == 1
    assert "paid" in target.run("message", "transactions", *BENCH)
    target.keys = cluster.keys
    for protocol in PROTOCOLS:
        assert confirmed[protocol] and confirmed[protocol] <= set(target.messages(protocol))
        target.bench(protocol, protocol, "--messages", 100)
    assert {method for method, _, _ in proxy.requests} == {"GET"}
    assert server.objects() == objects


def test_without_secrets(new_cluster, server, url, restore, passphrase):
    source = new_cluster().start_bench(1, QUICK_POINTS)
    source.attach(url, server, "--passphrase-file", passphrase)
    wait_for_point(source)
    assert source.bucket()["restorePoint"]["withSecrets"]
    source.attach(url, server, "--without-secrets")
    wait_for_point(source)
    destroy(source)
    report = new_cluster().start_empty(1).query(*restore)
    assert not report["withSecrets"] and report["newSecrets"]


def test_quiet_instance(new_cluster, server, url, restore):
    """The instance sends one message for each point, and then falls asleep."""
    source = new_cluster().start_bench(1, SLEEPY)
    source.run("topic", "create", "rare", "--queues", 1, *BENCH)
    source.attach(url, server)
    for number in range(24):
        source.run("message", "send", "rare", f"message {number}", *BENCH)
        wait_for_point(source)
    segments = [key.rpartition("/")[0] for key in server.objects() if "/tail-" in key]
    assert 0 < max(map(segments.count, segments)) <= 8, "small tails are not merged"
    assert source.bucket()["uploadedBytes"] == 0, "a segment was sealed for a point"
    sent = source.messages("rare")
    assert len(sent) == 24
    wait_until(lambda: source.metrics("compute-1")["tidemq_compute_shards_count"] == 0, "the instance stays awake")
    wait_for_point(source)
    wait_for_point(source)
    assert source.metrics("compute-1")["tidemq_compute_shards_count"] == 0, "a point wakes the instance"
    destroy(source)
    target = new_cluster().start_empty(1)
    target.run(*restore)
    assert target.messages("rare") == sent


def test_health_warns_of_an_old_point(new_cluster, server, proxy, url):
    def has_warning():
        return "restore point is" in cluster.attempt("cluster", "health").stdout

    cluster = new_cluster().start_bench(1, SLEEPY)
    cluster.expect(USAGE, "1m", "bucket", "set", url, "--credentials-file", server.credentials_file, "--upload-within", "59s")
    cluster.attach(url, server, "--upload-within", "1m")
    wait_for_point(cluster, after=0)
    proxy.refusal = (503, "SlowDown")
    wait_until(has_warning, cluster.findings)
    assert cluster.metrics("meta-1")["tidemq_meta_restore_point_age_seconds"] >= 60
    proxy.refusal = None
    wait_until(lambda: not has_warning(), cluster.findings)


def give_up_two_blocks(source):
    """Damages two blocks of one sealed segment on its only disk, and accepts their loss."""
    def is_served():
        source.attempt("shard", "accept-loss", "bench-s0", "--yes", "--timeout", "30s")
        return source.succeeds("message", "export", "holes", *BENCH, "--timeout", "10s")

    source.run("topic", "create", "holes", "--queues", 1, *BENCH)
    for body in ("before", "WILL-BE-LOST", "between", "WILL-BE-LOST", "after"):
        source.run("message", "send", "holes", body, "--count", 1 if body.isupper() else 5, *BENCH)
    source.kill_node("compute-1")
    source.start_node("compute-1")
    source.run("message", "send", "holes", "sealed", *BENCH)
    source.kill_node("compute-1")
    source.kill_node("storage-1")
    for volume in source.folder.glob("storage-1/data/journal/*.vol"):
        volume.write_bytes(volume.read_bytes().replace(b"WILL-BE-LOST", b"IS-NOW-LOST!"))
    for node in ("storage-1", "compute-1"):
        source.attempt("dev", "start", node, "--timeout", "20s")  # The damage may keep a node from becoming ready.
    wait_until(is_served, lambda: source.run("shard", "list"))


def test_holes_and_lost_tails(new_cluster, server, url, restore):
    source = new_cluster().start_bench(1)
    give_up_two_blocks(source)
    readable = source.messages("holes")
    assert len(readable) == 16
    source.attach(url, server)
    first_time = wait_for_point(source, after=0)
    for key in server.objects():
        if "/tail-" in key:
            server.delete(key)
    source.attempt("storage", "scrub", "--all", "--timeout", "60s")
    wait_for_point(source, after=first_time)
    destroy(source)
    target = new_cluster().start_empty(1)
    target.expect(0, "given up", *restore)
    assert target.messages("holes") == readable


def lose_oldest_upload(source, server, url):
    """Destroys the cluster, and deletes the first upload of a shard. Returns the messages, and a time after the last send."""
    source.attach(url, server, "--keep-local", "0s")
    source.fill(2000, "--size", 8192)
    filled, sent = time.monotonic(), set(source.messages())
    source.wait_until_cold()
    wait_for_point(source)
    wait_for_point(source)
    destroy(source)
    for key in server.objects(min(key.rpartition("/")[0] for key in server.objects() if key.endswith("/index"))):
        server.delete(key)
    return sent, filled


def test_missing_objects_stop_the_restore(new_cluster, server, url, restore):
    lose_oldest_upload(new_cluster().start_bench(1, QUICK_POINTS), server, url)
    new_cluster().start_empty(1).expect(CHECK_FAILED, "--accept-loss", *restore, "--retention", "1h")


@pytest.mark.timed  # The source must be destroyed before its retention deletes the messages.
def test_expired_objects_are_left_out(new_cluster, server, url, restore):
    sent, filled = lose_oldest_upload(new_cluster().start_bench(1, QUICK_POINTS, retention="1m"), server, url)
    target = new_cluster().start_empty(1)
    wait_until(lambda: time.monotonic() > filled + 61, "the retention does not pass")
    target.expect(0, "expired, and no longer", *restore, "--retention", "1h")
    kept = set(target.messages())
    last_lost = {queue: offset for queue, offset, *_ in sorted(sent - kept)}
    assert 0 < len(last_lost) <= 2, "only the two queues of one shard may lose messages"
    assert kept == {one for one in sent if one[1] > last_lost.get(one[0], -1)}
    assert {one[0] for one in kept} == {one[0] for one in sent}
    target.run("cluster", "health")
