"""Whether erasure, legal holds and exports reach everything that is about a person."""

from harness import require, until
from security.server import Tenant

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
    with tenant.server.connect(tenant.ann):
        chat = tenant.start(token, **attributes)
        tenant.assign(chat)
        tenant.say(chat, tenant.ann, "Hello.").require()
        tenant.close(chat)
        tenant.call("PUT", "/v1/me/presence", tenant.ann, {"presence": {"state": "available"}}).require()
        return until("the survey is sent", lambda: tenant.server.smtp.text_to(address), 60)


AI_AGENT = """
[[llm_provider]]
name = "m"
url = "$WEB/scripted"
model = "m"
[[ai_tool]]
name = "look"
description = "Looks up an order."
approval = "read_only"
confirmation = { en = "Go ahead with {{ order }}?" }
parameters = [{ name = "order" }, { name = "who", from_contact = "id" }]
http = { url = "'$WEB/tool/' + arguments.order + '?who=' + arguments.who" }
[[ai_agent]]
name = "robin"
llm_provider = "m"
tools = ["look"]
[[bot]]
name = "robin"
ai_agent = "robin"
queues = ["general"]
"""


def kept(erased, kind, reason):
    """Returns the IDs that an erasure's receipt lists for a kind and a reason."""
    items = erased["receipt"]["kept"]
    return [name for item in items if (item["kind"], item["reason"]) == (kind, reason) for name in item["ids"]]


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


def test_the_contact_export_has_ai_traces(server):
    """A contact's export has what an AI agent sent to other systems about them."""
    tenant = Tenant(server, AI_AGENT)
    chat = tenant.start(tenant.customer("hana"), "teapot")
    until("the trace has the tool's result", lambda: "marker-from-the-tool" in tenant.get(chat, "/ai-trace").text, 60)
    assert "marker-from-the-tool" in server.call("GET", "/v1/contacts/hana/export", tenant.sue).require().text, (
        "kaiwa stores it, but the export omits it"
    )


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
    before = server.call("GET", "/v1/contacts/c7/export", tenant.sue).require()["conversations"]
    (survey,) = [one["conversation"]["conversation"] for one in before if one["conversation"]["channel"] == "email"]
    tenant.email("okapi@example.org", "Re: Survey", "okapi reply", to=tenant.reply_address(survey), is_authentic=True)
    require("okapi reply" in tenant.transcript(survey), "the reply went elsewhere")
    exported = server.call("GET", "/v1/contacts/c7/export", tenant.sue).require().text
    assert "two questions" in exported and "okapi reply" not in exported
