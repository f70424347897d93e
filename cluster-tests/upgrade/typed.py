"""From format 10 on: FIFO, delayed and transactional messages that a fixture holds in the midst of their lives.
`store` leaves them so and returns the list; `check` takes each to its end."""
import time

from upgrade.cluster import OK, field, fields
from upgrade.fixture import assert_kept

FORMAT = 10
INSTANCE = "archive"
MESSAGE_GROUPS, STEPS = ("left", "right"), 4
SOON_SECONDS = 30  # it waits when all is killed, and is due when the fixture is checked
FAR_SECONDS = 39 * 86400
TRANSACTION, COMMIT, ROLLBACK = 4, 1, 2


def call(opened, client, method, request):
    answer = opened.call(client, method, request)
    status = fields(answer.get(1, b""))
    assert status.get(1) == OK, f"{method}: {status}"
    return answer


def begin(opened, client, body):
    """tidectl sends no half messages. No producer is ever connected, so no check ends it."""
    message_id = body.encode().hex().upper()
    system = field(3, message_id.encode()) + field(5, 1) + field(6, TRANSACTION)
    message = field(1, field(2, b"pledges")) + field(3, system) + field(4, body.encode())
    entry = fields(call(opened, client, "SendMessage", field(1, message))[2])
    return {"messageId": message_id, "transactionId": entry[3].decode()}


def end(opened, client, transaction, resolution):
    call(opened, client, "EndTransaction", field(1, field(2, b"pledges")) + field(2, transaction["messageId"].encode()) +
         field(3, transaction["transactionId"].encode()) + field(4, resolution))


def send(opened, client, topic, body, *words):
    return opened.query("message", "send", topic, body, "--client", client, *words)["receipts"][0]


def store(opened, client, invisible):
    """All but `soon`. `invisible`: flags of a receive whose message stays in flight."""
    opened.run("topic", "create", "pledges", "--instance", INSTANCE, "--type", "transaction")
    opened.run("group", "create", "typed", "--instance", INSTANCE)
    waiting = [["%s %d" % (name, step), 1] for step in range(STEPS) for name in MESSAGE_GROUPS]
    for body, _ in waiting:
        send(opened, client, "steps", body, "--message-group", body.split()[0])
    [done] = opened.receive(client, "steps", "ordered", 1, "--wait", "20s", "--ack")
    [held] = opened.receive(client, "steps", "ordered", 1, "--wait", "20s", *invisible)
    waiting.remove([done["body"], 1])
    waiting[waiting.index([held["body"], 1])][1] = 2

    far = send(opened, client, "later", "far", "--delay", "%ds" % FAR_SECONDS)
    recalled = send(opened, client, "later", "recalled", "--delay", "%ds" % SOON_SECONDS)
    opened.run("message", "recall", "later", recalled["recallHandle"], "--client", client)

    still_open = begin(opened, client, "open")
    end(opened, client, begin(opened, client, "committed"), COMMIT)
    end(opened, client, begin(opened, client, "rolled back"), ROLLBACK)
    return {"steps": waiting, "far": {"recallHandle": far["recallHandle"], "dueSeconds": int(time.time()) + FAR_SECONDS},
            "open": still_open}


def soon(opened, client):
    """Just before the kill."""
    send(opened, client, "later", "soon", "--delay", "%ds" % SOON_SECONDS)


def check(checks, wanted):
    opened, client = checks.cluster, checks.clients[INSTANCE]

    def receive(topic, group, count):
        return checks.receive({"instance": INSTANCE, "topic": topic, "group": group}, count)

    def fifo():
        """The messages come in their order, and the one that was in flight comes again."""
        def lanes(steps):
            return sorted(steps, key=lambda step: step[0].split()[0])  # The sort is stable, so each lane keeps its order.
        found = [[message["body"], message["attempt"]] for message in receive("steps", "ordered", len(wanted["steps"]))]
        assert_kept(lanes(wanted["steps"]), lanes(found))

    def delay():
        """The day on which the fixture is opened decides: `far` has come, or it still waits and can be recalled."""
        left_seconds = wanted["far"]["dueSeconds"] - time.time()
        if left_seconds > 60:
            opened.run("message", "recall", "later", wanted["far"]["recallHandle"], "--client", client)
        else:
            time.sleep(max(0, left_seconds))
        expected = ["soon"] if left_seconds > 60 else ["far", "soon"]
        assert_kept(expected, sorted(message["body"] for message in receive("later", "typed", len(expected))))

    def transaction():
        """The group has not read the topic, so by itself it would begin ten minutes before today's first receive."""
        opened.run("group", "reset", "typed", "--topic", "pledges", "--to", "earliest", "--instance", INSTANCE, "--yes")
        listed = opened.query("message", "transactions", "pledges", "--instance", INSTANCE)["transactions"]
        assert_kept([{"transactionId": wanted["open"]["transactionId"]}], listed)
        assert_kept([{"body": "committed"}], receive("pledges", "typed", 1))
        end(opened, client, wanted["open"], COMMIT)
        assert_kept([{"body": "open"}], receive("pledges", "typed", 1))

    checks.each(lambda look: look(), [fifo, delay, transaction])
