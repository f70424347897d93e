"""The one class for a local cluster of real processes. The fixtures `cluster` and `new_cluster` of conftest.py create and stop it."""
import json
import os
import subprocess
from pathlib import Path

from classic import wire

TIDECTL = Path(__file__).resolve().parents[2] / "build/bin/tidectl"


class Cluster:
    def __init__(self, folder, port_base):
        self.folder, self.port_base, self.keys = folder, port_base, None

    def start(self, settings, *flags):
        """`settings` are those of the compute nodes, unless a name begins with its role. `flags` go to `tidectl dev up`."""
        config = self.folder.with_suffix(".conf")
        config.write_text("".join(f"{'' if '.' in name else 'compute.'}{name} = {value}\n" for name, value in settings.items()))
        self.run("dev", "up", "--detach", "--port-base", self.port_base, "--config", config, *flags)
        client = json.loads((self.folder / "client.json").read_text())
        self.keys = client["accessKey"], client["secretKey"]

    def stop(self):
        subprocess.run([TIDECTL, "dev", "down", "--dir", self.folder], capture_output=True, check=False)

    def environment(self):
        """Returns the variables with which tidectl talks to this cluster."""
        environment = {name: value for name, value in os.environ.items() if not name.startswith("TIDEMQ_")}
        return {**environment, "TIDEMQ_CONFIG": str(self.folder.with_suffix(".toml")), "TIDEMQ_DIR": str(self.folder)}

    def attempt(self, *words):
        """Runs tidectl, which may fail. Returns a CompletedProcess."""
        return subprocess.run([TIDECTL, *map(str, words), "--dir", self.folder, "--timeout", "120s"], env=self.environment(),
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    def run(self, *words):
        """Runs tidectl, which must succeed, and returns its output."""
        done = self.attempt(*words)
        assert done.returncode == 0, f"tidectl {' '.join(map(str, words))}: {done.stderr}"
        return done.stdout

    def query(self, *words):
        return json.loads(self.run(*words, "-o", "json"))

    def add_user(self, name, *flags):
        secret = self.folder.parent / f"{name}.secret"
        secret.write_text(f"secret-of-{name}")
        self.run("user", "create", name, "--secret-file", secret, *flags)
        return name, secret.read_text()

    def nodes(self):
        return {node["name"]: node for node in json.loads((self.folder / "cluster.json").read_text())["nodes"]}

    def address(self, node="compute-1"):
        return self.nodes()[node]["grpc"]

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
