"""Posts events with the official CloudEvents SDK for JavaScript, and follows them through a rule to a webhook.

Nine events are sent in three content modes. Uses cloudevents from npm and standardwebhooks from PyPI.
"""

import base64
import json
import secrets
from types import SimpleNamespace

import pytest
from standardwebhooks import Webhook

from harness import FakeServer, Node, Reply, run, until

SECRET = "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
PRODUCER = """
import { createRequire } from "node:module";
const { CloudEvent, Mode, emitterFor, httpTransport } = createRequire(import.meta.url)("cloudevents");
const [url, key, subject] = process.argv.slice(1);
const authorization = `Bearer ${key}`;
const payloads = {
  json: { data: { text: "Grüße, 会話" } },
  text: { datacontenttype: "text/plain", data: "plain" },
  bytes: { datacontenttype: "application/octet-stream", data: Buffer.from([255, 0]) },
  card: { data: { text: "4111 1111 1111 1111" } },
};
const create = (id, payload) => new CloudEvent({ id, source: "/shop", type: "order", subject, ...payload });
const events = [];
for (const mode of [Mode.BINARY, Mode.STRUCTURED]) {
  for (const [name, payload] of Object.entries(payloads)) {
    events.push(create(`${mode} ${name}`, payload));
    console.log((await emitterFor(httpTransport(url), { mode })(events.at(-1), { headers: { authorization } })).body);
  }
}
const headers = { authorization, "content-type": "application/cloudevents-batch+json" };
const body = JSON.stringify([...events, create("batch", {})]);
console.log(await (await fetch(url, { method: "POST", headers, body })).text());
"""
NOTE = "{{ event_id }}: {{ event_data_text | default(event_data | default(event_data_base64 | default('none'))) }}"


@pytest.fixture(scope="module")
def shop(module_sandbox):
    """A node whose rule has handled the producer's events. The webhook's receiver has refused the first call."""
    statuses = iter([503])
    receiver = FakeServer(module_sandbox, lambda _: Reply(next(statuses, 204)))
    node = Node(module_sandbox).start().init()
    tenant = f"/v1/admin/tenants/{node.load_sample_tenant()}"
    node.ask("PUT", f"{tenant}/resources/secret/signing", {"value": SECRET})
    node.ask("PUT", f"{tenant}/resources/redaction_rule/cards", {"card_numbers": True})
    for name in ("called", "other"):
        webhook = {"url": f"{receiver.url}/{name}", "secrets": ["signing"], "types": ["automation"]}
        node.ask("PUT", f"{tenant}/resources/webhook/{name}", webhook)
    actions = [{"type": "add_note", "text": NOTE}, {"type": "call_webhook", "webhook": "called"}]
    rule = {"title": "Orders", "trigger": {"type": "event", "event_type": "order"}, "actions": actions}
    node.ask("PUT", f"{tenant}/resources/automation_rule/orders", rule)
    scopes = ["conversations:read", "conversations:write"]
    key = node.ask("POST", f"{tenant}/api-keys", {"name": "shop", "scopes": scopes})["secret"]
    started = node.call("POST", "/v1/conversations", key, {"customer": "hana", "message": {"text": "Hello"}})
    conversation = started["receipt"]["conversation"]
    output = run("node", "--input-type=module", "-e", PRODUCER, f"{node.api_url}/v1/events", key, conversation)
    for count in range(1, 11):
        until(f"webhook call {count} arrives", lambda: len(receiver.requests) >= count, 60)
    return SimpleNamespace(
        node=node, tenant=tenant, key=key, conversation=conversation, output=output, calls=receiver.requests
    )


def test_each_event_is_accepted_once(shop):
    receipts = [json.loads(line) for line in shop.output.splitlines()]
    assert receipts == [{"accepted": 1, "duplicates": 0}] * 8 + [{"accepted": 1, "duplicates": 8}]


def test_webhook_is_called_once_for_each_event(shop):
    received = [(call.target, Webhook(SECRET).verify(call.body, dict(call.headers))) for call in shop.calls]
    assert {(path, event["type"]) for path, event in received} == {("/called", "conversation.automation")}
    assert received[0] == received[1], "the refused call is not repeated"
    assert len({event["id"] for _, event in received[:10]}) == 9


def test_rule_adds_a_note_for_each_event(shop):
    entries = shop.node.call("GET", f"/v1/conversations/{shop.conversation}/entries", shop.key)["entries"]
    notes = [entry["content"]["body"]["text"] for entry in entries if entry["content"]["kind"] == "note"]
    texts = ["json: Grüße, 会話", "text: plain", "bytes: /wA=", "card: **** **** **** 1111"]
    assert notes == [f"{mode} {text}" for mode in ("binary", "structured") for text in texts] + ["batch: none"]


def test_feed_has_no_card_number(shop):
    feed = json.dumps(shop.node.ask("GET", f"{shop.tenant}/feed?types=event"))
    assert "binary card" in feed and "4111 1111" not in feed
