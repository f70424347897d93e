"""From format 10 on: FIFO, delayed and transactional messages that a fixture holds in the midst of their lives.
`store` leaves them so and returns the list; `check` takes each to its end."""
import time

import cluster
from cluster import field, fields

FORMAT = 10
INSTANCE = "archive"
MESSAGE_GROUPS, STEPS = ("left", "right"), 4
SOON_SECONDS = 30  # it waits when all is killed, and is due when the fixture is checked
FAR_SECONDS = 39 * 86400
OK, TRANSACTION, COMMIT, ROLLBACK = 20000, 4, 1, 2


def call(opened, client, method, request):
    answer = opened.call(client, method, request)
    status = fields(answer.get(1, b""))
    if status.get(1) != OK:
        raise cluster.Refused("%s: %s" % (method, status))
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
    return opened.ask("message", "send", topic, body, "--client", client, *words)["receipts"][0]


def store(opened, client, invisible):
    """All but `soon`. `invisible`: flags of a receive whose message stays in flight."""
    opened.do("topic", "create", "pledges", "--instance", INSTANCE, "--type", "transaction")
    opened.do("group", "create", "typed", "--instance", INSTANCE)
    waiting = [["%s %d" % (name, step), 1] for step in range(STEPS) for name in MESSAGE_GROUPS]
    for body, _ in waiting:
        send(opened, client, "steps", body, "--message-group", body.split()[0])
    [done] = opened.receive(client, "steps", "ordered", 1, "--wait", "20s", "--ack")
    [held] = opened.receive(client, "steps", "ordered", 1, "--wait", "20s", *invisible)
    waiting.remove([done["body"], 1])
    waiting[waiting.index([held["body"], 1])][1] = 2

    far = send(opened, client, "later", "far", "--delay", "%ds" % FAR_SECONDS)
    recalled = send(opened, client, "later", "recalled", "--delay", "%ds" % SOON_SECONDS)
    opened.do("message", "recall", "later", recalled["recallHandle"], "--client", client)

    still_open = begin(opened, client, "open")
    end(opened, client, begin(opened, client, "committed"), COMMIT)
    end(opened, client, begin(opened, client, "rolled back"), ROLLBACK)
    return {"steps": waiting, "far": {"recallHandle": far["recallHandle"], "dueSeconds": int(time.time()) + FAR_SECONDS},
            "open": still_open}


def soon(opened, client):
    """Just before the kill."""
    send(opened, client, "later", "soon", "--delay", "%ds" % SOON_SECONDS)


def check(checks):
    """The checks of a fixture.Checks; none where its list is of an earlier format."""
    if "typed" not in checks.wanted:
        return
    wanted, opened, client = checks.wanted["typed"], checks.cluster, checks.clients[INSTANCE]

    def receive(topic, group, count):
        return checks.receive({"instance": INSTANCE, "topic": topic, "group": group}, count)

    def unless(found, expected):
        return None if found == expected else "%r, not %r" % (found, expected)

    def fifo():
        def lanes(steps):
            return sorted(steps, key=lambda step: step[0].split()[0])  # stable: each keeps its order
        found = [[message["body"], message["attempt"]] for message in receive("steps", "ordered", len(wanted["steps"]))]
        return "FIFO messages come in their order, the one in flight again", unless(lanes(found), lanes(wanted["steps"]))

    def delay():
        """The day on which the fixture is opened decides: `far` has come, or it still waits and can be recalled."""
        left_seconds = wanted["far"]["dueSeconds"] - time.time()
        if left_seconds > 60:
            opened.do("message", "recall", "later", wanted["far"]["recallHandle"], "--client", client)
        else:
            time.sleep(max(0, left_seconds))
        expected = ["soon"] if left_seconds > 60 else ["far", "soon"]
        found = sorted(message["body"] for message in receive("later", "typed", len(expected)))
        return "delayed messages have waited, but for the recalled one", unless(found, expected)

    def transaction():
        """The group has not read the topic, so by itself it would begin ten minutes before today's first receive."""
        opened.do("group", "reset", "typed", "--topic", "pledges", "--to", "earliest", "--instance", INSTANCE, "--yes")
        listed = opened.ask("message", "transactions", "pledges", "--instance", INSTANCE)["transactions"]
        found = [[entry["transactionId"] for entry in listed], [message["body"] for message in receive("pledges", "typed", 1)]]
        end(opened, client, wanted["open"], COMMIT)
        found.append([message["body"] for message in receive("pledges", "typed", 1)])
        return ("the committed message comes, and the open one after its commit",
                unless(found, [[wanted["open"]["transactionId"]], ["committed"], ["open"]]))

    checks.each(lambda look: look(), [fifo, delay, transaction])
