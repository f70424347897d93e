"""What an operator does to a running cluster. Each step is repeated until it succeeds, so it can begin during a fault."""

from pathlib import Path

from cluster import Cluster, Node
from loads import CLASSIC

PATIENCE = ("--timeout", "30s")


def join(cluster: Cluster, role: str) -> Node:
    node = cluster.join(role)
    cluster.await_state(node, "serving")
    return node


def drain_storage(cluster: Cluster, node: Node) -> None:
    cluster.ask("storage", "drain", node, *PATIENCE)
    cluster.ask("storage", "remove", node, "--yes")
    cluster.retire(node)


def replace_storage(cluster: Cluster, node: Node) -> None:
    cluster.ask("storage", "replace", node, join(cluster, "storage"), "--yes", *PATIENCE)
    cluster.retire(node)


def drain_compute(cluster: Cluster, node: Node) -> None:
    """The node is drained, ends by itself, and is put back into service, as for maintenance of its host."""
    cluster.ask("compute", "drain", node, *PATIENCE)
    node.supervisor.join(20)
    node.stop()
    node.start()
    cluster.await_state(node, "serving")
    cluster.ask("compute", "uncordon", node)


def replace_voter(cluster: Cluster, node: Node) -> None:
    cluster.ask("meta", "remove", node, "--yes")
    cluster.retire(node)
    cluster.join("meta")
    cluster.await_voters()


def grow(cluster: Cluster) -> None:
    """Grows the topics of the official clients. A classic producer orders by the number of queues, so its FIFO topic keeps them."""
    cluster.ask("instance", "update", "default", "--shards", cluster.ask("instance", "show", "default")["shards"] + 2)
    for topic in cluster.ask("topic", "list", "--settings"):
        client, _, kind = topic["topic"].rpartition("-")
        if kind in ("normal", "delay", "transaction") or (kind == "fifo" and client not in CLASSIC):
            cluster.ask("topic", "update", topic["topic"], "--queues", topic["queues"] + 2)


def install(node: Node, programs: Path) -> None:
    node.stop()
    node.programs = programs
    node.start()
    node.await_ready()
