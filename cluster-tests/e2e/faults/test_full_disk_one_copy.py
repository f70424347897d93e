"""The disk of the only storage node fills up."""
import pytest
from fault_steps import send, start
from full_disks import assert_only_sends_stop


@pytest.mark.setup("test", "system")
def test_only_sends_stop(new_cluster):
    cluster = start(new_cluster)
    data = cluster.limit_disk("storage-1", "512M")
    send(cluster, 120)
    assert_only_sends_stop(cluster, [data])
