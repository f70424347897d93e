"""A local cluster renews its certificates without a restart. libfaketime lets the days pass."""
import os
import re
import shutil
import signal

import pytest
from harness.wait import wait_until
from node_tools import faketime

pytestmark = pytest.mark.setup("check")
DAY = 86400


def set_day(folder, day):
    (folder / "time.new").write_text(f"+{day}d\n")
    (folder / "time.new").rename(folder / "time")


@pytest.fixture
def cluster(new_cluster, folder, monkeypatch):
    set_day(folder, 0)
    for name, value in {**faketime(), "FAKETIME_TIMESTAMP_FILE": str(folder / "time"), "FAKETIME_NO_CACHE": "1"}.items():
        monkeypatch.setenv(name, value)
    cluster = new_cluster()
    cluster.start({}, "--storage", 1)
    pids = [cluster.pid(node) for node in cluster.nodes()]
    yield cluster
    assert [cluster.pid(node) for node in cluster.nodes()] == pids, "A node was restarted."


def await_renewal(cluster, day):
    def days_left():
        pairs = [*((node, "node") for node in cluster.nodes()), ("compute-1", "public")]
        return [cluster.metrics(node)[f'tidemq_certificate_expires_seconds{{certificate="{kind}"}}'] / DAY for node, kind in pairs]
    wait_until(lambda: cluster.succeeds("topic", "list", "--timeout", "10s"), f"the operator is refused on day {day}")
    wait_until(lambda: cluster.succeeds("message", "send", "demo", "hello", "--timeout", "10s"), f"a client cannot send on day {day}")
    wait_until(lambda: all(10 <= days <= 30 for days in days_left()), days_left)


def test_new_connections_work_for_400_days(cluster, folder):
    for day in (15, 29, 31, 45, 400):
        set_day(folder, day)
        await_renewal(cluster, day)


def test_both_sides_give_the_date_of_an_expired_certificate(cluster, folder):
    old = shutil.copytree(cluster.folder / "operator", folder / "operator")
    set_day(folder, 400)
    await_renewal(cluster, 400)
    for command in ("topic list", "instance list", "shard list", "cluster status", "cluster time", "storage remove storage-1"):
        assert "our certificate: it expired on 20" in cluster.attempt(*command.split(), "--tls", old, "--timeout", "3s").stderr
    assert re.search("tls.refused.*the peer's certificate expired on 20", cluster.log("meta-1"))


def test_sighup_refuses_half_a_file_and_loads_a_whole_one(cluster):
    def reload(node, event):
        before = cluster.log(node).count(event)
        os.kill(cluster.pid(node), signal.SIGHUP)
        wait_until(lambda: cluster.log(node).count(event) > before, f"{node} does not log {event}", 5)  # sooner than by itself
    path = cluster.folder / "meta-1/tls/node.pem"
    whole = path.read_bytes()
    path.write_bytes(whole[:300])
    reload("meta-1", "WARN certificate.refused")
    cluster.run("topic", "list")
    path.write_bytes(whole)
    for node in cluster.nodes():
        reload(node, "certificate.loaded")
