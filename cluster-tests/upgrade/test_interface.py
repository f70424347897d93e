"""This build keeps every item that interface-*.txt lists for an earlier version. New items are allowed."""
import re
from pathlib import Path

import pytest
from harness.processes import BIN, ROOT
from harness.wait import wait_until

from upgrade import described
from upgrade.interface_items import COMMANDS, TAKEN, answers, command_names, missing, poorer, shown

pytestmark = [pytest.mark.merge, pytest.mark.subjects("e2e", "upgrade")]
ACCEPTED, SHOWN = ("command", "flag", "setting"), ("metric", "exit", "field")


def listed(pattern):
    """Returns the items that begin with a match."""
    lines = {line for path in Path(__file__).parent.glob("interface-*.txt") for line in path.read_text("utf-8").splitlines()}
    items = sorted(filter(re.compile(pattern).match, lines))
    assert items
    return items


@pytest.mark.parametrize("kind", ACCEPTED)
def test_accepted(kind):
    assert missing(BIN, listed(kind + " "), set()) == []


def test_metrics_exit_codes_and_fields(new_cluster):
    cluster, wanted = new_cluster(), listed("|".join(SHOWN))
    found = set(shown(cluster))

    def gone():
        """The status leaves out the details of a node that answers late, so it is asked again."""
        found.update(answers(cluster, BIN, ["0 cluster status", "0 status"]))
        return missing(BIN, wanted, found)

    wait_until(lambda: not gone(), gone)


def test_described_items():
    """These are all other kinds of items: routes, their parameters, answers and documented metrics."""
    assert missing(BIN, listed(f"(?!{'|'.join(ACCEPTED + SHOWN)})"), described.lines(BIN, ROOT, command_names(BIN))) == []


def test_removal_is_noticed(new_cluster, folder):
    """A build that lacks a field, a flag and a setting fails on exactly those items."""
    cluster, build = new_cluster(), poorer(BIN, folder)
    cluster.start({})
    found = set(answers(cluster, build, [line for line in COMMANDS if line.startswith("0 topic ")]))
    assert sorted(missing(build, listed(r"(field \S+ \S+ topic|flag group|setting tidemq-storage) "), found)) == listed(TAKEN)
