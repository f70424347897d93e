"""The console on three voters under load: its API against tidectl, who may see what, its metrics, and the page while voters die."""
import pytest
from console_browser import HOUR, avoid_end_of, visit
from harness.processes import assert_checks


@pytest.mark.setup("test", "check")
def test_three_voters(new_cluster, folder):
    avoid_end_of(HOUR, 200)  # The bill of the running hour is compared with counters since the start.
    # The low rate makes the console advise a second node. Usage goes with the leader, so a busy machine must not depose it.
    (folder / "nodes.conf").write_text("meta.node-tps = 60\nmeta.election-timeout = 3s\n")
    cluster = new_cluster()
    said = cluster.expect(0, "", "dev", "up", "--detach", "--port-base", cluster.port_base, "--meta", 3, "--config", folder / "nodes.conf")
    assert f"http://{cluster.address('meta-1', 'http')}/" in said
    assert_checks(visit(cluster, "run.js", 200))
