"""The private network of a test, and the programs that run in it."""
import contextlib
import ctypes
import os
import subprocess
import threading
import traceback
from pathlib import Path

TOOLS = Path("/opt/tidemq-kubernetes")
OLDEST_TOOLS = Path("/opt/tidemq-kubernetes-oldest")
NODE_TOOLS = Path("/opt/tidemq-kubernetes-node")
ADDRESS = "10.97.0.1"  # of the API server, the DNS server and the test's clients
SERVICES = "10.96.0.0/24"
CLONE_FS, CLONE_NEWNS, CLONE_NEWNET = 0x200, 0x20000, 0x40000000


def run(*words, **options):
    """Runs a command, which must succeed, and returns its output."""
    done = subprocess.run(list(map(str, words)), capture_output=True, text=True, check=False, **options)
    assert done.returncode == 0, f"{' '.join(map(str, words))}: {done.stdout[-2000:]}{done.stderr[-4000:]}"
    return done.stdout


def system_call(name, *arguments):
    if getattr(ctypes.CDLL(None, use_errno=True), name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name} failed. The tests on Kubernetes need root")


@contextlib.contextmanager
def private_network(folder):
    """Moves this thread into new network and mount namespaces, which its later threads and processes inherit. They have no way out."""
    directory = os.getcwd()
    with open("/proc/thread-self/ns/net", "rb") as network, open("/proc/thread-self/ns/mnt", "rb") as mounts:
        system_call("unshare", CLONE_NEWNET | CLONE_NEWNS)
        try:
            run("mount", "--make-rprivate", "/")
            run("ip", "-batch", "-", input=f"""link set lo up
                link add lan up type bridge
                address add {ADDRESS}/24 dev lan
                route add {SERVICES} dev lan
                route add 10.244.0.0/16 dev lan
                """)
            Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
            # The Go gRPC client sends no keepalives, so it would keep its connection to a lost machine for 15 minutes.
            Path("/proc/sys/net/ipv4/tcp_retries2").write_text("6")
            (folder / "resolv.conf").write_text(f"nameserver {ADDRESS}\n")
            run("mount", "--bind", folder / "resolv.conf", "/etc/resolv.conf")
            yield
        finally:
            system_call("unshare", CLONE_FS)  # A thread that shares its root directory with others cannot change its mount namespace.
            system_call("setns", mounts.fileno(), CLONE_NEWNS)
            system_call("setns", network.fileno(), CLONE_NEWNET)
            os.chdir(directory)


@contextlib.contextmanager
def server(log, *words, **options):
    """Runs a program until the end of the block. The kernel also ends it if the test is killed."""
    with log.open("a") as output:
        process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *map(str, words)], stdin=subprocess.DEVNULL, stdout=output,
                                   stderr=output, **options)
    try:
        yield process
    finally:
        process.kill()
        process.wait()


@contextlib.contextmanager
def every_second(action):
    """Repeats an action in the background. A failure is printed, because the test that depends on the action can only time out."""
    stopping = threading.Event()

    def repeat():
        while not stopping.wait(1):
            try:
                action()
            except (AssertionError, OSError):
                traceback.print_exc()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopping.set()
        thread.join()
