"""The cluster and the steps that the tests of backups and restores share. A backup's folder ends in .backup, so that no log copies it."""
import base64
import os
import shutil
import signal

from harness.wait import wait_until
from upgrade import backup_data, cluster, fixture

THREE_DISKS, FOUR_DISKS = ("--storage", 3, "--compute", 2), ("--storage", 4)


class Cluster(cluster.Cluster):
    @classmethod
    def started(cls, cleanup, folder, nodes, settings=None):
        created = cls.create(cleanup, folder)
        created.start(backup_data.SETTINGS | (settings or {}), *nodes)
        created.secrets, created.default = backup_data.passphrase(created), created.client("default", *created.keys)
        return created

    def add_instance(self, name, *flags):
        """Creates an instance with the topic `demo`, and returns a user's file."""
        self.run("instance", "create", name, *flags)
        self.run("topic", "create", "demo", "--instance", name)
        return self.new_client(name, name)

    def client_of(self, other):
        """Returns the file of the user that a user's file of another cluster names."""
        user = fixture.load(other)
        return self.client(user["instance"], user["accessKey"], user["secretKey"])

    def fill(self, client, count):
        """Sends messages to `demo` that take 90 kB each, and returns their receipts."""
        bodies = [base64.b64encode(os.urandom(90000)).decode() for _ in range(count)]
        return [one for body in bodies for one in receipts_of(self.query("message", "send", "demo", body, "--client", client), body)]

    def assert_has(self, client, receipts):
        assert receipts
        found = {message["messageId"]: message for message in self.tail(client, "demo", len(receipts))}
        fixture.assert_kept({receipt["messageId"]: receipt for receipt in receipts}, found)

    def crash(self, node):
        """Unlike kill_node(), this lets the supervisor start the node again."""
        os.kill(self.pid(node), signal.SIGKILL)

    def empty(self):
        for instance in self.query("instance", "list"):
            self.run("instance", "delete", instance["instance"], "--yes")

    def back_up(self, backup):
        return self.query("cluster", "backup", backup, "--with-secrets", *self.secrets)

    def restore(self, backup, *flags):
        self.empty()
        return self.query("cluster", "restore", backup, *flags)

    def begin_backup(self, spawn, backup, rate):
        """Returns a backup that has its metadata, and has copied its first blocks."""
        before = size(backup)
        running = spawn(backup.stem, *self.command("cluster", "backup", backup, "--rate", rate, "--with-secrets", *self.secrets),
                        env=self.environment())
        wait_until(lambda: size(backup) > before, running.output)
        return running

    def shard(self, name):
        return next(shard for shard in self.query("shard", "list") if shard["shard"] == name)


def receipts_of(sent, body):
    return [{"messageId": receipt["messageId"], "offset": receipt["offset"], "body": body} for receipt in sent.get("receipts", [])]


def sizes(backup):
    """Returns the bytes of each file of blocks."""
    return {path.name: path.stat().st_size for path in backup.glob("*.blocks")}


def size(backup):
    return sum(sizes(backup).values())


def largest_log(backup):
    return max(backup.glob("*.blocks"), key=os.path.getsize)


def damaged_copy(path):
    """Returns a copy of the file's backup, in which that file has a flipped bit."""
    copy, content = path.parent.with_name(f"damaged-{path.name}.backup"), bytearray(path.read_bytes())
    shutil.copytree(path.parent, copy)
    content[len(content) // 2] ^= 1
    (copy / path.name).write_bytes(content)
    return copy


def tear(running, backup):
    """Kills a backup, and leaves half a block at the end of its newest file."""
    assert running.stop(signal.SIGKILL) == -signal.SIGKILL
    with max(backup.glob("*.blocks"), key=os.path.getmtime).open("ab") as file:
        file.write(b"TMQB, torn")
