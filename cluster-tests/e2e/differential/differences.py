"""Compares two sets of observations with the list of allowed differences, and shows that list on the compatibility page."""
import re
import tomllib
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).resolve().parent
PAGE = HERE.parents[2] / "docs/compatibility.md"
BEGIN = "<!-- Generated from cluster-tests/e2e/differential/differences.toml by `run page` in that folder. -->\n"
END = "<!-- End of the generated list. -->\n"
ABSENT = "(absent)"

Observations = dict[str, str]


def matches(pattern: str, text: str) -> bool:
    """A star stands for any text, and {a,b} for one of the alternatives."""
    def translate(part: str) -> str:
        if part.startswith("{") and part.endswith("}") and "," in part:
            return "(?:" + "|".join(map(translate, part[1:-1].split(","))) + ")"
        return ".*".join(map(re.escape, part.split("*")))

    return re.fullmatch("".join(map(translate, re.split(r"(\{[^{}]*\})", pattern))), text) is not None


@dataclass(frozen=True)
class Allowed:
    key: str
    apache: str
    tidemq: str
    subject: str
    reason: str

    def covers(self, key: str, apache: str, tidemq: str) -> bool:
        return matches(self.key, key) and matches(self.apache, apache) and matches(self.tidemq, tidemq)

    def is_about(self, run: str) -> bool:
        return matches(self.key.split("/")[0], run)


def read_allowed() -> list[Allowed]:
    return [Allowed(**case, subject=entry["subject"], reason=" ".join(entry["reason"].split()))
            for path in sorted(HERE.glob("differences*.toml"), reverse=True)
            for entry in tomllib.loads(path.read_text()).get("difference", []) for case in entry["cases"]]


def parse(text: str) -> Observations:
    """Ignores lines without a tab, because some libraries print to standard output."""
    observations: Observations = {}
    for key, value in (line.split("\t", 1) for line in text.split("\n") if "\t" in line):
        assert key not in observations, f"the key {key} was observed twice"
        observations[key] = value
    return observations


def unparse(observations: Observations) -> str:
    return "".join(f"{key}\t{value}\n" for key, value in sorted(observations.items()))


def compare(run: str, apache: Observations, other: Observations, allowed: list[Allowed]) -> tuple[list[str], set[Allowed]]:
    """Returns the differences that are not allowed, and the entries of the list that were needed."""
    unlisted, used = [], set()
    for key in sorted(apache.keys() | other.keys()):
        values = apache.get(key, ABSENT), other.get(key, ABSENT)
        if values[0] != values[1]:
            covering = {entry for entry in allowed if entry.covers(f"{run}/{key}", *values)}
            used |= covering
            if not covering:
                unlisted.append(f"{run}/{key}: {values[0]}  <>  {values[1]}")
    return unlisted, used


def fresh_page(allowed: list[Allowed]) -> str:
    before, rest = PAGE.read_text().split(BEGIN)
    rows = dict.fromkeys(f"| {entry.subject} | {entry.reason} |\n" for entry in allowed)
    return f"{before}{BEGIN}\n| Subject | Difference and reason |\n|---|---|\n{''.join(rows)}\n{END}{rest.split(END)[1]}"
