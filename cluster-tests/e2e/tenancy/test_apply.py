"""`tidectl apply` and `tidectl export`, with the example file of the manual."""
import re

import pytest
from harness.processes import ROOT
from tenant_tools import applying

pytestmark = [pytest.mark.short, pytest.mark.merge]
EXAMPLE = re.search(r"(?s)```yaml\n(.*?)```", (ROOT / "docs/operating/apply.md").read_text())[1]


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({})
    for user in "shop", "billing":
        cluster.run("user", "create", user)
    return cluster


def use_every_setting(cluster):
    cluster.run(*applying(cluster, EXAMPLE))
    for kind in "normal", "fifo", "delay", "transaction", "priority", "lite", "mixed":
        cluster.run("topic", "create", f"t-{kind}", "--type", kind, "--queues", 3)
    for name in "no", "1e3", "007", "null", "ns%a|b":  # YAML would read most of these as another type.
        cluster.run("topic", "create", name, "--permission", "read", "--max-send-tps", 70)
        cluster.run("group", "create", name)
    for line in ("topic update t-lite --lite-ttl 1500ms --permission write", "topic update t-fifo --queues 5",
                 "group create all --order fifo --max-attempts 16 --retry fixed:1500ms --max-renew 15m --lite exclusive",
                 "group update all --max-receive-tps 9", "group create slow --retry exponential --max-renew 12h",
                 "acl grant billing --topic * --group * --actions get --from 10.0.0.0/8,fc00::/7",
                 "acl grant billing --topic * --actions sub --from fc00::/7,10.0.0.0/8"):
        cluster.run(*line.split())


def test_example_of_the_manual(cluster):
    apply, empty = applying(cluster, EXAMPLE), cluster.run("export")
    cluster.expect(0, r"^\+ topic orders \(type: fifo, queues: 16\)", *apply, "--dry-run")
    assert cluster.run("export") == empty
    cluster.expect(0, "^9 created, 0 updated, 0 deleted, 0 unchanged", *apply)
    cluster.expect(0, "^0 created, 0 updated, 0 deleted, 9 unchanged", *apply)
    cluster.expect(0, "unchanged", "topic", "create", "orders", "--type", "fifo", "--queues", 16)
    cluster.expect(0, "unchanged", "group", "create", "billing", "--order", "fifo", "--max-attempts", 5, "--retry", "fixed:10s")
    cluster.expect(9, "denied", "acl", "check", "shop", "--topic", "orders-audit", "--action", "pub")
    cluster.expect(0, r"replace all rules with: allow pub on topic orders\*", "audit", "list")


def test_export_has_every_setting_and_no_secret(cluster):
    use_every_setting(cluster)
    exported, audit = cluster.run("export"), cluster.run("audit", "list")
    for text in exported, cluster.run("export", "-o", "json"):
        cluster.expect(0, "^0 created, 0 updated, 0 deleted", *applying(cluster, text), "--prune")
        assert cluster.keys[1] not in text
    as_windows_saves_it = exported.replace("\n", "\r\n").encode("utf-16")
    assert cluster.query("apply", "-f", "-", "--prune", input=as_windows_saves_it)["changes"] == []
    assert cluster.run("audit", "list") == audit, "a command was sent"
    cluster.run("instance", "create", "copy", "--replicas", 1)
    without_rules = exported[:exported.index("\nrules:")]
    cluster.run(*applying(cluster, without_rules), "--instance", "copy")
    assert cluster.run("export", "--instance", "copy") == f"{without_rules}\nrules: []\n"


def test_failed_commands_change_nothing(cluster, spawn):
    cluster.run(*applying(cluster, EXAMPLE))
    before, new = cluster.run("export"), "topics:\n- name: fresh\n"
    for status, pattern, text, *flags in (
            (2, "line 3: .*did you mean queues", new + "  queus: 4\n"),
            (5, "line 5: topic orders has 16 queues", new + "- name: orders\n  type: fifo\n  queues: 4\n"),
            (5, "line 3: topic orders has the type fifo", new + "- name: orders\n"),
            (2, 'line 3: name cannot be "a.b"', new + "- name: a.b\n"),
            (4, "line 4: the instance has no user nobody", new + "rules:\n- {user: nobody, topic: a, actions: pub}\n"),
            (2, "add --yes", new, "--prune"),
            (2, "line 1: topics has no entries", "topics:\n", "--prune", "--yes")):
        cluster.expect(status, pattern, *applying(cluster, text), *flags)
    cluster.expect(2, "larger than 16 MiB", "apply", "-f", "/dev/zero")
    with open("/dev/full", "w") as full_disk:
        assert spawn("export", *cluster.command("export"), env=cluster.environment(), stdout=full_disk).wait() == 1
    assert cluster.run("export") == before


def test_omitted_settings_return_to_their_defaults(cluster):
    use_every_setting(cluster)
    text = "topics:\n- {name: no}\n- {name: t-lite, type: LITE}\ngroups:\n- name: all\n"
    cluster.expect(0, "^0 created, 3 updated", *applying(cluster, text))
    cluster.expect(0, "unchanged", "topic", "create", "no", "--queues", 8)
    cluster.expect(0, "unchanged", "topic", "create", "t-lite", "--type", "lite", "--queues", 3)
    cluster.expect(0, "unchanged", "group", "create", "all")


def test_only_prune_deletes_and_only_in_the_sections_of_the_file(cluster):
    cluster.run(*applying(cluster, EXAMPLE))
    text = 'rules:\n- {user: shop, topic: "orders*", actions: GET}\n'
    cluster.expect(0, r"^~ rule of shop: allow get on topic orders\* \(actions: pub -> get\)", *applying(cluster, text))
    assert [rule["effect"] for rule in cluster.query("acl", "list", "shop")] == ["allow", "deny"]
    text = "groups:\n- name: billing\nrules:\n- {user: shop, topic: a, actions: all}\n"
    cluster.expect(0, "^- group mailer", *applying(cluster, text), "--prune", "--yes")
    left = cluster.query("export")
    assert [len(left[section]) for section in ("topics", "groups", "rules")] == [4, 1, 1]
