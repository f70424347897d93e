"""Apache's unchanged mqadmin, against an instance whose routes also name a spare broker."""
from pathlib import Path

import pytest
from harness import clients, processes

SOURCE = Path(__file__).with_name("mqadmin.d") / "Mqadmin.java"
SECRET = "a-secret-for-tools"
RIGHTS = ("boss --topic * --actions all", "boss --group * --actions all", "viewer --topic orders* --actions get",
          "viewer --group idle --actions get")


def create_shop(cluster, secret_file):
    secret_file.write_text(SECRET + "\n")
    cluster.run("instance", "create", "shop", "--replicas", 1, "--auto-create-topics", "true", "--spare-broker", "true")
    cluster.run("topic", "create", "foreign")
    for user in ("boss", "keeper", "viewer"):
        cluster.run("user", "create", user, "--secret-file", secret_file, "--instance", "shop")
    cluster.run("user", "update", "keeper", "--admin", "--instance", "shop")
    for right in RIGHTS:
        cluster.run("acl", "grant", *right.split(), "--instance", "shop")


@pytest.mark.setup("clients")
@pytest.mark.parametrize("version, nodes", [
    pytest.param("5.5.1", 2, id="5.5.1"),
    pytest.param("4.9.8", 2, id="4.9.8", marks=pytest.mark.slow),
    pytest.param("5.5.1", 1, id="one-node", marks=pytest.mark.slow)])
def test_subcommands(new_cluster, folder, version, nodes):
    """One JVM runs all subcommands and the calls of the dashboard and the exporter, because each step counts what the earlier ones did."""
    jars, name = clients.classic_jars("tools", version), f"mqadmin-{version}"
    clients.build("java", f'compile() {{ javac -J-XX:TieredStopAtLevel=1 -nowarn -d "$1/classes" -cp "{jars}" "$2"; }}; '
                          f'make_client {name} compile "{SOURCE}"')
    cluster = new_cluster()
    cluster.start({}, "--compute", nodes)
    create_shop(cluster, folder / "secret")
    (folder / "conf").mkdir()
    (folder / "conf/logback_tools.xml").write_text('<configuration><root level="OFF"/></configuration>')  # Version 4 needs this file.
    environment = processes.plain_environment() | {"ROCKETMQ_HOME": str(folder)}
    environment.pop("NAMESRV_ADDR", None)
    patience = "-Dcom.rocketmq.remoting.client.connect.timeout=20000"  # A cold JVM on a busy machine can miss the default of 3 s.
    java = [*clients.quick_java(), f"-Duser.home={folder}", "-Duser.language=en", patience]

    processes.assert_checks(processes.attempt(
        *java, "-cp", f"{clients.BUILT / name}/classes:{jars}", "Mqadmin", cluster.address(), SECRET, folder,
        processes.ROOT / "docs/reference/mqadmin.md", env=environment, timeout=600))
    assert {group["group"]: group["maxAttempts"] for group in cluster.query("group", "list", "--instance", "shop")}["idle"] == 4
    audited = {entry["command"] for entry in cluster.query("audit", "list", "--since", "-1h")
               if entry["outcome"] == "OK" and entry.get("user") == "boss"}
    assert audited >= {"topic_ensure", "group_ensure", "group_reset", "group_seek", "topic_drop", "group_drop"}
