#!/usr/bin/env python3
"""Delivers a 35 MB email through Postfix to three nodes, which is slow in a debug build.

    cargo xtask suite channels mail_large

Requires root and the same mail servers as `mail.py`.
"""

import os
import sys

from cluster import tolerate_overload, until
from mail_servers import Servers
from story import run


def story(cluster, servers, say):
    # Base64 makes this 35.6 MB.
    content = os.urandom(26_000_000)
    servers.write("A large photo.", picture=content)
    until("the email is stored", servers.is_idle, 600)
    say("a 35 MB email is accepted")
    assert content in cluster.files(cluster.accept())
    say("its attachment is identical")


if __name__ == "__main__":
    tolerate_overload()
    sys.exit(run(__doc__, ["email"], Servers, story))
