"""The checks of cluster-tests/e2e/operations/console-api.      run.py BIN CLUSTER-DIR HTTPS-PORT"""

import base64
import csv
import io
import sys
from http import HTTPStatus
from pathlib import Path
from typing import Any

import clients
import isolation
import logins
import newest
from api_site import OPERATOR, Site, soon
from check import check, summarize

site = Site(Path(sys.argv[1]), Path(sys.argv[2]), int(sys.argv[3]))
BOSS, NARROW, DENIED = "boss", "narrow", "denied"
worked: set[str] = set()
misfits: list[str] = []
unaudited: list[str] = []


def newest_entry() -> Any:
    return site.call(OPERATOR, "audit", limit=1).json[0]


def do(login: str, name: str, /, **values: Any) -> Any:
    """Calls a route that has to work. Compares its answer with the schema, and looks for a change in the audit."""
    route = site.routes[name]
    is_change = route.method != "GET" and name != "login" and not values.get("dryRun")
    before = newest_entry() if is_change else None
    answer = site.call(login, name, None, **values)
    if answer.status != HTTPStatus.OK:
        raise RuntimeError(f"{name} {str(values)[:200]}: {answer.status} {answer.body[:300]!r}")
    worked.add(name)
    if is_change and not soon(lambda: (entry := newest_entry()) != before and entry["user"].split(":")[0] == login, 10):
        unaudited.append(name)
    if not answer.headers["content-type"].startswith("application/json"):
        return answer
    if not values.get("dryRun"):
        misfits.extend(site.faults(answer.json, route.spec["responses"]["200"]["content"]["application/json"]["schema"], name))
    return answer.json


def refused(status: int, what: str, login: str | None, name: str, headers: dict[str, str] | None = None, /, **values: Any) -> None:
    answer = site.call(login, name, headers, **values)
    check(answer.status == status and answer.json["error"], what, (answer.status, answer.body[:300]))


def send(topic: str, text: str, **more: Any) -> str:
    answer = site.call(OPERATOR, "sendMessage", topic=topic, body=text, key=[text, "shared"], **more)
    return str(answer.json["receipts"][0]["messageId"])


def add_user(name: str, **more: Any) -> None:
    site.secrets[name] = do(OPERATOR, "createUser", user=name, **more)["secretKey"]


def fill(prefix: str, instance: str) -> dict[str, list[str]]:
    """Makes topics, a group and messages of every kind. Returns their names by the parameter that takes them."""
    topics = [f"{prefix}topic", f"{prefix}delay", f"{prefix}deals"]
    for topic, kind in zip(topics, ["normal", "delay", "transaction"], strict=True):
        site.tidectl("topic", "create", topic, "--type", kind, "--queues", "1", "--instance", instance)
    site.tidectl("group", "create", f"{prefix}group", "--max-attempts", "1", "--instance", instance)
    extras: list[dict[str, Any]] = [{}, {"delay": "1h"}, {"leaveOpen": True}]
    ids = [send(topic, f"{prefix}key", instance=instance, **more) for topic, more in zip(topics, extras, strict=True)]
    names = {"topic": [topics[0], f"%DLQ%{prefix}group"], "group": [f"{prefix}group"], "key": [f"{prefix}key"]}
    return names | {"id": ids, "topic of id": topics}


def dead_letters(login: str, group: str) -> Any:
    return site.call(login, "listDeadLetters", group=group).json["messages"]


def have_died(group: str) -> bool:
    """A shard moves a message to the dead letters when its group asks for the next one."""
    for topic in ["opentopic", "hidtopic"]:
        site.output("message", "receive", topic, "--group", group, "--wait", "100ms", is_checked=False)
    return len(dead_letters(OPERATOR, group)) == 2


def check_topics_and_groups() -> None:
    name = "--help|50%"
    do(BOSS, "createTopic", topic=name, queues=1)
    check(do(BOSS, "updateTopic", topic=name, queues=2)["queues"] == 2, "a name that looks like a flag is a name")
    do(BOSS, "createGroup", group="fresh", retry="fixed:5s")
    check(do(BOSS, "updateGroup", group="fresh", maxAttempts=4)["retry"] == "fixed:5s", "a change keeps the other settings")
    listed = do(BOSS, "listTopics", settings=True)
    check(listed == site.tidectl("topic", "list", "--settings"), "the API and tidectl list the same topics")

    cursor = do(BOSS, "tailTopic", topic=name, noWait=True)["cursor"]
    sent = do(BOSS, "sendMessage", topic=name, body="-", key="a", tag="t", properties={"lang": "=zh"})["receipts"][0]["messageId"]
    found = do(BOSS, "tailTopic", topic=name, cursor=cursor)["messages"]
    check([(m["messageId"], m["body"], m["properties"]) for m in found] == [(sent, "-", {"lang": "=zh"})], "a tail sees a send", found)
    check([m["messageId"] for m in do(BOSS, "searchTopic", topic=name, since="-1h")["messages"]] == [sent], "a search finds it")
    check(do(BOSS, "searchMessages", key="no such key")["messages"] == [], "a search without a match is an empty list")
    refused(404, "a search in an unknown topic is not", BOSS, "searchTopic", topic="nowhere", key="a")

    body = bytes(range(256)) * 4096 * 4
    large = do(BOSS, "sendMessage", topic=name, bodyBase64=base64.b64encode(body).decode())["receipts"][0]["messageId"]
    shown = do(BOSS, "showMessage", id=large)["messages"][0]
    check(shown["bodyBytes"] == len(body) and len(shown["bodyBeginBase64Url"]) < 90000, "a body of 4 MiB is shown cut")
    check(do(BOSS, "showMessage", id=large, topic=name, since="-1h")["messages"], "a search by id takes a topic and a time range")
    refused(404, "and finds nothing outside that range", BOSS, "showMessage", id=large, until="-1h")
    download = do(BOSS, "messageBody", id=large)
    check(download.body == body and "attachment" in download.headers["content-disposition"], "and is downloaded whole")

    preview = do(BOSS, "resetGroup", group="fresh", topic=name, to="earliest", dryRun=True)
    check(preview["topics"][0]["lag"] == 2 and not do(BOSS, "showGroup", group="fresh")["topics"], "a preview changes nothing")
    do(BOSS, "resetGroup", group="fresh", topic=name, to="earliest", confirm="fresh")
    check(soon(lambda: {"group": "fresh", "lag": 2}.items() <= next(iter(do(BOSS, "showTopic", topic=name)["groups"]), {}).items()),
          "a topic shows the lag of its groups")
    check(soon(lambda: do(BOSS, "overview")["behind"][0]["group"] == "fresh"), "the overview begins with the group that is most behind")
    for operation, is_paused in ("pauseGroup", True), ("resumeGroup", False):
        do(BOSS, operation, group="fresh")
        check(do(BOSS, "showGroup", group="fresh")["paused"] is is_paused, f"{operation} has its effect")
    refused(403, "an admin may not shorten a retention", BOSS, "updateTopic", topic=name, retention="1h")
    do(OPERATOR, "updateTopic", topic=name, retention="1h")
    for longer in "2h", "0s":
        do(BOSS, "updateTopic", topic=name, retention=longer)
    refused(403, "an admin may not purge", BOSS, "purgeTopic", topic=name, confirm=name)
    refused(400, "a purge needs confirmation", OPERATOR, "purgeTopic", topic=name)
    before = do(OPERATOR, "purgeTopic", topic=name, dryRun=True)["before"]
    check(do(OPERATOR, "purgeTopic", topic=name, before=before, confirm=name)["removed"] == 2, "an operator purges the topic")
    refused(403, "an admin may not delete", BOSS, "deleteTopic", topic=name, confirm=name)
    do(OPERATOR, "deleteTopic", topic=name, confirm=name)
    do(OPERATOR, "deleteGroup", group="fresh", confirm="fresh")
    check("fresh" not in [group["group"] for group in do(BOSS, "listGroups")], "an operator may")


def check_users() -> None:
    made = do(BOSS, "createUser", user="rivaladmin")
    user = made["accessKey"]
    check(user.startswith("rivaladminI"), "an admin's new user cannot collide with another tenant's", made["accessKey"])
    site.secrets[user] = do(BOSS, "rotateUser", user=user, confirm=user)["secretKey"]
    refused(403, "a plain user may not list users", user, "listUsers")
    check(do(BOSS, "updateUser", user=user, admin=True)["admin"] and do(user, "listUsers"), "an admin may")
    do(BOSS, "grantRule", user=user, topic="demo", actions="get", **{"from": "10.0.0.0/8"})
    do(BOSS, "grantRule", user=user, topic="opentopic", actions="get", **{"from": "127.0.0.0/8"})
    check([topic["topic"] for topic in do(user, "listTopics")] == ["opentopic"], "rules apply to the browser's address")
    check(do(user, "showTopic", topic="opentopic")["may"] == ["get"], "a topic says what the user may do")
    refused(403, "get does not show bodies", user, "searchTopic", topic="opentopic")
    check(do(user, "searchMessages", key="openkey")["messages"] == [], "also not in a search of all topics")
    refused(403, "a restricted user may not see the bill", user, "listBills")
    do(BOSS, "revokeRule", user=user, topic="demo")
    check([rule["pattern"] for rule in do(BOSS, "listRules", user=user)] == ["opentopic"], "a rule is revoked")
    refused(403, "an admin may not grant delete", BOSS, "grantRule", user=user, topic="*", actions="all")
    refused(403, "nor take over a user that has it", BOSS, "rotateUser", user=NARROW, confirm=NARROW)
    refused(403, "nor claim a network", BOSS, "updateUser", user=user, **{"from": "0.0.0.0/0"})
    refused(403, "nor create a user with one", BOSS, "createUser", user="net", **{"from": "0.0.0.0/0"})
    refused(403, "an admin with a deny rule may not revoke it", DENIED, "revokeRule", user=DENIED, topic="hid*")
    do(BOSS, "deleteUser", user=user, confirm=user)
    check({entry["instance"] for entry in do(BOSS, "instanceAudit")} == {"default"}, "an admin reads the audit of its instance")


def add_mirrors() -> None:
    """Copies one visible and one hidden topic from another instance, so that the isolation checks meet mirrored topics too."""
    site.tidectl("instance", "create", "origin", "--shards", "1", "--replicas", "1")
    for topic in ["opencopy", "hidcopy"]:
        site.tidectl("topic", "create", topic, "--queues", "1", "--instance", "origin")
        site.tidectl("message", "send", topic, "copied", "--instance", "origin")
    source = ["--from-meta", site.rpc, "--from-keys", str(site.directory / "operator"), "--from-instance", "origin"]
    site.output("mirror", "run", *source, "--until-caught-up", "--timeout", "60s")


def check_mirrors() -> None:
    listed = do(OPERATOR, "listMirrors")
    figures = [(row["topic"], row["mirror"], row["copied"], row["skipped"], "runner" in row) for row in listed]
    check(figures == [(topic, "following", 1, 0, True) for topic in ["hidcopy", "opencopy"]], "an operator sees all mirrors", listed)
    seen = do(NARROW, "listMirrors")
    check([(row["topic"], "runner" in row) for row in seen] == [("opencopy", False)], "a user sees its own, without the runner", seen)
    check([do(login, "overview")["mirroredTopics"] for login in [OPERATOR, NARROW]] == [2, 1], "the overview counts them")
    named = [len(do(NARROW, "listMirrors", topic=topic)) for topic in ["opencopy", "hidcopy", "opentopic", "*"]]
    check(named == [1, 0, 0, 0], "`topic` names one visible mirror, and is no pattern", named)
    refused(400, "a request cannot name a source", OPERATOR, "listMirrors", **{"from": site.clear})
    site.tidectl("mirror", "switch", "--all", "--source-gone")  # Otherwise the stopped mirror would become a finding.
    check({row["state"] for row in do(OPERATOR, "listMirrors")} == {"switched"}, "a switched topic stays in the list")


def check_reports() -> None:
    day = do(BOSS, "listBills")
    month = do(BOSS, "listBills", month=day["period"][:7])
    check(day["total"] == sum(hour["total"] for hour in day["hours"]) > 0, "a day's total is the sum of its hours", day)
    check([hour["hour"] for hour in month["hours"]][:1] == [day["hours"][0]["hour"]], "its month has the same hours")
    check(do(BOSS, "listBills", day="2020-02-29")["hours"] == [], "a day before the instance has none")
    refused(400, "a day that does not exist is refused", BOSS, "listBills", day="2021-02-29")
    site.tidectl("instance", "create", "--shards", "1", "--replicas", "1", "--", "-1-1")
    rows = list(csv.DictReader(io.StringIO(do(OPERATOR, "listBills", instance="-1-1", format="csv").body.decode())))
    check({row["instance"] for row in rows} == {"'-1-1"}, "no cell of the CSV is a formula", rows[:1])
    total = sum(float(row["amount"]) for row in rows[:-1])
    check(rows[-1]["item"] == "total" and abs(float(rows[-1]["amount"]) - total) < 1e-9, "its last row is the total", rows[-1])
    printed = site.output("bill", "list", "--instance=-1-1", "--month", month["period"], "--csv").decode()
    check(next(csv.DictReader(io.StringIO(printed))) == rows[0], "tidectl prints the same CSV", printed)
    check(site.tidectl("bill", "list", "--day", "2020-02-29")["to"] == "2020-03-01T00:00:00.000Z", "a day ends at midnight")
    nodes = {node["role"]: node for node in do(OPERATOR, "nodes")["nodes"]}
    check(nodes["storage"]["usedBytes"] > 0 and nodes["compute"]["shards"] > 0, "nodes have their disk and their shards", nodes)
    check(do(OPERATOR, "bucket")["state"] == "none", "the cluster has no bucket")
    check(any(event["subject"] == "compute-1" for event in do(OPERATOR, "events")), "events name the nodes")
    wanted = [finding["id"] for finding in site.tidectl("cluster", "health")["findings"]]
    check([finding["id"] for finding in do(OPERATOR, "findings")["findings"]] == wanted, "the findings are those of tidectl")
    for name, route in site.routes.items():
        if ("x-command" not in route.spec and name != "logout") or name == "audit":
            do(OPERATOR, name)


def check_messages(opened: dict[str, list[str]]) -> None:
    """Acts as the restricted user on what it may change."""
    plain, delayed, half = opened["id"]
    found = do(NARROW, "searchMessages", key="shared", limit=4)  # three messages and a dead letter
    check({m["messageId"] for m in found["messages"]} == set(opened["id"]) and not found["more"], "hidden messages use up no limit")
    check(do(NARROW, "messageBody", id=plain).body == b"openkey", "a restricted user downloads its own message")
    check([m["messageId"] for m in do(NARROW, "listDeadLetters", group="opengroup")["messages"]] == [plain], "and its dead letter")
    do(OPERATOR, "grantRule", user=NARROW, topic="opentopic", actions="sub", deny=True)
    refused(404, "a visible topic that it may not read is not resent", NARROW, "resendDeadLetters", group="opengroup", id=plain)
    refused(404, "and is not marked", NARROW, "handleDeadLetters", group="opengroup", id=[plain])
    refused(404, "revoking an allow rule leaves that deny rule", OPERATOR, "revokeRule", user=NARROW, topic="opentopic", allow=True)
    do(OPERATOR, "revokeRule", user=NARROW, topic="opentopic", deny=True, **{"from": "none"})
    check(do(NARROW, "handleDeadLetters", group="opengroup", id=[plain, plain])["handled"] == 1, "it marks the dead letter as handled")
    marked = do(NARROW, "handleDeadLetters", group="opengroup", all=True, dryRun=True)
    check((marked["handled"], marked["handledBefore"]) == (0, 1), "marking all leaves out hidden topics", marked)
    unhandled = do(OPERATOR, "listDeadLetters", group="opengroup", unhandled=True)["messages"]
    check([(m["originTopic"], m["handled"]) for m in unhandled] == [("hidtopic", False)], "so that letter is unhandled", unhandled)
    shown = do(BOSS, "showGroup", group="opengroup")
    check((shown["deadLetters"], shown["unhandledDeadLetters"]) == (2, 1), "the group counts it", shown)
    check(soon(lambda: (sums := do(BOSS, "overview"))["deadLetters"] and sums["unhandledDeadLetters"] == sums["deadLetters"] - 1),
          "the overview leaves out the handled one")
    check(do(NARROW, "resendDeadLetters", group="opengroup", id=plain)["resent"] == 1, "it resends the dead letter")
    events = [event["event"] for event in do(NARROW, "messageStory", id=plain)["events"]]
    check(events == ["sent", "reset", "delivered", "dead-lettered", "resent"], "the story tells all of it", events)
    site.call(NARROW, "resendDeadLetters", group="opengroup", all=True, confirm="opengroup")
    resent = {m["originTopic"]: m["resent"] for m in dead_letters(OPERATOR, "opengroup")}
    check(resent == {"opentopic": True, "hidtopic": False}, "resending all leaves out hidden topics", resent)
    do(NARROW, "resetGroup", group="opengroup", to="earliest", confirm="opengroup")
    lags = {topic["topic"]: topic["lag"] for topic in do(OPERATOR, "showGroup", group="opengroup")["topics"]}
    check(lags["opentopic"] > 0 and lags["hidtopic"] == 0, "and so does a reset", lags)
    do(NARROW, "recallMessage", id=delayed, topic="opendelay", confirm=delayed)
    check(do(NARROW, "showMessage", id=delayed)["messages"][0]["state"] == "recalled", "it recalls a message")
    check(do(NARROW, "listTransactions")["open"] == 1, "it counts only its own transactions")
    do(NARROW, "resolveTransaction", id=half, outcome="commit", confirm=half)
    left = [one["topic"] for one in do(OPERATOR, "listTransactions")["transactions"]]
    check(left == ["hiddeals"], "it commits its transaction", left)


def check_instances() -> None:
    site.secrets["@key"] = site.tidectl("api-key", "create", "pipeline", "--role", "administrator")["key"]
    do("@key", "createInstance", instance="brief", replicas=1, shards=1)
    do("@key", "updateInstance", instance="brief", maxDelay="1h")
    check(do(OPERATOR, "showInstance", instance="brief")["maxDelayMs"] == 3_600_000, "an administrator creates and changes an instance")
    do("@key", "deleteInstance", instance="brief", confirm="brief")
    check("CERTIFICATE" in do(BOSS, "showEndpoints")["ca"] and do(BOSS, "showUser", user=BOSS)["admin"], "an admin reads its own data")
    bearer = {"Authorization": f"Bearer {do(BOSS, 'login')['token']}"}
    if [site.call(BOSS, name, bearer).status for name in ("logout", "session")] == [HTTPStatus.OK, HTTPStatus.UNAUTHORIZED]:
        worked.add("logout")


def check_guards(own: dict[str, str]) -> None:
    """Sends every change in ways that must be refused."""
    before = newest_entry()
    changes = {name: route for name, route in site.routes.items() if route.method != "GET" and name not in {"login", "logout"}}

    def all_refused(what: str, status: int, login: str | None, headers: dict[str, str], confirm: bool = True) -> None:
        statuses = {}
        for name, route in changes.items():
            values = isolation.usual_values(route, own)
            if confirm and "confirm" in route.names:
                values["confirm"] = values.get(route.path.rsplit("{")[-1].split("}")[0], "default")
            if confirm or (route.spec.get("x-destructive") and route.spec["x-right"] != "administrator"):
                statuses[name] = site.call(login, name, headers, **values).status
        check(set(statuses.values()) == {status} and newest_entry() == before, what, statuses)

    all_refused("a destructive change needs its name", 400, OPERATOR, {}, confirm=False)
    refused(400, "and so does resending all", OPERATOR, "resendDeadLetters", group="opengroup", all=True, confirm="other")
    refused(400, "and marking all", OPERATOR, "handleDeadLetters", group="opengroup", all=True, confirm="other")
    all_refused("a change needs the header that forms cannot send", 403, OPERATOR, {"X-TideMQ-Request": ""})
    all_refused("a change from another origin is refused", 403, OPERATOR, {"Origin": "https://elsewhere.example"})
    all_refused("and so is one that the browser calls cross-site", 403, OPERATOR, {"Sec-Fetch-Site": "cross-site"})
    all_refused("a change without a login is refused", 403, None, {})
    refused(400, "a flag that names a file does not pass", OPERATOR, "createUser", user="a", secretFile="secret")
    check(site.send(OPERATOR, "PUT", "/instances/default/topics").status == 405, "another method is 405")
    check(site.send(OPERATOR, "GET", "/instances/default/nothing").status == 404, "another path is 404")
    site.restart("--console-read-only")
    all_refused("a read-only console refuses every change", 403, OPERATOR, {})
    check(site.call(OPERATOR, "login").status == HTTPStatus.OK, "but it accepts a login")


def check_former_tenant() -> None:
    site.tidectl("instance", "delete", "rival", "--yes")
    site.tidectl("instance", "create", "rival", "--shards", "1", "--replicas", "1")
    add_user("heir", admin=True, instance="rival")
    objects = {entry["object"] for entry in do("heir", "instanceAudit", instance="rival")}
    check(objects == {"rival", "heir"}, "a new instance does not inherit the audit of its name", objects)


def main() -> None:
    site.restart()
    site.tidectl("instance", "create", "rival", "--shards", "1", "--replicas", "1")
    opened, hidden = fill("open", "default"), fill("hid", "default")
    # Both groups read both topics and acknowledge nothing, so each gets an open and a hidden dead letter.
    for group in ["opengroup", "hidgroup"]:
        for topic in ["opentopic", "hidtopic"]:
            site.tidectl("group", "reset", group, "--topic", topic, "--to", "earliest")
            site.tidectl("message", "receive", topic, "--group", group, "--invisible", "10s")
    rival = fill("rival", "rival") | {"user": ["rivaladmin"]}
    add_user("rivaladmin", admin=True, instance="rival")
    add_user(BOSS, admin=True)
    add_user(NARROW)
    add_user(DENIED, admin=True)
    do(OPERATOR, "grantRule", user=NARROW, topic="open*", group="open*", actions="all")
    do(OPERATOR, "grantRule", user=DENIED, topic="hid*", group="hid*", actions="all", deny=True)
    own = {name: values[0] for name, values in opened.items()} | {"user": DENIED}
    add_mirrors()

    check_mirrors()
    check_topics_and_groups()
    check_users()
    isolation.check_instance(site, BOSS, {name: values[0] for name, values in rival.items()})
    isolation.check_answers(site, BOSS, own, "rival(?!adminI)")
    isolation.check_names(site, BOSS, own, rival, "rival")
    check(soon(lambda: have_died("opengroup")) and soon(lambda: have_died("hidgroup")), "dead letters appear")
    for user in [NARROW, DENIED]:
        isolation.check_names(site, user, own, hidden, "hidden")
        isolation.check_answers(site, user, own, "rival|hid")
    check_messages(opened)
    newest.check_all(site, NARROW)
    check_reports()
    check_instances()
    check_former_tenant()
    logins.check_audit(site, BOSS)
    logins.check_tokens(site)
    check(worked == set(site.routes), "every route of openapi.json has worked", set(site.routes) - worked)
    check(not unaudited, "every change is in the audit with its user", unaudited)
    check_guards(own)
    clients.check_clients(site, do, BOSS)  # It comes last, because it adds and kills a node.
    check(not misfits, "every answer fits its schema", misfits[:9])


try:
    main()
except (RuntimeError, KeyError, IndexError) as error:
    check(False, "the test ran to its end", repr(error))
    raise
finally:
    site.stop()
    status = summarize()
sys.exit(status)
