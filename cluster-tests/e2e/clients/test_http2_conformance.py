"""h2spec tests net/grpc/h2.h behind net/tests/h2_serve.c. A compute node would answer at once, and h2spec needs open streams and bodies."""
import re
from pathlib import Path

import pytest
from harness import clients, processes
from harness.wait import wait_until

MODULE = Path(__file__).with_name("http2-conformance.d")


@pytest.mark.merge
@pytest.mark.setup("clients")
@pytest.mark.parametrize("section", ["generic", "http2", "hpack"])
def test_h2spec(spawn, section):
    clients.build("go", f'make_h2spec() {{ go build -C "{MODULE}" -o "$1/h2spec" github.com/summerwind/h2spec/cmd/h2spec; }}; '
                        f'make_client h2spec make_h2spec "{MODULE}/go.mod"')
    server = spawn("server", processes.ROOT / "build/net/h2_serve")
    port = wait_until(lambda: re.search(r"(?m)^(\d+)\n", server.output()), server.output)[1]
    done = processes.attempt(clients.BUILT / "h2spec/h2spec", section, "--host", "127.0.0.1", "--port", port, "--strict", "--timeout", 20)
    processes.assert_ends(done, 0, r"^([1-9]\d*) tests, \1 passed, 0 skipped, 0 failed")
