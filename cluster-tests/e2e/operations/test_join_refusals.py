"""`cluster init` and a joining node refuse bad input with its reason."""
import base64
import os

import pytest
from harness.joined import Joined
from harness.wait import wait_until
from joining import add_two_voters, assert_enrols, assert_refused, enrol, start_first_voter
from node_tools import faketime

pytestmark = [pytest.mark.merge, pytest.mark.setup("check")]


def with_another_secret(token):
    """Returns a token of the same cluster with a correct CRC-32C, which the cluster has not issued."""
    raw, crc = base64.urlsafe_b64decode(token.removeprefix("tide1."))[:49] + os.urandom(16), 0xFFFFFFFF
    for byte in raw:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return "tide1." + base64.urlsafe_b64encode(raw + (crc ^ 0xFFFFFFFF).to_bytes(4, "little")).decode()


def test_init_refuses_a_wildcard_and_an_unknown_region(joined):
    joined.expect(2, "--advertise", "cluster", "init", "--data", "m1", "--advertise", "0.0.0.0")
    joined.expect(2, "cn-hangzhou", "cluster", "init", "--data", "m1", "--advertise", joined.at(1, 1), "--region", "mars")


def test_a_bad_token_is_refused(joined):
    start_first_voter(joined)
    used, good, revoked = joined.token("storage"), joined.token("storage"), joined.query("token", "create", "--role", "storage")
    assert_enrols(joined, "storage-1", "s1", "storage", "--token", used)
    joined.run("token", "revoke", revoked["id"], "--dry-run")
    assert revoked["id"] in joined.run("token", "list")
    joined.run("token", "revoke", revoked["id"])
    assert revoked["id"] not in joined.run("token", "list")
    for reason, token in (("used up", used), ("has expired", joined.token("storage", "--ttl", "1ms")), ("was revoked", revoked["token"]),
                          ("does not know this token", with_another_secret(good)), ("truncated or mistyped", good[:-4])):
        assert_refused(joined, reason, "x", "storage", "--token", token)


def test_a_refused_join_does_not_use_its_token(joined):
    start_first_voter(joined)
    joined.join("storage", 1)
    joined.await_serving("storage", 1)
    token = joined.token("storage")
    node = ("x", "storage", "--token", token)
    assert_refused(joined, "for the role storage", "y", "compute", "--token", token)
    assert_refused(joined, "belongs to the role storage", "s1", "compute")
    assert_refused(joined, "is taken", *node, "--name", "storage-1")
    assert_refused(joined, "cannot connect to", *node, "--advertise", "0.0.0.0")
    assert_refused(joined, "too far apart", *node, **faketime(), FAKETIME="-3d")
    assert_refused(joined, "too far apart", *node, **faketime(), FAKETIME="+11d")
    assert_refused(joined, "--join-wait has expired", *node, "--join", joined.at(1, 8), "--join-wait", "300ms")
    assert_refused(joined, "port of a metadata node", *node, "--join", joined.at(1, 3), "--join-wait", "1500ms")
    assert "clocks_apart" in assert_enrols(joined, "storage-2", *node, **faketime(), FAKETIME="-3h")


def test_a_redirect_does_not_hide_why_a_join_waits(joined):
    """Attempts alternate between a follower and the leader. The log names the reason of the eighth, which goes to the follower."""
    start_first_voter(joined)
    joined.join("storage", 1)
    joined.await_serving("storage", 1)
    add_two_voters(joined)
    joined.processes["s1"].kill()
    node = ("x", "storage", "--token", joined.token("storage"), "--name", "storage-1")
    wait_until(lambda: "silent node" in enrol(joined, *node, "--join-wait", "300ms").stderr, "the node is not seen as silent")
    follower = joined.at(3 if joined.query("cluster", "status")["leader"] == "meta-2" else 2, 1)
    done = enrol(joined, *node, "--join", follower, "--join-wait", "3s")
    assert done.returncode == 1 and "silent node" in done.stderr and "no leader" not in done.stderr, done.stderr


def test_another_cluster_is_refused(joined, folder, cleanup):
    """The other cluster advertises a name, although it listens on loopback."""
    start_first_voter(joined)
    assert_enrols(joined, "storage-1", "s1", "storage", "--token", joined.token("storage"))
    other, address = Joined(folder / "other", joined.port_base), joined.at(10, 1)
    cleanup.callback(other.close)
    other.run("cluster", "init", "--data", "m1", "--advertise", address.replace("127.0.0.1", "elsewhere.invalid"), "--listen", address,
              "--http", joined.at(10, 2))
    other.start("m1", "meta")
    token = other.token("storage", "--meta", address)
    assert_refused(joined, "secret was not sent", "x", "storage", "--token", token)
    assert_refused(joined, "belongs to cluster", "s1", "storage", "--token", token)
    assert_refused(joined, "Set --advertise", "z", "storage", "--token", token, "--join", address)
