"""An operator restricts a user, and that user's client meets each change, also while it waits."""
import pytest
from harness.wait import wait_until
from tenant_tools import write_client

pytestmark = [pytest.mark.short, pytest.mark.merge]
GRANT, REVOKE, CHECK = (("acl", verb, "shop") for verb in ("grant", "revoke", "check"))
SEND, RECEIVE = ("message", "send"), ("message", "receive", "orders", "--group", "billing", "--count", 1)


@pytest.fixture
def cluster(new_cluster):
    """Its client is the user `shop`, which has no rules and may therefore send anywhere."""
    cluster = new_cluster()
    cluster.start({})
    cluster.run("topic", "create", "orders")
    write_client(cluster, cluster.add_user("shop"))
    cluster.expect_soon(0, "sent", *SEND, "demo", "x")
    return cluster


def test_client_has_only_the_granted_rights(cluster):
    cluster.expect(0, "loses pub, sub and get", *GRANT, "--topic", "ord*", "--actions", "pub")
    cluster.expect_soon(6, "tidectl acl grant shop --topic 'demo' --actions pub", *SEND, "demo", "x")
    cluster.expect(0, "sent", *SEND, "orders", "first")
    cluster.expect(6, 'right sub on topic "orders"', *RECEIVE)
    cluster.expect(0, "updated", *GRANT, "--topic", "ord*", "--actions", "sub")
    cluster.expect_soon(6, 'right sub on group "billing"', *RECEIVE, "--wait", "1s")
    cluster.expect(0, "from 192.0.2.0/24", *GRANT, "--group", "billing", "--actions", "sub", "--from", "192.0.2.9/24")
    cluster.expect_soon(6, '"billing" from 127.0.0.1', *RECEIVE, "--wait", "1s")
    cluster.expect(0, "updated", *GRANT, "--group", "billing", "--actions", "sub", "--from", "127.0.0.0/8")
    cluster.expect_soon(0, "first", *RECEIVE, "--ack", "--wait", "30s")
    cluster.expect(0, r"shop +allow +topic +ord\* +pub,sub", "acl", "list")
    cluster.expect(0, r'allowed: by the rule "allow pub,sub on topic ord\*"', *CHECK, "--topic", "orders", "--action", "pub")
    cluster.expect(9, "denied", *CHECK, "--group", "billing", "--action", "sub", "--from", "10.0.0.1")
    cluster.expect(0, "user_access default/shop +allow sub on group billing from 127.0.0.0/8", "audit", "list")


def test_deny_rule_ends_a_waiting_receive(cluster, spawn):
    consumer = spawn("consumer", *cluster.command(*RECEIVE, "--wait", "60s"), env=cluster.environment())
    wait_until(lambda: cluster.metrics("compute-1")["tidemq_compute_polls_parked_count"], "no consumer waits")
    cluster.expect(0, "updated", *GRANT, "--topic", "orders", "--actions", "sub", "--deny")
    assert consumer.wait() == 6 and "because of a deny rule" in consumer.output()


def test_user_stays_restricted_without_its_last_rule(cluster):
    cluster.run(*GRANT, "--topic", "ord*", "--actions", "pub")
    cluster.expect_soon(6, "lacks the right pub", *SEND, "demo", "x")
    cluster.expect(0, "updated", *REVOKE, "--topic", "ord*")
    cluster.expect_soon(6, "lacks the right pub", *SEND, "orders", "x")
    cluster.expect(0, r"user_access default/shop +revoke .* on topic ord\*", "audit", "list")


def test_mistaken_commands_change_nothing(cluster):
    cluster.expect(0, "on topic ab; allow get on group b", *GRANT, "--topic", "ab", "--group", "b", "--actions", "get")
    cluster.expect(4, "no such rule", *REVOKE, "--topic", "a")
    cluster.expect(4, "no such rule for group c", *REVOKE, "--topic", "ab", "--group", "c")
    cluster.expect(2, "may end in one", *GRANT, "--topic", "a*b", "--actions", "pub")
    cluster.expect(2, "not a list of networks", *GRANT, "--topic", "a", "--actions", "pub", "--from", "")
    cluster.expect(0, "allowed", *CHECK, "--topic", "ab", "--action", "get")


def test_revoking_an_allow_rule_keeps_the_deny_rules(cluster):
    cluster.run(*GRANT, "--topic", "a", "--actions", "get")
    for flags in ("--deny", "--from", "10.8.0.0/16"), ("--deny", "--from", "10.9.0.0/16"), ():
        cluster.run(*GRANT, "--topic", "*", "--actions", "get", *flags)
    cluster.expect(0, "keeps the deny rules", *REVOKE, "--topic", "*")
    cluster.expect(9, "denied", *CHECK, "--topic", "b", "--action", "get")
    cluster.expect(4, "no such rule", *REVOKE, "--topic", "*", "--allow")
    cluster.expect(0, "updated", *REVOKE, "--topic", "*", "--deny", "--from", "10.8.0.0/16")
    cluster.expect(0, "allowed", *CHECK, "--topic", "a", "--action", "get", "--from", "10.8.0.1")
    cluster.expect(9, "deny rule", *CHECK, "--topic", "a", "--action", "get", "--from", "10.9.0.1")
    cluster.expect(0, "more rights", *REVOKE, "--topic", "*")


def test_client_without_keys_is_the_user_of_its_network(cluster):
    cluster.run(*GRANT, "--topic", "orders", "--actions", "pub")
    write_client(cluster, ("", ""))
    cluster.expect(6, "access key.*user update USER --from 127.0.0.1", *SEND, "demo", "x")
    cluster.expect(0, "created", "user", "create", "legacy", "--from", "127.0.0.0/8")
    cluster.expect_soon(0, "sent", *SEND, "demo", "x")
    cluster.expect(5, "belongs to user legacy", "user", "update", "shop", "--from", "127.0.0.0/8")
    cluster.expect(0, "updated", "user", "update", "shop", "--from", "127.0.0.1")
    cluster.expect_soon(6, 'user "shop" lacks', *SEND, "demo", "x")  # The longest match wins.
    cluster.expect(0, "legacy .* 127.0.0.0/8", "user", "list")
    write_client(cluster, ("legacy", "a-wrong-secret"))
    cluster.expect(6, "signature is wrong", *SEND, "demo", "x")
