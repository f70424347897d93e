"""The one class for a local cluster of real processes. The fixtures `cluster` and `new_cluster` of conftest.py create and stop it."""
import json
import re
from pathlib import Path

from classic import wire

from harness import processes
from harness.tidectl import Tidectl, read_metrics
from harness.wait import wait_until

TIDECTL = processes.BIN / "tidectl"


class Cluster(Tidectl):
    def __init__(self, folder, port_base):
        self.folder, self.port_base, self.programs, self.keys, self.mounts = folder, port_base, TIDECTL.parent, None, []

    def start(self, settings, *flags):
        """`settings` are those of the compute nodes, unless a name begins with its role. `flags` go to `dev up`. Returns self."""
        config = self.folder.with_suffix(".conf")
        config.write_text("".join(f"{'' if '.' in name else 'compute.'}{name} = {value}\n" for name, value in settings.items()))
        self.run("dev", "up", "--detach", "--port-base", self.port_base, "--config", config, *flags)
        client = json.loads((self.folder / "client.json").read_text())
        self.keys = client["accessKey"], client["secretKey"]
        return self

    def stop(self):
        self.attempt("dev", "down")
        while self.mounts:
            processes.attempt("umount", "--lazy", self.mounts.pop())

    def environment(self):
        """Returns the variables with which tidectl talks to this cluster."""
        return {**processes.plain_environment(), "TIDEMQ_CONFIG": str(self.folder.with_suffix(".toml")), "TIDEMQ_DIR": str(self.folder)}

    def add_user(self, name, *flags):
        secret = self.folder.parent / f"{name}.secret"
        secret.write_text(f"secret-of-{name}")
        self.run("user", "create", name, "--secret-file", secret, *flags)
        return name, secret.read_text()

    def nodes(self):
        return {node["name"]: node for node in json.loads((self.folder / "cluster.json").read_text())["nodes"]}

    def names(self, role):
        return [name for name, node in self.nodes().items() if node["role"] == role]

    def address(self, node="compute-1", port="grpc"):
        """`port` is grpc, rpc, http or raft."""
        return self.nodes()[node][port]

    def pid(self, node):
        return self.nodes()[node]["pid"]

    def kill_node(self, node, signal="KILL"):
        self.run("dev", "kill", node, "--signal", signal)

    def start_node(self, node):
        self.run("dev", "start", node)

    def await_exit(self, node, status):
        """Waits until the supervisor has seen the node's latest process end with that status."""
        def last_end():
            return "".join(re.findall(rf"node.ended node={node} .*", (self.folder / "supervisor.log").read_text())[-1:])
        wait_until(lambda: last_end().rstrip().endswith(f" exit={status}"), lambda: f"{node} does not exit with {status}: {last_end()}")

    def memory(self, node="compute-1", field="VmRSS"):
        """Returns the bytes of a field of /proc/PID/status. VmHWM is the peak of the resident memory."""
        return 1024 * int(re.search(rf"{field}:\s*(\d+)", Path(f"/proc/{self.pid(node)}/status").read_text())[1])

    def log(self, node):
        return (self.folder / node / "log").read_text(errors="replace")

    def metrics(self, node):
        return read_metrics(self.address(node, "http"))

    def metric_sum(self, role, name, *labels):
        """Adds the samples of that name which have all the labels, such as 'group="g"'. All nodes of the role must be running."""
        return sum(value for node in self.names(role) for sample, value in self.metrics(node).items()
                   if sample.partition("{")[0] == name and all(label in sample for label in labels))

    def limit_disk(self, node, size):
        """Moves a node's data to an ext4 file system of its own, such as of 512M, and returns the data's folder. This needs root."""
        data, kept = self.folder / node / "data", self.folder / node / "data.image"
        kept.mkdir()
        self.kill_node(node, "TERM")
        data.rename(kept / "before")
        data.mkdir()
        processes.run("mkfs.ext4", "-q", "-m", 0, kept / "ext4", size)
        processes.run("mount", "-o", "loop", kept / "ext4", data)
        self.mounts.append(data)
        processes.run("cp", "-a", f"{kept}/before/.", data)
        self.start_node(node)
        return data

    def owners(self):
        """Returns the names of the compute nodes that own a shard."""
        return {shard["owner"] for shard in self.query("shard", "list")}

    def connect(self, node="compute-1", source="127.0.0.1"):
        return wire.Connection(self.address(node), self.keys, source)

    def brokers(self, topic, source="127.0.0.1"):
        """Returns the addresses in the route that a client at `source` gets: its home node, and then the spare."""
        with self.connect(source=source) as connection:
            route = json.loads(connection.call(wire.ROUTE, topic=topic)["body"])
        return [broker["brokerAddrs"]["0"] for broker in sorted(route["brokerDatas"], key=lambda broker: broker["brokerName"])]

    def home(self, topic, source="127.0.0.1"):
        address = self.brokers(topic, source)[0]
        return next(name for name, node in self.nodes().items() if node.get("grpc") == address)
