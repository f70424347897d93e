"""Does what docs/OPERATIONS.md tells an operator to type, word for word. A line `b,c# COMMAND` is typed on b, then on c."""

import re
import time
from pathlib import Path

from lab import Failure, Host


class Page:
    def __init__(self, path: Path, hosts: dict[str, Host]) -> None:
        self.hosts, self.token = hosts, ""
        self.steps: dict[str, list[list[tuple[str, str]]]] = {}  # by heading: its blocks of lines
        for section in re.split(r"^#+ ", path.read_text(), flags=re.MULTILINE)[1:]:
            blocks = [re.findall(r"^([a-e](?:,[a-e])*)# (.*)$", block, re.MULTILINE) for block in section.split("```")[1::2]]
            self.steps[section.split("\n")[0]] = [block for block in blocks if block]

    def follow(self, heading: str) -> str:
        """The next block of this section that was not followed yet; answers what its last line printed."""
        if not self.steps.get(heading):
            raise Failure(f'the page has no further commands under "{heading}"')
        said = ""
        for names, line in self.steps[heading].pop(0):
            for name in names.split(","):
                began = time.monotonic()
                said = self.hosts[name].sh(line.replace("TOKEN", self.token))
                print(f"# {time.monotonic() - began:5.1f} s  {name}# {line}", flush=True)
                if line.startswith("tidectl token create"):
                    self.token = max(said.split(), key=len)  # as a person would find it
        return said

    def left(self) -> list[str]:
        return [heading for heading, blocks in self.steps.items() if blocks]
