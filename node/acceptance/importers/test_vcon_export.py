"""Checks vCon exports with the Python library `vcon`, and that another cluster imports them without loss.

`--set schema=FILE` also validates each export with the IETF's JSON schema, which is not published as a package.
Download it from https://github.com/ietf-wg-vcon/draft-ietf-vcon-vcon-core.
"""

import hashlib
import json
import secrets
from pathlib import Path

import pytest
from jsonschema import Draft7Validator
from vcon import Vcon

from harness import Node, base64url, call_api, until
from importers.samples.history import transcript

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
    """A node with the sample tenant, a customer and a supervisor. `schema` is the path of a JSON schema, or `None`."""

    def __init__(self, sandbox, schema):
        node, self.schema = Node(sandbox).start().init(), schema and json.loads(Path(schema).read_text())
        node.environment["SECRET"] = secrets.token_hex(32)
        self.node, self.tenant = node, node.load_sample_tenant(SETTINGS)
        self.customer, self.staff = self.token("customer", "ann"), self.token("supervisor", "hana")

    def token(self, role, name):
        key = ["--kid", "check", "--secret-env", "SECRET"]
        return self.node.run("token", "issue", "--tenant", self.tenant, "--role", role, "--sub", name, *key).strip()

    def call(self, token, method, path, body=None):
        return self.node.call(method, path, token, body).require().json

    def start(self):
        started = self.call(self.customer, "POST", "/v1/conversations", {"channel": "web_chat"})
        return f"/v1/conversations/{started['receipt']['conversation']}"

    def assign(self, path, name):
        agents = self.node.ask("GET", f"/v1/admin/tenants/{self.tenant}/agents")["agents"]
        [agent] = [agent["id"] for agent in agents if agent["settings"]["name"] == name]
        self.call(
            self.token("agent", name), "POST", "/v1/me/sign-in", {"presence": {"state": "away", "reason": "test"}}
        )
        self.call(self.staff, "POST", f"{path}/assign", {"agent": agent})

    def export(self, token, path):
        vcon = self.call(token, "GET", f"{path}/export?format=vcon")
        assert Vcon.build_from_json(json.dumps(vcon)).is_valid() == (True, [])
        if self.schema:
            Draft7Validator(self.schema, format_checker=Draft7Validator.FORMAT_CHECKER).validate(vcon)
        return vcon


def metadata(vcon):
    return {item["purpose"]: item["body"] for item in vcon["attachments"] if item["purpose"] != "file"}


@pytest.fixture(scope="module")
def shop(module_sandbox, parameter):
    return Shop(module_sandbox, parameter("schema"))


@pytest.fixture(scope="module", autouse=True)
def conversation(shop):
    """The path of a closed conversation with content of every kind. It is the customer's first."""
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


def test_export_is_complete_and_the_customers_has_nothing_internal(shop, conversation):
    complete, own = shop.export(shop.staff, conversation), shop.export(shop.customer, conversation)
    dialogs = [
        ("ケトルはどこですか?", False, {}),
        ("", False, {"receipt.pdf": RECEIPT}),
        ("Late again.", True, {}),
        ("", True, {"costs.txt": b"Our costs."}),
        ("It ships today.", False, {}),
    ]
    assert [dialog[2:] for dialog in transcript(complete)] == dialogs
    assert [dialog[2:] for dialog in transcript(own)] == [dialog for dialog in dialogs if not dialog[1]]
    assert metadata(own) == {"original": MARKDOWN}
    assert metadata(complete) == metadata(own) | {"tags": ["kettle"], "rating": {"rating": 4, "comment": "Quick."}}


def test_files_beyond_32_mib_are_referenced_by_url(shop):
    path, content = shop.start(), RECEIPT.ljust(9 << 20)
    assert shop.export(shop.staff, path)["dialog"] == []
    for _ in range(4):
        shop.call(shop.staff, "POST", f"{path}/files?name=manual.pdf", content)
    *inline, external = shop.export(shop.staff, path)["attachments"]
    assert [file["body"] for file in inline] == [base64url(content)] * 3
    assert external["content_hash"] == f"sha256-{base64url(hashlib.sha256(content).digest())}"
    assert call_api("GET", external["url"], shop.staff).content == content


def test_importing_the_export_gives_the_same_conversation(sandbox, parameter, shop, conversation):
    original, other = shop.export(shop.staff, conversation), Shop(sandbox, parameter("schema"))
    file = sandbox.folder / "conversation.vcon"
    file.write_text(json.dumps(original))
    other.node.run("import", file, "--from", "vcon", "--tenant", other.tenant, "--default-queue", "support")
    [imported] = until("the import", lambda: other.call(other.staff, "GET", "/v1/conversations")["conversations"], 60)
    copy = other.export(other.staff, f"/v1/conversations/{imported['conversation']}")
    assert transcript(copy) == transcript(original)
    assert metadata(copy) == metadata(original)
    assert (copy["created_at"], copy["parties"][0]["mailto"]) == (original["created_at"], "ann@example.net")
