"""The S3 server, its proxy and the clusters of the bucket's tests."""
import contextlib
import itertools
import tempfile
from pathlib import Path

import pytest
from bucket import Proxy, Server

pytest.register_assert_rewrite("bucket_cluster", "bucket_losses")
from bucket_cluster import BucketCluster  # noqa: E402


@pytest.fixture
def server(request, folder, cleanup):
    """SeaweedFS, or the class that the test's file names SERVER. The name of its folder keeps the objects out of the test's logs."""
    return cleanup.enter_context(getattr(request.module, "SERVER", Server)(folder / "data.s3"))


@pytest.fixture(scope="module")
def shared_server():
    """For files whose tests take less time than the start of a server."""
    with tempfile.TemporaryDirectory(prefix="tidemq-") as path, Server(Path(path)) as server:
        yield server


@pytest.fixture
def proxy(server, cleanup):
    return cleanup.enter_context(Proxy(server.port))


@pytest.fixture
def new_cluster(folder, cleanup, new_ports):
    """Returns a BucketCluster with its own ports. The test starts it."""
    numbers = itertools.count(1)
    return lambda: cleanup.enter_context(contextlib.closing(BucketCluster(folder / f"cluster-{next(numbers)}", new_ports())))


@pytest.fixture
def cluster(new_cluster):
    return new_cluster().start_bench(3)
