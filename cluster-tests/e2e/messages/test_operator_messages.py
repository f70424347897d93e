"""An operator sends, recalls, tails and reads messages with the cluster's certificate alone."""
import base64
import gzip
import json
import random

import pytest
from harness.wait import wait_until
from message_commands import AS_OPERATOR, audited, b64, create, hide_client_keys, import_into, lines_of, refused, send, shown

pytestmark = [pytest.mark.short, pytest.mark.merge]


@pytest.fixture
def cluster(cluster):
    return hide_client_keys(cluster)


def test_send(cluster):
    flags = ("--key", 4711, "--tag", "new", "--property", "color=red", *AS_OPERATOR)
    receipt, = cluster.query("message", "send", "demo", "hello", *flags)["receipts"]
    assert [shown(cluster, receipt["messageId"])[name] for name in ("body", "keys", "tag", "properties", "queue", "offset")] == [
        "hello", ["4711"], "new", {"color": "red"}, receipt["queue"], receipt["offset"]]
    record, = audited(cluster, "send")
    assert record["object"] == "demo" and receipt["messageId"] in record["arguments"]
    for kind, flags, field, value in (("fifo", ["--message-group", "g"], "messageGroup", "g"), ("lite", ["--lite", "s"], "liteTopic", "s"),
                                      ("priority", ["--priority", 2], "priority", 2), ("transaction", [], "offset", 0)):
        message = shown(cluster, send(cluster, create(cluster, kind, "--type", kind), "x", *flags))
        assert (message["type"], message[field]) == (kind, value)
    half = send(cluster, "transaction", "x", "--leave-open")
    assert [row["messageId"] for row in cluster.query("message", "transactions")["transactions"]] == [half]


def test_bad_sends_are_refused(cluster):
    refused(cluster, 2, "tag must not", "send", "demo", "x", "--tag", "a|b", *AS_OPERATOR)
    send(cluster, create(cluster, "fifo", "--type", "fifo"), "x", "--message-group", "g")
    refused(cluster, 2, "takes FIFO", "send", "fifo", "x", *AS_OPERATOR)
    assert [record["outcome"] for record in audited(cluster, "send") if record["object"] == "fifo"] == ["OK", "OK", "INVALID"]
    refused(cluster, 4, "nothing", "send", "nothing", "x", *AS_OPERATOR)
    create(cluster, "narrow", "--max-send-tps", 20)
    refused(cluster, 7, "of the 200 messages were stored", "send", "narrow", "--count", 200, "--size", "64KiB", *AS_OPERATOR)
    cluster.run("instance", "create", "other", "--shards", 1, "--replicas", 1)
    refused(cluster, 4, "fifo", "send", "fifo", "x", "--instance", "other")


def test_recall_by_id(cluster):
    waiting = send(cluster, create(cluster, "delay", "--type", "delay"), "later", "--delay", "1h")
    cluster.query("message", "recall", "delay", waiting, "--dry-run", *AS_OPERATOR)
    assert shown(cluster, waiting)["state"] == "waiting"
    refused(cluster, 4, "no delayed message", "recall", "demo", waiting, *AS_OPERATOR)
    cluster.run("message", "recall", "delay", waiting, *AS_OPERATOR)
    assert shown(cluster, waiting)["state"] == "recalled" and len(audited(cluster, "recall")) == 1
    assert cluster.query("message", "recall", "delay", waiting, *AS_OPERATOR)["recalled"]
    due = send(cluster, "delay", "soon", "--delay", "1100ms")
    wait_until(lambda: shown(cluster, due)["offset"] is not None, "the message does not become due")
    refused(cluster, 5, "too late", "recall", "delay", due, *AS_OPERATOR)
    send(cluster, "delay", "still waiting", "--delay", "1h")
    export = cluster.attempt("message", "export", "delay")
    assert export.stdout.count("\n") == 1 and "not due" in export.stderr


def test_tail_in_pages(cluster, spawn):
    def page(cursor, *flags):
        return cluster.query("message", "tail", "live", "--cursor", cursor, *flags)

    send(cluster, create(cluster, "live"), "old")
    cluster.run("group", "create", "reader")
    cluster.run("group", "reset", "reader", "--topic", "live", "--to", "earliest")
    first = page("latest", "--wait", "0s")
    assert first["messages"] == [] and page(first["cursor"], "--wait", "0s") == first
    waiting = spawn("tail", *cluster.command("message", "tail", "live", "--cursor", first["cursor"], "--wait", "100s", "-o", "json"),
                    env=cluster.environment())
    send(cluster, "demo", "another topic")
    send(cluster, "live", "new")
    current = json.loads(waiting.finish(90))
    assert [message["body"] for message in current["messages"]] == ["new"]
    import_into(cluster, "live", ({"body": str(number)} for number in range(150)))
    pages = [page(current["cursor"], "--count", 13)]
    while pages[-1]["more"]:
        pages.append(page(pages[-1]["cursor"], "--count", 13))
    assert sorted(int(message["body"]) for one in pages for message in one["messages"]) == list(range(150))
    assert max(len(one["messages"]) for one in pages) <= 13
    assert page(pages[-1]["cursor"], "--wait", "0s")["messages"] == []
    assert len(page("earliest", "--count", 10000)["messages"]) == cluster.query("group", "show", "reader")["lag"] == 152
    refused(cluster, 2, "another topic", "tail", "demo", "--cursor", first["cursor"])
    refused(cluster, 2, "not valid", "tail", "live", "--cursor", first["cursor"][:-3])


def test_bodies_are_cut_decompressed_and_escaped(cluster):
    binary, text = b"\0\xff" + random.randbytes((4 << 20) - 2), "订单".encode() * 1000
    large = send(cluster, create(cluster, "bodies"), "--file", "-", input=binary)
    message = shown(cluster, large, "--body-limit", 6)
    assert (message["bodyBytes"], base64.urlsafe_b64decode(message["bodyBeginBase64Url"])) == (4 << 20, binary[:6])
    assert cluster.run("message", "show", large, "--raw", "--topic", "bodies", text=False) == binary
    refused(cluster, 4, "no message", "show", large, "--raw", "--topic", "demo")
    refused(cluster, 4, "no message", "story", large, "--topic", "demo")
    send(cluster, "bodies", "--body-base64", b64(text), "--key", "text")
    message = cluster.query("message", "query", "--key", "text", "--body-limit", 1000)["messages"][0]
    assert (message["bodyBegin"].encode(), message["bodyBytes"]) == (text[:999], 6000)
    controls = send(cluster, "bodies", "a\u202eb\x9bc", "--key", "k\u202e")
    for words in (("show", controls), ("tail", "bodies", "--from", "earliest", "--wait", "0s", "--client", cluster.folder / "hidden.json")):
        printed = cluster.run("message", *words, text=False).decode()
        assert "a\\u202" in printed and not set(printed) & set("\u202e\x9b")
    import_into(cluster, "bodies", [{"messageId": "zipped", "bodyEncoding": "GZIP", "bodyBase64": b64(gzip.compress(text))}])
    assert shown(cluster, "zipped", "--body-limit", 6).items() >= {"bodyBegin": "订单", "plainBytes": 6000}.items()
    assert cluster.run("message", "show", "zipped", "--raw", text=False) == text


def test_a_query_with_a_body_limit_keeps_the_oldest_8_mib(cluster):
    import_into(cluster, "demo", [{"body": "x", "keys": ["wide"], "properties": {"p": "x" * 16000}}] * 800)
    for words in (("--key", "wide"), ("demo", "--time", "earliest")):
        whole, cut = (cluster.query("message", "query", *words, "--limit", 10000, *flags) for flags in ((), ("--body-limit", 1000)))
        all_ids, oldest = ([message["messageId"] for message in found["messages"]] for found in (whole, cut))
        assert (len(all_ids), whole["more"], cut["more"]) == (800, False, True)
        assert 450 < len(oldest) < 525 and oldest == all_ids[:len(oldest)]


def test_a_place_chooses_among_messages_with_one_id(cluster):
    import_into(cluster, create(cluster, "shared"), ({"messageId": "same", "body": str(i), "queue": i // 2} for i in range(8)))
    rows = cluster.query("message", "show", "same")["messages"]
    assert len(rows) == 8
    assert [cluster.run("message", "show", "same", "--raw", "--place", row["place"]) for row in rows] == [row["body"] for row in rows]
    refused(cluster, 4, "at this place", "show", "other", "--raw", "--place", rows[0]["place"])
    refused(cluster, 2, "not valid", "show", "same", "--raw", "--place", "0.1")
    download = {"method": "GET", "path": "/api/v1/instances/default/messages/same/body", "query": {}, "user": "", "actor": "@operator",
                "peer": "127.0.0.1"}
    assert cluster.run("dev", "console-api", input=lines_of([download])).partition("\n")[2] == rows[0]["body"]
