"""A local cluster of any build, with the means to read what it has stored: messages through tidectl, and offsets through gRPC."""
import contextlib
import hmac
import json
import os
import re
import signal
import time
from pathlib import Path

from harness import cluster, processes
from harness.ports import Ports
from harness.wait import wait_until

TAIL_WAITS = ("1s", "5s", "15s")
OK, NOT_FOUND = 20000, (40403, 40404)


class Cluster(cluster.Cluster):
    @classmethod
    def create(cls, cleanup, folder, programs=processes.BIN):
        """Returns a cluster with its own ports, which the caller starts. It is stopped when the ExitStack `cleanup` is closed."""
        created = cls(folder, cleanup.enter_context(contextlib.closing(Ports())).base)
        created.programs = programs
        cleanup.callback(created.stop)
        return created

    def kill(self):
        """Kills all processes at once. The supervisor is paused first, because it would restart its nodes, or stop them as it dies."""
        supervisor = json.loads((self.folder / "cluster.json").read_text())["supervisor"]
        pids = list(filter(self.is_ours, [*(node["pid"] for node in self.nodes().values()), supervisor]))
        if supervisor in pids:
            os.kill(supervisor, signal.SIGSTOP)
        for pid in pids:
            os.kill(pid, signal.SIGKILL)
        wait_until(lambda: not any(map(self.is_ours, pids)), "the killed processes do not end")

    def is_ours(self, pid):
        try:
            return bytes(self.folder) in Path(f"/proc/{pid}/cmdline").read_bytes()
        except OSError:
            return False

    def client(self, instance, user, secret):
        """Returns the file that `message --client` takes for this user."""
        path, default = Path(f"{self.folder}.{instance}.{user}.json"), json.loads((self.folder / "client.json").read_text())
        own = {"instance": instance, "accessKey": user, "secretKey": secret, "ca": str(self.folder / "ca.pem")}
        path.write_text(json.dumps(default | own))
        return path

    def new_client(self, instance, user):
        """Creates the user, and returns its file."""
        return self.client(instance, user, self.query("user", "create", user, "--instance", instance)["secretKey"])

    def tail(self, client, topic, least):
        """Returns all messages of a topic, by queue and offset. If fewer than `least` arrive, the cluster may only have been slow."""
        for wait in TAIL_WAITS:
            text = self.run("message", "tail", topic, "--client", client, "--from", "earliest", "--wait", wait, "-o", "json")
            messages = [json.loads(line) for line in text.splitlines()]
            if len(messages) >= least:
                break
        return sorted(messages, key=lambda message: (message["queue"], message["offset"]))

    def receive(self, client, topic, group, count, *words):
        """Returns what has arrived, even if that is fewer than `count` messages."""
        done = self.attempt("message", "receive", topic, "--client", client, "--group", group, "--count", count, "-o", "json", *words)
        assert done.returncode in (0, 4), processes.describe(done)
        return json.loads(done.stdout)["messages"]

    def offsets(self, client, instance, topic, group):
        """Returns the group's offset in each queue, or None where it has none."""
        return [self.offset(client, group, topic, queue) for queue in self.query("topic", "show", topic, "--instance", instance)["owners"]]

    def offset(self, client, group, topic, queue, value=None):
        """Reads an offset, or sets it to `value`. `queue` is one of the owners that `topic show` lists."""
        broker = field(1, queue["broker"].encode())
        message_queue = field(1, field(2, topic.encode())) + field(2, queue["brokerQueue"]) + field(4, broker)
        request = field(1, field(2, group.encode())) + field(2, message_queue)
        answer = self.call(client, "GetOffset", request) if value is None else self.call(client, "UpdateOffset", request + field(3, value))
        status = fields(answer.get(1, b""))
        assert status.get(1) in (OK, *NOT_FOUND), f"the offset of {group} in {topic}: {status}"
        return answer.get(2, 0) if status[1] == OK else None

    def reach(self, client):
        """Returns the user, its URL, and the flags that curl needs for it."""
        user = json.loads(client.read_text())
        return user, "http://" + user["endpoint"], ["--noproxy", "*", "--http2-prior-knowledge"]

    def call(self, client, method, request):
        """Makes one gRPC call, which is signed as the official clients sign."""
        user, url, flags = self.reach(client)
        date = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
        mac = hmac.digest(user["secretKey"].encode(), date.encode(), "sha1").hex().upper()
        headers = {"content-type": "application/grpc", "te": "trailers", "x-mq-language": "CPP", "x-mq-protocol": "v2",
                   "x-mq-client-version": "5.0.5", "x-mq-client-id": "upgrade@1", "x-mq-date-time": date,
                   "authorization": f"MQv2-HMAC-SHA1 Credential={user['accessKey']}, SignedHeaders=x-mq-date-time, Signature={mac}"}
        answer = processes.run("curl", "-sS", "--max-time", 60, *flags, *(f"-H{name}: {value}" for name, value in headers.items()),
                               "--data-binary", "@-", f"{url}/apache.rocketmq.v2.MessagingService/{method}",
                               input=b"\0" + len(request).to_bytes(4) + request)
        return fields(answer[5:])


def version(programs):
    """Returns the commit that `tidectl version` names."""
    return re.search(r"^commit +(\w+)", processes.run(programs / "tidectl", "version"), re.M)[1]


# ---- As much of protobuf as these calls need ----

def varint(number):
    out = bytearray()
    while number > 0x7F:
        out.append(number & 0x7F | 0x80)
        number >>= 7
    out.append(number)
    return bytes(out)


def field(number, value):
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def fields(message):
    """Field number -> int or bytes; the last one wins."""
    found, at = {}, 0

    def take():
        nonlocal at
        number, shift = 0, 0
        while True:
            byte = message[at]
            at += 1
            number |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return number
    while at < len(message):
        key = take()
        value = take()
        if key & 7 == 2:
            value, at = message[at:at + value], at + value
        found[key >> 3] = value
    return found
