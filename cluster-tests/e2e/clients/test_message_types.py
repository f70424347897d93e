"""The official gRPC clients with normal, FIFO, delayed and transactional messages: the checks of message-types.d/checks.txt."""
import json
import os
import sys
from pathlib import Path

import pytest
from harness import clients
from harness.processes import ROOT
from harness.wait import wait_until

sys.path.append(str(ROOT / "cluster-tests/lib/application"))  # Its modules import one another without the package's name.
from application import judge  # noqa: E402
from application.play import OTHER_ATTEMPTS, POISON_ATTEMPTS, RETRY_MS, TYPES, Play, now_us, together  # noqa: E402

# Only waiting is shortened. A transaction whose decision is held up by a stall is not given up.
SETTINGS = {"transaction-first-check": "2s", "transaction-check-interval": "2s", "transaction-check-max": 1000,
            "transaction-sender-wait": "2s", "invisible-push": "15s", "meta.growth-wait": "2s"}
KILLS = (("compute-1",), ("compute-2", "storage-1"), ("storage-2",), ("compute-1", "storage-3"))  # Each tuple is killed together.
REQUEST_TIMEOUT_US = 3000000  # of every client
LANGUAGES = ["java", "go", "python", "node", "rust"]
if os.environ.get("TIDE_CPP_CLIENT"):  # No registry has this client.
    LANGUAGES.append(pytest.param("cpp", marks=[pytest.mark.slow, pytest.mark.setup("cpp")]))

pytestmark = [pytest.mark.alone, pytest.mark.setup("clients"), pytest.mark.parametrize("language", LANGUAGES)]


class Stage:
    """What a Play and its judge need to know about the cluster."""
    QUEUES = 4

    def __init__(self, cluster):
        self.cluster, self.folder, self.keys, self.kills = cluster, cluster.folder, cluster.keys, []

    def endpoints(self, language):
        addresses = [self.cluster.address(node) for node in self.cluster.names("compute")]
        return addresses[0] if language == "node" else ("," if language == "rust" else ";").join(addresses)

    def stored(self, topic):
        """Returns no messages if the topic does not exist yet."""
        text = self.cluster.attempt("message", "tail", topic, "--from", "earliest", "--wait", "500ms", "-o", "json").stdout
        return [json.loads(line) | {"seenUs": now_us()} for line in text.splitlines()]

    def may_be_repeated(self, answer):
        """Whether a client had a reason to repeat this send at another broker, which makes a second message."""
        return not answer.ok or answer.t1 - answer.t0 >= REQUEST_TIMEOUT_US or any(
            answer.t0 <= end and begin <= answer.t1 for begin, end in self.kills)


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start(SETTINGS, "--storage", 3, "--compute", 2)


@pytest.fixture
def play(cluster, language):
    if language == "cpp":
        clients.shell('cpp_client "$clients/cpp"')
    else:
        clients.build_grpc(language)
    play = Play(language, Stage(cluster))
    for kind, topic in play.topics.items():
        is_fifo = kind in ("fifo", "poison")
        cluster.run("topic", "create", topic, "--type", "fifo" if is_fifo else kind, "--queues", Stage.QUEUES)
        for consumer in play.consumers:
            cluster.run("group", "create", play.group(kind, consumer), "--order", "fifo" if is_fifo else "concurrent",
                        "--retry", f"fixed:{RETRY_MS}ms", "--max-attempts", POISON_ATTEMPTS if kind == "poison" else OTHER_ATTEMPTS)
    yield play
    play.stop()
    judge.keep(play)


def assert_verdicts(play, round_name):
    verdicts, problems = play.settle(lambda: judge.verdicts(play, round_name)), {}
    for line in (Path(__file__).with_name("message-types.d") / "checks.txt").read_text().splitlines():
        if not line.startswith("#"):
            rounds, name, without, *_ = [part.strip() for part in f"{line}|".split("|")]
            if round_name in rounds.split() and play.language not in without.partition(":")[0].split():
                problems[name] = verdicts[name]
    assert problems and not any(problems.values()), "\n".join(f"{name}: {problem or 'ok'}" for name, problem in problems.items())


def test_calm(play, is_full):
    play.calm(600 if is_full else 60)
    assert_verdicts(play, "calm")


def grow(cluster, play):
    """Doubles the shards and the queues, and waits until a new queue of each unordered type has a message."""
    def unused():
        topics = [cluster.query("topic", "show", play.topics[kind]) for kind in TYPES if kind != "fifo"]
        return [topic["topic"] for topic in topics if not any(queue["maxOffset"] for queue in topic["owners"][Stage.QUEUES:])]

    play.before_kill()
    cluster.run("instance", "update", "default", "--shards", 2 * Stage.QUEUES)
    play.recall(play.to_recall)
    for kind in TYPES:
        cluster.run("topic", "update", play.topics[kind], "--queues", 2 * Stage.QUEUES)
    wait_until(lambda: not unused(), lambda: f"the new queues of {unused()} are empty", 180)


def kill_and_restart(cluster, play, nodes):
    play.before_kill()
    play.cluster.kills.append([now_us(), float("inf")])
    for node in nodes:
        cluster.kill_node(node)
    play.goes_on(1)
    play.recall(play.to_recall)
    together(*(lambda node=node: cluster.start_node(node) for node in nodes))
    play.goes_on(len(TYPES))
    play.cluster.kills[-1][1] = now_us()


def test_kills(cluster, play, is_full):
    """While all types flow, the instance grows, and nodes of both roles are killed. The history includes a calm round before that."""
    play.calm(60)
    play.settle(lambda: None)
    play.orphans()
    play.flow()
    grow(cluster, play)
    for nodes in KILLS * 4 if is_full else KILLS[:2]:
        kill_and_restart(cluster, play, nodes)
    play.ebb()
    assert_verdicts(play, "kills")
