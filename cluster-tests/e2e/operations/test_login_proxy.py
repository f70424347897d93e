"""People log in to the console in Chromium, through oauth2-proxy and a real provider. The settings and the command are the manual's."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest
from harness.clients import ROOT
from harness.cluster import TIDECTL
from harness.ports import listening_ports
from harness.wait import wait_until

HELPERS = Path(__file__).with_name("login-proxy.d")
PROVIDER_HOME = Path("/opt/tidemq-oidc-provider")
PAGE = ROOT / "docs/operating/single-sign-on.md"


@pytest.mark.slow
@pytest.mark.setup("sso")
def test_browser(new_cluster, folder, cleanup):
    proxy = shutil.which("oauth2-proxy", path="/opt/tidemq-oauth2-proxy/bin") or shutil.which("oauth2-proxy")
    assert proxy, "oauth2-proxy is not on the PATH. With micromamba installed, run: tools/setup sso"
    assert PROVIDER_HOME.exists(), "oidc-provider is not installed. Run: tools/setup sso"
    cluster = new_cluster()
    proxy_port, node_port, provider_port = (cluster.port_base + offset for offset in (8, 9, 108))
    page = PAGE.read_text()
    for written, local in {"https://login.example.com": f"http://127.0.0.1:{provider_port}", "0.0.0.0:443": f"127.0.0.1:{proxy_port}",
                           "mq.example.com": f"127.0.0.1:{proxy_port}", "meta-1.example.com:9703": f"127.0.0.1:{node_port}",
                           "--cookie-refresh=2m": "--cookie-refresh=1s", " oauth2-proxy --": f" exec {proxy} --"}.items():
        assert written in page
        page = page.replace(written, local)

    def serve(name, port, *command):
        with (folder / f"{name}.log").open("w") as log:
            server = cleanup.enter_context(subprocess.Popen(command, cwd=folder, stdout=log, stderr=log))
        cleanup.callback(server.kill)
        wait_until(lambda: server.poll() is not None or port in listening_ports(), f"{name} does not listen")
        assert server.poll() is None, (folder / f"{name}.log").read_text()

    (folder / "client.secret").write_text("secret-of-the-proxy")
    serve("provider", provider_port, "node", HELPERS / "provider.mjs", PROVIDER_HOME, str(provider_port),
          f"https://127.0.0.1:{proxy_port}/oauth2/callback")
    settings = {f"meta.{name}": value for name, value in re.findall(r"^(oidc-\S+) = (.*)$", page, re.MULTILINE)}
    cluster.start({"meta.https": f"127.0.0.1:{node_port}", **settings})
    cluster.run("instance", "create", "shop", "--replicas", 1)
    shutil.copy(cluster.folder / "ca.pem", folder)
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa", "-noenc", "-subj", "/CN=proxy",
                    "-keyout", "proxy.key", "-out", "proxy.pem"], cwd=folder, capture_output=True, check=True)
    serve("proxy", proxy_port, "bash", "-ec", re.search(r"```sh\n(openssl rand.*?)```", page, re.DOTALL)[1])

    visit = subprocess.run(["node", HELPERS / "visit.js", TIDECTL.parent, cluster.folder, folder, str(proxy_port)],
                           env=cluster.environment(), check=False)
    shutil.rmtree(folder / "profile", ignore_errors=True)
    assert visit.returncode == 0
