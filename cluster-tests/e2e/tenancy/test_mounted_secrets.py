"""Nodes take the public certificate and the console's password from a directory that changes as a mounted Secret does. The console
without a login refuses what a sidecar delivers."""

import base64
import contextlib
import http.client
import ssl
import subprocess
import tempfile
from pathlib import Path

from harness.wait import wait_until

FIRST, SECOND = "the first long password", "the second long password"


def publish(cluster, mount, password):
    """Replaces all files at once, and returns the new certificate. `dev up` accepts only one from the cluster's CA."""
    version = Path(tempfile.mkdtemp(dir=mount.parent))
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "30", "-subj", "/CN=mq", "-keyout", "public.key",
                    "-out", "public.pem", "-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE",
                    "-CA", cluster.folder / "ca.pem", "-CAkey", cluster.folder / "ca.key"], cwd=version, check=True, capture_output=True)
    (version / "public.key").chmod(0o440)
    if password:
        (version / "password").write_text(password)
    mount.with_suffix(".new").symlink_to(version)
    mount.with_suffix(".new").rename(mount)
    return (version / "public.pem").read_text()


def presents(port, certificate):
    with contextlib.suppress(OSError):  # The console's port reopens for a new certificate.
        return ssl.get_server_certificate(("127.0.0.1", port), timeout=10) == certificate


def status_of(connection, headers):
    with contextlib.closing(connection):
        connection.request("GET", "/api/v1/instances", headers=headers)
        return connection.getresponse().status


def test_nodes_follow_the_directory(new_cluster, folder):
    def login(password):
        context = ssl.create_default_context(cafile=cluster.folder / "ca.pem")
        return status_of(http.client.HTTPSConnection("127.0.0.1", ports[0], context=context, timeout=30),
                         {"Authorization": "Basic " + base64.b64encode(f"@operator:{password}".encode()).decode()})

    cluster, mount = new_cluster(), folder / "mount"
    cluster.start({})
    cluster.stop()
    certificate = publish(cluster, mount, FIRST)
    flags = {"--https": f"127.0.0.1:{cluster.port_base + 9}", "--public-tls": mount, "--console-password-file": mount / "password"}
    cluster.start({"compute.public-tls": mount, **{flag.replace("--", "meta."): value for flag, value in flags.items()}})
    ports = cluster.port_base + 9, int(cluster.address().rpartition(":")[2])
    assert all(presents(port, certificate) for port in ports)
    assert (login(FIRST), login(SECOND)) == (200, 401)

    for password, statuses in ((SECOND, (401, 200)), (None, (401, 401))):
        certificate = publish(cluster, mount, password)
        wait_until(lambda: all(presents(port, certificate) for port in ports), "the new certificate is not used")  # noqa: B023
        wait_until(lambda: login(SECOND) == statuses[1], "the password has not changed")  # noqa: B023
        assert login(FIRST) == statuses[0]
    assert (mount / "public.key").stat().st_mode & 0o777 == 0o440


def test_a_sidecar_is_not_local(new_cluster):
    def status(source, headers):
        return status_of(http.client.HTTPConnection("127.0.0.1", cluster.port_base + 7, source_address=(source, 0), timeout=30), headers)

    cluster = new_cluster()
    cluster.start({})
    assert status("127.0.0.1", {}) == 200
    assert status("127.0.0.6", {}) == 403
    for header in ("X-Forwarded-Proto", "X-Forwarded-Client-Cert", "l5d-client-id", "l5d-dst-canonical"):
        assert status("127.0.0.1", {header: "any"}) == 403, header
