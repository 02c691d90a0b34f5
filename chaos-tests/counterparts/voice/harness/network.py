"""Loopback addresses and ports."""

import os
import random
import socket
import threading
from contextlib import ExitStack, suppress

from node import reserve

# The address of Kamailio and rtpengine. It differs from the bridge's address, as in a real deployment.
# Each test process has its own, because every rtpengine starts at the same port and would relay the others' audio.
EDGE = socket.inet_ntoa((0x7F400000 + os.getpid()).to_bytes(4, "big"))
# Below the ephemeral range, because the bridge could otherwise take the port of a process that is restarting.
BLOCKS = iter(random.sample(range(10000, 20000, 10), 1000))


def free_port(count=4):
    """Returns the first of `count` (at most 9) consecutive ports that are free for both UDP and TCP."""
    for first in BLOCKS:
        with suppress(OSError), ExitStack() as held:
            for port in range(first, first + count):
                for kind in (socket.SOCK_DGRAM, socket.SOCK_STREAM):
                    held.enter_context(socket.socket(type=kind)).bind(("127.0.0.1", port))
            # The last port of the block keeps other test processes from choosing it.
            if reserve(first + 9):
                return first
    raise RuntimeError("no free ports")


def in_background(work):
    threading.Thread(target=work, daemon=True).start()
