"""The cases of cluster-tests/e2e/classic/unnoticed."""
import subprocess

from classic.case import Case, Run, assert_in_order, expect, expect_at_least_once, run_script, wait_until
from classic.cluster import TIDECTL


def under_cap(case: Case) -> None:
    """a burst of one-way sends above a topic's cap arrives whole"""
    case.create_topic("--max-send-tps", 100)
    producer = case.producer(instance="capped")
    sent = producer.send(case.ordered_drafts(600), "oneway")
    arrived = expect(sent, case.consumer())
    if case.agent.is_java:  # Go does not mark its one-way sends, so they have no order.
        assert_in_order(sent, sorted(arrived, key=lambda message: message["offset"]))


def dropped(case: Case) -> None:
    """cluster health names one-way sends that were dropped"""
    case.create_topic()
    case.producer(instance="invalid").send(case.drafts(3, {"TIMER_DELAY_SEC": "999999999"}), "oneway")

    def health() -> str:
        return subprocess.run([TIDECTL, "cluster", "health"], env=case.cluster.environment(), capture_output=True, text=True,
                              check=False).stdout

    wait_until(lambda: "one_way.dropped" in health(), health)
    assert any(f'topic="{case.name}"' in log.read_text() for log in case.cluster.folder.glob("compute-*/log"))


def twins(case: Case) -> None:
    """two consumers with one client id on one host are reported, and one goes on without the other"""
    def duplicates(group: str) -> list[bool]:
        return [member["duplicate"] for member in case.cluster.query("group", "show", group)["members"]]

    case.create_topic()
    single = f"{case.name}-single"
    case.consumer(group=single, instance="single")
    first = case.consumer(instance="twin")
    second = case.consumer(instance="twin", agent=case.run.new_agent(case.agent.client))
    wait_until(lambda: duplicates(case.name) == [True], "the twins are not reported")
    assert "duplicate client id" in case.cluster.run("group", "show", case.name)
    assert duplicates(single) == [False]
    second.stop()
    expect_at_least_once(case.producer().send(case.drafts(20)), first)
    wait_until(lambda: duplicates(case.name) == [False], "the warning stays")


def main(run: Run) -> None:
    cluster = run.new_cluster()
    cluster.start({}, "--compute", 2)
    agents = [run.new_agent(client) for client in run.clients]
    run.check_all([(function, cluster, agent) for function in (twins, under_cap, dropped) for agent in agents
                   if agent.is_java or function is under_cap or (function is twins and run.is_full)], pause=0.5)


run_script(main)
