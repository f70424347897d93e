"""`tidectl group show` and `group reset`."""
import re

import pytest
from harness import clients, processes
from harness.wait import wait_until

pytestmark = [pytest.mark.short, pytest.mark.merge]


def test_bad_resets_are_refused(cluster):
    cluster.expect(0, "not read any topic", "group", "show", "demo-group")
    cluster.expect(4, "use --topic to set", "group", "reset", "demo-group", "--to", "earliest")
    cluster.expect(2, "this flag is required", "group", "reset", "demo-group")
    cluster.expect(2, 'invalid value "17"', "group", "reset", "demo-group", "--to", 17)
    cluster.expect(2, "in the future", "group", "reset", "demo-group", "--to", "2999-01-01T00:00:00Z")
    cluster.expect(4, "no topic nothing", "group", "reset", "demo-group", "--to", "latest", "--topic", "nothing")
    cluster.expect(4, "no group nobody", "group", "reset", "nobody", "--to", "latest")


@pytest.mark.setup("test")
def test_lag_and_resets_beside_a_client(cluster, spawn, folder, is_full):
    """groups.js checks the lag, the members, the metrics and the audit. Then it records resets under load and kills, for clause C13."""
    history, checker = folder / "history.jsonl", processes.BIN / "tide-check"
    spawn("groups", "node", clients.BUILT / "node/groups.js", cluster.folder, cluster.programs / "tidectl", history, 8 if is_full else 1,
          env=cluster.environment() | clients.node_environment()).finish(600)
    cluster.expect(0, "^3 +[0-3] +0 ", "group", "show", "billing", "--topic", "orders")
    processes.run(checker, history)
    (folder / "wrong.jsonl").write_text(re.sub(r'("f":"lag".*"lag":)\d+', r"\g<1>99999", history.read_text(), count=1))
    processes.assert_ends(processes.attempt(checker, folder / "wrong.jsonl"), 4, "^C13")


def test_only_a_reset_wakes_an_instance(new_cluster):
    cluster, dozing = new_cluster(), ("--instance", "dozing")
    cluster.start({"meta.sleep-after": "400ms"}, "--compute", 2)
    cluster.run("instance", "create", "dozing", "--mode", "cumulative", "--replicas", 1)
    cluster.run("topic", "create", "t", *dozing)
    cluster.run("group", "create", "g", *dozing)
    wait_until(lambda: re.search("(?m)^dozing .*asleep", cluster.run("instance", "list")), "the instance stays awake", 60)
    cluster.expect(0, "the instance is asleep", "group", "show", "g", *dozing)
    cluster.expect(0, r"^t +8 +0 +0", "group", "reset", "g", *dozing, "--topic", "t", "--to", "latest")


def test_show_without_compute_nodes(cluster):
    """Both commands wait out their timeout. It must also suffice for the metadata node, which writes to its disk before it answers."""
    cluster.run("group", "reset", "demo-group", "--topic", "demo", "--to", "earliest")
    cluster.kill_node("compute-1")
    cluster.kill_node("compute-2")
    cluster.expect(0, "(?s)Dead letters: unknown.*output is incomplete", "group", "show", "demo-group", "--timeout", "5s")
    cluster.expect(3, "output is incomplete", "group", "show", "demo-group", "--lag", "--timeout", "5s")
