"""A group's queues and a topic's producers, with classic clients at two compute nodes. The test acts as the clients' library."""

import json
import subprocess
from collections.abc import Callable
from typing import Any

from api_site import OPERATOR, Site, soon
from check import check
from classic import wire

TOPIC, GROUP, LOCK = "parcels", "shipping", 41
NO_MESSAGE = 19


class Client(wire.Connection):
    def __init__(self, site: Site, node: str, name: str, user: str) -> None:
        nodes = json.loads((site.directory / "cluster.json").read_text())["nodes"]
        super().__init__(next(one for one in nodes if one["name"] == node)["grpc"], (user, site.secrets[user]))
        self.name, self.address = name, f"127.0.0.1:{self.socket.getsockname()[1]}"

    def join(self, group: str, model: str = "CLUSTERING") -> bool:
        return bool(self.call(wire.HEARTBEAT, wire.heartbeat(self.name, group, TOPIC).replace(b"CLUSTERING", model.encode()))["code"] == 0)

    def pull(self, group: str, *queues: int) -> bool:
        fields = {"consumerGroup": group, "topic": TOPIC, "queueOffset": 0, "sysFlag": 4, "subscription": "*"}
        return all(self.call(wire.PULL, queueId=queue, **fields)["code"] in {0, NO_MESSAGE} for queue in queues)

    def lock(self, queue: int) -> bool:
        body = {"consumerGroup": GROUP, "clientId": self.name, "mqSet": [{"topic": TOPIC, "brokerName": "default", "queueId": queue}]}
        return b"queueId" in self.call(LOCK, json.dumps(body).encode())["body"]


def places(group: Any) -> list[str]:
    rows = [row for row in group.get("assignments", []) if row["topic"] == TOPIC]
    return [" ".join([row["state"], *(one["clientId"] + "*" * one["locked"] for one in row["consumers"])]) for row in rows]


def check_queues(site: Site, do: Callable[..., Any], user: str) -> None:
    def expect(what: str, act: Callable[[], bool], wanted: list[str], group: str = GROUP) -> None:
        """The action is repeated, because a pull counts only for some time."""
        check(soon(lambda: act() and places(do(user, "showGroup", group=group)) == wanted == places(site.tidectl("group", "show", group))),
              what, places(site.tidectl("group", "show", group)))

    with Client(site, "compute-1", "a", user) as a:
        expect("a queue that no member pulls has no consumer", lambda: a.join(GROUP) and a.pull(GROUP, 0, 1),
               ["held a", "held a", "unassigned"])
        with Client(site, "compute-2", "b", user) as b:
            expect("a queue follows a rebalance to a consumer at another node",
                   lambda: b.join(GROUP) and a.pull(GROUP, 0) and b.pull(GROUP, 1, 2), ["held a", "held b", "held b"])
            expect("a lock names the holder", lambda: b.lock(0) and b.pull(GROUP, 1, 2), ["held b*", "held b", "held b"])
        expect("a consumer that has gone holds no queue", lambda: a.join(GROUP) and a.pull(GROUP, 0, 1), ["held a", "held a", "unassigned"])
        with Client(site, "compute-2", "c", user) as c:
            expect("each broadcasting consumer reads for itself",
                   lambda: all(one.join("all", "BROADCASTING") and one.pull("all", 0, 1, 2) for one in (a, c)),
                   ["broadcast a c"] * 3, "all")


def check_producers(site: Site, do: Callable[..., Any], user: str) -> None:
    def listed() -> list[list[str]]:
        return [[one[key] for key in ("clientId", "protocol", "address", "language")]
                for one in do(user, "showTopic", topic=TOPIC)["producers"]]

    with Client(site, "compute-2", "p", user) as producer:
        producer.call(wire.HEARTBEAT, json.dumps({"clientID": "p", "producerDataSet": [{"groupName": "shop"}]}).encode())
        soon(lambda: producer.call(wire.SEND, b"parcel", producerGroup="shop", topic=TOPIC, queueId=0)["code"] == 0)
        check(soon(lambda: listed() == [["p", "classic", producer.address, "JAVA"]]), "a topic lists its producers", listed())
    check(soon(lambda: not listed()), "a producer that has gone is not listed", listed())
    site.tidectl("dev", "kill", "compute-2")
    is_complete = site.tidectl("topic", "show", TOPIC)["producersComplete"]
    states = {node["name"]: node["state"] for node in site.tidectl("cluster", "status")["nodes"]}
    check(not is_complete or states["compute-2"] != "serving", "the list is incomplete until a silent node is given up", states)


def check_findings(site: Site, do: Callable[..., Any]) -> None:
    def paused() -> list[Any]:
        return [one["about"] for one in do(OPERATOR, "findings")["findings"] if one["id"] == "group.paused"]

    for instance in "default", "rival":
        site.tidectl("group", "create", "resting", "--instance", instance)
        site.tidectl("group", "pause", "resting", "--instance", instance)
    check(soon(lambda: any({"kind": "group", "name": "resting", "instance": "rival"} in about for about in paused())),
          "a finding names its group", paused())
    command = [str(site.programs / "tidectl"), "--dir", str(site.directory), "cluster", "health", "--timeout", "60s"]
    text = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    check(all(f"group.paused  {instance}\n" in text for instance in ("default", "rival")), "tidectl has a line for each finding", text)


def check_clients(site: Site, do: Callable[..., Any], user: str) -> None:
    site.tidectl("dev", "add", "compute")
    site.tidectl("topic", "create", TOPIC, "--queues", "3", "--instance", "default")
    for group in GROUP, "all":
        site.tidectl("group", "create", group, "--instance", "default")
    check_findings(site, do)
    check_queues(site, do, user)
    check_producers(site, do, user)
