"""A shop's MCP server, built with the official SDK, and the chats of its customers."""

import asyncio
import json
import threading
from typing import Literal

import uvicorn
from mcp.server.mcpserver import Context, MCPServer
from mcp.types import ToolAnnotations
from starlette.responses import JSONResponse, Response

from harness import until

TOKEN = "the-shop's-bearer-token"


async def scripted_model(request):
    """Calls TOOL for a message `TOOL ORDER`, and then repeats the result."""
    context = json.loads((await request.json())["messages"][1]["content"])
    tool, _, order = context["conversation"][-1]["text"].partition(" ")
    step = {"action": "call", "name": tool, "with": {"order": order}}
    for source in context.get("sources", []):
        step = {"action": "answer", "sources": [source["id"]], "text": source["content"].strip("{}")}
    return JSONResponse({"choices": [{"message": {"content": json.dumps({"step": step})}}]})


class Shop:
    """A running MCP server at `url`, which also serves the scripted model.

    A cancellation takes effect at once, but responds only while `responds` is set.
    """

    def __init__(self, sandbox):
        (port,) = sandbox.free_ports(1)
        self.url = f"http://127.0.0.1:{port}"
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
        self.server = uvicorn.Server(uvicorn.Config(self.gateway, port=port, interface="asgi3", log_level="error"))
        threading.Thread(target=self.server.run, daemon=True).start()
        sandbox.callback(self.stop)
        until("the MCP server starts", lambda: self.server.started)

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

    def stop(self):
        self.responds.set()
        self.server.should_exit = True


class Chat:
    """A customer's conversation, as a supervisor sees it."""

    def __init__(self, cluster, name, text):
        self.cluster, self.token, self.sue = (
            cluster,
            cluster.token("customer", name),
            cluster.token("supervisor", "sue"),
        )
        started = cluster.ask(
            "POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": text}}, self.token
        )
        self.path = f"/v1/conversations/{started['receipt']['conversation']}"

    def get(self, path):
        return self.cluster.ask("GET", self.path + path, None, self.sue)

    def write(self, text):
        self.cluster.ask("POST", f"{self.path}/messages", {"body": {"text": text}}, self.token)

    def shows_once(self, text):
        def matches():
            return [
                entry
                for entry in self.get("/entries")["entries"]
                if text in entry["content"].get("body", {}).get("text", "")
            ]

        assert len(until(f"{text!r} is in the transcript", matches, 90)) == 1
