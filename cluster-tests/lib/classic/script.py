"""Runs the cases of a script that pytest does not run one by one. A new test uses the fixtures of cluster-tests/conftest.py instead.

A case is a function that takes a Case and raises an exception if it fails. The first line of its docstring is the name of its check.
"""
import itertools
import shutil
import signal
import sys
import tempfile
import threading
import traceback
from pathlib import Path

from check import check, results, summarize
from harness.cluster import Cluster

from classic.agent import Agent
from classic.apache import Apache
from classic.case import Case


class Run:
    """Owns the clusters and agents of a test script, and runs its cases. The arguments come from run_classic_test of classic.sh."""

    def __init__(self, length, port_bases, clients, *selected):
        self.folder = Path(tempfile.mkdtemp(prefix="tidemq-classic-"))
        self.is_full, self.port_bases, self.clients = length == "full", [int(base) for base in port_bases.split()], clients.split()
        self.selected, self.numbers, self.clusters, self.agents = selected, itertools.count(1), [], []

    def new_cluster(self):
        cluster = Cluster(self.folder / f"cluster-{next(self.numbers)}", self.port_bases.pop(0))
        self.clusters.append(cluster)
        return cluster

    def new_agent(self, client, *java_properties, java_flags=()):
        agent = Agent(client, self.folder / f"{client}-{next(self.numbers)}", java_properties, java_flags)
        self.agents.append(agent)
        return agent

    def new_apache(self, **options):
        """Prepares Apache RocketMQ for a script that has called run_mirror_test. The options are those of Apache.create()."""
        apache = Apache.create(self.folder / f"apache-{next(self.numbers)}", self.port_bases.pop(), self.clients[0], **options)
        self.agents.append(apache)
        return apache

    def stop(self):
        while self.agents:
            self.agents.pop().kill()
        while self.clusters:
            self.clusters[-1].stop()
            self.port_bases.append(self.clusters.pop().port_base)

    def check(self, function, cluster, agent):
        if self.selected and function.__name__ not in self.selected or not getattr(function, "applies_to", bool)(agent):
            return
        name = f"{agent.client}: {function.__name__}: {function.__doc__.splitlines()[0]}"
        try:
            case = Case(cluster, agent, function.__name__, self)
            function(case)
            case.stop_clients()
        except Exception as error:
            frames = traceback.extract_tb(error.__traceback__)
            lines = [str(frame.lineno) for frame in frames if frame.filename == function.__code__.co_filename]
            check(False, name, f"line {', '.join(lines)}: {type(error).__name__}: {' '.join(str(error).split())[:1200]}")
        else:
            check(True, name)

    def check_all(self, cases, pause=0.1):
        """Runs (function, cluster, agent) triples at the same time. The pause spreads their starts, which need most of the CPU time."""
        threads = [threading.Thread(target=self.check, args=case, daemon=True) for case in cases]
        for thread in threads:
            thread.start()
            thread.join(pause)
        for thread in threads:
            thread.join()


def only(applies_to):
    """Marks a case that needs a feature which not every client has."""
    def mark(function):
        function.applies_to = applies_to
        return function
    return mark


def run_script(main):
    """Calls main(run), stops everything that it has started, and exits."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    run = Run(*sys.argv[1:])
    try:
        main(run)
    except Exception:
        check(False, "the script runs to its end", traceback.format_exc())
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)  # A second signal must not interrupt the cleaning.
        run.stop()
    if all(results):
        shutil.rmtree(run.folder)
    else:
        print(f"logs are kept in {run.folder}")
    sys.exit(summarize())
