"""Drains a node of three under load, cancels the drain, kills a peer during another, and ends a third with SIGTERM."""

import json
import secrets
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from urllib.parse import urlsplit

import pytest

from harness import CommandError, Connection, ContactCenter, HttpError, Response, WebSocket, call_api, note, until

DRAIN = "/v1/admin/node/drain"
PERIOD_S = 12


class LongPolling:
    """An HTTP connection with the interface of `WebSocket`."""

    def __init__(self, url, token):
        hello = {"v": 1, "type": "hello", "token": token, "instance": secrets.randbits(50)}
        batch = call_api("POST", f"{url}/v1/connections", body=hello)
        self.url, self.id, self.cursor, self.frames = url, batch["connection"], batch["cursor"], batch["frames"]
        self.offset, self.closed, self.lock = 0, False, threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()

    def close(self):
        self.send(close=True)

    def send(self, *frames, close=False):
        with self.lock:
            body = {
                "connection": self.id,
                "offset": self.offset,
                "frames": [{"v": 1, **frame} for frame in frames],
                "close": close,
            }
            call_api("POST", f"{self.url}/v1/connections/send", body=body)
            self.offset += len(frames)

    @contextmanager
    def receive(self, accept):
        """Yields the unread response to a request for more frames."""
        path, body = "/v1/connections/receive", {"connection": self.id, "cursor": self.cursor}
        with Connection(self.url, timeout_s=None) as connection:
            response = connection.open("POST", path, body=body, headers={"Accept": accept})
            if response.status != 200:
                raise HttpError(Response(f"POST {path}", response))
            yield response

    def batches(self):
        with self.receive("application/json") as response:
            return [json.load(response)]

    def read(self):
        try:
            while not self.closed:
                for batch in self.batches():
                    self.frames += batch["frames"]
                    self.cursor, self.closed = batch["cursor"], bool(batch.get("closed"))
                    if any(frame["type"] == "ping" for frame in batch["frames"]):
                        self.send({"type": "pong"})
        except HttpError as error:
            self.frames.append({"type": "error", "detail": str(error)})
        finally:
            self.closed = True


class EventStream(LongPolling):
    def batches(self):
        with self.receive("text/event-stream") as response:
            yield from (json.loads(line[5:]) for line in response if line.startswith(b"data:"))


def frames(link, *types):
    return [frame for frame in link.frames if frame["type"] in types]


def obey(link, token):
    """Waits for `drain`, checks that the node still answers, and reconnects.

    Returns the time of the `drain` frame, the new port and the new link.
    """
    (frame,) = until("the client is asked to reconnect", lambda: frames(link, "drain") or link.closed and [None], 60)
    assert frame, f"{type(link).__name__} closed without `drain`: {link.frames}"
    asked, port = time.monotonic(), urlsplit(frame["url"]).port
    link.send({"type": "ping"})
    until("the draining node answers", lambda: frames(link, "pong"), 5)
    link.close()
    return asked, port, type(link)(f"http://127.0.0.1:{port}", token)


def fails(node, expected, *options):
    with pytest.raises(CommandError) as refusal:
        node.run("cluster", "drain", *options)
    assert expected in str(refusal.value)


def is_ready(node):
    return node.call_admin("GET", "/readyz").ok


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
    links = [
        kind(node.api_url, token) for kind, token in zip([WebSocket, LongPolling, EventStream] * 6, tokens, strict=True)
    ]
    _, offered = start_chat(cluster, "waiting")
    (offer,) = until(
        "the offer", lambda: [frame for frame in frames(agent, "offered") if frame["conversation"] == offered]
    )
    wait_for_peers(node)
    last_seq = max(frame.get("agent_seq", 0) for frame in agent.frames)
    moves = [
        pool.submit(obey, link, token) for link, token in zip([*links, agent], [*tokens, cluster.agent], strict=True)
    ]
    command = pool.submit(node.run, "cluster", "drain", "--period", f"{PERIOD_S}s", "--timeout", "40s")
    until("readiness fails", lambda: not is_ready(node))
    early = node.ask("GET", DRAIN)
    assert early["shards_led"] and early["connections"] == len(moves), (
        f"something moved before readiness failed: {early}"
    )
    fails(peers[0], "quorum_at_risk")
    note(command.result())
    done = node.ask("GET", DRAIN)
    assert "safe to stop" in command.result() and not done["shards_led"] and not done["connections"], done

    times, ports, moved = zip(*(move.result() for move in moves), strict=True)
    busiest = max(sum(start <= at < start + 2 for at in times) for start in times)
    assert max(times) - min(times) > PERIOD_S / 2 and busiest <= len(times) / 2, (
        f"the clients moved in a burst: {sorted(times)}"
    )
    assert set(ports) == {peer.api_port for peer in peers}, ports
    # A change of presence or the end of an offer would be a new notification.
    snapshot = until("the agent's snapshot", lambda: frames(moved[-1], "snapshot"))[0]
    assert snapshot["agent_seq"] == last_seq and not frames(moved[-1], "presence", "offer_ended"), (
        agent.frames,
        moved[-1].frames,
    )
    cluster.ask("POST", f"/v1/conversations/{offered}/offer/accept", {"epoch": offer["epoch"]})
    for link in moved[:-1]:
        link.close()


def check_cancel(node, peer):
    def announced():
        return peer.ask("GET", "/v1/admin/cluster/status")["draining"]

    until("the peer knows of the drain", announced)
    node.run("cluster", "drain", "--cancel")
    until("the node is back in service", lambda: is_ready(node) and not announced())


def check_peer_failure(node, victim, survivor):
    wait_for_peers(node)
    node.ask("POST", DRAIN, {"delay_s": 1})
    victim.kill()
    until("the drain is blocked", lambda: node.ask("GET", DRAIN)["state"] == "blocked")
    fails(node, "timed out", "--delay", "1s", "--period", "1s", "--timeout", "1s")
    check_cancel(node, survivor)
    fails(node, "quorum_at_risk")
    assert "warning" in node.run("cluster", "drain", "--force", "--delay", "1s", "--timeout", "10s")
    check_cancel(node, survivor)
    victim.start()
    wait_for_peers(node)


def check_sigterm(cluster, node):
    link = WebSocket(node.api_url, cluster.token("customer", "last"))
    node.ask("POST", DRAIN, {"delay_s": 300, "force": True})
    assert not frames(link, "drain"), "a canceled drain still moves clients"
    # Shorter than `node.drain_timeout_s`.
    assert node.stop(18) == 0
    until("the client has read its last frame", lambda: link.closed, 5)
    assert frames(link, "drain"), link.frames


def test_drains_under_load(sandbox):
    sandbox.tolerate_overload()
    cluster = ContactCenter(sandbox).open("web_chat")
    cluster.file = cluster.file.replace("[[queue]]", '[[queue]]\noffer_timeout = "5m"')
    cluster.load("")
    node = cluster.node(cluster.leader())
    peers = [peer for peer in cluster.nodes if peer is not node]
    agent = WebSocket(node.api_url, cluster.agent)
    token, conversation = start_chat(cluster, "writer")
    cluster.accept()
    stop = threading.Event()
    with ThreadPoolExecutor(32) as pool:
        writer = pool.submit(write, cluster, token, conversation, stop)
        try:
            check_gradual_drain(cluster, pool, node, peers, agent)
            check_cancel(node, peers[0])
            note("the canceled drain returned the node to service")
            check_peer_failure(node, *peers)
            note("the failure of a peer blocked the drain")
            check_sigterm(cluster, node)
        finally:
            stop.set()
    sent = writer.result()
    assert len(sent) > 20 and cluster.heard(conversation) == sent, "messages were lost, repeated or reordered"
    note(f"all {len(sent)} messages were stored once and in order")
