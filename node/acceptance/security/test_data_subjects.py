"""Whether erasure, legal holds and exports reach everything that is about a person."""

from security.server import Tenant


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
