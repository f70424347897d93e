"""The console's HTTP API for messages: searches and their pages, and what a restricted user may do with its own messages."""
import base64

import pytest
from console_site import BOSS, NARROW, OPERATOR, ids, site_fixture  # noqa: F401
from harness.wait import wait_until

FLAG = "--help|50%"  # A name that looks like a flag is a name.


def test_send_and_find(site):
    """A tail and a search see a send. A search without a match is an empty list, and one in an unknown topic is an error."""
    site.do(BOSS, "createTopic", topic=FLAG, queues=2)
    cursor = site.do(BOSS, "tailTopic", topic=FLAG, noWait=True)["cursor"]
    sent, = ids(site.do(BOSS, "sendMessage", topic=FLAG, body="-", key="a", tag="t", properties={"lang": "=zh"})["receipts"])
    found = site.do(BOSS, "tailTopic", topic=FLAG, cursor=cursor)["messages"]
    assert [(row["messageId"], row["body"], row["properties"]) for row in found] == [(sent, "-", {"lang": "=zh"})]
    assert ids(site.do(BOSS, "searchTopic", topic=FLAG, since="-1h")["messages"]) == [sent]
    assert site.do(BOSS, "searchMessages", key="no such key")["messages"] == []
    site.refused(404, BOSS, "searchTopic", topic="nowhere", key="a")


def test_large_body(site):
    """A body of 4 MiB is shown cut, and downloaded whole. A search by id takes a topic and a time range."""
    body = bytes(range(256)) * 4096 * 4
    site.do(BOSS, "createTopic", topic=FLAG, queues=2)
    large, = ids(site.do(BOSS, "sendMessage", topic=FLAG, bodyBase64=base64.b64encode(body).decode())["receipts"])
    shown = site.do(BOSS, "showMessage", id=large)["messages"][0]
    assert shown["bodyBytes"] == len(body) and len(shown["bodyBeginBase64Url"]) < 90000
    assert site.do(BOSS, "showMessage", id=large, topic=FLAG, since="-1h")["messages"]
    site.refused(404, BOSS, "showMessage", id=large, until="-1h")
    download = site.do(BOSS, "messageBody", id=large)
    assert download.body == body and "attachment" in download.headers["content-disposition"]


def assert_hidden_messages_make_no_page(site):
    visible = ids(site.do(NARROW, "searchMessages", key="shared")["messages"])
    assert sorted(map(ids, site.pages(NARROW, "searchMessages", "messages", key="shared", limit=1))) == sorted([one] for one in visible)


def test_restricted_search(site):
    """A restricted user finds its three messages and its dead letter. Hidden messages use up no limit."""
    site.wait_for_dead_letters("opengroup")
    found = site.do(NARROW, "searchMessages", key="shared", limit=4)
    assert set(ids(found["messages"])) == set(site.opened["id"]) and not found["more"]
    assert site.do(NARROW, "messageBody", id=site.own["id"]).body == b"openkey"
    assert ids(site.do(NARROW, "listDeadLetters", group="opengroup")["messages"]) == [site.own["id"]]
    assert_hidden_messages_make_no_page(site)


def test_restricted_marks(site):
    """A user marks only the dead letters of topics that it may read. The group and the overview count the handled one."""
    site.wait_for_dead_letters("opengroup")
    plain = site.own["id"]
    site.do(OPERATOR, "grantRule", user=NARROW, topic="opentopic", actions="sub", deny=True)
    site.refused(404, NARROW, "resendDeadLetters", group="opengroup", id=plain)
    site.refused(404, NARROW, "handleDeadLetters", group="opengroup", id=[plain])
    site.refused(404, OPERATOR, "revokeRule", user=NARROW, topic="opentopic", allow=True)  # That is a deny rule.
    site.do(OPERATOR, "revokeRule", user=NARROW, topic="opentopic", deny=True, **{"from": "none"})
    assert site.do(NARROW, "handleDeadLetters", group="opengroup", id=[plain, plain])["handled"] == 1
    marked = site.do(NARROW, "handleDeadLetters", group="opengroup", all=True, dryRun=True)
    assert (marked["handled"], marked["handledBefore"]) == (0, 1)
    unhandled = site.do(OPERATOR, "listDeadLetters", group="opengroup", unhandled=True)["messages"]
    assert [(row["originTopic"], row["handled"]) for row in unhandled] == [("hidtopic", False)]
    shown = site.do(BOSS, "showGroup", group="opengroup")
    assert (shown["deadLetters"], shown["unhandledDeadLetters"]) == (2, 1)
    wait_until(lambda: (sums := site.do(BOSS, "overview"))["deadLetters"] and sums["unhandledDeadLetters"] == sums["deadLetters"] - 1,
               "the overview counts the handled letter")


def test_restricted_resends(site):
    """A user resends its dead letter, also a handled one. Resending all and a reset leave out hidden topics."""
    site.wait_for_dead_letters("opengroup")
    plain = site.own["id"]
    site.do(NARROW, "handleDeadLetters", group="opengroup", id=[plain])
    assert site.do(NARROW, "resendDeadLetters", group="opengroup", id=plain)["resent"] == 1
    events = [event["event"] for event in site.do(NARROW, "messageStory", id=plain)["events"]]
    assert events == ["sent", "reset", "delivered", "dead-lettered", "resent"]
    site.refused(404, NARROW, "resendDeadLetters", group="opengroup", all=True, confirm="opengroup")  # Only the hidden one is left.
    letters = site.do(OPERATOR, "listDeadLetters", group="opengroup")["messages"]
    assert {row["originTopic"]: row["resent"] for row in letters} == {"opentopic": True, "hidtopic": False}
    site.do(NARROW, "resetGroup", group="opengroup", to="earliest", confirm="opengroup")
    lags = {topic["topic"]: topic["lag"] for topic in site.do(OPERATOR, "showGroup", group="opengroup")["topics"]}
    assert lags["opentopic"] > 0 and lags["hidtopic"] == 0
    assert_hidden_messages_make_no_page(site)


def test_restricted_recall_and_commit(site):
    _, delayed, half = site.opened["id"]
    site.do(NARROW, "recallMessage", id=delayed, topic="opendelay", confirm=delayed)
    assert site.do(NARROW, "showMessage", id=delayed)["messages"][0]["state"] == "recalled"
    assert site.do(NARROW, "listTransactions")["open"] == 1
    site.do(NARROW, "resolveTransaction", id=half, outcome="commit", confirm=half)
    assert [one["topic"] for one in site.do(OPERATOR, "listTransactions")["transactions"]] == ["hiddeals"]
    assert_hidden_messages_make_no_page(site)


def newest_first(site, topic, **values):
    return [row for page in site.pages(OPERATOR, "searchTopic", "messages", topic=topic, **values) for row in page]


@pytest.fixture
def stored(site):
    """The messages of the topic `paged`. Bulk sends give many of them the same time."""
    site.cluster.run("topic", "create", "paged", "--queues", 24)
    for tag, count in ("rare", 2), ("usual", 300), ("last", 1):
        site.cluster.run("message", "send", "paged", tag, "--tag", tag, "--key", "all", "--count", count)
    return site.cluster.query("message", "query", "paged", "--time", "earliest", "--limit", 1000)["messages"]


def test_pages(site, stored):
    """The pages of a topic, of a key and of some tags have each message once, and the newest first."""
    for selection in {}, {"key": "all"}:
        rows = newest_first(site, "paged", limit=47, **selection)
        assert sorted(ids(rows)) == sorted(ids(stored))
        assert [row["stored"] for row in rows] == sorted((row["stored"] for row in rows), reverse=True)
    assert sorted(row["tag"] for row in newest_first(site, "paged", limit=1, tag="rare || last")) == ["last", "rare", "rare"]


def test_cursor(site, stored):
    """New messages do not shift the pages, and a wrong cursor is refused."""
    first = site.cluster.query("message", "query", "paged", "--newest", "--limit", 100)
    site.cluster.run("message", "send", "paged", "meanwhile", "--count", 30)
    rest = site.cluster.query("message", "query", "paged", "--before", first["older"], "--limit", 1000)
    assert sorted(ids(first["messages"] + rest["messages"])) == sorted(ids(stored))
    site.refused(400, OPERATOR, "searchTopic", topic="paged", before="x")
    site.refused(400, OPERATOR, "searchTopic", topic="opentopic", before=first["older"])


def test_offsets(site, stored):
    """A message is opened by its offset, and a queue is listed from its newest one. An offset that names no message is explained."""
    one = stored[150]
    found = site.cluster.query("message", "query", "paged", "--queue", one["queue"], "--offset", one["offset"])
    assert ids(found["messages"]) == [one["messageId"]] and not found["more"]
    offsets = [row["offset"] for row in newest_first(site, "paged", limit=10, queue=one["queue"])]
    assert offsets[::-1] == list(range(max(offsets) + 1))
    for values, text in [({"queue": one["queue"], "offset": offsets[0] + 1}, f"not exist yet; the queue's newest offset is {offsets[0]}"),
                         ({"queue": 24, "offset": 0}, "queues are 0 to 23"), ({"offset": 0}, "queue")]:
        assert text in site.call(OPERATOR, "searchTopic", topic="paged", **values).json["error"]


def test_pages_of_due_messages(site):
    """A message that became due has two records, which must not appear on two pages."""
    def due():
        return [row for row in site.cluster.query("message", "query", "later", "--key", "due")["messages"] if row["offset"] is not None]

    site.cluster.run("topic", "create", "later", "--type", "delay")
    site.cluster.run("message", "send", "later", "x", "--key", "due", "--delay", "1s", "--count", 3)
    wait_until(lambda: len(due()) == 3, due)
    assert sorted(ids(newest_first(site, "later", key="due", limit=1))) == sorted(ids(due()))


def test_pages_of_transactions(site):
    site.cluster.run("topic", "create", "deals", "--type", "transaction")
    for _ in range(5):
        site.do(OPERATOR, "sendMessage", topic="deals", body="x", leaveOpen=True)
    newest = ids(site.do(OPERATOR, "listTransactions", topic="deals")["transactions"])[::-1]
    pages = site.pages(OPERATOR, "listTransactions", "transactions", topic="deals", count=2)
    assert len(newest) == 5 and list(map(ids, pages)) == [newest[:2], newest[2:4], newest[4:]]
