#!/usr/bin/env python3
"""Checks vCon exports with the Python library `vcon`, and that importing one into another cluster gives the same conversation.

    cargo xtask suite api vcon_export [-- --schema vcon_json_schema.json]

The IETF's JSON schema is not published as a package. Download it from https://github.com/ietf-wg-vcon/draft-ietf-vcon-vcon-core.
"""

import argparse
import hashlib
import json
import logging
import secrets
import tempfile
from pathlib import Path

from clients import base64url, request, require, within
from import_samples.history import expect, transcript
from jsonschema import Draft7Validator
from node import ROOT, Node
from vcon import Vcon

SETTINGS = """
[[key]]
kid = "check"
algorithm = "HS256"
secret_env = "SECRET"

[[tag]]
name = "kettle"
"""
RECEIPT = b"%PDF-1.4\n" + bytes(range(256))
MARKDOWN = "It ships **today**."
ADDRESS = {"channel": "email", "address": "ann@example.net"}


class Shop:
    """The sample tenant, with a customer and a supervisor."""

    def __init__(self, node):
        node.environment["SECRET"] = secrets.token_hex(32)
        self.node, self.tenant = node, node.with_the_demo(SETTINGS)
        self.customer, self.staff = self.token("customer", "ann"), self.token("supervisor", "hana")

    def token(self, role, name):
        key = ["--kid", "check", "--secret-env", "SECRET"]
        return self.node.run("token", "issue", "--tenant", self.tenant, "--role", role, "--sub", name, *key).strip()

    def call(self, token, method, path, body=None):
        return request(self.node.api, method, path, token, body).require().json

    def start(self):
        started = self.call(self.customer, "POST", "/v1/conversations", {"channel": "web_chat"})
        return f"/v1/conversations/{started['receipt']['conversation']}"

    def assign(self, path, name):
        agents = self.node.ask("GET", f"/v1/admin/tenants/{self.tenant}/agents")["agents"]
        [agent] = [agent["id"] for agent in agents if agent["settings"]["name"] == name]
        self.call(self.token("agent", name), "POST", "/v1/me/sign-in", {"presence": {"state": "away", "reason": "test"}})
        self.call(self.staff, "POST", f"{path}/assign", {"agent": agent})

    def export(self, token, path, schema):
        vcon = self.call(token, "GET", f"{path}/export?format=vcon")
        expect(Vcon.build_from_json(json.dumps(vcon)).is_valid(), (True, []))
        if schema:
            Draft7Validator(json.loads(schema.read_text()), format_checker=Draft7Validator.FORMAT_CHECKER).validate(vcon)
        return vcon


def metadata(vcon):
    return {item["purpose"]: item["body"] for item in vcon["attachments"] if item["purpose"] != "file"}


def converse(shop):
    path = shop.start()
    shop.assign(path, "aiko")
    shop.call(shop.staff, "PATCH", "/v1/contacts/ann", {"fields": {"name": "Ann Lee"}, "add_addresses": [ADDRESS]})
    shop.call(shop.customer, "POST", f"{path}/messages", {"body": {"text": "ケトルはどこですか?"}})
    shop.call(shop.customer, "POST", f"{path}/files?name=receipt.pdf", RECEIPT)
    mistake = shop.call(shop.customer, "POST", f"{path}/files?name=mistake.txt", b"Sent by mistake.")
    shop.call(shop.staff, "DELETE", f"/v1/files/{mistake['file']}")
    shop.call(shop.staff, "POST", f"{path}/notes", {"body": {"text": "Late again."}})
    shop.call(shop.staff, "POST", f"{path}/files?name=costs.txt&private=true", b"Our costs.")
    shop.call(shop.staff, "POST", f"{path}/messages", {"body": {"text": MARKDOWN, "media_type": "text/markdown"}})
    shop.call(shop.staff, "PATCH", f"{path}/tags", {"add": ["kettle"]})
    shop.call(shop.staff, "POST", f"{path}/close", {})
    shop.call(shop.customer, "POST", f"{path}/rating", {"rating": 4, "comment": "Quick."})
    return path


def check_export(shop, schema):
    path = converse(shop)
    complete, own = shop.export(shop.staff, path, schema), shop.export(shop.customer, path, schema)
    dialogs = [
        ("ケトルはどこですか?", False, {}),
        ("", False, {"receipt.pdf": RECEIPT}),
        ("Late again.", True, {}),
        ("", True, {"costs.txt": b"Our costs."}),
        ("It ships today.", False, {}),
    ]
    expect([dialog[2:] for dialog in transcript(complete)], dialogs)
    expect([dialog[2:] for dialog in transcript(own)], [dialog for dialog in dialogs if not dialog[1]])
    expect(metadata(own), {"original": MARKDOWN})
    expect(metadata(complete), metadata(own) | {"tags": ["kettle"], "rating": {"rating": 4, "comment": "Quick."}})
    print("ok: the export has the files, rating and tags, and the customer's has nothing internal")
    return complete


def check_large_files(shop, schema):
    path, content = shop.start(), RECEIPT.ljust(9 << 20)
    expect(shop.export(shop.staff, path, schema)["dialog"], [])
    for _ in range(4):
        shop.call(shop.staff, "POST", f"{path}/files?name=manual.pdf", content)
    *inline, external = shop.export(shop.staff, path, schema)["attachments"]
    assert [file["body"] for file in inline] == [base64url(content)] * 3
    expect(external["content_hash"], f"sha256-{base64url(hashlib.sha256(content).digest())}")
    assert request(shop.node.api, "GET", external["url"], shop.staff).content == content
    print("ok: files beyond 32 MiB are referenced by URL")


def check_round_trip(shop, original, schema):
    file = shop.node.folder / "conversation.vcon"
    file.write_text(json.dumps(original))
    shop.node.run("import", file, "--from", "vcon", "--tenant", shop.tenant, "--default-queue", "support")
    [imported] = require(within(60, lambda: shop.call(shop.staff, "GET", "/v1/conversations")["conversations"]), "the import")
    copy = shop.export(shop.staff, f"/v1/conversations/{imported['conversation']}", schema)
    expect(transcript(copy), transcript(original))
    expect(metadata(copy), metadata(original))
    expect((copy["created_at"], copy["parties"][0]["mailto"]), (original["created_at"], "ann@example.net"))
    print("ok: importing the export gives the same conversation")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, default=ROOT / "target/debug/kaiwa", help="path to the kaiwa binary")
    parser.add_argument("--schema", type=Path, help="also validate each export with this JSON schema")
    given = parser.parse_args()
    logging.disable()
    with tempfile.TemporaryDirectory() as folder, Node(given.kaiwa, folder).running() as node:
        shop = Shop(node)
        original = check_export(shop, given.schema)
        check_large_files(shop, given.schema)
    with tempfile.TemporaryDirectory() as folder, Node(given.kaiwa, folder).running() as node:
        check_round_trip(Shop(node), original, given.schema)
    print("validated with `vcon`", "and the JSON schema" if given.schema else "only; pass --schema for the JSON schema")


if __name__ == "__main__":
    main()
