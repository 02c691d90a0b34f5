"""A cluster with a voice line, its phones, and the steps that scenarios share."""

import base64
import json
import re
import secrets
import socket
import time
from contextlib import contextmanager, suppress
from functools import cached_property, partial

from cluster import until
from node import wait_for

from .audio import hum
from .edge import SECRET, Edge
from .network import in_background
from .phones import Softphone

HANA, KEN = "+819011110001", "+818022220002"
ROUTING = """
[[queue]]
name = "support"
parallel_offers = 8
offer_timeout = "50s"
reoffer_delay = "1s"
wrap_up = { manual_longest = "10m" }
reopen_window = "1s"
[[queue]]
name = "sales"
parallel_offers = 8
offer_timeout = "50s"
idle_pause = "1s"       # must apply only to chats, because calls have no messages
silent_abandon = "1s"
[[rule]]
name = "sales"
when = "has(trusted.telephone_line) && attributes.dialed == '200'"
queues = ["sales"]
[[rule]]
name = "all"
when = "!has(attributes.dialed) || attributes.dialed == '100'"
queues = ["support"]
"""


def agent(name, queues, at_once=1, more="", browser=False):
    """Returns the TOML of an agent who has a SIP phone of the same name, or takes calls in the `browser`."""
    phone = "" if browser else f'attributes = {{ phone = "{name}" }}'
    channels = ", ".join(f"{channel} = {{ concurrent_max = {at_once} }}" for channel in ("voice", "web_chat"))
    return f'[[agent]]\nname = "{name}"\nqueues = {json.dumps(queues)}\ndisconnect_grace = "1h"\nchannels = {{ {channels} }}\n{phone}\n{more}\n'


def keep_connected(stack, token):
    """Keeps a WebSocket open and reconnects it while the test runs, like an open agent workspace."""
    def frame(**said):
        text = json.dumps({"v": 1, **said}).encode()
        return bytes([0x81, 0x80 | len(text), 0, 0, 0, 0]) + text

    while stack.processes:
        with suppress(OSError), socket.create_connection(("127.0.0.1", stack.cluster.balancer.port)) as connection:
            connection.sendall((
                "GET /v1/ws HTTP/1.1\r\nHost: 127.0.0.1\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n"
                f"Sec-WebSocket-Key: {base64.b64encode(secrets.token_bytes(16)).decode()}\r\nSec-WebSocket-Protocol: kaiwa.v1, token.{token}\r\n\r\n"
            ).encode())
            connection.recv(4096)
            connection.sendall(frame(type="hello", instance=7))
            connection.settimeout(2)
            while True:
                try:
                    if not connection.recv(1 << 20):
                        break
                except TimeoutError:
                    connection.sendall(frame(type="ping"))
        time.sleep(0.1)


class Stack(Edge):
    """Everything that a scenario runs against. A topic subclasses it to change the tenant file.

    Number 100 reaches the queue `support`, and 200 reaches `sales`. Hana and Ken are callers, and outgoing calls ring
    Hana's phone. Mia and Noa are agents with SIP phones, Aiko uses the browser, and Sue is a supervisor with a SIP phone.
    Nobody is signed in. `cluster.ask` acts as Sue by default. A phone starts when it is first used.
    """

    phones = ("mia", "noa", "sue")
    routing = ROUTING
    staff = agent("aiko", ["support"], browser=True) + agent("mia", ["support"]) + agent("noa", ["support", "sales"]) + agent("sue", [], more='role = "supervisor"')
    # Additional settings of the voice line.
    line = ""

    hana = cached_property(lambda self: Softphone(self, "hana", HANA, port=self.carrier))
    ken = cached_property(lambda self: Softphone(self, "ken", "0" + KEN[3:], codec="PCMA"))
    mia = cached_property(lambda self: Softphone(self, "mia"))
    noa = cached_property(lambda self: Softphone(self, "noa"))
    sue = cached_property(lambda self: Softphone(self, "sue"))

    def __init__(self, cluster, folder):
        super().__init__(cluster, folder)
        for node in cluster.nodes:
            # A page from the load balancer connects directly to a node after a failover.
            node.environment["KAIWA_AUTH__ALLOWED_ORIGINS"] = cluster.address
        self.began, self.tokens, self.connected = time.monotonic(), {}, set()

    def resources(self):
        """Returns additional TOML for the tenant file."""
        return ""

    def voice_line(self):
        return f"""
[[voice_line]]
name = "main"
secret = "line"
country = "81"
bridge_url = "http://127.0.0.1:{self.bridge_http}"
allowed_destinations = ["+8190"]
announce_every = "1s"
{self.line}
"""

    def load(self):
        """Loads the tenant file. Call it again after changing `routing`, `staff` or `line`."""
        self.cluster.file = f"""
[tenant]
name = "Shop"
[[key]]
kid = "check"
algorithm = "HS256"
secret_env = "SECRET"
[[secret]]
name = "line"
value = "{SECRET}"
"""
        self.cluster.load("\n".join([self.routing, self.staff, agent("admin", [], more='role = "administrator"', browser=True), self.resources(), self.voice_line()]))

    @contextmanager
    def running(self):
        with self.cluster.running(["voice"]) as cluster:
            try:
                cluster.ask("POST", "/v1/me/sign-out", {})
                self.start()
                self.load()
                cluster.agent = self.token("sue")
                self.start_bridge(cluster.leader())
                self.say("the stack is up")
                yield self
            finally:
                self.stop()

    def say(self, what):
        print(f"{time.monotonic() - self.began:9.1f} s  {what}", flush=True)

    def token(self, name):
        """Returns the token of an agent or of the supervisor "sue". For "admin", returns an API key."""
        if name == "admin" and name not in self.tokens:
            scopes = ["settings:read", "settings:write", "contacts:read", "contacts:write", "contacts:merge", "conversations:read", "campaigns:send", "data:erase", "audit:read", "blocklist:write"]
            self.tokens[name] = self.cluster.up[0].ask("POST", f"/v1/admin/tenants/{self.cluster.tenant}/api-keys", {"name": name, "scopes": scopes})["secret"]
        elif name not in self.tokens:
            self.tokens[name] = self.cluster.token("supervisor" if name == "sue" else "agent", name)
        return self.tokens[name]

    def agent_id(self, name):
        return self.cluster.ask("GET", "/v1/me", token=self.token(name))["agent"]["id"]

    def upload_tone(self, name, tenths):
        """Uploads the tone `name` as an IVR recording of the same name, which lasts `tenths` tenths of a second."""
        hum(file := self.folder / f"{name}.wav", name, tenths)
        body = {"data": base64.b64encode(file.read_bytes()).decode()}
        self.cluster.ask("PUT", f"/v1/admin/tenants/{self.cluster.tenant}/ivr-recordings/{name}", body, self.token("admin"), seconds=30)

    def revive(self, number):
        node = self.cluster.nodes[number - 1]
        self.cluster.start(node)
        wait_for(f"{node.admin}/readyz", 60)

    def sign(self, way, *names):
        """Signs agents "in" or "out". An agent who has signed in keeps a WebSocket open."""
        for name in names:
            if way == "in" and name not in self.connected:
                self.connected.add(name)
                getattr(self, name, None)  # A phone must be registered before it can ring.
                in_background(partial(keep_connected, self, self.token(name)))
            self.cluster.ask("POST", f"/v1/me/sign-{way}", {}, self.token(name))

    def open(self):
        return [one for one in self.cluster.ask("GET", "/v1/conversations?status=open,pending,snoozed&order=asc&limit=500")["conversations"] if one["phase"] not in ("closed", "wrap_up")]

    def calls(self, phone, number):
        """Dials `number` and returns the ID of the call's conversation."""
        phone.dials(number)
        theirs = re.sub("^0", "+81", phone.number)
        return until("the call has a conversation", lambda: next((one["conversation"] for one in self.open() if one["attributes"].get("phone") == theirs), None))

    def view(self, call, more=""):
        return self.cluster.ask("GET", f"/v1/conversations/{call}{more}")

    def reaches(self, call, phase):
        until(f"the call is in phase {phase}", lambda: self.view(call)["phase"] == phase)

    def does(self, name, call, act, **said):
        """Performs the action `act` on the call as the agent `name`, as the agent workspace would."""
        self.cluster.ask("POST", f"/v1/conversations/{call}/{act}", {"epoch": self.view(call)["epoch"], **said}, self.token(name))

    def wraps_up(self, name, call):
        self.reaches(call, "wrap_up")
        self.does(name, call, "wrap-up/finish")

    def talk(self, *phones):
        """Checks that each phone hears all of the others and nothing else."""
        for phone, since in [(phone, len(phone.sound())) for phone in phones]:
            phone.hears(*(other.name for other in phones if other is not phone), since=since)

    def line_api(self, path, body=None):
        """Calls an administrator's endpoint of the voice line."""
        return self.cluster.ask("POST" if body else "GET", f"/v1/admin/tenants/{self.cluster.tenant}/voice-lines/main/{path}", body, self.token("admin"))

    def has_problems(self, *problems):
        """Waits until the line's health report lists exactly `problems`."""
        until(f"the line's problems are {problems}", lambda: set(self.line_api("health")["problems"]) == set(problems), 60)

    def report(self, queue):
        rows = self.cluster.ask("GET", f"/v1/reports?from_ms={int(time.time() - 3600) * 1000}&until_ms={int(time.time() + 900) * 1000}&by=queue,channel")["rows"]
        return {row["channel"]: row for row in rows if row["name"] == queue}
