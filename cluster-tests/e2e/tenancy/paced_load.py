"""What the tests of quotas and autoscaling share."""
import json
import subprocess
from pathlib import Path

from harness import clients, processes

ELASTIC_SPEED = 180


def start_elastic(cluster, *flags):
    """A unit has 16 bytes, and a node carries 4,000 of them a second. Windows and lingering last seconds."""
    settings = {"meta.unit-bytes": 16, "meta.node-window": "2s", "meta.node-start": "3s", "meta.instant-window": "1s",
                "meta.sleep-after": "6s", "linger-min": "0s", "linger-idle": "3s"}
    cluster.start(settings, "--meta", 3, "--storage", 3, "--elastic", "--node-tps", 4000, "--max-compute", 3, *flags)
    return cluster


def check_with_node(spawn, cluster, name, case, *arguments, form="short", **variables):
    """Runs one case of NAME.d/run.js, which makes its own checks under load by the official client for Node.js."""
    program = spawn(name, "node", "--no-deprecation", Path(__file__).with_name(f"{name}.d") / "run.js", processes.ROOT, cluster.folder,
                    form, ELASTIC_SPEED, case, *map(json.dumps, arguments),
                    env=cluster.environment() | clients.node_environment() | variables)
    processes.assert_checks(subprocess.CompletedProcess(program.process.args, program.wait(None), program.output(), ""))
