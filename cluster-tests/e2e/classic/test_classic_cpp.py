"""The classic C++ library, which the classic Python clients use too, sends and consumes on a cluster with two compute nodes."""
import platform

import pytest
from classic.case import assert_in_order, expect

__test__ = platform.machine() == "x86_64"  # The PyPI package has the library for no other processor.
pytestmark = pytest.mark.clients("cpp")


def texts(drafts):
    """The library's C interface has neither flags nor binary bodies."""
    return [{**draft, "body": draft["body"].partition(b"\0")[0], "flag": 0} for draft in drafts]


@pytest.mark.clients("cpp", merge="cpp")
def test_sync(case):
    """A producer and a consumer share their connections, and the consumer's first heartbeat creates its group."""
    case.create_topic()
    sent = case.producer(instance="both").send(texts(case.drafts(20)))
    arrived = expect(sent, case.consumer(instance="both"))
    assert {message["body"]: message["offset"] for message in arrived} == {message["body"]: message["sent"]["offset"] for message in sent}


def test_one_way_with_a_filter(case):
    case.create_topic()
    sent = case.producer().send(texts(case.drafts(30)), "oneway")
    expect([message for message in sent if message["tag"] != "tag1"], case.consumer(expression="tag0 || tag2"))


def test_orderly(case):
    case.create_topic()
    sent = case.producer().send(texts(case.ordered_drafts(48)))
    assert_in_order(sent, expect(sent, case.consumer("orderly")))


def test_retry(case):
    case.create_topic()
    sent = case.producer().send(texts(case.drafts(4, {"failures": "1"})))
    assert {message["retries"] for message in expect(sent, case.consumer())} == {1}


def test_broadcast(case):
    case.create_topic()
    consumers = [case.consumer(settings={"MessageModel": "BROADCASTING"}) for _ in range(2)]
    sent = case.producer().send(texts(case.drafts(12)))
    for consumer in consumers:
        expect(sent, consumer)


def test_restart(case):
    """The next consumer continues behind the commits that the library makes when it shuts down."""
    case.create_topic()
    producer, first = case.producer(), case.consumer()
    expect(producer.send(texts(case.drafts(20))), first)
    first.stop()
    case.wait_for_commits()
    expect(producer.send(texts(case.drafts(20))), case.consumer())
