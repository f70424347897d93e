"""Connections that one tenant's browsers keep open do not lock another tenant out of the console."""

import base64
import contextlib
import http.client
import ssl


def test_idle_connections_leave_space(new_cluster, cleanup):
    cluster = new_cluster()
    cluster.start({"meta.https": f"127.0.0.1:{cluster.port_base + 9}"})
    cluster.run("instance", "create", "quiet", "--replicas", 1)
    greedy, quiet = cluster.add_user("greedy"), cluster.add_user("quiet", "--instance", "quiet")
    tls = ssl.create_default_context(cafile=cluster.folder / "ca.pem")

    def ask(keys, source):
        connection = http.client.HTTPSConnection("127.0.0.1", cluster.port_base + 9, context=tls, timeout=5, source_address=(source, 0))
        cleanup.enter_context(contextlib.closing(connection))
        login = base64.b64encode(":".join(keys).encode()).decode()
        connection.request("GET", "/api/v1/session", headers={"Authorization": f"Basic {login}"})
        answer = connection.getresponse()
        answer.read()
        return answer.status

    assert {ask(greedy, f"127.0.0.{2 + number % 8}") for number in range(96)} == {200}
    assert ask(quiet, "127.0.0.20") == 200
