#!/usr/bin/env python3
"""Tests `ops/translate.py` with the Apertium translator.

    cargo xtask suite channels translation

Requires the Debian packages apertium and apertium-eng-spa.
"""

import subprocess
import sys

from cluster import until
from node import ROOT
from story import run


class Translator:
    def __init__(self, _):
        self.process = None

    def resources(self, _):
        return '[[agent]]\nname = "translator"\nrole = "supervisor"\nchannels = { web_chat = { concurrent_max = 1 } }\n'

    def start(self, cluster):
        environment = {**cluster.nodes[0].environment, "TENANT": cluster.tenant, "URL": cluster.address, "TOKEN": cluster.token("supervisor", "translator")}
        command = [sys.executable, ROOT / "ops/translate.py", "es", "apertium", "-u", "spa-eng"]
        self.process = subprocess.Popen(command, env=environment, stdout=subprocess.PIPE)
        assert self.process.stdout.readline()

    def stop(self):
        if self.process:
            self.process.terminate()
            self.process.wait()


def story(cluster, _, say):
    def notes():
        return [entry["content"]["body"]["text"] for entry in cluster.entries(conversation) if entry["content"]["kind"] == "note"]

    with cluster.visitor("La taza es azul.", language="es"):
        conversation = cluster.accept()
    assert until("the message is translated", notes) == ["The cup is blue."], notes()
    say("'La taza es azul.' is translated for the agent as 'The cup is blue.'")
    dead = cluster.kill_the_leader()
    say(f"killed the leader (node {dead}); restarting it after the next message")
    cluster.ask("POST", f"/v1/conversations/{conversation}/messages", {"body": {"text": "La casa es verde."}}, cluster.token("customer", "visitor"))
    cluster.start(cluster.nodes[dead - 1])
    until("the next message is translated", lambda: notes() == ["The cup is blue.", "The house is green."])
    say("the message sent during the failover is translated exactly once")


if __name__ == "__main__":
    sys.exit(run(__doc__, ["web_chat"], Translator, story))
