"""Three retentions pass at full speed on 3 + 5 + 2 nodes. Only settings differ from three days with the default retention."""
import contextlib
import fcntl
import os
import re
import shutil
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import clients, processes
from harness.tidectl import read_metrics
from harness.wait import wait_until
from retention_checks import METRICS, Fault, Run, Sample, judge

VOLUME_BYTES = 64 << 20  # This is the default.
FS_IOC_SHUTDOWN, WITHOUT_LOG_FLUSH = 0x8004587D, 2


def now_ms():
    return time.time_ns() // 1_000_000


def watch(addresses, seconds, stop):
    samples = []
    while not stop.is_set():
        for node, address in addresses.items():
            with contextlib.suppress(OSError):
                values = read_metrics(address)
                samples.append(Sample(node, now_ms(), *(int(values[f"tidemq_storage_{name}"]) for name in METRICS)))
        stop.wait(seconds)
    return samples


def add_tenant(cluster, name, retention, shards, queues):
    """The instance, its topic and its user all have that name. Returns the user's keys."""
    cluster.run("instance", "create", name, "--shards", shards, "--retention", f"{retention}s")
    cluster.run("topic", "create", name, "--instance", name, "--queues", queues)
    cluster.run("group", "create", "reader", "--instance", name)
    return cluster.add_user(name, "--instance", name)


def busy_replica(cluster, but=None):
    row, = re.findall("(?m)^busy-s0 .*", cluster.run("shard", "list", "-o", "wide"))
    return next(node for node in re.findall(r"storage-\d", row) if node != but)


def fill(disk):
    """This fails if the node creates a volume at the same time."""
    (disk / "ballast").unlink(missing_ok=True)
    return processes.attempt("fallocate", "-l", shutil.disk_usage(disk).free - (4 << 20), disk / "ballast").returncode == 0


def shut_down(disk):
    """Every later write to this file system fails."""
    assert disk.is_mount()
    descriptor = os.open(disk, os.O_RDONLY)
    fcntl.ioctl(descriptor, FS_IOC_SHUTDOWN, struct.pack("I", WITHOUT_LOG_FLUSH))
    os.close(descriptor)


def lose_disks(cluster, disks, retention):
    """One replica of the busy shard has a full disk for a retention, and then another one's disk fails. This takes two retentions."""
    node = busy_replica(cluster)
    wait_until(lambda: fill(disks[node]), "the disk cannot be filled", 10)
    since_ms = now_ms()
    time.sleep(retention)
    (disks[node] / "ballast").unlink()
    full = Fault(node, since_ms, now_ms())
    time.sleep(retention / 4)
    node = busy_replica(cluster, but=node)
    shut_down(disks[node])
    since_ms = now_ms()
    time.sleep(retention * 3 / 4)
    return full, Fault(node, since_ms, now_ms())


@pytest.mark.timed
@pytest.mark.setup("clients", "system")
def test_three_retentions(new_cluster, spawn, folder, cleanup, is_full):
    """One shard is busy, many are quiet, and four become still. The full run takes an hour. This needs root, to mount the disks."""
    def client(verb, topic, suffix, stop_file, *words):
        return spawn(f"{topic}-{suffix}", clients.BUILT / "go/retention", verb, cluster.address(), *keys[topic], topic,
                     folder / f"{topic}.{suffix}", folder / stop_file, *words)

    def history(name):
        with (folder / name).open() as lines:
            for what, number, at_ms, *_ in map(str.split, lines):
                yield what, int(number), int(at_ms)

    retention, shards, body_bytes = (1200, 50, 4096) if is_full else (20, 12, 65536)
    clients.build("go", 'go_client "$clients/go/retention" retention')
    cluster = new_cluster()
    cluster.start({"storage.volume-idle": f"{max(1, retention // 40)}s", "replica-trouble": "5s"},
                  "--meta", 3, "--storage", 5, "--compute", 2)
    disks = {node: cluster.limit_disk(node, "64G") for node in cluster.names("storage")}
    for image in cluster.folder.glob("*/data.image/ext4"):  # Even a failed test must not leave these large files behind.
        image.unlink()
    keys = {name: add_tenant(cluster, name, retention, *sizes)
            for name, sizes in {"busy": (1, 8), "quiet": (shards, shards), "still": (4, 4)}.items()}
    if retention > 600:  # A new group begins with the last ten minutes of an old topic, so these groups begin before the first message.
        (folder / "at-once").touch()
        for reader in [client("read", topic, "none", "at-once", "reader") for topic in ("quiet", "still")]:
            reader.finish()

    stop = threading.Event()
    addresses = {node: cluster.address(node, "http") for node in disks}
    samples = cleanup.enter_context(ThreadPoolExecutor()).submit(watch, addresses, retention / 60, stop)
    cleanup.callback(stop.set)
    busy_reader = client("read", "busy", "got", "all-sent", "reader")
    senders = [client("send", "busy", "sent", "stop", 16, 0, body_bytes),
               client("send", "quiet", "sent", "stop", 1, retention * 100 // shards, 2048),
               client("send", "still", "sent", "stop-still", 1, retention * 5, 2048)]
    wait_until(lambda: sum("\nsent " in path.read_text() for path in folder.glob("*.sent")) == 3, "a topic gets no message", 60)
    begin_ms = now_ms()
    time.sleep(retention / 2)
    (folder / "stop-still").touch()
    time.sleep(retention / 2)
    full, failed = lose_disks(cluster, disks, retention)
    (folder / "stop").touch()
    for sender in senders:
        sender.finish()
    (folder / "all-sent").touch()
    for reader in [busy_reader, *(client("read", topic, "got", "all-sent", "reader") for topic in ("quiet", "still"))]:
        reader.finish(1800)
    stop.set()
    (folder / "samples.txt").write_text("".join(f"{sample}\n" for sample in samples.result()))
    complaints = judge(Run(retention * 1000, VOLUME_BYTES, begin_ms, failed.end_ms, full, failed, samples.result(), history))
    assert not complaints, f"{complaints}, with {full=} and {failed=}"


def sound_run(change=lambda sample: {}, name="busy.got", rewrite=list):
    """Returns three retentions of 100 s at 2 MiB a second. `change` returns other fields for a sample, and `rewrite` edits a history."""
    samples = [Sample(node, second * 1000, second << 21, min(second, 100) << 21, 1000, min(second, 100), 20,
                      free=0 if node == "a" and 100 <= second <= 200 else 1 << 30, is_failed=node == "b" and second >= 250)
               for second in range(301) for node in "ab"]
    histories = {}
    for topic, seconds in (("busy", range(300)), ("quiet", range(300)), ("still", range(100))):
        histories[f"{topic}.sent"] = [(what, second, second * 1000) for second in seconds for what in ("send", "sent")]
        histories[f"{topic}.got"] = [("got", second, 300_000) for second in seconds if topic == "busy" or second > 200]
    histories[name] = rewrite(histories[name])
    return Run(100_000, 4 << 20, 0, 300_000, Fault("a", 100_000, 200_000), Fault("b", 250_000, 300_000),
               [sample._replace(**change(sample)) for sample in samples], histories.get)


def test_the_checks_accept_a_sound_run():
    assert judge(sound_run()) == {}


def test_the_checks_see_broken_samples():
    assert "faults" in judge(sound_run(lambda sample: {"free": 1 << 30}))
    assert "faults" in judge(sound_run(lambda sample: {} if sample.free else {"journal": sample.written}))
    assert "faults" in judge(sound_run(lambda sample: {"is_failed": False}))
    assert "index" in judge(sound_run(lambda sample: {"index": 65 << 20}))
    assert "growth" in judge(sound_run(lambda sample: {"segments": sample.at_ms // 1000}))
    assert "disk" in judge(sound_run(lambda sample: {"journal": sample.written}))


def test_the_checks_see_broken_histories():
    for check, name, line in (("sends", "busy.sent", ("refused", 7, 90_000)), ("sends", "quiet.sent", ("refused", 7, 140_000)),
                              ("bodies", "busy.got", ("broken", 9, 9000)), ("busy", "busy.got", ("got", 999, 9000)),
                              ("quiet", "quiet.got", ("got", 150, 300_000)), ("quiet", "still.got", ("got", 50, 300_000))):
        assert check in judge(sound_run(name=name, rewrite=lambda lines, line=line: [*lines, line])), line
    assert "busy" in judge(sound_run(name="busy.got", rewrite=lambda lines: lines[1:]))
    assert "quiet" in judge(sound_run(name="quiet.sent", rewrite=lambda lines: lines[:200]))
    assert "quiet" in judge(sound_run(name="quiet.got", rewrite=lambda lines: lines[:-1]))
