"""The measurement of cluster-tests/perf/mirror."""
import contextlib
import os
import re
import shutil
import signal
import statistics
import sys
import tempfile
import time
from pathlib import Path

from check import check, results, summarize
from classic.agent import Agent
from classic.apache import Apache
from harness.cluster import TIDECTL, Cluster
from harness.processes import Process

BODY_BYTES, QUEUES = 1024, 16
MEMORY_BYTES_MAX = 200_000_000
# The other tests make the JVMs start quickly. Here they must run quickly, or the mirror would have an easy comparison.
FAST_JAVA = ["-Xms1g", "-Xmx1g", "-XX:TieredStopAtLevel=4"]


def peak_bytes_of(process):
    """Returns the peak of the resident memory, when the process has ended."""
    peak = 0
    while process.is_running():
        if found := re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{process.pid}/status").read_text()):
            peak = int(found[1]) * 1024
        time.sleep(0.02)
    return peak


def main(folder, cleanup, length, server, client, apache_ports, ports):
    count, rounds = (1_000_000, 3) if length == "full" else (100_000, 1)
    apache = Apache.create(folder / "apache", int(apache_ports), server, java_flags=FAST_JAVA,
                           settings={"mappedFileSizeCommitLog": 1 << 30, "mappedFileSizeConsumeQueue": 6_000_000})
    cleanup.callback(apache.kill)
    apache.launch()
    cluster = Cluster(folder / "cluster", int(ports))
    cleanup.callback(cluster.stop)
    cluster.start({}, "--storage", 3)
    shop = Agent(client, folder / client, (), FAST_JAVA)
    cleanup.callback(shop.kill)
    apache.wait_until_ready()
    apache.create_topic("orders", QUEUES // len(apache.brokers))

    def rate(verb, address, keys=("unchecked", "unchecked")):
        result = shop.call(verb, "orders", 1800, nameServer=address, accessKey=keys[0], secretKey=keys[1], count=count, size=BODY_BYTES)
        assert result["count"] == count, result
        return count / result["seconds"]

    def send(instance):
        cluster.run("topic", "create", "orders", "--queues", QUEUES, "--instance", instance)
        return rate("fill", cluster.address(), cluster.add_user(instance, "--instance", instance))

    def copy(instance):
        started = time.monotonic()
        mirror = Process(folder / f"{instance}.log", TIDECTL, "mirror", "run", "--until-caught-up", "--from", apache.address(),
                         "--instance", instance, env=cluster.environment())
        cleanup.callback(mirror.kill)
        peak_bytes = peak_bytes_of(mirror)
        seconds = time.monotonic() - started
        copied = cluster.query("mirror", "status", "--instance", instance)["topics"][0]["copied"]
        check(mirror.wait() == 0 and copied == count, f"the mirror copies {count} messages", f"{copied}: {mirror.output()}")
        check(peak_bytes <= MEMORY_BYTES_MAX, f"the mirror needs at most 200 MB: {peak_bytes / 1e6:.0f} MB")
        return count / seconds

    def in_new_instance(measure, instance):
        cluster.run("instance", "create", instance, "--shards", 4, "--replicas", 3)
        os.sync()  # The measurement before this one must not leave its writes behind.
        result = measure(instance)
        cluster.run("instance", "delete", instance, "--yes")
        return result

    rate("fill", apache.address())
    rate("read", apache.address())  # The JVMs compile their code.
    figures = []
    for number in range(1, rounds + 1):
        consumer = rate("read", apache.address())
        sends, mirror = in_new_instance(send, f"sends{number}"), in_new_instance(copy, f"copy{number}")
        figures.append((consumer, sends, mirror, mirror / min(consumer, sends)))
        print("# round {}: consumer {:.0f}, batch sends {:.0f}, mirror {:.0f}; ratio {:.2f}".format(number, *figures[-1]))
    print("# medians in messages a second: consumer {:.0f}, batch sends {:.0f}, mirror {:.0f}; ratio {:.2f} (goal: at least 0.5)"
          .format(*map(statistics.median, zip(*figures, strict=True))))


signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
scratch = Path(tempfile.mkdtemp(prefix="tidemq-mirror-"))
print(f"# A failed run keeps its logs in {scratch}.", flush=True)
with contextlib.ExitStack() as stack:
    try:
        main(scratch, stack, *sys.argv[1:])
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)  # A second signal must not interrupt the cleaning.
if all(results):
    shutil.rmtree(scratch)
sys.exit(summarize())
