"""What a node runs on: a network namespace behind a router, a file system on a loop device, and control groups."""

import contextlib
import fcntl
import os
import struct
import uuid
from collections.abc import Iterator
from pathlib import Path

from lab import Failure, run
from sandbox import cgroup_parent

NETWORK = "10.88.0"
ROUTER = f"{NETWORK}.254"  # also the address of the clients and of the operator
FS_IOC_SHUTDOWN = 0x8004587D
FLUSH_JOURNAL, FLUSH_NOTHING = 1, 2


def make_router() -> None:
    """The scenario's own namespace forwards every packet between nodes, so one nftables rule or one route can affect any link."""
    for key, value in (("ip_forward", 1), ("conf/all/rp_filter", 0), ("conf/default/rp_filter", 0)):
        Path("/proc/sys/net/ipv4", key).write_text(str(value))
    run("sh", "-ec", f"ip link set lo up; ip address add {ROUTER}/32 dev lo")


def make_host(folder: Path, address: str) -> list[str]:
    """Returns the words that run a program on the new host. The router's end of its link has the name of `folder`."""
    namespace, link = folder / "network", folder.name
    folder.mkdir(exist_ok=True)
    namespace.touch()
    run("unshare", f"--net={namespace}", "true")
    run("ip", "link", "add", link, "up", "type", "veth", "peer", "name", "eth0", "netns", namespace)
    run("ip", "route", "add", address, "dev", link, "src", ROUTER)
    inside = ["nsenter", f"--net={namespace}"]
    run(*inside, "sh", "-ec", f"ip link set lo up; ip address add {address}/32 dev eth0; ip link set eth0 up; "
        f"ip route add {NETWORK}.0/24 via {ROUTER} dev eth0 onlink")
    return inside


class Disk:
    """The image is a sparse file on a tmpfs of its own, so the machine's real disk adds no noise."""

    def __init__(self, folder: Path, size: str, kind: str, options: str) -> None:
        self.path, self.backing, self.options = folder / "disk", folder / "backing", options
        self.image, self.copy = self.backing / "image", self.backing / "copy"
        self.path.mkdir()
        self.backing.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=16g", "tmpfs", self.backing)
        run("truncate", "-s", size, self.image)
        run(f"mkfs.{kind}", "-q", *(["-b4096", "-m0", "-N8192", "-Jsize=8"] if kind == "ext4" else []), self.image)
        self.mount()

    def mount(self) -> None:
        run("mount", "-o", f"loop,{self.options}", self.image, self.path)

    def remount(self) -> None:
        run("umount", self.path)
        self.mount()

    def device(self) -> str:
        number = self.path.stat().st_dev
        return f"{os.major(number)}:{os.minor(number)}"

    def shut_down(self, flush: int = FLUSH_NOTHING) -> None:
        """Every later operation fails with EIO. The next mount finds only what a power cut would have left."""
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, FS_IOC_SHUTDOWN, struct.pack("I", flush))
        finally:
            os.close(descriptor)

    @contextlib.contextmanager
    def frozen(self) -> Iterator[None]:
        run("fsfreeze", "--freeze", self.path)
        try:
            yield
        finally:
            run("fsfreeze", "--unfreeze", self.path)

    def fill(self, spare_bytes: int) -> None:
        with (self.path / "filler").open("ab") as filler:
            size, step = 0, 1 << 30
            while step >= 4096:
                try:
                    os.posix_fallocate(filler.fileno(), size, step)
                    size += step
                except OSError:
                    step //= 2
            filler.truncate(size - spare_bytes)

    def snapshot(self) -> None:
        with self.frozen():
            run("cp", "--sparse=always", self.image, self.copy)

    def restore(self) -> None:
        run("umount", self.path)
        self.copy.replace(self.image)
        self.mount()


class Cgroup:
    """One limit, in version 1 or 2 of control groups. A scenario's keeper removes the groups that are listed in `register`.

    A caller outside a scenario has no such keeper, and must remove `path` itself.
    """

    def __init__(self, controller: str, register: Path) -> None:
        parent = cgroup_parent(controller)
        if parent is None:
            raise Failure(f"no control group with the controller {controller} can be made")
        self.parent, self.path = parent, parent / f"tidemq-chaos-{uuid.uuid4().hex[:12]}"
        with register.open("a") as listed:
            print(self.path, file=listed)
        self.path.mkdir()
        self.is_unified = (self.path / "cgroup.controllers").exists()

    def set(self, first: tuple[str, object], second: tuple[str, object]) -> None:
        """Takes a file and its value for each of the two versions."""
        name, value = second if self.is_unified else first
        (self.path / name).write_text(str(value))

    def add(self, pid: int) -> None:
        (self.path / "cgroup.procs").write_text(str(pid))

    def release(self) -> None:
        for pid in (self.path / "cgroup.procs").read_text().split():
            with contextlib.suppress(ProcessLookupError):
                (self.parent / "cgroup.procs").write_text(pid)
