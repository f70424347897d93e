"""SQL92 filters, PRIORITY messages and lite topics. Two compute nodes share the shards, so that they forward calls to each other."""
import json

import pytest
from harness import clients, processes
from message_commands import client_of, create, import_into

pytestmark = pytest.mark.setup("test")
SHORT = "sql_sets sql_push sql_refused priority lite_selective lite_exclusive lite_retried lite_refused lite_quotas".split()
RESTART_EACH = 'for node in compute-1 compute-2; do "$0" dev kill $node; "$0" dev start $node --timeout 120s; done'


@pytest.mark.parametrize("part", [*(pytest.param(part, marks=pytest.mark.short) for part in SHORT),
                                  *(pytest.param(part, marks=pytest.mark.slow) for part in ("lite_expires", "lite_failover"))])
def test_java(part, new_cluster, folder):
    """Filters.java describes the parts."""
    clients.build("java", 'make_client filters make_java "$root"/cluster-tests/e2e/messages/filters-priority-lite.d/*.java '
                          '"$clients/java/pom.xml"')
    cluster = new_cluster()
    cluster.start({"compute.lite-topics": 20, "compute.lite-subscriptions": 20}, "--compute", 2)
    for words in ("topic create sql", "topic create priority --type priority", "topic create lite --type lite",
                  "topic create brief --type lite --lite-ttl 1s", "group create quick --retry fixed:100ms",
                  "group create exclusive --lite exclusive", "group create twice --max-attempts 2 --retry fixed:1s"):
        cluster.run(*words.split())
    classes = f"{clients.BUILT}/filters/classes:{(clients.BUILT / 'filters/classpath.txt').read_text()}"
    processes.assert_checks(processes.attempt(
        "java", "-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", classes, f"-Drocketmq.log.root={folder}", "Filters", cluster.address(),
        *cluster.keys, part, "sh", "-ec", RESTART_EACH, cluster.programs / "tidectl", env=cluster.environment()))


@pytest.mark.short
def test_tidectl_takes_sql(cluster):
    import_into(cluster, create(cluster, "sql"), ({"body": "x", "properties": {"n": str(n)}, "queue": n} for n in range(60)))
    wanted = ("--sql", "n IN ('7', '11')", "--count", 2, "--wait", "60s")
    received = cluster.query("message", "receive", "sql", "--group", "by-hand", *wanted)["messages"]
    tailed = map(json.loads, cluster.run("message", "tail", "sql", "--from", "earliest", *wanted, "-o", "json").splitlines())
    for messages in (received, tailed):
        assert sorted(int(message["properties"]["n"]) for message in messages) == [7, 11]
    cluster.expect(2, "there is no LIKE", "message", "receive", "sql", "--group", "by-hand", "--sql", "n LIKE '1%'")


@pytest.mark.short
def test_a_filtered_tail_reaches_the_end(cluster):
    """Each queue ends with more unwanted messages than one pull looks at."""
    cluster.run("message", "send", create(cluster, "many", "--queues", 8), "--tag", "rare", "--count", 3)
    cluster.run("message", "send", "many", "--tag", "common", "--count", 20000, "--timeout", "10m")
    for node in cluster.names("compute"):
        flags = ("--client", client_of(cluster, node), "--from", "earliest", "--tag", "rare", "--wait", "1ms")
        assert len(cluster.run("message", "tail", "many", *flags).splitlines()) == 3
