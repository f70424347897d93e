"""The fixtures of all tests with real processes. Each test gets its own folder, clusters and clients, which end with it."""
import contextlib
import itertools
import shutil
import tempfile
from pathlib import Path

import pytest
from application.agent import Agent as GrpcAgent
from classic.agent import Agent as ClassicAgent
from classic.case import Case
from harness import clients
from harness.cluster import TIDECTL, Cluster
from harness.joined import Joined
from harness.plugin import option
from harness.ports import Ports
from harness.processes import Process

LOG_BYTES_MAX = 30 << 20


def pytest_addoption(pluginmanager):
    pluginmanager.import_plugin("harness.plugin")


@pytest.fixture
def length(request):
    """The run whose sizes apply: short, merge, subject or full."""
    return option(request.config, "length")


@pytest.fixture
def is_full(length):
    """Whether this is the full run, in which a test may take minutes."""
    return length == "full"


@pytest.fixture
def slack(request, is_full):
    """The factor of the product's time limits. Only the full run gives a test with the marker `timed` an idle machine."""
    assert request.node.get_closest_marker("timed"), "A test that checks a time limit needs the marker `timed`."
    return 1 if is_full else 10


def copy_log(source, target):
    """Leaves out sockets and large files, such as volumes."""
    if Path(source).is_file() and Path(source).stat().st_size < LOG_BYTES_MAX:
        shutil.copy2(source, target)


@pytest.fixture
def folder(request, log):
    """A temporary folder. Afterwards, everything in it but the nodes' data is copied to the test's logs."""
    path, kept = Path(tempfile.mkdtemp(prefix="tidemq-")), log.with_suffix("")
    shutil.rmtree(kept, ignore_errors=True)
    yield path
    shutil.copytree(path, kept, symlinks=True, ignore=shutil.ignore_patterns("data", "data.*", "*.backup"), copy_function=copy_log)
    if getattr(request.node, "has_failed", True):
        print(f"The nodes' data is kept in {path}.")
    else:
        shutil.rmtree(path)


@pytest.fixture
def cleanup(folder):
    """An ExitStack that is closed before the folder is removed."""
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture
def new_ports(cleanup):
    """Reserves a block of ports (harness/ports.py), and returns its first."""
    return lambda: cleanup.enter_context(contextlib.closing(Ports())).base


@pytest.fixture
def spawn(folder, cleanup):
    """Starts a program in the background, with the log NAME.log: spawn("sender", *cluster.command(...), env=cluster.environment())."""
    def start(name, *words, **options):
        process = Process(folder / f"{name}.log", *words, **{"cwd": folder, **options})
        cleanup.callback(process.kill)
        return process
    return start


@pytest.fixture
def joined(folder, cleanup, new_ports):
    """A cluster without nodes, which the test creates and joins as an operator does."""
    return cleanup.enter_context(contextlib.closing(Joined(folder / "hosts", new_ports())))


@pytest.fixture
def new_cluster(folder, cleanup, new_ports):
    """Returns a cluster with its own ports. The test starts it."""
    assert TIDECTL.exists(), f"{TIDECTL} is not built. Run: tools/test build"
    numbers = itertools.count(1)

    def create():
        cluster = Cluster(folder / f"cluster-{next(numbers)}", new_ports())
        cleanup.callback(cluster.stop)
        return cluster
    return create


@pytest.fixture
def cluster(new_cluster):
    """A running cluster with two compute nodes. A file that needs another one overrides this fixture."""
    return new_cluster().start({}, "--compute", 2)


@pytest.fixture
def new_application(folder, cleanup, cluster):
    """Starts a process with the official gRPC client of a language. lib/application/agent.py has its commands."""
    numbers = itertools.count(1)

    def start(language, heard=lambda *words: None):
        clients.build_grpc(language)
        agent = GrpcAgent(language, folder / f"{language}-{next(numbers)}", cluster.address(), cluster.keys, heard)
        cleanup.callback(agent.kill)
        return agent
    return start


@pytest.fixture
def new_agent(folder, cleanup):
    """Starts a process with a classic client, such as 5.5.1 or go. lib/classic/agent.py has its commands."""
    numbers = itertools.count(1)

    def start(client, *java_properties):
        clients.build_classic(client)
        agent = ClassicAgent(client, folder / f"agent-{client}-{next(numbers)}", java_properties)
        cleanup.callback(agent.kill)
        return agent
    return start


@pytest.fixture
def java_properties():
    """The system properties of the classic Java client. A file that needs some overrides this fixture."""
    return ()


@pytest.fixture
def case(request, client, cluster, new_agent, java_properties):
    """The topic, the group and the classic clients of a test that has the marker `clients`. Its clients must stop without an error."""
    case = Case(cluster, new_agent(client, *java_properties), request.node.originalname.removeprefix("test_"))
    yield case
    if not request.node.has_failed:
        case.stop_clients()


def pytest_generate_tests(metafunc):
    """Repeats a test for each client of its marker `clients`. The keywords name those that other runs have: see pyproject.toml."""
    if mark := metafunc.definition.get_closest_marker("clients"):
        runs = {run: names.split() for run, names in mark.kwargs.items()}
        metafunc.parametrize("client", [
            pytest.param(name, marks=[pytest.mark.setup("test" if name in runs.get("short", ()) else "clients"),
                                      *(getattr(pytest.mark, run) for run in runs if name in runs[run])])
            for name in [*mark.args[0].split(), *runs.get("slow", ())]])
