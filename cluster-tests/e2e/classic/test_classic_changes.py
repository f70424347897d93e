"""An operator's reset or purge reaches every kind of running classic consumer, judged by what its listener gets."""
import time

import pytest
from classic.case import QUIET_SECONDS, assert_in_order, expect
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1 cpp", slow="4.9.8 go")
POISON = {"failures": "1000000"}
CHANGES = {"reset": lambda name: ("group", "reset", name, "--to", "latest", "--yes"),
           "purge": lambda name: ("topic", "purge", name, "--yes")}


def drafts(case, count, properties=None):
    """The C++ library takes neither flags nor binary bodies."""
    return [{**draft, "body": draft["body"].partition(b"\0")[0], "flag": 0} for draft in case.drafts(count, properties, selector=0)]


@pytest.mark.parametrize("kind", ["push", "orderly"])
def test_replay(case, kind):
    """The group gets each message once more, and then the new ones."""
    case.create_topic()
    consumer, producer = case.consumer(kind), case.producer()
    old = producer.send(drafts(case, 10))
    expect(old, consumer)
    case.wait_for_commits()
    case.cluster.run("group", "reset", case.name, "--to", "earliest", "--yes")
    new = producer.send(drafts(case, 5))
    arrived = expect(old + old + new, consumer)
    if kind == "orderly":
        assert_in_order(old + new, arrived[len(old):])
    case.wait_for_commits()


@pytest.mark.parametrize("change", CHANGES)
@pytest.mark.parametrize("behind", [5, 1200])
def test_stuck(case, change, behind):
    """An orderly consumer is stuck at a message. With 1,200 behind it, its cache is full and it makes no pull."""
    case.create_topic()
    consumer, producer = case.consumer("orderly", settings={"MaxReconsumeTimes": 1000000}), case.producer()
    producer.send(drafts(case, 1, POISON) + drafts(case, behind))
    wait_until(lambda: len(consumer.messages("failed")) >= 2, "the listener does not fail")
    time.sleep(QUIET_SECONDS)
    case.cluster.run(*CHANGES[change](case.name))
    expect(producer.send(drafts(case, 5)), consumer)
    case.wait_for_commits()


@pytest.mark.clients("5.5.1 go", slow="4.9.8")
def test_broadcasting_consumer(case):
    """Java follows the reset. Go cannot, so the command names it."""
    case.create_topic()
    consumer = case.consumer(settings={"MessageModel": "BROADCASTING", "ConsumeFromWhere": "CONSUME_FROM_FIRST_OFFSET"})
    sent = case.producer().send(drafts(case, 3))
    expect(sent, consumer)
    member, = case.cluster.query("group", "show", case.name)["members"]
    reset = ("group", "reset", case.name, "--topic", case.name, "--to", "earliest", "--yes")
    assert f"has broadcasting consumers: {member['clientId']}." in case.cluster.attempt(*reset, "--dry-run").stderr
    advice = case.cluster.attempt(*reset).stderr
    assert case.cluster.query("group", "show", case.name)["topics"] == [], "nobody would advance these offsets"
    if case.agent.is_java:
        assert f"were told, and follow within 30 s: {member['clientId']}" in advice and "warning" not in advice
        expect(sent + sent, consumer)
    else:
        assert f"has broadcasting consumers: {member['clientId']}." in advice and "needs a restart" in advice
