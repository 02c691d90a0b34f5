"""Delivers a 35 MB email through Postfix to three nodes, which is slow in a debug build.

Requires root and the same mail servers as `test_real_servers.py`.
"""

import os

import pytest

from harness import ContactCenter, note, until
from mail.servers import Servers


@pytest.mark.timeout(1200)
def test_email_of_35_megabytes(sandbox):
    sandbox.tolerate_overload()
    cluster = ContactCenter(sandbox).open("email")
    servers = Servers(sandbox).start(cluster)
    # Base64 makes this 35.6 MB.
    content = os.urandom(26_000_000)
    servers.write("A large photo.", picture=content)
    until("the email is stored", servers.is_idle, 600)
    note("a 35 MB email is accepted")
    assert content in cluster.files(cluster.accept()), "the attachment differs"
