"""Small blocks that share a compression dictionary can be read by every tool, and a loss of its carriers is reported in full."""

import json
import random

import pytest

pytestmark = pytest.mark.merge
HERE = ("--instance", "alike")
COUNT = 1200
USER, CARRIER, BLOCK_HEADER_BYTES = b"TMQB\x01\x02", b"TMQB\x01\x03", 112
SHARED = random.Random(1).randbytes(300).hex()
BODIES = [f"{number} {SHARED} {random.Random(number).randbytes(20).hex()}" for number in range(COUNT)]


def restart_compute(cluster):
    cluster.run("dev", "kill", "compute-1")
    cluster.run("dev", "start", "compute-1")


def exported(cluster):
    lines = cluster.run("message", "export", "events", *HERE).splitlines()
    return sorted((json.loads(line)["body"] for line in lines), key=lambda body: int(body.split()[0]))


@pytest.fixture
def cluster(new_cluster, folder):
    """Consecutive lines go to different queues, so each has a send and a block of its own."""
    cluster, lines = new_cluster(), folder / "lines"
    cluster.start({"linger-min": "0s", "checkpoint-bytes": "64KiB"})
    cluster.run("instance", "create", "alike", "--shards", 1, "--replicas", 1)
    cluster.run("topic", "create", "events", "--queues", 2, *HERE)
    lines.write_text("".join(json.dumps({"body": body, "queue": number % 2}) + "\n" for number, body in enumerate(BODIES)))
    cluster.run("message", "import", "events", "--file", lines, *HERE)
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


@pytest.mark.parametrize("carrier_count", [1, 2])
def test_an_accepted_loss_names_every_block_that_it_costs(cluster, carrier_count):
    restart_compute(cluster)
    assert exported(cluster) == BODIES
    damage((cluster.folder / "storage-1").rglob("*.vol"), CARRIER, carrier_count)
    restart_compute(cluster)
    cluster.attempt("storage", "scrub", "--all")
    accepted = set()
    while losses := cluster.query("shard", "accept-loss", "alike-s0", "--dry-run")["losses"]:
        shown = {position for loss in losses for position in range(loss["position"], loss["position"] + loss["knownLost"])}
        assert shown - accepted
        accepted |= shown
        cluster.run("shard", "accept-loss", "alike-s0", "--yes")
    lost = set(BODIES) - set(exported(cluster))
    assert len(lost) <= len(accepted)
    assert len(lost) == 1 if carrier_count == 1 else len(lost) > COUNT / 2
