"""The cases of cluster-tests/e2e/classic/operations."""
from classic.case import Traffic, expect, expect_at_least_once, run_script, wait_until

FAILS_ONCE = {"failures": "1", "retryLevel": "1"}


def resend(case):
    """a dead letter that is resent reaches the listener, with the name of its topic"""
    case.create_topic()
    consumer = case.consumer(settings={"MaxReconsumeTimes": 1})
    failing = case.producer().send(case.drafts(3, {"failures": "100", "retryLevel": "1"}))
    first, *_ = expect(failing * 2, consumer, event="failed")
    wait_until(lambda: case.cluster.query("group", "show", case.name)["deadLetters"] == 3, "there are no dead letters")
    case.wait_for_commits()
    story = case.cluster.query("message", "story", first["id"])
    events = [(line["event"], line["group"]) for line in story["events"] if line["event"] in ("sent", "waiting", "retried")]
    assert sorted(events, key=str) == [("retried", case.name), ("sent", None)], events
    states = {line["state"] for line in story["groups"] if line["topic"] == case.name}
    assert states == {"dead-lettered"}, states
    case.cluster.run("message", "dlq", "resend", case.name, "--all", "--yes")
    expect(failing * 4, consumer, event="failed")


def waiting_retries(case):
    """retries that wait for their delay count as in flight"""
    case.create_topic()
    consumer = case.consumer()
    expect(case.producer().send(case.drafts(4, {"failures": "1", "retryLevel": "18"})), consumer, event="failed")
    case.wait_for_commits()
    assert case.cluster.query("group", "show", case.name)["inflight"] == 4


def new_topic(case):
    """a consumer reads a topic that was created again from its beginning"""
    case.create_topic()
    producer, consumer = case.producer(), case.consumer()
    before = producer.send(case.drafts(20))
    expect(before, consumer)
    case.cluster.run("topic", "delete", case.name)
    case.create_topic()
    expect(before + producer.send(case.drafts(40)), consumer)


def new_group(case):
    """a consumer gets all retries of a group that was created again"""
    case.create_topic()
    producer, consumer = case.producer(), case.consumer()
    before = producer.send(case.drafts(4, FAILS_ONCE))
    expect(before, consumer)
    case.cluster.run("group", "delete", case.name)
    case.cluster.run("group", "create", case.name)
    expect_at_least_once(before + producer.send(case.drafts(8, FAILS_ONCE)), consumer)


def restore(case):
    """a consumer that is ahead of a restored backup gets all new messages"""
    cluster, folder = case.cluster, case.cluster.folder
    passphrase = folder.with_suffix(".passphrase")
    passphrase.write_text("the passphrase of this backup")
    case.create_topic()
    producer, consumer = case.producer(), case.consumer()
    before = producer.send(case.drafts(12))
    expect(before, consumer)
    case.wait_for_commits()
    cluster.run("bill", "verify")  # The earlier cases have made retries, which are not sends.
    cluster.run("cluster", "backup", folder.with_suffix(".backup"), "--with-secrets", "--passphrase-file", passphrase)
    before += producer.send(case.drafts(40))
    expect(before, consumer)

    keys = cluster.keys
    cluster.stop()
    cluster.folder = folder.with_name(f"{folder.name}-restored")
    cluster.start({})
    cluster.keys = keys
    cluster.run("instance", "delete", "default", "--yes")
    cluster.run("cluster", "restore", folder.with_suffix(".backup"), "--passphrase-file", passphrase, "--yes")
    with Traffic(case, producer) as traffic:
        traffic.wait_for(60)
    expect_at_least_once(before + traffic.sent, consumer)


def main(run):
    cluster = run.new_cluster()
    cluster.start({}, "--compute", 2)
    agents = [run.new_agent(client, "rocketmq.client.rebalance.waitInterval=1000") for client in run.clients]
    together = (resend, waiting_retries, new_topic, new_group)
    run.check_all([(function, cluster, agent) for agent in agents for function in together], pause=0.5)
    for agent in agents:
        run.check(restore, cluster, agent)


run_script(main)
