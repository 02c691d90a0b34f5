#!/usr/bin/env python3
"""Runs an AI agent on a real language model, served by llama.cpp.

    cargo xtask suite ai ai_model

The model is far too small for real use, so this checks the protocol and the server's guarantees, and only prints the
quality of the replies. See model.py and ai_agent.py for the requirements.
"""

import os
import sys

from ai_agent import TOKEN, Chat, Shop
from cluster import tolerate_overload, until
from model import Llama
from story import run

# The 360M model did not call the tool.
MODEL = os.environ.get("MODEL", "HuggingFaceTB/SmolLM2-1.7B-Instruct")


class Services:
    def __init__(self, folder):
        self.llama, self.shop = Llama(folder, MODEL), Shop(folder)

    def start(self, cluster):
        self.llama.start(cluster)
        self.shop.start(cluster)

    def resources(self, _):
        return f"""
[[agent]]
name = "sue"
role = "supervisor"
[[secret]]
name = "llama"
value = "sesame"
[[secret]]
name = "shop"
value = "{TOKEN}"
[[llm_provider]]
name = "local"
url = "http://127.0.0.1:{self.llama.port}/v1"
model = "{MODEL}"
key = "llama"
timeout = "5m"
[[mcp_server]]
name = "shop"
url = "http://127.0.0.1:{self.shop.port}/mcp"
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

    def stop(self):
        self.llama.stop()
        self.shop.stop()


def story(cluster, services, say):
    def ask(name, text):
        chat = Chat(cluster, name, text)
        turn = until("the AI agent replies", lambda: chat.get("/ai-trace")["turns"], 660)[0]
        say(f"{text} → {turn['outcome']}: {turn['reply']} ({turn['tokens']} tokens)")
        for step in turn["steps"]:
            if step["type"] == "model":
                say(f"    {' '.join(step['output'].split())}  {step['error'] or ''}")
                assert step["tokens"] > 0 and "step is invalid" not in (step["error"] or ""), step
            elif step["type"] == "tool":
                assert step["call"]["result"].count(f"{name}'s order") == 1, step
        return turn

    answered = ask("ann", "How long do I have to return an item?")
    looked_up = ask("cleo", "Where is my order A17?")
    unknown = ask("dan", "Do you host birthday parties?")
    assert [one["name"] for one in answered["citations"]] == ["returns"] and "45" in answered["reply"], answered
    assert any(step["type"] == "tool" for step in looked_up["steps"]), looked_up
    assert unknown["outcome"] in ("handoff", "question"), unknown
    services.llama.stop()
    Chat(cluster, "eve", "Can I return a gift?").shows_once("The customer wrote: Can I return a gift?")
    say("with the model down, the conversation was handed off with a summary")


if __name__ == "__main__":
    tolerate_overload()
    sys.exit(run(__doc__, ["web_chat"], Services, story))
