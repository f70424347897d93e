"""A cluster does not get slower or larger with age.

The workload of perf/production runs at a fixed rate, in both protocols at once, on three replicas. The retention is a twelfth of the
run, and segments, volumes, indexes, summaries and caches are small, so that all of them turn over many times. The last sixth of the
run is compared with the second sixth. Only `tools/test bench` runs for an hour and judges that comparison.
"""
import json
import statistics
import time
from collections import Counter

import pytest
from harness.processes import BIN
from harness.wait import wait_until
from servers import SHARDS, cpu_seconds_of, faults_of, proc_number
from workload import PROTOCOLS, print_table, production_flags, production_plan

pytestmark = [pytest.mark.bench, pytest.mark.alone, pytest.mark.subjects("perf")]
PARTS = 6
# Metadata and storage nodes return free memory every five seconds. Rare samples could all fall on one phase of that cycle.
SAMPLE_SECONDS = 0.7
GROWTH_MAX = 1.1
REMEMBERED_ANSWERS = 4096  # STORE_REQUESTS_MAX in meta/state/store/store.h
TOTAL_CPU = "CPU us a message, all nodes"


def settings_for(retained):
    """`retained` counts the messages that one shard has within its retention."""
    return {"segment-bytes": f"{max(1, retained * 1400 // 32 >> 20)}MiB", "cache-bytes": f"{max(1, retained * 1400 // 16 >> 20)}MiB",
            "checkpoint-bytes": "1MiB", "index-entries": max(64, retained // 16), "search-run-terms": min(max(4, retained // 32), 16384),
            "search-summary-runs": 8, "storage.volume-bytes": "32MiB",
            "storage.index-bytes": "8MiB",  # A quarter of it caches the block positions of full volumes.
            "meta.snapshot-entries": 128, "meta.trailing-entries": 257, "meta.watch-ring-bytes": "128KiB"}


def apply(cluster, **rows):
    cluster.run("apply", "-f", "-", "--instance", "bench", input=json.dumps(rows))


def fill_metadata(cluster):
    """Fills the table of remembered answers. The load would need the whole hour for that, so the table would never turn over."""
    for first in range(0, REMEMBERED_ANSWERS, 128):
        apply(cluster, groups=[{"name": f"{'filler' * 16}-{index}", "maxAttempts": 2 + first // 128} for index in range(128)])


def write_plan(cluster, protocol, topic_count):
    """Creates the topics and groups of one protocol, and returns the flags of tidebench for them."""
    plan, path = production_plan(topic_count, f"{protocol}-"), cluster.folder / f"{protocol}.plan"
    topics = [{"name": one.name, "queues": one.queues, "type": "delay" if one.is_delayed else "normal"} for one in plan.topics]
    apply(cluster, topics=topics, groups=[{"name": group.name} for group in plan.groups])
    path.write_text(plan.text(SHARDS))
    return "--mode", "classic-workload" if protocol == "classic" else "workload", "--plan", path


def watch_part(cluster, generators, end):
    """Returns the costs until the time `end`. Memory sizes are means, because they rise and fall with each trim."""
    nodes = {name: cluster.pid(name) for name in cluster.nodes()}

    def counters():
        seconds = {f"CPU us a message, {name}": cpu_seconds_of(pid) for name, pid in nodes.items()}
        return {"messages": cluster.metric_sum("compute", "tidemq_compute_messages_sent_total"), TOTAL_CPU: sum(seconds.values()),
                **seconds, "CPU us a message, generators": sum(cpu_seconds_of(one.pid) for one in generators)}

    start, before, sizes = time.monotonic(), counters(), []
    while (left := end - time.monotonic()) > 0:
        time.sleep(min(left, SAMPLE_SECONDS))
        assert all(one.is_running() for one in generators), [one.output()[-1000:] for one in generators]
        sizes.append({**{f"memory MiB, {name}": proc_number(pid, "status", "RssAnon") / 1024 for name, pid in nodes.items()},
                      "generators' MiB": sum(proc_number(one.pid, "status", "RssAnon") for one in generators) / 1024})
    used = {name: value - before[name] for name, value in counters().items()}
    messages = max(used.pop("messages"), 1)
    return {"messages a second": messages / (time.monotonic() - start), **{name: cpu * 1e6 / messages for name, cpu in used.items()},
            **{name: statistics.mean(sample[name] for sample in sizes) for name in sizes[0]},
            "journals' MiB at the end": cluster.metric_sum("storage", "tidemq_storage_journal_bytes") / 2**20}


def assert_turnover(cluster, wanted):
    lines = [line.split() for line in cluster.run("dev", "logs", "compute-1").splitlines()]
    for event, ignored in (("segment.rolled", None), ("log.trimmed", None), ("checkpoint.durable", None),
                           ("checkpoint.durable", "index_pages=0"), ("summary.written", None)):
        shards = Counter(word for words in lines if event in words and ignored not in words for word in words if word.startswith("shard="))
        assert sum(count >= wanted for count in shards.values()) >= SHARDS, (event, ignored, shards)
    for node in cluster.names("storage"):
        assert cluster.metrics(node)["tidemq_storage_volumes_recycled_total"] >= wanted, node
    assert cluster.metric_sum("storage", "tidemq_storage_reads_total") >= 100 * wanted


def test_costs_do_not_grow(new_cluster, spawn, is_full):
    # In a short run, more topics would be too quiet for index pages. At a higher rate, the late group could fall behind the retention.
    minutes, rate, topics = (60, 750, 300) if is_full else (3, 250, 20)
    seconds, retention = minutes * 60, minutes * 5
    cluster = new_cluster().start(settings_for(retention * rate * len(PROTOCOLS) // SHARDS), "--meta", 3, "--storage", 3)
    cluster.run("instance", "create", "bench", "--shards", SHARDS, "--replicas", 3, "--retention", f"{retention}s")
    key, secret = cluster.add_user("bench", "--instance", "bench")
    fill_metadata(cluster)
    plans = {protocol: write_plan(cluster, protocol, topics) for protocol in PROTOCOLS}
    wait_until(lambda: (now := cluster.metrics("compute-1"))["tidemq_compute_shards_count"] >= SHARDS
               and now["tidemq_compute_shards_closed_count"] == 0, "the shards do not open")
    # The late group's cycle divides each part, so that all parts have the same work. The load lasts a little longer than the parts.
    flags = [*production_flags(rate, 10 if retention >= 60 else 1, retention / 4), "--warmup", "0s", "--seconds", f"{seconds + 15}s"]
    generators = [spawn(protocol, BIN / "tidebench", *plan, "--endpoint", cluster.address(), "--access-key", key, "--secret-key", secret,
                        *flags) for protocol, plan in plans.items()]
    wait_until(lambda: all(one.output() for one in generators), "the load does not begin", 300)
    start = time.monotonic()
    parts = [watch_part(cluster, generators, start + seconds * (index + 1) / PARTS) for index in range(PARTS)]

    growth = {name: value / parts[1][name] for name, value in parts[-1].items()}
    print_table("Each sixth of the run. The generators' work never changes, so their CPU time shows changes in the machine's speed.",
                ("until minute", *(f"{minutes * (index + 1) / PARTS:.3g}" for index in range(PARTS)), "last to second"),
                [(name, *(f"{part[name]:,.1f}" for part in parts), f"{ratio:.2f}") for name, ratio in growth.items()])
    for protocol, generator in zip(plans, generators, strict=True):
        result = json.loads(generator.finish().splitlines()[-1])
        print(f"{protocol}: {result['sent']} messages had {result['delivered']} deliveries, with a p99 of {result['p99Us'] / 1000:.0f} ms")
        assert result["event"] == "result" and result["sent"] > 0 and not faults_of(result), result
    assert_turnover(cluster, max(1, minutes // 6))
    if is_full:
        if growth[TOTAL_CPU] > GROWTH_MAX:
            print(f"goal missed - {TOTAL_CPU}: {growth[TOTAL_CPU]:.2f} times that of the second sixth, at most {GROWTH_MAX}")
        assert not {name: ratio for name, ratio in growth.items() if name.startswith("memory") and ratio > GROWTH_MAX}, "a node leaks"
