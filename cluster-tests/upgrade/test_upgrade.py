"""This build opens what earlier versions stored, and finds all of it. README.md says what the fixtures hold."""
from pathlib import Path

import pytest
from harness import processes
from harness.wait import wait_until

from upgrade import contents, fixture, growth_data, hints_data, mirror_data
from upgrade.cluster import Cluster
from upgrade.fixture import assert_kept

pytestmark = pytest.mark.subjects("e2e", "upgrade")
HERE = Path(__file__).parent
NAMES = sorted(path.name.removesuffix(".tar.xz") for path in HERE.glob("*.tar.xz"))
# These instances were made without a word about the spare broker, which later formats store.
FIRST_INSTANCES = ("default", "archive", "ledger", "shop", mirror_data.SOURCE, mirror_data.COPY)


def merge_sample():
    """Returns one fixture of each of the two newest versions, and of every fourth older one. A version that git lacks is the oldest."""
    versions = {name.split("-")[1] for name in NAMES}
    log = processes.attempt("git", "log", "--no-walk", "--ignore-missing", "--format=%H %ct", *versions, cwd=HERE).stdout
    times = {commit[:7]: int(time) for commit, time in map(str.split, log.splitlines())}
    *older, previous, newest = sorted(versions, key=lambda version: (times.get(version, 0), version))
    return {f"{('one', 'three')[at % 2]}-{version}" for at, version in enumerate([newest, previous, *older[::4]])}


SAMPLE = merge_sample()


def open_stored(cleanup, folder, name):
    cluster = Cluster.create(cleanup, folder / "cluster")
    fixture.unpack(HERE / f"{name}.tar.xz", cluster.folder)
    cluster.start({})
    return fixture.Checks(cluster, fixture.as_read_now(fixture.load(HERE / f"{name}.json")))


def mirror_orders(cluster, instance):
    return "mirror", "run", *mirror_data.source_flags(cluster, "archive"), "--topic", "orders", "--until-caught-up", "--instance", instance


def new_features_wait_for_finalize(cluster):
    stored_format = cluster.query("cluster", "status")["format"]
    if stored_format < mirror_data.FORMAT:
        cluster.expect(5, "upgrade finalize", *mirror_orders(cluster, "ledger"))
    if stored_format < growth_data.FORMAT:
        cluster.expect(1, "upgrade finalize", "instance", "update", "archive", "--shards", 5)
        cluster.expect(1, "upgrade finalize", "topic", "update", "orders", "--queues", "auto", "--instance", "archive")
        cluster.expect(1, "upgrade finalize", "topic", "update", "orders", "--retention", "438000h", "--instance", "archive")


def finalize(cluster):
    def numbers():
        return [topic["number"] for topic in cluster.query("topic", "list", "--instance", "archive")]

    outcome = cluster.query("cluster", "upgrade", "finalize")
    assert_kept({"step": "done", "format": outcome["format"]}, cluster.query("cluster", "upgrade", "status"))
    wait_until(lambda: 0 not in numbers(), numbers)
    assert 0 < len(numbers()) == len(set(numbers()))
    # The routes of earlier versions named a spare broker if there were two compute nodes.
    spares = {entry["spareBroker"] for entry in cluster.query("instance", "list") if entry["instance"] in FIRST_INSTANCES}
    assert spares == {len(cluster.names("compute")) > 1}


def mirror_copies_old_messages(cluster, orders):
    cluster.run("instance", "create", "copy", "--replicas", 1, "--shards", 3)
    cluster.run(*mirror_orders(cluster, "copy"))
    wanted = [{name: value for name, value in message.items() if name != "stored"} for message in orders]
    assert_kept(wanted, cluster.tail(cluster.new_client("copy", "copier"), "orders", len(wanted)))


def growth_moves_nothing(checks, orders):
    """The group `billing` must have acknowledged all of `orders`."""
    cluster = checks.cluster
    before = {topic: growth_data.places(cluster, "archive", topic) for topic in ("orders", "steps", "later")}
    cluster.run("instance", "update", "archive", "--shards", 5)
    growth_data.add_queues(cluster, "archive", "orders", 12)
    after = {topic: growth_data.places(cluster, "archive", topic) for topic in before}
    assert {topic: after[topic][:len(before[topic])] for topic in before} == before
    assert {queue["broker"] for queue in after["orders"][len(before["orders"]):]} == {"archive-s3", "archive-s4"}
    found = {message["messageId"]: message for message in growth_data.fill(cluster, checks.clients["archive"], "orders", 12)}
    assert_kept(orders, [found.pop(message["messageId"], None) for message in orders])
    received = checks.receive({"instance": "archive", "topic": "orders", "group": "billing"}, len(found))
    assert sorted(message["messageId"] for message in received) == sorted(found)


@pytest.mark.parametrize("name", [pytest.param(name, marks=[pytest.mark.merge] if name in SAMPLE else []) for name in NAMES])
def test_stored(cleanup, folder, name):
    """The fixture is opened, used, finalized, stopped, opened again and grown."""
    checks = open_stored(cleanup, folder, name)
    cluster, wanted = checks.cluster, checks.wanted
    contents.check_all(checks)
    new_features_wait_for_finalize(cluster)
    finalize(cluster)

    cluster.run("dev", "down")
    cluster.start({**hints_data.SHORT_RUNS, "meta.growth-wait": growth_data.WAIT})  # The nodes now summarize the old runs.
    checks = fixture.Checks(cluster, wanted)
    client, count = checks.clients["archive"], len(wanted["messages"]["archive"]["orders"])
    hints_data.compare_with_scan(cluster, "archive", client, "orders", count)
    checks.settings()
    checks.messages(more=1)
    checks.sends("newer")

    orders = cluster.tail(client, "orders", count + 2)
    if "classic" in wanted:
        mirror_copies_old_messages(cluster, orders)
    growth_moves_nothing(checks, orders)


@pytest.mark.merge
def test_wrong_list_is_noticed(cleanup, folder):
    checks = open_stored(cleanup, folder, "one-ea7013e")
    checks.wanted["settings"]["instance show archive"]["retentionMs"] += 1
    checks.wanted["messages"]["archive"]["closed"][1]["body"] += "."
    checks.wanted["offsets"][0]["offsets"][0] += 1
    for check, text in ((checks.settings, "retentionMs is"), (checks.messages, "body is"), (checks.offsets, r"offsets of .*\[0\] is")):
        with pytest.raises(AssertionError, match=text):
            check()
