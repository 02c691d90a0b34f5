"""Tests OAuth client credentials in both directions, and the custom headers of webhooks.

Authlib and openid-client obtain tokens from kaiwa. kaiwa obtains tokens from oidc-provider.
"""

import base64
import json
import re
import secrets
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import quote

import pytest
import requests
from authlib.integrations.requests_client import OAuth2Session

from harness import ContactCenter, FakeServer, HttpError, Reply, note, request, run, until, wait_for

# The nodes allow each principal two requests per second, so conditions that send requests are polled slowly.
POLL_S = 0.2
CLIENT_SECRET = "a secret: with+reserved/characters=100%"
HEADER_SECRET = "the-shop's-api-key"
CLIENTS = ["lookup", "short-lived", "webhook", "tool", "mcp", "flow"]
OPENID_CLIENT = """
const client = require("openid-client");
const [url, id, secret] = process.argv.slice(1);
const options = { algorithm: "oauth2", execute: [client.allowInsecureRequests] };
client.discovery(new URL(url), id, {}, client.ClientSecretBasic(secret), options)
  .then((config) => client.clientCredentialsGrant(config, { scope: "reports:read" }))
  .then((tokens) => console.log(tokens.access_token));
"""
MCP_RESULTS = {
    "initialize": {
        "protocolVersion": "2025-06-18",
        "capabilities": {"tools": {}},
        "serverInfo": {"name": "shop", "version": "1"},
    },
    "tools/list": {"tools": [{"name": "stock", "inputSchema": {"type": "object"}}]},
}


class Shop(FakeServer):
    """An API that accepts only the tokens that oidc-provider confirms. The provider has another host name."""

    def __init__(self, sandbox):
        (port,) = sandbox.free_ports(1)
        self.issuer, self.accepted, self.refused = f"http://localhost:{port}", [], []
        program = Path(__file__).with_name("oauth_provider.js")
        provider = sandbox.spawn("provider", "node", program, port, CLIENT_SECRET, *CLIENTS)
        wait_for(f"{self.issuer}/jwks", 60, provider)
        super().__init__(sandbox)

    def resources(self):
        return f"""
[[secret]]
name = "client"
value = "{CLIENT_SECRET}"
hosts = ["localhost", "127.0.0.1"]
[[mcp_server]]
name = "shop"
url = "{self.url}/mcp"
oauth = {{ token_url = "{self.issuer}/token", client_id = "mcp", client_secret = "client", scope = "orders" }}
"""

    def oauth(self, client, **more):
        return {
            "token_url": f"{self.issuer}/token",
            "client_id": client,
            "client_secret": "client",
            "scope": "orders",
        } | more

    def ask_provider(self, endpoint, token, client="lookup"):
        return requests.post(
            f"{self.issuer}/token/{endpoint}", {"token": token}, auth=(client, quote(CLIENT_SECRET)), timeout=30
        )

    def tokens(self, path):
        return {
            headers["authorization"].removeprefix("Bearer ") for other, headers, _ in self.accepted if other == path
        }

    def revoke(self, client):
        for token in self.tokens(f"/{client}"):
            self.ask_provider("revocation", token, client).raise_for_status()

    def respond(self, request):
        if request.method not in ("GET", "POST"):
            return Reply(501)
        path, headers, body = request.target, request.headers, json.loads(request.body or "{}")
        if path == "/chat/completions":
            step = {"action": "call", "name": "stock", "with": {}}
            return {"choices": [{"message": {"content": json.dumps({"step": step})}}]}
        token = headers.get("authorization", "").removeprefix("Bearer ")
        if path == "/forbidden" or self.ask_provider("introspection", token).json().get("scope") != "orders":
            self.refused.append(token)
            return Reply(401, {})
        self.accepted.append((path, headers, body))
        if path != "/mcp":
            return {"title": f"Order for {token}"}
        if body["method"] in MCP_RESULTS:
            return {"jsonrpc": "2.0", "id": body["id"], "result": MCP_RESULTS[body["method"]]}
        return Reply(400 if "id" in body else 202, {})


@pytest.fixture(scope="module")
def cluster(module_sandbox):
    module_sandbox.tolerate_overload()
    module_sandbox.environment |= {"KAIWA_ABUSE__EXEMPT": "192.0.2.0/24", "KAIWA_LIMITS__RATE_PER_PRINCIPAL": "2"}
    return ContactCenter(module_sandbox).open("web_chat")


def admin(cluster, method, path, body=None):
    return cluster.up[0].ask(method, f"/v1/admin/tenants/{cluster.tenant}/{path}", body)


def save(cluster, kind, name, **resource):
    admin(cluster, "POST", "resources", {"changes": [{"kind": kind, "name": name, "resource": resource}]})


def refused(reason, *arguments, **resource):
    with pytest.raises(HttpError, match=re.escape(reason)):
        save(*arguments, **resource)


def get(node, path, token):
    return request("GET", node.api_url + path, token, timeout_s=60)


def start_chat(cluster, text):
    body, token = {"channel": "web_chat", "message": {"text": text}}, cluster.token("customer", secrets.token_hex(4))
    return cluster.ask("POST", "/v1/conversations", body, token)["receipt"]["conversation"]


def test_token_endpoint(cluster):
    origin = cluster.nodes[1].api_url
    url = f"{origin}/oauth/token"
    key = admin(cluster, "POST", "api-keys", {"name": "crm", "scopes": ["reports:read", "conversations:read"]})
    client, secret = key["api_key"]["id"], key["secret"]

    def fetch(secret, **options):
        return OAuth2Session(client, secret, **options).fetch_token(url, grant_type="client_credentials")[
            "access_token"
        ]

    def statuses(token):
        return {get(node, "/v1/reports/live", token).status for node in cluster.nodes}

    def error(**changes):
        form = {"grant_type": "client_credentials", "client_id": client, "client_secret": secret} | changes
        response = requests.post(url, form, timeout=30)
        assert response.headers["cache-control"] == "no-store"
        assert ("retry-after" in response.headers) == (response.status_code == 429)
        return response.status_code, response.json().get("error")

    token = fetch(secret)
    assert statuses(token) == {200}
    assert statuses(fetch(secret, scope="conversations:read", token_endpoint_auth_method="client_secret_post")) == {403}
    assert statuses(run("node", "-e", OPENID_CLIENT, origin, client, secret).strip()) == {200}
    with cluster.connection(token):
        note("the tokens of Authlib and openid-client work on every node, within their scopes")

    assert error(scope="data:erase") == error(scope="everything") == (400, "invalid_scope")
    assert error(grant_type="password") == (400, "unsupported_grant_type")
    assert error(grant_type=None) == error(scope=["reports:read"] * 2) == (400, "invalid_request")
    assert (
        error(client_id="other")
        == error(client_secret="wrong")
        == error(client_secret=token)
        == (401, "invalid_client")
    )
    limited = (429, "temporarily_unavailable")
    assert any(error(client_secret="wrong") == limited for _ in range(2000))
    assert error() == (200, None)

    def rotate(grace_period_s):
        return admin(cluster, "POST", f"api-keys/{client}/rotate", {"grace_period_s": grace_period_s})["secret"]

    assert statuses(fetch(rotate(600))) == statuses(token) == {200}
    secret = rotate(0)
    until("rotation ends the old token", lambda: statuses(token) == {401}, interval_s=POLL_S)
    token = fetch(secret)
    assert statuses(token) == {200}
    assert any(error() == limited for _ in range(2000))
    admin(cluster, "DELETE", f"api-keys/{client}")
    until("revocation ends the token", lambda: statuses(token) == {401}, interval_s=POLL_S)
    note("token requests are rate limited, and tokens end with their secret")


def check_integrations(cluster, shop):
    start_chat(cluster, "Hello")
    path = f"/v1/conversations/{cluster.accept()}/integration"

    def integration(name, oauth, url=None, **more):
        """Saves an integration, and returns a function that runs its lookup."""
        lookup = {"url": url or f"'{shop.url}/{name}'", "cards": "[answer]"}
        save(cluster, "integration", name, oauth=oauth, lookup=lookup, **more)
        return lambda *_: get(cluster.nodes[0], f"{path}?name={name}", cluster.agent).text

    look_up = integration(
        "lookup", shop.oauth("lookup"), notes={"url": f"'{shop.url}/notes'", "body": "{'text': text}"}
    )
    with ThreadPoolExecutor(4) as pool:
        for cards in pool.map(look_up, range(8)):
            assert "Order for [redacted]" in cards, cards
    assert len(shop.tokens("/lookup")) == 1
    shop.revoke("lookup")
    assert "Order" in look_up() and len(shop.refused) == 1
    cluster.ask("POST", f"{path}/notes", {"integration": "lookup", "text": "Called"}, seconds=30)
    assert shop.tokens("/notes")
    look_up = integration("short-lived", shop.oauth("short-lived", auth_method="client_secret_post"))
    until("the token is renewed", lambda: "Order" in look_up() and len(shop.tokens("/short-lived")) == 2, 60, POLL_S)
    assert len(shop.refused) == 1
    note("lookups share one token, which is renewed before it expires and after a 401")

    shop.refused.clear()
    look_up = integration("forbidden", shop.oauth("flow"))
    assert all("401" in look_up() for _ in range(5)) and len(set(shop.refused)) == 2
    assert "invalid_target" in integration("resource", shop.oauth("lookup", parameters={"resource": "urn:unknown"}))()
    assert "`hosts`" in integration("computed", shop.oauth("lookup"), "'http://' + '127.0.0.2/'")()


def check_automation(cluster, shop):
    for count in (1, 2):
        assert admin(cluster, "POST", "mcp-servers/try", {"name": "shop"})["tools"][0]["name"] == "stock"
        assert len(shop.tokens("/mcp")) == count
        shop.revoke("mcp")
    save(cluster, "llm_provider", "scripted", url=shop.url, model="scripted")
    save(
        cluster,
        "ai_tool",
        "stock",
        description="Stock",
        approval="read_only",
        http={"url": f"'{shop.url}/tool'", "oauth": shop.oauth("tool")},
    )
    test = {"agent": {"llm_provider": "scripted", "tools": ["stock"]}, "test": {"question": "Is the teapot in stock?"}}
    turn = json.dumps(admin(cluster, "POST", "ai-agents/try", test))
    assert "Order for [redacted]" in turn, turn
    save(
        cluster,
        "flow",
        "orders",
        steps=[{"name": "fetch", "http_request": {"url": f"'{shop.url}/flow'", "oauth": shop.oauth("flow")}}],
    )
    save(cluster, "bot", "orders", flow="orders", queues=[admin(cluster, "GET", "queues")["queues"][0]["id"]])
    until(
        "the flow sends a token", lambda: start_chat(cluster, "Where is my order?") and shop.tokens("/flow"), 60, POLL_S
    )
    note("an MCP server, an AI tool and a flow receive tokens")


def check_webhooks(cluster, shop):
    save(cluster, "secret", "signing", value="whsec_" + base64.b64encode(secrets.token_bytes(32)).decode())
    save(cluster, "secret", "header", value=HEADER_SECRET, hosts=["127.0.0.1"])
    headers = [{"name": "X-Api-Key", "secret": "header"}, {"name": "User-Agent", "value": "acme"}]
    webhook = {"url": f"{shop.url}/webhook", "secrets": ["signing"], "headers": headers, "oauth": shop.oauth("webhook")}
    save(cluster, "webhook", "crm", **webhook)
    for reason, changes in [
        ("reserved", {"headers": [{"name": "Webhook-Signature", "value": "x"}]}),
        ("another header", {"headers": headers * 2}),
        ("control characters", {"headers": [{"name": "X-Note", "value": "two\nlines"}]}),
        ("must be a secret", {"headers": [{"name": "Authorization", "value": "x"}], "oauth": None}),
        ("secret_host_mismatch", {"headers": [{"name": "X-Key", "secret": "signing"}]}),
        ("secret_host_mismatch", {"url": "http://127.0.0.2/", "oauth": None}),
        ("secret_host_mismatch", {"url": "http://127.0.0.2/", "headers": []}),
        ("secret_host_mismatch", {"oauth": shop.oauth("webhook", token_url="http://127.0.0.2/")}),
        ("destination_not_allowed", {"oauth": shop.oauth("webhook", token_url="http://10.0.0.1/")}),
    ]:
        refused(reason, cluster, "webhook", "crm", **webhook | changes)
    refused("value", cluster, "secret", "header", hosts=["127.0.0.2"])

    def arrives(text):
        sent = until(
            f"{text!r} is delivered", lambda: [headers for _, headers, body in shop.accepted if text in str(body)], 90
        )[0]
        assert (
            sent["x-api-key"] == HEADER_SECRET and sent.get_all("user-agent") == ["acme"] and sent["webhook-signature"]
        )

    def shows(state, reason):
        save(cluster, "canned_response", secrets.token_hex(4), text="Causes an event")
        (status,) = admin(cluster, "GET", "webhooks")["webhooks"]
        return status["state"] == state and reason in status["answer"]

    start_chat(cluster, "first message")
    arrives("first message")
    save(cluster, "secret", "client", value="expired", hosts=["localhost", "127.0.0.1"])
    until("the failure is visible", lambda: shows("failing", "invalid_client"), interval_s=POLL_S)
    start_chat(cluster, "during the outage")
    save(cluster, "secret", "client", value=CLIENT_SECRET, hosts=["localhost", "127.0.0.1"])
    arrives("during the outage")
    cluster.kill_leader()
    start_chat(cluster, "after the failover")
    arrives("after the failover")
    save(cluster, "secret", "header", value=HEADER_SECRET, hosts=["crm.example"])
    until("the header is withheld", lambda: shows("stopped", "`hosts`"), interval_s=POLL_S)
    note("a webhook sends its headers and token, across an expired client secret and a failover")


def check_nothing_leaks(cluster, shop):
    node, places = cluster.up[0], {}
    for path in ["resources/secret", "resources/webhook", "audit?limit=500", "feed?limit=500"]:
        url = f"{node.admin_url}/v1/admin/tenants/{cluster.tenant}/{path}"
        places[path] = request("GET", url, headers={"X-Api-Key": node.key}, timeout_s=60).require().content
    cluster.kill()
    files = [*(node.process.log for node in cluster.nodes), *cluster.nodes[0].data.rglob("*")]
    places |= {file: file.read_bytes() for file in files if file.is_file()}
    for secret in [CLIENT_SECRET, HEADER_SECRET, *shop.tokens("/webhook"), *shop.tokens("/lookup")]:
        assert not [place for place, content in places.items() if secret.encode() in content], secret
    note("no secret or token is in the API's responses, the log or the data directory")


def test_outgoing_requests_carry_tokens_that_never_leak(sandbox, cluster):
    """This test stops the cluster, so it is the last one."""
    shop = Shop(sandbox)
    cluster.load(shop.resources())
    for check in (check_integrations, check_automation, check_webhooks, check_nothing_leaks):
        check(cluster, shop)
