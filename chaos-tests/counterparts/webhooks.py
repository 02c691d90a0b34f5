#!/usr/bin/env python3
"""Verifies webhook signatures and payloads with the published Standard Webhooks and CloudEvents libraries.

    cargo xtask suite api webhooks

Uses standardwebhooks from PyPI, and standardwebhooks and cloudevents from npm. Exits with code 1 if a library rejects
an event.
"""

import argparse
import base64
import json
import secrets
import subprocess
import sys
import tempfile
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from node import ROOT, Node, free_ports
from standardwebhooks import Webhook

IN_NODE = """
const { Webhook } = require("standardwebhooks");
const { HTTP } = require("cloudevents");
const { secret, headers, body } = JSON.parse(require("fs").readFileSync(0, "utf8"));
new Webhook(secret).verify(body, headers);
const event = HTTP.toEvent({ headers, body });
event.validate();
console.log(JSON.stringify([event.id, event.type, event.subject]));
"""


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    given = parser.parse_args()
    secret = "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
    came = []
    enough = threading.Event()

    class Receiver(BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"])).decode()
            came.append(({name.lower(): value for name, value in self.headers.items()}, body))
            self.send_response(204)
            self.end_headers()
            if len(came) >= 5:
                enough.set()

        def log_message(self, *_):
            pass

    port, = free_ports(1)
    receiver = HTTPServer(("127.0.0.1", port), Receiver)
    threading.Thread(target=receiver.serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory() as folder, Node(given.kaiwa, folder).running() as node:
        tenant = node.with_the_demo()
        hook = {"url": f"http://127.0.0.1:{port}/hook", "secrets": ["ours"]}
        changes = [
            {"kind": "secret", "name": "ours", "resource": {"value": secret}},
            {"kind": "webhook", "name": "ours", "resource": hook},
        ]
        node.ask("POST", f"/v1/admin/tenants/{tenant}/resources", {"changes": changes})
        for number in range(5):
            said = {"kind": "canned_response", "name": f"number {number}", "resource": {"text": "Grüße, 会話"}}
            node.ask("POST", f"/v1/admin/tenants/{tenant}/resources", {"changes": [said]})
        if not enough.wait(30):
            sys.exit(f"expected 5 events within 30 s, but received {len(came)}")
    wrong = 0
    for headers, body in came:
        event = Webhook(secret).verify(body, headers)
        given = json.dumps({"secret": secret, "headers": headers, "body": body})
        checked = subprocess.run(["node", "-e", IN_NODE], input=given, capture_output=True, text=True)
        if checked.returncode or json.loads(checked.stdout) != [event["id"], event["type"], event["subject"]]:
            print(checked.stderr)
            wrong += 1
    print(f"{len(came)} events, {wrong} failed verification")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
