"""Several nodes behind a load balancer."""

import itertools
import socket
import threading
from contextlib import suppress

from harness.node import Node
from harness.servers import TcpServer
from harness.waiting import until


class Cluster:
    """`size` nodes with the TOML in `config`, created stopped. Each listens for mail. `url` is the balancer's."""

    def __init__(self, sandbox, size=3, config=""):
        self.sandbox, self.folder = sandbox, sandbox.folder
        self.nodes = [Node(sandbox, number, config) for number in range(1, size + 1)]
        for node in self.nodes:
            node.listen_for_mail()
        self.balancer = Balancer(sandbox, [node.api_port for node in self.nodes])
        self.url = f"http://127.0.0.1:{self.balancer.port}"

    @property
    def up(self):
        """The nodes whose processes are running."""
        return [node for node in self.nodes if node.is_running]

    def node(self, number):
        return next(node for node in self.nodes if node.number == number)

    def start(self):
        """Starts the nodes that are not running, waits until all are live, and returns the cluster."""
        for node in [node.start(wait=False) for node in self.nodes if not node.is_running]:
            node.wait_live()
        return self

    def init(self, *options):
        """Runs `kaiwa cluster init` with `options`, waits until every node is ready, and returns the cluster."""
        self.nodes[0].run("cluster", "init", *options, *(node.peer for node in self.nodes))
        for node in self.nodes:
            node.wait_ready()
        return self

    def kill(self):
        """Ends every node with SIGKILL."""
        # No node may have time to react to the death of another.
        for node in self.up:
            node.process.kill()
        for node in self.nodes:
            node.kill()

    def leader_of(self, shard):
        """Waits until `shard` has a leader, and returns its node ID."""

        def leader():
            shards = self.up[0].ask("GET", "/v1/admin/cluster/status")["shards"]
            return next(one["leader"] for one in shards if one["shard"] == shard)

        return until(f"shard {shard} has a leader", leader)


class Balancer(TcpServer):
    """A round-robin TCP load balancer for the loopback `ports` that skips those that refuse the connection."""

    def __init__(self, sandbox, ports):
        self.ports, self.turns = ports, itertools.count()
        super().__init__(sandbox, self._forward)

    def _forward(self, client, *_):
        first = next(self.turns) % len(self.ports)
        for port in self.ports[first:] + self.ports[:first]:
            with suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=1) as server:
                server.settimeout(None)
                replies = threading.Thread(target=pipe, args=(server, client), daemon=True)
                replies.start()
                pipe(client, server)
                replies.join()
                return


def pipe(source, target):
    with suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    for end in (source, target):
        with suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)
