"""A Kubernetes node: containerd and a kubelet with their own process, mount and cgroup namespaces. All machines share one network."""
import contextlib
import json
import os
from pathlib import Path

from harness.kubernetes.host import ADDRESS, NODE_TOOLS, run, server
from harness.wait import wait_until

CONTAINERD = """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs", "io.containerd.snapshotter.v1.btrfs",
                    "io.containerd.snapshotter.v1.devmapper", "io.containerd.snapshotter.v1.zfs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
# With these three, it also runs where root lacks some rights, as in a container.
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni = {{bin_dir = "{plugins}", conf_dir = "{networks}"}}
"""
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "cgroupDriver": "cgroupfs", "failCgroupV1": False,
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
    "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local", "resolvConf": "", "healthzPort": 0, "makeIPTablesUtilChains": False,
    "volumePluginDir": "/var/lib/volume-plugins", "failSwapOn": False, "oomScoreAdj": 0, "maxOpenFiles": 4096,
    # The host's disk may be nearly full, and a deleted image could not be pulled again.
    "imageGCHighThresholdPercent": 100, "evictionHard": {"nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%"}}


def own_cgroups():
    """Returns this process's group in each hierarchy of cgroup v1."""
    rows = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    groups = [Path(f"/sys/fs/cgroup/{controllers.removeprefix('name=')}{path}") for _, controllers, path in rows if controllers]
    assert groups, "The tests with kubelets need a host with cgroup v1."
    return groups


def remove_cgroup(group):
    """Returns whether it is gone. That fails while a process is left in it."""
    with contextlib.suppress(OSError):
        for path, _, _ in os.walk(group, topdown=False):
            os.rmdir(path)
    return not group.exists()


class Machine:
    def __init__(self, control, number, zone, images):
        self.control, self.name, self.zone, self.images = control, f"machine-{number}", zone, images
        self.address, self.pod_network = f"10.97.0.{10 + number}", f"10.244.{number}.0/24"
        self.folder, self.running = control.data / self.name, contextlib.ExitStack()
        for part in ("lib", "log", "networks"):
            (self.folder / part).mkdir(parents=True)
        (self.folder / "containerd.toml").write_text(CONTAINERD.format(plugins=NODE_TOOLS / "cni", networks=self.folder / "networks"))
        (self.folder / "kubelet.json").write_text(json.dumps({**KUBELET, "address": self.address}))
        (self.folder / "networks/pods.conflist").write_text(json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [
            {"type": "ptp", "ipam": {"type": "host-local", "subnet": self.pod_network, "routes": [{"dst": "0.0.0.0/0"}]}}]}))
        run("ip", "address", "add", f"{self.address}/24", "dev", "lan")
        control.api("POST", "api/v1/nodes", {"metadata": {"name": self.name, "labels": {"topology.kubernetes.io/zone": zone}}})

    def start(self):
        groups = [parent / f"{self.control.folder.name}-{self.name}" for parent in own_cgroups()]
        for group in groups:
            group.mkdir()
            self.running.callback(wait_until, lambda group=group: remove_cgroup(group), f"{group} still has processes")
            for name in ("cpuset.cpus", "cpuset.mems"):
                if (group / name).exists():
                    (group / name).write_text((group.parent / name).read_text())
        join = "".join(f"echo $$ >'{group}/cgroup.procs'; " for group in groups)
        # As a slave, the machine sees the volumes that the test mounts later, and its own mounts stay inside.
        self.process = self.running.enter_context(server(
            self.control.folder / f"{self.name}.log", "sh", "-ec", join + 'exec "$@"', "-",
            "unshare", "--pid", "--kill-child", "--mount-proc", "--propagation=slave", "--uts", "--ipc", "--cgroup",
            Path(__file__).with_name("boot"), self.name, self.address, self.folder, *self.images, env=self.control.environment))

    def root(self):
        """Returns the path at which the test sees the machine's mounts."""
        return Path(f"/proc/{self.process.pid}/root")

    def stop(self):
        self.running.close()

    def cut_power(self):
        """Kills all of its processes. The firewall keeps their peers from hearing that the connections close."""
        rule = ["PREROUTING", "--table", "raw", "--source", self.pod_network, "--jump", "DROP"]
        run("iptables", "--append", *rule)
        self.stop()
        # A socket with unsent data keeps its pod's network namespace alive, and with it the route to the pod.
        for route in json.loads(run("ip", "-json", "route", "show", "root", self.pod_network)):
            self.control.attempt("ip", "link", "delete", route["dev"])
        run("iptables", "--delete", *rule)
