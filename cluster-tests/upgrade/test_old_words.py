"""A script for 0.8.0 still finds the words of that release, and each says the same as today's word beside it."""
import json
import re

import pytest
from harness import processes
from harness.processes import BIN
from harness.wait import wait_until

pytestmark = [pytest.mark.merge, pytest.mark.subjects("e2e", "upgrade")]


@pytest.fixture
def drained(cluster):
    """The node compute-1, to which tidectl sends, forwards to the other one."""
    cluster.run("compute", "drain", "compute-1")
    return cluster


def counters(cluster, node, *names):
    samples = cluster.metrics(node)
    return [samples[f"tidemq_compute_{name}_total"] for name in names]


def test_quotes_in_the_json_of_tidebench(cluster):
    done = processes.attempt(BIN / "tidebench", "--endpoint", cluster.address(), "--topic", "nope", "--access-key", cluster.keys[0],
                             "--secret-key", cluster.keys[1], "--tls", "--connections", 1, "--warmup", "0ms", "--seconds", "1s")
    assert '"nope"' in json.loads(done.stdout)["firstFailure"]


def test_drained_node_is_relaying(drained):
    drained.expect(0, r"^compute-1 +relaying ", "compute", "list")
    states = sorted((node["state"], node["forwarding"]) for node in drained.query("compute", "list"))
    assert states == [("relaying", True), ("serving", False)]
    drained.expect(0, "^sent 8, failed 0, in doubt 0 in ", "message", "send", "demo", "--count", 8)
    for node, names in (("compute-1", ("relays", "forwards")), ("compute-2", ("relays_served", "forwards_served"))):
        old, new = counters(drained, node, *names)
        assert old == new > 0


def test_uncertain_send_is_in_doubt(drained, spawn, folder, cleanup):
    """Both nodes die under a send, which leaves a forward and the send uncertain."""
    drained.run("message", "send", "demo", "--count", 8)  # A forward is uncertain only if its connection was already open.
    before = counters(drained, "compute-1", "relays")
    # A drained node ends when it hears that no other is left, and its metrics go with it. So nobody may declare compute-2 lost.
    cleanup.callback(drained.attempt, "dev", "kill", "meta-1", "--signal", "CONT")
    drained.kill_node("meta-1", "STOP")
    drained.kill_node("compute-2", "STOP")
    with (folder / "send.json").open("w") as output:
        sender = spawn("sender", BIN / "tidectl", "message", "send", "demo", "-o", "json", env=drained.environment(), stdout=output)
    wait_until(lambda: counters(drained, "compute-1", "relays") > before, "the send is not forwarded")
    drained.kill_node("compute-2")
    wait_until(lambda: counters(drained, "compute-1", "relays_doubtful") > [0], "no forward is uncertain")
    old, new = counters(drained, "compute-1", "relays_doubtful", "forwards_uncertain")
    assert old == new
    drained.kill_node("compute-1")
    sender.wait()
    sent = json.loads((folder / "send.json").read_text())
    assert sent["inDoubt"] == sent["uncertain"] == 1


def test_doubt_in_tidedump(cluster):
    cluster.run("message", "send", "demo")
    cluster.run("dev", "down")
    journal = processes.run(BIN / "tidedump", "journal", cluster.folder / "storage-1/data")
    assert re.search(r" TABLE .* doubt=([01]) unverified=\1$", journal, re.M)
