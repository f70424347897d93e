"""The fixtures of the tests on Kubernetes. A test that uses one runs in a network without a way out, so it must download nothing."""
import contextlib

import pytest
from harness.kubernetes import images
from harness.kubernetes.cluster import Kubernetes
from harness.kubernetes.control import ControlPlane
from harness.kubernetes.host import NODE_TOOLS, TOOLS, private_network
from harness.kubernetes.release import Release


@pytest.fixture
def tools():
    """The installation of Kubernetes that `api_server` runs. A test of another version overrides this fixture."""
    return TOOLS


@pytest.fixture
def api_server(folder, tools):
    """A control plane without machines, so no pod runs."""
    assert (tools / "bin/kube-apiserver").exists(), "Kubernetes is not installed. Run: tools/setup deploy"
    with private_network(folder), contextlib.ExitStack() as servers:
        control = ControlPlane(folder, servers, tools)
        control.start()
        yield control


@pytest.fixture
def archives():
    """The images on each machine. A file that needs more, or has to build clients first, extends this fixture."""
    return [images.pause(), images.product(images.ROOT)]


@pytest.fixture
def kubernetes(folder, archives):
    """A cluster with four machines."""
    assert (NODE_TOOLS / "bin/containerd").exists(), "Kubernetes is not installed. Run: tools/setup deploy"
    with private_network(folder), contextlib.ExitStack() as servers:
        cluster = Kubernetes(folder, servers)
        cluster.start_with_machines(archives)
        yield cluster


@pytest.fixture
def mq(kubernetes):
    """A release of the chart, which the test installs."""
    return Release(kubernetes)
