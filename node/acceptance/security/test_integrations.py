"""Callbacks from providers, and requests and email that kaiwa sends."""

import pytest

from harness import until, within
from security.server import Tenant, shop, slack, webhook


def test_placeholder_is_not_a_signing_secret(server):
    """The placeholder in the sample channel files, or another guessable value, is refused as a signing secret."""
    for secret in ("…", "secret"):
        tenant = Tenant(server, slack(secret), may_fail=True)
        assert not tenant.is_loaded or not tenant.slack_event("forged", secret).ok, (
            f"a callback signed with `{secret}` is accepted"
        )


def test_old_signed_callbacks_are_refused(server):
    """A callback is refused if its signed timestamp is more than five minutes old or ahead."""
    tenant = Tenant(server, slack())
    tenant.slack_event("fresh").require()
    for age_s in (365 * 86_400, 600, -600):
        assert not tenant.slack_event(f"age {age_s}", age_s=age_s).ok, f"accepted at an age of {age_s} s"


def test_callbacks_require_their_signature(server):
    """Channel and voice callbacks with a missing or wrong secret are refused, and a repeated one is one message."""
    tenant = Tenant(
        server, slack() + '[[voice_line]]\nname = "main"\nsecret = "signing"\ncountry = "81"\nbridge_url = "$WEB"\n'
    )
    channel = f"/v1/channels/{tenant.id}/slack"
    refused = [tenant.slack_event("x", secret) for secret in ("another", "")]
    refused += [server.call("POST", channel, body={}), server.call("GET", f"{channel}?text=x")]
    refused += [
        server.call("GET", f"/v1/voice-lines/{tenant.id}/main/changes", token)
        for token in (None, "another", tenant.sue)
    ]
    assert all(response.status == 401 for response in refused), refused
    for _ in range(2):
        tenant.slack_event("once").require()
    (conversation,) = tenant.conversations()
    assert tenant.transcript(conversation).count('"once"') == 1, "the repeated callback is a second message"


def test_outbound_requests_cannot_be_diverted(server):
    """Redirects are not followed, a customer's text cannot change a URL, and files come only from allowed hosts."""
    web = server.web
    tenant = Tenant(server, webhook("$WEB/redirect/hook") + slack() + shop("'$WEB/redirect/shop/' + customer.email"))
    chat = tenant.start(tenant.visitor(), email="../../internal/path?x=1#@example.org")
    tenant.get(chat, "/integration?name=shop")
    tenant.slack_event(
        "file", files=[f"{web.url}/internal/file", f"https://files.slack.com@127.0.0.1:{web.port}/internal/file"]
    ).require()
    until(
        "the webhook and the shop are called", lambda: web.received("/redirect/hook") and web.received("/redirect/shop")
    )
    assert not (found := within(1, lambda: web.received("/internal"))), found


@pytest.mark.profile("no_egress")
def test_tenants_cannot_reach_private_addresses(server):
    """Unless the operator allows it, no webhook, integration or mailbox reaches loopback, however it is spelled."""
    for host in ("127.0.0.1", "localhost", "2130706433", "[::ffff:127.0.0.1]"):
        # A computed URL cannot be rejected when it is saved, so only the check at connection time stops it.
        lookup = shop(f"'http://' + '{host}:{server.web.port}/shop/orders'")
        tenant = Tenant(server, lookup, smtp_host="localhost")
        chat = tenant.start(tenant.visitor(), email="a@example.org")
        response = tenant.get(chat, "/integration?name=shop")
        assert not response.ok and "egress.allow" in response.text, f"the integration at {host}: {response}"
        tenant.post(chat, "/transcript", tenant.sue, {"address": "copy@example.org"}).require()

        tenant = Tenant(server, webhook(f"http://{host}:{server.web.port}/hook"), may_fail=True, smtp_host="localhost")
        if tenant.is_loaded:
            tenant.start(tenant.visitor())
            until("the delivery is refused", lambda: "egress.allow" in tenant.admin("GET", "/webhooks").text)
        else:
            assert "destination_not_allowed" in tenant.load_output, tenant.load_output
    assert not (found := within(3, lambda: server.web.requests or server.smtp.emails)), found


def test_attributes_cannot_add_email_headers(server):
    """Line breaks in a visitor's attributes add no header or recipient to outbound email."""
    tenant, smtp = Tenant(server), server.smtp
    visitor, injected = tenant.visitor(), "\r\nBcc: added@example.net\r\nX-Added: 1"
    chat = tenant.start(
        visitor,
        email="plain@example.org",
        name=f"n{injected}",
        subject=f"s{injected}",
        mail_id=f"<a@example.org>{injected}",
    )
    tenant.assign(chat)
    tenant.post(
        chat,
        "/external-participants",
        tenant.ann,
        {"name": "courier", "at": {"account": "mail", "address": "beside@example.org"}},
    ).require()
    tenant.leave(chat, visitor)
    tenant.say(chat, tenant.ann, "An answer.").require()
    until("the external participant gets the answer", lambda: smtp.to("beside@example.org"))
    # An email with an invalid header may also be withheld.
    emails = smtp.to("beside@example.org") + (within(3, lambda: smtp.to("plain@example.org")) or [])
    assert not smtp.to("added@example.net"), "a recipient was added"
    assert not any("x-added" in message or "bcc" in message for message in emails), [
        message.keys() for message in emails
    ]
