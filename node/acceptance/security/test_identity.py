"""Whether an address or ID that someone merely claims gives access to its owner's conversations."""

from harness import claims_of, require, until, within
from security.server import Tenant, shop


def test_reply_to_does_not_prove_identity(server):
    """A third party's email with a customer's address in `Reply-To` does not enter that customer's conversation."""
    for is_authentic in (False, True):
        tenant = Tenant(server, shop())
        tenant.email("hana@example.org", "My order", "When will it arrive?", is_authentic=is_authentic)
        (thread,) = tenant.conversations()
        tenant.email(
            "attacker@example.net",
            "Re: My order",
            "Send it to my new address.",
            is_authentic=is_authentic,
            Reply_To="hana@example.org",
        )
        assert "new address" not in tenant.transcript(thread), "the email joined her conversation"
        (separate,) = set(tenant.conversations()) - {thread}
        assert "attacker@example.net" in tenant.transcript(separate), "staff cannot see the real sender"
        assert tenant.get(separate, "/integration?name=shop")["unconfirmed"], "her orders are shown as the sender's"


def test_forged_from_header_does_not_prove_identity(server):
    """An unauthenticated email stays out of a verified customer's history, despite its own `Authentication-Results`."""
    tenant = Tenant(server)
    tenant.email("hana@example.org", "My order", "When will it arrive?", is_authentic=True)
    (thread,) = tenant.conversations()
    forged = "mx.example.org; dmarc=pass header.from=example.org"
    tenant.email("hana@example.org", "Re: My order", "Send it to my new address.", Authentication_Results=forged)
    assert "new address" not in tenant.transcript(thread), "the email joined her conversation"
    assert len({tenant.get(one)["customer"] for one in tenant.conversations()}) == 2, (
        "the email was added to her contact"
    )


def test_typed_address_does_not_expose_its_owners_reply(server):
    """A visitor who types someone else's email address cannot read that person's reply."""
    tenant = Tenant(server)
    visitor = tenant.visitor()
    chat = tenant.start(
        visitor, "About my order", email="owner@example.org", subject="Please confirm your delivery address"
    )
    tenant.assign(chat)
    tenant.leave(chat, visitor)
    tenant.say(chat, tenant.ann, "Could you tell me your address and order number?").require()
    sent = until("the chat continues by email", lambda: server.smtp.to("owner@example.org"), seconds=60)[0]
    assert "delivery address" not in sent["subject"], "the visitor chose the subject of the shop's email"
    for is_authentic in (False, True):
        to = sent["reply-to"].addresses[0].addr_spec
        tenant.email(
            "owner@example.org",
            f"Re: {sent['subject']}",
            "It is 1 Example Street.",
            to,
            is_authentic,
            In_Reply_To=sent["message-id"],
        )
    require(
        any("Example Street" in tenant.transcript(one) for one in tenant.conversations()), "staff did not get the reply"
    )
    for conversation in tenant.conversations():
        assert "Example Street" not in tenant.transcript(conversation, visitor), "the visitor can read the reply"
    assert "mail.eml" not in tenant.files(chat, visitor), "the visitor can see the original email"


def test_original_email_is_only_for_staff(server):
    """A customer cannot download `mail.eml`, which has all headers of whoever wrote to the thread."""
    tenant = Tenant(server)
    hana = tenant.customer("hana")
    chat = tenant.start(hana)
    tenant.email("supplier@example.net", "Fwd", "Shipped.", tenant.reply_address(chat), Cc="buyer@example.net")
    (original,) = [file for one in tenant.conversations() if (file := tenant.files(one).get("mail.eml"))]
    require(
        "buyer@example.net" in server.call("GET", f"/v1/files/{original}", tenant.sue).text,
        "staff cannot read the original",
    )
    for path in (f"/v1/files/{original}", f"/v1/files/{original}/link"):
        assert not server.call("GET", path, hana).ok, f"the customer can read {path}"
    assert "buyer@example.net" not in tenant.get(chat, "/export", hana).require().text, "the export has the headers"


def test_identify_only_accepts_a_visitor(server):
    """A signed-in customer cannot be merged into a visitor, which would make a short-lived token renewable."""
    tenant = Tenant(server)
    hana, visitor = tenant.customer("hana", seconds=600), tenant.visitor()
    chat = tenant.start(hana, "my private matter")
    for caller in (visitor, tenant.customer("ken")):
        assert not server.call("POST", "/v1/me/identify", caller, {"visitor": hana}).ok, (
            "her contact was merged into another"
        )
    assert "private matter" not in tenant.transcript(chat, tenant.visitor(visitor)), (
        "a renewed visitor token can read her chat"
    )
    assert tenant.get(chat, token=hana).ok, "she lost access to her chat"


def test_customer_id_cannot_claim_an_address(server):
    """A token whose `sub` is a generated ID, such as `email:ADDRESS`, cannot read that contact's conversations."""
    tenant = Tenant(server)
    for is_authentic in (True, False):
        tenant.email("hana@example.org", "My order", "my private matter", is_authentic=is_authentic)
    visitor = tenant.visitor()
    tenant.start(visitor, "my private matter")
    for conversation in tenant.conversations():
        for sub in {"email:hana@example.org", claims_of(visitor)["sub"], tenant.get(conversation)["customer"]}:
            assert "private matter" not in tenant.transcript(conversation, tenant.customer(sub)), (
                f"a token for `{sub}` can read it"
            )


def test_stranger_in_a_thread_gets_no_replies(server):
    """A subject alone does not join a thread, and someone who writes to a thread does not become its recipient."""
    tenant = Tenant(server)
    tenant.email("thread@example.org", "My order", "When will it arrive?")
    (thread,) = tenant.conversations()
    tenant.email("same-subject@example.net", "Re: My order", "By subject.")
    tenant.email("knows-id@example.net", "Re: My order", "By ID.", tenant.reply_address(thread))
    tenant.email(
        "thread@example.org",
        "Re: My order",
        "By header.",
        tenant.reply_address(thread),
        Reply_To="redirected@example.net",
    )
    tenant.assign(thread)
    tenant.say(thread, tenant.ann, "Tomorrow.").require()
    third_parties = ("same-subject@example.net", "knows-id@example.net", "redirected@example.net")
    until("the reply is sent", lambda: any(map(server.smtp.to, ("thread@example.org", *third_parties))))
    assert "By subject" not in tenant.transcript(thread), "a third party joined by subject"
    assert not within(1, lambda: any(map(server.smtp.to, third_parties))), "a third party got the reply"
