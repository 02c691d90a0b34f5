"""The fixtures of these tests: one node, on which each test has its own tenant."""

import pytest

from responses.desk import Desk, Server


@pytest.fixture(scope="session")
def server(session_sandbox):
    return Server(session_sandbox.child())


@pytest.fixture
def open_desk(server, sandbox):
    """A function that takes the settings of a `Desk` and returns it. Its clients disconnect after the test."""
    return lambda *settings, **more: Desk(server, sandbox, *settings, **more)
