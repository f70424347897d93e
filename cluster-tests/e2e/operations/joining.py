"""The steps of the tests that create a cluster with `cluster init` and tokens."""
from harness import processes
from harness.wait import wait_until

NO_LINGER = ("--linger-min", 0, "--linger-idle", 0)  # A compute node with these flags stops at once.


def start_first_voter(joined, *flags):
    joined.run("cluster", "init", "--data", "m1", *joined.addresses("meta", 1), *flags)
    joined.start("m1", "meta")
    joined.await_serving("meta", 1)
    wait_until(lambda: not (joined.folder / "m1/tls/ca.key").exists(), "the first node keeps the CA's key in a file")


def add_two_voters(joined):
    token = joined.token("meta", "--uses", 2)
    for number in (2, 3):
        joined.start(f"m{number}", "meta", "--join", joined.at(1, 1), "--token", token, *joined.addresses("meta", number))
    joined.await_serving("meta", 3)
    wait_until(lambda: joined.report("meta", "list").get("voters") == 3, "the new nodes do not vote")


def enrol(joined, name, role, *flags, **variables):
    """Runs a node only until it has joined. It asks the first voter, unless `flags` name another address."""
    voter = () if "--join" in flags else ("--join", joined.at(1, 1))
    return processes.attempt(joined.programs / f"tidemq-{role}", "--data", name, "--enrol-only", *voter, *flags,
                             cwd=joined.folder, env=joined.environment() | variables)


def assert_enrols(joined, node, name, role, *flags, **variables):
    """Checks that the directory `name` becomes the node `node`. Returns what the program printed."""
    output = processes.assert_ends(enrol(joined, name, role, *flags, **variables), 0)
    assert f'name = "{node}"' in (joined.folder / name / "node.conf").read_text().splitlines()
    return output


def assert_refused(joined, reason, name, role, *flags, **variables):
    processes.assert_ends(enrol(joined, name, role, *flags, **variables), 1, reason)
