"""The fixture of the small email tests: one node, and fake SMTP and IMAP servers.

Email is delivered over LMTP, and the results are read through the API. All people and texts are invented.
"""

import pytest

from mail.desk import Desk


@pytest.fixture(scope="session")
def shared_desk(session_sandbox):
    return Desk(session_sandbox.child())


@pytest.fixture
def desk(shared_desk):
    """A `Desk` without open conversations."""
    yield shared_desk
    shared_desk.reset()
