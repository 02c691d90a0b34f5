"""Whether erasure, legal holds and exports reach everything that is about a person."""

import json
import time
from itertools import permutations

import pytest

from harness import require, until
from security.server import Tenant, ai_agent

SURVEY_BY_EMAIL = """
[[campaign]]
name = "ask"
account = "mail"
subject = "How did we do?"
text = 'Dear {{ name | default("customer") }}, two questions: {{ link }}'
time_zone = "Etc/UTC"
start_time = "00:00"
end_time = "23:59"
queue = "general"
[[survey]]
name = "s"
questions = [{ name = "stars", type = "satisfaction" }]
delayed = { after = "1s", campaign = "ask" }
"""


def one_email(tenant, sender, text="hello", **more):
    """Delivers an authenticated email, and returns its conversation."""
    tenant.email(sender, f"Question from {sender}", text, is_authentic=True, **more)
    return tenant.conversations("email")[-1]


def surveyed(tenant, token, address, **attributes):
    """Has a chat answered and closed, and returns the survey email that follows."""
    smtp = tenant.server.smtp
    # The tests share the mail server.
    earlier = len(smtp.to(address))
    with tenant.server.connect(tenant.ann):
        chat = tenant.start(token, **attributes)
        tenant.assign(chat)
        tenant.say(chat, tenant.ann, "Hello.").require()
        tenant.close(chat)
        tenant.call("PUT", "/v1/me/presence", tenant.ann, {"presence": {"state": "available"}}).require()
        until("the survey is sent", lambda: len(smtp.to(address)) > earlier, 60)
        return smtp.text_to(address)


def kept(erased, kind, reason):
    """Returns the IDs that an erasure's receipt lists for a kind and a reason."""
    items = erased["receipt"]["kept"]
    return [name for item in items if (item["kind"], item["reason"]) == (kind, reason) for name in item["ids"]]


def emails(tenant, conversation):
    """Returns the contents of a conversation's `email` entries."""
    contents = [entry["content"] for entry in tenant.get(conversation, "/entries")["entries"]]
    return [content for content in contents if content["kind"] == "email"]


def survey_of(tenant, customer):
    """Returns the survey invitation that followed a customer's chat, and its recipient's customer ID."""
    exported = tenant.call("GET", f"/v1/contacts/{customer}/export", tenant.sue).require()["conversations"]
    (survey,) = [one["conversation"] for one in exported if one["conversation"]["channel"] == "email"]
    return survey["conversation"], survey["customer"]


def thread_with_a_reply_from_cc(tenant):
    """Returns Hana's conversation, in which Okapi has replied from Cc. Okapi also has a contact."""
    tenant.close(one_email(tenant, "okapi@example.org"))
    thread = one_email(tenant, "hana@example.org", "hana asks", Cc="okapi@example.org")
    tenant.email("okapi@example.org", "Re: Question", "okapi reply", to=tenant.reply_address(thread), is_authentic=True)
    require("okapi reply" in tenant.transcript(thread), "the reply went elsewhere")
    return thread


def test_a_legal_hold_keeps_the_contacts_fields(server):
    """The notes of a held contact can grow, but cannot be cleared or overwritten."""
    tenant = Tenant(server)
    tenant.assign(tenant.start(tenant.customer("hana")))

    def set_notes(notes):
        return server.call("PATCH", "/v1/contacts/hana", tenant.sue, {"fields": {"notes": notes}})

    set_notes("promised a refund").require()
    server.call("PUT", "/v1/contacts/hana/hold", tenant.sue, {"reason": "Case 1"}).require()
    assert [set_notes(notes).status for notes in (None, "nothing", "promised a refund, twice")] == [409, 409, 200]
    assert "promised a refund" in server.call("GET", "/v1/contacts/hana/export", tenant.sue).require().text
    server.call("DELETE", "/v1/contacts/hana/hold", tenant.sue).require()
    set_notes(None).require()


def test_erasure_reaches_survey_mail(server):
    """Erasing a customer also erases the survey email, with their name and address, that followed their chat."""
    tenant = Tenant(server, SURVEY_BY_EMAIL)
    surveyed(
        tenant,
        tenant.customer("c7", attributes={"name": "Hana Okapi", "email": "okapi@example.org"}),
        "okapi@example.org",
    )
    erased = server.call("DELETE", "/v1/contacts/c7", tenant.sue).require()
    assert not (left := [route for route, text in tenant.listings().items() if "okapi" in text.lower()]), (
        f"after {erased.text}, they remain in {left}"
    )


def test_erasure_reaches_replies_after_a_merge(server):
    """A customer's reply, which kaiwa filed in the conversation that theirs was merged into, is erased with them."""
    tenant = Tenant(server)
    target, source = one_email(tenant, "hana@example.org"), one_email(tenant, "okapi@example.org")
    tenant.post(target, "/merge", tenant.sue, {"source": source}).require()
    tenant.email("okapi@example.org", "Re: Question", "okapi reply", to=tenant.reply_address(source), is_authentic=True)
    require("okapi reply" in tenant.transcript(target), "the reply went elsewhere")
    tenant.close(target)
    erased = server.call("DELETE", "/v1/contacts/email:okapi@example.org", tenant.sue).require()
    assert "okapi" not in tenant.transcript(target), f"after {erased.text}, their text and address remain"


@pytest.mark.parametrize(("typed", "written"), [*permutations(["okapi@bücher.example", "okapi@xn--bcher-kva.example"])])
def test_erasure_reaches_the_other_spelling_of_a_domain(server, typed, written):
    """Mail servers and kaiwa itself convert an internationalized domain to ASCII, and mail clients convert it back."""
    tenant = Tenant(server)
    tenant.close(tenant.start(tenant.customer("c7")))
    added = {"add_addresses": [{"channel": "email", "address": typed}]}
    server.call("PATCH", "/v1/contacts/c7", tenant.sue, added).require()
    thread = one_email(tenant, "hana@example.org")
    tenant.assign(thread)
    reply = {"to": [{"address": "hana@example.org"}], "cc": [{"address": written}], "body": {"text": "Soon."}}
    tenant.post(thread, "/emails", tenant.ann, reply).require()
    require("okapi" in json.dumps(emails(tenant, thread)), "the address was not stored")
    erased = server.call("DELETE", "/v1/contacts/c7", tenant.sue).require()
    assert "okapi" not in json.dumps(emails(tenant, thread)), f"after {erased.text}, the address remains"


def test_erasure_reaches_a_claimant_of_the_other_spelling(server):
    """An unverified contact is erased with the owner of its address, however the domain is spelled."""
    tenant = Tenant(server)
    tenant.close(tenant.start(tenant.customer("c7")))
    added = {"add_addresses": [{"channel": "email", "address": "okapi@bücher.example"}]}
    server.call("PATCH", "/v1/contacts/c7", tenant.sue, added).require()
    tenant.email("okapi@xn--bcher-kva.example", "Question", "okapi asks")
    tenant.close(tenant.conversations("email")[-1])
    claimant = "/v1/contacts/unverified:email:okapi@xn--bcher-kva.example"
    server.call("GET", claimant, tenant.sue).require()
    server.call("DELETE", "/v1/contacts/c7", tenant.sue).require()
    assert server.call("GET", claimant, tenant.sue).status == 404


def test_the_contact_export_has_ai_traces(server):
    """A contact's export has what an AI agent sent to other systems about them."""
    tenant = Tenant(server, ai_agent("id"))
    chat = tenant.start(tenant.customer("hana"), "teapot")
    until("the trace has the tool's result", lambda: "marker-from-the-tool" in tenant.get(chat, "/ai-trace").text, 60)
    assert "marker-from-the-tool" in server.call("GET", "/v1/contacts/hana/export", tenant.sue).require().text, (
        "kaiwa stores it, but the export omits it"
    )
    assert "marker-from-the-tool" in tenant.admin("GET", "/export").require().text, "the tenant's export omits it"


def test_erasure_names_the_chats_with_a_typed_address(server):
    """Anybody can type an address in the pre-chat form, so its owner's erasure keeps such a chat and names it."""
    tenant = Tenant(server)
    email = one_email(tenant, "okapi@example.org")
    chat = tenant.start(tenant.visitor(), "my matter", email="Okapi@example.org")
    owner, visitor = (tenant.get(conversation)["customer"] for conversation in (email, chat))
    tenant.close(email)
    erased = server.call("DELETE", f"/v1/contacts/{owner}", tenant.sue).require()
    assert (kept(erased, "conversations", "unproven"), kept(erased, "contacts", "unproven")) == ([chat], [visitor])
    assert "my matter" in tenant.transcript(chat)


def test_erasing_a_visitor_spares_the_owner_of_a_typed_address(server):
    """A visitor cannot have someone's messages erased by typing their address."""
    tenant = Tenant(server)
    thread = thread_with_a_reply_from_cc(tenant)
    chat = tenant.start(tenant.visitor(), email="okapi@example.org")
    visitor = tenant.get(chat)["customer"]
    tenant.close(chat)
    server.call("DELETE", f"/v1/contacts/{visitor}", tenant.sue).require()
    assert "okapi reply" in tenant.transcript(thread)


def test_export_and_erasure_reach_a_reply_from_cc(server):
    """A reply in another customer's thread is exported and erased with its author. The customer's own text stays."""
    tenant = Tenant(server)
    thread, path = thread_with_a_reply_from_cc(tenant), "/v1/contacts/email:okapi@example.org"
    exported = server.call("GET", f"{path}/export", tenant.sue).require().text
    assert "okapi reply" in exported and "hana asks" not in exported
    server.call("DELETE", path, tenant.sue).require()
    assert "okapi" not in tenant.transcript(thread) + tenant.get(thread).text
    assert "hana asks" in tenant.transcript(thread)


def test_erasure_names_a_held_conversation_of_another_customer(server):
    """Another customer's hold keeps a reply, but does not prevent the rest of its author's erasure."""
    tenant = Tenant(server)
    thread = thread_with_a_reply_from_cc(tenant)
    tenant.post(thread, "/hold", tenant.sue, {"reason": "Case 1"}, "PUT").require()
    erased = server.call("DELETE", "/v1/contacts/email:okapi@example.org", tenant.sue).require()
    assert kept(erased, "conversations", "legal_hold") == [thread]
    assert "okapi reply" in tenant.transcript(thread)


def test_a_legal_hold_covers_a_reply_from_cc(server):
    """A held contact's reply cannot be destroyed by erasing the conversation that it is in."""
    tenant = Tenant(server)
    thread = thread_with_a_reply_from_cc(tenant)
    tenant.close(thread)
    server.call("PUT", "/v1/contacts/email:okapi@example.org/hold", tenant.sue, {"reason": "Case 1"}).require()
    assert server.call("DELETE", f"/v1/conversations/{thread}", tenant.sue).status == 409


def test_erasure_spares_the_emails_to_the_tenants_mailbox(server):
    """Giving a contact the address of the tenant's mailbox does not extend their erasure to other customers' emails."""
    tenant = Tenant(server)
    tenant.email("ken@example.org", "Question", "hello", is_authentic=True, To=f"{tenant.mailbox}, ken@example.net")
    tenant.close(tenant.start(tenant.customer("c7")))
    change = {"add_addresses": [{"channel": "email", "address": tenant.mailbox}]}
    server.call("PATCH", "/v1/contacts/c7", tenant.sue, change).require()
    erased = server.call("DELETE", "/v1/contacts/c7", tenant.sue).require()
    assert "email_headers" not in [removed["kind"] for removed in erased["receipt"]["removed"]]


def test_an_export_omits_the_replies_to_a_copy(server):
    """A customer who names someone else's address gets the survey email, but not that person's reply."""
    tenant = Tenant(server, SURVEY_BY_EMAIL)
    surveyed(tenant, tenant.customer("c7", attributes={"email": "okapi@example.org"}), "okapi@example.org")
    survey, _ = survey_of(tenant, "c7")
    tenant.email("okapi@example.org", "Re: Survey", "okapi reply", to=tenant.reply_address(survey), is_authentic=True)
    require("okapi reply" in tenant.transcript(survey), "the reply went elsewhere")
    exported = server.call("GET", "/v1/contacts/c7/export", tenant.sue).require().text
    assert "two questions" in exported and "okapi reply" not in exported


def test_erasing_a_relay_spares_the_emails_that_it_relayed(server):
    """A web form's address can be a contact. Erasing it keeps the conversations and originals of the form's users."""
    tenant = Tenant(server)
    tenant.close(one_email(tenant, "form@example.net"))
    relayed = one_email(tenant, "form@example.net", "hana asks", Reply_To="hana@example.org")
    second = one_email(tenant, "form@example.net", "ken asks", Reply_To="ken@example.org")
    original = until("the original is stored", lambda: emails(tenant, relayed)[0]["original"])
    until("the other original is stored", lambda: emails(tenant, second)[0]["original"])
    erased = server.call("DELETE", "/v1/contacts/email:form@example.net", tenant.sue).require()
    assert sorted(kept(erased, "conversations", "relayed")) == sorted([relayed, second])
    assert "hana asks" in tenant.transcript(relayed)
    assert emails(tenant, relayed)[0]["original"] == original


@pytest.mark.parametrize(("sender", "note"), [("okapi@example.org", True), ("Ken Okapi <okapi@example.org>", False)])
def test_erasure_reaches_an_imported_third_party(server, sender, note):
    """What a contact wrote in another customer's imported ticket is exported and erased with them."""
    tenant, at_ms = Tenant(server), int(time.time() * 1000) - 600_000
    tenant.close(one_email(tenant, "okapi@example.org"))
    messages = [
        {"at_ms": at_ms, "author": "customer", "text": "hana asks"},
        {"at_ms": at_ms, "author": "third_party", "sender": sender, "note": note, "text": "okapi adds"},
    ]
    line = {"external_id": "1", "contact": {"id": "hana"}, "started_at_ms": at_ms, "closed_at_ms": at_ms + 1000}
    line = json.dumps(line | {"messages": messages}).encode()
    result = tenant.admin("POST", "/import/conversations", line).require()["results"][0]
    require(result["status"] == "imported", result)
    contact = "/v1/contacts/email:okapi@example.org"
    assert "okapi adds" in server.call("GET", f"{contact}/export", tenant.sue).require().text
    server.call("DELETE", contact, tenant.sue).require()
    transcript = tenant.transcript(result["conversation"])
    assert "hana asks" in transcript and "okapi" not in transcript.lower()


def test_erasure_reaches_an_emails_only_to_address(server):
    """An email can be addressed to one person, with the mailbox in Cc."""
    tenant = Tenant(server)
    tenant.close(one_email(tenant, "okapi@example.org"))
    thread = one_email(tenant, "hana@example.org", To="okapi@example.org", Cc=tenant.mailbox)
    server.call("DELETE", "/v1/contacts/email:okapi@example.org", tenant.sue).require()
    assert "okapi" not in tenant.transcript(thread)


def test_erasure_reaches_an_external_participant(server):
    """A contact who was added to another customer's conversation leaves it with their name and address."""
    tenant = Tenant(server)
    tenant.close(one_email(tenant, "okapi@example.org"))
    chat = tenant.start(tenant.customer("hana"))
    tenant.assign(chat)
    courier = {"name": "Okapi Express", "at": {"account": "mail", "address": "okapi@example.org"}}
    tenant.post(chat, "/external-participants", tenant.ann, courier).require()
    server.call("DELETE", "/v1/contacts/email:okapi@example.org", tenant.sue).require()
    assert "okapi" not in (tenant.transcript(chat) + tenant.get(chat).text).lower()


def test_erasure_reaches_an_external_participant_whose_grant_has_ended(server):
    """The conversation no longer has their address, but the erasure still removes their name."""
    tenant = Tenant(server)
    tenant.close(one_email(tenant, "okapi@example.org"))
    chat = tenant.start(tenant.customer("hana"))
    tenant.assign(chat)
    courier = {"name": "Okapi Express", "at": {"account": "mail", "address": "okapi@example.org"}}
    tenant.post(chat, "/external-participants", tenant.ann, courier).require()
    grants = f"/v1/conversations/{chat}/grants"
    (grant,) = server.call("GET", grants, tenant.ann)["grants"]
    server.call("DELETE", f"{grants}/{grant['id']}", tenant.ann).require()
    server.call("DELETE", "/v1/contacts/email:okapi@example.org", tenant.sue).require()
    assert "okapi" not in (tenant.transcript(chat) + tenant.get(chat).text).lower()


def test_erasing_a_conversation_erases_the_recipient_of_its_survey(server):
    """A contact that exists only because of a survey invitation goes with the invitation."""
    tenant = Tenant(server, SURVEY_BY_EMAIL)
    surveyed(tenant, tenant.customer("c7", attributes={"email": "tapir@example.org"}), "tapir@example.org")
    _, recipient = survey_of(tenant, "c7")
    chat = server.call("GET", "/v1/contacts/c7/export", tenant.sue)["conversations"][0]["conversation"]["conversation"]
    erased = server.call("DELETE", f"/v1/conversations/{chat}", tenant.sue).require()
    assert erased["customers"] == [recipient]
    assert server.call("GET", "/v1/contacts/c7", tenant.sue).status == 200


def test_a_reopened_survey_invitation_does_not_block_an_erasure(server):
    """The invitation loses its text, and the receipt names it. The reply is its writer's own, and stays."""
    tenant = Tenant(server, SURVEY_BY_EMAIL)
    surveyed(tenant, tenant.customer("c7", attributes={"email": "gnu@example.org"}), "gnu@example.org")
    survey, _ = survey_of(tenant, "c7")
    tenant.email("gnu@example.org", "Re: Survey", "gnu reply", to=tenant.reply_address(survey), is_authentic=True)
    require("gnu reply" in tenant.transcript(survey), "the reply went elsewhere")
    erased = server.call("DELETE", "/v1/contacts/c7", tenant.sue).require()
    assert kept(erased, "conversations", "open") == [survey]
    assert "gnu reply" in tenant.transcript(survey) and "two questions" not in tenant.transcript(survey)


def test_a_legal_hold_covers_what_is_written_later(server):
    """A held contact's later reply in another customer's thread, and a later survey invitation, are held too."""
    tenant = Tenant(server, SURVEY_BY_EMAIL)
    tenant.close(one_email(tenant, "ibex@example.org"))
    server.call("PATCH", "/v1/contacts/c7", tenant.sue, {"fields": {"notes": "a claim"}}).require()
    for contact in ("email:ibex@example.org", "c7"):
        server.call("PUT", f"/v1/contacts/{contact}/hold", tenant.sue, {"reason": "Case 1"}).require()
    thread = one_email(tenant, "hana@example.org", Cc="ibex@example.org")
    tenant.close(thread)
    surveyed(tenant, tenant.customer("c7", attributes={"email": "kudu@example.org"}), "kudu@example.org")
    for conversation in (thread, survey_of(tenant, "c7")[0]):
        assert server.call("DELETE", f"/v1/conversations/{conversation}", tenant.sue).json["code"] == "legal_hold"


def test_the_address_index_survives_a_move(server):
    """After its tenant has moved to another shard, an erasure still finds a reply from Cc."""
    tenant = Tenant(server)
    thread, path = thread_with_a_reply_from_cc(tenant), f"{tenant.path}/move"
    shard = tenant.admin("GET", "").require()["shard"]
    server.node.ask("POST", path, {"shard": shard % 2 + 1})
    until("the move completes", lambda: server.node.ask("GET", path)["phase"] == "completed", 90)
    server.call("DELETE", "/v1/contacts/email:okapi@example.org", tenant.sue).require()
    assert "okapi" not in tenant.transcript(thread)
