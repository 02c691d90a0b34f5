#!/usr/bin/env python3
"""LINE, Slack and Telegram, by what their makers publish for others: LINE's own classes read what it is sent, Slack's own library signs, and
an emulator of Telegram's server has the customer.

Needs PyPI's line-bot-sdk and slack_sdk, and npm's telegram-test-api (NODE_PATH). `cargo xtask channels messaging` builds the nodes and runs it.
"""

import base64
import hashlib
import hmac
import importlib.util
import json
import subprocess
import sys
import threading
import time
import urllib.error
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cluster import until
from node import free_ports
from story import run

EMULATOR = """
const { TelegramServer } = require("telegram-test-api/lib/telegramServer");
new TelegramServer({ host: "127.0.0.1", port: Number(process.argv[1]) }).start();
"""
TELEGRAM_TOKEN = "1:ours"
MEANWHILE = 5


def has_emulator():
    return subprocess.run(["node", "-e", 'require("telegram-test-api")'], capture_output=True).returncode == 0


class Services:
    """What LINE and Slack do, and Telegram's emulator."""

    missing = next((f"PyPI's {name} is missing" for name in ("linebot", "slack_sdk") if importlib.util.find_spec(name) is None), None)
    if not missing and not has_emulator():
        missing = "npm's telegram-test-api is missing"

    def __init__(self, folder):
        self.folder = folder
        self.got = {"line": [], "slack": []}
        self.keys, self.numbers = set(), {}
        (self.telegram,) = free_ports(1)

    def document(self, cluster):
        line = cluster.shipped("line", line_channel_secret="line's", line_access_token="line token")
        slack = cluster.shipped("slack", slack_signing_secret="slack's", slack_bot_token="slack token")
        telegram = cluster.shipped("telegram", telegram_bot_token=TELEGRAM_TOKEN, telegram_webhook_secret="telegram's")
        text = (line + slack + telegram).replace("https://api.telegram.org", f"http://127.0.0.1:{self.telegram}")
        return text.replace("https://api.line.me", self.address).replace("https://slack.com", self.address)

    def start(self, cluster):
        services = self

        class Service(BaseHTTPRequestHandler):
            def do_POST(self):
                said = self.rfile.read(int(self.headers["content-length"]))
                status, answer = services.take(self.path, self.headers, said)
                answer = json.dumps(answer).encode()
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
        """An answer of an agent, or a message of the emulator's customer."""
        if path == "/telegram":
            # The emulator keeps no secret and does not come again; Telegram does both.
            return self.call("telegram", said, {"X-Telegram-Bot-Api-Secret-Token": "telegram's"}), {}
        if path == "/v2/bot/message/push":
            from linebot.v3.messaging import PushMessageRequest

            assert headers["authorization"] == "Bearer line token"
            message = PushMessageRequest.from_json(said.decode()).messages[0]
            key = headers["x-line-retry-key"]
            if key in self.keys:
                return 409, {"message": "The retry key is already accepted"}
            self.keys.add(key)
            self.got["line"].append(message.text)
            # Every second one is taken, and the answer is lost.
            return (200, {"sentMessages": [{"id": key, "quoteToken": "q"}]}) if len(self.keys) % 2 else (500, {"message": "lost"})
        assert path == "/api/chat.postMessage" and headers["authorization"] == "Bearer slack token", path
        self.got["slack"].append(json.loads(said)["text"])
        return 200, {"ok": True, "ts": str(time.time())}

    def answers(self, name):
        """What the customer has been answered."""
        if name != "telegram":
            return self.got[name]
        history = self.post(f"http://127.0.0.1:{self.telegram}/getUpdatesHistory", {"token": TELEGRAM_TOKEN})["result"]
        return [one["message"]["text"] for one in history if "chat_id" in one["message"]]

    @staticmethod
    def post(url, said, headers=None):
        body = said if isinstance(said, bytes) else json.dumps(said).encode()
        request = urllib.request.Request(url, body, {"Content-Type": "application/json", **(headers or {})})
        try:
            return json.loads(urllib.request.urlopen(request, timeout=20).read() or b"{}") or True
        except OSError:
            return None

    def call(self, name, said, headers):
        """As services do: until it is taken."""
        until(f"{name}'s message is taken", lambda: self.post(f"{self.hooks}/{name}", said, headers))
        return 200

    def write(self, name, text):
        """The customer writes; the service tells it twice."""
        number = self.numbers[name] = self.numbers.get(name, 0) + 1
        if name == "telegram":
            sender = {"id": 7, "first_name": "Hana", "is_bot": False}
            message = {"text": text, "from": sender, "chat": {"id": 7, "type": "private"}, "botToken": TELEGRAM_TOKEN, "date": 0}
            heard = f"http://127.0.0.1:{self.telegram}/sendMessage"
            assert self.post(heard, message)
            return
        if name == "line":
            from linebot.v3.webhook import SignatureValidator

            event = {"type": "message", "source": {"type": "user", "userId": "U7"}, "message": {"type": "text", "id": str(number), "text": text}}
            said = json.dumps({"destination": "U0", "events": [event]}).encode()
            signature = base64.b64encode(hmac.new(b"line's", said, hashlib.sha256).digest()).decode()
            assert SignatureValidator("line's").validate(said.decode(), signature)
            headers = {"X-Line-Signature": signature}
        else:
            from slack_sdk.signature import SignatureVerifier

            event = {"type": "message", "channel": "D7", "user": "U7", "text": text}
            said = json.dumps({"type": "event_callback", "event_id": f"Ev{number}", "event": event}).encode()
            now = str(int(time.time()))
            signature = SignatureVerifier("slack's").generate_signature(timestamp=now, body=said)
            headers = {"X-Slack-Signature": signature, "X-Slack-Request-Timestamp": now}
        for _ in range(2):
            self.call(name, said, headers)


def story(cluster, services, say):
    places = {}
    for name in ("line", "slack", "telegram"):
        services.write(name, "納期は？")
        places[name] = cluster.accept()
        cluster.say(places[name], "明日です。")
        until(f"the answer is with {name}", lambda: services.answers(name) == ["明日です。"])
        say(f"{name}: a message waits in the queue, is accepted and answered")
    dead = cluster.kill_the_leader()
    say(f"node {dead}, which led, is killed")
    said = [f"message {number}" for number in range(MEANWHILE)]
    for text in said:
        for name, conversation in places.items():
            services.write(name, text)
            cluster.say(conversation, f"to {text}")
    for name, conversation in places.items():
        heard = until(f"all of {name} is heard", lambda: len(cluster.heard(conversation)) > MEANWHILE and cluster.heard(conversation))
        assert heard[1:] == said if name != "telegram" else sorted(heard[1:]) == said, heard
        until(f"all answers are with {name}", lambda: len(services.answers(name)) > MEANWHILE)
        assert services.answers(name)[1:] == [f"to {text}" for text in said], services.answers(name)
    say(f"{MEANWHILE} messages and {MEANWHILE} answers of each meanwhile, told twice and lost on their way: each once, in order")
    group(cluster, services, places["line"])
    say("a buyer on LINE, a seller on Slack and a driver on Telegram in one conversation: each hears the others")


def group(cluster, services, conversation):
    def last(name):
        return services.answers(name)[-1]

    for name, account, address in (("seller", "slack", "D7"), ("driver", "telegram", "7")):
        at = {"account": account, "address": address}
        cluster.ask("POST", f"/v1/conversations/{conversation}/outsiders", {"name": name, "at": at})
    # All have a conversation of their own, too, and are heard where they were told something last.
    cluster.say(conversation, "Where is the parcel?")
    for name in ("line", "slack", "telegram"):
        until(f"{name} hears the question", lambda: last(name) == "Where is the parcel?")
    services.write("telegram", "I am at the door")
    for name in ("line", "slack"):
        until(f"{name} hears the driver", lambda: last(name) == "driver: I am at the door")
    services.write("line", "Coming!")
    for name in ("slack", "telegram"):
        until(f"{name} hears the buyer", lambda: last(name).endswith(": Coming!"))
    cluster.say(conversation, "Thank you all.")
    for name in ("line", "slack", "telegram"):
        until(f"{name} hears the agent", lambda: last(name) == "Thank you all.")
    said = [entry["content"]["author"]["role"] for entry in cluster.entries(conversation) if entry["content"]["kind"] == "message"]
    assert said[-3:] == ["outsider", "customer", "agent"], said


if __name__ == "__main__":
    sys.exit(run(__doc__, ["line", "slack", "telegram"], Services, story))
