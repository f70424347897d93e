"""A cluster that is made as on real hosts, with `cluster init` and tokens, here on loopback. It is the fixture `joined`.

A node has a name such as m1 or s2, which is also its data directory. Commands run in `folder`, so they can use these names as paths.
"""
import signal

from harness.processes import BIN, Process, plain_environment
from harness.tidectl import Tidectl
from harness.wait import wait_until

PORTS = {"meta": {"advertise": 1, "http": 2}, "storage": {"advertise": 3, "http": 4}, "compute": {"advertise": 5, "rpc": 6, "http": 7}}


class Joined(Tidectl):
    def __init__(self, folder, port_base):
        folder.mkdir()
        self.folder, self.port_base, self.programs, self.processes = folder, port_base, BIN, {}

    def environment(self):
        return {**plain_environment(), "TIDEMQ_CONFIG": str(self.folder / "config.toml")}

    def attempt(self, *words, **options):
        return super().attempt(*words, **{"cwd": self.folder, **options})

    def run(self, *words, **options):
        return super().run(*words, **{"cwd": self.folder, **options})

    def at(self, number, port):
        """Returns an address of the node with that number in its role. PORTS has the ports."""
        return f"127.0.0.1:{self.port_base + 100 * (number - 1) + port}"

    def addresses(self, role, number):
        return [word for flag, port in PORTS[role].items() for word in (f"--{flag}", self.at(number, port))]

    def token(self, role, *flags):
        return self.query("token", "create", "--role", role, *flags)["token"]

    def start(self, name, role, *flags):
        self.processes[name] = Process(self.folder / f"{name}.log", self.programs / f"tidemq-{role}", "--data", name, *flags,
                                       cwd=self.folder, env=self.environment())
        return self.processes[name]

    def join(self, role, number, *flags):
        flags += ("--zone", f"z{number}", "--volume-bytes", "32MiB") if role == "storage" else ()
        return self.start(f"{role[0]}{number}", role, "--join", self.at(1, 1), "--token", self.token(role), *self.addresses(role, number),
                          *flags)

    def stop(self, name, number=signal.SIGTERM):
        """Returns the node's exit status."""
        return self.processes.pop(name).stop(number)

    def close(self):
        for process in self.processes.values():
            process.kill()

    def log(self, name):
        return (self.folder / f"{name}.log").read_text(errors="replace")

    def await_serving(self, role, count):
        def nodes():
            return self.report("cluster", "status").get("nodes", [])
        wait_until(lambda: sum(node["role"] == role and node["state"] == "serving" for node in nodes()) == count, nodes)

    def start_first_machine(self):
        """Starts a metadata node and a storage node, and creates the instance `shop` with one replica."""
        self.run("cluster", "init", "--data", "m1", *self.addresses("meta", 1))
        self.start("m1", "meta")
        self.await_serving("meta", 1)
        wait_until(lambda: not (self.folder / "m1/tls/ca.key").exists(), "the first node keeps the CA's key in a file")
        self.join("storage", 1)
        self.await_serving("storage", 1)
        self.run("instance", "delete", "default", "--yes")
        self.run("instance", "create", "shop", "--replicas", 1)
