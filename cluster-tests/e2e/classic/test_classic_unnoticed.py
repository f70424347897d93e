"""Faults that a classic application cannot notice: one-way sends that have to wait, and two consumers with one client id."""

import pytest
from classic.case import assert_in_order, expect, expect_at_least_once
from harness.wait import wait_until

pytestmark = pytest.mark.clients("5.5.1 go", slow="4.9.8")


def test_under_cap(case):
    """A burst of one-way sends above a topic's cap arrives whole."""
    case.create_topic("--max-send-tps", 100)
    producer = case.producer(instance="capped")
    sent = producer.send(case.ordered_drafts(600), "oneway")
    arrived = expect(sent, case.consumer())
    if case.agent.is_java:  # Go does not mark its one-way sends, so they have no order.
        assert_in_order(sent, sorted(arrived, key=lambda message: message["offset"]))


@pytest.mark.clients("5.5.1", slow="4.9.8")
def test_dropped(case):
    """Cluster health names one-way sends that were dropped."""
    case.create_topic()
    case.producer(instance="invalid").send(case.drafts(3, {"TIMER_DELAY_SEC": "999999999"}), "oneway")

    def health() -> str:
        return case.cluster.attempt("cluster", "health").stdout

    wait_until(lambda: "one_way.dropped" in health(), health)
    assert any(f'topic="{case.name}"' in log.read_text() for log in case.cluster.folder.glob("compute-*/log"))


@pytest.mark.clients("5.5.1", slow="4.9.8 go")
def test_twins(case, new_agent):
    """Two consumers with one client id on one host are reported, and one goes on without the other."""
    def duplicates(group: str) -> list[bool]:
        return [member["duplicate"] for member in case.cluster.query("group", "show", group)["members"]]

    case.create_topic()
    single = f"{case.name}-single"
    case.consumer(group=single, instance="single")
    first = case.consumer(instance="twin")
    second = case.consumer(instance="twin", agent=new_agent(case.agent.client))
    wait_until(lambda: duplicates(case.name) == [True], "the twins are not reported")
    assert "duplicate client id" in case.cluster.run("group", "show", case.name)
    assert duplicates(single) == [False]
    second.stop()
    expect_at_least_once(case.producer().send(case.drafts(20)), first)
    wait_until(lambda: duplicates(case.name) == [False], "the warning stays")
