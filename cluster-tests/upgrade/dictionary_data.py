"""From format 24 on, a fixture holds small blocks that are compressed with a dictionary, and its carriers."""
import json
import random
import tempfile
from pathlib import Path
from typing import Any

import cluster

FORMAT = 24
INSTANCE = "alike"
HERE = ("--instance", INSTANCE)
COUNT = 700
CARRIER = b"TMQB\x01\x03"


def bodies() -> list[str]:
    shared = random.Random(1).randbytes(300).hex()
    return [f"{number:04} {shared} {random.Random(number).randbytes(30).hex()}" for number in range(COUNT)]


def store(opened: cluster.Cluster, *instance_flags: str) -> int:
    """Consecutive lines go to different queues, so each has a block of its own."""
    opened.do("instance", "create", INSTANCE, "--shards", "1", *instance_flags)
    opened.do("topic", "create", "events", "--queues", "2", *HERE)
    with tempfile.NamedTemporaryFile("w") as lines:
        lines.writelines(json.dumps({"body": body, "queue": number % 2}) + "\n" for number, body in enumerate(bodies()))
        lines.flush()
        opened.do("message", "import", "events", "--file", lines.name, *HERE)
    if all(path.read_bytes().count(CARRIER) < 2 for path in Path(opened.folder).rglob("*.vol")):
        raise cluster.Refused("no shard has made a dictionary")
    return COUNT


def check(checks: Any, difference: Any) -> None:
    """Runs the checks of a fixture.Checks. A list of an earlier format has none."""
    if INSTANCE not in checks.wanted:
        return
    lines = checks.cluster.do("message", "export", "events", *HERE).splitlines()
    checks.report("messages that share a dictionary are whole", difference(bodies(), sorted(json.loads(line)["body"] for line in lines)))
