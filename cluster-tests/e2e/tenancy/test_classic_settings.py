"""An instance's settings for classic clients, and the names and the topic type that those clients need."""
import re

import pytest
from tenant_tools import applying

SHOP = ("--instance", "shop")
CREATE, UPDATE = ("instance", "create", "shop", "--replicas", 1), ("instance", "update", "shop")


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({}, "--compute", 1)
    assert cluster.query(*CREATE)["autoCreateTopics"] is False
    return cluster


def test_automatic_creation_and_broker_name(cluster):
    cluster.expect(0, "broker name default; a send creates a missing topic", "instance", "show", "default")
    assert cluster.query(*UPDATE, "--auto-create-topics", "true")["autoCreateTopics"] is True
    assert cluster.query(*UPDATE, "--broker-name", "broker-a")["autoCreateTopics"] is True
    cluster.expect(0, "unchanged", *CREATE)
    cluster.expect(5, "different settings", *CREATE, "--broker-name", "b")
    assert cluster.query(*UPDATE, "--auto-create-topics", "false")["brokerName"] == "broker-a"
    cluster.expect(0, "broker name broker-a; a send does not create topics", "instance", "show", "shop")
    cluster.expect(0, "instance_update shop +auto-create-topics=false", "audit", "list")


def test_spare_broker(cluster):
    """A local cluster with one compute node has it off, also for later instances."""
    cluster.expect(0, "spare broker: off", "instance", "show", "default")
    assert cluster.query("instance", "show", "shop")["spareBroker"] is False
    cluster.expect(5, "different settings", *CREATE, "--spare-broker", "true")
    apply = applying(cluster, "instance: {spareBroker: true}")
    cluster.expect(0, r"~ instance shop \(spareBroker: false -> true\)", *apply, *SHOP)
    cluster.expect(0, "unchanged", *CREATE)
    cluster.expect(0, "0 updated, 0 deleted, 1 unchanged", *apply, *SHOP)
    assert cluster.query(*UPDATE, "--spare-broker", "false")["spareBroker"] is False
    cluster.expect(0, "instance_update shop +spare-broker=false", "audit", "list")


def test_delay_levels_and_pull_limit(cluster):
    assert cluster.query(*UPDATE, "--delay-levels", "2s 60s, 24h")["delayLevels"] == "2s,1m,1d"
    assert cluster.query(*UPDATE, "--max-pull-messages", 1024)["delayLevels"] == "2s,1m,1d"
    cluster.expect(0, "unchanged", *CREATE)
    for levels in "", "5", "1s,,2s", "1s,", "0s", "1.5s", "1w", "-1s", "9" * 20 + "d", ",".join(f"{n}s" for n in range(1, 66)):
        cluster.expect(2, "delay-levels", *UPDATE, f"--delay-levels={levels}", "--max-pull-messages", 7)
    cluster.expect(2, "max-delay", *UPDATE, "--delay-levels", "1s,41d")
    cluster.expect(2, "delay level of 86400 s", *UPDATE, "--max-delay", "1h")
    cluster.expect(2, "1 to 1024", *UPDATE, "--max-pull-messages", 1025)
    cluster.expect(0, "at most 1024 messages", "instance", "show", "shop")
    assert cluster.query(*UPDATE, "--delay-levels", "default")["delayLevels"].startswith("1s,5s,10s,30s,1m,")


def test_invalid_values_are_refused(cluster):
    for flag in "--auto-create-topics", "--spare-broker":
        cluster.expect(2, "true or false", *UPDATE, flag, "yes")
    cluster.expect(2, "a broker name has only", *UPDATE, "--broker-name", "a b")
    cluster.expect(2, "1 to 64 characters", *UPDATE, "--broker-name", "")
    cluster.expect(2, "line 1: spareBroker cannot be", *applying(cluster, "instance: {spareBroker: maybe}"), *SHOP)
    cluster.expect(2, "line 1: delayLevels cannot be", *applying(cluster, 'instance: {delayLevels: "1s 2x"}'), *SHOP)
    cluster.run("topic", "create", "parcels", "--queues", 8)
    cluster.expect(2, "write-queues", "topic", "update", "parcels", "--write-queues", 0)
    cluster.expect(2, "more write queues than queues", "topic", "update", "parcels", "--write-queues", 9)
    for kind in "fifo", "lite", "priority":
        cluster.expect(2, f"a {kind.upper()} topic cannot have fewer", "topic", "create", kind, "--type", kind, "--queues", 4,
                       "--write-queues", 2)
    cluster.expect(2, "after its first character", "topic", "create", "%RETRY%g")
    for name in "CHECKPOINT_TOPIC", "TRANS_CHECK_MAX_TIME_TOPIC":
        cluster.expect(2, "reserved", "topic", "create", name)


def test_drain_and_pause_last_until_they_are_ended(cluster):
    cluster.run(*UPDATE, "--max-pull-messages", 1024)
    assert cluster.query("topic", "create", "parcels", "--queues", 8, "--write-queues", 2, *SHOP)["writeQueues"] == 2
    cluster.expect(0, "unchanged", "topic", "create", "parcels", "--queues", 8, *SHOP)
    cluster.run("group", "create", "billing", *SHOP)
    cluster.expect(0, "group billing paused", "group", "pause", "billing", *SHOP)
    assert cluster.query("group", "update", "billing", "--max-attempts", 5, *SHOP)["paused"] is True
    cluster.expect(0, r"group\.paused", "cluster", "health", "-o", "json")
    cluster.expect(0, "group billing is paused", "group", "list", *SHOP)
    plain = applying(cluster, "topics: [{name: parcels}]\ngroups: [{name: billing}]")
    cluster.expect(0, r"^~ group billing \(maxAttempts: 5 -> 17\)$", *plain, *SHOP)
    exported = cluster.run("export", *SHOP)
    assert len(re.findall(r"(?m)^ +(paused: true|writeQueues: 2|maxPullMessages: 1024)$", exported)) == 3, exported
    ending = applying(cluster, "instance: {delayLevels: [3s, 1H], maxPullMessages: 32}\ntopics: [{name: parcels, writeQueues: all}]\n"
                               "groups: [{name: billing, paused: false}]")
    cluster.expect(0, "0 created, 3 updated", *ending, *SHOP)
    cluster.expect(0, "0 updated, 0 deleted, 3 unchanged", *ending, *SHOP)
    assert cluster.query("topic", "show", "parcels", "--settings", *SHOP)["writeQueues"] == 8
    cluster.expect(0, "0 created, 3 updated", *applying(cluster, exported), *SHOP)
    assert cluster.query("group", "resume", "billing", *SHOP)["paused"] is False


def test_names_and_type_of_classic_topics(cluster):
    assert cluster.query("topic", "create", "anything", "--type", "mixed")["type"] == "mixed"
    cluster.expect(0, r"group ns%s%n\|g created", "group", "create", "ns%s%n|g")
    for topic in "ns%s%n|t", "RMQ_SYS_TRACE_TOPIC":
        cluster.expect(0, "created", "topic", "create", topic, "--queues", 1)
        assert cluster.query("message", "send", topic, "hello")["sent"] == 1
        cluster.expect(0, "hello", "message", "receive", topic, "--group", "ns%s%n|g", "--ack", "--wait", "30s")
    cluster.expect(0, r"ns%s%n\|t", "group", "show", "ns%s%n|g")
