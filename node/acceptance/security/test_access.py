"""Access ends when its reason ends, and teams and roles limit what they are said to limit."""

from harness import require
from security.server import Tenant, agent, shop

LIMITED_SUPERVISOR = '[[team]]\nname = "front"\nqueues = ["general"]\n' + agent(
    "tom", "general", 'role = "supervisor"\nteams = ["front"]'
)


def queue(tenant, name):
    return next(one["id"] for one in tenant.admin("GET", "/queues")["queues"] if one["settings"]["name"] == name)


def test_an_upload_needs_access_when_it_finishes(server):
    """An agent who has lost a chat cannot send its customer a file by finishing an upload that she announced earlier."""
    tenant = Tenant(server)
    hana = tenant.customer("hana")
    chat = tenant.start(hana)
    tenant.assign(chat)
    upload = tenant.announce_upload(chat, tenant.ann, 4).require().headers["location"]
    tenant.post(chat, "/transfer", tenant.ann, {"to": {"kind": "queue", "queue": queue(tenant, "private")}}).require()
    tenant.assign(chat, "bob")
    headers = {"Tus-Resumable": "1.0.0", "Upload-Offset": "0"}
    assert server.call("PATCH", upload, tenant.ann, b"late", headers).status == 404
    assert not tenant.files(chat, hana)
