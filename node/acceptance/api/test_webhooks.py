"""Verifies webhook signatures and payloads with the published Standard Webhooks and CloudEvents libraries.

Uses standardwebhooks from PyPI, and standardwebhooks and cloudevents from npm.
"""

import base64
import json
import secrets

import pytest
from standardwebhooks import Webhook

from harness import FakeServer, Node, run, until

EVENT_COUNT = 5
SECRET = "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
IN_NODE = """
const { Webhook } = require("standardwebhooks");
const { HTTP } = require("cloudevents");
const { secret, headers, body } = JSON.parse(require("fs").readFileSync(0, "utf8"));
new Webhook(secret).verify(body, headers);
const event = HTTP.toEvent({ headers, body });
event.validate();
console.log(JSON.stringify([event.id, event.type, event.subject]));
"""


@pytest.fixture(scope="module")
def deliveries(module_sandbox):
    """The headers and the body of each webhook request that a few configuration changes cause."""
    receiver = FakeServer(module_sandbox)
    node = Node(module_sandbox).start().init()
    resources = f"/v1/admin/tenants/{node.load_sample_tenant()}/resources"
    changes = [
        {"kind": "secret", "name": "ours", "resource": {"value": SECRET}},
        {"kind": "webhook", "name": "ours", "resource": {"url": f"{receiver.url}/hook", "secrets": ["ours"]}},
    ]
    node.ask("POST", resources, {"changes": changes})
    for number in range(EVENT_COUNT):
        change = {"kind": "canned_response", "name": f"number {number}", "resource": {"text": "Grüße, 会話"}}
        node.ask("POST", resources, {"changes": [change]})
    until(f"{EVENT_COUNT} events arrive", lambda: len(receiver.requests) >= EVENT_COUNT)
    return [({name.lower(): value for name, value in one.headers.items()}, one.text) for one in receiver.requests]


def test_python_library_verifies_signatures(deliveries):
    for headers, body in deliveries:
        assert Webhook(SECRET).verify(body, headers) == json.loads(body)


def test_javascript_libraries_verify_signatures_and_events(deliveries):
    for headers, body in deliveries:
        event = json.loads(body)
        output = run("node", "-e", IN_NODE, input=json.dumps({"secret": SECRET, "headers": headers, "body": body}))
        assert json.loads(output) == [event["id"], event["type"], event["subject"]]
