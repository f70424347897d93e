"""Hosts on one machine: each has a network, a name, mounts and a Debian root of its own.

The script that uses them runs in namespaces of its own (`main`), so nothing outlives it, and no packet reaches the machine's network.
"""

import fcntl
import hashlib
import os
import platform
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1] / "lib"))
from check import check, summarize  # noqa: E402

DOWNLOADS = Path(os.environ.get("TIDE_E2E_CACHE", "/var/tmp/tidemq-e2e"))
NETWORK = "10.77.0"
PATIENCE_S = 120.0
HOST_ENV = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root", "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C"}
Check = Callable[[bool, str], object]


class Failure(Exception):
    """A step could not be done; the steps behind it would mean nothing."""


def run(*words: str | Path, env: dict[str, str] | None = None, seconds: float = 900) -> str:
    line = shlex.join(map(str, words))
    try:
        done = subprocess.run(words, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=seconds, check=False)
    except subprocess.TimeoutExpired as late:
        raise Failure(f"{line}: no end after {seconds} s") from late
    if done.returncode != 0:
        raise Failure(f"{line}: exit {done.returncode}\n{done.stdout[-2000:]}{done.stderr[-2000:]}")
    return done.stdout


def until(what: str, is_so: Callable[[], bool], seconds: float = PATIENCE_S) -> None:
    end = time.monotonic() + seconds
    while not is_so():
        if time.monotonic() > end:
            raise Failure(f"not within {seconds} s: {what}")
        time.sleep(0.2)


def debian_root(packages: Path) -> Path:
    """A minimal Debian of this machine's release with what the packages say that they need, and no more: the hosts reach no mirror."""
    needs: set[str] = set()
    for package in packages.glob("*.deb"):
        needs |= {need.split()[0] for need in run("dpkg-deb", "--field", package, "Depends").split(",") if need.strip()}
    include = ",".join(sorted(need for need in needs if not need.startswith("tidemq")))
    root = DOWNLOADS / f"debian-{hashlib.sha256(include.encode()).hexdigest()[:12]}"
    DOWNLOADS.mkdir(parents=True, exist_ok=True)
    with (DOWNLOADS / "lock-debian").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.exists():
            part = root.with_suffix(".part")
            shutil.rmtree(part, ignore_errors=True)
            release = platform.freedesktop_os_release()["VERSION_CODENAME"]
            mirror = run("apt-get", "indextargets", "--format", "$(REPO_URI)",
                         "Created-By: Packages", "Label: Debian", f"Codename: {release}")
            if not mirror:
                raise Failure("apt knows no Debian mirror: run apt-get update")
            run("unshare", "--mount", "debootstrap", "--variant=minbase", f"--include={include}",
                release, part, mirror.split()[0], seconds=1800)
            part.rename(root)
    return root


def main(prepare: Callable[[Path], None], story: Callable[[Path, Check], None]) -> int:
    """`prepare` may download, and puts packages into DIRECTORY/packages. `story` runs in namespaces that end with it."""
    try:
        if "TIDE_LAB" not in os.environ:
            return outside(prepare)
        story(Path(os.environ["TIDE_LAB"]), check)
    except Failure as failure:
        check(False, str(failure))
    return summarize()


def outside(prepare: Callable[[Path], None]) -> int:
    directory = Path(tempfile.mkdtemp(prefix="tidemq-hosts-"))
    prepare(directory)
    (directory / "debian").symlink_to(debian_root(directory / "packages"))
    inside = ["setpriv", "--pdeathsig", "KILL", "unshare", "--mount", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    status = subprocess.run([*inside, sys.executable, "-B", *sys.argv], env=os.environ | {"TIDE_LAB": str(directory)},
                            check=False).returncode
    if status == 0:
        shutil.rmtree(directory)
    else:
        print(f"logs are kept in {directory}")
    return status


class Unit:
    """What systemd does with an installed unit of Type=notify, without its sandbox."""

    def __init__(self, host: "Host", name: str) -> None:
        self.host, self.name = host, name
        self.log = host.directory / f"{name}.log"
        self.process: subprocess.Popen[bytes] | None = None

    def setting(self, key: str) -> str:
        text = (self.host.root / f"lib/systemd/system/{self.name}.service").read_text()
        return str(re.findall(rf"^{key}=(.*)$", text, re.MULTILINE)[-1])

    def is_active(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def start(self) -> None:
        if self.is_active():
            return
        path = self.host.root / f"run/{self.name}.notify"
        path.unlink(missing_ok=True)
        user = ["setpriv", "--reuid", self.setting("User"), "--regid", self.setting("Group"), "--clear-groups", "--no-new-privs"]
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify, self.log.open("ab") as log:
            notify.bind(str(path))
            notify.setblocking(False)
            path.chmod(0o666)
            self.process = subprocess.Popen([*self.host.inside, *user, *shlex.split(self.setting("ExecStart"))], stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log, env={"PATH": HOST_ENV["PATH"], "NOTIFY_SOCKET": f"/run/{path.name}"})
            until(f"{self.host.name}: {self.name} says READY=1", lambda: self.is_ready(notify))

    def is_ready(self, notify: socket.socket) -> bool:
        if not self.is_active():
            raise Failure(f"{self.host.name}: {self.name} ended before it was ready\n{self.log.read_text()[-2000:]}")
        try:
            return b"READY=1" in notify.recv(4096).split(b"\n")
        except BlockingIOError:
            return False

    def stop(self) -> None:
        if self.process is None or not self.is_active():
            return
        limit = self.setting("TimeoutStopSec")
        self.process.send_signal(signal.SIGTERM)
        until(f"{self.host.name}: {self.name} stops", lambda: not self.is_active(),
              int(re.sub(r"\D", "", limit)) * (60 if limit.endswith("min") else 1))
        if self.process.returncode not in (0, 3):
            raise Failure(f"{self.host.name}: {self.name} stopped with {self.process.returncode}\n{self.log.read_text()[-2000:]}")

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()


class Host:
    def __init__(self, name: str, number: int, directory: Path, debian: Path, names: str) -> None:
        self.name, self.address, self.directory = name, f"{NETWORK}.{number}", directory
        self.root = directory / "root"
        self.units = {role: Unit(self, f"tidemq-{role}") for role in ("meta", "storage", "compute")}
        for part in ("root", "upper", "work"):
            (directory / part).mkdir(parents=True)
        run("mount", "-t", "overlay", "overlay", "-o", f"lowerdir={debian},upperdir={directory}/upper,workdir={directory}/work", self.root)
        run("mount", "-t", "proc", "proc", self.root / "proc")
        run("mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", self.root / "run")
        for device in ("null", "zero", "urandom", "random"):
            run("mount", "--bind", f"/dev/{device}", self.root / "dev" / device)
        (self.root / "etc/hosts").write_text(names)
        (self.root / "etc/resolv.conf").write_text("")
        holder = subprocess.Popen(["unshare", "--net", "--uts", "--mount", "--propagation", "slave",
                                   "chroot", self.root, "sleep", "infinity"])
        until(f"host {name} is there", lambda: Path(f"/proc/{holder.pid}/comm").read_text() == "sleep\n")
        self.inside = ["nsenter", "--target", str(holder.pid), "--net", "--uts", "--mount", "--root", "--wd"]
        self.network = ["nsenter", "--target", str(holder.pid), "--net"]
        run("ip", "link", "add", f"to-{name}", "master", "lab", "up", "type", "veth", "peer", "name", "eth0", "netns", str(holder.pid))
        run(*self.network, "sh", "-ec", f"ip link set lo up; ip address add {self.address}/24 dev eth0; ip link set eth0 up")
        self.sh(f"hostname {name}")

    def sh(self, line: str) -> str:
        """A line as root would type it here."""
        words = line.split()
        if words[0] != "systemctl":
            return run(*self.inside, "bash", "-eo", "pipefail", "-c", f"cd; {line}", env=HOST_ENV)
        verb, unit = " ".join(words[1:-1]), self.units[words[-1].removeprefix("tidemq-")]
        if verb not in ("start", "stop", "restart", "enable --now", "disable", "disable --now"):
            raise Failure(f"{line}: not known here")
        if verb in ("stop", "restart", "disable --now"):
            unit.stop()
        if verb in ("start", "restart", "enable --now"):
            unit.start()
        return ""

    def lose_disk(self, role: str) -> None:
        """The process dies, and a new disk is put in the place of its own."""
        self.units[role].kill()
        self.sh(f"find /var/lib/tidemq/{role} -mindepth 1 -delete")

    def hold_link(self, bytes_per_second: int) -> None:
        """In both directions, with 20 ms of queue as a switch may have."""
        limit = ["root", "tbf", "rate", f"{bytes_per_second * 8}bit", "burst", "128kb", "latency", "20ms"]
        run(*self.network, "tc", "qdisc", "replace", "dev", "eth0", *limit)
        run("tc", "qdisc", "replace", "dev", f"to-{self.name}", *limit)


def hosts(directory: Path, letters: str) -> dict[str, Host]:
    """Hosts named by letters on one bridge. The script itself is there too, as the place of clients."""
    names = "127.0.0.1 localhost\n" + "".join(f"{NETWORK}.{i + 1} {name}\n" for i, name in enumerate(letters))
    (directory / "hosts").write_text(names + f"{NETWORK}.254 {socket.gethostname()}\n")
    run("mount", "--make-rshared", "/")  # with the hosts, which see what is mounted later; the machine sees nothing
    run("mount", "--bind", directory / "hosts", "/etc/hosts")
    run("sh", "-ec", f"ip link set lo up; ip link add lab up type bridge; ip address add {NETWORK}.254/24 dev lab")
    return {name: Host(name, i + 1, directory / name, (directory / "debian").resolve(), names) for i, name in enumerate(letters)}
