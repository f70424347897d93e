"""Bursts by the official Python client: all messages of one are sent at once.
usage: burst.py ENDPOINT ACCESS_KEY SECRET_KEY [COUNT BYTES]..."""
import os
import sys

from rocketmq import ClientConfiguration, Credentials, Message, Producer


def send(endpoints: str, access_key: str, secret_key: str, *bursts: str) -> None:
    producer = Producer(ClientConfiguration(endpoints, Credentials(access_key, secret_key), request_timeout=120), ("demo",))
    producer.startup()
    for count, size in zip(bursts[::2], bursts[1::2], strict=True):
        message = Message()
        message.topic, message.body = "demo", bytes(int(size))
        for sent in [producer.send_async(message) for _ in range(int(count))]:  # these are not retried
            sent.result()


try:
    send(*sys.argv[1:])
except Exception as error:
    print(repr(error), flush=True)
    os._exit(1)
os._exit(0)
