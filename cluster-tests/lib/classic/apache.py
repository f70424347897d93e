"""Apache RocketMQ on loopback, as the source of a mirror. cluster-tests/lib/apache is the command line of this module.

The servers are Apache's own, with small heaps and small store files. Topics and groups are managed on a plain socket, because
mqadmin needs seconds of CPU time for each call.
"""
import argparse
import collections
import contextlib
import json
import os
import re
import signal
import ssl
import struct
import subprocess
import sys
import time
import uuid
from pathlib import Path

from harness.wait import wait_until

from classic import wire
from classic.agent import BUILT

CREATE_TOPIC, UPDATE_BROKER, MIN_OFFSET, CLUSTER_INFO, CREATE_GROUP, SEND_BATCH, DELETE_EXPIRED = 17, 25, 31, 106, 200, 320, 329
KEYS = ("administrator", "secret-of-admin")  # Version 4 needs keys of at least seven characters.
WAIT_SECONDS = 300
REUSE_SECONDS = 30  # The servers close a connection that was idle for 120 s.
BROKER_SETTINGS = {
    "brokerClusterName": "DefaultCluster", "brokerId": 0,
    "autoCreateTopicEnable": "false", "mappedFileSizeCommitLog": 16 << 20, "mappedFileSizeConsumeQueue": 200000,
    "mappedFileSizeTimerLog": 1 << 20, "maxHashSlotNum": 10000, "maxIndexNum": 400000, "diskMaxUsedSpaceRatio": 95,
    # A busy machine must not make the broker refuse requests.
    "brokerFastFailureEnable": "false", "osPageCacheBusyTimeOutMills": 60000}
AUTH = "org.apache.rocketmq.auth"
ACL_SETTINGS = {
    "4": {"aclEnable": "true"},
    "5": {"authenticationEnabled": "true", "authorizationEnabled": "true",
          "authenticationMetadataProvider": f"{AUTH}.authentication.provider.LocalAuthenticationMetadataProvider",
          "authorizationMetadataProvider": f"{AUTH}.authorization.provider.LocalAuthorizationMetadataProvider",
          "initAuthenticationUser": json.dumps({"username": KEYS[0], "password": KEYS[1]}),
          "innerClientAuthenticationCredentials": json.dumps({"accessKey": KEYS[0], "secretKey": KEYS[1]})}}
LOG_SETTINGS = """<configuration><appender name="out" class="%s.core.ConsoleAppender">
<encoder><pattern>%%d %%p %%m%%n</pattern></encoder></appender><root level="WARN"><appender-ref ref="out"/></root></configuration>"""


def parse(body):
    """Apache writes the numeric keys of its JSON without quotes."""
    return json.loads(re.sub(rb"([{,])(-?\d+):", rb'\1"\2":', body))


def is_alive(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] != "Z" or len(os.listdir(f"/proc/{pid}/task")) > 1
    return False


class Apache:
    def __init__(self, folder):
        """Opens the cluster that create() has prepared in `folder`."""
        self.folder = Path(folder).resolve()
        state = json.loads((self.folder / "apache.json").read_text())
        self.version, self.ports, self.has_tls, self.java_flags = state["version"], state["ports"], state["tls"], state["java_flags"]
        self.host, self.keys = state["host"], KEYS if state["acl"] else None
        self.brokers = [name for name in self.ports if name != "namesrv"]
        self.secret_file, self.certificate = self.folder / "secret", self.folder / "tls.crt"
        self.idle = collections.defaultdict(collections.deque)  # For each server, pairs of a connection and the time of its last use.

    @classmethod
    def create(cls, folder, port_base, version="5.5.1", brokers=2, acl=False, tls=False, settings=None, java_flags=(),
               host="127.0.0.1"):
        """Writes the configuration. apache_servers of classic.sh must have fetched `version`, and `port_base` comes from take_ports."""
        (folder / "conf").mkdir(parents=True)
        # A broker also listens two ports below its own, and one above.
        ports = {"namesrv": port_base, **{f"broker-{chr(ord('a') + i)}": port_base + 100 * i + 104 for i in range(brokers)}}
        state = {"version": version, "ports": ports, "acl": acl, "tls": tls, "java_flags": java_flags, "host": host}
        (folder / "apache.json").write_text(json.dumps(state))
        self = cls(folder)
        for name, port in ports.items():
            values = {"listenPort": port, "bindAddress": host}
            if name != "namesrv":
                values |= {"brokerName": name, "namesrvAddr": self.address(), "brokerIP1": host, "brokerIP2": host, **BROKER_SETTINGS,
                           **(ACL_SETTINGS[version[0]] if acl else {}), **(settings or {})}
            (folder / f"conf/{name}.conf").write_text("".join(f"{key}={value}\n" for key, value in values.items()))
        for name in ("logback_namesrv", "logback_broker", "logback_tools"):
            (folder / f"conf/{name}.xml").write_text(LOG_SETTINGS % "ch.qos.logback")
        (folder / "conf/rmq.logback.xml").write_text(LOG_SETTINGS % "org.apache.rocketmq.logging.ch.qos.logback")
        if acl:
            self.secret_file.write_text(KEYS[1])
            (folder / "conf/tools.yml").write_text(f"accessKey: {KEYS[0]}\nsecretKey: {KEYS[1]}\n")
            (folder / "conf/plain_acl.yml").write_text(f"accounts:\n- accessKey: {KEYS[0]}\n  secretKey: {KEYS[1]}\n  admin: true\n")
        if tls:
            subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "2", "-subj", "/CN=apache",
                            "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", folder / "tls.key", "-out", self.certificate],
                           check=True, capture_output=True)
        return self

    # ---- Processes

    def address(self, server="namesrv"):
        return f"{self.host}:{self.ports[server]}"

    def java(self, home):
        """Returns the words that start a JVM, up to the name of its main class."""
        words = (BUILT / f"apache-{self.version}.command").read_text().splitlines()
        properties = {"user.home": self.folder / home, "rocketmq.home.dir": self.folder, "rocketmq.namesrv.addr": self.address(),
                      "rmq.logback.configurationFile": self.folder / "conf/rmq.logback.xml", "java.net.preferIPv4Stack": "true",
                      "com.rocketmq.remoting.client.connect.timeout": 20000,
                      # A broker would close its connection to a slow name server after 3 s, which removes the broker from all routes.
                      "com.rocketmq.remoting.client.closeSocketIfTimeout": "false"}
        if self.has_tls:
            properties |= {"tls.enable": "true", "tls.server.mode": "enforcing", "tls.test.mode.enable": "false",
                           "tls.server.certPath": self.certificate, "tls.server.keyPath": self.folder / "tls.key"}
        return [*words, *self.java_flags, *(f"-D{name}={value}" for name, value in properties.items())]

    def pid(self, server):
        with contextlib.suppress(FileNotFoundError):
            pid = int((self.folder / f"{server}.pid").read_text())
            return pid if is_alive(pid) else None
        return None

    def launch(self, *servers):
        """Starts these servers, or all, and does not wait for them."""
        for server in servers or self.ports:
            assert not self.pid(server), f"{server} is already running"
            main = "namesrv.NamesrvStartup" if server == "namesrv" else "broker.BrokerStartup"
            with open(self.folder / f"{server}.log", "a") as log:
                # The servers inherit the lock of take_ports, and outlive the terminal as a cluster of `tidectl dev up` does.
                process = subprocess.Popen([*self.java(server), f"org.apache.rocketmq.{main}", "-c", self.folder / f"conf/{server}.conf"],
                                           stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder, close_fds=False,
                                           start_new_session=True)
            (self.folder / f"{server}.pid").write_text(str(process.pid))

    def wait_until_ready(self, *servers):
        for server in servers or self.ports:
            failure = f"{server} did not start: see {self.folder / server}.log"
            wait_until(lambda server=server: not self.pid(server) or self.is_ready(server), failure, WAIT_SECONDS)
            assert self.pid(server), failure

    def is_ready(self, server):
        with contextlib.suppress(OSError):
            wire.connect(self.address(server)).close()
            if server == "namesrv" or server in parse(self.call("namesrv", CLUSTER_INFO)["body"])["brokerAddrTable"]:
                return True
            # A broker that was faster than the name server would wait 10 s for its next attempt. A changed setting makes it register.
            self.configure(server, brokerPermission=6)
        return False

    def start(self, *servers):
        self.launch(*servers)
        self.wait_until_ready(*servers)

    def stop(self, *servers, how=signal.SIGTERM):
        pids = [pid for server in servers or self.ports if (pid := self.pid(server))]
        for pid in pids:
            os.kill(pid, how)
        wait_until(lambda: not any(map(is_alive, pids)), f"the processes {pids} did not end", WAIT_SECONDS)
        for server in servers or self.ports:
            (self.folder / f"{server}.pid").unlink(missing_ok=True)
            self.idle[server].clear()

    def kill(self, *servers):
        self.stop(*servers, how=signal.SIGKILL)

    def admin(self, *words):
        """Returns the words of a call of mqadmin."""
        return [*self.java("mqadmin"), "org.apache.rocketmq.tools.command.MQAdminStartup", *words]

    # ---- Requests

    def connect(self, server):
        tls = ssl.create_default_context(cafile=self.certificate) if self.has_tls else None
        return wire.Connection(self.address(server), self.keys, tls=tls)

    def reuse_or_connect(self, server):
        """A TLS handshake for each call would keep a new JVM too busy to answer its brokers in time."""
        with contextlib.suppress(IndexError):
            connection, used = self.idle[server].pop()
            if time.monotonic() < used + REUSE_SECONDS:
                return connection
        return self.connect(server)

    def call(self, server, code, body=b"", allowed=(0,), **fields):
        connection = self.reuse_or_connect(server)
        response = connection.call(code, body, **fields)
        if not response:
            raise ConnectionError(f"{server} closed the connection")
        self.idle[server].append((connection, time.monotonic()))
        assert response["code"] in allowed, f"{server} answered the request {code} with {response['code']}: {response.get('remark')}"
        return response

    def configure(self, broker, **settings):
        self.call(broker, UPDATE_BROKER, "".join(f"{name}={value}\n" for name, value in settings.items()).encode())

    def queues(self, topic):
        """Returns the (broker, id) pairs of the topic's route, in the order in which clients sort them."""
        response = self.call("namesrv", wire.ROUTE, allowed=(0, 17), topic=topic)
        brokers = parse(response["body"])["queueDatas"] if response["code"] == 0 else []
        return sorted((broker["brokerName"], queue) for broker in brokers for queue in range(broker["readQueueNums"]))

    def create_topic(self, topic, queues=4, message_type=None, brokers=None, write_queues=None):
        """Creates or changes a topic, with this many queues on each broker. Only version 5 knows a `message_type`."""
        attributes = {"attributes": f"+message.type={message_type}"} if message_type and self.version[0] != "4" else {}
        for broker in brokers or self.brokers:
            self.call(broker, CREATE_TOPIC, topic=topic, defaultTopic="TBW102", readQueueNums=queues, perm=6, order="false",
                      writeQueueNums=write_queues or queues, topicFilterType="SINGLE_TAG", topicSysFlag=0, **attributes)
        wait_until(lambda: all([name for name, _ in self.queues(topic)].count(broker) == queues for broker in brokers or self.brokers),
                   f"the name server has no route for {topic}", WAIT_SECONDS)

    def create_group(self, group, **settings):
        for broker in self.brokers:
            self.call(broker, CREATE_GROUP, json.dumps({"groupName": group, **settings}).encode())

    def send(self, topic, count, size=100, queues=None):
        """Spreads `count` messages over the queues, in batches. Returns the bodies, which all differ, for each queue."""
        queues = queues or self.queues(topic)
        sent = {queue: [] for queue in queues}
        for i in range(count):
            sent[queues[i % len(queues)]].append(uuid.uuid4().hex.upper().encode().ljust(size, b"."))
        step = max(1, min(500, 200000 // size))
        for (broker, queue), bodies in sent.items():
            for first in range(0, len(bodies), step):
                batch = b"".join(map(batch_entry, bodies[first:first + step]))
                self.call(broker, SEND_BATCH, batch, a="filler", b=topic, c="TBW102", d=4, e=queue, f=0, g=int(time.time() * 1000), h=0,
                          i="WAIT\x01true\x02", j=0, k="false", m="true")
        return sent

    def offset(self, code, topic, queue, **fields):
        """Asks for the offset MIN_OFFSET, MAX_OFFSET or QUERY_OFFSET of a (broker, id) pair. Returns None if there is none."""
        response = self.call(queue[0], code, allowed=(0, 22), topic=topic, queueId=queue[1], **fields)
        return int(response["extFields"]["offset"]) if response["code"] == 0 else None

    def commit(self, group, topic, offset):
        for broker, queue in self.queues(topic):
            self.call(broker, wire.COMMIT_OFFSET, consumerGroup=group, topic=topic, queueId=queue, commitOffset=offset)

    def expire(self):
        """Makes the brokers delete all files of their commit logs but the last. They do it at their next cleaning, in the first minute."""
        for broker in self.brokers:
            self.configure(broker, fileReservedTime=0)
            self.call(broker, DELETE_EXPIRED)


def batch_entry(body):
    properties = b"UNIQ_KEY\x01" + body[:32] + b"\x02"
    return struct.pack(">5I", 22 + len(body) + len(properties), 0, 0, 0, len(body)) + body + struct.pack(">H", len(properties)) + properties


def up(folder, words):
    parser = argparse.ArgumentParser(prog="apache DIR up")
    parser.add_argument("--port-base", type=int, required=True)
    parser.add_argument("--version", default="5.5.1")
    parser.add_argument("--brokers", type=int, default=2)
    parser.add_argument("--acl", action="store_true")
    parser.add_argument("--tls", action="store_true")
    parser.add_argument("settings", nargs="*")
    options = vars(parser.parse_intermixed_args(words))
    apache = Apache.create(folder, **{**options, "settings": dict(text.split("=", 1) for text in options["settings"])})
    try:
        apache.start()
    except BaseException:
        apache.kill()
        raise
    print(apache.address())


def main(folder, verb, *words):
    if verb == "up":
        return up(Path(folder).resolve(), words)
    apache = Apache(folder)
    if verb == "admin":
        return sys.exit(subprocess.call(apache.admin(*words)))
    actions = {"topic": apache.create_topic, "group": apache.create_group, "send": apache.send, "commit": apache.commit,
               "expire": apache.expire, "start": apache.start, "stop": apache.stop, "kill": apache.kill, "down": apache.kill}
    if verb not in actions:
        sys.exit(f"apache: there is no verb {verb}. Run cluster-tests/lib/apache for the list.")
    return actions[verb](*(int(word) if word.isdigit() else word for word in words))


if __name__ == "__main__":
    main(*sys.argv[1:])
