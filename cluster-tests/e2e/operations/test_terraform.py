"""OpenTofu manages a local cluster through the provider in tools/terraform."""
import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from harness.clients import until_ok
from harness.wait import wait_until

SOURCE = Path(__file__).resolve().parents[3] / "tools/terraform"
ADDRESS = "tidemq.internal/tidemq/tidemq"
GIVEN_SECRET = "the-secret-of-the-report"

pytestmark = [pytest.mark.slow, pytest.mark.setup("terraform", "clients")]

PROVIDER = f"""
terraform {{
  required_providers {{
    tidemq = {{ source = "{ADDRESS}" }}
  }}
}}
"""
SHOP = """
resource "tidemq_instance" "shop" {
  name        = "shop"
  replicas    = 1
  shards      = 4
  mode        = "Reserved"
  reserved    = 2000
  ratio       = 0.6
  retention   = "1d12h"
  max_storage = "500Gi"
  force_destroy = false
}
resource "tidemq_topic" "orders" {
  instance  = tidemq_instance.shop.id
  name      = "orders"
  type      = "NORMAL"
  queues    = 2
  retention = "1h30m"
  force_destroy = false
}
resource "tidemq_topic" "payments" {
  instance = tidemq_instance.shop.id
  name     = "payments"
  type     = "FIFO"
}
resource "tidemq_group" "billing" {
  instance     = tidemq_instance.shop.id
  name         = "billing"
  max_attempts = 5
  retry        = "fixed:1m30s"
}
resource "tidemq_group" "ledger" {
  instance = tidemq_instance.shop.id
  name     = "ledger"
  order    = "FIFO"
}
resource "tidemq_user" "app" {
  instance = tidemq_instance.shop.id
  name     = "app"
}
resource "tidemq_rule" "orders" {
  instance = tidemq_instance.shop.id
  user     = tidemq_user.app.access_key
  topic    = "orders*"
  actions  = ["PUB", "sub"]
}
resource "tidemq_rule" "billing" {
  instance = tidemq_instance.shop.id
  user     = tidemq_user.app.access_key
  group    = "billing"
  actions  = ["sub"]
}
resource "tidemq_rule" "outside" {
  instance = tidemq_instance.shop.id
  user     = tidemq_user.app.access_key
  topic    = "orders*"
  actions  = ["all"]
  deny     = true
  from     = ["198.51.100.7/32", "192.0.2.0/24"]
}
data "tidemq_endpoints" "shop" {
  instance = tidemq_instance.shop.id
}
output "endpoints" { value = data.tidemq_endpoints.shop.endpoints }
output "ca" { value = data.tidemq_endpoints.shop.ca }
output "access_key" { value = tidemq_user.app.access_key }
output "secret_key" {
  value     = tidemq_user.app.secret_key
  sensitive = true
}
"""
IDS = {"tidemq_instance.shop": "shop", "tidemq_topic.orders": "shop/orders", "tidemq_topic.payments": "shop/payments",
       "tidemq_group.billing": "shop/billing", "tidemq_group.ledger": "shop/ledger", "tidemq_user.app": "shop/app",
       "tidemq_rule.orders": "shop/app/allow/topic/orders*", "tidemq_rule.billing": "shop/app/allow/group/billing",
       "tidemq_rule.outside": "shop/app/deny/topic/orders*/192.0.2.0/24,198.51.100.7"}
REPORT = f"""
resource "tidemq_user" "report" {{
  instance   = "default"
  name       = "report"
  secret_key = "{GIVEN_SECRET}"
  keep_old   = "1h"
  role       = "Viewer"
}}
resource "tidemq_topic" "events" {{
  instance = "default"
  name     = "events"
}}
"""
# For each resource: what it always has, and a value other than the default for each remaining setting.
SETTINGS = {
    "tidemq_instance": ({"name": "all", "replicas": 1}, {
        "mode": "reserved", "reserved": 1000, "policy": "Standard", "ratio": 0.35, "max_tps": 1500, "shards": 5, "route": "access-point",
        "retention": "1.5d", "max_storage": "2GB", "max_delay": "168h", "broker_name": "broker-a", "spare_broker": True,
        "delay_levels": "1s 60s 24h", "max_pull_messages": 64, "auto_create_topics": True, "auto_queues": True, "open_routes": True}),
    "tidemq_topic": ({"instance": "default", "name": "all", "type": "lite"}, {
        "growth": "never", "permission": "Read", "max_send_tps": 100, "retention": "12h", "lite_ttl": "1h30m"}),
    "tidemq_group": ({"instance": "default", "name": "all"}, {
        "order": "fifo", "max_attempts": 3, "retry": "fixed:2s", "max_renew": "15m", "lite": "exclusive", "max_receive_tps": 100}),
    "tidemq_user": ({"instance": "default", "name": "all"}, {"role": "owner", "admin": True, "from": ["2001:DB8:0::/32", "192.0.2.1"]}),
}


def go(*words):
    assert shutil.which("go"), "Go is not installed. Run: tools/setup terraform"
    done = subprocess.run(words, cwd=SOURCE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout


class Tofu:
    """A working directory of OpenTofu. It keeps all that OpenTofu has printed and logged, so that a test can look for secrets."""

    def __init__(self, folder, plugins, variables):
        self.program = shutil.which("tofu", path=f"/opt/tidemq-opentofu/bin:{os.environ['PATH']}")
        assert self.program, "OpenTofu is not installed. Run: tools/setup terraform"
        self.folder, self.printed = folder, ""
        folder.mkdir()
        (folder / "provider.tf").write_text(PROVIDER)
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(folder), "TF_INPUT": "0", "TF_CLI_ARGS": "-no-color",
                            "TF_LOG": "trace", "TF_LOG_PATH": str(folder / "tofu.log"), **variables}
        self.run("init", f"-plugin-dir={plugins}")

    def write(self, text):
        (self.folder / "main.tf").write_text(text)

    def edit(self, old, new):
        text = (self.folder / "main.tf").read_text()
        assert old in text
        self.write(text.replace(old, new))

    def run(self, *words, status=0):
        """Returns the output, without the line breaks that OpenTofu puts into diagnostics."""
        done = subprocess.run([self.program, *words], cwd=self.folder, env=self.environment, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        assert done.returncode == status, f"tofu {' '.join(words)}: {done.stdout}"
        if "-json" not in words:  # This format shows sensitive values on purpose.
            self.printed += done.stdout
        return " ".join(done.stdout.split())

    def apply(self, *words, status=0):
        return self.run("apply", "-auto-approve", *words, status=status)

    def changes(self):
        """Returns the planned action for each resource that has one."""
        self.run("plan", "-out=plan")
        planned = json.loads(self.run("show", "-json", "plan"))["resource_changes"]
        return {one["address"]: "+".join(one["change"]["actions"]) for one in planned if one["change"]["actions"] != ["no-op"]}

    def assert_settled(self):
        self.run("plan", "-detailed-exitcode")

    def outputs(self):
        return {name: output["value"] for name, output in json.loads(self.run("output", "-json")).items()}

    def assert_hides(self, *secrets):
        shown = self.printed + (self.folder / "tofu.log").read_text()
        assert [secret for secret in secrets if secret in shown] == []


@pytest.fixture(scope="module")
def plugins(tmp_path_factory):
    folder = tmp_path_factory.mktemp("plugins")
    platform = "_".join(go("go", "env", "GOOS", "GOARCH").split()[-2:])
    go("go", "build", "-buildvcs=false", "-o", folder / ADDRESS / "0.1.0" / platform / "terraform-provider-tidemq")
    yield folder
    shutil.rmtree(folder)


@pytest.fixture
def cluster(new_cluster):
    cluster = new_cluster()
    cluster.start({"meta.https": f"127.0.0.1:{cluster.port_base + 9}"})
    return cluster


@pytest.fixture
def new_tofu(folder, cluster, plugins):
    def create(name, **credentials):
        return Tofu(folder / name, plugins, {"TIDEMQ_API_ENDPOINT": f"https://127.0.0.1:{cluster.port_base + 9}",
                                             "TIDEMQ_API_CA_FILE": str(cluster.folder / "ca.pem"), **credentials})
    return create


@pytest.fixture
def tofu(cluster, new_tofu):
    """OpenTofu with an administrator's API key, and the configuration SHOP."""
    tofu = new_tofu("tofu", TIDEMQ_API_KEY=cluster.query("api-key", "create", "terraform", "--role", "administrator")["key"])
    tofu.write(SHOP)
    return tofu


def test_source():
    """The Go code is formatted, and passes vet and its unit tests."""
    assert go("gofmt", "-l", ".") == ""
    go("go", "vet", "./...")
    go("go", "test", "./...")


def test_life_cycle(cluster, tofu, new_application):
    """One apply creates what an official client needs. Its messages can then be destroyed only by force."""
    tofu.apply()
    tofu.assert_settled()
    instance = cluster.query("instance", "show", "shop")
    assert (instance["mode"], instance["reserved"], instance["maxStorageBytes"]) == ("reserved", 2000, 500 << 30)
    outputs = tofu.outputs()
    assert (outputs["endpoints"], outputs["ca"]) == ([cluster.address()], (cluster.folder / "ca.pem").read_text())

    cluster.keys = outputs["access_key"], outputs["secret_key"]
    application = new_application("node")
    until_ok(application, "producer", "orders")
    until_ok(application, "simple", "billing", "orders")
    until_ok(application, "send", "orders", "hello", "-", 0)
    received = wait_until(lambda: until_ok(application, "receive", "billing", "orders", 1, 10000), "no message arrives")
    assert received[0].startswith("hello,")
    application.kill()

    refusal = "force_destroy = true"
    assert refusal in tofu.apply("-destroy", status=1)
    for old, new in ('"NORMAL"', '"delay"'), ('"orders"\n  type', '"renamed"\n  type'), ("replicas    = 1", "replicas    = 3"):
        tofu.edit(old, new)
        assert refusal in tofu.apply(status=1)
        tofu.write(SHOP)
    tofu.assert_settled()

    # The deletion checks again, because a message can arrive after the plan.
    tofu.run("plan", "-destroy", "-target=tidemq_topic.payments", "-out=plan")
    cluster.keys = cluster.add_user("sender", "--instance", "shop")
    application = new_application("node")
    until_ok(application, "producer", "payments")
    until_ok(application, "send", "payments", "late", "customer-1", 0)
    application.kill()
    assert refusal in tofu.run("apply", "plan", status=1)

    tofu.edit("force_destroy = false", "force_destroy = true")
    tofu.edit('"FIFO"\n}\nresource "tidemq_group"', '"FIFO"\n  force_destroy = true\n}\nresource "tidemq_group"')
    tofu.apply()
    output = tofu.apply("-destroy")
    assert "removes messages" in output and "Warning: all messages of topic orders were removed" in output
    assert [one["instance"] for one in cluster.query("instance", "list")] == ["default"]
    assert tofu.run("state", "list") == ""
    tofu.assert_hides(outputs["secret_key"], tofu.environment["TIDEMQ_API_KEY"])


def test_too_few_storage_nodes(cluster, tofu):
    """An instance that takes no messages gives a warning. Its messages cannot be counted, so only force destroys it."""
    tofu.edit("replicas    = 1", "replicas    = 3")
    assert "Warning: instance shop takes no messages" in tofu.apply()

    output = tofu.apply("-destroy", status=1)
    assert "messages of topic shop/orders cannot be counted" in output and "force_destroy = true" in output
    assert set(IDS) <= set(tofu.run("state", "list").split())

    tofu.edit("force_destroy = false", "force_destroy = true")
    tofu.edit('"FIFO"\n}\nresource "tidemq_group"', '"FIFO"\n  force_destroy = true\n}\nresource "tidemq_group"')
    tofu.apply()
    assert "Deleting topic shop/orders may remove messages" in tofu.apply("-destroy")
    assert [one["instance"] for one in cluster.query("instance", "list")] == ["default"]


def test_drift(cluster, tofu):
    """Growth is no drift. Changes and deletions by hand are drift, and an apply undoes them."""
    def by_hand(command):
        cluster.run(*command.split(), *(() if command.startswith("instance") else ("--instance", "shop")))

    tofu.apply()
    by_hand("instance update shop --shards 6")
    by_hand("topic update orders --queues 8")
    tofu.run("plan", "-refresh-only", "-detailed-exitcode")
    tofu.assert_settled()

    first_secret = tofu.outputs()["secret_key"]
    for command in ("instance update shop --reserved 3000", "topic update orders --permission read", "topic delete payments",
                    "group update billing --max-attempts 9", "user rotate app", "acl grant app --topic orders* --actions delete",
                    "acl revoke app --group billing"):
        by_hand(command)
    assert tofu.changes() == {
        "tidemq_instance.shop": "update", "tidemq_topic.orders": "update", "tidemq_topic.payments": "create",
        "tidemq_group.billing": "update", "tidemq_user.app": "update", "tidemq_rule.orders": "update", "tidemq_rule.billing": "create",
        "data.tidemq_endpoints.shop": "read"}
    tofu.apply()
    tofu.assert_settled()
    assert tofu.outputs()["secret_key"] != first_secret
    tofu.assert_hides(first_secret, tofu.outputs()["secret_key"])

    by_hand("instance delete shop --yes")
    assert tofu.changes() == dict.fromkeys(IDS, "create") | {"data.tidemq_endpoints.shop": "read"}


def test_changes(cluster, tofu):
    """Settings change in place, a shorter retention gives a warning, and invalid values are refused in the plan."""
    tofu.apply()
    cluster.run("instance", "update", "shop", "--shards", 6)
    for old, new in (('"Reserved"\n  reserved    = 2000', '"cumulative"'), ("shards      = 4", "shards      = 5"), ('"1h30m"', '"1h"'),
                     ("queues    = 2", "queues    = 3"), ('  max_storage = "500Gi"\n', ""), ('["PUB", "sub"]', '["sub", "get"]'),
                     ('name     = "app"', 'name     = "app"\n  secret_version = 2\n  keep_old = "1h"\n  admin = true')):
        tofu.edit(old, new)
    output = tofu.apply()
    assert "A shorter retention removes messages" in output and "Warning: the retention shrinks" in output
    tofu.assert_settled()
    assert cluster.query("instance", "show", "shop")["mode"] == "cumulative"
    assert cluster.query("topic", "show", "orders", "--instance", "shop")["queues"] == 3
    assert cluster.query("user", "show", "app", "--instance", "shop")["oldSecretUntil"]

    tofu.edit('"FIFO"\n}\nresource "tidemq_group"', '"delay"\n}\nresource "tidemq_group"')
    tofu.edit('name     = "app"', 'name     = "other"')
    assert tofu.changes() == {address: "delete+create" for address in IDS if address.endswith("payments") or "/app" in IDS[address]}
    tofu.apply()
    tofu.assert_settled()

    tofu.edit('"1d12h"', '"a week"')
    assert "is not a duration" in tofu.run("plan", status=1)


def test_every_setting(tofu):
    """Each setting can be given at the creation, be omitted, and be given again. The cluster agrees with the state each time."""
    tofu.write("")
    for has_settings in True, False, True:
        resources = {kind: {"all": always | (settings if has_settings else {})} for kind, (always, settings) in SETTINGS.items()}
        (tofu.folder / "all.tf.json").write_text(json.dumps({"resource": resources}))
        assert set(tofu.changes()) == {f"{kind}.all" for kind in SETTINGS}
        tofu.apply()
        tofu.assert_settled()


def test_import(tofu):
    """A creation does not adopt what exists. After an import, the plan is empty although the spellings differ."""
    tofu.apply()
    tofu.run("state", "rm", "tidemq_topic.orders", "tidemq_group.billing", "tidemq_rule.billing")
    assert tofu.apply(status=1).count("already exists") == 3
    for address in "tidemq_user.app", "tidemq_instance.shop":
        tofu.run("state", "rm", address)
        assert "import it" in tofu.apply(f"-target={address}", status=1)

    (tofu.folder / "terraform.tfstate").unlink()
    tofu.write(SHOP + "".join(f'import {{\n  to = {address}\n  id = "{name}"\n}}\n' for address, name in IDS.items()))
    assert f"{len(IDS)} imported, 0 added, 0 changed, 0 destroyed" in tofu.apply()
    tofu.assert_settled()


def test_owner(cluster, new_tofu):
    """An owner manages its instance with its own keys, but cannot create an instance. Its users get a suffix."""
    key, secret = cluster.add_user("lead", "--role", "owner")
    tofu = new_tofu("owner", TIDEMQ_API_ACCESS_KEY=key, TIDEMQ_API_SECRET_KEY=secret)
    tofu.write(REPORT)
    tofu.apply()
    tofu.assert_settled()
    suffixed = "reportI" + cluster.query("instance", "show", "default")["id"]
    assert cluster.query("user", "show", suffixed)["role"] == "viewer"

    tofu.run("state", "rm", "tidemq_user.report")
    tofu.run("import", "tidemq_user.report", f"default/{suffixed}")
    assert tofu.changes() == {"tidemq_user.report": "update"}  # The API does not return the secret.
    tofu.apply()
    tofu.edit(GIVEN_SECRET, GIVEN_SECRET + "-2")
    tofu.apply()
    tofu.assert_settled()

    tofu.write(SHOP)
    assert "HTTP 403" in tofu.apply(status=1)
    assert suffixed not in cluster.run("user", "list")
    tofu.assert_hides(secret, GIVEN_SECRET)
