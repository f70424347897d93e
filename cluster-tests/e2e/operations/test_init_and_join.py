"""A cluster is created as on real hosts: with `cluster init`, with tokens, and with nodes and operators that join."""
import json
import re

import pytest
from harness import processes
from harness.joined import Joined
from harness.wait import wait_until
from joining import NO_LINGER, add_two_voters, assert_enrols, assert_refused, enrol, start_first_voter
from node_tools import assert_in_no_file

pytestmark = [pytest.mark.merge, pytest.mark.setup("check")]


def test_only_an_interrupted_init_is_repeated(joined):
    init = ("cluster", "init", "--data", "m1", *joined.addresses("meta", 1))
    joined.run(*init, "--dry-run")
    assert not (joined.folder / "m1").exists()
    joined.run(*init)
    (joined.folder / "m1/node.conf").unlink()
    assert_refused(joined, "has not finished", "m1", "meta")
    start_first_voter(joined)
    joined.expect(5, "in use", *init)


def test_a_new_cluster_hides_its_keys_and_says_what_it_lacks(joined):
    start_first_voter(joined, "--name", "shop", "--zone", "z1", "--region", "cn-beijing")
    assert_in_no_file("PRIVATE KEY", joined.folder / "m1", "--exclude=node.key", "--exclude=public.key")
    assert_in_no_file(joined.token("storage")[-24:], joined.folder / "m1")
    assert "cn-beijing" in joined.expect(0, "0 of 3 storage", "instance", "endpoints", "default")
    joined.expect(4, "user create app --save.*--instance NAME", "message", "send", "orders", "hello")


def test_a_cluster_that_lost_its_seal_key_asks_for_its_ca_instead_of_making_tokens(joined):
    start_first_voter(joined)
    joined.expect(0, "run: tidectl token create --role compute", "cluster", "status")
    joined.stop("m1")
    (joined.folder / "m1/seal.key").unlink()
    assert joined.start("m1", "meta").wait(60) == 1
    joined.start("m1", "meta", "--seal-key-lost", re.search("--seal-key-lost ([0-9a-f]{16})", joined.log("m1"))[1])
    wait_until(lambda: "run: tidectl cluster adopt-ca" in joined.attempt("cluster", "status").stderr, lambda: joined.log("m1"))
    joined.expect(1, "adopt-ca", "token", "create", "--role", "compute")


def test_a_client_can_send_when_three_storage_nodes_have_joined(joined):
    start_first_voter(joined)
    joined.join("storage", 1)
    joined.join("compute", 1, "--public-names", "mq.example.com")
    joined.await_serving("storage", 1)
    joined.await_serving("compute", 1)
    processes.run("openssl", "verify", "-CAfile", "ca.pem", "-verify_hostname", "mq.example.com", "public.pem",
                  cwd=joined.folder / "c1/tls")
    joined.run("topic", "create", "orders")
    secret, endpoints = joined.query("user", "create", "app")["secretKey"], joined.query("instance", "endpoints", "default")
    assert joined.at(1, 5) in json.dumps(endpoints)
    (joined.folder / "client-ca.pem").write_text(endpoints["ca"])
    client = {"endpoint": joined.at(1, 5), "accessKey": "app", "secretKey": secret, "ca": "client-ca.pem"}
    (joined.folder / "client.json").write_text(json.dumps(client))
    send = ("message", "send", "orders", "hello", "--client", "client.json", "--timeout", "3s")  # It retries until its timeout.
    for number, reason in (2, "has 1 storage node:"), (3, "has 2 storage nodes"):
        wait_until(lambda reason=reason: (done := joined.attempt(*send)).returncode == 1 and reason in done.stderr, "no reason is given")
        joined.join("storage", number)
    wait_until(lambda: joined.succeeds(*send), "the client cannot send")


def test_an_interrupted_join_continues_with_the_last_use_of_its_token(joined):
    start_first_voter(joined)
    (joined.folder / "token.txt").write_text(joined.token("storage", "--uses", 3) + "\n")
    for number in (1, 2, 3):
        flags = ("--token-file", "token.txt", *joined.addresses("storage", number))
        assert_enrols(joined, f"storage-{number}", f"s{number}", "storage", *flags)
    for path in ("s3/tls/node.pem", "s3/node.conf"):
        (joined.folder / path).unlink()
    assert_enrols(joined, "storage-3", "s3", "storage", *flags)
    joined.start("s3", "storage", "--volume-bytes", "32MiB")  # A second start needs neither the token nor an address.
    joined.await_serving("storage", 1)


def test_nodes_can_use_the_voters_that_joined_later(joined):
    start_first_voter(joined)
    joined.join("storage", 1)
    joined.await_serving("storage", 1)
    add_two_voters(joined)
    assert_enrols(joined, "compute-1", "c1", "compute", "--join", joined.at(3, 1), "--token", joined.token("compute"))
    settings = joined.folder / "s1/node.conf"
    wait_until(lambda: any(line.startswith("meta") and joined.at(3, 1) in line for line in settings.read_text().splitlines()),
               settings.read_text)


def test_a_compute_node_whose_name_was_taken_is_revoked(joined):
    start_first_voter(joined)
    joined.join("compute", 1, "--name", "pod", *NO_LINGER)
    joined.await_serving("compute", 1)
    joined.processes["c1"].kill()
    flags = ("--token", joined.token("compute"), "--name", "pod", *joined.addresses("compute", 1))
    wait_until(lambda: enrol(joined, "c2", "compute", *flags).returncode == 0, "the name does not become free")
    assert joined.start("c1", "compute").wait(60) == 3 and "taken its name" in joined.log("c1")


def test_a_cluster_on_ipv6_takes_a_message(joined):
    joined.at = lambda number, port: Joined.at(joined, number, port).replace("127.0.0.1", "[::1]")
    start_first_voter(joined)
    for role, count in (("meta", 2), ("storage", 1), ("compute", 1)):
        joined.join(role, count)
        joined.await_serving(role, count)
    joined.run("instance", "create", "one", "--replicas", 1)
    joined.run("topic", "create", "t", "--instance", "one")
    joined.run("user", "create", "app", "--instance", "one", "--save")
    wait_until(lambda: joined.succeeds("message", "send", "t", "hello"), "the client cannot send")


def test_a_node_that_advertises_a_name_listens_on_ipv4_and_ipv6(joined):
    port = joined.port_base + 1
    joined.run("cluster", "init", "--data", "m1", "--advertise", f"elsewhere.invalid:{port}", "--http", joined.at(1, 2))
    joined.start("m1", "meta")
    for host in ("[::1]", "127.0.0.1"):
        joined.run("cluster", "status", "--meta", f"{host}:{port}")


def test_a_local_cluster_makes_tokens_after_it_has_adopted_its_ca(new_cluster, joined):
    cluster = new_cluster()
    cluster.start({})
    cluster.expect(1, "adopt-ca", "token", "create", "--role", "storage")
    cluster.expect(2, "not the key", "cluster", "adopt-ca", "--ca-key", cluster.folder / "storage-1/tls/node.key")
    cluster.run("cluster", "adopt-ca", "--ca-key", cluster.folder / "ca.key")
    words = cluster.expect(0, "^tide1", "token", "create", "--role", "storage").split()
    token = next(word for word in words if word.startswith("tide1"))
    assert_enrols(joined, "storage-2", "s2", "storage", "--join", words[words.index("--join") + 1], "--token", token)


def test_an_operator_logs_in_once(joined, folder):
    start_first_voter(joined)
    joined.run("topic", "create", "orders")
    away, token = Joined(folder / "away", joined.port_base), joined.token("operator")
    away.expect(6, "for the role", "login", joined.at(1, 1), "--token", joined.token("storage"))
    login = ("login", joined.at(1, 1), "--token", token, "--if-needed")
    away.run(*login)
    away.run("topic", "show", "orders")
    joined.run("token", "revoke", token)
    away.run(*login)  # The certificate is still valid, so the token is not used.
    away.run("topic", "show", "orders")
