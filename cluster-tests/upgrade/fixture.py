"""A stored cluster: NAME.tar.xz has its directory as a power cut would leave it, NAME.json what must be
there when it is opened. The checks are the same for who makes it and for who opens it later."""
import concurrent.futures
import hashlib
import json
import lzma
import os
import subprocess
import tarfile

import caps_data
import classic_data
import clients_data
import cluster
import custody_data
import dictionary_data
import growth_data
import hints_data
import loss_data
import mirror_data
import retries_data
import roles_data
import settings_data
import standby_data
import typed

# Journals of the replicas are alike and 16 MiB or more apart: a window that sees two at once.
COMPRESSION = [{"id": lzma.FILTER_LZMA2, "preset": 9 | lzma.PRESET_EXTREME, "dict_size": 192 << 20}]
BODY_SHOWN = 200  # longer ones are named by size and SHA-256
SLOW = "20s"  # what has to come may take so long
QUIET = "1500ms"  # nothing more comes if nothing came for so long
CALLS_AT_ONCE = 6  # they wait more than they work
# What later versions read in another way on purpose: (name, as it was stored) -> as it is shown now.
READ_AS = {("maxRenewMs", 900000): 10800000}  # an old default: net/proto/group_defaults.h
# The field by which each of these lists is sorted.
LIST_NAMES = {"topic": "topic", "group": "group", "user": "accessKey", "instance": "instance"}


def keeps(name):
    """What a cluster stores. Certificates end after 30 days: `dev up` makes those that are not there."""
    return name in ("cluster.json", "client.json", "ca.pem", "ca.key", "tidemq.lock") or \
        name.split("/")[1:2] == ["data"]


def pack(folder, path):
    with lzma.open(path, "wb", format=lzma.FORMAT_XZ, filters=COMPRESSION) as packed, \
            tarfile.open(fileobj=packed, mode="w", format=tarfile.GNU_FORMAT) as archive:
        for root, folders, files in sorted(os.walk(folder)):
            folders.sort()
            for name in sorted(folders + files):
                whole = os.path.join(root, name)
                if keeps(os.path.relpath(whole, folder)):
                    archive.add(whole, os.path.relpath(whole, folder), recursive=False)


def unpack(path, folder):
    os.mkdir(folder, 0o700)
    with tarfile.open(path, "r:xz") as archive:
        archive.extraction_filter = getattr(tarfile, "tar_filter", None)  # newer Pythons ask for one
        archive.extractall(folder)


def summary(message):
    """A message as `tidectl message tail -o json` shows it, a long body by its hash."""
    short = dict(message)
    for name in ("body", "bodyBase64Url"):
        text = message.get(name) or ""
        if len(text) > BODY_SHOWN:
            short[name] = "%d characters, SHA-256 %s" % (len(text), hashlib.sha256(text.encode()).hexdigest())
    return short


def difference(wanted, found, where=""):
    """Where `found` lacks something or says another thing; new fields are fine. None: nowhere."""
    if isinstance(wanted, dict) and isinstance(found, dict):
        for name, value in wanted.items():
            if name not in found:
                return "%s.%s is gone" % (where, name)
            text = difference(value, found[name], "%s.%s" % (where, name))
            if text:
                return text
        return None
    if isinstance(wanted, list) and isinstance(found, list) and len(wanted) == len(found):
        texts = (difference(value, found[at], "%s[%d]" % (where, at)) for at, value in enumerate(wanted))
        return next((text for text in texts if text), None)
    if isinstance(wanted, list) and isinstance(found, list):
        return "%s has %d entries, not %d" % (where, len(found), len(wanted))
    return None if wanted == found else "%s is %.80r, not %.80r" % (where, found, wanted)


class Checks:
    """Compares an open cluster with the list; every check is told to `report(what, why not or None)`."""

    def __init__(self, opened, wanted, report):
        self.cluster, self.wanted, self.report = opened, wanted, report
        self.clients = {}

    def each(self, look, items):
        """look(item) is what to report; several at a time, reported in order."""
        def tried(item):
            try:
                return look(item)
            except (cluster.Refused, subprocess.SubprocessError, ValueError) as error:
                return "%.80s" % (item,), str(error)
        with concurrent.futures.ThreadPoolExecutor(CALLS_AT_ONCE) as pool:
            for answer in pool.map(tried, items):
                self.report(*answer)

    def log_in(self):
        """Users by the keys that they were given."""
        def look(user):
            instance = user["instance"]
            path = self.cluster.client(instance, user["user"], user["secret"])
            self.clients.setdefault(instance, path)
            topic = self.wanted["settings"]["topic list --instance " + instance][0]["topic"]
            result = self.cluster.run("message", "tail", topic, "--client", path, "--wait", "100ms",
                                      "--timeout", "60s")
            return ("user %s of %s reads %s" % (user["user"], instance, topic),
                    result.stderr.strip() if result.returncode else None)
        self.each(look, self.wanted["users"])

    def settings(self):
        def look(command):
            wanted = self.wanted["settings"][command]
            noun, verb = command.split()[:2]
            if verb == "list" and noun in LIST_NAMES:  # Earlier versions listed in the order of creation.
                wanted = sorted(wanted, key=lambda entry: entry[LIST_NAMES[noun]])
            # Without --lag an instance that sleeps is not asked, and it may sleep at any time.
            more = ["--lag"] if command.startswith("group show") and "complete" in wanted else []
            return command, difference(wanted, self.cluster.ask(*command.split(), *more))
        self.each(look, self.wanted["settings"])

    def records(self):
        """Events and audit begin as they did; more have come since."""
        def look(command):
            wanted = self.wanted["records"][command]
            return command, difference(wanted, self.cluster.ask(*command.split())[:len(wanted)])
        self.each(look, self.wanted.get("records", {}))

    def messages(self, more=0):
        """Each one that was answered, with its bytes, at its offset. What was under way at the end may
        be there or not; `more` were sent to each topic since."""
        def look(place):
            instance, topic = place
            wanted = self.wanted["messages"][instance][topic]
            found = {message["messageId"]: summary(message)
                     for message in self.cluster.tail(self.clients[instance], topic, len(wanted))}
            texts = [difference(message, found.get(message["messageId"]), message["messageId"])
                     for message in wanted]
            texts = [text for text in texts if text]
            most = len(wanted) + self.wanted["inDoubt"].get(topic, 0) + more
            if not texts and len(found) > most:
                texts = ["%d messages, at most %d were sent" % (len(found), most)]
            return ("%d messages of %s in %s" % (len(wanted), topic, instance),
                    "%d wrong: %s" % (len(texts), texts[0]) if texts else None)
        self.each(look, [(instance, topic) for instance, topics in self.wanted["messages"].items()
                         for topic in topics])

    def offsets(self):
        def look(wanted):
            found = self.cluster.offsets(self.clients[wanted["instance"]], wanted["instance"],
                                         wanted["topic"], wanted["group"])
            return ("offsets of %s in %s" % (wanted["group"], wanted["topic"]),
                    difference(wanted["offsets"], found))
        self.each(look, self.wanted["offsets"])

    def deliveries(self):
        """A group gets what it never had and what it did not acknowledge, and nothing else."""
        def look(wanted):
            found = self.receive(wanted, len(wanted["pending"]))
            attempts = {message["messageId"]: message["attempt"] for message in found}
            text = difference(wanted["pending"], attempts)
            again = set(attempts) - set(wanted["pending"])
            if not text and (again or len(found) != len(attempts)):
                text = "%d came that it had acknowledged, %d came twice" % (
                    len(again), len(found) - len(attempts))
            return ("%s gets %d messages of %s and no other" % (
                wanted["group"], len(wanted["pending"]), wanted["topic"]), text)
        self.each(look, self.wanted["groups"])

    def sends(self, body):
        """A new message to each group's topic comes to that group, alone."""
        def send(place):
            instance, topic = place
            result = self.cluster.run("message", "send", topic, body, "--client", self.clients[instance])
            return "a new send to %s" % topic, result.stderr.strip() if result.returncode else None

        def look(group):
            bodies = [message.get("body") for message in self.receive(group, 1)]
            return "%s gets the new message alone" % group["group"], difference([body], bodies)
        self.each(send, sorted({(group["instance"], group["topic"]) for group in self.wanted["groups"]}))
        self.each(look, self.wanted["groups"])

    def receive(self, group, count):
        """`count` messages, and what comes behind them."""
        found = []
        for most, wait in ((count, SLOW), (100, QUIET)):
            found += self.cluster.receive(self.clients[group["instance"]], group["topic"], group["group"],
                                          most, "--ack", "--wait", wait)
        return found


def check_all(checks):
    """In this order: what is asked for before anything is taken."""
    checks.settings()
    checks.records()
    checks.messages()
    checks.offsets()
    checks.deliveries()
    typed.check(checks)
    classic_data.check(checks, difference)
    mirror_data.check(checks, difference)
    clients_data.check(checks, difference)
    settings_data.check(checks, difference)
    standby_data.check(checks, difference)
    hints_data.check(checks, difference)
    growth_data.check(checks, difference)
    loss_data.check(checks, difference)
    custody_data.check(checks, difference)
    caps_data.check(checks, difference)
    retries_data.check(checks, difference)
    dictionary_data.check(checks, difference)
    roles_data.check(checks, difference)
    checks.sends("new")


def load(path):
    with open(path, encoding="utf-8") as file:
        return json.load(file)


def as_read_now(value):
    """A list that an earlier version wrote, with READ_AS."""
    if isinstance(value, dict):
        return {name: as_read_now(entry) if isinstance(entry, (dict, list)) else READ_AS.get((name, entry), entry)
                for name, entry in value.items()}
    return [as_read_now(entry) for entry in value] if isinstance(value, list) else value


def save(wanted, path):
    """JSON with a line for each message and setting, so that a difference can be read."""
    def lines(value, depth):
        pad = " " * depth
        if depth < 3 and isinstance(value, dict) and value:
            inner = ",\n".join("%s %s: %s" % (pad, json.dumps(name), lines(entry, depth + 1))
                               for name, entry in value.items())
            return "{\n%s\n%s}" % (inner, pad)
        if isinstance(value, list) and value and isinstance(value[0], dict):
            inner = ",\n".join("%s %s" % (pad, json.dumps(entry, ensure_ascii=False)) for entry in value)
            return "[\n%s\n%s]" % (inner, pad)
        return json.dumps(value, ensure_ascii=False)
    with open(path, "w", encoding="utf-8") as file:
        file.write(lines(wanted, 0) + "\n")
