"""Shared access can be seen and revoked, and it expires. Credentials and settings follow the person behind them."""

import secrets
import time

from harness import require, until, within
from security.server import Tenant, agent
from security.test_access import LIMITED_SUPERVISOR, queue

DAY_MS = 86_400_000


def now_ms():
    return int(time.time() * 1000)


def grants(tenant, conversation):
    return {grant["name"]: grant for grant in tenant.get(conversation, "/grants", tenant.sue)["grants"]}


def test_an_open_socket_loses_a_mention_when_it_expires(server):
    """A mention lasts 30 days. Once a shortened one expires, its agent can neither read nor follow the conversation."""
    tenant = Tenant(server)
    chat = tenant.start(tenant.customer("hana"), topic="private")
    tenant.assign(chat, "bob")
    tenant.note(chat, tenant.bob, "Please look.", mentions=[tenant.agents["ann"]]).require()
    grant = grants(tenant, chat)["ann"]
    assert 29 * DAY_MS < grant["expires_at_ms"] - now_ms() < 31 * DAY_MS
    with server.connect(tenant.ann) as socket:
        socket.send({"type": "follow", "conversation": chat})
        until("she follows the chat", lambda: "Please look." in str(socket.frames))
        tenant.post(chat, f"/grants/{grant['id']}", tenant.bob, {"expires_at_ms": now_ms() + 2000}, "PATCH").require()
        until("the socket loses access", lambda: any(one["type"] == "following_ended" for one in socket.frames))
    assert tenant.get(chat, "/entries", tenant.ann).status == 404
    assert not grants(tenant, chat)


def test_a_mention_passes_on_no_more_time_than_it_has(server):
    """Two agents who have only a mention cannot prolong their access by mentioning each other."""
    tenant = Tenant(server, agent("cy", "general"))
    chat, cy = tenant.start(tenant.customer("hana"), topic="private"), tenant.token("agent", "cy")
    tenant.assign(chat, "bob")
    tenant.note(chat, tenant.bob, "Please look.", mentions=[tenant.agents["ann"]]).require()
    end_ms = now_ms() + DAY_MS
    tenant.post(chat, f"/grants/{tenant.agents['ann']}", tenant.bob, {"expires_at_ms": end_ms}, "PATCH").require()
    tenant.note(chat, tenant.ann, "You too.", mentions=[tenant.agents["cy"]]).require()
    tenant.note(chat, cy, "Back to you.", mentions=[tenant.agents["ann"]]).require()
    assert [grant["expires_at_ms"] for grant in grants(tenant, chat).values()] == [end_ms, end_ms]
    tenant.note(chat, tenant.bob, "Keep looking.", mentions=[tenant.agents["cy"]]).require()
    tenant.note(chat, tenant.ann, "Goodbye.", mentions=[tenant.agents["cy"]]).require()
    assert grants(tenant, chat)["cy"]["expires_at_ms"] > now_ms() + 29 * DAY_MS


def test_outside_recipients_are_listed_and_revoked(server):
    """A Cc recipient and an external participant are grants, and get nothing after their revocation."""
    tenant = Tenant(server)
    tenant.email("hana@example.org", "Question", "Hello", is_authentic=True, Cc="copy@example.net")
    email = tenant.conversations("email")[-1]
    tenant.assign(email)
    courier = {"name": "courier", "at": {"account": "mail", "address": "courier@example.net"}}
    tenant.post(email, "/external-participants", tenant.ann, courier).require()
    listed = grants(tenant, email)
    kinds = {name: grant["kind"] for name, grant in listed.items()}
    assert kinds == {"copy@example.net": "copy", "courier": "external_participant"}
    for grant in listed.values():
        assert grant["expires_at_ms"] > now_ms()
        server.call("DELETE", f"/v1/conversations/{email}/grants/{grant['id']}", tenant.ann).require()
    assert not grants(tenant, email)
    text = secrets.token_hex(8)
    tenant.say(email, tenant.sue, text).require()
    until("the reply arrives", lambda: text in server.smtp.text_to("hana@example.org"))
    assert all(text not in server.smtp.text_to(f"{name}@example.net") for name in ("copy", "courier"))
    assert "revoke_grant" in tenant.audit_log()


def test_a_token_that_the_tenant_signed_ends_with_the_sessions(server):
    """Ending a person's sessions ends the tokens that the tenant's application signed earlier, with their sockets."""
    tenant = Tenant(server)
    with server.connect(tenant.ann) as socket:
        tenant.admin("DELETE", f"/agents/{tenant.agents['ann']}/sessions").require()
        until("the socket closes", lambda: socket.closed)
    assert within(3, lambda: server.call("GET", "/v1/session", tenant.ann).status == 401)
    assert server.call("GET", "/v1/session", tenant.token("agent", "ann")).ok
    assert server.call("GET", "/v1/session", tenant.bob).ok


def test_a_team_limits_the_do_not_call_list(server):
    """A supervisor whom a team limits can neither read nor change the numbers of all queues."""
    tenant = Tenant(server, LIMITED_SUPERVISOR)
    tom, number = tenant.token("supervisor", "tom"), "+12025550100"
    require(server.call("GET", "/v1/do-not-call", tenant.sue).ok, "no supervisor reads it")
    assert server.call("GET", "/v1/do-not-call", tom).status == 403
    assert server.call("POST", "/v1/do-not-call", tom, {"numbers": [number]}).status == 403
    assert server.call("POST", "/v1/do-not-call/remove", tom, {"number": number}).status == 403


def test_a_limit_fits_beside_all_attributes_and_lifting_it_is_audited(server):
    """An agent with 32 attributes can leave their last team, and only the explicit grant is recorded as one."""
    tenant = Tenant(server, LIMITED_SUPERVISOR)
    person, attributes = f"/agents/{tenant.agents['tom']}", {f"a{number}": number for number in range(32)}
    settings = {"name": "tom", "role": "supervisor", "queues": [queue(tenant, "general")], "attributes": attributes}
    tenant.admin("PUT", person, settings).require()
    assert "lift_queue_limit" not in tenant.audit_log()
    tenant.admin("PUT", person, settings | {"attributes": attributes | {"all_queues": True}}).require()
    assert "lift_queue_limit" in tenant.audit_log()


def test_reading_the_directory_through_scim_is_audited(server):
    """An identity provider that lists the users leaves one record, however often it asks."""
    secret = secrets.token_hex(20)
    tenant = Tenant(server, agent("tom", "general")).with_sso(scim_token=secret)
    for _ in range(2):
        server.call("GET", f"/scim/v2/{tenant.id}/Users", secret).require()
    assert tenant.audit_log().count("read_directory") == 1
