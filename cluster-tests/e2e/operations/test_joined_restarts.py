"""Nodes that joined with tokens hand the lead over when they stop, renew their certificates, and return after these have expired."""
import re
import shutil

import pytest
from harness import processes
from harness.joined import Joined
from harness.wait import wait_until
from joining import NO_LINGER, add_two_voters, assert_refused, start_first_voter
from node_tools import repeating

pytestmark = [pytest.mark.merge, pytest.mark.setup("check")]
ROLES = {"m": "meta", "s": "storage", "c": "compute"}


def restart(joined, name, *flags):
    joined.stop(name)
    joined.start(name, ROLES[name[0]], *flags)


def shorten_certificates(joined, folder, life):
    """Restarts each node, because it asks for a certificate at its start and then only once a minute. Returns a new operator's host."""
    for name in list(joined.processes):
        restart(joined, name, *{"m": ("--certificate-life", life), "s": (), "c": NO_LINGER}[name[0]])
        joined.await_serving("meta", 3)
    away = Joined(folder / "away", joined.port_base)
    away.run("login", joined.at(1, 1), "--token", joined.token("operator"))
    return away


def await_renewals(joined, count):
    wait_until(lambda: all(joined.log(name).count("certificate.renewed") >= count for name in joined.processes), "a renewal is missing")


@pytest.fixture(autouse=True)
def three_voters(joined):
    start_first_voter(joined)
    add_two_voters(joined)


def test_a_leader_that_is_stopped_hands_over(joined):
    def hands_over():  # On a busy machine, the node may lose the lead before it is stopped.
        if not joined.succeeds("meta", "transfer", "meta-1"):
            return False
        before = joined.log("m1").count("raft.handing_over")
        restart(joined, "m1")
        return joined.log("m1").count("raft.handing_over") > before
    wait_until(hands_over, "the leader stops without a handover")
    wait_until(lambda: joined.succeeds("meta", "transfer", "meta-1"), "the node cannot lead again")


@pytest.mark.timed
def test_certificates_are_renewed_under_sends(joined, folder, is_full):
    """A node renews in the last third of a certificate's life. On a busy machine, three seconds can be too short for that."""
    for number in (1, 2, 3):
        joined.join("storage", number)
    joined.join("compute", 1, *NO_LINGER)
    joined.await_serving("storage", 3)
    joined.await_serving("compute", 1)
    joined.run("topic", "create", "orders")
    joined.run("user", "create", "app", "--save")
    away, send = shorten_certificates(joined, folder, "9s" if is_full else "24s"), ("message", "send", "orders", "hello")
    with repeating(lambda _: away.run("topic", "list"), pause=0.7):  # Each call connects anew. The operator renews too.
        wait_until(lambda: joined.succeeds(*send), "the client cannot send")
        with repeating(lambda _: joined.run(*send), pause=0.7):
            await_renewals(joined, 3)
    for name in reversed(list(joined.processes)):
        assert not re.findall(r"certificate\.(?:refused|not_renewed|expired).*|tls.refused.*expired", joined.log(name))
        assert joined.stop(name) == 0


def test_a_cluster_returns_after_all_certificates_have_expired(joined, folder):
    first_token, hosts = joined.token("storage"), joined.folder
    joined.start("s1", "storage", "--join", joined.at(1, 1), "--token", first_token, *joined.addresses("storage", 1),
                 "--volume-bytes", "32MiB")
    joined.await_serving("storage", 1)
    away, identity = shorten_certificates(joined, folder, "9s"), (hosts / "s1/node.id").read_bytes()[13:61]
    await_renewals(joined, 1)
    assert [joined.stop(name) for name in ("s1", "m1", "m2", "m3")] == [0, 0, 0, 0]
    certificates = [*hosts.glob("*/tls/node.pem"), *away.folder.glob("operators/*/node.pem")]
    wait_until(lambda: all("will expire" in processes.attempt("openssl", "x509", "-checkend", 0, "-in", path).stdout
                           for path in certificates), "a certificate does not expire")
    for name in ("m1", "m2", "m3"):
        joined.start(name, "meta")
    joined.await_serving("meta", 3)  # The voters issue their own certificates.

    refused = away.attempt("topic", "list", "--timeout", "300ms")
    assert refused.returncode != 0 and "your certificate expired" in refused.stderr
    rescue = ("token", "create", "--role", "operator", "--meta", joined.at(1, 1), "--tls", "m1/operator", "--timeout", "10s")
    token = wait_until(lambda: joined.report(*rescue).get("token"), "the voter's own operator is refused")
    away.run("login", joined.at(1, 1), "--token", token, "--if-needed")
    away.run("topic", "list")

    assert_refused(joined, "its certificate expired", "s1", "storage")
    joined.run("token", "revoke", first_token)
    assert_refused(joined, "was revoked", "s1", "storage", "--token", first_token)
    token = joined.token("storage", "--uses", 2)
    shutil.copytree(hosts / "s1", hosts / "thief")
    processes.run("openssl", "genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", hosts / "thief/tls/node.key")
    assert_refused(joined, "This key is the only proof", "thief", "storage", "--token", token)
    joined.start("s1", "storage", "--token", token)
    joined.await_serving("storage", 1)
    assert (hosts / "s1/node.id").read_bytes()[13:61] == identity
