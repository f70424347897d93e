"""A message that kills its consumer becomes a dead letter, and the messages that the consumer held beside it do not."""
import pytest
from harness.wait import wait_until
from listeners import NAME, Listener

pytestmark = pytest.mark.setup("clients")


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({"invisible-push": "3s"}, "--compute", 2)
    return cluster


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

    wait_until(is_over, listener.shown)
    assert set(listener.bodies()) == set(sound)
    assert listener.shown()["deadLetters"] == len(killers)
    letter, *_ = cluster.query("message", "dlq", "list", NAME)["messages"]
    story = [event["event"] for event in cluster.query("message", "story", letter["messageId"])["events"]]
    assert [word for word in story if word in ("tried-alone", "dead-lettered")][-2:] == ["tried-alone", "dead-lettered"]
