"""Official clients of both protocols, which send to one topic and consume it while a test changes their cluster."""
import contextlib
from pathlib import Path

from check import check
from classic.agent import Agent
from classic.case import Case, Traffic
from harness import clients
from harness.cluster import Cluster
from harness.wait import wait_until

CLIENTS = ("4.9.8", "grpc")


def check_arrival(consumer, sent):
    def missing():
        return sent - {message["body"] for message in consumer.messages()}

    with contextlib.suppress(AssertionError):  # The check below reports a timeout.
        wait_until(lambda: not missing(), "")
    arrived = [message["body"] for message in consumer.messages()]
    check(set(arrived) == sent, f"the {consumer.agent.client} consumer gets all {len(sent)} messages of both protocols, and no others",
          sorted(sent.symmetric_difference(arrived))[:5])
    print(f"# it got {len(arrived) - len(set(arrived))} duplicates")


@contextlib.contextmanager
def applications(folder, keys, topic):
    """The producers repeat a failed send, as an application does. At the end, each consumer must have every message."""
    cluster = Cluster(Path(folder), 0)
    cluster.keys = keys
    addresses = ";".join(node["grpc"] for node in cluster.nodes().values() if node["role"] == "compute")
    consumers, loads = [], []
    with contextlib.ExitStack() as processes:
        cases = []
        for client in CLIENTS:
            clients.build_classic(client)
            cases.append(Case(cluster, Agent(client, cluster.folder.with_name(client)), topic))
            processes.callback(cases[-1].agent.kill)
        with contextlib.ExitStack() as sending:
            for case in cases:
                case.name, case.numbers = topic, cases[0].numbers  # One counter makes all bodies differ.
                consumers.append(case.consumer(group=f"readers-{len(consumers)}", nameServer=addresses))
                loads.append(sending.enter_context(Traffic(case, case.producer(topic=topic, nameServer=addresses))))
            wait_until(lambda: all(consumer.messages() for consumer in consumers), "the consumers get nothing")
            yield
            for load in loads:
                load.wait_for(20)
        for load, consumer in zip(loads, consumers, strict=True):
            print(f"# the {consumer.agent.client} producer sent {len(load.sent)} messages, and repeated {len(load.errors)} sends",
                  *load.errors[:1])
            check_arrival(consumer, {message["body"] for each in loads for message in each.sent})
