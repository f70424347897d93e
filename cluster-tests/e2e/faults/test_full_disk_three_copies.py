"""The disks below three replicas fill up."""
import re

import pytest
from fault_steps import compute_logs, processes_of, send, start
from full_disks import assert_only_sends_stop, await_sends, fill, leave_free
from harness.processes import assert_ends
from harness.wait import wait_until

pytestmark = pytest.mark.setup("test", "system")


def test_one_full_disk_stops_nothing(new_cluster):
    cluster = start(new_cluster, "--replicated")
    data = cluster.limit_disk("storage-2", "512M")
    pid = cluster.pid("storage-2")
    await_sends(cluster)
    leave_free(data, 4)
    assert_ends(fill(cluster, 150), 1, "acknowledged 150 MiB and no refusal")
    wait_until(lambda: send(cluster, 5) and re.search("log_replica.lost .*reason=OVERLOAD", compute_logs(cluster)), "no event names it")
    assert " log.full " not in compute_logs(cluster)
    send(cluster, 100)
    assert processes_of(cluster)["storage-2"]["pid"] == pid


def test_three_full_disks_stop_only_sends(new_cluster):
    cluster = start(new_cluster, "--replicated")
    disks = [cluster.limit_disk(node, "512M") for node in cluster.names("storage")]
    await_sends(cluster)
    assert_only_sends_stop(cluster, disks)
    assert " log.full " in compute_logs(cluster)
