"""The fixtures of the mirror's tests: Apache RocketMQ as the source, and a mirror in the background."""
import contextlib
import shutil
import tempfile
from pathlib import Path

import pytest
from classic.apache import Apache
from harness import clients
from harness.ports import Ports
from mirrors import Mirror


@contextlib.contextmanager
def prepared_apache(version="5.5.1", **options):
    clients.build("java", f"apache_servers {version}")
    with tempfile.TemporaryDirectory(prefix="tidemq-apache-") as folder, contextlib.closing(Ports()) as ports:
        apache = Apache.create(Path(folder), ports.base, version, **options)
        try:
            yield apache
        finally:
            apache.kill()


def keep_logs(apache, folder):
    for log in apache.folder.glob("*.log"):
        shutil.copy(log, folder)


@pytest.fixture
def new_apache(folder, cleanup):
    """Prepares Apache's servers, which the test starts. The options are those of Apache.create()."""
    def create(version="5.5.1", **options):
        apache = cleanup.enter_context(prepared_apache(version, **options))
        cleanup.callback(keep_logs, apache, folder)
        return apache
    return create


@pytest.fixture(scope="module")
def apache_pool():
    with contextlib.ExitStack() as stack:
        yield stack, {}


@pytest.fixture
def shared_apache(apache_pool, folder, cleanup):
    """Returns running servers that the tests of a file share, because a JVM starts slowly. Each test uses its own topics and groups."""
    def start(version="5.5.1", **options):
        stack, known = apache_pool
        if version not in known:
            known[version] = stack.enter_context(prepared_apache(version, **options))
        apache = known[version]
        cleanup.callback(keep_logs, apache, folder)
        if dead := [server for server in apache.ports if not apache.pid(server)]:  # An earlier test may have killed some.
            apache.start(*dead)
        return apache
    return start


@pytest.fixture
def name(request):
    """The name of the test's topic and group at shared servers."""
    return request.node.originalname.removeprefix("test_").replace("_", "-")


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start({})


@pytest.fixture
def follow(spawn, cluster):
    """Starts `tidectl mirror run` with these flags, and with `cluster` as its target."""
    return lambda *flags: Mirror(spawn, cluster.command("mirror", "run", *flags), cluster.environment())
