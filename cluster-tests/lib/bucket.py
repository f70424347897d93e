"""A real S3 server for tests, and a proxy that injects faults. Both listen on loopback.

    with Server(directory) as server, Proxy(server.port) as proxy:
        proxy.latency_s = 0.03
        ...  # Give proxy.url and server.credentials_file to the product.

The server is SeaweedFS, or MinIO. `tools/setup bucket` installs both, and WEED is None without it. Give the proxy another
address only inside a network namespace that the test has made.
"""

import hashlib
import hmac
import json
import secrets
import shutil
import ssl
import subprocess
import sys
import threading
import time
from contextlib import closing, suppress
from http.client import HTTPConnection, HTTPException
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Self
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

sys.path.append(str(Path(__file__).resolve().parents[1]))

from harness.ports import Ports  # noqa: E402

WEED = shutil.which("/opt/tidemq-seaweedfs/bin/weed") or shutil.which("weed")
MINIO = shutil.which("/opt/tidemq-minio/bin/minio") or shutil.which("minio")
HOST = "127.0.0.1"
BUCKET = "cold"
UNKNOWN_KMS_KEY = "alias/unknown"  # The proxy refuses this key, as AWS would.
PATIENCE_S = 120
PORT_FLAGS = [f"{part}.port{kind}" for part in ("s3", "master", "volume", "filer") for kind in ("", ".grpc")]


class Server:
    """SeaweedFS with one bucket. It keeps its ports and its objects across restarts."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory.resolve()
        self.directory.mkdir(parents=True, exist_ok=True)
        self.reservation = Ports()
        self.ports = {flag: self.reservation.base + number for number, flag in enumerate(PORT_FLAGS)}
        self.port = self.ports["s3.port"]
        self.url = f"http://{HOST}:{self.port}/{BUCKET}"
        self.access_key, self.secret = secrets.token_hex(10), secrets.token_hex(20)
        self.credentials_file = self.directory / "credentials"
        self.credentials_file.write_text(f"[default]\naws_access_key_id = {self.access_key}\naws_secret_access_key = {self.secret}\n")
        # The product is no administrator, because SeaweedFS creates a missing bucket when an administrator writes to it.
        users = [{"name": key, "actions": actions, "credentials": [{"accessKey": key, "secretKey": self.secret}]}
                 for key, actions in (("admin", ["Admin"]), (self.access_key, ["Read", "Write", "List"]))]
        (self.directory / "users.json").write_text(json.dumps({"identities": users}))
        self.environment = {"TZ": "UTC"}
        self.process: subprocess.Popen[bytes] | None = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def command(self) -> list[str]:
        if WEED is None:
            raise RuntimeError("SeaweedFS is missing. Run: tools/setup bucket")
        return [WEED, "-logtostderr", "server", f"-dir={self.directory}", f"-ip={HOST}", f"-ip.bind={HOST}", "-master.telemetry=false",
                "-master.volumeSizeLimitMB=1024", "-volume.max=100", "-volume.minFreeSpace=100MiB",
                "-s3", "-s3.config=users.json", "-s3.port.iceberg=0", "-s3.localSocket=s3.sock", "-filer.localSocket=filer.sock",
                *(f"-{flag}={port}" for flag, port in self.ports.items())]

    def start(self) -> None:
        """Returns when the bucket accepts writes."""
        log = self.directory / "server.log"
        with log.open("ab") as output:  # Its own environment hides the user's proxies and AWS keys.
            self.process = subprocess.Popen(self.command(), cwd=self.directory, env=self.environment, stdout=output, stderr=output)
        deadline = time.monotonic() + PATIENCE_S
        while self.process.poll() is None and time.monotonic() < deadline:
            with suppress(OSError, HTTPException):
                self.request("PUT")  # This fails after a restart, because the bucket exists.
            with suppress(OSError, HTTPException):
                for _ in range(2):  # A new server takes one write, and may then warm up for 15 s.
                    self.write("ready", bytes(4096))
                self.delete("ready")
                return
            time.sleep(0.2)
        self.stop()
        raise RuntimeError(f"The S3 server did not start:\n{log.read_text(errors='replace')[-3000:]}")

    def stop(self) -> None:
        """Kills the server, as an outage would."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()
            self.process = None
            for flag, port in self.ports.items():  # No option moves these sockets.
                if flag.endswith(".grpc"):
                    Path(f"/tmp/seaweedfs-{flag.split('.')[0]}-grpc-{port}.sock").unlink(missing_ok=True)

    def restart(self) -> None:
        self.stop()
        self.start()

    def request(self, method: str, key: str = "", body: bytes = b"", query: dict[str, str] | None = None) -> bytes:
        """Sends a signed request. Raises HTTPException if the server refuses it."""
        path = quote(f"/{BUCKET}/{key}" if key else f"/{BUCKET}")
        parameters = urlencode(sorted((query or {}).items()), quote_via=quote)
        date, payload = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
        headers = {"host": f"{HOST}:{self.port}", "x-amz-content-sha256": payload, "x-amz-date": date}
        names, scope = ";".join(headers), f"{date[:8]}/us-east-1/s3/aws4_request"
        canonical = "\n".join([method, path, parameters, *(f"{name}:{value}" for name, value in headers.items()), "", names, payload])
        mac = f"AWS4{self.secret}".encode()
        for step in [*scope.split("/"), f"AWS4-HMAC-SHA256\n{date}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"]:
            mac = hmac.digest(mac, step.encode(), "sha256")
        headers["authorization"] = f"AWS4-HMAC-SHA256 Credential=admin/{scope}, SignedHeaders={names}, Signature={mac.hex()}"
        with closing(HTTPConnection(HOST, self.port, timeout=PATIENCE_S)) as connection:
            connection.request(method, f"{path}?{parameters}" if parameters else path, body, headers)
            response = connection.getresponse()
            content = response.read()
        if response.status >= 300:
            raise HTTPException(f"{method} {path}: {response.status} {content!r}")
        return content

    def read(self, key: str) -> bytes:
        return self.request("GET", key)

    def write(self, key: str, body: bytes) -> None:
        self.request("PUT", key, body)

    def delete(self, key: str) -> None:
        self.request("DELETE", key)

    def objects(self, prefix: str = "") -> dict[str, int]:
        """Returns the size of each object whose key begins with the prefix."""
        sizes: dict[str, int] = {}
        query = {"list-type": "2", "prefix": prefix}
        while True:
            page = ElementTree.fromstring(self.request("GET", query=query))
            sizes |= {item.findtext("{*}Key", ""): int(item.findtext("{*}Size", "")) for item in page.findall("{*}Contents")}
            if page.findtext("{*}IsTruncated") != "true":
                return sizes
            query["continuation-token"] = page.findtext("{*}NextContinuationToken", "")


class Minio(Server):
    """MinIO with one bucket. The product has its root key."""

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.access_key = "admin"
        self.credentials_file.write_text(f"[default]\naws_access_key_id = admin\naws_secret_access_key = {self.secret}\n")
        self.environment |= {"HOME": str(self.directory), "MINIO_ROOT_USER": "admin", "MINIO_ROOT_PASSWORD": self.secret,
                             "MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "on"}

    def command(self) -> list[str]:
        if MINIO is None:
            raise RuntimeError("MinIO is missing. Run: tools/setup bucket")
        return [MINIO, "server", "--quiet", "--address", f"{HOST}:{self.port}", "data"]


def private_tls(directory: Path, host: str = HOST) -> ssl.SSLContext:
    """Creates the authority ca.pem in the directory. Returns a server's context with a certificate for the host."""
    kind = "IP" if host[0].isdigit() else "DNS"
    directory.mkdir(parents=True, exist_ok=True)
    signed = ["-CA", "ca.pem", "-CAkey", "ca.key", "-addext", f"subjectAltName={kind}:{host}", "-addext", "basicConstraints=CA:FALSE"]
    for name in ("ca", "proxy"):
        options = signed if name == "proxy" else []
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}", "-keyout", f"{name}.key",
                        "-out", f"{name}.pem", *options], cwd=directory, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "proxy.pem", directory / "proxy.key")
    return context


class Proxy(ThreadingHTTPServer):
    """Forwards requests to a port. With a directory for its certificates, it serves TLS. Faults may be set at any time."""

    request_queue_size = 256

    def __init__(self, target_port: int, tls_directory: Path | None = None, address: str = HOST, name: str = "") -> None:
        super().__init__((address, 0), Forwarder)
        self.target_port = target_port
        self.latency_s = 0.0
        self.refusal: tuple[int, str] | None = None  # For example (503, "SlowDown").
        self.requests: list[tuple[str, str, int]] = []  # The method, the path and the client's port.
        self.url = f"{'https' if tls_directory else 'http'}://{name or address}:{self.server_port}/{BUCKET}"
        self.ca_file = tls_directory / "ca.pem" if tls_directory else None
        if tls_directory:
            context = private_tls(tls_directory, name or address)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)

    def server_bind(self) -> None:
        """Leaves out the reverse DNS query that the base class makes."""
        self.socket.bind(self.server_address)
        self.server_address = self.socket.getsockname()
        self.server_port = self.server_address[1]

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()


class Forwarder(BaseHTTPRequestHandler):
    """Serves one connection of a Proxy, and closes it if the server behind the proxy fails."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Proxy

    def handle(self) -> None:
        self.upstream = HTTPConnection(HOST, self.server.target_port, timeout=PATIENCE_S)
        with closing(self.upstream), suppress(OSError, HTTPException):
            super().handle()

    def forward(self) -> None:
        size = int(self.headers.get("content-length", "0"))
        body = self.rfile.read(size)
        if len(body) < size:
            raise ConnectionResetError
        self.server.requests.append((self.command, self.path, self.client_address[1]))
        time.sleep(self.server.latency_s)
        has_bad_key = self.headers.get("x-amz-server-side-encryption-aws-kms-key-id") == UNKNOWN_KMS_KEY
        if refusal := (400, "KMS.NotFoundException") if has_bad_key else self.server.refusal:
            self.respond(refusal[0], [("Location", "/moved")], f"<Error><Code>{refusal[1]}</Code></Error>".encode())
            return
        self.upstream.request(self.command, self.path, body, {name: value for name, value in self.headers.items() if name != "Expect"})
        response = self.upstream.getresponse()
        self.respond(response.status, response.getheaders(), response.read())

    def respond(self, status: int, headers: list[tuple[str, str]], body: bytes) -> None:
        self.send_response_only(status)
        for name, value in headers:
            if name.lower() not in ("content-length", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_PUT = do_DELETE = forward
