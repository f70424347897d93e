"""The faults. Each is a generator that injects the fault, yields its title, and heals it. `Trial.fault` combines any of them."""

import contextlib
import itertools
import os
import random
import resource
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, contextmanager

import hardware
from cluster import CLIENT_PORT, Node
from lab import Failure, run, until
from loads import BUILT

Fault = AbstractContextManager[str]
TRUE_CLOCK = "+0 x1"  # libfaketime keeps its last rate unless a new one is given
serials = itertools.count(1)


def names(nodes: Iterable[Node]) -> str:
    return ", ".join(map(str, nodes))


def addresses(nodes: Iterable[Node]) -> str:
    return "{ " + ", ".join(node.address for node in nodes) + " }"


@contextmanager
def steps(title: str) -> Iterator[str]:
    """For a fault whose steps are in the scenario itself."""
    yield title


@contextmanager
def repeatedly(title: str, period_s: float, action: Callable[[], object]) -> Iterator[str]:
    is_over, errors = threading.Event(), []

    def repeat() -> None:
        try:
            action()
            while not is_over.wait(period_s):
                action()
        except Exception as error:
            errors.append(error)

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield title
    finally:
        is_over.set()
        thread.join()
    if errors:
        raise errors[0]


# ---- processes ----


@contextmanager
def kill(*nodes: Node) -> Iterator[str]:
    for node in nodes:
        node.hold_down()
    for node in nodes:
        node.kill()
    yield f"kill -9 of {names(nodes)}"
    for node in nodes:
        node.start()


@contextmanager
def pause(*nodes: Node) -> Iterator[str]:
    for node in nodes:
        node.process.send_signal(signal.SIGSTOP)
    yield f"SIGSTOP of {names(nodes)}"
    for node in nodes:
        node.process.send_signal(signal.SIGCONT)


def flap(node: Node) -> Fault:
    def pause_once() -> None:
        with pause(node):
            time.sleep(2)

    return repeatedly(f"{node} is paused for 2 s out of every 3", 1, pause_once)


@contextmanager
def clock(faketime: str, *nodes: Node) -> Iterator[str]:
    for node in nodes:
        node.set_clock(faketime)
    yield f"the clock of {names(nodes)} is set to {faketime}"
    for node in nodes:
        node.set_clock(TRUE_CLOCK)


@contextmanager
def strobe(node: Node) -> Iterator[str]:
    offsets = itertools.cycle(("+3600", "-3600", "+2", "-2"))
    with repeatedly(f"the clock of {node} jumps back and forth", 1, lambda: node.set_clock(next(offsets))) as title:
        yield title
    node.set_clock(TRUE_CLOCK)


# ---- the network ----


@contextmanager
def firewall(title: str, rules: Iterable[str], hook: str = "forward") -> Iterator[str]:
    table = f"fault{next(serials)}"
    run("nft", f"table ip {table} {{ chain rules {{ type filter hook {hook} priority 0; {'; '.join(rules)}; }}; }}")
    yield title
    run("nft", "delete", "table", "ip", table)


def between(some: list[Node], others: list[Node], action: str = "drop") -> list[str]:
    return [f"ip saddr {addresses(a)} ip daddr {addresses(b)} {action}" for a, b in ((some, others), (others, some))]


def cut(some: list[Node], others: list[Node]) -> Fault:
    """Packets are dropped silently. Clients and the operator still reach every node."""
    return firewall(f"{names(some)} cut from {names(others)}", between(some, others))


def cut_one_way(senders: list[Node], receivers: list[Node]) -> Fault:
    return firewall(f"packets from {names(senders)} to {names(receivers)} are dropped", between(senders, receivers)[:1])


def cut_large_packets(some: list[Node], others: list[Node]) -> Fault:
    return firewall(f"packets above 1,400 bytes between {names(some)} and {names(others)} are dropped",
                    between(some, others, "meta length > 1400 drop"))


def cut_clients(node: Node) -> Fault:
    """Requests still arrive, so they may take effect, but no answer gets back."""
    return firewall(f"{node} cut from its clients", [f"ip saddr {node.address} tcp sport {CLIENT_PORT} drop"], "input")


def vanish(node: Node) -> Fault:
    """This is how a power cut looks from outside: the host answers nothing, and closes no connection."""
    return firewall(f"{node} vanishes from the network", [f"ip saddr {node.address} drop", f"ip daddr {node.address} drop"], "prerouting")


def ring(nodes: list[Node]) -> Fault:
    """Each node reaches a majority, and no two reach the same one."""
    reach = (len(nodes) // 2 + 1) // 2
    rules = [f"ip saddr {a.address} ip daddr {b.address} drop" for (i, a), (k, b) in itertools.permutations(enumerate(nodes), 2)
             if min((i - k) % len(nodes), (k - i) % len(nodes)) > reach]
    return firewall(f"a ring of majorities: {names(nodes)}", rules)


# A reset can close only the server's end of a new connection. Java reconnects after two heartbeats have timed out,
# but at most once in 30 s.
JAVA_AFTER_RESETS = {"java": 75.0}


def resets(percent: int) -> Fault:
    return firewall(f"{percent} % of TCP segments are answered with a reset",
                    [f"tcp flags & rst == 0 numgen random mod 100 < {percent} reject with tcp reset"], "prerouting")


def hide_closes(node: Node) -> Fault:
    return firewall(f"FIN and RST of {node} are dropped", [f"ip saddr {node.address} tcp flags & (fin | rst) != 0 drop"], "prerouting")


@contextmanager
def switch(nodes: list[Node], seed: int, **flags: object) -> Iterator[str]:
    """Routes the packets that these nodes send to other nodes through the program in go/switch, which takes `flags`."""
    table = 1000 + next(serials)
    words = [f"-{name}={value}" for name, value in flags.items()]
    with subprocess.Popen([BUILT / "switch", f"-device=switch{table}", f"-seed={seed}", *words], stdout=subprocess.PIPE) as process:
        try:
            if not process.stdout or not process.stdout.readline():
                raise Failure("the switch did not start")
            run("sh", "-ec", f"ip link set switch{table} txqueuelen 10000 up; ip route add default dev switch{table} table {table}; "
                + "; ".join(f"ip rule add iif {node} table {table} priority {table}" for node in nodes))
            yield f"links of {'all nodes' if nodes == nodes[0].cluster.nodes else names(nodes)}: " + ", ".join(
                f"{name} {value}{'' if isinstance(value, str) else ' %'}" for name, value in flags.items())
            run("ip", "rule", "flush", "table", str(table))
        finally:
            process.kill()


@contextmanager
def narrow_link(node: Node, rate: str) -> Iterator[str]:
    run("tc", "qdisc", "add", "dev", node.name, "root", "tbf", "rate", rate, "burst", "16kb", "latency", "50ms")
    yield f"the link to {node} carries {rate}"
    run("tc", "qdisc", "delete", "dev", node.name, "root")


# ---- disks ----


def reboot(node: Node) -> None:
    node.kill()
    node.disk.remount()
    node.start()


@contextmanager
def power_cut(*nodes: Node, flush: int = hardware.FLUSH_NOTHING) -> Iterator[str]:
    for node in nodes:
        node.process.send_signal(signal.SIGSTOP)  # it must not see its disk fail: a machine without power reacts to nothing
    for node in nodes:
        node.disk.shut_down(flush)
    for node in nodes:
        node.kill()
    yield f"power cut of {names(nodes)}"
    for node in nodes:
        reboot(node)


@contextmanager
def disk_errors(node: Node) -> Iterator[str]:
    node.disk.shut_down()
    yield f"every disk operation of {node} fails with EIO"
    reboot(node)


@contextmanager
def sync_fails_once(node: Node) -> Iterator[str]:
    calls = "pwrite64" if node.role == "storage" else "fsync,fdatasync"  # the journal is written with O_DSYNC
    trace = node.log.with_suffix(".strace")
    trace.write_text("")
    with subprocess.Popen(["strace", "-fqq", "-o", trace, f"-etrace={calls}", f"-einject={calls}:error=EIO:when=1",
                           "-p", str(node.process.pid)]) as tracer:
        try:
            until(f"a sync of {node} fails", lambda: "INJECTED" in trace.read_text(), 30 * node.cluster.gates)
        finally:
            tracer.terminate()
    yield f"a sync of {node} fails, and later ones would succeed"
    node.disk.shut_down()
    reboot(node)


@contextmanager
def device_loses_writes(node: Node) -> Iterator[str]:
    """The device below the file system runs out of space, as a thin volume does. The page cache keeps what was not written."""
    with node.disk.frozen():
        run("mount", "-o", f"remount,size={shutil.disk_usage(node.disk.backing).used + 65536}", node.disk.backing)
    yield f"the device of {node} fails writes to new blocks"
    node.kill()
    run("umount", node.disk.path)
    run("mount", "-o", "remount,size=16g", node.disk.backing)
    node.disk.mount()
    node.start()


@contextmanager
def disk_full(*nodes: Node, spare_bytes: int = 0) -> Iterator[str]:
    for node in nodes:
        node.disk.fill(spare_bytes)
    yield f"the disk of {names(nodes)} is full"
    for node in nodes:
        (node.disk.path / "filler").unlink()


@contextmanager
def disk_hangs(*nodes: Node) -> Iterator[str]:
    with contextlib.ExitStack() as stack:
        for node in nodes:
            stack.enter_context(node.disk.frozen())
        yield f"the disk of {names(nodes)} hangs"


def flip_bits(node: Node, part: int, parts: int, draw: random.Random) -> None:
    """Flips bits in one part of what the journal holds. Different parts hold different messages on every replica."""
    pages = []
    for volume in sorted(node.data.glob("journal/*.vol")):
        content = volume.read_bytes()
        pages += [(volume, at, len(page)) for at in range(0, len(content), 4096) if len(page := content[at:at + 4096].rstrip(b"\0")) > 1000]
    first, size = len(pages) * part // parts, len(pages) // parts
    for volume, at, used in draw.sample(pages[first + size // 3:first + size * 2 // 3], 4):
        with volume.open("r+b", buffering=0) as file:
            byte = os.pread(file.fileno(), 1, at + used // 2)[0]
            os.pwrite(file.fileno(), bytes([byte ^ 1 << draw.randrange(8)]), at + used // 2)
            os.fsync(file.fileno())


# ---- resources ----


@contextmanager
def limited(node: Node, controller: str, first: tuple[str, object], second: tuple[str, object]) -> Iterator[hardware.Cgroup]:
    group = hardware.Cgroup(controller, node.cluster.folder / "cgroups")
    group.set(first, second)
    group.add(node.process.pid)
    yield group
    group.release()


@contextmanager
def disk_slow(node: Node, iops: int) -> Iterator[str]:
    device = node.disk.device()
    with limited(node, "blkio", ("blkio.throttle.write_iops_device", f"{device} {iops}"), ("io.max", f"{device} wiops={iops}")) as group:
        yield f"the disk of {node} takes {iops} writes a second"
        group.set(("blkio.throttle.write_iops_device", f"{device} 0"), ("io.max", f"{device} wiops=max"))


@contextmanager
def starve(node: Node) -> Iterator[str]:
    with limited(node, "cpu", ("cpu.cfs_quota_us", 1000), ("cpu.max", "1000 100000")):
        yield f"{node} gets 1 % of a core"


@contextmanager
def out_of_memory(node: Node) -> Iterator[str]:
    process = node.process
    with limited(node, "memory", ("memory.limit_in_bytes", 4096), ("memory.max", 4096)):
        until(f"the kernel kills {node}", lambda: process.returncode is not None, 60 * node.cluster.gates)
        yield f"{node} is killed for lack of memory, and restarts"


@contextmanager
def no_descriptors(node: Node) -> Iterator[str]:
    process = node.process
    limits = resource.prlimit(process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (3, limits[1]))
    yield f"{node} can open no file and no socket"
    if process.returncode is None:
        resource.prlimit(process.pid, resource.RLIMIT_NOFILE, limits)


@contextmanager
def no_ports(node: Node) -> Iterator[str]:
    run(*node.inside, "sh", "-c", "echo 1024-65535 >/proc/sys/net/ipv4/ip_local_reserved_ports")
    yield f"{node} has no free port for a new connection"
    run(*node.inside, "sh", "-c", "echo >/proc/sys/net/ipv4/ip_local_reserved_ports")
