"""A node is killed, one of its files is damaged, and the node is started again. damage_cases.py says what may happen then:

- The node serves. It has repaired itself, or it did not need the file.
- The node exits. Its message must name the file and a remedy. The test applies that remedy, and then the node must serve.

Afterwards the cluster must take new messages, and must deliver all that it has acknowledged. Messages may be missing only in a cluster
with one copy, and only if `cluster health` reports the loss.
"""
import os
import re
import shutil
import time
from dataclasses import dataclass
from pathlib import Path

import pytest
from damage_cases import TABLES
from damage_site import PAGE, Node, Site
from fault_steps import await_lost, retry
from harness.wait import wait_until

pytestmark = pytest.mark.setup("system")


@dataclass
class Case:
    site: Site
    node: Node
    file: str
    kind: str
    good: Path  # an undamaged copy of `saved`
    older: Path
    path: Path = Path()

    @property
    def saved(self):
        """A voter's files only make sense together."""
        is_voters_data = self.node.role == "meta" and self.path.is_relative_to(self.node.data)
        return self.node.data if is_voters_data or self.kind == "gutted" else self.path

    @property
    def touches_messages(self):
        return self.node.role == "storage" and (self.file == "." or self.file.startswith("journal")) and self.kind != "unreadable"


def remove(path):
    if path.is_dir():
        shutil.rmtree(path)
    else:
        path.unlink(missing_ok=True)


def copy(source, target):
    remove(target)
    if source.is_dir():  # A running node renames its *.new files at any moment.
        shutil.copytree(source, target, ignore=shutil.ignore_patterns("*.new"))
    elif source.exists():
        shutil.copy2(source, target)


def used_bytes(content):
    """A volume ends in zeros, and damage there would hit nothing."""
    return len(content.rstrip(b"\0")) if content.startswith(b"TMQV") else len(content)


def flip(path, thirds):
    content = bytearray(path.read_bytes())
    used = used_bytes(content)
    for third in thirds:
        at = int(used * third / 3)
        if content.startswith(b"-----BEGIN"):  # The file stays base64, which is the harder case.
            at -= content[at] == ord("\n")
            content[at] = ord("B" if content[at] == ord("A") else "A")
        else:
            content[at] ^= 0xFF
    path.write_bytes(content)


def foreign_file(case):
    """Returns the same file of another node, of the same role if there is one."""
    others = sorted((node for node in case.site.nodes.values() if node is not case.node), key=lambda node: node.role != case.node.role)
    return next(node.path(case.file) for node in others if node.path(case.file).exists())


def gut(case):
    """The node's data is gone, and its keys and settings are left."""
    for path in case.node.data.iterdir():
        if path.name not in ("tls", "node.conf"):
            remove(path)


DAMAGE = {
    "deleted": lambda case: remove(case.path),
    "emptied": lambda case: os.truncate(case.path, 0),
    "truncated": lambda case: os.truncate(case.path, used_bytes(case.path.read_bytes()) // 2),
    "flipped": lambda case: flip(case.path, [1] if case.path.stat().st_size < PAGE else [0.5, 1, 1.5, 2, 2.5]),
    "forged": lambda case: flip(case.path, [2.75]),  # near the end: a certificate's signature, or the key in seal.key
    "unreadable": lambda case: case.path.chmod(0),
    "foreign": lambda case: copy(foreign_file(case), case.path),
    "older": lambda case: copy(case.older, case.path),
    "gutted": gut,
}


def put_back(case):
    copy(case.good, case.saved)
    case.node.serve()


def give_access(case):
    case.path.chmod(0o700 if case.path.is_dir() else 0o600)
    case.node.serve()


def delete(case):
    remove(case.path)
    case.node.serve()


def use_token(case):
    case.node.serve("--token", case.site.token(case.node.role))
    assert re.search(f'(?m)^name = "?{case.node.name}"?$', (case.node.data / "node.conf").read_text())


def renew_pair(case):
    for name in ("public.pem", "public.key"):
        remove(case.node.tls / name)
    case.node.serve(*(["--token", case.site.token("compute")] if case.node.role == "compute" else []))


def rewrite(case):
    meta = "" if case.node.role == "meta" else f"meta = {case.node.flag('--join')}\n"
    case.path.write_text(f"name = {case.node.name}\nadvertise = {case.node.flag('--advertise')}\n{meta}certificate-renewal = true\n")
    case.node.serve()


def rejoin(case):
    """The new node takes the old one's name, which is free once that one is removed."""
    retry(case.site.cluster, case.node.role, "remove", case.node.name, "--yes")
    remove(case.node.data)
    case.node.serve("--token", case.site.token(case.node.role), "--name", case.node.name)


def renew_by_dev(case):
    remove(case.path)
    for node in case.site.nodes.values():
        node.process.kill()
    case.site.start_dev()


# Each remedy does what its message says, and leaves the node serving.
REMEDIES = {
    "access": (r"chown, chmod|Put a copy of it there", give_access),
    "copy": (r"[Pp]ut (a copy|a good copy|its file|the old directory|the right file|this node's own files)", put_back),
    "directory": (r"put the newest copy of the whole directory back|Put the old disk back", put_back),
    "delete": (r"delete node\.id", delete),
    "move": (r"move (this one out of the directory|it away)", delete),
    "token": (r"Start the node with a new --token", use_token),
    "pair": (r"delete public\.pem and public\.key", renew_pair),
    "rewrite": (r"write the file again", rewrite),
    "rejoin": (r"`tidectl compute remove.*join again", rejoin),
    "replace": (r"`tidectl (storage|meta) remove.* empty directory", rejoin),
    "dev": (r"delete the file and run `dev down` and `dev up`", renew_by_dev),
}


def prepare(case):
    """Kills the node after the cluster has acknowledged messages that an older copy lacks."""
    site, node = case.site, case.node
    if volume_count := {"journal/FIRST": 2, "journal/MIDDLE": 3}.get(case.file):
        wait_until(lambda: site.send("large", 30, 120_000) or len(node.volumes(True)) >= volume_count, "the journal does not grow")
    if case.file == "scrub":
        retry(site.cluster, "storage", "scrub", "--all")
    if case.file.startswith("operator/"):
        wait_until((node.data / "operator/node.pem").exists, "the operator has no certificate")
    case.path = node.path(case.file)
    if case.kind == "older":
        copy(case.path, case.older)
        node.process.kill()
        node.serve()
    site.send("small", 8, 200)
    if case.touches_messages:
        time.sleep(1)  # The node reports the length of its journal ten times a second, which no command shows.
    node.process.kill()
    if case.touches_messages:
        await_lost(site.cluster, node.name)
    if case.kind != "older":
        case.path = node.path(case.file)
    copy(case.saved, case.good)


def apply_remedy(case, said, outcomes):
    assert str(case.node.tls if case.file.startswith("tls/") else case.node.data) in said
    assert case.path.is_dir() or case.file == "tls" or case.kind == "gutted" or case.path.name.removesuffix("-wal") in said
    assert not re.search("expired|later version|newer version", said), "the refusal misleads"
    remedies = [REMEDIES[outcome][1] for outcome in outcomes if outcome in REMEDIES and re.search(REMEDIES[outcome][0], said)]
    assert remedies, f"expected {' or '.join(outcomes)}: {said}"
    remedies[0](case)


def assert_repaired(case, is_full):
    """The node does its own work again, and does not just hide behind the others."""
    cluster, node = case.site.cluster, case.node
    if case.file.startswith("operator/"):
        retry(cluster, "topic", "list", "--meta", node.flag("--advertise"), "--tls", node.data / "operator")
    if node.role == "meta":
        retry(cluster, "meta", "transfer", node.name)
        retry(cluster, "user", "create", "another")  # Only a leader that has seal.key can do this.
    if case.touches_messages and case.site.copies > 1 and is_full:  # A repair begins only after 10 s.
        wait_until(lambda: len(re.findall(r"(?m)^tidemq_storage_(corrupt|short)_segments\S* 0$", node.page("metrics"))) == 2,
                   "the node does not fetch what it lacks")
        retry(cluster, "storage", "scrub", node.name)


@pytest.fixture
def site(request, shape, spawn, new_cluster):
    is_joined = shape.startswith("joined")
    site = Site(request.getfixturevalue("joined") if is_joined else new_cluster(), spawn, copies=1 if shape.endswith("alone") else 3)
    (site.start_joined if is_joined else site.start_dev)()
    for topic in site.sent:
        retry(site.cluster, "topic", "create", topic)
    site.send("small", 8, 200)
    return site


def cases():
    for shape, table in TABLES.items():
        for name, file, kinds, outcomes in table:
            for kind in kinds.split():
                yield pytest.param(shape, name, file, kind.rstrip("*"), outcomes.split(), marks=[] if "*" in kind else [pytest.mark.slow],
                                   id=f"{shape}/{name}/{'directory' if file == '.' else file}/{kind.rstrip('*')}")


@pytest.mark.parametrize(("shape", "name", "file", "kind", "outcomes"), list(cases()))
def test_restart(site, folder, is_full, name, file, kind, outcomes):
    node, owner = site.nodes[name], site.nodes["compute-1"]
    case = Case(site, node, file, kind, folder / "data.good", folder / "data.older")
    prepare(case)
    DAMAGE[kind](case)
    if case.touches_messages:
        owner.process.kill()  # A running owner would still know where the log ends.
    node.start()
    if said := node.refusal():
        print(said)
        apply_remedy(case, said, outcomes)
    else:
        assert "serves" in outcomes or "loss" in outcomes, "the node starts with the damage"
    if case.touches_messages:
        owner.start()  # It is not ready while a shard waits for an operator.
    assert all(map(site.has_all, site.sent)) or "loss" in outcomes, "messages are lost"
    if "loss" in outcomes:
        site.accept_losses()
    assert_repaired(case, is_full)
    site.send("small", 1, 200)
    assert node.process.is_running(), node.process.output()[-600:]
