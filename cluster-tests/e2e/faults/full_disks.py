"""Fills small file systems below the storage nodes, which needs root."""
import shutil

from fault_steps import processes_of, receive, retry, send
from harness import clients, processes


def leave_free(data, mebibytes):
    """Returns the file that takes the rest of the file system."""
    processes.run("fallocate", "-l", shutil.disk_usage(data).free - (mebibytes << 20), data / "ballast")
    return data / "ballast"


def fill(cluster, mebibytes):
    """Sends large messages with the client for Node.js, until it has sent that much or is refused."""
    return processes.attempt("node", processes.ROOT / "cluster-tests/clients/node/fill.js", cluster.folder / "client.json", "demo",
                             mebibytes, env=cluster.environment() | clients.node_environment(), timeout=300)


def await_sends(cluster):
    """Each shard learns of free space by itself, so the messages are enough to reach all shards."""
    retry(cluster, "message", "send", "demo", "--count", 100)
    send(cluster, 100)


def assert_only_sends_stop(cluster, disks):
    """Sends are refused with the reason, and resume when the space returns. Receives go on, and no storage node ends."""
    # A node with these disks refuses sends below about 180 MiB, so the messages themselves take the last space.
    ballasts = [leave_free(data, 256) for data in disks]
    pids = list(map(cluster.pid, cluster.names("storage")))
    processes.assert_ends(fill(cluster, 400), 0, "(?i)storage is full")
    assert len(receive(cluster, 100)) == 100
    for ballast in ballasts:
        ballast.unlink()
    await_sends(cluster)
    assert [processes_of(cluster)[node]["pid"] for node in cluster.names("storage")] == pids
