"""The S3 client and its real transport against SeaweedFS, which verifies the signatures. The program s3_call makes the calls."""
import os

import pytest
from bucket import Forwarder, Proxy
from harness import processes

pytestmark = pytest.mark.setup("bucket")
PROGRAM = processes.BIN / "s3_call"
DATA = os.urandom(8 << 20)
KEY = "a/b c+&=%"
RANGES = pytest.mark.parametrize("position", [0, 5000000, len(DATA) - 3, len(DATA), len(DATA) + 1])


@pytest.fixture(scope="module")
def server(shared_server):
    """The prefix p=1 has one object. A test that writes uses another prefix."""
    shared_server.write(f"p=1/{KEY}", DATA)
    return shared_server


@pytest.fixture
def call(server):
    """Returns the output as bytes, or the name of the fault as a string."""
    def run(method="get", key=KEY, *, url=server.url, prefix="p=1", position=0, size=10, copies=1, timeout_ms=60000,
            keys=server.credentials_file, ca="", **options):
        output = processes.attempt(PROGRAM, f"{url}/{prefix}", keys, ca, timeout_ms, copies, method, key, position, size,
                                   input=DATA[:size] if method == "put" else b"", timeout=120, **options)
        assert output.returncode == 0, output.stderr
        return output.stderr.decode().split(":")[0] or output.stdout
    return run


def test_upload_and_download(call, server):
    assert call("put", prefix="p=2", size=len(DATA)) == b""
    assert server.read(f"p=2/{KEY}") == DATA
    assert call(prefix="p=2", size=len(DATA)) == DATA


@RANGES
def test_range(call, position):
    assert call(position=position) == DATA[position:position + 10]


@RANGES
def test_server_ignores_the_range(call, proxy, position):
    class WholeObject(Forwarder):
        def do_GET(self):
            self.respond(200, [("ETag", '"1"')], DATA)

    proxy.RequestHandlerClass = WholeObject
    assert call(url=proxy.url, position=position) == DATA[position:position + 10]


def test_empty_object_is_stored_and_deleted_twice(call):
    results = [call(method, prefix="p=3", size=0 if method == "put" else 10) for method in ("put", "get", "delete", "delete", "get")]
    assert results == [b"", b"", b"", b"", "not-found"]


def test_listing(call):
    assert call("list", "") == f"{KEY} {len(DATA)}\n".encode()
    assert call("list", "none/") == b""


def test_listing_of_two_pages(call, server):
    many = [f"many/{i // 201}/{i // 3:03}/{i:04}" for i in range(1010)]
    for key in many:
        server.write(f"p=4/{key}", b"")
    assert call("list", "many/", prefix="p=4") == "".join(f"{key} 0\n" for key in many).encode()
    assert list(server.objects("p=4/many/")) == [f"p=4/{key}" for key in many]


def test_refusals(call, server, folder):
    (folder / "wrong").write_text(server.credentials_file.read_text().replace(server.secret, "wrong"))
    for method in ("get", "put", "delete", "list"):
        assert call(method, size=len(DATA), keys=folder / "wrong") == "wrong-credentials"
    assert call(keys=folder) == "credentials-file"
    assert call("list", url=server.url + "er") == call("get", url=server.url + "er") == "missing-bucket"
    assert call("put", url=server.url + "er") == "access-denied"  # SeaweedFS would have to create the bucket.


def test_proxy_of_the_environment_is_ignored(call, proxy):
    variables = {"http_proxy": proxy.url, "all_proxy": proxy.url, "no_proxy": "", "NO_PROXY": ""}
    assert call(env=processes.plain_environment() | variables) == DATA[:10]
    assert proxy.requests == []


def test_redirect_is_not_followed(call, proxy):
    proxy.refusal = (307, "TemporaryRedirect")
    assert call(url=proxy.url) == "wrong-region"
    assert len(proxy.requests) == 1


def test_throttling(call, proxy):
    proxy.refusal = (503, "SlowDown")
    assert call(url=proxy.url, timeout_ms=3000) == "throttled"


def test_calls_share_connections(call, proxy):
    proxy.latency_s = 0.03
    assert call(url=proxy.url, copies=200) == DATA[:10] * 200
    assert 1 < len({port for _, _, port in proxy.requests}) <= 64


def test_timeout_ends_active_and_waiting_requests(call, proxy):
    proxy.latency_s = 600
    assert call(url=proxy.url, copies=70, timeout_ms=2000) == "unreachable"


def test_tls_needs_the_right_authority_and_name(call, server, folder):
    with Proxy(server.port, folder / "tls") as proxy:
        assert call(url=proxy.url, size=len(DATA), ca=proxy.ca_file) == DATA
        assert call(url=proxy.url) == "tls"
        assert call(url=proxy.url, ca=folder / "none") == "tls"
        assert call(url=proxy.url.replace("127.0.0.1", "localhost"), ca=proxy.ca_file) == "tls"


def test_restart_of_the_server(call, server):
    server.stop()
    try:
        assert call(timeout_ms=2000) == "unreachable"
    finally:
        server.start()
    assert call(size=len(DATA)) == DATA
