"""The tutorial and the three examples."""

import json
import re
import secrets
import sqlite3
from contextlib import closing

from clients import request
from fixture import PYTHON, case, code_blocks, credentials, http_server, webhook_secret
from node import ROOT, free_ports


@case
def tutorial(project):
    """With the permissions that it names, the tutorial prints what its comments say, also the second time."""
    page = (ROOT / "docs/developers/first-integration.md").read_text()
    with project.cluster() as cluster:
        environment = credentials(cluster, re.findall(r"`(\w+:\w+)`", page))
        for _ in range(2):
            printed = project.run(PYTHON, "tutorial.py", **environment).splitlines()
            assert printed == re.findall(r"print\(.*\)  # (.*)", page), printed


@case
def guide_tags(project):
    """The Python guide's example of tagging a conversation works in a new workspace."""
    example = re.search(r"(.+\n)*.*add_tags.*", code_blocks("python-sdk", "python"))[0]
    setup = "import os, kaiwa; kaiwa = kaiwa.Kaiwa(os.environ['KAIWA_URL'], api_key=os.environ['KAIWA_API_KEY'])\n"
    program = setup + example.replace('"conv_…"', 'kaiwa.conversations.create(customer="ann")["id"]')
    with project.cluster() as cluster:
        project.run(PYTHON, "-c", program, **credentials(cluster))


@case
def crm_sync(project):
    """The CRM gets all contacts, then only edits, merges and erasures, and starts over if its cursor has expired."""
    with project.cluster() as cluster, closing(sqlite3.connect(project.directory / "crm.db")) as crm:
        key, reader = credentials(cluster)["KAIWA_API_KEY"], credentials(cluster, ["contacts:read"])

        def change(method, path, body=None):
            request(cluster.nodes[0].api, method, f"/v1/contacts/{path}", key, body).require()

        def sync(**overrides):
            printed = project.run(PYTHON, "crm_sync.py", **reader | overrides)
            copied = {id: (name, email) for id, name, email in crm.execute("SELECT id, name, email FROM contacts")}
            assert copied == expected, copied.items() ^ expected.items()
            return int(printed.split()[0])

        expected = {f"user-{number}": (f"顧客 {number}", f"user{number}@example.com") for number in range(120)}
        for id, (name, email) in expected.items():
            change("PATCH", id, {"fields": {"name": name}, "add_addresses": [{"channel": "email", "address": email}]})
        sync()
        assert sync() == 0

        change("PATCH", "user-0", {"fields": {"name": "Ann"}})
        change("POST", "user-1/merge", {"merged_id": "user-2"})
        change("DELETE", "user-3")
        expected["user-0"] = ("Ann", "user0@example.com")
        del expected["user-2"], expected["user-3"]
        assert sync() == 4

        def expire_cursor(incoming, body):
            if incoming.path.endswith("after=old"):
                return 410, {}, json.dumps({"code": "cursor_expired"}).encode()
            response = request(
                cluster.nodes[0].api, incoming.command, incoming.path, body=body, headers=incoming.headers
            )
            return response.status, response.headers, response.content

        change("DELETE", "user-4")
        del expected["user-4"]
        crm.executescript("UPDATE cursors SET cursor = 'old'")
        with http_server(expire_cursor) as proxy:
            sync(KAIWA_URL=proxy)


@case
def bot_and_chat_ui(project):
    """In Chromium, a customer talks to the bot and then to an agent, across a node failure and a reload."""
    bot_port, page_port = free_ports(2)
    with project.cluster(size=3) as cluster:
        settings = {
            "SIGNING_SECRET": secrets.token_hex(32),
            "BOT_SECRET": webhook_secret(),
            "BOT_URL": f"http://127.0.0.1:{bot_port}",
        }
        settings["KAIWA_TENANT"] = project.run(PYTHON, "configure.py", **credentials(cluster), **settings).strip()
        node = cluster.nodes[cluster.leader() - 1]
        with (
            project.serving(
                "node", "dist/bot.js", PORT=str(bot_port), **credentials(cluster, ["conversations:write"]), **settings
            ),
            project.serving(
                "node", "dist/chat/server.js", PORT=str(page_port), KAIWA_URL=f"http://127.0.0.1:{node.api}", **settings
            ),
        ):
            assert request(bot_port, "POST", "/", body={"text": "10010", "customer": "ann"}).status == 401
            project.run(
                "node",
                "browser.mjs",
                WEB=str(ROOT / "node/web"),
                PAGE_URL=f"http://127.0.0.1:{page_port}",
                KAIWA_URL=cluster.address,
                AGENT_TOKEN=cluster.agent,
                NODE_TO_KILL=str(cluster.processes[node.number].pid),
            )
        assert len(cluster.up) == 2
