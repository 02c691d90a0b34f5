"""Checks the API descriptions that a node serves with third-party generators and parsers.

Each generated client carries a whole conversation. It then reads the conversation again through a proxy that imitates a
later version of kaiwa, by adding kinds of entries, events and enum values that the description does not list.
"""

import os
import secrets
import shutil
import sys
from pathlib import Path

import pytest

from harness import ROOT, FakeServer, Node, Reply, run

PROGRAMS = Path(__file__).with_name("generated_clients")
PYTHON_CONFIG = ROOT / "docs/reference/api/openapi-python-client.yaml"
WEB_PACKAGES = ROOT / "node/web/node_modules"
TENANT_ADDITIONS = '\n[[key]]\nkid = "check"\nalgorithm = "HS256"\nsecret_env = "SECRET"\n'


def add_novelties(body):
    """Changes a transcript, a page of the feed or a conversation in ways that the compatibility policy allows."""
    body["new_field"] = True
    if "entries" in body:
        first = body["entries"][0]
        from_robot = {"kind": "message", "author": {"role": "robot"}, "body": {"text": "Beep", "tone": "warm"}}
        body["entries"][:0] = [{**first, "content": {"kind": "hologram", "depth": 3}}, {**first, "content": from_robot}]
    elif "events" in body:
        body["events"].insert(0, {**body["events"][0], "type": "conversation.hologram", "data": {"depth": 3}})
    else:
        body["phase"] = "frozen"
    return body


@pytest.fixture(scope="module")
def node(module_sandbox):
    node = Node(module_sandbox)
    node.environment["SECRET"] = secrets.token_hex(32)
    return node.start().init()


@pytest.fixture(scope="module")
def tenant(node):
    return node.load_sample_tenant(TENANT_ADDITIONS)


@pytest.fixture
def run_in_project(sandbox, node, tenant):
    """A function that runs a command in the test's directory, with a client's credentials and the proxy's URL."""

    def later_version(request):
        response = node.call("GET", request.target, headers={"Authorization": request.headers["Authorization"]})
        return Reply(response.status, add_novelties(response.json))

    def token(role, subject):
        options = ["--role", role, "--sub", subject, "--kid", "check", "--secret-env", "SECRET"]
        return node.run("token", "issue", "--tenant", tenant, *options).strip()

    name = secrets.token_hex(4)
    key = node.ask("POST", f"/v1/admin/tenants/{tenant}/api-keys", {"name": name, "scopes": ["events:read"]})
    environment = os.environ | {
        "KAIWA_URL": node.api_url,
        "LATER_URL": FakeServer(sandbox, later_version).url,
        "TENANT": tenant,
        # The sample tenant routes visitors to `you`.
        "CUSTOMER_TOKEN": token("customer", f"visitor-{name}"),
        "AGENT_TOKEN": token("agent", "you"),
        "API_KEY": key["secret"],
    }
    return lambda *command: run(*command, cwd=sandbox.folder, env=environment)


@pytest.mark.parametrize("query", ["", "?strict=true"], ids=["default", "strict"])
def test_asyncapi(node, query):
    run("node", PROGRAMS / "asyncapi.cjs", f"{node.api_url}/asyncapi.json{query}")


def test_python(sandbox, node, run_in_project):
    config = sandbox.folder / "config.yaml"
    # The default hooks only format the code.
    config.write_text(PYTHON_CONFIG.read_text() + "post_hooks: []\n")
    for package, origin in (("kaiwa_client", node.api_url), ("kaiwa_admin_client", node.admin_url)):
        options = ["--config", config, "--meta", "none", "--output-path", package, "--fail-on-warning"]
        run_in_project("openapi-python-client", "generate", "--url", f"{origin}/openapi.json", *options)
    run_in_project(sys.executable, shutil.copy(PROGRAMS / "conversation.py", sandbox.folder))


def test_typescript(sandbox, node, run_in_project):
    (sandbox.folder / "node_modules").symlink_to(WEB_PACKAGES)
    shutil.copy(PROGRAMS / "conversation.mts", sandbox.folder)
    options = ["--default-non-nullable=false", "--output", "kaiwa.ts"]
    run_in_project(WEB_PACKAGES / ".bin/openapi-typescript", f"{node.api_url}/openapi.json", *options)
    options = ["--strict", "--skipLibCheck", "--module", "nodenext", "--target", "es2022", "--types", "node"]
    run_in_project("node", WEB_PACKAGES / "typescript/bin/tsc", *options, "conversation.mts")
    run_in_project("node", "conversation.mjs")
