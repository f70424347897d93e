"""Runs one scenario so that nothing outlives it.

The scenario gets its own mount, network and PID namespaces. When its first process ends, the kernel ends the others, unmounts the file
systems and frees the loop devices. Two things are not freed that way: a frozen file system, whose writers cannot even be killed, and
control groups. So a keeper stays outside the PID namespace, in its own session, and releases both however the scenario ends.
"""

import contextlib
import ctypes
import fcntl
import os
import select
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from pathlib import Path

CLONE_NEWNS, CLONE_NEWPID, CLONE_NEWNET = 0x20000, 0x20000000, 0x40000000
FITHAW = 0xC0045878
CGROUPS = Path("/sys/fs/cgroup")
TOOLS = ("ip", "nft", "tc", "nsenter", "unshare", "mkfs.ext4", "mkfs.xfs", "fsfreeze", "strace")


def obstacle() -> str:
    """Says why this machine cannot isolate nodes, or returns an empty string."""
    if missing := [tool for tool in TOOLS if not shutil.which(tool)]:
        return f"these programs are not on the PATH: {', '.join(missing)}"
    probe = ("mount -t tmpfs tmpfs .; cd \"$PWD\"; truncate -s 4M image; mkfs.ext4 -q image; mkdir disk; mount -o loop image disk; "
             "ip link add veth0 type veth peer name veth1; ip tuntap add tun0 mode tun; nft add table ip t")
    with tempfile.TemporaryDirectory() as folder:
        done = subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "sh", "-ec", probe],
                              cwd=folder, capture_output=True, text=True, check=False)
    return "" if done.returncode == 0 else f"it needs root, namespaces and loop devices ({done.stderr.strip()})"


def cgroup_parent(controller: str) -> Path | None:
    """Returns where a group with this controller can be made. `controller` is its name in version 1."""
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, names, own = line.split(":", 2)
        if controller in names.split(",") and os.access(parent := CGROUPS / controller / own.lstrip("/"), os.W_OK):
            return parent
    enabled = CGROUPS / "cgroup.subtree_control"
    return CGROUPS if os.access(enabled, os.W_OK) and controller.replace("blkio", "io") in enabled.read_text().split() else None


def thaw_all(folder: Path) -> None:
    for mount in folder.glob("hosts/*/disk"):
        with contextlib.suppress(OSError):  # most are not frozen
            descriptor = os.open(mount, os.O_RDONLY)
            try:
                fcntl.ioctl(descriptor, FITHAW)
            finally:
                os.close(descriptor)


def enter(folder: Path, is_isolated: bool, work: Callable[[], None]) -> None:
    os.setpgid(0, 0)
    if is_isolated:
        (folder / "hosts").mkdir()
        subprocess.run(["sh", "-ec", 'mount --make-rprivate /; mount -t proc proc /proc; mount -t tmpfs tmpfs /dev/shm; '
                        'mount -t tmpfs -o mode=755 tmpfs "$0"', folder / "hosts"], check=True)
    work()


def keep(folder: Path, is_isolated: bool, limit_s: float, work: Callable[[], None]) -> None:
    """Runs `work` in a child until it ends, the time limit passes, a signal arrives, or the caller closes our input."""
    if is_isolated and ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWPID) != 0:
        raise OSError(ctypes.get_errno(), "unshare")
    ended, alive = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            enter(folder, is_isolated, work)
        except BaseException:
            traceback.print_exc()
        finally:
            sys.stdout.flush()
            os._exit(0)
    woken, wake = os.pipe2(os.O_NONBLOCK)
    os.close(alive)
    signal.set_wakeup_fd(wake)
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda *_: None)
    select.select([ended, woken, sys.stdin], [], [], limit_s)
    os.kill(child, signal.SIGKILL)
    with contextlib.suppress(ProcessLookupError):
        os.killpg(child, signal.SIGKILL)
    while os.waitpid(child, os.WNOHANG)[0] == 0:
        thaw_all(folder)
        time.sleep(0.1)
    thaw_all(folder)
    listed = folder / "cgroups"
    for group in listed.read_text().splitlines() if listed.exists() else []:
        with contextlib.suppress(FileNotFoundError):
            os.rmdir(group)
