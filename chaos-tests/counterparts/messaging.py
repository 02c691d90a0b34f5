#!/usr/bin/env python3
"""Tests the bundled channel templates for LINE, WhatsApp, Messenger, Slack and Telegram.

    cargo xtask suite channels messaging

Requires line-bot-sdk, slack_sdk, pywa and fbmessenger from PyPI, and telegram-test-api from npm on NODE_PATH.
`services.py` describes how each provider is simulated.
"""

import importlib
import itertools
import json
import re
import subprocess
import sys
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cluster import PICTURE, until
from node import free_ports
from services import PLACE, SECRET, Line, Messenger, Slack, Telegram, WhatsApp
from story import run

EMULATOR = """
const { TelegramServer } = require("telegram-test-api/lib/telegramServer");
new TelegramServer({ host: "127.0.0.1", port: Number(process.argv[1]) }).start();
"""
TELEGRAM_TOKEN = "1:ours"
MEANWHILE = 5
SERVICES = {"line": Line, "whatsapp": WhatsApp, "messenger": Messenger, "slack": Slack, "telegram": Telegram}


class Services:
    """One HTTP server that simulates all providers and forwards Telegram text messages to an emulator."""

    def __init__(self, folder):
        self.folder = folder
        self.all = {name: service() for name, service in SERVICES.items()}
        self.got = {name: [] for name in SERVICES}
        self.keys, self.numbers = set(), itertools.count(1)
        importlib.import_module("linebot.v3.messaging")  # the import takes seconds and must not delay a request
        (self.telegram,) = free_ports(1)

    def resources(self, cluster):
        text = (
            cluster.shipped("line", line_channel_secret=SECRET, line_access_token="token")
            + cluster.shipped("whatsapp", whatsapp_app_secret=SECRET, whatsapp_access_token="token", whatsapp_verify="v", whatsapp_phone_number_id="110")
            + cluster.shipped("messenger", messenger_app_secret=SECRET, messenger_page_token="token", messenger_verify="v")
            + cluster.shipped("slack", slack_signing_secret=SECRET, slack_bot_token="token")
            + cluster.shipped("telegram", telegram_bot_token=TELEGRAM_TOKEN, telegram_webhook_secret=SECRET)
        )
        return re.sub(r"allowed_file_hosts = .*", f'allowed_file_hosts = ["{self.address}"]', re.sub(r"https://[a-z.-]+", self.address, text))

    def start(self, cluster):
        services = self

        class Service(BaseHTTPRequestHandler):
            def do_POST(self):
                said = self.rfile.read(int(self.headers["content-length"]))
                self.answer(*services.take(self.path, self.headers, said))

            def do_GET(self):
                self.answer(200, services.file(self.path, self.headers))

            def answer(self, status, answer):
                answer = answer if isinstance(answer, bytes) else json.dumps(answer).encode()
                self.send_response(status)
                self.send_header("content-type", "application/json")
                self.send_header("content-length", str(len(answer)))
                self.end_headers()
                self.wfile.write(answer)

            def log_message(self, *_):
                pass

        self.hooks = f"{cluster.address}/v1/channels/{cluster.tenant}"
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Service)
        self.address = f"http://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        with open(self.folder / "telegram.log", "w") as log:
            self.emulator = subprocess.Popen(["node", "-e", EMULATOR, str(self.telegram)], stdout=log, stderr=log)
        url = {"url": f"{self.address}/telegram"}
        until("Telegram's emulator is up", lambda: self.post(f"http://127.0.0.1:{self.telegram}/bot{TELEGRAM_TOKEN}/setWebhook", url))

    def stop(self):
        self.server.shutdown()
        self.emulator.terminate()
        self.emulator.wait()

    def take(self, path, headers, said):
        """Handles a node's outbound message or the emulator's webhook. Returns the status and the response body."""
        if path == "/telegram":
            # Unlike Telegram, the emulator neither sends the secret token nor retries, so do both here.
            return self.call("telegram", said, Telegram.headers), {}
        said, number = json.loads(said), str(next(self.numbers))
        if path.startswith(f"/bot{TELEGRAM_TOKEN}/"):
            method = path.rsplit("/", 1)[1]
            self.got["telegram"].append(self.all["telegram"].reads(said, method))
            return 200, self.post(f"http://127.0.0.1:{self.telegram}{path}", said) if method == "sendMessage" else {"ok": True}
        assert headers["authorization"] == "Bearer token"
        name, answer = {
            "/v2/bot/message/push": ("line", {"sentMessages": [{"id": number}]}),
            "/v21.0/110/messages": ("whatsapp", {"messages": [{"id": number}]}),
            "/v21.0/me/messages": ("messenger", {"message_id": number}),
            "/api/chat.postMessage": ("slack", {"ok": True, "ts": number}),
        }[path]
        if name == "line":
            if headers["x-line-retry-key"] in self.keys:
                return 409, {"message": "The retry key is already accepted"}
            self.keys.add(headers["x-line-retry-key"])
        self.got[name].append(self.all[name].reads(said))
        # Simulate a lost response for every second message that LINE accepts.
        return (500, {"message": "lost"}) if name == "line" and len(self.keys) % 2 == 0 else (200, answer)

    def file(self, path, headers):
        """Returns a customer's image, or its location for the lookups that WhatsApp and Telegram require first."""
        assert TELEGRAM_TOKEN in path or headers["authorization"] == "Bearer token"
        return {
            "/v21.0/7007": {"url": f"{self.address}/pot.png"},
            f"/bot{TELEGRAM_TOKEN}/getFile?file_id=7007": {"ok": True, "result": {"file_path": "photos/pot.png"}},
            f"/file/bot{TELEGRAM_TOKEN}/photos/pot.png": PICTURE,
            "/pot.png": PICTURE,
        }[re.sub(r"^/v2/bot/message/\d+/content$", "/pot.png", path)]

    def answers(self, name):
        """Returns the contents of the replies that the customer has received through the provider `name`."""
        return [what for _, what in self.got[name]]

    @staticmethod
    def post(url, said, headers=None):
        body = said if isinstance(said, bytes) else json.dumps(said).encode()
        request = urllib.request.Request(url, body, {"Content-Type": "application/json", **(headers or {})})
        try:
            return json.loads(urllib.request.urlopen(request, timeout=20).read() or b"{}") or True
        except OSError:
            return None

    def call(self, name, said, headers):
        """Posts a webhook to the cluster and retries until it is accepted, as providers do."""
        until(f"the {name} webhook is accepted", lambda: self.post(f"{self.hooks}/{name}", said, headers))
        return 200

    def write(self, name, what, kind="text"):
        """Sends a customer message. Webhooks that bypass the emulator are posted twice to test deduplication."""
        if name == "telegram" and kind in ("text", "click"):
            assert self.post(f"http://127.0.0.1:{self.telegram}/sendMessage", {"text": what, "botToken": TELEGRAM_TOKEN, **Telegram.sender})
            return
        said, headers = self.all[name].tells(next(self.numbers), kind, what)
        for _ in range(2):
            self.call(name, said, headers)


def story(cluster, services, say):
    places = {}
    for name in SERVICES:
        services.write(name, "納期は？")
        places[name] = cluster.accept()
        cluster.say(places[name], "明日です。")
        until(f"{name} receives the reply", lambda: services.answers(name) == ["明日です。"])
        until("the reply is marked as sent", lambda: cluster.delivered(places[name], "provider"))
        say(f"{name}: a message is queued, assigned and answered")
    dead = cluster.kill_the_leader()
    say(f"killed the leader (node {dead})")
    said = [f"message {number}" for number in range(MEANWHILE)]
    for text in said:
        for name, conversation in places.items():
            services.write(name, text)
            cluster.say(conversation, f"to {text}")
    for name, conversation in places.items():
        heard = until(f"all {name} messages are received", lambda: len(cluster.heard(conversation)) > MEANWHILE and cluster.heard(conversation))
        assert heard[1:] == said if name != "telegram" else sorted(heard[1:]) == said, heard
        until(f"{name} receives all replies", lambda: len(services.answers(name)) > MEANWHILE)
        assert services.answers(name)[1:] == [f"to {text}" for text in said], services.answers(name)
    say(f"{MEANWHILE} messages and {MEANWHILE} replies per provider each arrived once, despite the failover, duplicate webhooks and lost responses")
    for name, conversation in places.items():
        more_than_words(cluster, services, name, conversation)
        say(f"{name}: {', '.join(['buttons', 'picture', *sorted(SERVICES[name].has)])} work in both directions")
    group(cluster, services, places["line"])
    say("a buyer on LINE, a seller on Slack and a driver on Telegram receive each other's messages in one conversation")


def more_than_words(cluster, services, name, conversation):
    def sees(*what):
        until(f"{name} shows {what}", lambda: services.got[name][-1][: len(what)] == what)

    def hears(*texts):
        until(f"the agent receives one of {texts} from {name}", lambda: cluster.heard(conversation)[-1] in texts)

    service, place, picture = SERVICES[name], "35.6812, 139.7671", f"{services.address}/pot.png"
    cluster.say(conversation, "Which?", choices=["Blue", "Red"])
    sees("choices", ["Blue", "Red"])
    services.write(name, "Red", "click")
    hears("Red")
    services.write(name, picture, "picture")
    assert cluster.files(conversation) == [PICTURE], cluster.entries(conversation)[-3:]
    cluster.send_file(conversation, "lid.png", PICTURE)
    sees("picture")
    assert urllib.request.urlopen(services.answers(name)[-1], timeout=20).read() == PICTURE
    cluster.say(conversation, "Our shop", place=place)
    if "place" in service.has:
        sees("place", PLACE)
        services.write(name, "", "place")
        hears(place)
    else:
        sees("text", f"Our shop\n{place}")
    cluster.say(conversation, "Thank you!", sticker={channel: one.sticker for channel, one in SERVICES.items() if "sticker" in one.has})
    if "sticker" in service.has:
        sees("sticker", service.sticker)
        services.write(name, picture, "sticker")
        hears("(sticker: OK)", "(sticker)", "👍")
    else:
        sees("text", "Thank you!")
    assert not [entry for entry in cluster.entries(conversation) if entry["content"]["kind"] == "undelivered"]


def group(cluster, services, conversation):
    def last(name):
        return services.answers(name)[-1]

    for name, account, address in (("seller", "slack", "D7"), ("driver", "telegram", "7")):
        at = {"account": account, "address": address}
        cluster.ask("POST", f"/v1/conversations/{conversation}/external-participants", {"name": name, "at": at})
    # Each participant also has their own conversation. Their replies go to the conversation that last wrote to them.
    cluster.say(conversation, "Where is the parcel?")
    for name in ("line", "slack", "telegram"):
        until(f"{name} receives the agent's question", lambda: last(name) == "Where is the parcel?")
    services.write("telegram", "I am at the door")
    for name in ("line", "slack"):
        until(f"{name} receives the driver's message", lambda: last(name) == "driver: I am at the door")
    services.write("line", "Coming!")
    for name in ("slack", "telegram"):
        until(f"{name} receives the buyer's message", lambda: last(name).endswith(": Coming!"))
    cluster.say(conversation, "Thank you all.")
    for name in ("line", "slack", "telegram"):
        until(f"{name} receives the agent's message", lambda: last(name) == "Thank you all.")
    said = [entry["content"]["author"]["role"] for entry in cluster.entries(conversation) if entry["content"]["kind"] == "message"]
    assert said[-3:] == ["external", "customer", "agent"], said


if __name__ == "__main__":
    sys.exit(run(__doc__, list(SERVICES), Services, story))
