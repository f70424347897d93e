"""Every command of tidectl and every API route gives the output, the errors and the exit code that outputs.d/NAME.txt has recorded.

session.py describes the cases. After an intended change, `outputs --record` renews the recordings.
"""
import difflib
import json
import re

import pytest
from harness.processes import BIN, run

from upgrade.session import CALLERS, FILES, commands_of, transcript_of

pytestmark = [pytest.mark.merge, pytest.mark.subjects("e2e", "upgrade")]
DIFFERENCE_LINES_MAX = 40
NEVER_SUCCEEDS = "upgrade pods"  # It needs Kubernetes.


def recording(name):
    return FILES[name].with_suffix(".txt").read_text("utf-8")


def split_cases(transcript):
    """Returns the results by their commands. A repeated command gets a number."""
    cases = {}
    for block in re.split(r"^\$ ", transcript, flags=re.M)[1:]:
        command, _, result = block.partition("\n")
        name, count = command, 1
        while name in cases:
            count += 1
            name = f"{command} (run {count})"
        cases[name] = result
    return cases


def difference(recorded, found):
    """Breaks long lines of JSON at their members, so that the changed member stands alone."""
    old, new = (re.sub(r',(?= ?[{"])', ",\n    ", text).splitlines() for text in (recorded, found))
    lines = list(difflib.unified_diff(old, new, lineterm="", n=1))[2:]
    return "".join(f"\n    {line}" for line in lines[:DIFFERENCE_LINES_MAX] if not line.startswith("@@"))


@pytest.mark.parametrize("name", [pytest.param(name, marks=[pytest.mark.setup("bucket")] if name == "bucket" else []) for name in FILES])
def test_recorded(folder, name):
    recorded, found = split_cases(recording(name)), split_cases(transcript_of(BIN, name, folder))
    changed = [case + difference(recorded.get(case, "(not recorded)"), found.get(case, "(not run)"))
               for case in recorded | found if recorded.get(case) != found.get(case)]
    assert found and not changed, "\n".join(changed)


def covering_cases():
    """Returns the cases that have succeeded. The users `admin` and `limited` may also have been refused."""
    recordings = "".join(map(recording, FILES))
    cases = re.findall(r"^\$ (.*)\n(?:exit 0|status 200|\{\"status\":200)", recordings, re.M)
    cases += re.findall(rf"^\$ ((?:admin|limited|tidectl (?:{NEVER_SUCCEEDS})) .*)\n(?!exit 2|status 400)", recordings, re.M)
    return [re.sub(r"^administrator ", "operator ", case) for case in cases]  # Some routes succeed only for that role.


def test_each_command_has_a_case():
    cases, commands = [f"{case} " for case in covering_cases() if not case.endswith(" -h")], commands_of(BIN)
    assert commands
    assert [command for command in commands if not any(case.startswith(f"tidectl {command} ") for case in cases)] == []


def test_each_route_has_a_case_for_each_caller():
    cases, paths = "\n".join(covering_cases()), json.loads(run(BIN / "tidectl", "dev", "console-api", "--openapi"))
    assert paths
    uncovered = []
    for path, methods in paths.items():
        pattern = re.sub(r"\{\w+\}", "[^/? \n]+", path.replace("/instances/{instance}/", "~/").lstrip("/"))
        uncovered += [f"{caller} {method} {path}" for method in map(str.upper, methods) for caller in CALLERS
                      if not re.search(rf"^{caller} {method} {pattern}([? ]|$)", cases, re.M)]
    assert uncovered == []
