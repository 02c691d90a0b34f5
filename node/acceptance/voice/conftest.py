"""The fixture of the voice tests: a cluster, Kamailio, rtpengine, the bridge and SIP phones.

The tests judge a call by the audio that each phone receives. Logs and audio are kept if a test fails. Set KAIWA_SHOTS
to a directory to save the screenshots of the browser tests.
"""

import pytest

from voice.fixtures.stack import Stack


def pytest_configure(config):
    config.addinivalue_line("markers", "stack(kind=Stack, nodes=1): the class and cluster size of the `stack` fixture")


@pytest.fixture(scope="class")
def stack(request, class_sandbox):
    """A running `Stack`, or the subclass that the `stack` marker names.

    A test outside a class has its own. The tests of a class share one, so they must leave no calls behind.
    """
    marker = request.node.get_closest_marker("stack")
    options = {"kind": Stack} | (marker.kwargs if marker else {})
    return options.pop("kind")(class_sandbox, **options).launch()
