import os

import pytest

from deploy.containers import Engine


@pytest.fixture
def engine(sandbox, parameter):
    """A container engine, for tests that are marked `isolated`.

    The parameter `rootfs` is an unpacked image to use instead of the binary under test and this machine's programs.
    """
    sandbox.callback(os.umask, os.umask(0o022))
    return Engine(sandbox, parameter("rootfs"))
