"""Whatever leaves the workspace or copies data in bulk is in the audit log, without personal content."""

import json

from harness import until
from security.server import Tenant


def audited(tenant, act):
    """Returns the actions, other than views, that the audit log gains while `act` runs."""
    before = len(tenant.audit_log().splitlines())
    act()
    actions = [json.loads(line)["action"] for line in tenant.audit_log().splitlines()[before:]]
    return [action for action in actions if action != "view"]


def assigned_email(tenant, **more):
    """Returns the conversation of an email from `hana@example.org`, assigned to `ann`."""
    tenant.email("hana@example.org", "Question", "sensitive message", is_authentic=True, **more)
    email = tenant.conversations("email")[-1]
    tenant.assign(email)
    return email


def send(tenant, email, **request):
    """Sends an email as `ann`, and returns the audit actions."""
    return audited(tenant, lambda: tenant.post(email, "/emails", tenant.ann, request).require())


def test_forwarding_is_audited(server):
    """Forwarding a customer's email and files to an outside address leaves a record."""
    tenant = Tenant(server)
    email = assigned_email(tenant, attachment=b"a passport")
    to, files = [{"address": "forwarded@example.net"}], list(tenant.files(email).values())
    assert send(tenant, email, mode="forward", to=to, body={"text": ""}, attachments=files) == ["forward_email"]
    until("the forward arrives", lambda: "sensitive message" in server.smtp.text_to("forwarded@example.net"))
    assert "forwarded@" not in tenant.audit_log()


def test_a_reply_is_audited_only_if_it_has_a_new_recipient(server):
    """A reply to the customer is ordinary traffic, but a copy to an outside address leaves a record."""
    tenant = Tenant(server)
    email = assigned_email(tenant)
    reply = {"mode": "reply", "to": [{"address": "hana@example.org"}], "body": {"text": "Hello"}}
    assert send(tenant, email, **reply) == []
    for field in ("to", "cc", "bcc"):
        recipients = [*reply.get(field, []), {"address": f"{field}@example.net"}]
        assert send(tenant, email, **{**reply, field: recipients}) == ["email_outside_recipient"], field


def test_copying_all_contacts_is_audited(server):
    """Reading the sync list of contacts leaves one record, however many pages are read."""
    tenant = Tenant(server)
    tenant.start(tenant.customer("hana", attributes={"email": "hana@example.org"}))

    def read():
        server.call("GET", "/v1/changes/contacts?limit=500", tenant.sue).require()

    assert audited(tenant, read) == ["sync_contacts"]
    assert audited(tenant, read) == []


def test_changing_a_contacts_fields_is_audited(server):
    """Setting or deleting a contact's notes leaves a record that has neither the notes nor the customer ID."""
    tenant = Tenant(server)
    tenant.assign(tenant.start(tenant.customer("hana")))
    for notes in ("promised a refund", None):

        def change(notes=notes):
            server.call("PATCH", "/v1/contacts/hana", tenant.ann, {"fields": {"notes": notes}}).require()

        assert audited(tenant, change) == ["update_contact"]
    assert "refund" not in tenant.audit_log() and "hana" not in tenant.audit_log()
