"""A whole Kubernetes: the control plane, the scheduler, kube-proxy, CoreDNS, a provisioner of volumes, and machines in three zones."""
import contextlib
import os

from harness.kubernetes.control import ControlPlane
from harness.kubernetes.host import ADDRESS, every_second
from harness.kubernetes.machine import Machine
from harness.kubernetes.volumes import Volumes
from harness.wait import wait_until

ZONES = "abca"  # One zone has a second machine, which takes the pods of a drained one.
COREFILE = """. {{
    bind {address}
    kubernetes cluster.local in-addr.arpa {{
        kubeconfig {kubeconfig}
    }}
}}
"""


def is_ready(resource):
    """Takes a pod or a node."""
    conditions = {condition["type"]: condition["status"] for condition in resource["status"].get("conditions", [])}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in resource["metadata"]


class Kubernetes(ControlPlane):
    def start_with_machines(self, images):
        self.start(controllers="*")
        self.serve("kube-scheduler", f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0")
        self.volumes = Volumes(self)
        self.machines = [Machine(self, number, zone, images) for number, zone in enumerate(ZONES, 1)]
        for machine in self.machines:
            self.cleanup.callback(machine.stop)
            machine.start()
        # The zeros keep it from changing limits of the whole host.
        self.serve("kube-proxy", f"--kubeconfig={self.kubeconfig}", f"--hostname-override={self.machines[0].name}", "--proxy-mode=iptables",
                   "--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0",
                   "--oom-score-adj=0")
        (self.data / "Corefile").write_text(COREFILE.format(address=ADDRESS, kubeconfig=self.kubeconfig))
        self.serve("coredns")
        (self.folder / "pods").mkdir()
        self.cleanup.enter_context(every_second(self.volumes.provision))
        self.cleanup.enter_context(every_second(self.keep_logs))
        self.cleanup.callback(self.describe)
        wait_until(lambda: all(map(is_ready, self.api("GET", "api/v1/nodes")["items"])), f"a machine is not ready: see {self.folder}", 240)

    def machine_of(self, pod):
        return next(machine for machine in self.machines if machine.name == pod["spec"]["nodeName"])

    def keep_logs(self):
        """A kubelet deletes the logs of a deleted pod. A second link keeps them, as pods/POD.CONTAINER.UID.RESTARTS.log."""
        for log in self.data.glob("machine-*/log/pods/*/*/*.log"):
            _, pod, uid = log.parent.parent.name.split("_")
            with contextlib.suppress(FileExistsError, FileNotFoundError):
                os.link(log, self.folder / f"pods/{pod}.{log.parent.name}.{uid[:8]}.{log.name}")

    def logs(self, pod, container):
        """Returns the output of this container in all pods that have had this name."""
        return "".join(path.read_text(errors="replace") for path in self.folder.glob(f"pods/{pod}.{container}.*.log"))

    def describe(self):
        state = self.attempt("kubectl", "get", "nodes,pods,statefulsets,jobs,pvc,events", "--all-namespaces", "-o", "wide")
        (self.folder / "last-state.log").write_text(state.stdout + state.stderr)
