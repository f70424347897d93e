"""The wall clocks of all nodes are wrong together, by libfaketime. Messages still flow, and cluster time waits for an operator."""
import json
import time
from datetime import datetime
from pathlib import Path

import pytest
from fault_steps import SHORT_TRY, receive, retry, send, start
from harness.wait import wait_until

pytestmark = pytest.mark.setup("check")


@pytest.fixture
def set_clocks(folder, monkeypatch):
    """Sets the offset of the wall clock, such as +3h, for all programs of the test."""
    def set_offset(offset):
        (folder / "time.new").write_text(f"{offset}\n")
        (folder / "time.new").replace(folder / "time")
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    assert library, "libfaketime is not installed. Run: tools/setup check"
    set_offset("+0")
    for name, value in {"LD_PRELOAD": library, "FAKETIME_TIMESTAMP_FILE": folder / "time", "FAKETIME_NO_CACHE": 1,
                        "FAKETIME_DONT_FAKE_MONOTONIC": 1, "NO_FAKE_STAT": 1}.items():
        monkeypatch.setenv(name, str(value))
    return set_offset


@pytest.fixture
def cluster(set_clocks, new_cluster):
    """One message is stored, and is invisible for a minute when the clocks jump."""
    cluster = start(new_cluster, "--storage", 1)
    await_time(cluster, waits=False)
    assert_stored(cluster, hours_ahead=0)
    assert cluster.query("message", "receive", "demo", "--group", "late", "--count", 1, "--invisible", "60s")["received"] == 1
    return cluster


def await_time(cluster, waits):
    wait_until(lambda: cluster.report("cluster", "time", *SHORT_TRY).get("waits") is waits, lambda: cluster.attempt("cluster", "time"))


def assert_stored(cluster, hours_ahead):
    """Sends a message, and compares its store time with the true time."""
    sent, = send(cluster, 1)
    expected = time.time() + hours_ahead * 3600
    messages = map(json.loads, cluster.run("message", "tail", "demo", "--from", "earliest", "--wait", "3s", "-o", "json").splitlines())
    stored, = (message["stored"] for message in messages if message["messageId"] == sent)
    assert datetime.fromisoformat(stored).timestamp() == pytest.approx(expected, abs=15)


def accept_clocks(cluster):
    await_time(cluster, waits=True)
    cluster.run("cluster", "time", "accept")


@pytest.mark.parametrize("leap", ["+400d", "-3h"])
def test_cluster_time_does_not_follow_a_leap(cluster, set_clocks, leap):
    set_clocks(leap)
    await_time(cluster, waits=True)
    retry(cluster, "message", "tail", "demo", "--from", "earliest", "--count", 1)  # The nodes renew their certificates after a leap.
    assert_stored(cluster, hours_ahead=0)
    set_clocks("+0")
    await_time(cluster, waits=False)
    assert "ERROR cluster.time_waits" in cluster.log("meta-1")
    assert len(set(receive(cluster, 2))) == 2


def test_an_accepted_leap_survives_a_restart_and_can_be_set_back(cluster, set_clocks):
    set_clocks("+30h")
    accept_clocks(cluster)
    assert_stored(cluster, hours_ahead=30)
    set_clocks("+0")
    cluster.run("dev", "down")
    cluster.start({}, "--storage", 1)
    assert_stored(cluster, hours_ahead=30)
    accept_clocks(cluster)
    assert_stored(cluster, hours_ahead=0)
    assert "WARN shard.time_set_back" in cluster.log("compute-1")
    assert len(set(receive(cluster, 4))) == 4


def test_a_start_after_a_weekend_is_no_leap(cluster, set_clocks):
    cluster.run("dev", "down")
    set_clocks("+60h")
    cluster.start({}, "--storage", 1)
    await_time(cluster, waits=False)
    assert_stored(cluster, hours_ahead=60)
    assert "INFO cluster.paused" in cluster.log("meta-1")
