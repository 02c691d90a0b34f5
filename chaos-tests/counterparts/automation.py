#!/usr/bin/env python3
"""Posts events with the official CloudEvents SDK for JavaScript, and follows them through a rule to a webhook.

    cargo xtask suite api automation

Uses cloudevents from npm and standardwebhooks from PyPI.
"""

import argparse
import base64
import json
import queue
import secrets
import subprocess
import tempfile
import threading
import urllib.request
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from node import ROOT, Node, free_ports
from standardwebhooks import Webhook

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


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    arguments = parser.parse_args()
    secret = "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
    deliveries, statuses = queue.Queue(), iter([503])

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"]))
            deliveries.put((self.path, Webhook(secret).verify(body, dict(self.headers))))
            self.send_response(next(statuses, 204))
            self.end_headers()

        def log_message(self, *_):
            pass

    (port,) = free_ports(1)
    threading.Thread(target=HTTPServer(("127.0.0.1", port), Receiver).serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory() as folder, Node(arguments.kaiwa, folder).running() as node:
        tenant, api = f"/v1/admin/tenants/{node.with_the_demo()}", f"http://127.0.0.1:{node.api}/v1"
        node.ask("PUT", f"{tenant}/resources/secret/signing", {"value": secret})
        node.ask("PUT", f"{tenant}/resources/redaction_rule/cards", {"card_numbers": True})
        for name in ("called", "other"):
            webhook = {"url": f"http://127.0.0.1:{port}/{name}", "secrets": ["signing"], "types": ["automation"]}
            node.ask("PUT", f"{tenant}/resources/webhook/{name}", webhook)
        actions = [{"type": "add_note", "text": NOTE}, {"type": "call_webhook", "webhook": "called"}]
        rule = {"title": "Orders", "trigger": {"type": "event", "event_type": "order"}, "actions": actions}
        node.ask("PUT", f"{tenant}/resources/automation_rule/orders", rule)
        key = node.ask("POST", f"{tenant}/api-keys", {"name": "shop", "scopes": ["conversations:read", "conversations:write"]})["secret"]

        def call(path, body=None):
            headers = {"Authorization": f"Bearer {key}", "Content-Type": "application/json"}
            return json.load(urllib.request.urlopen(urllib.request.Request(api + path, body and json.dumps(body).encode(), headers)))

        conversation = call("/conversations", {"customer": "hana", "message": {"text": "Hello"}})["receipt"]["conversation"]
        output = subprocess.check_output(["node", "--input-type=module", "-e", PRODUCER, f"{api}/events", key, conversation], text=True)
        receipts = [json.loads(line) for line in output.splitlines()]
        assert receipts == [{"accepted": 1, "duplicates": 0}] * 8 + [{"accepted": 1, "duplicates": 8}], receipts

        received = [deliveries.get(timeout=60) for _ in range(10)]
        assert {(path, event["type"]) for path, event in received} == {("/called", "conversation.automation")}, received
        assert received[0] == received[1] and len({event["id"] for _, event in received}) == 9, "only the refused call is repeated"
        contents = [entry["content"] for entry in call(f"/conversations/{conversation}/entries")["entries"]]
        notes = [content["body"]["text"] for content in contents if content["kind"] == "note"]
        texts = ["json: Grüße, 会話", "text: plain", "bytes: /wA=", "card: **** **** **** 1111"]
        assert notes == [f"{mode} {text}" for mode in ("binary", "structured") for text in texts] + ["batch: none"], notes
        feed = json.dumps(node.ask("GET", f"{tenant}/feed?types=event"))
        assert "binary card" in feed and "4111 1111" not in feed, feed
    print("9 events in 3 content modes each ran the rule once, and reached the webhook")


if __name__ == "__main__":
    main()
