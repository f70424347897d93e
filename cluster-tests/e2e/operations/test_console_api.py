"""The console's HTTP API for topics, groups, users, instances and reports. Site.do() also checks each answer's schema and the audit."""
import csv
import io
import json
import re
from pathlib import Path

import pytest
from console_browser import DAY, avoid_end_of
from console_site import BOSS, DENIED, NARROW, OPERATOR, SMALL, site_fixture  # noqa: F401
from harness.wait import wait_until

FLAG = "--help|50%"  # A name that looks like a flag is a name.


def test_every_route(site):
    """The routes without a command of tidectl work. For each other route, one of the tests requires that."""
    plain = {name for name, route in site.routes.items() if "x-command" not in route.spec} | {"audit"}
    for name in sorted(plain - {"logout"}):
        site.do(OPERATOR, name)
    sources = "".join(path.read_text() for path in Path(__file__).parent.glob("test_console_api*.py"))
    assert not set(site.routes) - plain - set(re.findall(r'site\.do\([^,]+, "(\w+)"', sources))


def test_settings(site):
    """A change keeps the other settings, and the API and tidectl list the same topics."""
    site.do(BOSS, "createTopic", topic=FLAG, queues=1)
    assert site.do(BOSS, "updateTopic", topic=FLAG, queues=2)["queues"] == 2
    site.do(BOSS, "createGroup", group="fresh", retry="fixed:5s")
    assert site.do(BOSS, "updateGroup", group="fresh", maxAttempts=4)["retry"] == "fixed:5s"
    assert site.do(BOSS, "listTopics", settings=True) == site.cluster.query("topic", "list", "--settings")
    site.do(BOSS, "pauseGroup", group="fresh")
    assert site.do(BOSS, "showGroup", group="fresh")["paused"] is True
    site.do(BOSS, "resumeGroup", group="fresh")
    assert site.do(BOSS, "showGroup", group="fresh")["paused"] is False


def add_backlog(site):
    site.do(BOSS, "createTopic", topic=FLAG, queues=2)
    site.do(BOSS, "createGroup", group="fresh")
    for _ in range(3):
        site.do(BOSS, "sendMessage", topic=FLAG, body="x")


def test_reset(site):
    """A preview changes nothing. After the reset, the topic shows the lag, and the overview begins with this group."""
    add_backlog(site)
    assert site.do(BOSS, "resetGroup", group="fresh", topic=FLAG, to="earliest", dryRun=True)["topics"][0]["lag"] == 3
    assert not site.do(BOSS, "showGroup", group="fresh")["topics"]
    site.do(BOSS, "resetGroup", group="fresh", topic=FLAG, to="earliest", confirm="fresh")
    wait_until(lambda: [(row["group"], row["lag"]) for row in site.do(BOSS, "showTopic", topic=FLAG)["groups"]] == [("fresh", 3)],
               "the topic does not show the lag")
    wait_until(lambda: [row["group"] for row in site.do(BOSS, "overview")["behind"]][:1] == ["fresh"], "another group is first")


def test_removal(site):
    """Only an operator may shorten a retention, purge and delete."""
    add_backlog(site)
    site.refused(403, BOSS, "updateTopic", topic=FLAG, retention="1h")
    site.do(OPERATOR, "updateTopic", topic=FLAG, retention="1h")
    for longer in "2h", "0s":
        site.do(BOSS, "updateTopic", topic=FLAG, retention=longer)
    site.refused(403, BOSS, "purgeTopic", topic=FLAG, confirm=FLAG)
    site.refused(400, OPERATOR, "purgeTopic", topic=FLAG)
    before = site.do(OPERATOR, "purgeTopic", topic=FLAG, dryRun=True)["before"]
    assert site.do(OPERATOR, "purgeTopic", topic=FLAG, before=before, confirm=FLAG)["removed"] == 3
    site.refused(403, BOSS, "deleteTopic", topic=FLAG, confirm=FLAG)
    site.do(OPERATOR, "deleteTopic", topic=FLAG, confirm=FLAG)
    site.do(OPERATOR, "deleteGroup", group="fresh", confirm="fresh")
    assert "fresh" not in [group["group"] for group in site.do(BOSS, "listGroups")]


def test_users(site):
    """An admin manages a user, whose name cannot collide with another tenant's. Rules apply to the browser's address."""
    user = site.do(BOSS, "createUser", user="rivaladmin")["accessKey"]
    assert user.startswith("rivaladminI")
    site.secrets[user] = site.do(BOSS, "rotateUser", user=user, confirm=user)["secretKey"]
    site.refused(403, user, "listUsers")
    assert site.do(BOSS, "updateUser", user=user, admin=True)["admin"] and site.do(user, "listUsers")
    site.do(BOSS, "grantRule", user=user, topic="demo", actions="get", **{"from": "10.0.0.0/8"})
    site.do(BOSS, "grantRule", user=user, topic="opentopic", actions="get", **{"from": "127.0.0.0/8"})
    assert [topic["topic"] for topic in site.do(user, "listTopics")] == ["opentopic"]
    assert site.do(user, "showTopic", topic="opentopic")["may"] == ["get"]
    site.refused(403, user, "searchTopic", topic="opentopic")
    assert site.do(user, "searchMessages", key="openkey")["messages"] == []
    site.refused(403, user, "listBills")
    site.do(BOSS, "revokeRule", user=user, topic="demo")
    assert [rule["pattern"] for rule in site.do(BOSS, "listRules", user=user)] == ["opentopic"]
    site.do(BOSS, "deleteUser", user=user, confirm=user)


def test_no_escalation(site):
    """An admin may not grant `delete`, take over a user that has it, claim a network, or revoke its own deny rule."""
    site.add_user("plain")
    site.refused(403, BOSS, "grantRule", user="plain", topic="*", actions="all")
    site.refused(403, BOSS, "rotateUser", user=NARROW, confirm=NARROW)
    site.refused(403, BOSS, "updateUser", user="plain", **{"from": "0.0.0.0/0"})
    site.refused(403, BOSS, "createUser", user="net", **{"from": "0.0.0.0/0"})
    site.refused(403, DENIED, "revokeRule", user=DENIED, topic="hid*")


def test_instances(site):
    """An administrator's key creates, changes and deletes an instance. An admin reads its own data."""
    site.secrets["@key"] = site.cluster.query("api-key", "create", "pipeline", "--role", "administrator")["key"]
    site.do("@key", "createInstance", instance="brief", replicas=1, shards=1)
    site.do("@key", "updateInstance", instance="brief", maxDelay="1h")
    assert site.do(OPERATOR, "showInstance", instance="brief")["maxDelayMs"] == 3_600_000
    site.do("@key", "deleteInstance", instance="brief", confirm="brief")
    assert "CERTIFICATE" in site.do(BOSS, "showEndpoints")["ca"] and site.do(BOSS, "showUser", user=BOSS)["admin"]


def test_mirrors(site):
    """An operator sees all mirrors, and a user its own without their runner. `topic` is no pattern, and no request names a source."""
    site.add_mirrors()
    figures = [(row["topic"], row["mirror"], row["copied"], row["skipped"], "runner" in row) for row in site.do(OPERATOR, "listMirrors")]
    assert figures == [(topic, "following", 1, 0, True) for topic in ("hidcopy", "opencopy")]
    assert [(row["topic"], "runner" in row) for row in site.do(NARROW, "listMirrors")] == [("opencopy", False)]
    assert [site.do(login, "overview")["mirroredTopics"] for login in (OPERATOR, NARROW)] == [2, 1]
    assert [len(site.do(NARROW, "listMirrors", topic=topic)) for topic in ("opencopy", "hidcopy", "opentopic", "*")] == [1, 0, 0, 0]
    site.refused(400, OPERATOR, "listMirrors", **{"from": site.cluster.address("meta-1", "http")})
    site.cluster.run("mirror", "switch", "--all", "--source-gone")
    assert {row["state"] for row in site.do(OPERATOR, "listMirrors")} == {"switched"}


@pytest.fixture
def one_day():
    """Two readings of today's bill are compared."""
    avoid_end_of(DAY, 120)


def test_bill(one_day, site):
    day = wait_until(lambda: (bill := site.do(BOSS, "listBills"))["total"] > 0 and bill, "today costs nothing")
    assert day["total"] == sum(hour["total"] for hour in day["hours"])
    assert site.do(BOSS, "listBills", month=day["period"][:7])["hours"][0]["hour"] == day["hours"][0]["hour"]
    assert site.do(BOSS, "listBills", day="2020-02-29")["hours"] == []
    site.refused(400, BOSS, "listBills", day="2021-02-29")
    assert site.cluster.query("bill", "list", "--day", "2020-02-29")["to"] == "2020-03-01T00:00:00.000Z"


def test_bill_as_csv(one_day, site):
    """No cell is a formula, the last row is the total, and tidectl prints the same."""
    site.cluster.run("instance", "create", *SMALL, "--timeout", "120s", "--", "-1-1")
    rows = list(csv.DictReader(io.StringIO(site.do(OPERATOR, "listBills", instance="-1-1", format="csv").body.decode())))
    assert {row["instance"] for row in rows} == {"'-1-1"} and rows[-1]["item"] == "total"
    assert abs(float(rows[-1]["amount"]) - sum(float(row["amount"]) for row in rows[:-1])) < 1e-9
    printed = site.cluster.run("bill", "list", "--instance=-1-1", "--month", site.do(BOSS, "listBills")["period"][:7], "--csv")
    assert next(csv.DictReader(io.StringIO(printed))) == rows[0]


def test_nodes(site):
    def nodes():
        return {node["role"]: node for node in site.do(OPERATOR, "nodes")["nodes"]}

    wait_until(lambda: nodes()["storage"]["usedBytes"] > 0 and nodes()["compute"]["shards"] > 0, nodes)
    assert site.do(OPERATOR, "bucket")["state"] == "none"
    assert "compute-1" in [event["subject"] for event in site.do(OPERATOR, "events")]
    wanted = [finding["id"] for finding in site.cluster.query("cluster", "health")["findings"]]
    assert [finding["id"] for finding in site.do(OPERATOR, "findings")["findings"]] == wanted


def test_findings(site):
    """A finding names its group, and tidectl has a line for each finding."""
    def paused():
        return [about for one in site.do(OPERATOR, "findings")["findings"] if one["id"] == "group.paused" for about in one["about"]]

    for instance in "default", "rival":
        site.cluster.run("group", "create", "resting", "--instance", instance)
        site.cluster.run("group", "pause", "resting", "--instance", instance)
    wait_until(lambda: {"kind": "group", "name": "resting", "instance": "rival"} in paused(), paused)
    text = site.cluster.attempt("cluster", "health").stdout
    assert "group.paused  default\n" in text and "group.paused  rival\n" in text


def test_audit(site):
    """An admin reads the audit of its instance, in words. Its pages go back from the newest entry without gaps or repeats."""
    whole = site.do(BOSS, "instanceAudit", limit=10000)
    assert {entry["instance"] for entry in whole} == {"default"}
    details = [entry["details"] for entry in whole if (entry["command"], entry["object"]) == ("topic_create", "opendelay")]
    assert details == ["type=delay queues=1 permission=read-write"]
    paged = whole[-1:]  # A record that is written meanwhile is newer than all of `whole`.
    for _ in range(4):
        paged = site.do(BOSS, "instanceAudit", limit=len(whole) // 3 + 1, before=int(paged[0]["id"])) + paged
    assert paged == whole


def with_token(site, token, method, path, body=None):
    return site.send(OPERATOR, method, path, body, Authorization=f"Bearer {token}")


def test_token_rights(site):
    """A token stands for its user under the present rules. It does not contain the secret, and buys no new token."""
    site.add_user("visitor")
    issued, secret = site.do("visitor", "login"), site.secrets["visitor"]
    token, send = issued["token"], ("POST", "/instances/default/topics/opentopic/messages", json.dumps({"body": "x", "dryRun": True}))
    assert secret not in json.dumps(issued) and secret.encode() not in bytes.fromhex(token)
    assert with_token(site, token, "GET", "/session").json["user"] == "visitor"
    assert with_token(site, token, *send).status == 200
    site.do(OPERATOR, "grantRule", user="visitor", topic="opentopic", actions="pub", deny=True)
    assert [with_token(site, token, *request).status for request in (send, ("GET", "/nodes"), ("POST", "/login"))] == [403] * 3
    assert {with_token(site, bad, "GET", "/session").status for bad in (token[:-2], token + "00", "f" * 4000, secret)} == {401}


def test_token_life(site):
    """A token survives a restart. A logout ends it, and a rotation ends those of its user."""
    tokens = [site.do(login, "login")["token"] for login in (BOSS, NARROW, OPERATOR)]
    site.restart()
    wait_until(lambda: all(with_token(site, token, "GET", "/session").status == 200 for token in tokens), "a token is refused")
    assert site.call(BOSS, "logout", {"Authorization": f"Bearer {tokens[0]}"}).status == 200
    site.do(OPERATOR, "rotateUser", user=NARROW, confirm=NARROW)
    assert [with_token(site, token, "GET", "/session").status for token in tokens[:2]] == [401, 401]
    assert with_token(site, tokens[2], "GET", "/nodes").status == 200


def test_login_origin(site):
    """Another site, the port without TLS and a link get no token. A proxy that changes Host does."""
    for headers in {"X-TideMQ-Request": ""}, {"Sec-Fetch-Site": "cross-site"}:
        assert site.call(NARROW, "login", headers).status == 403
    assert site.call(None, "login").status == 403
    assert site.send(NARROW, "GET", "/login").status == 405
    assert site.call(NARROW, "login", {"Origin": "https://proxy.example", "Sec-Fetch-Site": "same-origin"}).status == 200
