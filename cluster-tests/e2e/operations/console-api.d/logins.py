"""The checks of login tokens and of the audit log's words and pages, for cluster-tests/e2e/operations/console-api."""

import json
from http import HTTPStatus

from api_site import OPERATOR, Answer, Site, soon
from check import check


def with_token(site: Site, token: str, method: str, path: str, body: str | None = None) -> Answer:
    return site.send(OPERATOR, method, path, body, Authorization=f"Bearer {token}")


def check_tokens(site: Site) -> None:
    site.secrets["visitor"] = site.call(OPERATOR, "createUser", user="visitor").json["secretKey"]
    issued = site.call("visitor", "login")
    token, of_operator = issued.json["token"], site.call(OPERATOR, "login").json["token"]
    secret = site.secrets["visitor"]
    check(secret not in issued.body.decode() and secret.encode() not in bytes.fromhex(token), "a token does not contain the secret")
    check(with_token(site, token, "GET", "/session").json["user"] == "visitor", "a token stands for its user")
    path, body = "/instances/default/topics/opentopic/messages", json.dumps({"body": "x", "dryRun": True})
    check(with_token(site, token, "POST", path, body).status == HTTPStatus.OK, "it may do what its user may")
    site.call(OPERATOR, "grantRule", user="visitor", topic="opentopic", actions="pub", deny=True)
    check(with_token(site, token, "POST", path, body).status == HTTPStatus.FORBIDDEN, "and a new rule applies to it at once")
    check(with_token(site, token, "GET", "/nodes").status == HTTPStatus.FORBIDDEN, "it is no operator's token")
    check(with_token(site, token, "POST", "/login").status == HTTPStatus.FORBIDDEN, "a token buys no new token")
    statuses = [site.call("visitor", "login", headers).status for headers in [{"X-TideMQ-Request": ""}, {"Sec-Fetch-Site": "cross-site"}]]
    check(statuses == [403, 403], "a page of another site cannot log in", statuses)
    proxied = site.call("visitor", "login", {"Origin": "https://proxy.example", "Sec-Fetch-Site": "same-origin"})
    check(proxied.status == HTTPStatus.OK, "a login works behind a proxy that changes Host")
    check(site.call(None, "login").status == HTTPStatus.FORBIDDEN, "the port without TLS issues no token")
    check(site.send("visitor", "GET", "/login").status == HTTPStatus.METHOD_NOT_ALLOWED, "a link cannot fetch a token")
    statuses = [with_token(site, bad, "GET", "/session").status for bad in [token[:-2], token + "00", "f" * 4000, secret]]
    check(set(statuses) == {401}, "a changed token is refused, and so is the secret in its place", statuses)
    site.restart()
    check(soon(lambda: with_token(site, token, "GET", "/session").status == HTTPStatus.OK), "a token survives a restart")
    site.call(OPERATOR, "rotateUser", user="visitor", confirm="visitor")
    check(with_token(site, token, "GET", "/session").status == HTTPStatus.UNAUTHORIZED, "a rotation revokes the token")
    check(with_token(site, of_operator, "GET", "/nodes").status == HTTPStatus.OK, "but not the operator's")


def check_audit(site: Site, user: str) -> None:
    whole = site.call(user, "instanceAudit", limit=10000).json
    details = [entry["details"] for entry in whole if (entry["command"], entry["object"]) == ("topic_create", "opendelay")]
    check(details == ["type=delay queues=1 permission=read-write"], "the audit log shows words", details)
    # A record that is written meanwhile is newer than all of `whole`.
    size, paged = len(whole) // 3 + 1, whole[-1:]
    for _ in range(4):
        paged = site.call(user, "instanceAudit", limit=size, before=int(paged[0]["id"])).json + paged
    check(paged == whole, "its pages go back from the newest entry without gaps or repeats", (len(paged), len(whole)))
