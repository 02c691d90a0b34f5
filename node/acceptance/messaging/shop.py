"""The contact center under test: a tenant of its own on a shared node, with one agent who takes every conversation."""

import hmac
import json
import re
import secrets
import time
from concurrent.futures import ThreadPoolExecutor

from harness import RICH, jwt, until
from messaging.providers import WEBHOOK_PROVIDERS
from messaging.providers.base import NUMBERS

DEADLINE_S = 90
TENANT = """
[tenant]
name = "{name}"
[[queue]]
name = "support"
auto_accept = true
[[agent]]
name = "aiko"
queues = ["support"]
role = "supervisor"
disconnect_grace = "1h"
channels = {{ {channels} }}
[fallback]
queues = ["support"]
[[key]]
kid = "{name}"
algorithm = "HS256"
secret = "{secret}"
"""
CHANNELS = sorted({"sms", *(provider.service for provider in WEBHOOK_PROVIDERS)} - {"twilio", "kannel"})


def eventually(what, condition):
    """Like `until`, with `DEADLINE_S`."""
    __tracebackhide__ = True
    # A dozen threads poll at once, which at the default interval would take most of a busy node's time.
    return until(what, condition, DEADLINE_S, interval_s=0.25)


def sent(provider, count=1):
    """Waits until the customer has received `count` messages, and returns all that they have received."""
    eventually(f"{provider.service} gets {count} messages", lambda: len(provider.sent) >= count or provider.violations)
    assert not provider.violations, provider.violations[0]
    return provider.sent


def for_each(providers, check):
    """Calls `check` with all providers concurrently, and reports every failure."""
    with ThreadPoolExecutor(len(providers)) as pool:
        results = {provider.service: pool.submit(check, provider) for provider in providers}
    errors = {service: result.exception() for service, result in results.items() if result.exception()}
    if errors:
        raise BaseExceptionGroup(f"the check failed on {', '.join(errors)}", list(errors.values()))


class Shop:
    """A tenant on `node`. Its simulated services run in `sandbox`."""

    def __init__(self, node, sandbox):
        self.node, self.sandbox = node, sandbox
        self.name, self.secret = f"shop-{next(NUMBERS)}", secrets.token_hex(32)
        self.providers, self.tenant = [], None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """Deletes the tenant, because many idle ones slow down a debug build. This restarts the actors of its shard."""
        if self.tenant:
            self.admin("DELETE", f"?confirm={self.name}").require()

    def open(self, *providers, more=""):
        """Creates the tenant with an account for each provider and the TOML in `more`. Returns the first provider."""
        channels = ", ".join(f"{channel} = {{ concurrent_max = 50 }}" for channel in CHANNELS)
        file = self.node.folder / f"{self.name}.toml"
        file.write_text(
            TENANT.format(name=self.name, channels=channels, secret=self.secret)
            + "".join(provider.account() for provider in providers)
            + more
        )
        self.tenant = re.findall(r"ten_[0-9a-f]+", self.node.run("tenant", "load", file))[-1]
        claims = {
            "sub": "aiko",
            "tenant": self.tenant,
            "role": "supervisor",
            "aud": "kaiwa",
            "exp": int(time.time()) + 3600,
        }
        self.token = jwt(
            {"alg": "HS256", "kid": self.name},
            claims,
            lambda content: hmac.digest(self.secret.encode(), content, "sha256"),
        )
        eventually("the agent is signed in", lambda: self.call("POST", "/v1/me/sign-in", {}).ok)
        for provider in providers:
            self.watch(provider)
        return providers[0] if providers else None

    def open_all(self, kinds=WEBHOOK_PROVIDERS):
        """Opens the shop with an account on each service, and returns the providers."""
        self.open(*(kind(self.sandbox) for kind in kinds))
        return self.providers

    def watch(self, provider):
        """Connects a provider to this tenant. The test fails if the provider gets an invalid request."""
        provider.connect(self.node.api_url, self.tenant)
        self.providers.append(provider)
        return provider

    def call(self, method, path, body=None):
        """Calls the public API as the agent, and returns the `Response`."""
        return self.node.call(method, path, self.token, body)

    def admin(self, method, path, body=None, headers=None):
        """Calls one of the tenant's administration routes as the operator, and returns the `Response`."""
        return self.node.call_admin(method, f"/v1/admin/tenants/{self.tenant}{path}", body, headers)

    def problems(self, provider):
        """Returns the codes of the problems on an account's page."""
        return [
            problem["code"]
            for problem in self.admin("GET", f"/messaging-accounts/{provider.name}")["health"]["problems"]
        ]

    def conversations(self, provider=None, with_closed=False):
        """Returns the open conversations, or those on a provider's channel.

        They come from the event feed. The inbox's list needs the search index, which is unavailable while it lags.
        """
        started = [event["data"] for event in self.admin("GET", "/feed?types=conversation.started&limit=500")["events"]]
        ids = [start["conversation"] for start in started if not provider or start["channel"] == provider.channel]
        views = [self.call("GET", f"/v1/conversations/{id}").require().json for id in ids]
        if provider and provider.channel == "sms":
            # Twilio and Kannel share a channel.
            views = [view for view in views if provider.customer in view["customer"]]
        return [Conversation(self, view) for view in views if with_closed or view["phase"] not in ("closed", "wrap_up")]

    def conversation(self, provider=None):
        """Returns the only open conversation, once it is assigned to the agent."""

        def assigned():
            conversations = self.conversations(provider)
            assert len(conversations) <= 1, f"there are several conversations: {conversations}"
            return conversations and conversations[0].phase == "assigned" and conversations[0]

        return eventually("a conversation is assigned to the agent", assigned)

    def start(self, provider, text="Hello"):
        """Lets the customer write, and returns the conversation."""
        provider.write(text)
        return self.conversation(provider)

    def answered(self, provider, text="It leaves on Monday."):
        """Lets the customer write and the agent reply. Returns the conversation and the reply's `Message`."""
        conversation = self.start(provider, "When does it leave?")
        conversation.reply_seq = conversation.say(text)
        eventually("the reply is marked as sent", lambda: conversation.cursor("provider") >= conversation.reply_seq)
        return conversation, sent(provider)[-1]


class Conversation:
    """A conversation as the agent sees it."""

    def __init__(self, shop, view):
        self.shop, self.customer, self.phase = shop, view["customer"], view["phase"]
        self.path = f"/v1/conversations/{view['conversation']}"
        # The sequence number of the reply that `Shop.answered` sent.
        self.reply_seq = None

    def __repr__(self):
        return f"{self.customer} ({self.phase}): {self.texts()}"

    def view(self):
        return self.shop.call("GET", self.path).require().json

    def attributes(self):
        return self.view().get("attributes", {})

    def cursor(self, role):
        """Returns the sequence number of the last entry that reached the `provider`, the `device` or the `customer`."""
        return next((cursor["seq"] for cursor in self.view().get("read", []) if cursor["reader"] == {"role": role}), 0)

    def entries(self, kind=None):
        """Returns the contents of the entries, each with its `seq`."""
        entries = self.shop.call("GET", f"{self.path}/entries?limit=500")["entries"]
        return [
            entry["content"] | {"seq": entry["seq"]} for entry in entries if kind in (None, entry["content"]["kind"])
        ]

    def texts(self):
        return [entry["body"]["text"] for entry in self.entries("message")]

    def events(self, action):
        return [entry for entry in self.entries("channel_event") if entry["action"]["type"] == action]

    def items(self):
        """Returns the structured content of the customer's messages."""
        return [item for entry in self.events("message") for item in entry["action"]["message"].get("items", [])]

    def files(self, count=1):
        """Waits for `count` files, and returns the contents of all files."""
        eventually(
            f"the agent has {count} files",
            lambda: len(self.entries("file")) >= count or self.entries("download_failed"),
        )
        assert not self.entries("download_failed"), self.entries("download_failed")
        return [self.shop.call("GET", f"/v1/files/{entry['file']}").require().content for entry in self.entries("file")]

    def failure(self):
        """Waits until a reply is marked as not delivered, and returns that entry."""
        return eventually("a reply is marked as not delivered", lambda: self.entries("undelivered"))[0]

    def shows(self, *words):
        """Asserts that the agent sees each of `words`, and that nothing is shown as unsupported."""
        visible = json.dumps([self.entries(), self.attributes()], ensure_ascii=False)
        assert all(word in visible for word in words) and '"unsupported"' not in visible, visible

    def try_say(self, text, **more):
        """Sends a message as the agent and returns the `Response`. Fields in `more` make it a rich message."""
        body = {"text": json.dumps({"text": text, **more}), "media_type": RICH} if more else {"text": text}
        return self.shop.call("POST", f"{self.path}/messages", {"body": body})

    def say(self, text, **more):
        return self.try_say(text, **more)["seq"]

    def send_file(self, name, content):
        self.shop.call("POST", f"{self.path}/files?name={name}", content).require()

    def close(self):
        self.shop.call("POST", f"{self.path}/close", {}).require()
