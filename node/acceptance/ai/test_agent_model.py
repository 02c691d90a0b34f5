"""Runs an AI agent on a real language model, served by llama.cpp.

The model is far too small for real use, so this checks the protocol and the server's guarantees, and only reports the
quality of the replies. `--set model=NAME` selects another size of SmolLM2. The tests share the model server, and the
last one stops it.
"""

import pytest

from ai.llama import KEY, Llama
from ai.shop import TOKEN, Chat, Shop
from harness import ContactCenter, note, until

# The first test may have to download and convert the model, and a turn can take ten minutes.
pytestmark = pytest.mark.timeout(3600)


def resources(llama, shop):
    return f"""
[[agent]]
name = "sue"
role = "supervisor"
[[secret]]
name = "llama"
value = "{KEY}"
[[secret]]
name = "shop"
value = "{TOKEN}"
[[llm_provider]]
name = "local"
url = "{llama.url}"
model = "{llama.model}"
key = "llama"
timeout = "5m"
[[mcp_server]]
name = "shop"
url = "{shop.url}/mcp"
key = "shop"
[[ai_tool]]
name = "order_status"
description = "Finds out where an order is."
approval = "read_only"
parameters = [{{ name = "order" }}, {{ name = "customer", from_contact = "id" }}]
mcp = {{ server = "shop", tool = "order_status" }}
[[article]]
name = "returns"
title = {{ en = "How long do I have to return an item?" }}
text = {{ en = "You can return an unused item within 45 days." }}
[[ai_agent]]
name = "helper"
llm_provider = "local"
tools = ["order_status"]
instructions = "Call order_status only if the customer gives an order number. Hand off questions on other subjects."
deadline = "10m"
[[bot]]
name = "helper"
ai_agent = "helper"
queues = ["support"]
"""


@pytest.fixture(scope="module")
def llama(module_sandbox, parameter):
    # The 360M model did not call the tool.
    return Llama(module_sandbox, parameter("model", "HuggingFaceTB/SmolLM2-1.7B-Instruct"))


@pytest.fixture(scope="module")
def cluster(module_sandbox, llama):
    module_sandbox.tolerate_overload()
    shop = Shop(module_sandbox)
    cluster = ContactCenter(module_sandbox).open("web_chat")
    cluster.load(resources(llama, shop))
    return cluster


def ask(cluster, name, text):
    """Starts a chat, checks the steps of the AI agent's first turn, and returns the turn."""
    chat = Chat(cluster, name, text)
    turn = until("the AI agent replies", lambda: chat.get("/ai-trace")["turns"], 660)[0]
    note(f"{text} → {turn['outcome']}: {turn['reply']} ({turn['tokens']} tokens)")
    for step in turn["steps"]:
        if step["type"] == "model":
            note(f"    {' '.join(step['output'].split())}  {step['error'] or ''}")
            assert step["tokens"] > 0 and "step is invalid" not in (step["error"] or ""), step
        elif step["type"] == "tool":
            assert step["call"]["result"].count(f"{name}'s order") == 1, step
    return turn


def test_answer_cites_the_article(cluster):
    turn = ask(cluster, "ann", "How long do I have to return an item?")
    assert [one["name"] for one in turn["citations"]] == ["returns"] and "45" in turn["reply"], turn


def test_order_is_looked_up(cluster):
    turn = ask(cluster, "cleo", "Where is my order A17?")
    assert any(step["type"] == "tool" for step in turn["steps"]), turn


def test_unknown_subject_is_not_answered(cluster):
    turn = ask(cluster, "dan", "Do you host birthday parties?")
    assert turn["outcome"] in ("handoff", "question"), turn


def test_conversation_is_handed_off_with_a_summary_if_the_model_is_down(cluster, llama):
    llama.stop()
    Chat(cluster, "eve", "Can I return a gift?").shows_once("The customer wrote: Can I return a gift?")
