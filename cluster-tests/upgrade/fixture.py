"""A stored cluster: NAME.tar.xz has its directory as a power cut would leave it, NAME.json what must be
there when it is opened. The checks are the same for who makes it and for who opens it later."""
import concurrent.futures
import hashlib
import json
import lzma
import os
import tarfile

from harness.wait import wait_until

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
# These fields depend on an answer from every shard, which can be late after a start.
FROM_SHARDS = ("deletedBytes", "complete")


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
        archive.extractall(folder, filter="tar")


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


def assert_kept(wanted, found, what=""):
    text = difference(wanted, found)
    assert text is None, f"{what}: {text}" if what else text


class Checks:
    """Compares a running cluster with a list. It begins by reading a topic with each user's keys."""

    def __init__(self, opened, wanted):
        self.cluster, self.wanted, self.clients = opened, wanted, {}
        self.each(self.log_in, wanted["users"])

    def each(self, look, items):
        with concurrent.futures.ThreadPoolExecutor(CALLS_AT_ONCE) as pool:
            list(pool.map(look, items))

    def log_in(self, user):
        instance = user["instance"]
        path = self.cluster.client(instance, user["user"], user["secret"])
        self.clients.setdefault(instance, path)
        topic = self.wanted["settings"]["topic list --instance " + instance][0]["topic"]
        self.cluster.run("message", "tail", topic, "--client", path, "--wait", "100ms")

    def compare(self):
        """Deliveries come last, because they change what the other checks read."""
        self.settings()
        self.records()
        self.messages()
        self.offsets()
        self.deliveries()

    def settings(self):
        def look(command):
            wanted = self.wanted["settings"][command]
            noun, verb = command.split()[:2]
            if verb == "list" and noun in LIST_NAMES:  # Earlier versions listed in the order of creation.
                wanted = sorted(wanted, key=lambda entry: entry[LIST_NAMES[noun]])
            # Without --lag an instance that sleeps is not asked, and it may sleep at any time.
            more = ["--lag"] if command.startswith("group show") and "complete" in wanted else []

            def answered():
                found = self.cluster.query(*command.split(), *more)
                return all(found.get(name) == wanted[name] for name in FROM_SHARDS if name in wanted) and [found]

            [found] = wait_until(answered, f"{command}: one of {FROM_SHARDS} has changed")
            assert_kept(wanted, found, command)
        self.each(look, self.wanted["settings"])

    def records(self):
        """The events and the audit log begin as they did, and have grown since."""
        for command, wanted in self.wanted.get("records", {}).items():
            assert_kept(wanted, self.cluster.query(*command.split())[:len(wanted)], command)

    def messages(self, more=0):
        """Each acknowledged message is at its offset. Uncertain sends may be there too, and `more` were sent to each topic since."""
        def look(place):
            instance, topic = place
            wanted = self.wanted["messages"][instance][topic]
            found = {message["messageId"]: summary(message) for message in self.cluster.tail(self.clients[instance], topic, len(wanted))}
            assert_kept({message["messageId"]: message for message in wanted}, found, f"{topic} in {instance}")
            most = len(wanted) + self.wanted["inDoubt"].get(topic, 0) + more
            assert len(found) <= most, f"{topic} in {instance} has {len(found)} messages, but at most {most} were sent"
        self.each(look, [(instance, topic) for instance, topics in self.wanted["messages"].items() for topic in topics])

    def offsets(self):
        def look(wanted):
            found = self.cluster.offsets(self.clients[wanted["instance"]], wanted["instance"], wanted["topic"], wanted["group"])
            assert_kept(wanted["offsets"], found, f"the offsets of {wanted['group']} in {wanted['topic']}")
        self.each(look, self.wanted["offsets"])

    def deliveries(self):
        """A group gets what it never had and what it did not acknowledge, each once, and nothing else."""
        def look(wanted):
            found = self.receive(wanted, len(wanted["pending"]))
            assert_kept(wanted["pending"], {message["messageId"]: message["attempt"] for message in found}, wanted["group"])
            assert_kept(len(wanted["pending"]), len(found), f"the number of messages that {wanted['group']} gets")
        self.each(look, self.wanted["groups"])

    def sends(self, body):
        """Each group gets a new message of its topic, and no other."""
        groups = self.wanted["groups"]
        for instance, topic in {(group["instance"], group["topic"]) for group in groups}:
            self.cluster.run("message", "send", topic, body, "--client", self.clients[instance])
        self.each(lambda group: assert_kept([{"body": body}], self.receive(group, 1), group["group"]), groups)

    def receive(self, group, count):
        """Returns `count` messages, and any that follow them."""
        client, found = self.clients[group["instance"]], []
        for most, wait in ((count, SLOW), (100, QUIET)):
            found += self.cluster.receive(client, group["topic"], group["group"], most, "--ack", "--wait", wait)
        return found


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
