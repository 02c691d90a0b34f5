#!/usr/bin/env python3
"""Drains a node of three under load, cancels the drain, kills a peer during another, and ends a third with SIGTERM.

    cargo xtask suite ops drain
"""

import argparse
import json
import secrets
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import urlsplit

from clients import WebSocket, request
from cluster import Cluster, tolerate_overload, until
from node import ROOT, wait_for

DRAIN = "/v1/admin/node/drain"
PERIOD_S = 12


class LongPolling:
    """An HTTP connection with the interface of `WebSocket`."""

    def __init__(self, port, token):
        batch = request(port, "POST", "/v1/connections", body={"v": 1, "type": "hello", "token": token, "instance": secrets.randbits(50)})
        self.port, self.id, self.cursor, self.frames = port, batch["connection"], batch["cursor"], batch["frames"]
        self.offset, self.closed, self.lock = 0, False, threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()

    def __exit__(self, *_):
        self.send(close=True)

    def send(self, *frames, close=False):
        with self.lock:
            body = {"connection": self.id, "offset": self.offset, "frames": [{"v": 1, **frame} for frame in frames], "close": close}
            request(self.port, "POST", "/v1/connections/send", body=body)
            self.offset += len(frames)

    def receive(self, accept):
        body = json.dumps({"connection": self.id, "cursor": self.cursor}).encode()
        return urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{self.port}/v1/connections/receive", body, {"Accept": accept}))

    def batches(self):
        return [json.load(self.receive("application/json"))]

    def read(self):
        try:
            while not self.closed:
                for batch in self.batches():
                    self.frames += batch["frames"]
                    self.cursor, self.closed = batch["cursor"], bool(batch.get("closed"))
                    if any(frame["type"] == "ping" for frame in batch["frames"]):
                        self.send({"type": "pong"})
        except urllib.error.HTTPError as error:
            self.frames.append({"type": "error", "detail": error.read()})
        finally:
            self.closed = True


class EventStream(LongPolling):
    def batches(self):
        return (json.loads(line[5:]) for line in self.receive("text/event-stream") if line.startswith(b"data:"))


def frames(link, *types):
    return [frame for frame in link.frames if frame["type"] in types]


def obey(link, token):
    """Waits for `drain`, checks that the node still answers, and reconnects. Returns when it was asked, the port and the new link."""
    (frame,) = until("the client is asked to reconnect", lambda: frames(link, "drain") or link.closed and [None], 60)
    assert frame, f"{type(link).__name__} closed without `drain`: {link.frames}"
    asked, port = time.monotonic(), urlsplit(frame["url"]).port
    link.send({"type": "ping"})
    until("the draining node answers", lambda: frames(link, "pong"), 5)
    link.__exit__()
    return asked, port, type(link)(port, token)


def fails(node, expected, *options):
    try:
        output = node.run("cluster", "drain", *options)
    except RuntimeError as error:
        assert expected in str(error), error
    else:
        raise AssertionError(f"expected {expected}: {output}")


def is_ready(node):
    return request(urlsplit(node.admin).port, "GET", "/readyz").ok


def wait_for_peers(node):
    until("the peers are healthy", lambda: not node.ask("GET", DRAIN)["shards_at_risk"], 60)


def start_chat(cluster, name):
    token = cluster.token("customer", name)
    started = cluster.ask("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": "0"}}, token)
    return token, started["receipt"]["conversation"]


def write(cluster, token, conversation, stop):
    sent = ["0"]
    while not stop.wait(0.2) and len(sent) < 450:
        sent.append(str(len(sent)))
        cluster.ask("POST", f"/v1/conversations/{conversation}/messages", {"body": {"text": sent[-1]}}, token)
    return sent


def check_gradual_drain(cluster, pool, node, peers, agent):
    tokens = [cluster.token("customer", f"visitor-{number}") for number in range(18)]
    links = [kind(node.api, token) for kind, token in zip([WebSocket, LongPolling, EventStream] * 6, tokens)]
    _, offered = start_chat(cluster, "waiting")
    (offer,) = until("the offer", lambda: [frame for frame in frames(agent, "offered") if frame["conversation"] == offered])
    wait_for_peers(node)
    last_seq = max(frame.get("agent_seq", 0) for frame in agent.frames)
    moves = [pool.submit(obey, link, token) for link, token in zip([*links, agent], [*tokens, cluster.agent])]
    command = pool.submit(node.run, "cluster", "drain", "--period", f"{PERIOD_S}s", "--timeout", "40s")
    until("readiness fails", lambda: not is_ready(node))
    early = node.ask("GET", DRAIN)
    assert early["shards_led"] and early["connections"] == len(moves), f"something moved before readiness failed: {early}"
    fails(peers[0], "quorum_at_risk")
    print(command.result(), flush=True)
    done = node.ask("GET", DRAIN)
    assert "safe to stop" in command.result() and not done["shards_led"] and not done["connections"], done

    times, ports, moved = zip(*(move.result() for move in moves))
    busiest = max(sum(start <= at < start + 2 for at in times) for start in times)
    assert max(times) - min(times) > PERIOD_S / 2 and busiest <= len(times) / 2, f"the clients moved in a burst: {sorted(times)}"
    assert set(ports) == {peer.api for peer in peers}, ports
    # A change of presence or the end of an offer would be a new notification.
    snapshot = until("the agent's snapshot", lambda: frames(moved[-1], "snapshot"))[0]
    assert snapshot["agent_seq"] == last_seq and not frames(moved[-1], "presence", "offer_ended"), (agent.frames, moved[-1].frames)
    cluster.ask("POST", f"/v1/conversations/{offered}/offer/accept", {"epoch": offer["epoch"]})
    for link in moved[:-1]:
        link.__exit__()


def check_cancel(node, peer):
    def announced():
        return peer.ask("GET", "/v1/admin/cluster/status")["draining"]

    until("the peer knows of the drain", announced)
    node.run("cluster", "drain", "--cancel")
    until("the node is back in service", lambda: is_ready(node) and not announced())


def check_peer_failure(cluster, node, victim, survivor):
    wait_for_peers(node)
    node.ask("POST", DRAIN, {"delay_s": 1})
    cluster.processes[victim.number].kill()
    cluster.processes[victim.number].wait()
    until("the drain is blocked", lambda: node.ask("GET", DRAIN)["state"] == "blocked")
    fails(node, "timed out", "--delay", "1s", "--period", "1s", "--timeout", "1s")
    check_cancel(node, survivor)
    fails(node, "quorum_at_risk")
    assert "warning" in node.run("cluster", "drain", "--force", "--delay", "1s", "--timeout", "10s")
    check_cancel(node, survivor)
    cluster.start(victim)
    wait_for_peers(node)


def check_sigterm(cluster, node):
    link = WebSocket(node.api, cluster.token("customer", "last"))
    node.ask("POST", DRAIN, {"delay_s": 300, "force": True})
    assert not frames(link, "drain"), "a canceled drain still moves clients"
    cluster.processes[node.number].terminate()
    # Shorter than `node.drain_timeout_s`.
    assert cluster.processes[node.number].wait(18) == 0
    assert frames(link, "drain"), link.frames


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    given = parser.parse_args()
    tolerate_overload()
    with tempfile.TemporaryDirectory() as folder, Cluster(given.kaiwa, Path(folder)).running(["web_chat"]) as cluster, ThreadPoolExecutor(32) as pool:
        cluster.file = cluster.file.replace("[[queue]]", '[[queue]]\noffer_timeout = "5m"')
        cluster.load("")
        for node in cluster.nodes:
            wait_for(f"{node.admin}/readyz")
        node = cluster.nodes[cluster.leader() - 1]
        peers = [peer for peer in cluster.nodes if peer is not node]
        agent = WebSocket(node.api, cluster.agent)
        token, conversation = start_chat(cluster, "writer")
        cluster.accept()
        stop = threading.Event()
        writer = pool.submit(write, cluster, token, conversation, stop)
        try:
            check_gradual_drain(cluster, pool, node, peers, agent)
            check_cancel(node, peers[0])
            check_peer_failure(cluster, node, *peers)
            check_sigterm(cluster, node)
        finally:
            stop.set()
        sent = writer.result()
        assert len(sent) > 20 and cluster.heard(conversation) == sent, "messages were lost, repeated or reordered"
        print(f"all {len(sent)} messages were stored once and in order")


if __name__ == "__main__":
    main()
