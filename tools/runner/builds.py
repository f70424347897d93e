"""Installs tools, and configures and builds the presets of CMakePresets.json."""
import contextlib
import fcntl
import functools
import re
import shutil
import subprocess
from collections.abc import Iterable, Iterator

from processes import CORES, LOGS, ROOT, Failure, Program, say

DEV = ROOT / "build"
# For a subject: the group of tools/setup, and then the programs of that group without which its tests would fail obscurely.
PROGRAMS = {"build": "build cmake ctest ninja gcc", "lint": "check clang-tidy-22 shellcheck", "cost": "check valgrind",
            "model": "check spin", "asan": "check clang-22", "fuzz": "check clang-22", "e2e": "test curl jq node javac mvn",
            "chaos": "clients go"}


def set_up(groups: Iterable[str], subjects: Iterable[str] = ()) -> None:
    """tools/setup cannot install every group on every system, and it does not look at the PATH. So this also checks the main programs."""
    if (wanted := sorted(set(groups))) and subprocess.run([ROOT / "tools/setup", *wanted], check=False).returncode != 0:
        raise Failure(f"Tools are missing. Run as root: tools/setup {' '.join(wanted)}")
    for group, *programs in (PROGRAMS[subject].split() for subject in set(subjects) & PROGRAMS.keys()):
        if missing := [program for program in programs if not shutil.which(program)]:
            raise Failure(f"These programs are not on the PATH: {' '.join(missing)}. To install them, run as root: tools/setup {group}")


@contextlib.contextmanager
def exclusive(preset: str) -> Iterator[None]:
    """Two runs in one checkout must not write a build tree at the same time."""
    DEV.mkdir(exist_ok=True)
    with open(DEV / f"{preset}.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def environment() -> dict[str, str]:
    """One compiler cache serves all checkouts of a machine. A tree uses it if ccache was installed when the tree was created."""
    settings = {"CMAKE_C_COMPILER_LAUNCHER": "ccache", "CCACHE_BASEDIR": str(ROOT.parent), "CCACHE_NOHASHDIR": "1"}
    return settings if shutil.which("ccache") else {}


@functools.cache
def configure(preset: str) -> None:
    with exclusive(preset):
        Program(["cmake", "--preset", preset], environment()).output()


@functools.cache
def configure_as_it_is(is_quick: bool) -> None:
    """Prepares `build` for tests that do not depend on optimization. A change of an existing tree's options would rebuild everything."""
    options = ["-S", str(ROOT)] if (DEV / "build.ninja").exists() else ["--preset", "quick" if is_quick else "dev"]
    with exclusive("dev"):
        Program(["cmake", *options, "-B", DEV, "-DTIDE_TESTS=ON"], environment()).output()


def build(preset: str) -> str:
    """Returns the compiler's complaints if the build fails. `dev` must be configured already."""
    if preset != "dev":
        configure(preset)
    program = Program(["cmake", "--build", "--preset", preset, "-j", CORES], {**environment(), "NINJA_STATUS": "[%p %e] "})
    complaints, shown_at = [], 0.0
    (LOGS / "build").mkdir(exist_ok=True)
    with exclusive(preset), open(LOGS / f"build/{preset}.log", "w", encoding="utf-8") as log:
        for line in program:
            log.write(line + "\n")
            if progress := re.match(r"\[ *(\d+)% ([\d.]+)\] ", line):
                if float(progress[2]) > shown_at + 30:
                    shown_at = float(progress[2])
                    say(f"        build/{preset}: {progress[1]} %")
            elif re.search("error|warning|FAILED", line, re.I):
                complaints.append(line[:300])
    return "" if program.status == 0 else "\n".join(complaints[:40]) or "The build failed."
