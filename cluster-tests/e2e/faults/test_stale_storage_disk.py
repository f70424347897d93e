"""A storage node must notice that its directory is an older copy of its present life. Otherwise two such disks could lose a message."""
import re
import shutil
import time

from fault_steps import await_lost, receive, send, start
from harness import processes
from harness.wait import wait_until


def test_only_the_restored_disk_is_reported(new_cluster, folder):
    cluster = start(new_cluster, "--replicated")
    data, copy = cluster.folder / "storage-1/data", folder / "data.copy"

    def is_copied():
        shutil.rmtree(copy, ignore_errors=True)
        return processes.attempt("cp", "-a", data, copy).returncode == 0  # This fails if the node renames a new volume meanwhile.
    sent = send(cluster, 100)
    wait_until(is_copied, "the directory cannot be copied")
    sent += send(cluster, 100) + send(cluster, 1)
    time.sleep(1.5)  # The node reports its journal's length with its next renewal, which no command shows.
    for node in ("storage-1", "storage-2"):
        cluster.kill_node(node)
    await_lost(cluster, "storage-1")  # Only then does the metadata service store that length.
    shutil.rmtree(data)
    copy.rename(data)
    for node in ("storage-1", "storage-2"):
        cluster.start_node(node)
        wait_until(lambda node=node: re.search("node.serving.*incarnation=2", cluster.log(node)), f"{node} does not serve again")
    assert "disk.restored incarnation=2 known=1" in cluster.log("storage-1")
    assert "disk.restored" not in cluster.log("storage-2")
    assert receive(cluster, 201) == sorted(sent)
