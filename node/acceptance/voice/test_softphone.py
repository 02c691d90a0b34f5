"""The phone in the web application. The steps of each test are in `node/web/e2e/softphone.spec.ts`."""

import itertools
import select
import socket
from contextlib import suppress

import pytest

from harness import HttpError, note, until
from voice.fixtures.browser import run_browser_test
from voice.fixtures.edge import SECRET
from voice.fixtures.network import in_background
from voice.fixtures.phones import Gaps
from voice.fixtures.stack import Stack, agent

MENU = """
[[flow]]
name = "menu"
voice = true
[[flow.steps]]
play.en = "menu"
input = { timeout = "1m" }
choose = { save_to = "topic", options = [{ value = "returns" }, { value = "orders" }] }
[[flow.steps]]
play.en = "account"
input = { timeout = "1m", digit_timeout = "30s" }
ask = { save_to = "order" }
[[flow.steps]]
handoff = { queue = "support" }
"""


class Relayed(Stack):
    """Browsers reach rtpengine only through coturn, over a link that can lose packets. Calls are recorded."""

    line = "record = true"
    is_lossy = False

    def start(self):
        super().start()
        self.spawn(
            "coturn",
            "turnserver",
            "-n",
            "--listening-ip=127.0.0.1",
            "--relay-ip=127.0.0.1",
            f"--listening-port={self.turn}",
            "--use-auth-secret",
            f"--static-auth-secret={SECRET}",
            "--realm=shop",
            "--allow-loopback-peers",
            "--no-cli",
            "--no-tls",
            "--no-dtls",
            "--log-file=stdout",
            "--pidfile=coturn.pid",
            "--db=coturn.db",
            "--min-port=31001",
            "--max-port=32000",
        )
        self.link = socket.socket(type=socket.SOCK_DGRAM)
        self.link.bind(("127.0.0.1", 0))
        in_background(self.forward)

    def forward(self):
        upstreams, clients, count = {}, {}, itertools.count()
        while not self.closed.is_set():
            for ready in select.select([self.link, *clients], [], [], 1)[0]:
                with suppress(OSError):
                    packet, source = ready.recvfrom(65536)
                    if ready is self.link:
                        if source not in upstreams:
                            upstreams[source] = upstream = socket.socket(type=socket.SOCK_DGRAM)
                            upstream.connect(("127.0.0.1", self.turn))
                            clients[upstream] = source
                        upstreams[source].send(packet)
                    elif not self.is_lossy or next(count) % 8:
                        self.link.sendto(packet, clients[ready])

    def lose_packets(self, is_lossy):
        self.is_lossy = is_lossy

    def resources(self):
        server = f"turn:127.0.0.1:{self.link.getsockname()[1]}"
        return f'[[webrtc]]\nname = "turn"\nservers = ["{server}"]\nsecret = "line"\nrelay_only = true'


class BrowserSupervisor(Stack):
    staff = agent("mia", ["support"]) + agent("sue", [], more='role = "supervisor"', browser=True)


class Journey(Stack):
    """A line with a menu, and restricted agents."""

    line = 'ivr = { flow = "menu" }'
    # Only a restricted agent needs the call in order to read the caller's history.
    staff = (
        agent("aiko", ["support"], more='role = "agent"', browser=True)
        + agent("mia", ["support"])
        + agent("noa", ["support", "sales"], more='role = "agent"')
        + agent("sue", [], more='role = "supervisor"')
    )
    routing = Stack.routing.replace('"50s"', '"3m"')  # the agent reads a chat while the call rings

    def resources(self):
        return MENU

    def pass_the_menu(self):
        """Takes Hana into the queue, with a failover between her two answers. Returns the call's ID."""
        hana = self.hana
        for prompt in ("menu", "account"):
            self.upload_tone(prompt, 200)
        hana.dials(200)  # Without the menu, this number reaches sales.
        hana.hears("menu")
        hana.enters("2", "account")
        killed = self.cluster.kill_leader()
        hana.enters("47#", "position-1")
        hana.hears("music")
        (call,) = until("the call has a conversation", self.open)
        assert (call["attributes"]["topic"], call["attributes"]["order"]) == ("orders", "47"), call
        note("killed the leader in the menu; the caller waits with both answers kept")
        self.revive(killed)
        return call["conversation"]

    def chat(self, customer, name, number, text):
        """Creates a contact with a verified number and a closed chat, and returns the chat's ID."""
        ask = self.cluster.ask
        ask(
            "PATCH",
            f"/v1/contacts/{customer}",
            {"fields": {"name": name}, "add_addresses": [{"channel": "sms", "address": number}]},
        )
        chat = ask(
            "POST",
            "/v1/conversations",
            {"channel": "web_chat", "message": {"text": text}},
            self.cluster.token("customer", customer),
        )["receipt"]["conversation"]
        ask("POST", f"/v1/conversations/{chat}/close", {})
        return chat

    def can_read(self, role, name, conversation):
        try:
            return bool(
                self.cluster.ask(
                    "GET", f"/v1/conversations/{conversation}/entries", token=self.cluster.token(role, name)
                )
            )
        except HttpError as error:
            if error.response.json["code"] != "unknown_conversation":
                raise
            return False

    def kill_the_leader_in(self, call):
        with Gaps(self.hana) as gaps:
            self.cluster.kill_leader()
            self.hana.hears("aiko")
            assert self.view(call)["phase"] == "assigned"
            self.hana.hears("aiko")
        note(f"killed the leader in the call; {gaps}")


@pytest.mark.stack(kind=Relayed)
def test_browser_controls(stack):
    """Mute, hold, the keypad and the recording pause work through a TURN server, also after a reload."""
    run_browser_test(stack, "controls")


@pytest.mark.stack(kind=Relayed)
def test_browser_devices(stack):
    """The agent changes devices during a call, and sees packet loss."""
    run_browser_test(stack, "devices")


def test_browser_recovery(stack):
    """The phone recovers from a blocked microphone, a closed tab and a restart of the bridge."""
    run_browser_test(stack, "recovery")


def test_browser_transfers(stack):
    """Consultations, conferences and warm transfers work between a browser and a desk phone."""
    run_browser_test(stack, "transfers")


@pytest.mark.stack(kind=BrowserSupervisor)
def test_browser_supervision(stack):
    """A supervisor listens, whispers and barges in. An agent with a desk phone has the call's controls."""
    run_browser_test(stack, "supervision")


@pytest.mark.stack(kind=Journey, nodes=3)
def test_journey(stack):
    """A caller passes a menu, waits, is answered in the browser and is transferred, while two leaders are killed."""
    run_browser_test(stack, "journey")
