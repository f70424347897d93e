# Python 3.15 or later
python3 -m venv venv && venv/bin/pip install -q rocketmq-python-client==5.1.2
GRPC_DEFAULT_SSL_ROOTS_FILE_PATH='@CA@' venv/bin/python - <<'END'
from rocketmq import ClientConfiguration, Credentials, FilterExpression, Message, Producer, SimpleConsumer
cluster = ClientConfiguration("@ENDPOINT@", Credentials("@ACCESS_KEY@", "@SECRET_KEY@"))
producer = Producer(cluster, ("@TOPIC@",), tls_enable=True)
producer.startup()
message = Message()
message.topic, message.tag, message.body = "@TOPIC@", "hello", b"hello from Python"
pending = {producer.send(message).message_id}
consumer = SimpleConsumer(cluster, "@GROUP@", {"@TOPIC@": FilterExpression()}, await_duration=5, tls_enable=True)
consumer.startup()
while pending:
    for received in consumer.receive(16, 20):
        print("received", received.message_id, received.body.decode())
        consumer.ack(received)
        pending.discard(received.message_id)
consumer.shutdown()
producer.shutdown()
END
