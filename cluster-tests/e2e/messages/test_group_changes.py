"""Each change of an operator reaches each kind of running consumer. classic/test_classic_changes.py adds those that are stuck."""
import time

import pytest
from classic.case import QUIET_SECONDS
from harness.wait import wait_until
from listeners import CLASSIC, GRPC, NAME, Listener

pytestmark = pytest.mark.setup("clients")
KINDS = [*GRPC, *CLASSIC]
SKIPS = {"reset": ("group", "reset", NAME, "--to", "latest", "--yes"), "purge": ("topic", "purge", NAME, "--yes")}


@pytest.fixture
def listener(kind, cluster, new_agent, new_application):
    return Listener(kind, cluster, new_agent, new_application)


def start_and_finish(listener, *group_flags):
    """Returns the first bodies, which a running consumer has finished."""
    listener.create(*group_flags)
    bodies = listener.send(6)
    listener.start()
    listener.expect(bodies)
    listener.wait_for_no_lag()
    return bodies


@pytest.mark.parametrize("kind", KINDS)
def test_replay(listener):
    old = start_and_finish(listener)
    listener.cluster.run("group", "reset", NAME, "--to", "earliest", "--yes")
    listener.expect(old + old)
    listener.expect(old + old + listener.send(4))
    listener.wait_for_no_lag()


@pytest.mark.parametrize("kind", KINDS)
def test_pause_and_skip(listener):
    """A paused consumer gets nothing. After a resume it gets what has waited, unless a reset or a purge has taken that."""
    expected = start_and_finish(listener)
    for change in (None, *SKIPS.values()):
        listener.cluster.run("group", "pause", NAME)
        waiting = listener.send(4)
        listener.expect(expected)
        if change is not None:
            listener.cluster.run(*change)
        listener.cluster.run("group", "resume", NAME)
        expected += (waiting if change is None else []) + listener.send(4)
        listener.expect(expected)
        listener.wait_for_no_lag()


@pytest.mark.parametrize("kind", ["grpc-push", "grpc-ordered"])
def test_attempts_and_retry_interval(listener):
    """With the old settings, the message would fail twice an hour apart, and become a dead letter."""
    old = start_and_finish(listener, "--max-attempts", 2, "--retry", "fixed:1h")
    listener.cluster.run("group", "update", NAME, "--max-attempts", 5, "--retry", "fixed:1s")
    time.sleep(QUIET_SECONDS)
    listener.expect(old + listener.send(1, prefix="4"))
    assert listener.shown()["deadLetters"] == 0


@pytest.mark.parametrize("kind", [pytest.param("grpc-ordered", marks=pytest.mark.merge)])
@pytest.mark.parametrize("target", ["earliest", "latest"])
def test_reset_keeps_the_order(listener, target):
    """A message group waits for the consumer that still holds its messages. Others do not wait."""
    cluster = listener.cluster
    listener.create()
    held = listener.send(1, suffix="-held", message_group="a") + listener.send(2, message_group="a")
    listener.start()
    wait_until(lambda: listener.heard, "the listener holds no message")
    member, = listener.shown()["members"]
    advice = cluster.attempt("group", "reset", NAME, "--to", target, "--yes").stderr
    assert f"one that is stuck needs a restart: {member['clientId']}" in advice
    later, other = listener.send(2, message_group="a"), listener.send(1, message_group="b")
    listener.expect(other)
    assert listener.shown()["staleBatches"] == 1
    assert f"Restart this consumer if it is stuck: {member['clientId']}" in cluster.run("group", "show", NAME)
    listener.agent.ask("release")
    expected = other + held + (held if target == "earliest" else []) + later
    listener.expect(expected)
    assert listener.bodies() == expected
    assert listener.shown()["staleBatches"] == 0


@pytest.mark.parametrize("kind", ["lite-pull", "assigned-pull"])
def test_first_position(listener):
    """A consumer that has got nothing yet has a position all the same, so its next run starts there."""
    listener.create()
    listener.start()
    wait_until(lambda: listener.shown()["topics"], "the group gets no position")
