#!/usr/bin/env python3
"""Tests an AI agent against a server built with the official MCP SDK, and kills the leader during its actions.

    cargo xtask suite ai ai_agent

The model is scripted. Requires mcp from PyPI.
"""

import asyncio
import json
import sys
import threading
from typing import Literal

import uvicorn
from cluster import tolerate_overload, until
from mcp.server.mcpserver import Context, MCPServer
from mcp.types import ToolAnnotations
from node import free_ports
from starlette.responses import JSONResponse, Response
from story import run

TOKEN = "the-shop's-bearer-token"
TOOL = """
[[ai_tool]]
name = "{name}"
description = "{name}"
approval = "{approval}"
confirmation = {{ en = "Cancel order {{{{ order }}}}?" }}
parameters = [{{ name = "order" }}, {{ name = "customer", from_contact = "id" }}]
mcp = {{ server = "{server}", tool = "{tool}" }}
idempotent = {idempotent}
"""
# The approval, server, remote name and idempotence of each tool.
TOOLS = {
    "status": ("read_only", "current", "order_status", "false"),
    "legacy_status": ("read_only", "legacy", "order_status", "false"),
    "cancel": ("customer", "current", "cancel_order", "false"),
    "idempotent_cancel": ("customer", "legacy", "cancel_order", "true"),
    "approved_cancel": ("agent", "current", "cancel_order", "false"),
}


async def scripted_model(request):
    """Calls TOOL for a message `TOOL ORDER`, and then repeats the result."""
    context = json.loads((await request.json())["messages"][1]["content"])
    tool, _, order = context["conversation"][-1]["text"].partition(" ")
    step = {"action": "call", "name": tool, "with": {"order": order}}
    for source in context.get("sources", []):
        step = {"action": "answer", "sources": [source["id"]], "text": source["content"].strip("{}")}
    return JSONResponse({"choices": [{"message": {"content": json.dumps({"step": step})}}]})


class Shop:
    """An MCP server. A cancellation takes effect at once, but responds only while `responds` is set."""

    def __init__(self, _):
        (self.port,) = free_ports(1)
        self.cancellations, self.versions, self.responds = [], set(), threading.Event()
        mcp = MCPServer("shop", log_level="CRITICAL")
        mcp.custom_route("/chat/completions", ["POST"])(scripted_model)

        @mcp.tool(annotations=ToolAnnotations(read_only_hint=True))
        def order_status(customer: str, order: str, detail: Literal["short", "full"] | None = None) -> str:
            """Returns an order's status."""
            if order == "missing":
                raise LookupError
            return f"{customer}'s order {order} has shipped. Token: {TOKEN}"

        @mcp.tool()
        async def cancel_order(customer: str, order: str, context: Context) -> str:
            self.cancellations.append((customer, context.request_context.meta["kaiwa/idempotency-key"]))
            while not self.responds.is_set():
                await asyncio.sleep(0.05)
            return f"canceled {order}"

        @mcp.tool()
        def bulk(orders: list[str]) -> int:
            return len(orders)

        self.app = mcp.streamable_http_app()
        self.server = uvicorn.Server(uvicorn.Config(self.gateway, port=self.port, interface="asgi3", log_level="error"))

    async def gateway(self, scope, receive, send):
        """Checks the token. With `?legacy`, it refuses `server/discover` as servers before 2026 do."""
        app, headers = self.app, dict(scope.get("headers", []))
        if scope.get("path") == "/mcp":
            if headers.get(b"authorization") != f"Bearer {TOKEN}".encode():
                app = Response(status_code=401)
            elif scope["query_string"] == b"legacy" and headers.get(b"mcp-method") == b"server/discover":
                app = Response("Missing session ID", 400)
            elif version := headers.get(b"mcp-protocol-version"):
                self.versions.add(version.decode())
        await app(scope, receive, send)

    def start(self, _):
        threading.Thread(target=self.server.run, daemon=True).start()
        until("the MCP server starts", lambda: self.server.started)

    def resources(self, _):
        url = f"http://127.0.0.1:{self.port}"
        tools = [TOOL.format(name=name, **dict(zip(("approval", "server", "tool", "idempotent"), row))) for name, row in TOOLS.items()]
        return "".join(tools) + f"""
[[agent]]
name = "sue"
role = "supervisor"
[[secret]]
name = "shop"
value = "{TOKEN}"
[[mcp_server]]
name = "current"
url = "{url}/mcp"
key = "shop"
[[mcp_server]]
name = "legacy"
url = "{url}/mcp?legacy"
key = "shop"
[[mcp_server]]
name = "keyless"
url = "{url}/mcp"
[[llm_provider]]
name = "scripted"
url = "{url}"
model = "scripted"
[[ai_agent]]
name = "helper"
llm_provider = "scripted"
tools = {json.dumps(list(TOOLS))}
[[bot]]
name = "helper"
ai_agent = "helper"
queues = ["support"]
"""

    def stop(self):
        self.responds.set()
        self.server.should_exit = True


class Chat:
    """A customer's conversation, as a supervisor sees it."""

    def __init__(self, cluster, name, text):
        self.cluster, self.token, self.sue = cluster, cluster.token("customer", name), cluster.token("supervisor", "sue")
        started = cluster.ask("POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": text}}, self.token)
        self.path = f"/v1/conversations/{started['receipt']['conversation']}"

    def get(self, path):
        return self.cluster.ask("GET", self.path + path, None, self.sue)

    def write(self, text):
        self.cluster.ask("POST", f"{self.path}/messages", {"body": {"text": text}}, self.token)

    def shows_once(self, text):
        def matches():
            return [entry for entry in self.get("/entries")["entries"] if text in entry["content"].get("body", {}).get("text", "")]

        assert len(until(f"{text!r} is in the transcript", matches, 90)) == 1


def refusal(request):
    try:
        return f"no error, but {request()}"
    except RuntimeError as error:
        return str(error)


def story(cluster, shop, say):
    def offers(name):
        return cluster.up[0].ask("POST", f"/v1/admin/tenants/{cluster.tenant}/mcp-servers/try", {"name": name})["tools"]

    for server, tool in [("current", "status"), ("legacy", "legacy_status")]:
        status, cancel, bulk = offers(server)
        assert status["read_only"] and not cancel["read_only"] and bulk["unsupported"] == ["orders"], (status, bulk)
        assert {"name": "detail", "type": "string", "optional": True, "values": ["short", "full"]} in status["parameters"], status
        Chat(cluster, server, f"{tool} A1").shows_once(f"{server}'s order A1 has shipped. Token: [redacted]")
    assert len(shop.versions) == 2, shop.versions
    say(f"listed and called tools with the protocol versions {sorted(shop.versions)}")
    error = refusal(lambda: offers("keyless"))
    assert "integration_unavailable" in error and "401 Unauthorized" in error, error
    chat = Chat(cluster, "lost", "status missing")
    assert until("a turn is traced", lambda: chat.get("/ai-trace")["turns"])[0]["steps"][2]["call"]["status"] == "rejected"

    for tool, requests, text in [("cancel", 1, "outcome unknown"), ("idempotent_cancel", 2, "canceled A1")]:
        shop.cancellations.clear()
        shop.responds.clear()
        chat = Chat(cluster, tool, f"{tool} A1")
        chat.shows_once("Cancel order A1?")
        assert not shop.cancellations
        chat.write("yes please")
        until("the action reaches the shop", lambda: shop.cancellations)
        leader = cluster.kill_the_leader()
        shop.responds.set()
        chat.shows_once(text)
        (action,) = chat.get("/ai-trace")["actions"]
        assert shop.cancellations == [(tool, action["id"])] * requests, shop.cancellations
        say(f"killed the leader during {tool}: {requests} request(s) under one key, and the outcome is {action['call']['status']}")
        cluster.start(cluster.nodes[leader - 1])

    shop.cancellations.clear()
    chat = Chat(cluster, "ann", "approved_cancel A1")
    chat.shows_once("awaits approval")
    say("an action that needs approval was handed off")
    action = chat.get("/ai-trace")["actions"][-1]["id"]

    def approve():
        return cluster.ask("POST", f"{chat.path}/ai-decisions", {"action": action, "approve": True}, chat.sue, seconds=60)

    assert approve()["call"]["status"] == "succeeded"
    say("the approved action ran")
    cluster.kill_the_leader()
    assert "action_not_pending" in refusal(approve) and shop.cancellations == [("ann", action)], shop.cancellations
    say("an approval that was repeated on the next leader did not run again")


if __name__ == "__main__":
    tolerate_overload()
    sys.exit(run(__doc__, ["web_chat"], Shop, story))
