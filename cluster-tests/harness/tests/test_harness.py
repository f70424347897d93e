"""The keeper leaves nothing behind, the allocator gives no port twice, and a wait cannot fail unnoticed."""
import contextlib
import fcntl
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest
from harness import ports
from harness.ports import NoPorts, Ports
from harness.wait import wait_until

HERE = Path(__file__).resolve().parent
pytestmark = [pytest.mark.merge, pytest.mark.subjects("harness")]
# A process that has its own session and ignores SIGTERM, as a stuck node would, and one that is paused. With root, also a mount and a
# network namespace.
LITTER = """
[ "$(id -u)" != 0 ] || { mkdir disk && mount -t tmpfs none disk && touch net && unshare --net=net true; } || exit 9
setsid bash -c 'trap "" TERM; echo $$ >deaf; exec sleep 600' &
sleep 600 & echo $! >paused; kill -STOP $!
until [ -s deaf ]; do sleep 0.05; done
touch ready
"""


def start_keeper(folder, ending, *caller):
    keeper = subprocess.Popen([*caller, sys.executable, HERE.parent / "keeper.py", "bash", "-c", LITTER + ending], cwd=folder,
                              start_new_session=True)
    wait_until((folder / "ready").exists, "the command does not start")
    return keeper


def litter(folder):
    processes = [name for name in ("deaf", "paused") if Path(f"/proc/{int((folder / name).read_text())}").exists()]
    return processes + [line for line in Path("/proc/self/mountinfo").read_text().splitlines() if str(folder) in line]


def test_ended_command(folder):
    """The keeper passes on the command's exit status, after it has ended what the command has left."""
    assert start_keeper(folder, "exit 7").wait(60) == 7
    assert not litter(folder)


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM", "SIGKILL"])
def test_interrupted_caller(folder, name):
    """A signal to the caller's whole process group, as from a terminal or a CI service, ends everything."""
    caller = start_keeper(folder, "sleep 600", sys.executable, "-c", "import subprocess, sys; subprocess.Popen(sys.argv[1:]).wait()")
    assert {"deaf", "paused"} <= set(litter(folder))
    os.killpg(caller.pid, signal.SIGTERM if signal.getsignal(signal.Signals[name]) == signal.SIG_IGN else signal.Signals[name])
    caller.wait(60)
    wait_until(lambda: not litter(folder), lambda: litter(folder))


def test_ports(monkeypatch, tmp_path):
    """Shell scripts and Python share the allocator, which also avoids a block in which another program listens."""
    take = ["bash", "-c", 'root=$0; . "$root/cluster-tests/lib/lib.sh"; take_ports && echo "$ports" && read -r', HERE.parents[2]]
    with contextlib.ExitStack() as stack:
        first = stack.enter_context(contextlib.closing(Ports()))
        script = stack.enter_context(subprocess.Popen(take, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        taken = [first.base, int(script.stdout.readline()), stack.enter_context(contextlib.closing(Ports())).base]
        assert len(set(taken)) == 3
        # In a lock file of its own, only this test's block is free, whatever other tests reserve meanwhile.
        monkeypatch.setattr(ports, "LOCKS", tmp_path / "ports.lock")
        others = stack.enter_context(ports.LOCKS.open("a"))
        for base in set(range(first.base - 90, first.base + 100, 10)) - {first.base}:
            assert ports.set_lock(others.fileno(), base, fcntl.F_WRLCK)
        thousand = first.base - first.base % 1000
        monkeypatch.setenv("TIDE_PORTS", f"{thousand}-{thousand + 999}")
        with contextlib.closing(Ports()) as again:
            assert again.base == first.base
        stack.enter_context(socket.create_server(("127.0.0.1", first.base + 909)))
        with pytest.raises(NoPorts, match="TIDE_PORTS="):
            Ports()


def test_wait():
    assert wait_until(iter([None, 0, "found"]).__next__, "never") == "found"
    with pytest.raises(AssertionError, match="timed out after 0.3 s: 3 are missing"):
        wait_until(lambda: False, lambda: "3 are missing", 0.3)
