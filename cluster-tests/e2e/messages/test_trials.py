"""A message that kills its consumer becomes a dead letter, and the messages that the consumer held beside it do not."""
import contextlib

import pytest
from application.agent import Ended
from harness.wait import WAIT_SECONDS, wait_until
from listeners import NAME, Listener

pytestmark = pytest.mark.setup("clients")


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({"invisible-push": "3s"}, "--compute", 2)


@pytest.mark.parametrize("kind", [pytest.param("grpc-push", marks=pytest.mark.merge), "grpc-ordered", "pop"])
def test_only_the_killers_are_buried(kind, cluster, new_agent, new_application):
    """The messages lie in all shards. One attempt is allowed, so each crash makes suspects of all that the consumer has."""
    listener = Listener(kind, cluster, new_agent, new_application)
    listener.create("--max-attempts", 1, "--retry", "fixed:1s", queues=8)
    killers, sound = listener.send(2, suffix="-kills"), listener.send(10, suffix="-slow")
    listener.start()

    def is_over():
        if not listener.is_running():
            listener.start()
        return (group := listener.shown())["deadLetters"] >= len(killers) and group["lag"] == 0

    wait_until(is_over, listener.shown, (1 + len(killers)) * WAIT_SECONDS)  # The wait includes a new JVM after each crash.
    assert set(listener.bodies()) == set(sound)
    assert listener.shown()["deadLetters"] == len(killers)
    letter, *_ = cluster.query("message", "dlq", "list", NAME)["messages"]
    story = [event["event"] for event in cluster.query("message", "story", letter["messageId"])["events"]]
    assert [word for word in story if word in ("tried-alone", "dead-lettered")][-2:] == ["tried-alone", "dead-lettered"]


def test_a_killer_buries_nothing_of_another_group_in_its_process(cluster, new_agent, new_application):
    """The killer has more attempts, so its ordinary deliveries fall into the other group's trials."""
    listener = Listener("grpc-push", cluster, new_agent, new_application)
    listener.create("--max-attempts", 1, "--retry", "fixed:1s")
    cluster.run("topic", "create", "other")
    cluster.run("group", "create", "other", "--max-attempts", 3, "--retry", "fixed:1s")
    cluster.run("message", "send", "other", "0m-kills")
    sound = listener.send(6, suffix="-slow")

    def is_over():
        if listener.agent is None or not listener.is_running():
            listener.start()
            with contextlib.suppress(Ended):
                listener.agent.ask("push", "other", "other", timeout=WAIT_SECONDS)
        return cluster.query("group", "show", "other")["deadLetters"] == 1 and listener.shown()["lag"] == 0

    wait_until(is_over, listener.shown)
    assert set(listener.bodies()) == set(sound)
    assert listener.shown()["deadLetters"] == 0
