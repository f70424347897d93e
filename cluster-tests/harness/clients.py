"""Builds the programs that use the official clients. lib/lib.sh downloads and compiles them, once for all tests that need them."""
import functools
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TOOLS = {"java": ("javac", "mvn"), "go": ("go",), "node": ("node", "npm"), "python": ("python3",), "rust": ("cargo",)}


def build(language: str, command: str) -> None:
    for tool in TOOLS[language]:
        assert shutil.which(tool), f"{tool} is not installed. Run: tools/setup clients"
    script = f'root=$0; . "$root/cluster-tests/lib/lib.sh"; . "$root/cluster-tests/lib/classic.sh"; {command}'
    done = subprocess.run(["bash", "-c", script, ROOT], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0, f"The client could not be built: {command}\n{done.stdout}"


@functools.cache
def build_classic(client: str) -> None:
    """`client` is a version of the classic Java client, `go`, `cpp`, or `grpc` for the gRPC client of Go behind the same commands."""
    build("java" if client[0].isdigit() else "python" if client == "cpp" else "go", f"classic_client {client}")


@functools.cache
def build_grpc(language: str) -> None:
    build(language, 'go_client "$clients/go/agent" agent' if language == "go" else f'{language}_client "$clients/{language}"')
