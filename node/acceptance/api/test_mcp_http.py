"""Tests the MCP endpoint with the official Python and TypeScript SDKs, through a round-robin load balancer."""

import asyncio
import json
import time
from contextlib import asynccontextmanager

import httpx2
import pytest
from mcp import Client
from mcp.client.oauth import ClientCredentialsAuth
from mcp.client.streamable_http import streamable_http_client

from harness import ContactCenter, request, run, until

BURST = 40
TYPESCRIPT_CLIENT = """
const { Client, ClientCredentialsProvider, StreamableHTTPClientTransport } = require("@modelcontextprotocol/client");
const [origin, clientId, clientSecret, conversation] = process.argv.slice(1);
const authProvider = new ClientCredentialsProvider({ clientId, clientSecret, expectedIssuer: origin });
const client = new Client({ name: "test", version: "1" });
client.connect(new StreamableHTTPClientTransport(new URL("/mcp?allow_send=true", origin), { authProvider }))
  .then(() => client.callTool({ name: "read_conversation", arguments: { conversation } }))
  .then((result) => console.log(result.content[0].text))
  .finally(() => client.close());
"""


@pytest.fixture(scope="module")
def cluster(module_sandbox):
    module_sandbox.tolerate_overload()
    cluster = ContactCenter(module_sandbox)
    for node in cluster.nodes:
        node.environment |= {
            "KAIWA_AUTH__PUBLIC_URL": cluster.url,
            "KAIWA_LIMITS__RATE_PER_PRINCIPAL": "1",
            "KAIWA_LIMITS__BURST_PER_PRINCIPAL": str(BURST),
        }
    cluster.open("web_chat").load('[[agent]]\nname = "ben"\n[[agent]]\nname = "sue"\nrole = "supervisor"\n')
    return cluster


@pytest.fixture(scope="module")
def chat(cluster):
    """The ID of a conversation that the agent has accepted."""
    start = {"channel": "web_chat", "message": {"text": "Where is my teapot?"}}
    cluster.ask("POST", "/v1/conversations", start, cluster.token("customer", "ann"))
    chat = cluster.accept()
    # Faster polling would use up the agent's burst.
    until("the chat is indexed", lambda: chat in json.dumps(cluster.ask("GET", "/v1/search?text=teapot")), 30, 0.2)
    return chat


@pytest.fixture(scope="module")
def credentials(cluster):
    """The client ID and the secret of the API key `assistant`."""
    key = admin(cluster, "POST", "api-keys", {"name": "assistant", "scopes": ["conversations:read", "reports:read"]})
    return key["api_key"]["id"], key["secret"]


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def admin(cluster, method, path, body=None):
    return cluster.up[0].ask(method, f"/v1/admin/tenants/{cluster.tenant}/{path}", body)


@asynccontextmanager
async def connect(url, mode="auto", **credentials):
    # Without keep-alive, each request reaches the next node.
    async with (
        httpx2.AsyncClient(limits=httpx2.Limits(max_keepalive_connections=0), timeout=60, **credentials) as http,
        Client(streamable_http_client(url, http_client=http), mode=mode) as client,
    ):
        yield client


async def call(client, tool, expected, is_error=False, **arguments):
    result = await client.call_tool(tool, arguments)
    assert result.is_error == is_error and expected in result.content[0].text, (tool, result)


async def call_tools_as_staff(cluster, chat):
    url, now_ms = f"{cluster.url}/mcp", int(time.time() * 1000)
    for mode in ("auto", "legacy"):
        async with connect(url, mode, headers=bearer(cluster.agent)) as client:
            assert len((await client.list_tools()).tools) == 7
            await call(client, "my_conversations", chat)
            await call(client, "read_conversation", "teapot", conversation=chat)
            await call(client, "find_articles", "[]", text="teapot")
            await call(client, "draft_reply", "seq", conversation=chat, text=mode)
            await call(client, "send_reply", "disabled", is_error=True, conversation=chat, text="Unsent")
            await call(client, "live_report", "forbidden", is_error=True)
    async with connect(f"{url}?allow_send=true", headers=bearer(cluster.token("agent", "ben"))) as client:
        await call(client, "read_conversation", "unknown_conversation", is_error=True, conversation=chat)
        await call(client, "send_reply", "unknown_conversation", is_error=True, conversation=chat, text="Unsent")
    async with connect(f"{url}?allow_send=true", headers=bearer(cluster.token("supervisor", "sue"))) as client:
        await call(client, "find_conversations", chat, text="teapot")
        await call(client, "report", "service_level", from_ms=now_ms - 3_600_000, until_ms=now_ms)
        await call(client, "send_reply", "seq", conversation=chat, text="Sent")
    texts = [entry["content"]["body"]["text"] for entry in cluster.entries(chat) if "body" in entry["content"]]
    assert texts[1:] == ["Draft: auto", "Draft: legacy", "Sent"]


def test_python_sdk_has_the_permissions_of_each_caller(cluster, chat):
    """The SDK connects with and without the `initialize` handshake."""
    asyncio.run(call_tools_as_staff(cluster, chat))


def test_typescript_sdk_discovers_the_token_endpoint_and_is_audited(cluster, chat, credentials):
    assert "teapot" in run("node", "-e", TYPESCRIPT_CLIENT, cluster.url, *credentials, chat)
    records = cluster.nodes[0].call_admin("GET", f"/v1/admin/tenants/{cluster.tenant}/audit").text.splitlines()
    assert any("api_key:assistant" in record and chat in record for record in records)


def test_invalid_credentials_customers_other_origins_and_excess_requests_are_refused(cluster):
    key = admin(cluster, "POST", "api-keys", {"name": "limited", "scopes": ["reports:read"]})
    origin, valid = cluster.nodes[0].api_url, bearer(key["secret"])
    http = httpx2.Client(base_url=origin, headers={"Accept": "application/json, text/event-stream"}, timeout=60)

    def post(headers):
        return http.post(
            "/mcp",
            headers=headers,
            json={"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "live_report"}},
        )

    for headers in ({}, bearer("wrong"), bearer(cluster.nodes[0].key)):
        response = post(headers)
        assert response.status_code == 401
        metadata = response.headers["www-authenticate"].split("resource_metadata=")[1].strip('"')
        assert http.get(metadata).json()["resource"] == f"{origin}/mcp"
    assert post(bearer(cluster.token("customer", "ann"))).status_code == 403
    assert post(valid | {"Origin": "http://other.example", "Host": "other.example"}).status_code == 403
    assert http.get("/mcp", headers=bearer(cluster.agent)).status_code == 405
    for _ in range(BURST):
        response = post(valid | {"Origin": cluster.url, "Host": "chat.example"})
        assert not response.json()["result"]["isError"] and "mcp-session-id" not in response.headers
    assert any(post(valid).status_code == 429 for _ in range(1000))
    admin(cluster, "DELETE", f"api-keys/{key['api_key']['id']}")
    assert post(valid).status_code == 401
    metrics = request("GET", f"{cluster.nodes[0].admin_url}/metrics").text
    assert 'kaiwa_mcp_tool_calls_total{tool="live_report",outcome="succeeded"}' in metrics


async def read_across_a_failover(cluster, chat, client_id, secret):
    url = f"{cluster.url}/mcp"
    auth = ClientCredentialsAuth(
        url, issuer=cluster.url, client_id=client_id, client_secret=secret, scopes=["conversations:read"]
    )
    async with connect(url, "legacy", auth=auth) as client:
        await call(client, "live_report", "forbidden", is_error=True)
        cluster.kill_leader()
        cluster.say(chat, "After the failover")
        await call(client, "read_conversation", "After the failover", conversation=chat)


def test_client_with_a_narrowed_token_continues_after_a_failover(cluster, chat, credentials):
    asyncio.run(read_across_a_failover(cluster, chat, *credentials))
