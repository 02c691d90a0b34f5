"""Tests `ops/translate.py` with the Apertium translator.

Requires the Debian packages apertium and apertium-eng-spa.
"""

import sys

import pytest

from harness import ROOT, ContactCenter, note, until

TRANSLATOR = """
[[agent]]
name = "translator"
role = "supervisor"
channels = { web_chat = { concurrent_max = 1 } }
"""


@pytest.fixture
def cluster(sandbox):
    """Three nodes, with the translator following their feed."""
    cluster = ContactCenter(sandbox).open("web_chat")
    access = {"TENANT": cluster.tenant, "URL": cluster.url, "TOKEN": cluster.token("supervisor", "translator")}
    command = [sys.executable, ROOT / "ops/translate.py", "es", "apertium", "-u", "spa-eng"]
    translator = sandbox.spawn("translator", *command, env=cluster.nodes[0].environment | access)
    until("the translator has started", lambda: "waiting for new messages" in translator.output())
    cluster.load(TRANSLATOR)
    return cluster


def test_each_message_is_translated_once_across_a_failover(cluster):
    def notes():
        contents = [entry["content"] for entry in cluster.entries(conversation)]
        return [content["body"]["text"] for content in contents if content["kind"] == "note"]

    with cluster.visitor("La taza es azul.", language="es"):
        conversation = cluster.accept()
    assert until("the message is translated", notes) == ["The cup is blue."]

    killed = cluster.kill_leader()
    note(f"killed the leader (node {killed}); restarting it after the next message")
    message = {"body": {"text": "La casa es verde."}}
    cluster.ask("POST", f"/v1/conversations/{conversation}/messages", message, cluster.token("customer", "visitor"))
    cluster.node(killed).start()
    until("the next message is translated", lambda: notes() == ["The cup is blue.", "The house is green."])
