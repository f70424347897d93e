"""The commands of docs/getting-started.md run word for word, and print what the page shows. deploy/fresh tests the installation."""
import re
import shlex
import shutil

import pytest
from harness import processes
from harness.cluster import TIDECTL
from harness.processes import ROOT

pytestmark = [pytest.mark.short, pytest.mark.merge, pytest.mark.setup("test")]
MAY_DIFFER = {r"\b[0-9A-F]{32,}\b": "ID", r"[0-9-]{10}T[0-9:.]+Z": "TIME", r"\b[0-9]+(\.[0-9]+)? ?m?s\b": "DURATION",
              r"127\.0\.0\.1:[0-9]+": "ADDRESS", r"[ \t]+": " ", r"(?m)^ | $": ""}


def steps_of(page):
    """Returns the commands of each `sh` block, with the `text` block after it, which is their output, or else with None."""
    text = (ROOT / "docs" / page).read_text()
    steps = [step.groups() for step in re.finditer(r"(?ms)^```sh\n(.*?)^```$(?:(?:(?!```).)*^```text\n(.*?)^```$)?", text)]
    blocks = [block for step in steps for block in step if block is not None]
    assert steps and len(re.findall(r"(?m)^ *```", text)) == 2 * len(blocks), "A block has neither commands nor their output."
    return steps


def normalized(text):
    for pattern, replacement in MAY_DIFFER.items():
        text = re.sub(pattern, replacement, text)
    return text.rstrip("\n")


@pytest.fixture
def checkout(folder, new_ports):
    """A private checkout, in which the real tools/run finds nothing to install or build, and each cluster gets this test's ports."""
    checkout = folder / "tidemq"
    (checkout / "build/bin").mkdir(parents=True)
    (checkout / "tools").mkdir()
    (checkout / "docs").symlink_to(ROOT / "docs")
    shutil.copy(ROOT / "tools/run", checkout / "tools")
    (checkout / "build/build.ninja").write_text("build tidemq-meta tidemq-storage tidemq-compute tidectl: phony\n")
    wrapper = f'[ "$1 $2" != "dev up" ] || set -- "$@" --port-base {new_ports()}\nexec {shlex.quote(str(TIDECTL))} "$@"\n'
    for path, script in (("tools/setup", ""), ("build/bin/tidectl", wrapper)):
        (checkout / path).write_text(f"#!/bin/bash\n{script}")
        (checkout / path).chmod(0o755)
    yield checkout
    for state in checkout.glob("*/cluster.json"):
        processes.attempt(TIDECTL, "dev", "down", "--dir", state.parent)


def test_the_commands_print_what_the_page_shows(checkout, folder):
    """On the page, `...` stands for any text."""
    environment = processes.plain_environment() | {"TIDEMQ_CONFIG": str(folder / "config.toml"), "TIDE_QUIET": ""}
    for commands, shown in steps_of("getting-started.md"):
        output = processes.run("bash", "-eo", "pipefail", "-c", f"exec 2>&1\n{commands}", cwd=checkout, env=environment, timeout=120)
        if shown is not None:
            pattern = ".*".join(map(re.escape, normalized(shown).split("...")))
            assert re.fullmatch(pattern, normalized(output), re.S), f"{commands}printed:\n{output}but the page shows:\n{shown}"


def test_the_chinese_page_has_the_same_commands_and_output():
    assert steps_of("getting-started.zh-CN.md") == steps_of("getting-started.md")
