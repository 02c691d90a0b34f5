"""Holds a conversation through the given URLs, and prints the IDs of the events that it streamed meanwhile."""

import json
import os
import secrets
import signal
import sys
import threading
import time
from dataclasses import replace
from functools import partial
from unittest import TestCase

from kaiwa import AuthenticationError, ClientCredentials, InvalidRequestError, Kaiwa, PermissionDeniedError, sign_token

env, urls, raises = os.environ, sys.argv[1:], TestCase().assertRaisesRegex
oauth = ClientCredentials(env["KAIWA_CLIENT_ID"], env["KAIWA_CLIENT_SECRET"])
integration = Kaiwa(urls, oauth=oauth)
sign = partial(sign_token, tenant=integration.me.retrieve()["tenant"], key_id="check", secret=env["SIGNING_SECRET"])
lifetimes = [-3600, 3600]  # The customer's first token has expired.
customer = Kaiwa(urls, token=lambda: sign(subject="ann", ttl_seconds=lifetimes.pop(0)))
agent = Kaiwa(urls, token=sign(role="agent", subject="aiko"))


def follow() -> None:
    ids = []
    for event in integration.stream_events(types=["conversation"]):
        ids.append(event["id"])
        if event["type"] == "conversation.rated":
            break
    print(json.dumps(ids))


def accept() -> object:
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        agent.me.sign_in()
        for offer in agent.me.retrieve()["conversations"]:
            if (epoch := offer.get("epoch")) is not None:
                return agent.conversations.offer.accept(offer["conversation"], epoch=epoch)
        time.sleep(0.1)
    raise TimeoutError("the agent got no offer")


def kill_node_once(_fraction: float) -> None:
    if process := env.pop("NODE_TO_KILL", None):
        os.kill(int(process), signal.SIGKILL)


def note(text: str) -> int | None:
    return integration.conversations.notes.create(id, body={"text": text}, request_options={"idempotency_key": "note"})[
        "seq"
    ]


integration.admin.resources.secret.set("crm", value=env["WEBHOOK_SECRET"])
integration.admin.resources.webhook.set("crm", url=env["WEBHOOK_URL"], secrets=["crm"], note="in the query")
cursor = integration.changes.conversations.list(after="latest")["next"]
stream = threading.Thread(target=follow, daemon=True)
stream.start()

id = customer.conversations.create(message={"text": "こんにちは"})["id"]
accept()
agent.conversations.messages.create(id, body={"text": "How can I help?"})
data = secrets.token_hex(600_000).encode()
file = customer.upload_file(id, data, name="注文 1.txt", on_progress=kill_node_once)
agent.conversations.messages.create(id, body={"text": "Got it."})
assert agent.download_file(file) == data

assert note("VIP") == note("VIP")
with raises(InvalidRequestError, "^idempotency_key_reused") as refusal:
    note("other")
assert (refusal.exception.status, refusal.exception.idempotency_key) == (422, "note")
with raises(PermissionDeniedError, "contacts:read"):
    Kaiwa(urls, oauth=replace(oauth, scopes=["events:read"])).contacts.list()
with raises(AuthenticationError, "^invalid_client"):
    Kaiwa(urls, oauth=replace(oauth, client_secret="wrong")).me.retrieve()
agent.conversations.close(id)
customer.conversations.rating.create(id, rating=5)

texts = []
for entry in integration.conversations.entries.list_all(id, limit=2):
    content = entry["content"]
    if content["kind"] == "message" or content["kind"] == "note":
        texts.append(content["body"]["text"])
    if content["kind"] == "file":
        texts.append(content["name"])
assert texts == ["こんにちは", "How can I help?", "注文 1.txt", "Got it.", "VIP"], texts
assert b"Got it" in customer.conversations.transcript.download(id)

pages = integration.changes.conversations.sync(after=cursor, limit=1)
assert {change["key"]: change["data"]["rating"] for page in pages for change in page["changes"]} == {id: 5}
stream.join(60)
