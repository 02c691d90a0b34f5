"""The owner of a test's directory, ports, processes and servers."""

import os
import random
import shutil
import socket
import tempfile
from contextlib import ExitStack, suppress
from pathlib import Path

from harness.processes import Process, run

ROOT = Path(__file__).resolve().parents[3]
# Both ranges are below the ephemeral one, so that no outgoing connection takes the port of a server that is restarting.
# They are disjoint from the ranges of the Rust and browser tests.
PORTS = range(7700, 10000)
PORT_BLOCKS = range(10000, 20000, 10)
# The default generator may be seeded, and parallel tests must not try the same ports.
RANDOM = random.SystemRandom()


def default_binary():
    return Path(os.environ.get("KAIWA_BIN") or ROOT / "target/debug/kaiwa")


class Sandbox(ExitStack):
    """A temporary directory, `folder`, and everything that runs in it. Leaving the context stops it all, last first.

    `kaiwa` is the binary under test. `environment` holds additional variables for the nodes and processes that are
    created later. The directory is kept if `keep` is set or the block raises.
    """

    def __init__(self, kaiwa=None):
        super().__init__()
        self.kaiwa = Path(kaiwa or default_binary()).resolve()
        self.folder = Path(tempfile.mkdtemp(prefix="kaiwa-test-")).resolve()
        self.environment = {}
        self.keep = False
        self.push(self._remove)

    def child(self):
        """Returns a sandbox inside this one with a copy of `environment`, for example for a second cluster.

        It closes with this sandbox at the latest.
        """
        child = Sandbox(self.kaiwa)
        # Moving the directory here puts its logs in this sandbox's report, and leaves its removal to this sandbox.
        child.folder = child.folder.rename(self.folder / child.folder.name)
        child.environment, child.keep = dict(self.environment), True
        return self.enter_context(child)

    def tolerate_overload(self):
        """Lengthens the election timeouts. Debug builds that saturate a machine miss heartbeats."""
        timeouts = {"KAIWA_CLUSTER__ELECTION_MIN_MS": "3000", "KAIWA_CLUSTER__ELECTION_MAX_MS": "6000"}
        self.environment |= {name: os.environ.get(name, value) for name, value in timeouts.items()}

    def lift_rate_limits(self):
        """Lets one token send any number of requests, for a test in which it stands for many people."""
        self.environment |= {f"KAIWA_LIMITS__{limit}_PER_PRINCIPAL": "1000000" for limit in ("RATE", "BURST")}

    def spawn(self, name, *command, grace_s=0, **options):
        """Starts a `Process` that logs to `NAME.log`. `options` are those of `subprocess.Popen`.

        A server that must clean up after itself needs `grace_s`, the time between SIGTERM and SIGKILL.
        """
        options.setdefault("env", os.environ | self.environment)
        process = Process(command, self.folder / f"{name}.log", **options)
        self.callback(process.stop, grace_s)
        return process

    def free_ports(self, count):
        """Returns `count` free TCP ports, which stay reserved while the sandbox is open."""
        free = filter(self._reserve, RANDOM.sample(PORTS, len(PORTS)))
        return [next(free) for _ in range(count)]

    def free_port_block(self, offsets=(0,)):
        """Returns a port P such that the nine ports from P + offset are free for TCP and UDP, for each of `offsets`.

        The offsets are multiples of 10.
        """
        for base in RANDOM.sample(PORT_BLOCKS, len(PORT_BLOCKS)):
            blocks = [range(base + offset, base + offset + 9) for offset in offsets]
            # The tenth port reserves the block.
            if all(
                block.start in PORT_BLOCKS and all(map(is_free, block)) and self._reserve(block.stop)
                for block in blocks
            ):
                return base
        raise RuntimeError("no block of ports is free")

    def logs(self):
        """Returns the log files in the directory and its immediate subdirectories."""
        return sorted([*self.folder.glob("*.log"), *self.folder.glob("*/*.log")])

    def _reserve(self, port):
        # A port is unbound while its server is stopped. A UDP socket with its number keeps other tests away.
        with suppress(OSError), ExitStack() as held, socket.socket() as listener:
            held.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", port))
            listener.bind(("127.0.0.1", port))
            self.enter_context(held.pop_all())
            return True
        return False

    def _remove(self, error_type, *_):
        # Deleting the directory would otherwise descend into the directories that are bound into it.
        while mounts := [point for point in mount_points() if point.is_relative_to(self.folder)]:
            run("umount", "--lazy", mounts[-1])
        if not (self.keep or error_type):
            shutil.rmtree(self.folder, ignore_errors=True)


def is_free(port):
    with suppress(OSError), socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
        tcp.bind(("127.0.0.1", port))
        udp.bind(("127.0.0.1", port))
        return True
    return False


def mount_points():
    table = Path("/proc/self/mounts")
    lines = table.read_text().splitlines() if table.exists() else []
    return [Path(line.split()[1].replace(r"\040", " ")) for line in lines]
