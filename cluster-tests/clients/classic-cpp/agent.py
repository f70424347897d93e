"""Apache's classic C++ library, unchanged, under the control of a test. cluster-tests/lib/classic/agent.py describes the commands.

The PyPI package `rocketmq` contains the library, and binds its C interface. That interface has no transactions, no flags and no list of
a message's properties. It ends a body at its first zero byte, and does not tell the queue of a send.
"""
import base64
import ctypes
import json
import os
import sys
import threading
import time

from rocketmq.client import Message, Producer, PushConsumer, RecvMessage, SendStatus
from rocketmq.ffi import MessageModel, dll

CONNECT_SECONDS = 0.5
PROPERTIES = ("TAGS", "KEYS", "RETRY_TOPIC", "number", "city", "failures")
CONSUMED, FAILED = 0, 1
clients, output_lock = {}, threading.Lock()


def report(**fields):
    with output_lock:
        print(json.dumps(fields), flush=True)


def describe(message):
    properties = {name: value.decode() for name in PROPERTIES if (value := message.get_property(name))}
    return {"topic": message.topic, "body": base64.b64encode(message.body).decode(), "flag": 0, "properties": properties,
            "id": message.id, "queue": message.queue_id, "offset": message.queue_offset, "retries": message.reconsume_times}


def new_consumer(command):
    def listen(_, handle):
        message = describe(RecvMessage(handle))
        has_failed = message["retries"] < int(message["properties"].get("failures", 0))
        report(event="failed" if has_failed else "consumed", name=command["name"], message=message)
        return FAILED if has_failed else CONSUMED

    is_broadcast = command.get("settings", {}).get("MessageModel") == "BROADCASTING"
    consumer = PushConsumer(command["group"], command["kind"] == "orderly",
                            MessageModel.BROADCASTING if is_broadcast else MessageModel.CLUSTERING)
    consumer.set_instance_name(command["instance"])
    # A listener of the package's own subscribe() cannot report a failure: its exception leaves the result undefined.
    dll.Subscribe(consumer._handle, command["topic"].encode(), command["expression"].encode())
    consumer._register_callback(listen)
    return consumer


def new_producer(command):
    producer = Producer(command["group"], timeout=int(command.get("settings", {}).get("SendMsgTimeout", 3000)))
    dll.SetProducerInstanceName(ctypes.c_void_p(producer._handle), command["instance"].encode())
    return producer


def start(command):
    client = {"producer": new_producer, "push": new_consumer, "orderly": new_consumer}[command["kind"]](command)
    client.set_namesrv_addr(command["nameServer"])  # Without one, the library would ask a host on the internet.
    if "accessKey" in command:
        client.set_session_credentials(command["accessKey"], command["secretKey"], "ALIYUN")
    clients.setdefault(command["name"], []).append(client)
    client.start()


def stop(command):
    for client in clients[command["name"]]:
        client.shutdown()


def message_of(draft):
    message = Message(draft["topic"])
    message.set_body(base64.b64decode(draft["body"]))
    if draft.get("tag"):
        message.set_tags(draft["tag"])
    if draft.get("keys"):
        message.set_keys(" ".join(draft["keys"]))
    for name, value in draft["properties"].items():
        message.set_property(name, value)
    return message


def send_connected(producer, send_now):
    """The library's first send fails at once, without a request, if its own heartbeat is just opening the connection."""
    if not getattr(producer, "has_sent", False):
        producer.has_sent = True
        try:
            return send_now()
        except Exception:
            time.sleep(CONNECT_SECONDS)
    return send_now()


def send_one(producer, kind, draft):
    try:
        if kind == "oneway":
            producer.send_oneway(message_of(draft))
            return {}
        if draft.get("selector") is None:
            result = send_connected(producer, lambda: producer.send_sync(message_of(draft)))
        else:  # The library's own retry may use another queue.
            result = send_connected(producer, lambda: producer.send_orderly(message_of(draft), draft["selector"], retry_times=0))
    except Exception as error:
        return {"error": repr(error)}
    return {"id": result.msg_id, "offset": result.offset} if result.status == SendStatus.OK else {"error": result.status.name}


def send(command):
    assert command["kind"] in ("sync", "oneway"), f"there is no send of the kind {command['kind']}"
    return [send_one(clients[command["name"]][0], command["kind"], draft) for draft in command["messages"]]


def obey(command):
    try:
        report(id=command["id"], result={"start": start, "stop": stop, "send": send}[command["verb"]](command))
    except Exception as error:
        report(id=command["id"], error=repr(error))


if __name__ == "__main__":
    for line in sys.stdin:
        threading.Thread(target=obey, args=(json.loads(line),), daemon=True).start()
    os._exit(0)  # The library's threads would call into an interpreter that is shutting down.
