"""Tests an AI agent against a server built with the official MCP SDK, and kills the leader during its actions.

The model is scripted.
"""

import json

import pytest

from ai.shop import TOKEN, Chat, Shop
from harness import ContactCenter, HttpError, note, until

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


def resources(url):
    tools = "".join(
        TOOL.format(name=name, approval=approval, server=server, tool=tool, idempotent=idempotent)
        for name, (approval, server, tool, idempotent) in TOOLS.items()
    )
    return f"""{tools}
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


@pytest.fixture(scope="module")
def shop(module_sandbox):
    return Shop(module_sandbox)


@pytest.fixture(scope="module")
def shared_cluster(module_sandbox, shop):
    module_sandbox.tolerate_overload()
    cluster = ContactCenter(module_sandbox).open("web_chat")
    cluster.load(resources(shop.url))
    return cluster


@pytest.fixture
def cluster(shared_cluster, shop):
    """Three running nodes. The shop responds, and has no cancellations."""
    shop.cancellations.clear()
    shop.responds.set()
    return shared_cluster.start()


def offers(cluster, server):
    return cluster.up[0].ask("POST", f"/v1/admin/tenants/{cluster.tenant}/mcp-servers/try", {"name": server})["tools"]


def test_tools_are_listed_and_called_with_both_protocol_versions(cluster, shop):
    for server, tool in [("current", "status"), ("legacy", "legacy_status")]:
        status, cancel, bulk = offers(cluster, server)
        assert status["read_only"] and not cancel["read_only"] and bulk["unsupported"] == ["orders"], (status, bulk)
        detail = {"name": "detail", "type": "string", "optional": True, "values": ["short", "full"]}
        assert detail in status["parameters"]
        Chat(cluster, server, f"{tool} A1").shows_once(f"{server}'s order A1 has shipped. Token: [redacted]")
    assert len(shop.versions) == 2
    note(f"listed and called tools with the protocol versions {sorted(shop.versions)}")


def test_missing_key_is_reported(cluster):
    with pytest.raises(HttpError) as refusal:
        offers(cluster, "keyless")
    assert "integration_unavailable" in str(refusal.value) and "401 Unauthorized" in str(refusal.value)


def test_error_of_a_tool_rejects_the_call(cluster):
    chat = Chat(cluster, "lost", "status missing")
    turn = until("a turn is traced", lambda: chat.get("/ai-trace")["turns"])[0]
    assert turn["steps"][2]["call"]["status"] == "rejected"


@pytest.mark.parametrize(
    ("tool", "requests", "text"),
    [("cancel", 1, "outcome unknown"), ("idempotent_cancel", 2, "canceled A1")],
    ids=["cancel", "idempotent_cancel"],
)
def test_failover_repeats_only_an_idempotent_action(cluster, shop, tool, requests, text):
    shop.responds.clear()
    chat = Chat(cluster, tool, f"{tool} A1")
    chat.shows_once("Cancel order A1?")
    assert not shop.cancellations
    chat.write("yes please")
    until("the action reaches the shop", lambda: shop.cancellations)
    cluster.kill_leader()
    shop.responds.set()
    chat.shows_once(text)
    (action,) = chat.get("/ai-trace")["actions"]
    assert shop.cancellations == [(tool, action["id"])] * requests
    note(f"{requests} request(s) under one key, and the outcome is {action['call']['status']}")


def test_approved_action_runs_once_if_the_approval_is_repeated_on_the_next_leader(cluster, shop):
    chat = Chat(cluster, "ann", "approved_cancel A1")
    chat.shows_once("awaits approval")
    action = chat.get("/ai-trace")["actions"][-1]["id"]

    def approve():
        decision = {"action": action, "approve": True}
        return cluster.ask("POST", f"{chat.path}/ai-decisions", decision, chat.sue, seconds=60)

    assert approve()["call"]["status"] == "succeeded"
    cluster.kill_leader()
    with pytest.raises(HttpError, match="action_not_pending"):
        approve()
    assert shop.cancellations == [("ann", action)]
