"""One network namespace per site, with a slow link between each pair that can be cut.

Clients stay in this process's namespace and reach each site directly. Packets between sites pass through TUN devices
and a router in user space, because not every kernel has netem.
"""

import fcntl
import multiprocessing
import os
import select
import struct
import subprocess
import time
from collections import deque
from contextlib import suppress

from harness import require, run
from harness.plugin import ISOLATED

SITES = ["east", "west", "third"]
CLIENTS = "10.79.0.1"
ROUND_TRIP_S = 0.08
TUNSETIFF, IFF_TUN_WITHOUT_HEADER = 0x400454CA, 0x1001


def address(site):
    return f"10.78.{SITES.index(site)}.2"


def ip(*commands, inside=()):
    run(*inside, "ip", "-batch", "-", input="\n".join(commands))


class Wan:
    def __init__(self, sandbox):
        require(ISOLATED in os.environ, "the test must be marked `isolated`, because it creates network devices")
        self.holders, self.tunnels = {}, []
        context = multiprocessing.get_context("fork")
        self.is_cut = context.RawArray("b", len(SITES) ** 2)
        ip(f"address add {CLIENTS}/32 dev lo")
        for number, site in enumerate(SITES):
            command = ["unshare", "--net", "sh", "-c", "echo; exec sleep infinity"]
            holder = sandbox.spawn(f"namespace-{site}", *command, stdout=subprocess.PIPE)
            holder.stdout.readline()
            self.holders[site], gateway = holder, f"10.78.{number}.1"
            self.tunnels.append(os.open("/dev/net/tun", os.O_RDWR))
            sandbox.callback(os.close, self.tunnels[-1])
            fcntl.ioctl(self.tunnels[-1], TUNSETIFF, struct.pack("16sH22x", b"wan", IFF_TUN_WITHOUT_HEADER))
            ip(f"link set wan netns {holder.pid}", f"link add name {site} type veth peer name lan netns {holder.pid}")
            ip(f"address add {gateway}/24 dev {site}", f"link set dev {site} up")
            links = [
                "link set lo up",
                "link set lan up",
                "link set wan mtu 9000 txqueuelen 5000 up",
                f"address add {address(site)}/24 dev lan",
            ]
            ip(
                *links,
                f"route add default via {gateway}",
                f"route add 10.78.0.0/16 dev wan src {address(site)}",
                inside=self.inside(site),
            )
        # A process of its own, so that the test's threads cannot delay packets.
        router = context.Process(target=self.route, args=(os.getpid(),), daemon=True)
        router.start()
        sandbox.callback(router.kill)

    def inside(self, site):
        """Returns the words that run a command at `site`."""
        return ["nsenter", f"--net=/proc/{self.holders[site].pid}/ns/net"]

    def cut(self, site, *others):
        """Drops all packets between `site` and `others`, which default to all other sites."""
        for other in others or SITES:
            one, two = SITES.index(site), SITES.index(other)
            self.is_cut[one * len(SITES) + two] = self.is_cut[two * len(SITES) + one] = True

    def heal(self):
        self.is_cut[:] = [False] * len(self.is_cut)

    def route(self, parent):
        in_flight = deque()
        while os.getppid() == parent:
            wait = max(0, in_flight[0][0] - time.monotonic()) if in_flight else 1
            for tunnel in select.select(self.tunnels, [], [], wait)[0]:
                packet = os.read(tunnel, 65536)
                if packet[0] >> 4 == 4:
                    # The third byte of the destination address is the site's number.
                    in_flight.append(
                        (time.monotonic() + ROUND_TRIP_S / 2, self.tunnels.index(tunnel), packet[18], packet)
                    )
            while in_flight and in_flight[0][0] <= time.monotonic():
                _, source, target, packet = in_flight.popleft()
                if not self.is_cut[source * len(SITES) + target]:
                    with suppress(OSError):
                        os.write(self.tunnels[target], packet)
