"""The node that the security tests attack as a visitor, a customer, a member of staff and another tenant.

Each test has its own tenants, uses harmless input, and states the correct behavior in its docstring. A failed assertion
means that kaiwa behaves differently. A `RuntimeError` means that the test could not be set up.
"""

from functools import cache

import pytest

from security.server import Server


def pytest_configure(config):
    config.addinivalue_line("markers", "profile(name): the entry of `security.server.PROFILES` that `server` uses")


@pytest.fixture(scope="session")
def server_with(session_sandbox):
    """A function that returns the `Server` with a profile, and starts it on first use."""
    return cache(lambda profile: Server(session_sandbox.child(), profile))


@pytest.fixture
def server(request, server_with):
    """The `Server` that all tests with the same `profile` marker share."""
    marker = request.node.get_closest_marker("profile")
    return server_with(marker.args[0] if marker else "default")
