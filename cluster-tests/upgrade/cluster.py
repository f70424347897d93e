"""A cluster of real processes on this machine, made or resumed by `tidectl dev up` of one build, as the
scripts beside this file use it. Everything is asked through tidectl, as an operator asks; committed
offsets, for which tidectl has no command, through the public port."""
import datetime
import hashlib
import hmac
import json
import os
import re
import signal
import subprocess
import sys
import time

sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from harness.ports import Ports  # noqa: E402

CALL_SECONDS = 120
TAIL_WAITS = ("1s", "5s", "15s")


class Refused(Exception):
    """The cluster did not do what it was asked for."""


def refusal(words, result):
    return Refused("tidectl %s: exit %d: %s" % (" ".join(words), result.returncode,
                                                result.stderr.strip()[-400:]))


class Cluster:
    def __init__(self, build, folder):
        self.build = os.path.abspath(build)
        self.folder = os.path.abspath(folder)
        self.ports = None
        self.environment = dict(os.environ, TIDEMQ_DIR=self.folder,
                                TIDEMQ_CONFIG=self.folder + ".toml")
        for name in ("TIDEMQ_META", "TIDEMQ_TLS", "TIDEMQ_CONTEXT"):
            self.environment.pop(name, None)

    # ---- processes ----

    def start(self, *words):
        self.ports = self.ports or Ports()
        self.do("dev", "up", "--detach", "--timeout", "90s", "--port-base", str(self.ports.base), *words)

    def stop(self):
        return self.run("dev", "down").returncode == 0

    def state(self):
        with open(os.path.join(self.folder, "cluster.json"), encoding="utf-8") as file:
            return json.load(file)

    def kill(self):
        """SIGKILL for all at once. The supervisor is paused first: it would start nodes again, and
        its own death would be a SIGTERM for them."""
        state = self.state()
        nodes = [node["pid"] for node in state["nodes"] if self.is_ours(node["pid"])]
        if self.is_ours(state["supervisor"]):
            os.kill(state["supervisor"], signal.SIGSTOP)
            nodes.append(state["supervisor"])
        for pid in nodes:
            os.kill(pid, signal.SIGKILL)
        while any(self.is_ours(pid) for pid in nodes):
            time.sleep(0.01)

    def is_ours(self, pid):
        try:
            with open("/proc/%d/cmdline" % pid, "rb") as file:
                return pid > 0 and self.folder.encode() in file.read()
        except OSError:
            return False

    # ---- tidectl ----

    def run(self, *words, background=False):
        command = [os.path.join(self.build, "tidectl"), *words]
        if background:
            return subprocess.Popen(command, env=self.environment, text=True,
                                    stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        return subprocess.run(command, env=self.environment, text=True, timeout=CALL_SECONDS,
                              capture_output=True, check=False)

    def do(self, *words):
        result = self.run(*words)
        if result.returncode != 0:
            raise refusal(words, result)
        return result.stdout

    def ask(self, *words):
        return json.loads(self.do(*words, "-o", "json"))

    # ---- clients ----

    def client(self, instance, user, secret):
        """The file that `message --client` takes, for this user."""
        with open(os.path.join(self.folder, "client.json"), encoding="utf-8") as file:
            client = json.load(file)
        client.update(instance=instance, accessKey=user, secretKey=secret,
                      ca=os.path.join(self.folder, "ca.pem"))
        path = "%s.%s.%s.json" % (self.folder, instance, user)
        with open(path, "w", encoding="utf-8") as file:
            json.dump(client, file)
        return path

    def tail(self, client, topic, least):
        """All stored messages of a topic, by queue and offset. A tail ends when nothing came for a
        while; if `least` were not there, it was perhaps only slow."""
        for wait in TAIL_WAITS:
            text = self.do("message", "tail", topic, "--client", client, "--from", "earliest",
                           "--wait", wait, "--timeout", "60s", "-o", "json")
            messages = [json.loads(line) for line in text.splitlines()]
            if len(messages) >= least:
                break
        return sorted(messages, key=lambda message: (message["queue"], message["offset"]))

    def receive(self, client, topic, group, count, *words):
        """What came, also when that is fewer than `count` (exit 4)."""
        result = self.run("message", "receive", topic, "--client", client, "--group", group, "--count",
                          str(count), "-o", "json", *words)
        if result.returncode not in (0, 4):
            raise refusal(("message", "receive", topic), result)
        return json.loads(result.stdout)["messages"]

    def offsets(self, client, instance, topic, group):
        """The group's offset in each queue; None where it has none."""
        owners = self.ask("topic", "show", topic, "--instance", instance)["owners"]
        return [self.offset(client, group, topic, queue) for queue in owners]

    def offset(self, client, group, topic, queue, value=None):
        """GetOffset, or UpdateOffset with a value; `queue` is an entry of `topic show`'s owners.
        None: the group has none there."""
        broker = field(1, queue["broker"].encode())
        message_queue = field(1, field(2, topic.encode())) + field(2, queue["brokerQueue"]) + field(4, broker)
        request = field(1, field(2, group.encode())) + field(2, message_queue)
        if value is None:
            answer = self.call(client, "GetOffset", request)
        else:
            answer = self.call(client, "UpdateOffset", request + field(3, value))
        status = fields(answer.get(1, b""))
        if status.get(1) == 40403 or status.get(1) == 40404:
            return None
        if status.get(1) != 20000:
            raise Refused("offset of %s in %s: %s" % (group, topic, status))
        return answer.get(2, 0)

    def reach(self, client):
        """The user, where it calls, and what curl needs for that: clear text on loopback."""
        with open(client, encoding="utf-8") as file:
            user = json.load(file)
        return user, "http://" + user["endpoint"], ["--http2-prior-knowledge"]

    def call(self, client, method, request):
        """One gRPC call, signed as official clients sign."""
        user, url, flags = self.reach(client)
        date = datetime.datetime.now(datetime.timezone.utc).strftime("%Y%m%dT%H%M%SZ")
        mac = hmac.new(user["secretKey"].encode(), date.encode(), hashlib.sha1).hexdigest().upper()
        sign = "MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%s"
        headers = {"content-type": "application/grpc", "te": "trailers", "x-mq-language": "CPP",
                   "x-mq-protocol": "v2", "x-mq-client-version": "5.0.5", "x-mq-client-id": "upgrade@1",
                   "x-mq-date-time": date, "authorization": sign % (user["accessKey"], mac)}
        command = ["curl", "-sS", "--max-time", "10", *flags, "--data-binary", "@-",
                   "%s/apache.rocketmq.v2.MessagingService/%s" % (url, method)]
        for name, value in headers.items():
            command += ["-H", "%s: %s" % (name, value)]
        frame = b"\0" + len(request).to_bytes(4, "big") + request
        result = subprocess.run(command, input=frame, capture_output=True, timeout=30, check=False)
        if result.returncode != 0:
            raise Refused("%s: %s" % (method, result.stderr.decode().strip()))
        return fields(result.stdout[5:])


# ---- protobuf: as much as these calls need ----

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


def version(build):
    """The commit that `tidectl version` names."""
    text = subprocess.run([os.path.join(build, "tidectl"), "version"], text=True, capture_output=True,
                          check=True).stdout
    return re.search(r"^commit +(\w+)", text, re.M).group(1)
