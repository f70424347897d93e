"""Drawn combinations: two or three faults at once, often while an operator changes the cluster or an instance is at a limit.

A combination may leave no working set of nodes, so sends must resume only after the heal. Safety must hold throughout. The seed fixes
the faults and their targets. It cannot fix the timing of real processes.
"""

import random
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import faults
import operations
from bucket import WEED
from churn_load import Churn
from cluster import Cluster, Node, Shape
from faults import Fault
from loads import CHURN
from sandbox import cgroup_parent
from trial import Scenario, Trial

NODE_FAULTS: dict[str, Callable[[Node, random.Random], Fault]] = {
    "kill": lambda node, _: faults.kill(node),
    "pause": lambda node, _: faults.pause(node),
    "flap": lambda node, _: faults.flap(node),
    "power": lambda node, _: faults.power_cut(node),
    "clock": lambda node, draw: faults.clock(draw.choice(("+3600", "-3600", "+20", "-20")), node),
    "cpu": lambda node, _: faults.starve(node),
    "disk errors": lambda node, _: faults.disk_errors(node),
    "disk full": lambda node, _: faults.disk_full(node),
    "disk hangs": lambda node, _: faults.disk_hangs(node),
    "disk slow": lambda node, _: faults.disk_slow(node, 10),
}
CONTROLLERS = {"cpu": "cpu", "disk slow": "blkio"}
NETWORK_FAULTS = ("split", "isolate", "one way", "ring", "large packets", "slow", "loss", "resets")
OPERATIONS = ("storage", "compute", "voter", "upgrade", "growth", "")
BUCKET_FAULT_CHANCE = 2 / 3
LIMITS = (Churn.storage_limit, Churn.quota, None, None)


def network_fault(kind: str, cluster: Cluster, draw: random.Random) -> Fault:
    nodes = draw.sample(cluster.nodes, len(cluster.nodes))
    half = len(nodes) // 2
    return {
        "split": lambda: faults.cut(nodes[:half], nodes[half:]),
        "isolate": lambda: faults.cut(nodes[:1], nodes[1:]),
        "one way": lambda: faults.cut_one_way(nodes[:2], nodes[2:]),
        "ring": lambda: faults.ring(nodes),
        "large packets": lambda: faults.cut_large_packets(nodes[:1], nodes[1:]),
        "slow": lambda: faults.switch(nodes[:half], draw.randrange(1 << 32), delay="30ms", jitter="100ms", reorder=2, duplicate=2),
        "loss": lambda: faults.switch(nodes[:half], draw.randrange(1 << 32), loss=draw.choice((5, 10, 30))),
        "resets": lambda: faults.resets(1),
    }[kind]()


def operation(kind: str, t: Trial) -> tuple[str, list[Node], Callable[[], object]]:
    """Returns a title, the nodes that the operator will stop, and the work."""
    cluster = t.cluster
    if kind == "storage" and len(cluster.of("storage")) == 3:
        return "a storage node joins", [], lambda: operations.join(cluster, "storage")
    if kind == "compute" and len(cluster.of("compute")) == 2:
        return "a compute node joins", [], lambda: operations.join(cluster, "compute")
    if kind == "growth" and cluster.programs == t.options.bin:
        return "the instance gets shards and queues", [], lambda: operations.grow(cluster)
    if kind in ("upgrade", "growth"):  # Growth has to wait for the end of the upgrade.
        old = [node for node in cluster.nodes if node.programs != t.options.bin]
        nodes = sorted(old, key=lambda node: ("storage", "compute", "meta").index(node.role))[:4] or [t.draw.choice(cluster.nodes)]
        return (f"{'upgrade' if old else 'restart'} of {faults.names(nodes)}", nodes,
                lambda: [operations.install(node, t.options.bin) for node in nodes])
    node = t.draw.choice(cluster.of("meta" if kind == "voter" else kind))
    work = {"storage": operations.drain_storage, "compute": operations.drain_compute, "voter": operations.replace_voter}[kind]
    return f"{node} is {'replaced' if kind == 'voter' else 'drained'}", [node], lambda: work(cluster, node)


def combine(t: Trial, operation_kind: str) -> None:
    if t.cluster.programs == t.options.bin:  # the previous version may lose the messages of that load
        t.start_churn()
    limit = t.draw.choice(LIMITS)
    title, busy, work = operation(operation_kind, t) if operation_kind else ("", [], lambda: None)
    kinds = [kind for kind in NODE_FAULTS if kind not in CONTROLLERS or cgroup_parent(CONTROLLERS[kind])] + list(NETWORK_FAULTS)
    chosen = [t.bucket.drawn_fault(t.draw)] if t.bucket and t.draw.random() < BUCKET_FAULT_CHANCE else []
    kinds = t.draw.sample(kinds, t.draw.choice((2, 2, 3)))
    t.official_s = {}
    if "resets" in kinds:
        t.expect_resets()
    for kind in kinds:
        free = [node for node in t.cluster.but(*busy) if node.role != "compute" or not kind.startswith("disk")]
        if kind in NETWORK_FAULTS:
            chosen.append(network_fault(kind, t.cluster, t.draw))
        elif free:
            busy = [*busy, t.draw.choice(free)]
            chosen.append(NODE_FAULTS[kind](busy[-1], t.draw))
    with ThreadPoolExecutor(1) as operator:
        with t.fault(*chosen, *[faults.steps(title)] * bool(title), serves=False, seconds=t.draw.uniform(4, 12),
                     limit=limit(t.churn) if limit and t.churn else None, repair=lambda: begun.result()):
            begun = operator.submit(work)
    if t.cluster.programs != t.options.bin and all(node.programs == t.options.bin for node in t.cluster.nodes):
        t.cluster.programs = t.options.bin
        t.cluster.ask("cluster", "upgrade", "finalize", "--yes")


def scenario(seed: int, count: int) -> Scenario:
    def story(t: Trial) -> None:
        # An upgrade comes first, so that most combinations meet the version under test.
        kinds = ["upgrade"] * 2 * bool(t.options.old_bin)
        while len(kinds) < count:
            kinds += t.draw.sample(OPERATIONS, len(OPERATIONS))
        for number, kind in enumerate(kinds[:count]):
            if WEED and number >= count // 2 and t.cluster.programs == t.options.bin:  # The first half tests a cluster without one.
                t.attach_bucket()
            combine(t, kind)

    return Scenario(f"drawn-{seed}", f"{count} combinations of faults and operations, drawn from the seed {seed}.", story,
                    shape=Shape(has_clocks=True, has_small_segments=True), clients=(*Scenario.clients, *CHURN), spare_computes=1,
                    starts_old=True, seed=seed)
