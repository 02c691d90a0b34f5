"""Builds both SDK packages and installs them in an empty project.

To test packages that are already built, set `KAIWA_SDK_PACKAGES` to their directory.
"""

import pytest

from harness import ContactCenter
from sdk.project import Project


@pytest.fixture(scope="session")
def project(session_sandbox):
    project = Project(session_sandbox)
    project.install()
    return project


@pytest.fixture
def cluster(sandbox):
    """A contact center with one node."""
    return ContactCenter(sandbox, 1).open("web_chat")


@pytest.fixture
def replicated_cluster(sandbox):
    """A contact center with three nodes."""
    sandbox.tolerate_overload()
    return ContactCenter(sandbox, 3).open("web_chat")
