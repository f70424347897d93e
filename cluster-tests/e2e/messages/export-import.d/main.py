"""The checks of cluster-tests/e2e/messages/export-import. Arguments: tidectl, a scratch folder, and maybe `full`."""
import base64
import gzip
import json
import os
import random
import re
import signal
import subprocess
import sys
import time
import zlib
from pathlib import Path

from check import check, summarize

TIDECTL, SCRATCH, CLUSTER = sys.argv[1], Path(sys.argv[2]), Path(os.environ["TIDEMQ_DIR"])
AS_OPERATOR = ("--instance", "default")


def run(*words, stdin=b""):
    return subprocess.run([TIDECTL, *map(str, words)], input=stdin, capture_output=True, check=False, timeout=300)


def start(*words):
    return subprocess.Popen([TIDECTL, *map(str, words)], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def query(*words, stdin=b""):
    done = run(*words, "-o", "json", stdin=stdin)
    assert done.returncode == 0, f"{words}: {done.stderr!r}"
    return json.loads(done.stdout)


def refused(name, code, pattern, *words, stdin=b""):
    done = run(*words, stdin=stdin)
    check(done.returncode == code and re.search(pattern, done.stderr.decode()), name, f"{done.returncode}: {done.stderr[:600]!r}")


def create(topic, *flags):
    query("topic", "create", topic, *flags)
    return topic


def send(topic, *flags, stdin=b""):
    return query("message", "send", topic, *flags, *AS_OPERATOR, stdin=stdin)["receipts"][0]


def shown(message_id, *flags):
    return query("message", "show", message_id, *flags)["messages"][0]


def audit(command):
    return [record for record in query("audit", "list") if record["command"] == command]


def lines_of(messages):
    return "".join(json.dumps(message) + "\n" for message in messages).encode()


def saved(content):
    (SCRATCH / "input.jsonl").write_bytes(content)
    return SCRATCH / "input.jsonl"


def exported(topic, *flags):
    done = run("message", "export", topic, *flags)
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def bodies(topic):
    return [message["body"] for message in exported(topic)]


def streams(messages, key):
    """Returns the messages in their order for each value of the key, without the fields that describe where they lie."""
    found = {}
    for message in messages:
        found.setdefault(message.get(key), []).append({k: v for k, v in message.items() if k not in ("queue", "offset", "stored")})
    return found


def wait_until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, "the condition did not come true"
        time.sleep(0.05)


def b64(content):
    return base64.b64encode(content).decode()


def sending():
    receipt = send(create("orders"), "hello", "--key", "4711", "--tag", "new", "--property", "color=red")
    message = shown(receipt["messageId"])
    check([message[name] for name in ("body", "keys", "tag", "properties", "queue", "offset")]
          == ["hello", ["4711"], "new", {"color": "red"}, receipt["queue"], receipt["offset"]], "an operator sends a message", message)
    check([(r["object"], receipt["messageId"] in r["arguments"]) for r in audit("send")] == [("orders", True)], "the send is audited",
          audit("send"))
    for kind, flags, field, value in (("fifo", ["--message-group", "g"], "messageGroup", "g"),
                                      ("lite", ["--lite", "s1"], "liteTopic", "s1"),
                                      ("priority", ["--priority", 2], "priority", 2), ("transaction", [], "offset", 0)):
        message = shown(send(create(kind, "--type", kind), "x", *flags)["messageId"])
        check((message["type"], message[field]) == (kind, value), f"an operator sends a message of type {kind}", message)
    half = send("transaction", "x", "--leave-open")["messageId"]
    check([t["messageId"] for t in query("message", "transactions")["transactions"]] == [half], "a transaction can stay open")
    refused("the broker validates the message", 2, "tag must not", "message", "send", "orders", "x", "--tag", "a|b", *AS_OPERATOR)
    refused("the broker checks the topic's type", 2, "takes FIFO", "message", "send", "fifo", "x", *AS_OPERATOR)
    check([r["outcome"] for r in audit("send") if r["object"] == "fifo"] == ["OK", "OK", "INVALID"], "the audit has the failure",
          audit("send"))
    refused("a topic must exist", 4, "nothing", "message", "send", "nothing", "x", *AS_OPERATOR)
    create("narrow", "--max-send-tps", 20)
    refused("the quota holds", 7, "of the 200 messages were stored", "message", "send", "narrow", "--count", 200, "--size", "64KiB",
            *AS_OPERATOR)
    query("instance", "create", "other", "--shards", 1, "--replicas", 1)
    refused("another instance's topic is unknown", 4, "orders", "message", "send", "orders", "x", "--instance", "other")


def recalling():
    waiting = send(create("delay", "--type", "delay"), "later", "--delay", "1h")["messageId"]
    query("message", "recall", "delay", waiting, "--dry-run", *AS_OPERATOR)
    check(shown(waiting)["state"] == "waiting", "a dry run recalls nothing")
    refused("a recall names the message's topic", 4, "no delayed message", "message", "recall", "orders", waiting, *AS_OPERATOR)
    query("message", "recall", "delay", waiting, *AS_OPERATOR)
    check(shown(waiting)["state"] == "recalled" and len(audit("recall")) == 1, "a message is recalled by its id, and that is audited")
    check(query("message", "recall", "delay", waiting, *AS_OPERATOR)["recalled"], "a recall can be repeated")
    due = send("delay", "soon", "--delay", "1100ms")["messageId"]
    wait_until(lambda: shown(due)["offset"] is not None)
    refused("a message that is due cannot be recalled", 5, "too late", "message", "recall", "delay", due, *AS_OPERATOR)
    send("delay", "still waiting", "--delay", "1h")
    done = run("message", "export", "delay")
    check(done.stdout.count(b"\n") == 1 and b"not due" in done.stderr, "an export says that it leaves waiting messages out", done)


def tailing():
    def page(cursor, *flags):
        return query("message", "tail", "live", "--cursor", cursor, *flags)

    send(create("live"), "old")
    query("group", "create", "reader")
    query("group", "reset", "reader", "--topic", "live", "--to", "earliest")
    first = page("latest", "--wait", "0s")
    check(first["messages"] == [] and page(first["cursor"], "--wait", "0s") == first, "a tail of an idle topic stays where it is")
    waiting = start("message", "tail", "live", "--cursor", first["cursor"], "--wait", "100s", "-o", "json")
    send("orders", "another topic")
    send("live", "new")
    current = json.loads(waiting.communicate(timeout=90)[0])
    check([m["body"] for m in current["messages"]] == ["new"], "a waiting tail returns the next message", current)
    query("message", "import", "live", stdin=lines_of({"body": str(i)} for i in range(150)))
    pages = [page(current["cursor"], "--count", 13)]
    while pages[-1]["more"]:
        pages.append(page(pages[-1]["cursor"], "--count", 13))
    check(sorted(int(m["body"]) for p in pages for m in p["messages"]) == list(range(150)) and max(len(p["messages"]) for p in pages) <= 13,
          "bounded pages have each message once")
    check(page(pages[-1]["cursor"], "--wait", "0s")["messages"] == [], "the last cursor is at the end")
    check(len(page("earliest", "--count", 10000)["messages"]) == 152, "a tail can begin at the oldest message")
    check(query("group", "show", "reader")["lag"] == 152, "the tails have changed no group")
    refused("a cursor belongs to its topic", 2, "another topic", "message", "tail", "orders", "--cursor", first["cursor"])
    refused("a damaged cursor is refused", 2, "not valid", "message", "tail", "live", "--cursor", first["cursor"][:-3])


def cutting():
    binary, text = b"\0\xff" + random.randbytes((4 << 20) - 2), "订单".encode() * 1000
    large = send(create("bodies"), "--file", "-", "--key", "large", stdin=binary)["messageId"]
    message = shown(large, "--body-limit", 6)
    check((message["bodyBytes"], base64.urlsafe_b64decode(message["bodyBeginBase64Url"])) == (4 << 20, binary[:6]), "a binary body is cut")
    check(run("message", "show", large, "--raw", "--topic", "bodies").stdout == binary, "--raw writes the whole body")
    refused("--topic restricts show", 4, "no message", "message", "show", large, "--raw", "--topic", "orders")
    refused("--topic restricts story", 4, "no message", "message", "story", large, "--topic", "orders")
    send("bodies", "--body-base64", b64(text), "--key", "text")
    message = query("message", "query", "--key", "text", "--body-limit", 1000)["messages"][0]
    check((message["bodyBegin"].encode(), message["bodyBytes"]) == (text[:999], 6000), "a text is cut between characters", message)
    hostile = send("bodies", "a\u202eb\x9bc", "--key", "k\u202e")["messageId"]
    for words in (("show", hostile), ("tail", "bodies", "--from", "earliest", "--wait", "0s", "--client", CLUSTER / "hidden.json")):
        printed = run("message", *words).stdout.decode()
        check("a\\u202" in printed and not set(printed) & set("\u202e\x9b"), f"{words[0]} prints nothing that a terminal obeys",
              printed[-300:])
    query("message", "import", "bodies",
          stdin=lines_of([{"messageId": "zipped", "bodyEncoding": "GZIP", "bodyBase64": b64(gzip.compress(text))}]))
    message = shown("zipped", "--body-limit", 6)
    check((message["bodyBegin"], message["plainBytes"]) == ("订单", 6000) and run("message", "show", "zipped", "--raw").stdout == text,
          "a compressed body is readable", message)


def round_trips():
    def draft(i, **fields):
        return {"keys": [f"k{i}", "订单"], "tag": f"t{i % 3}", "properties": {"n": str(i), "quote": '"\\'},
                "bodyBase64": b64(b"\xff\0%d" % i), **fields}

    drafts = {"orders": [draft(i, queue=i % 7, traceContext="00-ab") for i in range(200)] + [draft(0, classic=True, flag=5)],
              "fifo": [draft(i, messageGroup=f"g{i % 11}") for i in range(100)],
              "lite": [draft(i, liteTopic=f"s{i % 3}") for i in range(20)],
              "priority": [draft(i, priority=i % 3) for i in range(20)], "transaction": [draft(i) for i in range(5)],
              "delay": [draft(i, deliveryTime="2020-01-01T00:00:00.001Z") for i in range(5)], "bodies": []}
    for topic, messages in drafts.items():
        query("message", "import", topic, stdin=lines_of(messages))
        query("message", "export", topic, "--file", SCRATCH / "export.jsonl")
        source = [json.loads(line) for line in (SCRATCH / "export.jsonl").read_bytes().splitlines()]
        kind = "normal" if topic in ("orders", "bodies") else topic
        copy = create(f"{topic}-copy", "--type", kind, *(["--queues", 3] if topic == "fifo" else []))
        count = query("message", "import", copy, "--file", SCRATCH / "export.jsonl")["imported"]
        key = {"fifo": "messageGroup", "lite": "liteTopic"}.get(topic, "queue")
        has_drafts = all(any(wanted.items() <= message.items() for message in source) for wanted in messages)
        check(has_drafts and count == len(source) > 0 and streams(exported(copy), key) == streams(source, key),
              f"the messages of topic {topic} survive a round trip in their order")
    numbers = [int(m["properties"]["n"]) for m in streams(exported("fifo-copy"), "messageGroup")["g4"]]
    check(numbers == list(range(4, 100, 11)), "a message group has the order of the first file", numbers)
    check(len([r for r in audit("send") if r["object"] == "orders-copy"]) == 1, "an import has one audit record")
    stored = sorted(message["stored"] for message in exported("orders"))
    part = exported("orders", "--time", f"{stored[50]}..{stored[150]}")
    check(sorted(m["stored"] for m in part) == [t for t in stored if stored[50] <= t <= stored[150]], "an export takes a time range")
    refused("a full disk fails the export", 1, "incomplete", "message", "export", "orders", "--file", "/dev/full")


def classic_messages():
    drafts = [{"properties": {"ORIGIN_MESSAGE_ID": "0A" * 16, "p": "x" * 32765}}, {"tag": "a|b"}, {"properties": {"p": "a\nb"}},
              {"messageGroup": "g" * 100}, {"body": ""}, {"properties": {"CORRELATION_ID": "7"}},
              {"properties": {"TRAN_MSG": "true", "KEYS": "a  b ", "UNIQ_KEY": "u" * 300}}]
    drafts = [{"body": "x", **draft} for draft in drafts]
    for draft in drafts:
        refused(f"the gRPC rules refuse {str(draft)[:50]}", 2, "line 1", "message", "import", "orders", "--dry-run",
                stdin=lines_of([draft]))
    drafts += [{"bodyEncoding": "zlib", "bodyBase64": b64(body)} for body in (zlib.compress(bytes(5 << 20)), b"\x78\x9c\xff")]
    lines = drafts = [{"classic": True, "queue": 0, **draft} for draft in drafts]
    for topic in ("classic", "classic-copy"):
        query("message", "import", create(topic), stdin=lines_of(lines))
        lines = exported(topic)
        check(all(draft.items() <= line.items() for draft, line in zip(drafts, lines, strict=True)),
              f"topic {topic} has the classic messages with their codecs")
    for fields, pattern in (({"tag": "a\1"}, "bytes 1 and 2"), ({"properties": {"p": "\2"}}, "bytes 1 and 2"),
                            ({"properties": {"p": "x" * 32766}}, "limit is 32767"), ({"properties": {"TAGS": "t"}}, "reserved"),
                            ({"classic": False, "bodyEncoding": "lz4"}, "needs")):
        refused(f"the classic rules refuse {str(fields)[:50]}", 2, pattern, "message", "import", "classic",
                stdin=lines_of([{"classic": True, "body": "x", **fields}]))


def large_lists():
    query("message", "import", create("wide"),
          stdin=lines_of({"body": "x", "keys": ["wide"], "properties": {"p": "x" * 16000}} for _ in range(800)))
    for words in (("--key", "wide"), ("wide", "--time", "earliest")):
        whole, cut = (query("message", "query", *words, "--limit", 10000, *flags) for flags in ((), ("--body-limit", 1000)))
        ids = [[message["messageId"] for message in found["messages"]] for found in (whole, cut)]
        check((len(ids[0]), whole["more"], cut["more"]) == (800, False, True)
              and 450 < len(ids[1]) < 525 and ids[1] == ids[0][:len(ids[1])],
              f"with --body-limit, query {words[0]} keeps the oldest 8 MiB", len(ids[1]))


def shared_ids():
    query("message", "import", create("shared"), stdin=lines_of({"messageId": "same", "body": str(i), "queue": i // 2} for i in range(8)))
    rows = query("message", "show", "same")["messages"]
    check(len(rows) == 8
          and all(run("message", "show", "same", "--raw", "--place", row["place"]).stdout.decode() == row["body"] for row in rows),
          "--place chooses among messages with one id", rows)
    refused("a place needs its id", 4, "at this place", "message", "show", "other", "--raw", "--place", rows[0]["place"])
    refused("a damaged place is refused", 2, "not valid", "message", "show", "same", "--raw", "--place", "0.1")
    request = {"method": "GET", "path": "/api/v1/instances/default/messages/same/body", "query": {}, "user": "", "actor": "@operator",
               "peer": "127.0.0.1"}
    done = run("dev", "console-api", stdin=lines_of([request]))
    check(done.stdout.partition(b"\n")[2].decode() == rows[0]["body"], "the download is the first message that is shown", done)


def bad_input():
    text = ('\ufeff# orders\r\n\r\n{"type": "NORMAL", "body": "同"}\r\n  \r\n'
            '{"messageId": "a", "body": "同"}\r\n{"messageId": "a", "body": "同"}')
    for encoding in ("utf-8", "utf-16-le"):
        query("message", "import", create(encoding), "--file", saved(text.encode(encoding)))
        check(bodies(encoding) == ["同"] * 3, f"a file in {encoding} with a mark, CRLF, comments and equal lines is imported")
    good = b'{"body": "1"}\n\n{"body": "2"}\n'
    create("careful")
    for name, line, pattern in (("broken JSON", b'{"body": ', "invalid JSON"), ("a bad tag", b'{"body": "x", "tag": "|"}', "a tag"),
                                ("deep nesting", b'{"body":' + b"[" * 1000000, "the line is nested"),
                                ("a long line", b'{"body": "' + b"x" * (11 << 20), "the line is longer"),
                                ("many values", b'{"keys": [' + b"1," * 1000000, "the line has more")):
        refused(f"{name} is refused with its line", 2, f"line 4: {pattern}.*nothing was imported", "message", "import", "careful", "--file",
                saved(good + line))
    check(query("message", "import", "careful", "--dry-run", stdin=good) == {"imported": 2, "dryRun": True},
          "a dry run counts the messages")
    check(bodies("careful") == [], "neither a bad file nor a dry run has stored a message")
    refused("a pipe is imported up to its bad line", 2, "line 4: .*--from-line 4", "message", "import", "careful", stdin=good + b"x\n")
    refused("so is a file with a message of the wrong type", 2, "line 5: .*takes NORMAL.*--from-line 5", "message", "import", "careful",
            "--from-line", 4, "--file", saved(good + b'{"body": "3"}\n{"body": "4", "priority": 1}\n'))
    check(sorted(bodies("careful")) == ["1", "2", "3"], "the lines before the bad one are stored once")
    refused("--from-line must be in the file", 2, "beyond the end", "message", "import", "careful", "--from-line", 9, "--file", saved(good))


def interruptions():
    numbers = [str(i) for i in range(600)]
    lines = lines_of({"body": number, "queue": i // 5} for i, number in enumerate(numbers)).splitlines(keepends=True)
    for stop in (signal.SIGINT, signal.SIGTERM):
        topic = create(stop.name)
        process = start("message", "import", topic, "-o", "json")
        os.write(process.stdin.fileno(), b"".join(lines[:500]))  # The pipe stays open, so the import cannot end by itself.
        wait_until(lambda topic=topic: bodies(topic))
        process.send_signal(stop)
        process.wait(60)
        result, notes = json.load(process.stdout), process.stderr.read().decode()
        check(process.returncode == 1 and f"--from-line {result['nextLine']}" in notes and len(bodies(topic)) == result["nextLine"] - 1,
              f"after {stop.name} the import says where to resume", notes)
        query("message", "import", topic, "--from-line", result["nextLine"], stdin=b"".join(lines))
        check(sorted(bodies(topic), key=int) == numbers, "the resumed import has each message once")
    for _ in range(2):
        query("message", "import", "careful", "--run-id", 77, stdin=b'{"body": "once"}\n')
    check(bodies("careful").count("once") == 1, "with the id of its run a line is not stored twice")
    path = saved(b"".join(lines))
    both = [start("message", "import", topic, "--file", path) for topic in (create("twin-1"), create("twin-2"))]
    check([process.wait(120) for process in both] == [0, 0] and len([r for r in audit("send") if r["object"].startswith("twin-")]) == 2,
          "two imports at the same time have one audit record each")
    query("message", "import", create("slow", "--max-send-tps", 100), stdin=b"".join(lines[:200]))
    check(sorted(bodies("slow"), key=int) == numbers[:200], "an import waits for the quota")


def peak_of(*words):
    """Runs tidectl, and returns its seconds and its peak memory in KiB. The peak of getrusage() would include that of this process."""
    begun, process, peak = time.monotonic(), start(*words), 0
    while process.poll() is None:
        found = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text())
        peak = int(found[1]) if found else peak
        time.sleep(0.005)
    assert process.returncode == 0, process.stderr.read()
    return time.monotonic() - begun, peak


def at_scale():
    peaks = []
    for count in (20000, 100000):
        topic, path = create(f"many-{count}"), SCRATCH / "many.jsonl"
        query("message", "import", topic, "--file",
              saved(lines_of({"keys": [f"k{i}"], "tag": "t", "properties": {"n": str(i)}, "bodyBase64": b64(b"\0" + random.randbytes(511))}
                             for i in range(count))))
        figures = peak_of("message", "export", topic, "--file", path), peak_of("message", "import", create(f"{topic}-copy"), "--file", path)
        print(f"# {count} messages: export {figures[0][0]:.1f} s and {figures[0][1]} KiB, "
              f"import {figures[1][0]:.1f} s and {figures[1][1]} KiB")
        source = exported(topic)
        check(sorted(int(m["properties"]["n"]) for m in source) == list(range(count))
              and streams(exported(f"{topic}-copy"), "queue") == streams(source, "queue"), f"{count} messages survive a round trip")
        peaks.append([peak for _, peak in figures])
    check(all(large < small + 2048 for small, large in zip(*peaks, strict=True)), "five times the messages need no more memory", peaks)

    # The output is larger than a pipe, so the export has begun and cannot end before the late message is stored.
    process = start("message", "export", "many-20000")
    process.stdout.readline()
    query("message", "import", "many-20000", stdin=lines_of({"body": "late", "queue": i} for i in range(8)))
    check(process.stdout.read().count(b"\n") == 19999, "an export ends where the queues ended at its start")


def losing_a_node():
    numbers = [str(i) for i in range(20000)]
    process = start("message", "import", create("failover"), "--timeout", "100s", "--file",
                    saved(lines_of({"body": number, "queue": i // 10} for i, number in enumerate(numbers))))
    wait_until(lambda: bodies("failover"))
    was_running = process.poll() is None
    run("dev", "kill", "compute-1")
    _, notes = process.communicate(timeout=250)
    check(was_running and process.returncode == 0 and sorted(bodies("failover"), key=int) == numbers,
          "an import outlives a compute node, and stores each message once", notes)


def main():
    (CLUSTER / "client.json").rename(CLUSTER / "hidden.json")  # Only a command that names this file has a client's keys.
    parts = [sending, recalling, tailing, cutting, round_trips, classic_messages, large_lists, shared_ids, bad_input, interruptions]
    for part in parts + ([at_scale, losing_a_node] if "full" in sys.argv[3:] else []):
        try:
            part()
        except (AssertionError, KeyError, ValueError, subprocess.TimeoutExpired) as error:
            check(False, part.__name__, repr(error))
    return summarize()


sys.exit(main())
