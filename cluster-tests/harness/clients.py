"""Builds the programs that use the official clients. lib/lib.sh downloads and compiles them, once for all tests that need them."""
import functools
import shutil

from harness import processes
from harness.processes import ROOT
from harness.wait import WAIT_SECONDS, wait_until

BUILT = ROOT / "build/clients"
TOOLS = {"java": ("javac", "mvn"), "go": ("go",), "node": ("node", "npm"), "python": ("python3",), "rust": ("cargo",)}


@functools.cache
def shell(command: str) -> str:
    """Calls the functions of lib/lib.sh and lib/classic.sh, which must succeed, and returns what they print."""
    script = f'root=$0; . "$root/cluster-tests/lib/lib.sh"; . "$root/cluster-tests/lib/classic.sh"; {command}'
    return processes.run("bash", "-c", script, ROOT)


def build(language: str, command: str) -> str:
    for tool in TOOLS[language]:
        assert shutil.which(tool), f"{tool} is not installed. Run: tools/setup clients"
    return shell(command)


def quick_java() -> list[str]:
    """Returns the words that start a JVM for a classic client."""
    return shell('echo "${quick_java[@]}"').split()


def classic_jars(artifact: str, version: str) -> str:
    """Returns the class path of org.apache.rocketmq:rocketmq-ARTIFACT."""
    return build("java", f'classic_jars {artifact} {version} >&2 && echo "$jars"').strip()


def node_environment() -> dict[str, str]:
    """Returns the variables with which any script finds the official client for Node.js, and can use TLS."""
    build_grpc("node")
    return {"NODE_PATH": str(BUILT / "node/node_modules"), "NODE_OPTIONS": shell('printf %s "$NODE_OPTIONS"')}


@functools.cache
def build_classic(client: str) -> None:
    """`client` is a version of the classic Java client, `go`, `cpp`, or `grpc` for the gRPC client of Go behind the same commands."""
    build("java" if client[0].isdigit() else "python" if client == "cpp" else "go", f"classic_client {client}")


@functools.cache
def build_grpc(language: str) -> None:
    build(language, 'go_client "$clients/go/agent" agent' if language == "go" else f'{language}_client "$clients/{language}"')


def until_ok(application, *words):
    """A client gives up a call after 3 s, which a busy machine may take. An application then repeats the call."""
    answers = []
    wait_until(lambda: answers.append(application.ask(*words, timeout=WAIT_SECONDS)) or answers[-1].ok,
               lambda: f"{words}: {answers[-1].words}")
    return answers[-1].words
