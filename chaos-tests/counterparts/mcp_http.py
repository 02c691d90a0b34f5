#!/usr/bin/env python3
"""Tests the MCP endpoint with the official Python and TypeScript SDKs, through a round-robin load balancer.

    cargo xtask suite api mcp_http
"""

import asyncio
import json
import subprocess
import sys
import time
from contextlib import asynccontextmanager

import httpx2
from cluster import tolerate_overload, until
from mcp import Client
from mcp.client.oauth import ClientCredentialsAuth
from mcp.client.streamable_http import streamable_http_client
from story import run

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


class Settings:
    """The cluster's settings. This test has no external services."""

    def __init__(self, _):
        pass

    def node_environment(self, cluster):
        return {
            "KAIWA_AUTH__PUBLIC_URL": cluster.address,
            "KAIWA_LIMITS__RATE_PER_PRINCIPAL": "1",
            "KAIWA_LIMITS__BURST_PER_PRINCIPAL": str(BURST),
        }

    def resources(self, _):
        return '[[agent]]\nname = "ben"\n[[agent]]\nname = "sue"\nrole = "supervisor"\n'

    def start(self, _):
        pass

    def stop(self):
        pass


def bearer(token):
    return {"Authorization": f"Bearer {token}"}


def admin(cluster, method, path, body=None):
    return cluster.up[0].ask(method, f"/v1/admin/tenants/{cluster.tenant}/{path}", body)


@asynccontextmanager
async def connect(url, mode="auto", **credentials):
    # Without keep-alive, each request reaches the next node.
    async with httpx2.AsyncClient(limits=httpx2.Limits(max_keepalive_connections=0), timeout=60, **credentials) as http:
        async with Client(streamable_http_client(url, http_client=http), mode=mode) as client:
            yield client


async def call(client, tool, expected, is_error=False, **arguments):
    result = await client.call_tool(tool, arguments)
    assert result.is_error == is_error and expected in result.content[0].text, (tool, result)


async def staff(cluster, chat):
    url, now_ms = f"{cluster.address}/mcp", int(time.time() * 1000)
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
    assert texts[1:] == ["Draft: auto", "Draft: legacy", "Sent"], texts


async def across_failover(cluster, chat, client_id, secret):
    url = f"{cluster.address}/mcp"
    auth = ClientCredentialsAuth(url, issuer=cluster.address, client_id=client_id, client_secret=secret, scopes=["conversations:read"])
    async with connect(url, "legacy", auth=auth) as client:
        await call(client, "live_report", "forbidden", is_error=True)
        cluster.kill_the_leader()
        cluster.say(chat, "After the failover")
        await call(client, "read_conversation", "After the failover", conversation=chat)


def refusals(cluster):
    key = admin(cluster, "POST", "api-keys", {"name": "limited", "scopes": ["reports:read"]})
    origin, valid = f"http://127.0.0.1:{cluster.nodes[0].api}", bearer(key["secret"])
    http = httpx2.Client(base_url=origin, headers={"Accept": "application/json, text/event-stream"}, timeout=60)

    def post(headers):
        return http.post("/mcp", headers=headers, json={"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": "live_report"}})

    for headers in ({}, bearer("wrong"), bearer(cluster.nodes[0].key)):
        response = post(headers)
        assert response.status_code == 401
        metadata = response.headers["www-authenticate"].split("resource_metadata=")[1].strip('"')
        assert http.get(metadata).json()["resource"] == f"{origin}/mcp"
    assert post(bearer(cluster.token("customer", "ann"))).status_code == 403
    assert post(valid | {"Origin": "http://other.example", "Host": "other.example"}).status_code == 403
    assert http.get("/mcp", headers=bearer(cluster.agent)).status_code == 405
    for _ in range(BURST):
        response = post(valid | {"Origin": cluster.address, "Host": "chat.example"})
        assert not response.json()["result"]["isError"] and "mcp-session-id" not in response.headers
    assert any(post(valid).status_code == 429 for _ in range(1000))
    admin(cluster, "DELETE", f"api-keys/{key['api_key']['id']}")
    assert post(valid).status_code == 401
    assert 'kaiwa_mcp_tool_calls_total{tool="live_report",outcome="succeeded"}' in http.get(f"{cluster.nodes[0].admin}/metrics").text


def story(cluster, _, say):
    start = {"channel": "web_chat", "message": {"text": "Where is my teapot?"}}
    cluster.ask("POST", "/v1/conversations", start, cluster.token("customer", "ann"))
    chat = cluster.accept()
    until("the chat is indexed", lambda: chat in json.dumps(cluster.ask("GET", "/v1/search?text=teapot")))
    asyncio.run(staff(cluster, chat))
    say("the Python SDK has each caller's permissions, with and without the initialize handshake")

    key = admin(cluster, "POST", "api-keys", {"name": "assistant", "scopes": ["conversations:read", "reports:read"]})
    credentials = key["api_key"]["id"], key["secret"]
    transcript = subprocess.check_output(["node", "-e", TYPESCRIPT_CLIENT, cluster.address, *credentials, chat], text=True)
    assert "teapot" in transcript, transcript
    node = cluster.nodes[0]
    records = httpx2.get(f"{node.admin}/v1/admin/tenants/{cluster.tenant}/audit", headers=bearer(node.key), timeout=60).text.splitlines()
    assert any("api_key:assistant" in record and chat in record for record in records)
    say("the TypeScript SDK discovers the token endpoint, and the audit log names its key")

    refusals(cluster)
    say("invalid credentials, customers, other origins and excess requests are refused")
    asyncio.run(across_failover(cluster, chat, *credentials))
    say("a client with a narrowed access token continues after the leader is killed")


if __name__ == "__main__":
    tolerate_overload()
    sys.exit(run(__doc__, ["web_chat"], Settings, story))
