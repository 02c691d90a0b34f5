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


def test_a_team_limits_changing_the_block_list(server):
    """A supervisor who cannot see a contact can neither block that contact, nor see or lift another team's block."""
    tenant = Tenant(server, LIMITED_SUPERVISOR)
    tom, entries = tenant.token("supervisor", "tom"), f"{tenant.path}/resources/blocklist"
    tenant.admin("PUT", "/resources/blocklist/theirs", {"contact": "mia"}).require()
    batch = {"changes": [{"kind": "blocklist", "name": "theirs"}]}
    assert server.call("PUT", f"{entries}/his", tom, {"contact": "hana"}).status == 403
    assert server.call("DELETE", f"{entries}/theirs", tom).status == 403
    assert server.call("POST", f"{tenant.path}/resources", tom, batch).status == 403
    for path in (entries, f"{entries}/theirs/versions", "/v1/changes/resources/blocklist"):
        assert server.call("GET", path, tom).status == 403, path


def test_a_team_limits_changing_canned_responses(server):
    """A limited supervisor changes the canned responses of his queues, but not those of another queue."""
    tenant = Tenant(server, LIMITED_SUPERVISOR)
    tom, path = tenant.token("supervisor", "tom"), f"{tenant.path}/resources/canned_response"
    own, other = ({"text": "Hello.", "queues": [queue(tenant, name)]} for name in ("general", "private"))
    tenant.admin("PUT", "/resources/canned_response/theirs", other).require()
    server.call("PUT", f"{path}/his", tom, own).require()
    assert server.call("PUT", f"{path}/his", tom, other).status == 403
    assert server.call("PUT", f"{path}/theirs", tom, own).status == 403


def test_agents_do_not_read_an_integrations_requests(server):
    """An agent, who lacks `settings:read`, gets an integration's name but not its URL and headers, which can hold a key."""
    tenant = Tenant(server, shop(url="'$WEB/shop/orders?key=marker-in-the-url'"))
    require(server.call("GET", f"{tenant.path}/resources/integration", tenant.ann).status == 403, "she reads settings")
    (listed,) = server.call("GET", "/v1/resources/integration", tenant.ann)["resources"]
    assert (listed["name"], listed["resource"]) == ("shop", {})
