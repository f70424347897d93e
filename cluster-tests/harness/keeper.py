"""Runs a command so that no process, mount or namespace of it remains, however the command or its caller ends.

    keeper.py COMMAND...      exits with the command's status

The keeper adopts every process that the command leaves, also one that has started a session of its own, as a cluster does. With root,
the command also gets its own mount namespace, so that its mounts disappear with its last process.
"""
import contextlib
import ctypes
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
CLONE_NEWNS, MS_REC, MS_SLAVE = 0x20000, 0x4000, 0x80000
STOPS = {signal.SIGTERM, signal.SIGINT, signal.SIGHUP}
COMMAND_GRACE_S = 30  # An interrupted script stops its cluster or its containers itself.
OTHERS_GRACE_S = 8  # The fault test leaves a process that thaws file systems and removes control groups.


def is_keeper(pid: int) -> bool:
    with contextlib.suppress(OSError):
        return any(word.endswith(b"harness/keeper.py") for word in Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0")[:4])
    return False


def descendants(stops_at: Callable[[int], bool] = lambda _: False) -> list[int]:
    children: dict[int, list[int]] = {}
    for path in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError):
            children.setdefault(int((path / "stat").read_bytes().rsplit(b")", 1)[1].split()[1]), []).append(int(path.name))
    found = list(children.get(os.getpid(), []))
    for pid in found:
        found += [] if stops_at(pid) else children.get(pid, [])
    return found


def send(pids: list[int], *numbers: int) -> None:
    for pid in pids:
        for number in numbers:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)


class Keeper:
    def __init__(self, command: list[str]) -> None:
        self.command = subprocess.Popen(command, preexec_fn=lambda: signal.pthread_sigmask(signal.SIG_SETMASK, ()))

    def reap(self) -> bool:
        """Returns whether any process is left."""
        try:
            while (ended := os.waitpid(-1, os.WNOHANG))[0]:
                if ended[0] == self.command.pid:
                    self.command.returncode = os.waitstatus_to_exitcode(ended[1])
        except ChildProcessError:
            return False
        return True

    def is_running(self) -> bool:
        return self.reap() and self.command.returncode is None

    def end_all(self) -> None:
        """A keeper below this one gets the time that it needs. A second SIGTERM would interrupt its script's cleaning."""
        if not self.reap():
            return
        send(descendants(is_keeper), signal.SIGTERM, signal.SIGCONT)
        for is_waiting, seconds in ((self.is_running, COMMAND_GRACE_S),
                                    (lambda: self.reap() and any(map(is_keeper, descendants())), COMMAND_GRACE_S + OTHERS_GRACE_S + 5),
                                    (self.reap, OTHERS_GRACE_S)):
            deadline = time.monotonic() + seconds
            while is_waiting() and time.monotonic() < deadline:
                time.sleep(0.1)
        while self.reap():
            send(descendants(), signal.SIGKILL)
            time.sleep(0.05)


def main() -> int:
    signal.pthread_sigmask(signal.SIG_BLOCK, STOPS | {signal.SIGCHLD})
    libc, parent = ctypes.CDLL(None), os.getppid()
    libc.prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGTERM, 0, 0, 0)
    if os.getppid() != parent:
        return 1
    with contextlib.suppress(PermissionError):  # In its own session, the keeper survives a SIGKILL of its caller's process group.
        os.setsid()
    if libc.unshare(CLONE_NEWNS) == 0:  # Without that right, the command cannot mount anything either.
        libc.mount(None, b"/", None, ctypes.c_ulong(MS_REC | MS_SLAVE), None)
    keeper = Keeper(sys.argv[1:])
    while keeper.is_running() and signal.sigwait(STOPS | {signal.SIGCHLD}) == signal.SIGCHLD:
        pass
    status = keeper.command.returncode
    keeper.end_all()
    return 128 + signal.SIGTERM if status is None else status if status >= 0 else 128 - status


if __name__ == "__main__":
    sys.exit(main())
