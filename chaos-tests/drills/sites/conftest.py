"""Two sites and a witness on real processes, in network namespaces with a round trip of 80 ms between the sites."""

import os

import pytest

from drills.sites.deployment import Deployment
from drills.sites.wan import Wan


def pytest_configure(config):
    config.addinivalue_line("markers", "deployment(**options): the options of the `Deployment` that the test receives")


@pytest.fixture(scope="session")
def wan(session_sandbox):
    """The network. A test that uses it must be marked `isolated`."""
    return Wan(session_sandbox)


@pytest.fixture
def deployment(request, sandbox, wan):
    """A running `Deployment` whose active site is east."""
    sandbox.tolerate_overload()
    sandbox.environment["KAIWA_CLUSTER__HEARTBEAT_MS"] = os.environ.get("KAIWA_CLUSTER__HEARTBEAT_MS", "300")
    marker = request.node.get_closest_marker("deployment")
    deployment = Deployment(sandbox, wan, **(marker.kwargs if marker else {}))
    deployment.set_up()
    return deployment
