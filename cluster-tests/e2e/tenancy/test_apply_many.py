"""`tidectl apply` with 5,000 topics and 5,000 groups."""
import pytest
from harness.wait import wait_until
from tenant_tools import applying


@pytest.mark.slow
def test_second_run_finishes_an_interrupted_one(cluster, spawn):
    cluster.run(*applying(cluster, "topics: [{name: demo}]\ngroups: []\n"), "--prune", "--yes")
    many = "".join(f"{kind}s:\n" + "".join(f"- name: {kind}-{number}\n" for number in range(5000)) for kind in ("topic", "group"))
    first = spawn("first", cluster.programs / "tidectl", *applying(cluster, many), env=cluster.environment())
    wait_until(lambda: cluster.succeeds("topic", "show", "topic-0", "--settings"), "no topic is created")
    cluster.kill_node("meta-1")
    assert first.wait() in (3, 8) and "of these 10000 changes were made" in first.output() and "again is safe" in first.output()
    cluster.start_node("meta-1")
    cluster.expect(0, " created, 0 updated, 0 deleted", *applying(cluster, many), "--timeout", "300s")
    assert [topic["messages"] for topic in cluster.query("topic", "list", "topic-*")] == [0] * 5000
    cluster.expect(0, " 10001 deleted", *applying(cluster, "topics: []\ngroups: []\n"), "--prune", "--yes", "--timeout", "300s")
