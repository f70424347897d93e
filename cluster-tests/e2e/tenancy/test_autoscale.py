"""Compute nodes come and go under `dev up --elastic`. autoscale.d/run.js has the cases with a load, which has to keep pace."""
import json
import socket
import time

import pytest
from harness.wait import wait_until
from paced_load import check_with_node, start_elastic

UP = ("dev", "up", "--detach")
CASES = {"nodes_follow_the_load": ["tide"], "provisioner_dies": ["provisionerDies"], "dedicated_instance": ["dedicated"],
         "stopped_by_the_shards": ["stopped", "narrow", "--reserved 1000 --shards 1", 180, "maxNodes", 4000],
         "stopped_by_max_compute": ["stopped", "large", "--reserved 2000", 500, "max-compute", 12000]}


@pytest.mark.alone
@pytest.mark.setup("clients")
@pytest.mark.parametrize("name", CASES)
def test_load(new_cluster, spawn, name):
    check_with_node(spawn, start_elastic(new_cluster()), "autoscale", *CASES[name])


def test_flags_are_checked(new_cluster):
    cluster = start_elastic(new_cluster())
    cluster.expect(0, "already running", *UP, "--elastic", "--max-compute", 3)
    cluster.expect(5, "--max-compute", *UP, "--elastic", "--max-compute", 4)
    cluster.run("dev", "down")
    cluster.expect(2, "requires --elastic", *UP, "--max-compute", 2)
    cluster.expect(2, "1 to 10", *UP, "--elastic", "--max-compute", 0)
    cluster.expect(2, "3 to 10", *UP, "--elastic", "--compute", 3, "--max-compute", 2)
    cluster.expect(2, "--node-tps", *UP, "--elastic", "--node-tps", 0)


def test_resumed_cluster_has_its_bounds_and_no_further_nodes(new_cluster, cleanup):
    """Nodes that leave with `dev down` are not replaced. A node that is not needed stops nothing if its port is taken."""
    def resume(*flags):
        cluster.run("dev", "down")
        cluster.run(*UP, "--elastic", *flags)

    def running():
        return [node["pid"] > 0 for node in cluster.query("dev", "status")["nodes"] if node["role"] == "compute"]

    cluster = start_elastic(new_cluster(), "--compute", 3)
    resume("--compute", 1, "--config", cluster.folder.with_suffix(".conf"))
    wait_until(lambda: running() == [True, False, False], running)
    cleanup.enter_context(socket.create_server(("127.0.0.1", int(cluster.address("compute-3").split(":")[1]))))
    resume("--compute", 2)
    wait_until(lambda: cluster.query("compute", "capacity").items() >= {"wanted": 2, "nodes": 2}.items(), running)
    resume()
    time.sleep(1.5)  # The provisioner has this long to start a node that it should not start.
    kept = json.loads((cluster.folder / "cluster.json").read_text())
    assert (kept["minCompute"], kept["maxCompute"], kept["nodeTps"], len(kept["nodes"]), running()) == (2, 3, 4000, 9, [True, True, False])
