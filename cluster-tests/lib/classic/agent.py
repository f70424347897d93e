"""Controls a process that holds an unchanged client. The process decides nothing, so each test case is written once for all clients.

A command is one line of JSON with an `id`, a `verb` and the `name` of a producer or consumer. Commands run concurrently.
The reply has the same `id`, and a `result` or an `error`.

    start     kind: producer, transactional, push, orderly, lite, assign (a lite pull consumer that takes all queues) or pull.
              `settings` are the names of the Java client's setters.
    stop
    hold, release      Between the two, each call of a push consumer's listener blocks before it handles its message.
    send      kind: sync, async, oneway, batch, transaction or request. The result has one entry for each message, or for the batch.
    recall, view, query, pull, commit, offsets      Java only. `key` is the recall handle, offset id, message key or broker name.

The process also prints events: consumed, failed, checked, assigned and error. In a push consumer's events, `source` is the topic
that the message was pulled from, which may be the retry topic. A message's properties tell it how to react:

    failures, retryLevel    how often the listener fails, and the delay level that it asks for
    local, check            what the local transaction and the checker decide: commit, rollback or unknown

The Java listener also treats bodies that end in `-slow` or `-kills` as application/agent.py describes.
"""
import base64
import itertools
import json
import os
import subprocess
import threading
import time
from concurrent.futures import Future
from pathlib import Path

BUILT = Path(__file__).resolve().parents[3] / "build/clients"
JAVA_PROPERTIES = (
    "rocketmq.namesrv.addr=127.0.0.1:1",  # A client that is given no name server would otherwise ask a host on the internet for one.
    "rocketmq.client.logLevel=WARN", "rocketmq.log.level=WARN",
    # On a busy machine a call with a fixed timeout of 1 s can be late. That must not close a connection that other cases share.
    "com.rocketmq.remoting.client.closeSocketIfTimeout=false", "com.rocketmq.remoting.client.connect.timeout=20000")


class ClientError(Exception):
    """The client reported an error."""


def decode(fields):
    if "body" in fields:
        fields["body"] = base64.b64decode(fields["body"])
    return fields


def encode(body):
    return base64.b64encode(body).decode()


class Agent:
    def __init__(self, client, folder, java_properties=(), java_flags=()):
        """`client` is a name that classic_client of classic.sh has built. The client's logs go into `folder`."""
        folder.mkdir(parents=True)
        self.client, self.folder, self.is_java = client, folder, client[0].isdigit()
        self.ids, self.pending, self.events, self.lock = itertools.count(1), {}, {}, threading.Lock()
        words = (BUILT / f"classic-{client}.command").read_text().splitlines()
        if self.is_java:
            words[-1:-1] = [*(f"-D{text}" for text in (*JAVA_PROPERTIES, *java_properties)), *java_flags]
        with open(folder / "stderr", "w") as log:
            self.process = subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, cwd=folder,
                                            env={**os.environ, "HOME": str(folder)})
        threading.Thread(target=self.read, daemon=True).start()

    def is_at_least(self, *version):
        return self.is_java and tuple(map(int, self.client.split("."))) >= version

    def read(self):
        for line in self.process.stdout:
            if not line.startswith(b"{"):  # Some libraries print to standard output.
                continue
            fields = json.loads(line, object_hook=decode)
            if "event" in fields:
                fields.get("message", fields)["at"] = time.time()
                self.events.setdefault(fields["name"], []).append(fields)
            elif "error" in fields:
                self.pending.pop(fields["id"]).set_exception(ClientError(fields["error"]))
            else:
                self.pending.pop(fields["id"]).set_result(fields.get("result"))
        for reply in list(self.pending.values()):
            reply.set_exception(ClientError(f"the process of the client {self.client} has ended"))

    def call(self, verb, name, timeout=120, **fields):
        reply = Future()
        with self.lock:
            number = next(self.ids)
            self.pending[number] = reply
            self.process.stdin.write(json.dumps({"id": number, "verb": verb, "name": name, **fields}, default=encode).encode() + b"\n")
            self.process.stdin.flush()
        return reply.result(timeout=timeout)

    def kill(self):
        self.process.kill()
        self.process.wait()
