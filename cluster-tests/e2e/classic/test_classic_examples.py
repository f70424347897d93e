"""Runs the classic programs of docs/examples as a reader does: in a shell in an empty directory, from `tools/run --snippet`."""
import re

import pytest
from harness import processes

SPRING = ["hello from Spring Boot", "hello in order", "hello a second later", "hello in a transaction"]


@pytest.mark.setup("clients")
@pytest.mark.parametrize("example, starter, bodies", [
    pytest.param("classic-java", None, ["hello from Java"], id="java"),
    pytest.param("classic-go", None, ["hello from Go"], id="go"),
    pytest.param("spring-boot", None, SPRING, id="spring-boot", marks=pytest.mark.slow),
    pytest.param("spring-boot", "2.2.2", SPRING, id="old-starter", marks=pytest.mark.slow)])
def test_receives_what_it_sends(new_cluster, folder, spawn, example, starter, bodies):
    cluster, work = new_cluster(), folder / "example"
    cluster.start({})
    snippet = processes.run(processes.ROOT / "tools/run", "--snippet", example, "--dir", cluster.folder)
    if starter:
        snippet, count = re.subn(r"(?<=-starter</artifactId><version>)[^<]+(?=</version>)", starter, snippet)
        assert count == 1
    work.mkdir()
    (work / "snippet").write_text(snippet)
    options = f"-XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Drocketmq.log.root={work} -Drocketmq.client.logRoot={work}"
    options += " -Dcom.rocketmq.remoting.client.connect.timeout=20000"  # A cold JVM on a busy machine can miss the default of 3 s.
    shell = spawn("example", "bash", "-e", "snippet", cwd=work, env=processes.plain_environment() | {"JDK_JAVA_OPTIONS": options})
    output = shell.finish(600)
    received = re.findall(r"received ([0-9A-Fa-f]+) (.*)", output)
    assert sorted(message_id for message_id, _ in received) == sorted(re.findall(r"(?m)sent ([0-9A-Fa-f]+)$", output))
    assert sorted(body for _, body in received) == sorted(bodies)
