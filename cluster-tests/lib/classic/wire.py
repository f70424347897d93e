"""The classic protocol on a plain socket, for requests that no client library makes, and a forwarder that shows what clients send."""
import base64
import contextlib
import hmac
import itertools
import json
import socket
import struct
import threading

SEND, PULL, QUERY_OFFSET, COMMIT_OFFSET, MAX_OFFSET, VIEW_MESSAGE, HEARTBEAT = 10, 11, 14, 15, 30, 33, 34
SEND_BACK, END_TRANSACTION, ROUTE, SET_REQUEST_MODE = 36, 37, 105, 401
IS_RESPONSE = 1


def connect(address, source="127.0.0.1"):
    host, port = address.split(":")
    return socket.create_connection((host, int(port)), timeout=60, source_address=(source, 0))


def frame(header, body=b"", header_type=0):
    return struct.pack(">II", 4 + len(header) + len(body), header_type << 24 | len(header)) + header + body


def heartbeat(client_id, group, topic):
    subscription = {"topic": topic, "subString": "*", "expressionType": "TAG", "subVersion": 1, "tagsSet": [], "codeSet": []}
    consumer = {"groupName": group, "consumeType": "CONSUME_PASSIVELY", "messageModel": "CLUSTERING",
                "consumeFromWhere": "CONSUME_FROM_LAST_OFFSET", "subscriptionDataSet": [subscription]}
    return json.dumps({"clientID": client_id, "consumerDataSet": [consumer], "producerDataSet": []}).encode()


class Connection(contextlib.AbstractContextManager):
    def __init__(self, address, keys, source="127.0.0.1", tls=None):
        """`keys` is the access key and the secret key, or None for unsigned requests. `tls` is an ssl.SSLContext."""
        self.socket, self.keys, self.opaques = connect(address, source), keys, itertools.count(1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address.split(":")[0])
        self.input = self.socket.makefile("rb")

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def request(self, code, body=b"", **fields):
        """Returns the bytes of a request."""
        fields = {name: str(value) for name, value in fields.items()}
        if self.keys:
            fields["AccessKey"] = self.keys[0]
            signed = "".join(value for _, value in sorted(fields.items())).encode() + body
            fields["Signature"] = base64.b64encode(hmac.digest(self.keys[1].encode(), signed, "sha1")).decode()
        header = {"code": code, "language": "JAVA", "version": 479, "opaque": next(self.opaques), "flag": 0, "extFields": fields}
        return frame(json.dumps(header).encode(), body)

    def response(self):
        """Returns the header of the next response, with its body under `body`. Returns None if the server has closed the connection."""
        with contextlib.suppress(ConnectionError):
            while len(lengths := self.input.read(8)) == 8:
                total, header_bytes = struct.unpack(">II", lengths)
                rest = self.input.read(total - 4)
                header = json.loads(rest[:header_bytes])
                if header["flag"] & IS_RESPONSE:
                    return {**header, "body": rest[header_bytes:]}
        return None

    def exchange(self, data):
        with contextlib.suppress(ConnectionError):  # The server may close the connection before it has read everything.
            self.socket.sendall(data)
        return self.response()

    def call(self, code, body=b"", **fields):
        return self.exchange(self.request(code, body, **fields))


class Forwarder:
    """Passes connections on to `target`, which sees them come from the loopback address `source`."""

    def __init__(self, target, source="127.0.0.1"):
        self.target, self.source, self.first_bytes = target, source, []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            threading.Thread(target=self.serve, args=(client,), daemon=True).start()

    def serve(self, client):
        with contextlib.suppress(OSError), client, connect(self.target, self.source) as server:
            server.settimeout(None)
            first = client.recv(8, socket.MSG_WAITALL)
            if first:
                self.first_bytes.append(first)
            server.sendall(first)
            threading.Thread(target=self.copy, args=(server, client), daemon=True).start()
            self.copy(client, server)

    @staticmethod
    def copy(source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)
