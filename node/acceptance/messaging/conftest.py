"""The fixture of the small messaging tests: one node for each module, and one tenant for each test.

Requires wechatpy and cryptography from PyPI to encrypt WeChat's webhooks. All people, numbers and texts are invented.
"""

import pytest

from harness import Node
from messaging.shop import Shop


@pytest.fixture(scope="module")
def node(module_sandbox):
    """A node for the tenants of one module. More idle tenants would slow down a debug build."""
    return Node(module_sandbox).start().init()


@pytest.fixture
def shop(node, sandbox):
    """A `Shop` that is not open yet. The test fails if one of its providers gets an invalid request."""
    shop = Shop(node, sandbox)
    yield shop
    violations = [violation for provider in shop.providers for violation in provider.violations]
    assert not violations, f"the node made an invalid request: {violations[0]}"
