"""Does what the pages in docs/operating tell an operator to type, word for word. A line `b,c# COMMAND` is typed on b, then on c."""

import re
import time
from pathlib import Path

from lab import Failure, Host

PAGES = Path(__file__).resolve().parents[2] / "docs/operating"


def sections(path: Path) -> list[tuple[str, list[str]]]:
    """Returns each heading of a page with the code blocks that follow it."""
    parts = re.split(r"^#+ ", path.read_text(), flags=re.MULTILINE)[1:]
    return [(part.split("\n")[0], part.split("```")[1::2]) for part in parts]


def lines_under(page: str, heading: str) -> list[str]:
    """Returns the commands of a section that names no hosts."""
    lines = [line for block in dict(sections(PAGES / page)).get(heading, []) for line in block.strip().splitlines()]
    if not lines:
        raise Failure(f'{page} has no commands under "{heading}"')
    return lines


class Page:
    def __init__(self, hosts: dict[str, Host]) -> None:
        self.hosts, self.token = hosts, ""
        self.steps: dict[str, list[tuple[str, str]]] = {}  # by heading: the hosts and the command of each line
        for path in sorted(PAGES.glob("*.md")):
            for heading, blocks in sections(path):
                lines = re.findall(r"^([a-e](?:,[a-e])*)# (.*)$", "".join(blocks), re.MULTILINE)
                if lines and heading in self.steps:
                    raise Failure(f'{path.name}: a second section "{heading}" has commands')
                if lines:
                    self.steps[heading] = lines

    def follow(self, heading: str) -> str:
        """Runs the commands of a section, and returns the output of the last one. Each section runs at most once."""
        if heading not in self.steps:
            raise Failure(f'the manual has no commands left under "{heading}"')
        said = ""
        for names, line in self.steps.pop(heading):
            for name in names.split(","):
                began = time.monotonic()
                said = self.hosts[name].sh(line.replace("TOKEN", self.token))
                print(f"# {time.monotonic() - began:5.1f} s  {name}# {line}", flush=True)
                if line.startswith("tidectl token create"):
                    self.token = max(said.split(), key=len)  # as a person would find it
        return said

    def left(self) -> list[str]:
        return list(self.steps)
