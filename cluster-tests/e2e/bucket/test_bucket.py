"""The life of a bucket: bad input, uploads, drops, reads, a replaced node, a detach, and the deletion of objects."""
import pytest
from bucket import UNKNOWN_KMS_KEY, Proxy
from bucket_cluster import DENIED
from harness.wait import wait_until

pytestmark = [pytest.mark.setup("bucket"), pytest.mark.usefixtures("clean_logs")]
MESSAGES = 12000
DROP_AT_ONCE = ("--keep-local", "0s", "--grace", "2s")


@pytest.fixture
def proxy(server, folder, cleanup):
    """The proxy serves TLS, and its URL has the prefix `prod`. The prefix `theirs` belongs to another cluster."""
    server.write("theirs/owner", f"tidemq {'ab' * 16} {1:016x}\n".encode())
    proxy = cleanup.enter_context(Proxy(server.port, folder / "tls"))
    proxy.url += "/prod"
    return proxy


@pytest.fixture
def clean_logs(request, cluster, server):
    """After each test, no node has logged an error, and no log, audit record or status has the credentials."""
    yield
    if not request.node.has_failed:
        shown = cluster.logs() + cluster.run("audit", "list", "-o", "json") + str(cluster.bucket())
        assert not [line for line in shown.splitlines() if server.secret in line or server.access_key in line]
        assert not [line for line in cluster.logs().splitlines() if " ERROR " in line]


@pytest.fixture
def cold(cluster, server, proxy):
    """The cluster, with most of its messages only in the bucket."""
    cluster.fill(MESSAGES, "--size", 8192)
    cluster.attach(proxy.url, server, "--ca-file", proxy.ca_file, *DROP_AT_ONCE)
    cluster.wait_until_cold()
    return cluster


def data_objects(server):
    """Leaves out the manifests and tails of restore points."""
    return {key: size for key, size in server.objects("prod/").items()
            if key != "prod/owner" and "/points/" not in key and "/tail-" not in key}


def test_refusals_and_dry_run_change_nothing(cluster, server, proxy, folder):
    (folder / "wrong").write_text(server.credentials_file.read_text().replace(server.secret, "wrong"))
    keys, trust = server.credentials_file, ("--ca-file", proxy.ca_file)
    for reason, *words in [
        ("wrong-credentials", server.url, folder / "wrong"),
        ("credentials-file", server.url, folder / "none"),
        ("profile other", server.url, keys, "--profile", "other"),
        ("needs a host name", server.url, keys, "--style", "virtual-host"),
        ("KMS.NotFoundException", proxy.url, keys, *trust, "--encryption", "kms", "--kms-key", UNKNOWN_KMS_KEY),
        ("missing-bucket", server.url + "er", keys),
        ("URL", server.url.replace("//", f"//key:{server.secret}@"), keys),
        ("tls", proxy.url, keys),
        ("ab" * 16, server.url + "/theirs", keys),
    ]:
        assert server.secret not in cluster.refuse(reason, *words)
    proxy.refusal = (403, "RequestTimeTooSkewed")
    assert server.secret not in cluster.refuse("wrong-clock", proxy.url, keys, *trust)
    proxy.refusal = None
    cluster.attach(proxy.url, server, *trust, "--dry-run")
    assert list(server.objects()) == ["theirs/owner"]
    assert cluster.bucket()["state"] == "none"


def test_emptied_prefix_is_filled_again_before_the_drop(cluster, server, proxy):
    cluster.fill(MESSAGES, "--size", 8192)
    cluster.attach(proxy.url, server, "--ca-file", proxy.ca_file)
    cluster.wait_until_uploaded()
    assert cluster.bucket()["droppedBytes"] == 0, "segments are dropped before keep-local has passed"
    lost = data_objects(server)
    for key in [*lost, "prod/owner"]:
        server.delete(key)
    cluster.run("bucket", "set", proxy.url)
    cluster.wait_for_bucket(lambda status: len(data_objects(server)) >= len(lost) and not status["damaged"])
    cluster.run("bucket", "set", proxy.url, *DROP_AT_ONCE)
    cluster.wait_until_cold()

    def released_bytes():
        return sum(one["uploadedBytes"] for shard in cluster.query("shard", "list") for one in shard["segments"] if one.get("released"))

    # `shard list` shows the released segments, and the bucket has one copy. Objects also contain headers.
    cluster.wait_for_bucket(lambda status: 1 <= released_bytes() / status["droppedBytes"] < 1.02, 60)
    cluster.wait_for_bucket(lambda status: 1 <= sum(data_objects(server).values()) / status["uploadedBytes"] < 1.02, 60)
    cluster.empty_caches()
    cluster.assert_delivers("classic")


def test_status_while_a_node_is_down(cluster, server):
    cluster.attach(server.url, server)
    for node in cluster.names("storage"):
        cluster.kill_node(node)
        cluster.expect(0, f"{node}  unknown", "bucket", "status")
        cluster.start_node(node)


def test_reads_after_restarts(cold):
    cold.empty_caches()
    cold.assert_delivers("classic")
    cold.assert_delivers("grpc")
    assert cold.metric_sum("storage", "tidemq_storage_bucket_received_bytes_total") > cold.bucket()["droppedBytes"] / 2


def test_replacement_copies_no_cold_blocks(cold):
    cold.run("dev", "add", "storage")
    cold.run("storage", "replace", "storage-1", "storage-4", "--yes")
    assert cold.metrics("storage-4")["tidemq_storage_commit_bytes_total"] < cold.bucket()["droppedBytes"] / 3
    cold.assert_delivers("classic")


def test_detach_and_attach_again(cold, server, proxy):
    assert server.secret not in cold.refuse("detach", server.url + "/other", server.credentials_file)
    cold.run("bucket", "detach")
    cold.wait_for_bucket(lambda status: status["state"] == "none", 180)
    proxy.refusal = DENIED
    cold.assert_delivers("classic")
    proxy.refusal = None
    old = data_objects(server).keys()
    assert old
    cold.attach(proxy.url, server, "--ca-file", proxy.ca_file, *DROP_AT_ONCE)
    cold.wait_until_cold()
    wait_until(lambda: not old & data_objects(server).keys(), "objects from before the detach are left")


def test_objects_go_with_their_messages(cold, server, is_full):
    """The full run waits two minutes for the retention. Other runs delete the instance."""
    def obsolete_tails():
        """The last segments of a shard stay, because they have its state."""
        kept = [f"/{int(shard['id']):016x}/{int(one['seq']):08x}-" for shard in cold.query("shard", "list") for one in shard["segments"]]
        return [key for key in server.objects("prod/") if "/tail-" in key and not any(part in key for part in kept)]

    if is_full:
        cold.run("instance", "update", "bench", "--retention", "1m", "--yes")
    else:
        cold.run("instance", "delete", "bench", "--yes")
    wait_until(lambda: not data_objects(server), lambda: data_objects(server), 300)
    wait_until(lambda: not obsolete_tails(), obsolete_tails, 120)
    assert "theirs/owner" in server.objects()
