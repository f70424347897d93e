"""The API accepts the tokens of an OpenID Connect issuer, which these tests run on loopback. openssl signs its tokens."""

import base64
import contextlib
import hmac
import http.client
import http.server
import json
import re
import ssl
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus

import pytest
from harness.cluster import TIDECTL
from harness.wait import wait_until

pytestmark = pytest.mark.merge

AUDIENCE = "tidemq"
ROLES = "platform=administrator, on-call=viewer, mq-*-owners=*:owner, cn=readers,dc=example=shop:viewer"
OWNER, VIEWER = "mq-shop-owners", "cn=readers,dc=example"
DISCOVERY = "/.well-known/openid-configuration"


def openssl(*words, data=b""):
    return subprocess.run(["openssl", *words], input=data, capture_output=True, check=True).stdout


def encode(data):
    return base64.urlsafe_b64encode(data if isinstance(data, bytes) else json.dumps(data).encode()).decode().rstrip("=")


class Key:
    """A key pair for RS256, PS256 or ES256."""

    def __init__(self, path, algorithm="ES256", bits=2048):
        self.path, self.algorithm = path, algorithm
        kind = ("EC", "-pkeyopt", "ec_paramgen_curve:P-256") if algorithm == "ES256" else ("RSA", "-pkeyopt", f"rsa_keygen_bits:{bits}")
        openssl("genpkey", "-algorithm", *kind, "-out", path)
        public = openssl("pkey", "-in", path, "-pubout", "-outform", "DER")
        if algorithm == "ES256":
            self.public = {"kid": path.name, "kty": "EC", "crv": "P-256", "x": encode(public[-64:-32]), "y": encode(public[-32:])}
        else:
            self.public = {"kid": path.name, "kty": "RSA", "n": encode(public[-5 - bits // 8:-5]), "e": encode(public[-3:])}

    def sign(self, data):
        padding = ("-sigopt", "rsa_padding_mode:pss", "-sigopt", "rsa_pss_saltlen:32") if self.algorithm == "PS256" else ()
        signature = openssl("dgst", "-sha256", "-sign", self.path, *padding, data=data)
        if self.algorithm != "ES256":
            return signature
        end = 4 + signature[3]  # DER has two integers of any length, and a token has 32 bytes for each.
        return b"".join(number[-32:].rjust(32, b"\0") for number in (signature[4:end], signature[end + 2:]))


class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        issuer = self.server
        issuer.asked.append(self.path)
        issuer.is_awake.wait()
        documents = {DISCOVERY: {"issuer": issuer.url, "jwks_uri": f"{issuer.url}/keys"},
                     "/keys": {"keys": [key.public for key in issuer.keys]}}
        body = issuer.faults.get(self.path) or json.dumps(documents[self.path]).encode()
        with contextlib.suppress(OSError):  # The node may have given up.
            self.send_response(HTTPStatus.OK)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def do_CONNECT(self):
        """Acts as a proxy, whose tunnels all end at the TLS port of this issuer."""
        self.server.asked.append(f"CONNECT {self.path}")
        self.send_response(HTTPStatus.OK)
        self.end_headers()
        with contextlib.suppress(ssl.SSLError), self.server.tls.wrap_socket(self.connection.dup(), server_side=True) as tunnel:
            Handler(tunnel, self.client_address, self.server)

    def log_message(self, *_):
        pass


class Issuer(http.server.ThreadingHTTPServer):
    def __init__(self, folder):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.keys = [Key(folder / "first")]
        self.asked, self.faults, self.tls = [], {}, None
        self.is_awake = threading.Event()
        self.is_awake.set()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def stop(self):
        self.is_awake.set()
        self.shutdown()
        self.server_close()

    def token(self, *groups, key=None, header=None, **changes):
        """Returns a token of owner@example.com. A claim whose value is None is left out."""
        key = key or self.keys[0]
        claims = {"iss": self.url, "aud": AUDIENCE, "sub": "user-1", "email": "owner@example.com", "groups": groups,
                  "exp": int(time.time()) + 3600, **changes}
        signed = ".".join([encode({"alg": key.algorithm, "kid": key.public["kid"], **(header or {})}),
                           encode({name: value for name, value in claims.items() if value is not None})])
        return f"{signed}.{encode(key.sign(signed.encode()))}"


class Site:
    """A cluster that trusts the issuer, and a client of its API."""

    def __init__(self, cluster, issuer, flags=None):
        self.cluster, self.port, self.sent = cluster, cluster.port_base + 9, set()
        flags = {"--https": f"127.0.0.1:{self.port}", "--oidc-issuer": issuer.url, "--oidc-audience": AUDIENCE, "--oidc-roles": ROLES,
                 **(flags or {})}
        cluster.start({flag.replace("--", "meta."): value for flag, value in flags.items()})
        self.tls = ssl.create_default_context(cafile=cluster.folder / "ca.pem")

    def ask(self, token, method="GET", path="session", **body):
        """Returns the status and the JSON of the response."""
        self.sent.add(token)
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.port, context=self.tls, timeout=60)) as connection:
            connection.request(method, f"/api/v1/{path}", json.dumps(body) if body else None,
                               {"Authorization": f"Bearer {token}", "X-TideMQ-Request": "1", "Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, json.loads(response.read())

    def status(self, *words, **body):
        return self.ask(*words, **body)[0]

    def logs(self):
        return "".join(path.read_text(errors="replace") for path in self.cluster.folder.glob("*/log"))

    def assert_no_token_is_logged(self):
        logs = self.logs() + self.cluster.run("audit", "list", "-o", "json")
        assert not [part for token in self.sent for part in token.split(".") if len(part) > 20 and part in logs]


@pytest.fixture
def issuer(folder, cleanup):
    issuer = Issuer(folder)
    cleanup.callback(issuer.stop)
    return issuer


@pytest.fixture
def site(new_cluster, issuer):
    return Site(new_cluster(), issuer)


def test_roles(site, issuer):
    """Groups give roles, the roles limit what a person may do, and the audit log names the person."""
    admin, on_call = issuer.token("platform", email="admin@example.com"), issuer.token("on-call")
    owner, viewer = issuer.token("staff", OWNER), issuer.token(VIEWER, email="viewer@example.com")
    assert site.status(owner) == HTTPStatus.FORBIDDEN  # The instance does not exist yet.
    assert site.status(admin, "POST", "instances", instance="shop", replicas=1) == HTTPStatus.OK
    for token, role, instance in ((admin, "administrator", None), (on_call, "viewer", None), (owner, "owner", "shop"),
                                  (viewer, "viewer", "shop"), (issuer.token(OWNER, VIEWER), "owner", "shop"),
                                  (issuer.token(groups=OWNER), "owner", "shop")):
        session = site.ask(token)[1]
        assert (session["role"], session["instance"], session["isPerson"]) == (role, instance, True)
    assert site.status(issuer.token("staff", "Platform", "mq--owners", 7)) == HTTPStatus.FORBIDDEN
    assert site.status(issuer.token(*(f"group-{number:030}" for number in range(400)), OWNER)) == HTTPStatus.OK

    topics = "instances/shop/topics"
    assert site.status(owner, "POST", topics, topic="orders") == HTTPStatus.OK
    assert site.status(owner, "PATCH", f"{topics}/orders", retention="2h") == HTTPStatus.OK
    assert site.cluster.query("topic", "show", "orders", "--instance", "shop")["retentionMs"] == 2 * 3600_000
    assert site.status(owner, "POST", "instances", instance="more") == HTTPStatus.FORBIDDEN
    for token in (viewer, on_call):
        assert site.status(token, "GET", f"{topics}/orders") == HTTPStatus.OK
        assert site.status(token, "POST", topics, topic="refused") == HTTPStatus.FORBIDDEN
    assert site.status(owner, "GET", "instances/default/topics") == HTTPStatus.NOT_FOUND
    assert site.status(owner, "POST", "instances/default/topics", topic="refused") == HTTPStatus.NOT_FOUND
    assert site.status(owner, "POST", "login") == HTTPStatus.FORBIDDEN  # A token of the console would outlive the issuer's.

    # A role in one place gives nothing in another.
    for groups in (("mq-default-owners", VIEWER), (VIEWER, "mq-default-owners"), ("on-call", "mq-default-owners")):
        both = issuer.token(*groups)
        assert site.status(both, "POST", "instances/default/topics", topic="orders-2") == HTTPStatus.OK
        assert site.status(both, "DELETE", "instances/default/topics/orders-2?confirm=orders-2") == HTTPStatus.OK
        assert site.status(both, "GET", topics) == HTTPStatus.OK
        assert site.status(both, "POST", topics, topic="refused") == HTTPStatus.FORBIDDEN
        assert {row["instance"] for row in site.ask(both, "GET", "instances")[1]} == {"default", "shop"}

    assert site.status(issuer.token(OWNER, email="店主 \n" + "x" * 300), "POST", topics, topic="named") == HTTPStatus.OK
    audit = site.cluster.query("audit", "list", "--instance", "shop")
    assert [entry["user"] for entry in audit if entry["object"] == "orders"] == ["sso:owner@example.com"] * 2
    assert [entry["user"][:13] for entry in audit if entry["object"] == "named"] == ["sso:店主%20%0Ax"]
    assert "sso:admin@example.com" in site.cluster.run("audit", "list")
    site.assert_no_token_is_logged()


def test_bad_tokens(new_cluster, issuer, folder):
    """Each of these tokens differs from a valid one in one respect, and is refused for that reason."""
    rsa, stranger = Key(folder / "rsa", "RS256"), Key(folder / "stranger")
    weak = Key(folder / "weak", "RS256", bits=1024)
    issuer.keys = [rsa, Key(folder / "pss", "PS256"), *issuer.keys, weak]
    rsa.public["n"] += "=="  # Some issuers add padding.
    site, now = Site(new_cluster(), issuer), int(time.time())
    for key in issuer.keys[:-1]:
        assert site.status(issuer.token("platform", key=key, aud=["other", AUDIENCE])) == HTTPStatus.OK, key.algorithm
    header, claims, signature = issuer.token("platform").split(".")
    shared = f"{encode({'alg': 'HS256', 'kid': 'rsa'})}.{claims}"
    public = openssl("pkey", "-in", rsa.path, "-pubout")
    cases = [
        ("has expired", issuer.token("platform", exp=now - 1)),
        ("has expired", issuer.token("platform", exp=None)),
        ("not valid yet", issuer.token("platform", nbf=now + 600)),
        ("another issuer", issuer.token("platform", iss=f"{issuer.url}/other")),
        ("another audience", issuer.token("platform", aud="other")),
        ("another audience", issuer.token("platform", aud=None)),
        ("not signed with", f"{encode({'alg': 'none'})}.{claims}."),
        ("not signed with", f"{shared}.{encode(hmac.digest(public, shared.encode(), 'sha256'))}"),
        ("cannot be read", f"{header}.{claims}."),
        ("cannot be read", f"{header}.{claims}.A==="),
        ("not signed by", f"{encode({'alg': 'PS256'})}.{claims}.AAAB"),
        ("not signed by", issuer.token("platform", key=weak)),
        ("not signed by", f"{header}.{issuer.token('on-call').split('.')[1]}.{signature}"),
        ("not signed by", issuer.token("platform", key=stranger)),
        ("not signed by", issuer.token("platform", key=stranger, header={"kid": "first", "jwk": stranger.public})),
        ("cannot be read", "a.b.c"),
    ]
    with ThreadPoolExecutor(len(cases)) as pool:
        for (reason, _), (status, body) in zip(cases, pool.map(site.ask, [token for _, token in cases]), strict=True):
            assert (status, reason in body["error"]) == (HTTPStatus.UNAUTHORIZED, True), (reason, body)
    assert "oidc.token_refused" in site.logs()
    site.assert_no_token_is_logged()


def test_key_rotation(site, issuer, folder):
    """The first requests with a new key succeed, and share their fetches. A key that the issuer has withdrawn is then refused."""
    old = issuer.token("platform")
    assert site.status(old) == HTTPStatus.OK
    issuer.keys = [Key(folder / "second")]
    with ThreadPoolExecutor(8) as pool:
        assert set(pool.map(site.status, [issuer.token("platform")] * 8)) == {HTTPStatus.OK}
    assert issuer.asked.count("/keys") <= 3
    assert site.status(old) == HTTPStatus.UNAUTHORIZED


def test_issuer_down(site, issuer, folder):
    """Known keys, API keys and certificates work while the issuer answers nonsense, and while it is gone."""
    known, unknown = issuer.token("platform"), issuer.token("platform", key=Key(folder / "second"))
    api_key = site.cluster.query("api-key", "create", "robot", "--role", "administrator")["key"]
    assert site.status(known) == HTTPStatus.OK
    for number, fail in enumerate((lambda: issuer.faults.update({"/keys": b"{}"}), issuer.stop)):
        fail()
        status, body = site.ask(unknown)
        assert (status, "cannot get" in body["error"]) == (HTTPStatus.UNAUTHORIZED, True), body
        assert site.status(known, "POST", "instances/default/topics", topic=f"by-token-{number}") == HTTPStatus.OK
        assert site.status(api_key, "POST", "instances/default/topics", topic=f"by-key-{number}") == HTTPStatus.OK
        site.cluster.run("topic", "create", f"by-certificate-{number}")
    assert "oidc.keys_failed" in site.logs()
    site.assert_no_token_is_logged()


def test_start_without_issuer(new_cluster, issuer):
    """A node starts without the issuer's keys, answers tokens with 503, and recovers by itself."""
    issuer.faults[DISCOVERY] = b"<html>"
    site, token = Site(new_cluster(), issuer), issuer.token("platform")
    assert site.status(token) == HTTPStatus.SERVICE_UNAVAILABLE
    issuer.faults.clear()
    assert site.status(token) == HTTPStatus.OK


def test_stop_while_issuer_hangs(site, issuer, folder):
    """A request that waits for the issuer delays neither other requests nor a graceful shutdown."""
    known, unknown = issuer.token("platform"), issuer.token("platform", key=Key(folder / "second"))
    assert site.status(known) == HTTPStatus.OK
    issuer.is_awake.clear()
    issuer.asked.clear()
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(site.status, unknown)
        wait_until(lambda: issuer.asked, "the node does not ask the issuer")
        assert site.status(known) == HTTPStatus.OK
        site.cluster.run("dev", "kill", "meta-1", "--signal", "TERM")
        wait_until(lambda: re.search(r"node=meta-1 pid=\d+ exit=0", (site.cluster.folder / "supervisor.log").read_text()),
                   "no graceful shutdown")
        assert isinstance(waiting.exception(), OSError | http.client.HTTPException)
    assert "oidc.keys_failed" not in site.logs()  # The node has cancelled its fetch, instead of waiting for the timeout.
    site.cluster.run("dev", "start", "meta-1")  # Without it, the other nodes take seconds to stop.


def test_private_issuer(new_cluster, issuer, folder):
    """The issuer has its own authority, is reached through a proxy, and has other names for its claims."""
    certificate, key = folder / "issuer.pem", issuer.keys[0].path
    openssl("req", "-x509", "-key", key, "-subj", "/CN=issuer", "-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate)
    issuer.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    issuer.tls.load_cert_chain(certificate, key)
    proxy, issuer.url = issuer.url, issuer.url.replace("http:", "https:")
    token = issuer.token(realm={"roles": ["platform"]}, login="admin")
    site = Site(new_cluster(), issuer, {"--oidc-proxy": proxy, "--oidc-ca-file": certificate,
                                        "--oidc-groups-claim": "realm.roles", "--oidc-name-claim": "login"})
    assert site.ask(token)[1]["user"] == "@sso:admin"
    assert Site(new_cluster(), issuer, {"--oidc-proxy": proxy}).status(token) == HTTPStatus.SERVICE_UNAVAILABLE


@pytest.mark.parametrize(("flag", "value", "complaint"), [
    pytest.param("--oidc-issuer", "http://login.example.com", "must begin with https://", id="clear"),
    pytest.param("--oidc-audience", "", "needs --https, --oidc-audience", id="audience"),
    pytest.param("--oidc-roles", "platform=admin,on-call=viewer", "platform=admin", id="role"),
])
def test_bad_settings(folder, flag, value, complaint):
    flags = {"--data": folder / "data", "--tls": folder, "--https": "127.0.0.1:1", "--oidc-issuer": "https://127.0.0.1:1",
             "--oidc-audience": AUDIENCE, "--oidc-roles": ROLES, flag: value}
    done = subprocess.run([TIDECTL.with_name("tidemq-meta"), *(f"{name}={text}" for name, text in flags.items())],
                          capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode != 0, complaint in done.stderr) == (True, True), done.stderr
