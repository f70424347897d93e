"""Frameworks and programs that build on the classic protocol work unchanged. Their sources are in integrations.d."""
import re
import shutil
import string
from pathlib import Path

import pytest
from harness import clients, processes
from harness.wait import wait_until

SOURCES = Path(__file__).with_name("integrations.d")
SECONDS = 120
# Streams 1.1.1 saves the state of its queues in the order of their hashes, and stops at the source's queue, which has no state. With
# this name and the job's name, that queue comes last.
WORDS = "streams-words"

pytestmark = [pytest.mark.slow, pytest.mark.setup("clients")]


def java(cluster, folder, classes):
    """A client that is given no name server would ask a host on the internet for one."""
    return [*clients.quick_java(), f"-Duser.home={folder}", f"-Djava.io.tmpdir={folder}", f"-Drocketmq.namesrv.addr={cluster.address()}",
            "-cp", classes]


def command(cluster, folder, name):
    built = clients.BUILT / f"classic-{name}"
    if name == "ali-ons":
        clients.build("node", f'make_client {built.name} make_node "{SOURCES / name}"/{{main.js,package-lock.json,package.json}}')
        return ["node", built / "main.js"]
    clients.build("java", f'make_client {built.name} make_java "{SOURCES / name}"/{{Main.java,pom.xml}}')
    return [*java(cluster, folder, f"{built}/classes:{(built / 'classpath.txt').read_text()}"), "integration.Main"]


def wait_for_no_lag(cluster, group, topics=1):
    """A group that has committed nothing lists no topic."""
    def shown():
        return cluster.report("group", "show", group, "--lag")

    wait_until(lambda: (state := shown()).get("lag") == 0 and len(state["topics"]) >= topics, shown, SECONDS)


@pytest.mark.parametrize("name", ["cloud-stream", "camel", "ons", "ali-ons"])
def test_framework(cluster, folder, spawn, name):
    """The program gets the name server, the two keys and a topic. It sends 20 messages, and prints each one that it consumes."""
    cluster.run("topic", "create", name)
    program = spawn(name, *command(cluster, folder, name), cluster.address(), *cluster.keys, name,
                    env=processes.plain_environment() | {"HOME": str(folder)})

    def received():
        return sorted(re.findall(r"(?m)^received (.*)\n", program.output()))

    wait_until(lambda: len(received()) >= 20, program.output, SECONDS)
    wait_for_no_lag(cluster, f"GID_{name}" if name.endswith("ons") else name)
    assert received() == sorted(f"body{number} tag{number} key{number}" for number in range(1, 21))


def test_streams(cluster, folder, cleanup, spawn):
    """A job of RocketMQ Streams creates its static topic, counts by key, and continues its counts after a restart."""
    cleanup.callback(shutil.rmtree, "/tmp/rocksdb/ROCKETMQ_STREAMS_counter_0", ignore_errors=True)  # Streams has no setting for this path.
    cluster.run("topic", "create", WORDS, "--queues", 1)
    cluster.run("user", "create", "streams", "--admin", "--from", "127.0.0.1/32")  # Streams cannot sign its requests.
    words = [*command(cluster, folder, "streams"), cluster.address(), WORDS]
    job = spawn("job", *words)

    def counts(word):
        return [int(count) for count in re.findall(rf"(?m)^\(key={word}, value=(\d+)\)$", job.output())]

    def reads_all_queues():
        """A new job starts at the end of each queue. The 26 letters reach all queues of its shuffle topic."""
        cluster.run("message", "send", WORDS, " ".join(string.ascii_lowercase))
        return all(map(counts, string.ascii_lowercase))

    def count_line(suffix):
        total = len(counts(f"[a-z]+{suffix}")) + 4
        cluster.run("message", "send", WORDS, f"tide{suffix} moon{suffix} tide{suffix} tide{suffix}")
        wait_until(lambda: len(counts(f"[a-z]+{suffix}")) >= total, lambda: job.output()[-3000:], SECONDS)
        return counts(f"tide{suffix}"), counts(f"moon{suffix}")

    wait_until(reads_all_queues, lambda: job.output()[-3000:], SECONDS)
    # Streams waits only 50 ms for its saved state, and then starts without it. So a busy machine gets three tries, each with new words.
    for suffix in (1, 2, 3):
        assert count_line(suffix) == ([1, 2, 3], [1])
        wait_for_no_lag(cluster, "counter___source_shuffle_group", topics=2)
        job.kill()
        job = spawn("job", *words)
        if count_line(suffix) == ([1, 2, 3, 4, 5, 6], [1, 2]):
            return
    pytest.fail(f"The counts do not continue: {counts('tide3')}")


def test_benchmark(cluster, folder, spawn):
    """Each producer of Apache's benchmark sends to its default topic, and the consumer receives these messages."""
    jars = clients.build("java", f'download java "{SOURCES}/benchmark/pom.xml" maven_classpath >&2 && cat "$have/classpath.txt"')

    def start(name, log):
        return spawn(log, *java(cluster, folder, jars), f"org.apache.rocketmq.example.benchmark.{name}", "-n", cluster.address(),
                     "-a", "true", "-ak", cluster.keys[0], "-sk", cluster.keys[1], "-w", 1)

    def stored():
        return sum(queue["maxOffset"] for queue in cluster.report("topic", "show", "BenchmarkTest").get("owners", []))

    def sends(name, attempt):
        """A cold JVM on a busy machine can exceed the 3 s of its first request for a route. That ends the thread of BatchProducer."""
        goal, producer = stored() + 200, start(name, f"{name}-{attempt}")
        wait_until(lambda: stored() >= goal or re.search("Exception in thread .*RemotingTimeoutException", producer.output()),
                   producer.output, SECONDS)
        has_sent = stored() >= goal
        producer.kill()
        return has_sent

    for name in ("Producer", "BatchProducer", "TransactionProducer"):
        assert any(sends(name, attempt) for attempt in (1, 2, 3)), f"{name} times out at each start"
    consumer = start("Consumer", "Consumer")
    wait_until(lambda: cluster.query("topic", "show", "BenchmarkTest")["receiveRate"] > 0, consumer.output, SECONDS)
    wait_for_no_lag(cluster, "benchmark_consumer")
