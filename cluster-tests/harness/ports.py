"""The one allocator of ports, for all tests of all checkouts on this machine.

A cluster gets a block of 100 ports. The k-th node of a role listens 100 (k - 1) above the first, so a block is ten ports in each of
ten consecutive hundreds. No node uses the last two of each ten.

A block is reserved by a lock on one byte of a shared file. The lock belongs to the open file, so it lasts until every process that has
inherited the descriptor has ended. A shell script opens the file itself and runs `ports.py DESCRIPTOR`, which prints the first port.
"""
import contextlib
import fcntl
import os
import struct
import sys
from pathlib import Path
from typing import IO

LOCKS = Path(os.environ.get("TIDE_E2E_CACHE", "/var/tmp/tidemq-e2e")) / "ports.lock"
LISTENING = "0A"


class NoPorts(Exception):
    """Every block of the range is in use."""


def listening_ports() -> set[int]:
    tables = [path for path in (Path("/proc/net/tcp"), Path("/proc/net/tcp6")) if path.exists()]
    rows = (line.split() for path in tables for line in path.read_text().splitlines()[1:])
    return {int(row[1].rsplit(":", 1)[1], 16) for row in rows if row[3] == LISTENING}


def set_lock(descriptor: int, base: int, kind: int) -> bool:
    try:
        fcntl.fcntl(descriptor, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", kind, os.SEEK_SET, base, 1, 0))
    except BlockingIOError:
        return False
    return True


def reserve(descriptor: int) -> int:
    """Returns the first port of a block that no test has reserved, and in which no other program listens."""
    with contextlib.suppress(PermissionError):  # The file's owner lets other users share it.
        os.fchmod(descriptor, 0o666)
    wanted = os.environ.get("TIDE_PORTS", "18000-27999")
    first, last = map(int, wanted.split("-"))
    for base in (thousand + ten for thousand in range(first, last - 998, 1000) for ten in range(0, 100, 10)):
        if set_lock(descriptor, base, fcntl.F_WRLCK):
            if listening_ports().isdisjoint(base + node + port for node in range(0, 1000, 100) for port in range(10)):
                return base
            set_lock(descriptor, base, fcntl.F_UNLCK)
    raise NoPorts(f"There are no free ports in TIDE_PORTS={wanted}.")


class Ports:
    """A block of ports, which is reserved until close() is called or this process ends."""

    def __init__(self) -> None:
        LOCKS.parent.mkdir(parents=True, exist_ok=True)
        self.lock: IO[str] = LOCKS.open("a")
        self.base = reserve(self.lock.fileno())

    def close(self) -> None:
        self.lock.close()


if __name__ == "__main__":
    try:
        print(reserve(int(sys.argv[1])))
    except NoPorts as error:
        sys.exit(str(error))
