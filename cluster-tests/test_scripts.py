"""Runs each script of scripts.py as one test."""
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from harness.plugin import option
from scripts import SCRIPTS

HERE = Path(__file__).resolve().parent
# TIDE_GATES multiplies the time limits. The full run and the benchmark enforce them as they are, and so need an idle machine.
SHARED = {"TIDE_GATES": "10", "TIDE_LOAD_PAUSE_MS": "5"}
MISSING_TOOL = re.compile(r"^left out - .*(it needs (SeaweedFS|libfaketime|root)|not on the PATH).*", re.M)


def parameter(script):
    groups = ["test"] if "short" in script.runs else ["check", "system", "clients", "bucket"]
    groups += ["deploy", "portable"] if "deploy" in script.subjects else []
    marks = [pytest.mark.subjects(*script.subjects), pytest.mark.setup(*groups), pytest.mark.builds(*script.builds.split()),
             pytest.mark.timed, *(getattr(pytest.mark, run) for run in script.runs.split())]
    return pytest.param(script, id=script.name, marks=marks)


def run(log, *words, environment=None, stdout=None):
    """Returns the exit status and the captured output. After a timeout, the keeper must get SIGTERM, so that it can clean up."""
    with log.open("a") as output:
        keeper = subprocess.Popen([sys.executable, "-S", HERE / "harness/keeper.py", *words], cwd=HERE.parent, env=environment, text=True,
                                  stdin=subprocess.DEVNULL, stdout=stdout or output, stderr=output)
    with keeper:
        try:
            captured, _ = keeper.communicate()
        finally:
            keeper.terminate()
    return keeper.returncode, captured


def programs_of(release, log):
    commit = os.environ.get("TIDE_BEFORE", "previous") if release == "previous" else release
    status, folder = run(log, HERE / "upgrade/release", commit, stdout=subprocess.PIPE)
    assert status == 0, log.read_text(errors="replace")[-3000:]
    return folder.strip()


@pytest.mark.parametrize("script", [parameter(script) for script in SCRIPTS])
def test_script(script, log, request):
    length = "full" if "bench" in script.runs else option(request.config, "length")
    path, *words = [*script.command.split(), *script.forms.get(length, "").split()]
    words = [programs_of(word[1:], log) if word.startswith("@") else word for word in words] + option(request.config, "script_flags")
    environment = {**os.environ, "TIDE_GATES": "1"} if length == "full" else {**SHARED, **os.environ}
    environment |= {"TIDE_GOALS": "list"} if "bench" in script.runs else {}
    status, _ = run(log, os.path.normpath(HERE / path), *words, environment=environment)

    output = log.read_text(errors="replace")
    totals = re.findall(r"^(\d+) passed, (\d+) failed", output, re.M)
    problems = [f"{line[0]}. Run as root, after: tools/setup check system bucket" for line in MISSING_TOOL.finditer(output)]
    if status != 0 or not totals or int(totals[-1][0]) == 0 or int(totals[-1][1]) > 0:
        problems += re.findall(r"^not ok.*", output, re.M)[:20] or output.splitlines()[-30:]
        problems.append(f"{path} ended with the status {status}{'' if totals else ', and without a result'}.")
    if problems:
        pytest.fail("\n".join(line[:1000] for line in problems), pytrace=False)
