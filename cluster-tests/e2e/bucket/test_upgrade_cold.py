"""Opens the clusters in upgrade/cold.d, whose older messages exist only as objects. upgrade/make_cold adds one from this build.

The objects go to a new server, so these tests also cover the move of a bucket.
"""
import json

import pytest
from bucket_cluster import DENIED
from harness import processes
from harness.wait import wait_until

pytestmark = [pytest.mark.merge, pytest.mark.setup("bucket"), pytest.mark.subjects("e2e", "upgrade", "bucket")]
ARCHIVES = processes.ROOT / "cluster-tests/upgrade/cold.d"
COMMITS = sorted(path.name.removesuffix(".tar.xz") for path in ARCHIVES.glob("*.tar.xz"))
BEFORE_RESTORE_POINTS = ("2ab1af2", "3674fea", "3af0d27")
MESSAGES = 180


@pytest.fixture
def server(shared_server):
    return shared_server


def unpack(commit, folder, server, prefix, *members):
    """Uploads the stored objects, and returns the messages that the cluster had."""
    folder.mkdir(0o700)
    processes.run("tar", "--extract", "--no-same-owner", "--file", ARCHIVES / f"{commit}.tar.xz", "--directory", folder, *members)
    objects = json.loads((folder / "bucket/data/objects.json").read_text())
    assert any("/points/" in key for key in objects) == (commit not in BEFORE_RESTORE_POINTS)
    for key, content in objects.items():
        server.write(f"{prefix}/{key}", bytes.fromhex(content))
    return json.loads((folder / "bucket/data/messages.json").read_text())


def assert_has(cluster, wanted):
    """A later version may show further fields of a message."""
    found = cluster.tail("old", MESSAGES)
    assert len(found) == len(wanted) == MESSAGES
    assert [{field: new[field] for field in old} for old, new in zip(wanted, found, strict=True)] == wanted


@pytest.mark.parametrize("commit", COMMITS)
def test_objects_are_read_and_fetched_back(new_cluster, server, proxy, commit):
    cluster = new_cluster()
    wanted = unpack(commit, cluster.folder, server, f"moved-{commit}")
    cluster.start({})  # The old credentials file is gone, so no request goes to the old address.
    assert cluster.bucket()["droppedBytes"] > 0
    cluster.attach(f"{proxy.url}/moved-{commit}", server)
    assert_has(cluster, wanted)
    cluster.run("cluster", "upgrade", "finalize")
    wait_until(lambda: cluster.succeeds("bucket", "detach") and cluster.bucket()["state"] == "none", cluster.bucket, 120)
    proxy.refusal = DENIED
    cluster.stop()
    cluster.start({})
    assert_has(cluster, wanted)


@pytest.mark.parametrize("commit", [commit for commit in COMMITS if commit not in BEFORE_RESTORE_POINTS])
def test_restore_point_has_the_messages_and_the_key(new_cluster, server, folder, commit):
    wanted = unpack(commit, folder / "old", server, f"lost-{commit}", "bucket", "client.json")
    (folder / "passphrase").write_text("the fixture's passphrase")
    cluster = new_cluster().start_empty(1, {})
    cluster.run("cluster", "restore", f"{server.url}/lost-{commit}", "--credentials-file", server.credentials_file,
                "--passphrase-file", folder / "passphrase")
    old, client = json.loads((folder / "old/client.json").read_text()), cluster.folder / "client.json"
    client.write_text(json.dumps(json.loads(client.read_text()) | {key: old[key] for key in ("accessKey", "secretKey")}))
    assert_has(cluster, wanted)
