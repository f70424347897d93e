"""Installs tools, and configures and builds the presets of CMakePresets.json."""
import functools
import re
import shutil
import subprocess
from collections.abc import Iterable

from processes import CORES, LOGS, ROOT, Failure, Program, say

DEV = ROOT / "build"


def set_up(groups: Iterable[str]) -> None:
    if (wanted := sorted(set(groups))) and subprocess.run([ROOT / "tools/setup", *wanted], check=False).returncode != 0:
        raise Failure(f"Tools are missing. Run as root: tools/setup {' '.join(wanted)}")


def environment() -> dict[str, str]:
    """One compiler cache serves all checkouts of a machine. A tree uses it if ccache was installed when the tree was created."""
    settings = {"CMAKE_C_COMPILER_LAUNCHER": "ccache", "CCACHE_BASEDIR": str(ROOT.parent), "CCACHE_NOHASHDIR": "1"}
    return settings if shutil.which("ccache") else {}


@functools.cache
def configure(preset: str) -> None:
    Program(["cmake", "--preset", preset], environment()).output()


@functools.cache
def configure_as_it_is(is_quick: bool) -> None:
    """Prepares `build` for tests that do not depend on optimization. A change of an existing tree's options would rebuild everything."""
    if (DEV / "build.ninja").exists():
        Program(["cmake", "-S", ROOT, "-B", DEV, "-DTIDE_TESTS=ON"]).output()
    elif is_quick:
        Program(["cmake", "--preset", "quick", "-B", DEV, "-DTIDE_TESTS=ON"], environment()).output()
    else:
        configure("dev")


def build(preset: str) -> str:
    """Returns the compiler's complaints if the build fails. `dev` must be configured already."""
    if preset != "dev":
        configure(preset)
    program = Program(["cmake", "--build", "--preset", preset, "-j", CORES], {**environment(), "NINJA_STATUS": "[%p %e] "})
    complaints, shown_at = [], 0.0
    (LOGS / "build").mkdir(exist_ok=True)
    with open(LOGS / f"build/{preset}.log", "w", encoding="utf-8") as log:
        for line in program:
            log.write(line + "\n")
            if progress := re.match(r"\[ *(\d+)% ([\d.]+)\] ", line):
                if float(progress[2]) > shown_at + 30:
                    shown_at = float(progress[2])
                    say(f"        build/{preset}: {progress[1]} %")
            elif re.search("error|warning|FAILED", line, re.I):
                complaints.append(line[:300])
    return "" if program.status == 0 else "\n".join(complaints[:40]) or "The build failed."
