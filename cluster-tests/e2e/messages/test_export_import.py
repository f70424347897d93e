"""`message export` and `message import` with an operator's certificate alone: round trips, bad input and interruptions."""
import gzip
import json
import random
import re
import signal
import subprocess
import time
import zlib
from pathlib import Path

import pytest
from harness.wait import wait_until
from message_commands import audited, b64, create, exported, hide_client_keys, import_into, lines_of, refused, send

GOOD = '{"body": "1"}\n\n{"body": "2"}\n'


def quick(test):
    return pytest.mark.short(pytest.mark.merge(test))


@pytest.fixture
def cluster(cluster):
    return hide_client_keys(cluster)


@pytest.fixture
def start(cluster, spawn):
    """Starts `tidectl message WORDS` in the background."""
    return lambda name, *words, **options: spawn(name, *cluster.command("message", *words), env=cluster.environment(), **options)


def saved(cluster, text, encoding="utf-8"):
    """The name keeps the file out of the test's logs."""
    (cluster.folder / "data.jsonl").write_text(text, encoding)
    return cluster.folder / "data.jsonl"


def bodies(cluster, topic):
    return [message["body"] for message in exported(cluster, topic)]


def numbers(cluster, topic):
    return sorted(map(int, bodies(cluster, topic)))


def numbered(count):
    return lines_of({"body": str(number), "queue": number // 5} for number in range(count))


def streams(messages, key):
    """Returns the messages in their order for each value of the key, without the fields that describe where they lie."""
    found = {}
    for message in messages:
        found.setdefault(message.get(key), []).append({name: message[name] for name in message.keys() - {"queue", "offset", "stored"}})
    return found


def draft(i, **fields):
    return {"keys": [f"k{i}", "订单"], "tag": f"t{i % 3}", "properties": {"n": str(i), "quote": '"\\'},
            "bodyBase64": b64(b"\xff\0%d" % i), **fields}


@quick
def test_each_type_survives_a_round_trip(cluster):
    """Each topic has a message that was sent, with these words, and messages that were imported."""
    large, path = b"\0\xff" + random.randbytes((4 << 20) - 2), cluster.folder / "data.export"
    normal = [*(draft(i, queue=i % 7, traceContext="00-ab") for i in range(200)), draft(0, classic=True, flag=5),
              {"bodyBase64": b64(large)}, {"bodyEncoding": "gzip", "bodyBase64": b64(gzip.compress(b"zipped"))}]
    for kind, words, drafts, key in (
            ("normal", ["--key", "k\u202e"], normal, "queue"),
            ("fifo", ["--message-group", "g"], [draft(i, messageGroup=f"g{i % 11}") for i in range(100)], "messageGroup"),
            ("lite", ["--lite", "s1"], [draft(i, liteTopic=f"s{i % 3}") for i in range(20)], "liteTopic"),
            ("priority", ["--priority", 2], [draft(i, priority=i % 3) for i in range(20)], "queue"),
            ("transaction", [], [draft(i) for i in range(5)], "queue"),
            ("delay", ["--delay", "1ms"], [draft(i, deliveryTime="2020-01-01T00:00:00.001Z") for i in range(5)], "queue")):
        send(cluster, create(cluster, kind, "--type", kind), "a\u202eb\x9b订单", *words)
        import_into(cluster, kind, drafts)
        cluster.query("message", "export", kind, "--file", path)
        source = [json.loads(line) for line in path.read_bytes().splitlines()]
        assert all(any(wanted.items() <= message.items() for message in source) for wanted in drafts), kind
        copy = create(cluster, f"{kind}-copy", "--type", kind, *(["--queues", 3] if kind == "fifo" else []))
        assert cluster.query("message", "import", copy, "--file", path)["imported"] == len(source), kind
        assert streams(exported(cluster, copy), key) == streams(source, key), kind
    group = streams(exported(cluster, "fifo-copy"), "messageGroup")["g4"]
    assert [int(message["properties"]["n"]) for message in group] == list(range(4, 100, 11))
    assert [record["object"] for record in audited(cluster, "send")].count("normal-copy") == 1


@quick
def test_an_export_takes_a_time_range_and_reports_a_full_disk(cluster):
    import_into(cluster, "demo", (draft(i, queue=i % 7) for i in range(200)))
    stored = sorted(message["stored"] for message in exported(cluster, "demo"))
    part = exported(cluster, "demo", "--time", f"{stored[50]}..{stored[150]}")
    assert sorted(message["stored"] for message in part) == [at for at in stored if stored[50] <= at <= stored[150]]
    refused(cluster, 1, "incomplete", "export", "demo", "--file", "/dev/full")


@quick
def test_classic_messages_have_their_own_rules(cluster):
    drafts = [{"body": "x", **fields} for fields in (
        {"properties": {"ORIGIN_MESSAGE_ID": "0A" * 16, "p": "x" * 32765}}, {"tag": "a|b"}, {"properties": {"p": "a\nb"}},
        {"messageGroup": "g" * 100}, {"body": ""}, {"properties": {"CORRELATION_ID": "7"}},
        {"properties": {"TRAN_MSG": "true", "KEYS": "a  b ", "UNIQ_KEY": "u" * 300}})]
    for fields in drafts:
        refused(cluster, 2, "line 1", "import", "demo", "--dry-run", input=lines_of([fields]))
    drafts += [{"bodyEncoding": "zlib", "bodyBase64": b64(body)} for body in (zlib.compress(bytes(5 << 20)), b"\x78\x9c\xff")]
    lines = drafts = [{"classic": True, "queue": 0, **fields} for fields in drafts]
    for topic in ("classic", "classic-copy"):
        import_into(cluster, create(cluster, topic), lines)
        lines = exported(cluster, topic)
        assert all(fields.items() <= line.items() for fields, line in zip(drafts, lines, strict=True)), topic
    for fields, pattern in (({"tag": "a\1"}, "bytes 1 and 2"), ({"properties": {"p": "\2"}}, "bytes 1 and 2"),
                            ({"properties": {"p": "x" * 32766}}, "limit is 32767"), ({"properties": {"TAGS": "t"}}, "reserved"),
                            ({"classic": False, "bodyEncoding": "lz4"}, "needs")):
        refused(cluster, 2, pattern, "import", "classic", input=lines_of([{"classic": True, "body": "x", **fields}]))


@quick
def test_a_file_is_read_whole_before_its_import(cluster):
    """A byte order mark, CRLF, comments and equal lines are accepted. One bad line refuses the whole file."""
    text = ('\ufeff# orders\r\n\r\n{"type": "NORMAL", "body": "同"}\r\n  \r\n'
            '{"messageId": "a", "body": "同"}\r\n{"messageId": "a", "body": "同"}')
    for encoding in ("utf-8", "utf-16-le"):
        cluster.run("message", "import", create(cluster, encoding), "--file", saved(cluster, text, encoding))
        assert bodies(cluster, encoding) == ["同"] * 3
    for line, pattern in (('{"body": ', "invalid JSON"), ('{"body": "x", "tag": "|"}', "a tag"),
                          ('{"body":' + "[" * 1000000, "the line is nested"), ('{"body": "' + "x" * (11 << 20), "the line is longer"),
                          ('{"keys": [' + "1," * 1000000, "the line has more")):
        refused(cluster, 2, f"line 4: {pattern}.*nothing was imported", "import", "demo", "--file", saved(cluster, GOOD + line))
    assert cluster.query("message", "import", "demo", "--dry-run", input=GOOD) == {"imported": 2, "dryRun": True}
    assert bodies(cluster, "demo") == []


@quick
def test_an_import_resumes_after_a_bad_line(cluster):
    refused(cluster, 2, "line 4: .*--from-line 4", "import", create(cluster, "careful"), input=GOOD + "x\n")
    path = saved(cluster, GOOD + '{"body": "3"}\n{"body": "4", "priority": 1}\n')
    refused(cluster, 2, "line 5: .*takes NORMAL.*--from-line 5", "import", "careful", "--from-line", 4, "--file", path)
    refused(cluster, 2, "beyond the end", "import", "careful", "--from-line", 9, "--file", path)
    for _ in range(2):  # The id of a run keeps its lines from being stored twice.
        cluster.run("message", "import", "careful", "--run-id", 77, input='{"body": "4"}\n')
    assert numbers(cluster, "careful") == [1, 2, 3, 4]


@quick
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM"])
def test_an_import_resumes_after_a_signal(name, cluster, start):
    importer = start("import", "import", "demo", "-o", "json", stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
    importer.process.stdin.write(numbered(500).encode())  # The pipe stays open, so the import cannot end by itself.
    wait_until(lambda: bodies(cluster, "demo"), importer.output)
    assert importer.stop(signal.Signals[name]) == 1
    next_line = json.load(importer.process.stdout)["nextLine"]
    assert f"--from-line {next_line}" in importer.output() and len(bodies(cluster, "demo")) == next_line - 1
    cluster.run("message", "import", "demo", "--from-line", next_line, input=numbered(600))
    assert numbers(cluster, "demo") == list(range(600))


@quick
def test_two_imports_at_once_of_which_one_waits_for_its_quota(cluster, start):
    path, topics = saved(cluster, numbered(200)), [create(cluster, "free"), create(cluster, "slow", "--max-send-tps", 100)]
    for importer in [start(topic, "import", topic, "--file", path) for topic in topics]:
        importer.finish()
    assert sorted(record["object"] for record in audited(cluster, "send")) == topics
    assert numbers(cluster, "free") == numbers(cluster, "slow") == list(range(200))


def peak_kib(command):
    """Samples the peak memory until the end. The peak of getrusage() would include that of this process."""
    peak = 0
    while command.is_running():
        if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{command.pid}/status").read_text()):
            peak = int(found[1])
        time.sleep(0.005)
    print(command.finish(), f"{peak} KiB")
    return peak


@pytest.mark.slow
def test_five_times_the_messages_need_no_more_memory(cluster, start):
    peaks, path = [], cluster.folder / "data.export"
    for count in (20000, 100000):
        topic, copy = create(cluster, f"many-{count}"), create(cluster, f"copy-{count}")
        lines = lines_of(draft(i, bodyBase64=b64(b"\0" + random.randbytes(511))) for i in range(count))
        cluster.run("message", "import", topic, "--file", saved(cluster, lines))
        peaks.append([peak_kib(start(name, verb, name, "--file", path)) for verb, name in (("export", topic), ("import", copy))])
        source = exported(cluster, topic)
        assert sorted(int(message["properties"]["n"]) for message in source) == list(range(count))
        assert streams(exported(cluster, copy), "queue") == streams(source, "queue")
    assert all(large < small + 2048 for small, large in zip(*peaks, strict=True)), peaks


@pytest.mark.slow
def test_an_export_ends_where_the_queues_ended_at_its_start(cluster, start):
    """The output is larger than a pipe, so the export has begun and cannot end before the late messages are stored."""
    import_into(cluster, create(cluster, "many"), [{"body": "x" * 512}] * 20000)
    output = start("export", "export", "many", stdout=subprocess.PIPE).process.stdout
    output.readline()
    import_into(cluster, "many", ({"body": "late", "queue": queue} for queue in range(8)))
    assert output.read().count(b"\n") == 19999


@pytest.mark.slow
def test_an_import_outlives_a_compute_node(cluster, start):
    importer = start("import", "import", create(cluster, "failover"), "--timeout", "100s", "--file", saved(cluster, numbered(20000)))
    wait_until(lambda: cluster.succeeds("message", "query", "failover", "--time", "earliest", "--limit", 1), importer.output)
    assert importer.is_running()
    cluster.kill_node("compute-1")
    importer.finish()
    assert numbers(cluster, "failover") == list(range(20000))
