"""A process with an official client in it. It decides nothing: each language's `agent` obeys these lines, several at a time.

    N producer TOPIC...                     one for the process, with a transaction checker
    N send TOPIC BODY MESSAGE_GROUP DUE_MS  `-` and 0 for none; answers ID [RECALL_HANDLE]
    N recall TOPIC HANDLE                   answers ID
    N begin TOPIC BODY                      the half message; answers ID
    N decide BODY commit|rollback           what the checker says of it from now on; before: unknown
    N commit BODY, N rollback BODY
    N push GROUP TOPIC                      its listener fails as often as a body's first digit says
    N simple GROUP TOPIC
    N receive GROUP TOPIC COUNT MS          answers MESSAGE...
    N ack GROUP RECEIPT, N hide GROUP RECEIPT MS

For `push`, Python and Node.js take several topics, and Node.js also TOPIC=TAGS. The listeners of Python and Java keep a message whose
body ends in `-held` until `N release`, and Java then says `holds GROUP MESSAGE`. Java's listener needs 0.6 s for a body that ends in
`-slow`, and its process dies 0.3 s into one that ends in `-kills`.

It writes `N ok WORD...` or `N error TEXT` to the file OUT, and unasked, before the client hears the result,

    pushed GROUP MESSAGE success|failure
    checked BODY commit|rollback|unknown

A MESSAGE is BODY,ID,RECEIPT,ATTEMPT,MESSAGE_GROUP,DUE_MS. The process ends with its input."""
import itertools
import os
import queue
import subprocess
import threading
import time
from pathlib import Path
from typing import NamedTuple

BUILT = Path(__file__).resolve().parents[3] / "build/clients"
START_SECONDS = 180  # The first command also loads the client library, which can take a JVM minutes beside other tests.


def now_us():
    return time.time_ns() // 1000


def command(language):
    if language == "java":
        classes = f"{BUILT}/java/classes:{(BUILT / 'java/classpath.txt').read_text()}"
        # The SDK can deadlock unless it has more processors than the cluster has compute nodes: docs/using/client-languages.md.
        return ["java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:ActiveProcessorCount=6",
                "-cp", classes, "-Drocketmq.log.root=.", "Agent"]
    return {"python": [BUILT / "python/venv/bin/python", BUILT / "python/agent.py"],
            "node": ["node", BUILT / "node/agent.js"]}.get(language, [BUILT / language / "agent"])


class Answer(NamedTuple):
    ok: bool
    words: list
    t0: int  # before it was asked
    t1: int  # after it had ended


class Ended(Exception):
    """The process is gone."""


class Agent:
    def __init__(self, language, folder, endpoints, keys, heard):
        """`heard(*words)` gets what comes unasked, in its order. The client's logs go into `folder`."""
        folder.mkdir(parents=True)
        self.folder, self.heard = folder, heard
        self.numbers, self.waiting, self.lock, self.has_ended = itertools.count(1), {}, threading.Lock(), False
        read_end, write_end = os.pipe()
        with open(folder / "output.log", "w", encoding="utf-8") as log:
            self.process = subprocess.Popen([*command(language), endpoints, *keys, f"/dev/fd/{write_end}"], stdin=subprocess.PIPE,
                                            stdout=log, stderr=log, pass_fds=[write_end], cwd=folder, bufsize=0,
                                            env=os.environ | {"HOME": str(folder)})
        os.close(write_end)
        threading.Thread(target=self.read, args=(read_end,), daemon=True).start()

    def read(self, read_end):
        with open(read_end, encoding="utf-8", errors="replace") as lines:
            for line in lines:
                first, *words = line.split()
                if first.isdigit():
                    self.waiting.pop(first).put(words)
                else:
                    self.heard(first, *words)
        with self.lock:
            self.has_ended = True
            for answer in self.waiting.values():
                answer.put(None)

    def ask(self, *words, timeout=None):
        answer, t0 = queue.SimpleQueue(), now_us()
        with self.lock:
            if self.has_ended:
                answer.put(None)
            number = str(next(self.numbers))
            self.waiting[number] = answer
        try:
            self.process.stdin.write(" ".join([number, *map(str, words)]).encode() + b"\n")  # whole: shorter than PIPE_BUF
        except BrokenPipeError:
            answer.put(None)
        said = answer.get(timeout=timeout + START_SECONDS if timeout and number == "1" else timeout)
        if said is None:
            raise Ended(f"its process ended with {self.process.wait()}: see {self.folder}")
        return Answer(said[0] == "ok", said[1:], t0, now_us())

    def kill(self):
        self.process.kill()
        self.process.wait()
