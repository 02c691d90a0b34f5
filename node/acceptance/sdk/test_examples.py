"""The tutorial and the three examples."""

import re
import secrets
import sqlite3
from contextlib import closing

from harness import ROOT, FakeServer, Reply, request
from sdk.project import PYTHON, code_blocks, credentials, forward, webhook_secret


def test_tutorial(project, cluster):
    """With the permissions that it names, the tutorial prints what its comments say, also the second time."""
    page = (ROOT / "docs/developers/first-integration.md").read_text()
    environment = credentials(cluster, re.findall(r"`(\w+:\w+)`", page))
    for _ in range(2):
        printed = project.run(PYTHON, "tutorial.py", **environment).splitlines()
        assert printed == re.findall(r"print\(.*\)  # (.*)", page)


def test_guide_tags(project, cluster):
    """The Python guide's example of tagging a conversation works in a new workspace."""
    example = re.search(r"(.+\n)*.*add_tags.*", code_blocks("python-sdk", "python"))[0]
    setup = "import os, kaiwa; kaiwa = kaiwa.Kaiwa(os.environ['KAIWA_URL'], api_key=os.environ['KAIWA_API_KEY'])\n"
    program = setup + example.replace('"conv_…"', 'kaiwa.conversations.create(customer="ann")["id"]')
    project.run(PYTHON, "-c", program, **credentials(cluster))


def test_crm_sync(sandbox, project, cluster):
    """The CRM gets all contacts, then only edits, merges and erasures, and starts over if its cursor has expired."""
    crm = sandbox.enter_context(closing(sqlite3.connect(project.directory / "crm.db")))
    key, reader = credentials(cluster)["KAIWA_API_KEY"], credentials(cluster, ["contacts:read"])

    def change(method, path, body=None):
        cluster.nodes[0].call(method, f"/v1/contacts/{path}", key, body).require()

    def sync(**overrides):
        printed = project.run(PYTHON, "crm_sync.py", **reader | overrides)
        copied = {id: (name, email) for id, name, email in crm.execute("SELECT id, name, email FROM contacts")}
        assert copied == expected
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

    def expire_cursor(incoming):
        if incoming.target.endswith("after=old"):
            return Reply(410, {"code": "cursor_expired"})
        return forward(incoming, cluster.nodes[0])

    change("DELETE", "user-4")
    del expected["user-4"]
    crm.executescript("UPDATE cursors SET cursor = 'old'")
    sync(KAIWA_URL=FakeServer(sandbox, expire_cursor).url)


def test_bot_and_chat_ui(sandbox, project, replicated_cluster):
    """In Chromium, a customer talks to the bot and then to an agent, across a node failure and a reload."""
    cluster, (bot_port, page_port) = replicated_cluster, sandbox.free_ports(2)
    settings = {
        "SIGNING_SECRET": secrets.token_hex(32),
        "BOT_SECRET": webhook_secret(),
        "BOT_URL": f"http://127.0.0.1:{bot_port}",
    }
    settings["KAIWA_TENANT"] = project.run(PYTHON, "configure.py", **credentials(cluster), **settings).strip()
    node, writer = cluster.node(cluster.leader()), credentials(cluster, ["conversations:write"])
    project.serve(sandbox, "bot", "node", "dist/bot.js", PORT=str(bot_port), **writer, **settings)
    project.serve(
        sandbox, "page", "node", "dist/chat/server.js", PORT=str(page_port), KAIWA_URL=node.api_url, **settings
    )
    assert request("POST", settings["BOT_URL"], body={"text": "10010", "customer": "ann"}).status == 401
    project.run(
        "node",
        "browser.mjs",
        WEB=str(ROOT / "node/web"),
        PAGE_URL=f"http://127.0.0.1:{page_port}",
        KAIWA_URL=cluster.url,
        AGENT_TOKEN=cluster.agent,
        NODE_TO_KILL=str(node.process.pid),
    )
    assert len(cluster.up) == 2
