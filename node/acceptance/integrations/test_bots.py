"""Tests the example bot in docs/administrators/bots.md, the flows in ops/bots, and `kaiwa mcp`.

Requires standardwebhooks and mcp (the official MCP client) from PyPI.
"""

import asyncio
import base64
import datetime
import json
import os
import re
import secrets
import sys
import threading
import time
import zoneinfo

import pytest
from mcp import ClientSession, StdioServerParameters
from mcp.client.stdio import stdio_client

from harness import RICH, ROOT, ContactCenter, FakeServer, Reply, note, request, sample_account, until

PAGE = (ROOT / "docs/administrators/bots.md").read_text()
FLOWS = ["answers", "opening hours", "order status", "lead", "satisfaction"]
HANDOFF = "I'll pass you to a colleague."
# A zone in which the date differs from that in UTC.
TIME_ZONE = "Pacific/Kiritimati" if time.gmtime().tm_hour >= 11 else "Pacific/Pago_Pago"
BOT = """
[[queue]]
name = "{name}"
idle_pause = "1s"
[[agent]]
name = "{name}"
queues = ["{name}"]
attributes = {{ bot = true }}
channels = {{ web_chat = {{ concurrent_max = 50 }}, telegram = {{ concurrent_max = 50 }} }}
[[bot]]
name = "{name}"
handoff_queue = "{people}"
{more}
"""
RULE = """
[[rule]]
name = "{name}"
when = "attributes.to == '{name}'"
queues = ["{name}"]
"""
OTHERS = """
[[assistant]]
name = "ours"
detect_language = true
[[rule]]
name = "Japanese"
when = "channel == 'telegram' && attributes.language == 'ja'"
queues = ["answers"]
[[webrtc]]
name = "stun"
servers = ["stun:127.0.0.1:9"]
[[calendar]]
name = "later"
time_zone = "UTC"
weekly = { DAY = "09:00-10:00" }
[[queue]]
name = "closed"
calendar = "later"
[[queue]]
name = "front"
[[queue]]
name = "sales"
[[queue]]
name = "bookings"
[[agent]]
name = "ben"
queues = ["bookings"]
channels = { web_chat = { concurrent_max = 5 } }
[[agent]]
name = "sue"
role = "supervisor"
queues = ["closed"]
channels = { web_chat = { concurrent_max = 1 } }
""".replace("DAY", time.strftime("%a", time.gmtime(time.time() + 3 * 86400)).lower())


class Shop(FakeServer):
    """A fake shop API with one order. Lookups block until the test sets `answers`.

    It is also the Telegram API, and a webhook bot that returns the customer's message as its JSON response.
    """

    def __init__(self, sandbox):
        self.asked, self.answers, self.sent = threading.Event(), threading.Event(), []
        super().__init__(sandbox)
        sandbox.callback(self.answers.set)

    def respond(self, request):
        if request.method == "GET":
            return self.look_up(request)
        if "chat_id" in request.json:
            self.sent.append(request.json)
            return {"ok": True, "result": {"chat": {"id": 7}, "message_id": 100 + len(self.sent)}}
        return json.loads(request.json["text"])

    def look_up(self, request):
        self.asked.set()
        self.answers.wait()
        is_known = request.target == "/orders/48213?email=a%2Bb%40example.org"
        is_authorized = request.headers["authorization"] == "Bearer sesame"
        return Reply(200 if is_known and is_authorized else 404, {"status": "shipped"})


class Bots:
    """The example bot, which is created running, and the `shop` that the other bots call."""

    def __init__(self, sandbox):
        self.sandbox, self.shop = sandbox, Shop(sandbox)
        (self.port,) = sandbox.free_ports(1)
        self.secret = "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
        self.start()

    def resources(self):
        shop = self.shop.url
        printed = (
            "".join(re.findall(r"```toml\n(.*?)```", PAGE, re.S))
            .replace("whsec_…", self.secret)
            .replace(":8700", f":{self.port}")
        )
        shipped = "".join(file.read_text() for file in sorted((ROOT / "ops/bots").glob("*.toml")))
        bots = {name: f'flow = "{name}"' for name in FLOWS}
        bots |= {"impatient": 'flow = "lead"\nclose_after = "1s"', "puppet": f'url = "{shop}"\nsecret = "robo"'}
        made = [
            BOT.format(name=name, more=more, people="closed" if name == "opening hours" else "support")
            for name, more in bots.items()
        ]
        made += [RULE.format(name=name) for name in [*bots, "front", "connected", "closed", "sales", "bookings"]]
        made.append(sample_account("telegram", bot_token="1:token", webhook_secret="the-gateway-secret", api_url=shop))
        return (
            printed
            + shipped.replace("https://shop.example", shop).replace('"…"', '"sesame"')
            + "".join(made)
            + OTHERS
            + f'[routing]\ntime_zone = "{TIME_ZONE}"\n'
        )

    def start(self):
        (program,) = re.findall(r"```python\n(.*?)```", PAGE, re.S)
        assert len(program.splitlines()) <= 20
        environment = os.environ | {"BOT_SECRET": self.secret, "PORT": str(self.port)}
        self.process = self.sandbox.spawn("bot", sys.executable, "-c", program, env=environment)

    def stop(self):
        self.process.stop()


@pytest.fixture
def bots(sandbox):
    return Bots(sandbox)


@pytest.fixture
def cluster(sandbox, bots):
    """Three nodes with the bots. `sue` is a supervisor's token, and `queues` has the queue IDs by name."""
    cluster = ContactCenter(sandbox).open("web_chat")
    cluster.file = cluster.file.replace('when = "true"', "when = \"attributes.to == 'support'\"")
    cluster.load(bots.resources())
    cluster.sue = cluster.token("supervisor", "sue")
    cluster.queues = {one["settings"]["name"]: one["id"] for one in admin(cluster, "queues")["queues"]}
    return cluster


def admin(cluster, path, body=None):
    return cluster.up[0].ask("POST" if body else "GET", f"/v1/admin/tenants/{cluster.tenant}/{path}", body)


class Chat:
    """A customer's chat in a given queue, observed with a supervisor's token."""

    def __init__(self, cluster, queue, text):
        self.cluster, self.token = cluster, cluster.token("customer", secrets.token_hex(4))
        body = {"channel": "web_chat", "attributes": {"to": queue}, "message": {"text": text}}
        self.id = cluster.ask("POST", "/v1/conversations", body, self.token)["conversation"]["conversation"]
        self.path = f"/v1/conversations/{self.id}"

    def view(self):
        return self.cluster.ask("GET", self.path, token=self.cluster.sue)

    def texts(self, kind="message"):
        contents = [
            entry["content"]
            for entry in self.cluster.ask("GET", f"{self.path}/entries?limit=500", token=self.cluster.sue)["entries"]
        ]
        bodies = [one["body"] for one in contents if one["kind"] == kind and one.get("author") != {"role": "customer"}]
        return [json.loads(body["text"])["text"] if body.get("media_type") == RICH else body["text"] for body in bodies]

    def hears(self, words):
        try:
            until(f"the bot says {words!r}", lambda: words in "".join(self.texts()[-1:]))
        except RuntimeError:
            print(self.texts(), self.texts("note"), self.view())
            raise
        return self

    def says(self, text):
        self.cluster.ask("POST", f"{self.path}/messages", {"body": {"text": text}}, self.token)
        return self

    def comes_to(self, queue):
        until(f"the conversation is in queue {queue}", lambda: self.view()["queue"] == self.cluster.queues[queue], 60)
        return self.view()["attributes"]

    def ends(self):
        until("the conversation is closed", lambda: self.view()["phase"] == "closed")
        return self.view()


def by_webhook(cluster, bots):
    chat = Chat(cluster, "front", "forgot pasword").hears("choose Reset")
    robo = chat.view()["agent"]
    bots.stop()
    chat.says("送料はいくらですか")
    bots.start()
    chat.hears("500円").says("Are you hiring?")
    assert chat.comes_to("support")["question"] == "Are you hiring?"
    note("the example bot replies before and after a restart, and then hands off")
    assert cluster.accept() == chat.id
    asyncio.run(assistants(cluster, chat))
    note("an MCP client searches and drafts with its user's permissions, and sends only with --allow-send")
    cluster.ask("POST", f"{chat.path}/transfer", {"to": {"kind": "agent", "agent": robo}})
    cluster.ask("POST", "/v1/me/sign-out", {})
    chat.hears("What can I help you with?")
    bots.stop()
    cluster.load(bots.resources().replace('timeout = "20s"', 'timeout = "1s"'))
    chat.says("refund pls").hears(HANDOFF).comes_to("support")
    assert "did not respond within 1000 ms" in chat.texts("note")[-1], chat.texts("note")
    note("after a transfer back to the bot, the bot stays down and the conversation is handed off at the timeout")

    Chat(cluster, "puppet", json.dumps({"handoff": {"queue": "closed", "agent": "aiko"}})).comes_to("closed")
    Chat(cluster, "puppet", json.dumps({"end": True})).ends()
    wrong = [
        ({"sey": []}, "unknown field `sey`"),
        ({"say": ["a"] * 17}, "exceeds the limit of 16"),
        ({"set": {"tag.vip": 1}}, "cannot be set"),
    ]
    for answer, why in [
        *wrong,
        ([], "cannot be parsed"),
        ({"say": [""]}, "empty message"),
        ({"choices": ["a"]}, "without `say`"),
    ]:
        chat = Chat(cluster, "puppet", json.dumps(answer))
        chat.comes_to("support")
        assert why in chat.texts("note")[0] and chat.texts() == [HANDOFF], chat.texts("note")
    note("an invalid bot response causes a handoff with a note that explains the error")


async def assistants(cluster, chat):
    reply, now_ms = {"conversation": chat.id, "text": "We are."}, int(time.time() * 1000)
    of_agent = [
        ("my_conversations", {}, chat.id),
        ("find_conversations", {"text": "hiring"}, chat.id),
        ("read_conversation", {"conversation": chat.id}, "Are you hiring?"),
        ("read_conversation", {"conversation": "../me?"}, None),
        ("find_articles", {"text": "refund"}, "five working days"),
        ("live_report", {}, None),
        ("draft_reply", reply, "seq"),
        ("send_reply", reply, None),
    ]
    of_supervisor = [
        ("live_report", {}, "queues"),
        ("report", {"from_ms": now_ms - 3_600_000, "until_ms": now_ms}, "service_level"),
        ("send_reply", reply, "seq"),
    ]
    of_another = [("read_conversation", {"conversation": chat.id}, None), ("draft_reply", reply, None)]
    for token, more, calls in [
        (cluster.agent, [], of_agent),
        (cluster.token("agent", "sock"), [], of_another),
        (cluster.sue, ["--allow-send"], of_supervisor),
    ]:
        server = StdioServerParameters(
            command=str(cluster.nodes[0].kaiwa),
            args=["mcp", "--url", cluster.url, *more],
            env={"KAIWA_TOKEN": token},
        )
        async with stdio_client(server) as streams, ClientSession(*streams) as session:
            await session.initialize()
            assert ("send_reply" in [tool.name for tool in (await session.list_tools()).tools]) == bool(more)
            for tool, given, wanted in calls:
                got = (await session.call_tool(tool, given)).model_dump(by_alias=True)
                assert got["isError"] == (wanted is None) and (wanted or "") in got["content"][0]["text"], (tool, got)
        assert chat.texts().count("We are.") == len(more) and chat.texts("note") == ["Draft: We are."]


def connected(cluster):
    """Simulates a WebSocket bot that disconnects while a conversation is assigned to it. Returns the chat."""
    token = cluster.token("agent", "sock")
    with cluster.connection(token):
        cluster.ask("POST", "/v1/me/sign-in", {}, token)
        chat = Chat(cluster, "connected", "Hello")
        (offer,) = until(
            "the conversation is offered", lambda: cluster.ask("GET", "/v1/me", token=token)["conversations"]
        )
        cluster.ask("POST", f"{chat.path}/offer/accept", {"epoch": offer["epoch"]}, token)
        cluster.ask("POST", f"{chat.path}/messages", {"body": {"text": "Let me"}}, token)
    return chat


def flows(cluster, bots):
    Chat(cluster, "answers", "おはようございます！").hears("ご用件").says("領収書がほしい").hears(
        "解決しましたか"
    ).says("１").ends()
    until(
        "the article vote is counted",
        lambda: admin(cluster, "articles/votes?article=invoice") == {"helped": 1, "did_not_help": 0},
    )
    wool = Chat(cluster, "answers", "Is the wool organic?").hears("email address")
    year = time.gmtime().tm_year
    gaps = admin(cluster, f"reports/content-gaps?from={year - 1}-01-01&to={year + 1}-01-01")["gaps"]
    assert [(gap["questions"], len(gap["conversations"])) for gap in gaps] == [(["Is the wool organic?"], 1)], gaps
    assert cluster.ask("GET", f"{wool.path}/call", token=wool.token)["ice_servers"] == [], (
        "a chat with a bot must not receive ICE servers"
    )
    wool.says("ann@example.org").comes_to("support")
    cluster.ask("POST", f"{wool.path}/override", {"change": {"move": cluster.queues["answers"]}}, cluster.sue)
    wool.hears("What can I help you with?").says("refund pls").hears("Did this help?")
    forged = Chat(cluster, "order status", "Where is order 48213?").hears("email")
    cluster.ask("PATCH", f"{forged.path}/attributes", {"attributes": {"order": "all"}}, forged.token)
    forged.says("a@example.org").comes_to("support")
    assert "modified after the flow validated it" in forged.texts("note")[0] and not bots.shop.asked.is_set()
    note("a flow restarts after a move back to its queue, and does not look up an answer changed after validation")
    night = Chat(cluster, "opening hours", "Hello").hears("email address").says("ann@example.org")
    assert night.comes_to("closed")["email"] == "ann@example.org" and "closed now" in night.texts()[0]
    assert (
        Chat(cluster, "satisfaction", "Thanks")
        .hears("How satisfied")
        .says("2")
        .hears("better")
        .says("Be faster")
        .ends()["rating"]
        == 2
    )
    Chat(cluster, "impatient", "Hello").hears("company").ends()
    note("flows answer from articles, take a message after hours, ask for a rating and close idle chats")


def publishing(cluster):
    def publish(farewell, **settings):
        steps = [
            {"say": {"en": "Which day?"}, "ask": {"save_to": "day", "type": "date"}},
            {"say": {"en": farewell}, "end": {}},
        ]
        bot = {"flow": "booker", "queues": [cluster.queues["bookings"], cluster.queues["closed"]], **settings}
        return admin(cluster, "bots/booker/publish", {"bot": bot, "flow": {"steps": steps}})["live"]

    def reaches_ben(chat):
        until(
            "a human agent is offered the chat",
            lambda: (
                chat.id in [one["conversation"] for one in cluster.ask("GET", "/v1/me", token=ben)["conversations"]]
            ),
        )

    def tomorrow():
        return str(datetime.datetime.now(zoneinfo.ZoneInfo(TIME_ZONE)).date() + datetime.timedelta(days=1))

    Chat(cluster, "sales", "Hello").hears("email address")
    ben = cluster.token("agent", "ben")
    with cluster.connection(ben):
        cluster.ask("POST", "/v1/me/sign-in", {}, ben)
        assert publish("Booked.")
        first, impatient, night = (
            Chat(cluster, queue, "Hello").hears("Which day?") for queue in ["bookings", "bookings", "closed"]
        )
        reaches_ben(impatient.says("Can I talk to someone instead?").hears(HANDOFF))
        assert impatient.view()["attributes"]["staff.handoff_reason"] == "requested"
        assert night.says("a human, please").hears("during business hours").view()["phase"] == "waiting"
        note("a published bot answers before an available agent and in a closed queue, and hands off on request")

        assert publish("See you then.")
        second = Chat(cluster, "bookings", "Hello").hears("Which day?")
        assert not publish("Unused.", enabled=False)
        reaches_ben(Chat(cluster, "bookings", "Hello"))
        before = tomorrow()
        assert first.says("tomorrow, please").hears("Booked.").ends()["attributes"]["day"] in (before, tomorrow())
        second.says("Monday").hears("See you then.").ends()
        cluster.ask("POST", "/v1/me/sign-out", {}, ben)
    note("conversations finish with their version of the flow after the bot is republished and unpublished")


def by_messenger(cluster, bots):
    for number, (text, answers) in enumerate([("返品したい", 2), ("はい", 3)], 1):
        message = {
            "message_id": number,
            "date": int(time.time()),
            "chat": {"id": 7, "type": "private"},
            "from": {"id": 7, "first_name": "Hana"},
        }
        update = {"update_id": number, "message": message | {"text": text}}
        headers = {"x-telegram-bot-api-secret-token": "the-gateway-secret"}
        request("POST", f"{cluster.url}/v1/channels/{cluster.tenant}/telegram", None, update, headers).require()
        until("the replies reach Telegram", lambda: len(bots.shop.sent) == answers)
    article, question, _ = bots.shop.sent
    assert "30日以内" in article["text"] and question["reply_markup"]["keyboard"][0] == [{"text": "はい"}]
    note("a Telegram message is routed by language, and a flow replies with buttons")
    cluster.up[0].ask("DELETE", f"/v1/admin/tenants/{cluster.tenant}/resources/bot/puppet")
    puppet = cluster.token("agent", "puppet")
    until(
        "the deleted bot is signed out",
        lambda: cluster.ask("GET", "/v1/me", token=puppet)["agent"]["presence"] == "offline",
    )


def failures(cluster, bots):
    orders = [Chat(cluster, "order status", "Where is my order?") for _ in range(8)]
    for chat in orders:
        chat.hears("order number").says("It is ４８２１３.")
    for chat in orders:
        chat.hears("email address")
    for chat in orders:
        chat.says("a+b@example.org")
    assert bots.shop.asked.wait(30)
    dead = cluster.kill_leader()
    bots.shop.answers.set()
    for chat in orders:
        chat.hears("Order 48213: shipped").says("yes")
    for chat in orders:
        chat.ends()
        assert len(chat.texts()) == 3, chat.texts()
    note(f"killed the leader (node {dead}) during the lookups of {len(orders)} flows; each customer received one reply")
    Chat(cluster, "order status", "Where is order 99999?").hears("email").says("a+b@example.org").hears(
        "another number"
    ).says("yes").hears("order number").says("48213").hears("shipped")

    lead = Chat(cluster, "lead", "Hello").hears("company").says("Acme").hears("How many")
    until("the conversation is paused", lambda: lead.view()["phase"] == "paused")
    cluster.load(bots.resources().replace("When would you like to start?", "Another question"))
    cluster.kill()
    cluster.start()
    lead.says("about forty").hears("like to start").says("in the next 3 months").hears("email").says("ann@acme.example")
    assert lead.comes_to("support") == {
        "to": "lead",
        "staff.language": "en",
        "company": "Acme",
        "seats": 40,
        "start": "soon",
        "email": "ann@acme.example",
        "staff.qualified": True,
        "staff.handoff_reason": "planned",
    }
    note("a waiting flow resumes at the same step and version after an edit and a restart of all nodes")


def test_bots_and_flows(cluster, bots):
    """Each step continues with the agents, conversations and nodes that the previous one leaves."""
    by_webhook(cluster, bots)
    left = connected(cluster)
    flows(cluster, bots)
    publishing(cluster)
    by_messenger(cluster, bots)
    left.comes_to("support")
    reasons = [
        one["content"].get("reason") for one in cluster.ask("GET", f"{left.path}/entries", token=cluster.sue)["entries"]
    ]
    assert "lease_lost" in reasons, reasons
    note("a WebSocket bot disconnected during a conversation, which was handed off to human agents")
    failures(cluster, bots)
