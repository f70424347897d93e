"""Checks the lists that begin with the newest entries: their pages have no gaps and no repeats."""

from http import HTTPStatus
from typing import Any

from api_site import OPERATOR, Site, soon
from check import check

PAGES_MAX = 100


def pages(site: Site, login: str, name: str, rows: str, **values: Any) -> list[list[Any]]:
    found: list[list[Any]] = []
    step: dict[str, Any] = {"newest": True}
    while len(found) < PAGES_MAX:
        answer = site.call(login, name, None, **values, **step).json
        found.append(answer[rows])
        if not answer["more"]:
            break
        step = {"before": answer["older"]}
    return found


def messages(site: Site, **values: Any) -> list[Any]:
    return [row for page in pages(site, OPERATOR, "searchTopic", "messages", **values) for row in page]


def ids(rows: list[Any]) -> list[str]:
    return [row["messageId"] for row in rows]


def check_topic(site: Site) -> None:
    """Bulk sends give many messages the same time."""
    site.tidectl("topic", "create", "paged", "--queues", "24")
    for tag, count in [("rare", 2), ("usual", 300), ("last", 1)]:
        site.tidectl("message", "send", "paged", tag, "--tag", tag, "--key", "all", "--count", str(count))
    stored = site.tidectl("message", "query", "paged", "--time", "earliest", "--limit", "1000")["messages"]
    for what, more in {"a topic": {}, "a key": {"key": "all"}}.items():
        rows = messages(site, topic="paged", limit=47, **more)
        times = [row["stored"] for row in rows]
        check(sorted(ids(rows)) == sorted(ids(stored)), f"the pages of {what} have each message once", len(rows))
        check(times == sorted(times, reverse=True), "and the newest first")
    tags = [row["tag"] for row in messages(site, topic="paged", limit=1, tag="rare || last")]
    check(sorted(tags) == ["last", "rare", "rare"], "a list is filtered by tags", tags)

    first = site.tidectl("message", "query", "paged", "--newest", "--limit", "100")
    site.tidectl("message", "send", "paged", "meanwhile", "--count", "30")
    rest = site.tidectl("message", "query", "paged", "--before", first["older"], "--limit", "1000")
    check(sorted(ids(first["messages"] + rest["messages"])) == sorted(ids(stored)), "new messages do not shift the pages")
    for cursor, topic in [("x", "paged"), (first["older"], "opentopic")]:
        status = site.call(OPERATOR, "searchTopic", topic=topic, before=cursor).status
        check(status == HTTPStatus.BAD_REQUEST, "a wrong cursor is refused", status)

    one = stored[150]
    found = site.tidectl("message", "query", "paged", "--queue", str(one["queue"]), "--offset", str(one["offset"]))
    check(ids(found["messages"]) == [one["messageId"]] and not found["more"], "a message is opened by its offset", found)
    offsets = [row["offset"] for row in messages(site, topic="paged", limit=10, queue=one["queue"])]
    check(offsets[::-1] == list(range(max(offsets) + 1)), "a queue is listed from its newest offset", offsets)
    for values, text in [({"queue": one["queue"], "offset": offsets[0] + 1}, f"not exist yet; the queue's newest offset is {offsets[0]}"),
                         ({"queue": 24, "offset": 0}, "queues are 0 to 23"), ({"offset": 0}, "queue")]:
        error = site.call(OPERATOR, "searchTopic", None, topic="paged", **values).json.get("error", "")
        check(text in error, f"an offset that names no message is explained: {text}", error)


def check_delayed(site: Site) -> None:
    """A message that became due has two records, which must not appear on two pages."""
    site.tidectl("topic", "create", "pageddelay", "--type", "delay")
    site.tidectl("message", "send", "pageddelay", "x", "--key", "due", "--delay", "1s", "--count", "3")
    query = ["message", "query", "pageddelay", "--key", "due"]
    soon(lambda: all(row["offset"] is not None for row in site.tidectl(*query)["messages"]))
    rows = messages(site, topic="pageddelay", key="due", limit=1)
    check(sorted(ids(rows)) == sorted(ids(site.tidectl(*query)["messages"])), "a due message is listed once", ids(rows))


def check_transactions(site: Site) -> None:
    site.tidectl("topic", "create", "pageddeals", "--type", "transaction")
    for _ in range(5):
        site.call(OPERATOR, "sendMessage", topic="pageddeals", body="x", leaveOpen=True)
    oldest = site.call(OPERATOR, "listTransactions", topic="pageddeals").json["transactions"]
    found = pages(site, OPERATOR, "listTransactions", "transactions", topic="pageddeals", count=2)
    check([len(page) for page in found] == [2, 2, 1], "transactions come in pages", found)
    check([one for page in found for one in ids(page)] == ids(oldest)[::-1], "and the newest first")


def check_all(site: Site, restricted: str) -> None:
    """The user `restricted` may read only some of the messages with the key "shared"."""
    visible = site.call(restricted, "searchMessages", key="shared").json["messages"]
    found = pages(site, restricted, "searchMessages", "messages", key="shared", limit=1)
    check(sorted(map(ids, found)) == sorted([one] for one in ids(visible)), "hidden messages make no page and no gap", found)
    check_topic(site)
    check_delayed(site)
    check_transactions(site)
