"""From format 24 on, a fixture holds small blocks that are compressed with a dictionary, and its carriers."""
import json
import random
import tempfile
from typing import Any

from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 24
INSTANCE = "alike"
HERE = ("--instance", INSTANCE)
COUNT = 700
CARRIER = b"TMQB\x01\x03"


def bodies() -> list[str]:
    shared = random.Random(1).randbytes(300).hex()
    return [f"{number:04} {shared} {random.Random(number).randbytes(30).hex()}" for number in range(COUNT)]


def store(opened: Cluster, *instance_flags: str) -> int:
    """Consecutive lines go to different queues, so each has a block of its own."""
    opened.run("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    opened.run("topic", "create", "events", "--queues", "2", *HERE)
    with tempfile.NamedTemporaryFile("w") as lines:
        lines.writelines(json.dumps({"body": body, "queue": number % 2}) + "\n" for number, body in enumerate(bodies()))
        lines.flush()
        opened.run("message", "import", "events", "--file", lines.name, *HERE)
    assert any(path.read_bytes().count(CARRIER) >= 2 for path in opened.folder.rglob("*.vol")), "no shard has made a dictionary"
    return COUNT


def check(checks: Checks, wanted: Any) -> None:
    lines = checks.cluster.run("message", "export", "events", *HERE).splitlines()
    assert_kept(bodies(), sorted(json.loads(line)["body"] for line in lines))
