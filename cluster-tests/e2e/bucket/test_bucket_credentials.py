"""Storage nodes reach MinIO with temporary credentials, through an HTTP proxy, and at a limited rate."""
import json
import os
import time
from pathlib import Path
from urllib.parse import parse_qs

import pytest
from bucket import HOST, Forwarder, Minio
from harness.wait import wait_until

pytestmark = [pytest.mark.slow, pytest.mark.setup("bucket")]
SERVER = Minio
NOISE = "printed-by-the-process"
NOBODY = 65534
ROLE = "arn:aws:iam::1:role/queue"


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start_bench(1)


def write_profile(path, text, mode=0o600):
    path.write_text(f"[default]\n{text}\n")
    path.chmod(mode)
    return path


class Issuer:
    """A credential_process, which records the id and the arguments of each run."""

    def __init__(self, folder, server):
        self.program, self.log, self.secret = folder / "the issuer", folder / "runs", server.secret
        self.setting = f'credential_process = "{self.program}" $HOME;id'
        self.profile = write_profile(folder / "profile", self.setting)
        self.log.touch()
        self.issue_for(6)

    def set_script(self, body):
        new = self.program.with_name("new")
        new.write_text(f"#!/bin/sh\necho \"$$ $*\" >> '{self.log}'\necho {NOISE} >&2\n{body}\n")
        new.chmod(0o700)
        new.rename(self.program)

    def issue_for(self, seconds):
        keys = json.dumps({"Version": 1, "AccessKeyId": "admin", "SecretAccessKey": self.secret, "Expiration": "%s"})
        self.set_script(f"printf '{keys}' $(date -u -d '{seconds} seconds' +%Y-%m-%dT%H:%M:%S+00:00)")

    def runs(self):
        return self.log.read_text().splitlines()


@pytest.fixture
def issuer(folder, server):
    return Issuer(folder, server)


class Sts(Forwarder):
    """A mock of STS, which responds with MinIO's key."""

    def do_POST(self):
        form = parse_qs(self.rfile.read(int(self.headers["content-length"])).decode())
        token = form["WebIdentityToken"][0]
        self.server.tokens.append(token)
        if not token.startswith("valid") or form["RoleArn"] != [ROLE]:
            error = f"<ErrorResponse><Error><Code>InvalidIdentityToken</Code><Message>{token}</Message></Error></ErrorResponse>"
            self.respond(400, [], error.encode())
            return
        expiry = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 8))
        self.respond(200, [], (
            "<AssumeRoleWithWebIdentityResponse><AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>admin</AccessKeyId>"
            f"<SecretAccessKey>{self.server.secret}</SecretAccessKey><Expiration>{expiry}</Expiration></Credentials>"
            "</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>").encode())


@pytest.fixture
def web_profile(folder, server, proxy):
    """Turns the proxy into the STS server, and returns a profile whose token is in the file `token`."""
    proxy.RequestHandlerClass, proxy.tokens, proxy.secret = Sts, [], server.secret
    return write_profile(folder / "profile", f"web_identity_token_file = {folder}/token\nrole_arn = {ROLE}\n"
                                             f"sts_endpoint = http://{HOST}:{proxy.server_port}/")


def test_untrusted_file_may_name_no_process(cluster, server, issuer, folder):
    """This test needs root, to give a file to another user."""
    inside = write_profile(cluster.folder / "storage-1/data/profile", issuer.setting)
    (folder / "link").symlink_to(inside)
    cluster.refuse("outside the data directory", server.url, inside)
    cluster.refuse("outside the data directory", server.url, folder / "link")
    cluster.refuse("not be world-writable", server.url, write_profile(folder / "writable", issuer.setting, 0o666))
    os.chown(write_profile(folder / "foreign", issuer.setting, 0o644), NOBODY, NOBODY)
    cluster.refuse("must be owned by root", server.url, folder / "foreign")
    assert not issuer.runs()


def test_process_runs_without_a_shell_and_before_each_expiry(cluster, server, issuer):
    cluster.run("bucket", "set", server.url, "--credentials-file", issuer.profile)
    runs = issuer.runs()
    assert runs[0].endswith(" $HOME;id")
    wait_until(lambda: len(issuer.runs()) > len(runs) + 1, "the process does not run again", 30)


def test_broken_process_is_an_outage(cluster, server, issuer):
    cluster.run("bucket", "set", server.url, "--credentials-file", issuer.profile)
    for script, reason in [(f"echo {NOISE}; exit 1", "has failed"), (f"echo {NOISE}", "not JSON"), (f"yes {NOISE}", "too much"),
                           ("sleep 600", "has not ended")]:
        issuer.set_script(script)
        assert NOISE not in cluster.refuse(reason, server.url, issuer.profile)
    cluster.wait_for_bucket(lambda status: status["failingNodes"] == 1, 60)
    issuer.issue_for(3600)
    cluster.wait_for_bucket(lambda status: status["failingNodes"] == 0, 60)
    processes = [Path("/proc", run.split()[0]) for run in issuer.runs()]
    wait_until(lambda: not any(map(Path.exists, processes)), "a process is left", 20)
    assert NOISE not in cluster.logs()


def test_web_identity_refusals(cluster, server, web_profile, folder):
    without_server = write_profile(folder / "no-sts", f"web_identity_token_file = {folder}/token\nrole_arn = {ROLE}")
    cluster.refuse("sts_endpoint", server.url, without_server)
    cluster.refuse("web_identity_token_file", server.url, web_profile)
    (folder / "token").write_text("forged-token")
    assert "forged-token" not in cluster.refuse("InvalidIdentityToken", server.url, web_profile) + cluster.logs()


def test_renewal_reads_the_token_again(cluster, server, proxy, web_profile, folder):
    (folder / "token").write_text("valid.a+b=\n")
    cluster.run("bucket", "set", server.url, "--credentials-file", web_profile)
    assert "valid.a+b=" in proxy.tokens
    (folder / "token").write_text("valid.rotated")
    wait_until(lambda: "valid.rotated" in proxy.tokens, lambda: proxy.tokens, 30)


def test_proxy_and_upload_rate(cluster, server, proxy):
    cluster.refuse("port", server.url, server.credentials_file, "--proxy", f"http://{HOST}")
    cluster.attach(server.url, server, "--keep-local", "0s", "--proxy", f"http://{HOST}:{proxy.server_port}", "--upload-rate", "1MiB")
    sent_bytes = "tidemq_storage_bucket_sent_bytes_total"
    before, begun = cluster.metrics("storage-1")[sent_bytes], time.monotonic()
    cluster.fill(3000, "--size", 8192)
    cluster.wait_until_cold()
    cluster.assert_delivers("grpc")
    assert 2 < (cluster.metrics("storage-1")[sent_bytes] - before) / (1 << 20) < time.monotonic() - begun + 1
    assert any(method == "PUT" and path.startswith(server.url) for method, path, _ in proxy.requests)
    cluster.attach(server.url, server, "--proxy", "")
    assert cluster.bucket()["proxy"] is None
    assert cluster.bucket()["uploadRate"] == 1 << 20
