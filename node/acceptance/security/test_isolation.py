"""Boundaries between customers, queues, tenants and the operator."""

import hmac
import json
import re
import time

from harness import jwt, require, until
from security.server import AWAY, CARD, HOOK_SECRET, TUS, Tenant, agent, shop


def test_ids_do_not_open_other_peoples_data(server):
    """Other visitors, agents of other queues and other tenants get nothing by knowing a conversation's or file's ID."""
    tenant, other = Tenant(server, shop()), Tenant(server, shop())
    hana = tenant.customer("hana")
    chat = tenant.start(hana, "my private matter", topic="private")
    tenant.assign(chat, "bob")
    file = "/v1/files/" + tenant.upload(chat, hana, "a.txt", b"private file")["file"]
    unfinished = tenant.announce_upload(chat, hana, 4).require().headers["location"]
    base = f"/v1/conversations/{chat}"
    reads = (
        "",
        "/entries",
        "/export",
        "/export?format=vcon",
        "/integration?name=shop",
        "/suggestion",
        "/ai-trace",
        "/survey",
        "/call",
        "/channels",
        "/emails/draft?mode=forward",
    )
    requests = [("GET", base + path, None) for path in reads] + [
        ("POST", f"{base}/files?name=x", b"x"),
        ("POST", f"{base}/transcript", {"address": "x@example.net"}),
        ("PATCH", f"{base}/tags", {"remove": ["x"]}),
        ("POST", f"{base}/external-participants", {"name": "x", "at": {"account": "mail", "address": "x@example.net"}}),
        ("POST", f"{base}/emails", {"mode": "forward", "to": [{"address": "x@example.net"}], "body": {"text": "x"}}),
        ("POST", "/v1/events", {"specversion": "1.0", "id": "1", "source": "/x", "type": "x", "subject": chat}),
        ("POST", f"{base}/handoff", {}),
        ("POST", f"{base}/integration/notes", {"integration": "shop", "text": "x"}),
        ("PUT", f"{base}/recording", {"paused": True}),
        ("POST", f"{base}/softphone", {"sdp": "x"}),
        ("PATCH", base, {"priority": 9}),
        ("DELETE", base, None),
        ("GET", file, None),
        ("GET", f"{file}/link", None),
        ("GET", f"{file}/email", None),
        ("GET", f"{file}/email-content", None),
        ("POST", f"{base}/files?name=x&staged=true", b"x"),
        ("DELETE", file, None),
        ("HEAD", unfinished, None),
        ("PATCH", unfinished, b"text"),
        ("DELETE", unfinished, None),
    ]
    callers = {
        "no credential": None,
        "visitor": tenant.visitor(),
        "agent of another queue": tenant.ann,
        "other tenant's customer": other.customer("hana"),
        "other tenant's supervisor": other.sue,
        "other tenant's API key": other.api_key("conversations:read", "conversations:write", "data:erase"),
        "admin key": server.key,
    }
    admitted = []
    for caller, token in callers.items():
        for method, path, body in [*requests, ("DELETE", "/v1/contacts/hana", None)]:
            headers = (
                TUS | {"Upload-Offset": "0", "Content-Type": "application/offset+octet-stream"}
                if path == unfinished
                else {}
            )
            if server.call(method, path, token, body, headers).ok:
                admitted.append((caller, method, path))
        if "private matter" in server.call("GET", "/v1/search?text=private", token).text:
            admitted.append((caller, "search"))
    for_staff = (
        "contacts",
        "contacts/hana",
        "contacts/hana/conversations",
        "resources/canned_response",
        "channels",
        "reports/wallboard",
        "me/mentions",
    )
    for_staff += ("views", "view-export", "directory", "companies", "contact-export", "contacts/hana/block")
    admitted += [("visitor", path) for path in for_staff if server.call("GET", f"/v1/{path}", callers["visitor"]).ok]
    assert not admitted, admitted


def all_scopes(server):
    return server.call("GET", "/openapi.json")["components"]["schemas"]["Permission"]["enum"]


def admin_operations(server, tenant):
    """Yields the method, a concrete path and the `x-permission` of each operation under `/v1/admin`."""
    for path, item in server.call_admin("GET", "/openapi.json")["paths"].items():
        if path.startswith("/v1/admin"):
            concrete = re.sub(r"\{\w+\}", "1", path.replace("{tenant}", tenant.id))
            yield from ((method.upper(), concrete, operation["x-permission"]) for method, operation in item.items())


def test_operator_routes_require_the_admin_key(server):
    """Every route of the operator refuses all other credentials, and does not exist on the public port."""
    tenant = Tenant(server)
    others = (None, tenant.sue, tenant.api_key("settings:write", "security:write", "workspace:own"))
    operations = [
        (method, path) for method, path, permission in admin_operations(server, tenant) if permission == "operator"
    ]
    require(("GET", "/v1/admin/cluster/status") in operations, "the operator's routes were not found")
    for method, path in operations:
        statuses = [server.call_admin(method, path, token, {}).status for token in others]
        statuses += [server.call(method, path, token, {}).status for token in (server.key, others[-1])]
        assert statuses == [401, 401, 401, 404, 404], (method, path, statuses)


def test_workspace_routes_require_a_member(server):
    """On the public port, administration routes refuse the admin key, customers and another tenant's API key."""
    tenant, other = Tenant(server), Tenant(server)
    expected = {None: 401, server.key: 401, tenant.customer("hana"): 403, other.api_key(*all_scopes(server)): 404}
    for method, path, permission in admin_operations(server, tenant):
        if permission != "operator":
            statuses = [server.call(method, path, token, {}).status for token in expected]
            assert statuses == list(expected.values()), (method, path, statuses)
            assert server.call_admin(method, path, tenant.sue, {}).status == 401, (method, path)


def test_tenant_cannot_claim_reserved_key_ids(server):
    """A tenant cannot define the key IDs that sign another tenant's file links and visitor tokens."""
    victim, secret = Tenant(server), "a secret that the other tenant has chosen"
    kids = [f"{purpose}.{victim.id}" for purpose in ("files", "widget")]
    Tenant(
        server,
        "".join(f'[[key]]\nkid = "{kid}"\nalgorithm = "HS256"\nsecret = "{secret}"\n' for kid in kids),
        may_fail=True,
    )
    attacker = Tenant(server)
    api_key = attacker.api_key(*all_scopes(server))
    put = [
        server.call("PUT", f"{attacker.path}/keys/{kid}", api_key, {"algorithm": "HS256", "material": secret})
        for kid in ("own", *kids)
    ]
    put[0].require()
    assert not any(response.ok for response in put[1:]), put
    hana = victim.customer("hana")
    file = victim.upload(victim.start(hana), hana, "a.txt", b"private file")["file"]
    link = jwt(
        {"alg": "HS256"},
        {"file": file, "exp": int(time.time()) + 60},
        lambda content: hmac.digest(secret.encode(), content, "sha256"),
    )
    assert not server.call("GET", f"/v1/files/{file}?link={victim.id}~{link}").ok, (
        "a link with the other tenant's signature works"
    )
    assert server.call("GET", "/v1/me", victim.visitor()).ok, "the victim's visitors are refused"


def test_internal_content_stays_with_staff(server):
    """Notes, whispers and staff attributes reach no customer, export, transcript, external participant or model."""
    model = '[[llm_provider]]\nname = "m"\nurl = "$WEB/summaries"\nmodel = "m"\n'
    model += '[[assistant]]\nname = "a"\nllm_provider = "m"\nsummaries = true\n'
    tenant = Tenant(server, model)
    hana, ann, sue = tenant.customer("hana"), tenant.ann, tenant.sue
    chat = tenant.start(hana, f"my card is {CARD}")
    with server.connect(hana) as connection:
        tenant.assign(chat)
        tenant.post(
            chat,
            "/external-participants",
            ann,
            {"name": "courier", "at": {"account": "mail", "address": "courier@example.org"}},
        ).require()
        tenant.note(chat, ann, "INTERNAL note").require()
        server.call("POST", "/v1/me/sign-in", sue, AWAY).require()
        tenant.post(chat, "/join", sue, {"role": "whisper"}).require()
        tenant.post(chat, "/whispers", sue, {"body": {"text": "INTERNAL whisper"}}).require()
        tenant.post(chat, "/attributes", ann, {"attributes": {"risk": "INTERNAL attribute"}}, "PATCH").require()
        tenant.say(chat, ann, "A public answer.").require()
        tenant.post(chat, "/transcript", ann, {"address": "copy@example.org"}).require()
        until(
            "both emails are sent", lambda: server.smtp.to("copy@example.org") and server.smtp.to("courier@example.org")
        )
        tenant.close(chat)
        until("the model is asked for a summary", lambda: server.web.received("/summaries/"))
        until("the customer gets the answer", lambda: "public answer" in json.dumps(connection.frames))
    paths = ("", "/entries", "/export", "/export?format=text", "/export?format=vcon")
    customer = {path: tenant.get(chat, path, hana).require().text for path in paths} | {
        "WebSocket": json.dumps(connection.frames)
    }
    others = {"model": str(server.web.received("/summaries/"))} | {
        to: server.smtp.text_to(f"{to}@example.org") for to in ("copy", "courier")
    }
    leaks = [name for name, text in (customer | others).items() if "INTERNAL" in text] + [
        name for name, text in customer.items() if "courier@" in text
    ]
    assert not leaks, leaks
    assert CARD not in others["model"], "the card number was sent to the model"


def test_bots_get_no_notes_or_internal_articles(server):
    """A webhook bot is sent no notes, and neither it nor a visitor finds an internal article."""
    bot = '[[bot]]\nname = "robo"\nurl = "$WEB/bot/1"\nsecret = "hook"\nhandoff_queue = "private"\n'
    article = '[[article]]\nname = "i"\ntitle = { en = "Refund limits" }\n'
    article += 'text = { en = "INTERNAL refund limits for staff" }\ninternal = true\n'
    tenant = Tenant(server, HOOK_SECRET + agent("robo", "general", "attributes = { bot = true }") + bot + article)
    visitor = tenant.visitor()
    chat = tenant.start(visitor, "refund limits")
    until("the bot answers", lambda: "bot answers" in tenant.transcript(chat))
    tenant.note(chat, tenant.sue, "INTERNAL note").require()
    tenant.say(chat, visitor, "again, refund limits").require()
    until("the bot is asked again", lambda: "again" in str(server.web.received("/bot/1")))

    def search(token):
        return server.call("POST", "/v1/articles/search", token, {"text": "refund limits"}).require().text

    require("INTERNAL" in search(tenant.ann), "staff cannot find the article")
    assert "INTERNAL" not in str(server.web.received("/bot/1")), "the bot got internal text"
    assert "INTERNAL" not in search(visitor), "the visitor found the article"


def test_files_cannot_run_scripts(server):
    """HTML and SVG files are sandboxed downloads. A link opens one file and is not a token."""
    tenant = Tenant(server)
    visitor = tenant.visitor()
    chat = tenant.start(visitor)
    contents = {
        'a".png\r\nX-Test: 1': b"<html><script>1</script></html>",
        "../b.svg": b'<?xml version="1.0"?><svg xmlns="http://www.w3.org/2000/svg"/>',
    }
    files = [tenant.upload(chat, visitor, name, content)["file"] for name, content in contents.items()]
    urls = [server.call("GET", f"/v1/files/{file}/link", visitor)["url"] for file in files]
    for url in urls:
        headers = server.call("GET", url).require().headers
        assert (
            headers["content-disposition"].startswith("attachment") and "sandbox" in headers["content-security-policy"]
        ), dict(headers)
        assert headers["x-content-type-options"] == "nosniff" and "x-test" not in headers, dict(headers)
    link = urls[0].split("link=")[1]
    assert not server.call("GET", f"/v1/files/{files[1]}?link={link}").ok, "the link opens another file"
    assert not server.call("GET", "/v1/me", link.split("~")[1]).ok, "the link works as a token"
