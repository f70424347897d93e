"""What a fixture holds from format 14 on: the messages, positions, members and locks of classic clients, and access rules.
`store` creates them and returns their list, and `check` compares an opened fixture with that list."""
import json
import struct
import zlib
from typing import Any

from classic import wire
from harness.wait import wait_until

from upgrade.cluster import Cluster
from upgrade.fixture import Checks, assert_kept

FORMAT = 14
INSTANCE, TOPIC, GROUP, BROKER = "archive", "old|style%1", "veteran", "broker-a"
RETRIES, DEAD_LETTERS = "%RETRY%" + GROUP, "%DLQ%" + GROUP
QUEUES, SHARDS = 2, 3
HOLDER, RIVAL = "10.0.0.1@holder", "10.0.0.2@rival"
LOCK, NO_PERMISSION, IS_COMPRESSED = 41, 16, 1
RULES = (("--topic", "old*", "--actions", "pub,sub"), ("--group", GROUP, "--actions", "sub"),
         ("--topic", "ord*", "--actions", "pub"), ("--topic", "orders", "--actions", "pub", "--deny"),
         ("--topic", "notes", "--actions", "pub", "--from", "192.0.2.0/24"))
# The fixed part of a message in a pull's response, up to the length of its body. Its two hosts are IPv4 addresses.
MESSAGE_HEAD = struct.Struct(">iiiiiqqiq8sq8siqi")

Message = dict[str, Any]


def connect(client: str, keys: list[str] | None = None) -> wire.Connection:
    with open(client, encoding="utf-8") as file:
        user = json.load(file)
    return wire.Connection(user["endpoint"], keys or (user["accessKey"], user["secretKey"]))


def call(connection: wire.Connection, code: int, body: bytes = b"", **fields: object) -> Any:
    response = connection.call(code, body, **fields)
    assert response and response["code"] == 0, f"classic request {code} {fields}: {response}"
    return response


def send_fields(topic: str, **changes: object) -> dict[str, object]:
    return {"producerGroup": "makers", "topic": topic, "queueId": 0, "sysFlag": 0, "bornTimestamp": 1700000000000, "flag": 0,
            "properties": "", **changes}


def decode(data: bytes) -> list[Message]:
    """Returns the messages of a pull's response, without the store host, which is the address of today's node."""
    messages = []
    while data:
        size, _, _, queue, flag, offset, place, sys_flag, born_ms, _, stored_ms, _, attempts, _, body_bytes = MESSAGE_HEAD.unpack_from(data)
        body, rest = data[MESSAGE_HEAD.size:][:body_bytes], data[MESSAGE_HEAD.size + body_bytes:size]
        pairs = rest[1 + rest[0] + 2:].decode().split("\2")
        messages.append({"queue": queue, "offset": offset, "place": place, "flag": flag, "sysFlag": sys_flag, "bornMs": born_ms,
                         "storedMs": stored_ms, "reconsumeTimes": attempts, "bodyHex": body.hex(),
                         "properties": dict(pair.split("\1") for pair in pairs if pair)})
        data = data[size:]
    return messages


def pull(connection: wire.Connection, topic: str) -> list[Message]:
    messages = []
    for queue in range(QUEUES if topic == TOPIC else SHARDS):
        response = connection.call(wire.PULL, consumerGroup=GROUP, topic=topic, queueId=queue, queueOffset=0, maxMsgNums=32, sysFlag=4,
                                   commitOffset=0, suspendTimeoutMillis=0, subscription="*", subVersion=0, expressionType="TAG")
        messages += decode(response["body"] if response else b"")
    return messages


def lock(connection: wire.Connection, client_id: str) -> bool:
    """Joins the group, and returns whether the client has the lock of the first queue."""
    call(connection, wire.HEARTBEAT, wire.heartbeat(client_id, GROUP, TOPIC))
    request = {"consumerGroup": GROUP, "clientId": client_id, "mqSet": [{"topic": TOPIC, "brokerName": BROKER, "queueId": 0}]}
    return bool(json.loads(call(connection, LOCK, json.dumps(request).encode())["body"])["lockOKMQSet"])


def store_messages(connection: wire.Connection) -> dict[str, list[Message]]:
    for number in range(6):
        body, is_compressed = f"classic {number} 中文".encode() * 20, number % 3 == 2
        properties = f"UNIQ_KEY\1AC1100010000{number:020X}\2TAGS\1old\2KEYS\1key-{number} both\2Größe\1weit\2"
        call(connection, wire.SEND, zlib.compress(body) if is_compressed else body,
             **send_fields(TOPIC, queueId=number % QUEUES, flag=number, sysFlag=IS_COMPRESSED * is_compressed, properties=properties))
    first, second = pull(connection, TOPIC)[:2]
    call(connection, wire.SEND_BACK, offset=first["place"], group=GROUP, delayLevel=1, originTopic=TOPIC)
    call(connection, wire.SEND_BACK, offset=second["place"], group=GROUP, delayLevel=-1, originTopic=TOPIC)
    counts = {TOPIC: 6, RETRIES: 1, DEAD_LETTERS: 1}  # The retry waits for one second.
    wait_until(lambda: all(len(pull(connection, topic)) == counts[topic] for topic in counts), "the classic messages are incomplete")
    return {topic: pull(connection, topic) for topic in counts}


def store(opened: Cluster, client: str) -> dict[str, Any]:
    """Stores everything but the member and its lock."""
    here = ("--instance", INSTANCE)
    opened.run("instance", "update", INSTANCE, "--broker-name", BROKER)
    opened.run("instance", "update", "shop", "--auto-create-topics", "true")
    opened.run("topic", "create", TOPIC, "--type", "mixed", "--queues", str(QUEUES), *here)
    opened.run("group", "create", GROUP, *here)
    opened.run("user", "create", "keyless", "--from", "192.0.2.0/24", *here)
    secret = opened.query("user", "create", "limited", *here)["secretKey"]
    for rule in RULES:
        opened.run("acl", "grant", "limited", *rule, *here)
    offsets = [2, 1]
    with connect(client) as connection:
        messages = store_messages(connection)
        for queue, offset in enumerate(offsets):
            call(connection, wire.COMMIT_OFFSET, consumerGroup=GROUP, topic=TOPIC, queueId=queue, commitOffset=offset)
    return {"messages": messages, "offsets": offsets, "keys": ["limited", secret], "rules": opened.query("acl", "list", *here)}


def join(client: str) -> wire.Connection:
    """Returns the connection of a member that holds a lock. It has to stay open until the cluster is killed."""
    connection = connect(client)
    assert lock(connection, HOLDER), "the queue's lock was not granted"
    return connection


def check(checks: Checks, wanted: Any) -> None:
    client = checks.clients[INSTANCE]
    with connect(client) as connection:
        assert_kept(wanted["messages"], {topic: pull(connection, topic) for topic in wanted["messages"]})
        answers = [call(connection, wire.QUERY_OFFSET, consumerGroup=GROUP, topic=TOPIC, queueId=queue) for queue in range(QUEUES)]
        assert_kept(wanted["offsets"], [int(answer["extFields"]["offset"]) for answer in answers])
    with connect(client) as holder, connect(client) as rival:  # The stored lock may have expired by now, so its holder asks first.
        assert_kept([True, False], [lock(holder, HOLDER), lock(rival, RIVAL)])
    assert_kept(wanted["rules"], checks.cluster.query("acl", "list", "--instance", INSTANCE))
    with connect(client, wanted["keys"]) as connection:
        for topic in ("orders", "notes", "files"):
            assert_kept(NO_PERMISSION, connection.call(wire.SEND, b"x", **send_fields(topic))["code"], topic)
        assert_kept(len(wanted["messages"][TOPIC]), len(pull(connection, TOPIC)))
