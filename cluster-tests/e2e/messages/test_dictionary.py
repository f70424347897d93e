"""Small blocks that share a compression dictionary can be read by every tool, and a loss of its carriers is reported in full."""

import json
import random

import pytest

pytestmark = pytest.mark.merge
HERE = ("--instance", "alike")
COUNT = 1200
CARRIER, BLOCK_HEADER_BYTES = b"TMQB\x01\x03", 112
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


def damage_carriers(cluster, count):
    for path in sorted((cluster.folder / "storage-1").rglob("*.vol")):
        content, at = path.read_bytes(), 0
        with path.open("r+b") as file:
            while count > 0 and (at := content.find(CARRIER, at + 1)) > 0:
                file.seek(at + BLOCK_HEADER_BYTES + 100)
                file.write(bytes([content[at + BLOCK_HEADER_BYTES + 100] ^ 1]))
                count -= 1
    assert count == 0, "the shard has not written so many carriers"


def test_the_bill_and_a_backup_read_them(cluster, new_cluster, folder):
    restart_compute(cluster)
    assert exported(cluster) == BODIES
    cluster.run("bill", "verify", *HERE)
    cluster.run("cluster", "backup", folder / "backup")
    cluster.run("cluster", "backup", folder / "backup", "--verify")
    restored = new_cluster()
    restored.start({"linger-min": "0s"})
    restored.run("instance", "delete", "default", "--yes")
    restored.run("cluster", "restore", folder / "backup", "--yes")
    assert exported(restored) == BODIES


@pytest.mark.parametrize("carrier_count", [1, 2])
def test_an_accepted_loss_names_every_block_that_it_costs(cluster, carrier_count):
    restart_compute(cluster)
    assert exported(cluster) == BODIES
    damage_carriers(cluster, carrier_count)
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
