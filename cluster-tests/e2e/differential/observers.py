"""Builds the programs of programs/, and lets them observe a server. lib/Probe.java says how to write one.

A run is a program with one client: `Messages` has the newest client, and `Messages-4.9.8` an older one.
"""
import platform
import re
import shlex
import uuid
from pathlib import Path

from classic.agent import JAVA_PROPERTIES
from differences import HERE, Observations, parse
from harness import clients, processes
from probed_servers import Server

NEWEST_CLIENT = "5.5.1"
PROGRAM_SECONDS = 600  # This only ends a program that hangs.
JAVA_PROGRAMS = sorted(HERE.glob("programs/*.java"))
# PyPI has the C++ library for no other processor.
NEWEST_RUNS = [*(path.stem for path in JAVA_PROGRAMS), *(["Cpp"] if platform.machine() == "x86_64" else [])]
OLDER_RUNS = [f"{path.stem}-{version}" for path in JAVA_PROGRAMS
              for line in re.findall(r"(?m)^// Older clients: (.*)", path.read_text()) for version in line.split()]


def recording(run: str) -> Path:
    return HERE / f"recorded/{run}.txt"


def libraries(source: Path, version: str) -> str:
    """Returns the class path of that version of the classic tools, and of the gRPC client if the program uses it."""
    jars = clients.classic_jars("tools", version)
    if "import org.apache.rocketmq.client.apis" not in source.read_text():
        return jars
    clients.build_grpc("java")
    return f"{(clients.BUILT / 'java/classpath.txt').read_text().strip()}:{jars}"


def command(run: str, server: Server, home: Path) -> list[str | Path]:
    name, _, version = run.partition("-")
    suffix, source = f"-r{uuid.uuid4().hex[:7]}", HERE / f"programs/{name}.java"
    if name == "Cpp":
        clients.build_classic("cpp")
        return [clients.BUILT / "classic-cpp/venv/bin/python", "-B", source.with_suffix(".py"), server.name_server, suffix]
    clients.build("java", f"""compile() {{
            javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -proc:none -nowarn -encoding UTF-8 -d "$1/classes" \\
                -cp {shlex.quote(libraries(source, NEWEST_CLIENT))} "${{@:2}}"
        }}
        make_client differential-{name} compile {shlex.join(map(str, [source, *sorted(HERE.glob("lib/*.java"))]))}""")
    properties = (*JAVA_PROPERTIES, f"rocketmq.namesrv.addr={server.name_server}", f"probe.grpc={server.grpc}", f"probe.suffix={suffix}",
                  f"user.home={home}", f"rocketmq.home.dir={home}", "user.language=en", "file.encoding=UTF-8",
                  "rocketmq.client.rebalance.waitInterval=1000")
    class_path = f"{clients.BUILT}/differential-{name}/classes:{libraries(source, version or NEWEST_CLIENT)}"
    return [*clients.quick_java(), "-cp", class_path, *(f"-D{text}" for text in properties), name]


def observe(run: str, server: Server, folder: Path) -> Observations:
    """The program's output and its client's logs stay in a folder of their own."""
    home = folder / f"{run}-{server.name}"
    (home / "conf").mkdir(parents=True)
    (home / "conf/logback_tools.xml").write_text('<configuration><root level="OFF"/></configuration>')  # mqadmin 4 needs it.
    environment = {**processes.plain_environment(), "HOME": str(home), "PYTHONPATH": str(processes.ROOT / "cluster-tests/lib")}
    output = processes.run(*command(run, server, home), cwd=home, env=environment, timeout=PROGRAM_SECONDS)
    (home / "stdout").write_text(output)
    observations = parse(output)
    assert observations, f"{run} has observed nothing at {server.name}"
    return observations
