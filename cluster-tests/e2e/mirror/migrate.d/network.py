"""Two network namespaces with a link between them: one for the servers and the test, and one for the applications.

A node trusts loopback, so only a client in another namespace is treated like one on another host. Both end with their processes.
"""
import ctypes
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from classic.agent import Agent

SERVERS, APPLICATIONS = "10.77.0.1", "10.77.0.2"
CLONE_NEWNET = 0x40000000


def isolate() -> None:
    """Moves the calling thread, and all that it starts from now on, into a new namespace that has only loopback."""
    if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "a network namespace needs root")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)


def start_apart(start: Callable[[], Agent]) -> Agent:
    """Starts an agent at the address APPLICATIONS, and gives the caller's namespace the address SERVERS."""
    with ThreadPoolExecutor(1, initializer=isolate) as thread:
        agent = thread.submit(start).result()
    subprocess.run(["sh", "-ec", f"""
        ip link add applications up type veth peer name eth0 netns {agent.process.pid}
        ip address add {SERVERS}/24 dev applications
        nsenter --target {agent.process.pid} --net sh -ec 'ip address add {APPLICATIONS}/24 dev eth0; ip link set eth0 up'
    """], check=True)
    return agent
