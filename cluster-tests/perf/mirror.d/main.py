"""The measurement of cluster-tests/perf/mirror."""
import os
import statistics
import time

from check import check
from classic.mirror import MEMORY_BYTES_MAX, Mirror
from classic.script import run_script
from harness.cluster import TIDECTL

BODY_BYTES, QUEUES = 1024, 16
# The other tests make the JVMs start quickly. Here they must run quickly, or the mirror would have an easy comparison.
FAST_JAVA = ["-Xms1g", "-Xmx1g", "-XX:TieredStopAtLevel=4"]


def main(run):
    count, rounds = (1_000_000, 3) if run.is_full else (100_000, 1)
    apache = run.new_apache(settings={"mappedFileSizeCommitLog": 1 << 30, "mappedFileSizeConsumeQueue": 6_000_000}, java_flags=FAST_JAVA)
    apache.launch()
    cluster = run.new_cluster()
    cluster.start({}, "--storage", 3)
    shop = run.new_agent(run.clients[1], java_flags=FAST_JAVA)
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
        mirror = Mirror(run, [TIDECTL, "mirror", "run", "--until-caught-up", "--from", apache.address(), "--instance", instance],
                        cluster.environment())
        while mirror.is_running():
            time.sleep(0.02)
        seconds = time.monotonic() - started
        copied = cluster.query("mirror", "status", "--instance", instance)["topics"][0]["copied"]
        check(mirror.stop() == 0 and copied == count, f"the mirror copies {count} messages", f"{copied}: {mirror.said()}")
        check(mirror.peak_bytes <= MEMORY_BYTES_MAX, f"the mirror needs at most 200 MB: {mirror.peak_bytes / 1e6:.0f} MB")
        return count / seconds

    def in_new_instance(measure, instance):
        cluster.run("instance", "create", instance, "--shards", 4, "--replicas", 3)
        os.sync()  # The measurement before this one must not leave its writes behind.
        result = measure(instance)
        cluster.run("instance", "delete", instance, "--yes")
        return result

    rate("fill", apache.address())
    rate("read", apache.address())  # The JVMs compile their code.
    results = []
    for number in range(1, rounds + 1):
        consumer = rate("read", apache.address())
        sends, mirror = in_new_instance(send, f"sends{number}"), in_new_instance(copy, f"copy{number}")
        results.append((consumer, sends, mirror, mirror / min(consumer, sends)))
        print("# round {}: consumer {:.0f}, batch sends {:.0f}, mirror {:.0f}; ratio {:.2f}".format(number, *results[-1]))
    print("# medians in messages a second: consumer {:.0f}, batch sends {:.0f}, mirror {:.0f}; ratio {:.2f} (goal: at least 0.5)"
          .format(*map(statistics.median, zip(*results, strict=True))))


run_script(main)
