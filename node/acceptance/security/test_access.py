"""Access ends when its reason ends, and teams and roles limit what they are said to limit."""

import base64
import secrets

import pytest

from harness import PICTURE, require, within
from security.server import Tenant, agent, shop

LIMITED_SUPERVISOR = '[[team]]\nname = "front"\nqueues = ["general"]\n' + agent(
    "tom", "general", 'role = "supervisor"\nteams = ["front"]'
)


def queue(tenant, name):
    return next(one["id"] for one in tenant.admin("GET", "/queues")["queues"] if one["settings"]["name"] == name)


def test_an_upload_needs_access_when_it_finishes(server):
    """An agent who has lost a chat cannot send its customer a file by finishing an upload that she began earlier."""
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
    """An agent gets the name of an integration, but not its URL and headers, which can hold a key."""
    tenant = Tenant(server, shop(url="'$WEB/shop/orders?key=marker-in-the-url'"))
    require(server.call("GET", f"{tenant.path}/resources/integration", tenant.ann).status == 403, "she reads settings")
    (listed,) = server.call("GET", "/v1/resources/integration", tenant.ann)["resources"]
    assert (listed["name"], listed["resource"]) == ("shop", {})


@pytest.mark.parametrize("path", ["scim_member", "scim_group", "agent", "team"])
def test_leaving_the_last_team_does_not_widen_access(server, path):
    """A supervisor who loses his only limiting team gains the other queues only through an explicit grant."""
    secret = secrets.token_hex(20)
    tenant = Tenant(server, LIMITED_SUPERVISOR).with_sso(scim_token=secret)
    chat, tom = tenant.start(tenant.customer("hana"), topic="private"), tenant.token("supervisor", "tom")
    require(tenant.get(chat, "/entries", tom).status == 404, "he can already read it")
    groups, person = f"/scim/v2/{tenant.id}/Groups", f"/agents/{tenant.agents['tom']}"
    group = f"{groups}/{server.call('GET', groups, secret)['Resources'][0]['id']}"
    settings = {"name": "tom", "role": "supervisor", "queues": [queue(tenant, "general")]}
    removal = {"Operations": [{"op": "remove", "path": f'members[value eq "{tenant.agents["tom"]}"]'}]}
    leave = {
        "scim_member": lambda: server.call("PATCH", group, secret, removal),
        "scim_group": lambda: server.call("DELETE", group, secret),
        "agent": lambda: tenant.admin("PUT", person, settings),
        "team": lambda: tenant.admin("PUT", "/resources/team/front", {}),
    }
    leave[path]().require()
    assert tenant.get(chat, "/entries", tom).status == 404
    tenant.admin("PUT", person, settings).require()
    assert tenant.get(chat, "/entries", tom).status == 404, "a change that omits the attribute lifted the limit"
    tenant.admin("PUT", person, settings | {"attributes": {"all_queues": True}}).require()
    assert tenant.get(chat, "/entries", tom).ok


@pytest.mark.parametrize("reason", ["sessions", "disabled"])
def test_a_staff_token_ends_with_the_sessions(server, reason):
    """Ending a person's sessions ends the tokens that were issued for them for good, and nobody else's."""
    tenant = Tenant(server)
    sue, ann = (f"/agents/{tenant.agents[name]}" for name in ("sue", "ann"))

    def issue(person):
        return tenant.admin("POST", f"{person}/token", {"hours": 720})["token"]

    def works(token):
        return server.call("GET", "/v1/contacts", token).ok

    token, other = issue(sue), issue(ann)
    require(works(token), "the token never worked")
    if reason == "sessions":
        tenant.admin("DELETE", f"{sue}/sessions").require()
    else:
        for disabled in (True, False):
            tenant.admin("PUT", f"{sue}/access", {"disabled": disabled}).require()
    assert within(3, lambda: not works(token))
    assert works(issue(sue)) and works(other)
    assert not works(token), "a new token brought the old one back"


def test_deleting_the_staff_key_revokes_all_issued_tokens(server):
    """The keys of all staff are listed as one, and deleting it ends everyone's tokens, as it did in release 1.0."""
    tenant = Tenant(server)
    paths = [f"/agents/{tenant.agents[name]}/token" for name in ("sue", "ann")]
    tokens = [tenant.admin("POST", path, {"hours": 1})["token"] for path in paths]

    def working():
        return [server.call("GET", "/v1/session", token).ok for token in tokens]

    require(all(working()), "a token never worked")
    listed = [key["kid"] for key in tenant.admin("GET", "/keys")["keys"]]
    assert [kid for kid in listed if kid.startswith("staff")] == [f"staff.{tenant.id}"]
    tenant.admin("DELETE", f"/keys/staff.{tenant.id}").require()
    assert within(3, lambda: not any(working()))


def test_images_of_internal_articles_need_a_sign_in(server):
    """An image that only an internal article shows is served to the tenant's staff, and to nobody else."""
    tenant, other = Tenant(server), Tenant(server)
    upload = {"data": base64.b64encode(PICTURE).decode()}
    image = server.call("POST", f"{tenant.path}/knowledge/images", tenant.sue, upload)["path"]
    article = {"title": {"en": "Limits"}, "text": {"en": f"![Limits]({image})"}}
    tenant.admin("PUT", "/resources/article/limits", article | {"internal": True}).require()
    for token in (None, tenant.customer("hana"), other.sue):
        assert server.call("GET", image, token).status == 404
    assert server.call("GET", image, tenant.ann).require().headers["cache-control"] == "private, no-store"
    tenant.admin("PUT", "/resources/article/limits", article).require()
    assert within(30, lambda: server.call("GET", image).ok)


def test_an_agent_cannot_keep_access_by_a_mention(server):
    """An agent who mentions herself in a waiting email cannot read it after it moves to another queue."""
    tenant = Tenant(server)
    tenant.email("hana@example.org", "Question", "hello", is_authentic=True)
    email = tenant.conversations("email")[-1]
    tenant.note(email, tenant.ann, ".", mentions=[tenant.agents["ann"]]).require()
    move = {"queue": queue(tenant, "private"), "assignee": tenant.agents["bob"]}
    tenant.post(email, "", tenant.sue, move, "PATCH").require()
    assert tenant.get(email, "/entries", tenant.ann).status == 404


def test_a_mention_can_be_revoked(server):
    """A mention is listed with its conversation, and the access ends when it is revoked."""
    tenant = Tenant(server)
    chat, ann = tenant.start(tenant.customer("hana"), topic="private"), tenant.agents["ann"]
    tenant.assign(chat, "bob")
    tenant.note(chat, tenant.bob, "Please look.", mentions=[ann]).require()
    assert tenant.get(chat, token=tenant.ann)["mentioned"] == [ann]
    server.call("DELETE", f"/v1/conversations/{chat}/grants/{ann}", tenant.bob).require()
    assert tenant.get(chat, "/entries", tenant.ann).status == 404
