"""Small blocks that share a compression dictionary can be read by every tool, and a loss of its carriers is reported in full."""

import json
import random

import pytest
from harness.wait import wait_until

pytestmark = pytest.mark.merge
HERE = ("--instance", "alike")
COUNT = 1200
USER, CARRIER, BLOCK_HEADER_BYTES = b"TMQB\x01\x02", b"TMQB\x01\x03", 112
SHARED = random.Random(1).randbytes(300).hex()
BODIES = [f"{number} {SHARED} {random.Random(number).randbytes(20).hex()}" for number in range(COUNT)]


def restart_compute(cluster):
    cluster.run("dev", "kill", "compute-1")
    cluster.run("dev", "start", "compute-1")


def exported(cluster, topic="events"):
    lines = cluster.run("message", "export", topic, *HERE).splitlines()
    return sorted((json.loads(line)["body"] for line in lines), key=lambda body: int(body.split()[0]))


def store(cluster, topic, bodies):
    """Consecutive lines go to different queues, so each has a send and a block of its own."""
    lines = cluster.folder.with_suffix(".lines")
    lines.write_text("".join(json.dumps({"body": body, "queue": number % 2}) + "\n" for number, body in enumerate(bodies)))
    cluster.run("topic", "create", topic, "--queues", 2, *HERE)
    cluster.run("message", "import", topic, "--file", lines, *HERE)


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({"linger-min": "0s", "checkpoint-bytes": "64KiB"})
    cluster.run("instance", "create", "alike", "--shards", 1, "--replicas", 1)
    store(cluster, "events", BODIES)
    return cluster


def damage(paths, kind, count):
    """Flips a bit in the first blocks that have this codec."""
    for path in sorted(paths):
        content, at = path.read_bytes(), 0
        with path.open("r+b") as file:
            while count > 0 and (at := content.find(kind, at + 1)) > 0:
                file.seek(at + BLOCK_HEADER_BYTES + 10)
                file.write(bytes([content[at + BLOCK_HEADER_BYTES + 10] ^ 1]))
                count -= 1
    assert count == 0, "the shard has not written so many of them"


def known_losses(cluster):
    """A shard that is still replaying its log does not know yet what is missing."""
    def finding():
        report = cluster.query("shard", "accept-loss", "alike-s0", "--dry-run")
        return report if report["state"] in ("lost", "serves") else None
    return wait_until(finding, "the shard has replayed its log")["losses"]


def restore(new_cluster, backup, *flags):
    restored = new_cluster()
    restored.start({"linger-min": "0s"})
    restored.run("instance", "delete", "default", "--yes")
    restored.run("cluster", "restore", backup, "--yes", *flags)
    return restored


def test_the_bill_and_a_backup_read_them(cluster, new_cluster, folder):
    restart_compute(cluster)
    assert exported(cluster) == BODIES
    cluster.run("bill", "verify", *HERE)
    cluster.run("cluster", "backup", folder / "backup")
    cluster.run("cluster", "backup", folder / "backup", "--verify")
    assert exported(restore(new_cluster, folder / "backup")) == BODIES


@pytest.mark.parametrize("kind", [CARRIER, USER], ids=["carrier", "user"])
def test_a_damaged_block_of_a_backup_costs_no_other(cluster, new_cluster, folder, kind):
    """The blocks behind the gap become a segment of their own, like those behind a trim."""
    cluster.run("cluster", "backup", folder / "backup")
    damage((folder / "backup").rglob("*.blocks"), kind, 1)
    lost = set(BODIES) - set(exported(restore(new_cluster, folder / "backup", "--accept-loss")))
    assert len(lost) == 1


def test_a_log_that_was_trimmed_within_a_segment_is_restored(cluster, new_cluster, folder):
    """The log is long enough for the trim to take the first carriers."""
    store(cluster, "filler", [f"{round_number} {body}" for round_number in range(7) for body in BODIES])
    store(cluster, "kept", BODIES[:50])
    for topic in ("events", "filler"):
        cluster.run("topic", "delete", topic, "--yes", *HERE)
    wait_until(lambda: "log.trimmed" in cluster.run("dev", "logs", "compute-1"), "the log is trimmed")
    cluster.run("cluster", "backup", folder / "backup")
    assert exported(restore(new_cluster, folder / "backup"), "kept") == BODIES[:50]


@pytest.mark.parametrize("carrier_count", [1, 2])
def test_an_accepted_loss_names_every_block_that_it_costs(cluster, carrier_count):
    restart_compute(cluster)
    assert exported(cluster) == BODIES
    damage((cluster.folder / "storage-1").rglob("*.vol"), CARRIER, carrier_count)
    restart_compute(cluster)
    cluster.attempt("storage", "scrub", "--all")
    accepted = set()
    while losses := known_losses(cluster):
        shown = {position for loss in losses for position in range(loss["position"], loss["position"] + loss["knownLost"])}
        assert shown - accepted
        accepted |= shown
        cluster.run("shard", "accept-loss", "alike-s0", "--yes")
    lost = set(BODIES) - set(exported(cluster))
    assert len(lost) <= len(accepted)
    assert len(lost) == 1 if carrier_count == 1 else len(lost) > COUNT / 2
