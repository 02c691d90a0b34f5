"""Whether the retention policy removes inactive contacts and old report data, and nothing else."""

import json
import time

from harness import fake_clock, until
from security.server import Server, Tenant

DAY_MS = 86_400_000


def import_conversation(tenant, customer, started_at_ms):
    """Imports a rated conversation of a contact with a name, and returns its ID."""
    line = {
        "external_id": customer,
        "contact": {"id": customer, "fields": {"name": customer.title()}},
        "queue": "general",
        "agent": "ann",
        "started_at_ms": started_at_ms,
        "closed_at_ms": started_at_ms + 60_000,
        "rating": 4,
        "messages": [{"author": "customer", "at_ms": started_at_ms, "text": "Where is my parcel?"}],
    }
    headers = {"Content-Type": "application/x-ndjson"}
    path = f"{tenant.path}/import/conversations"
    report = tenant.server.node.call_admin("POST", path, json.dumps(line).encode(), headers)
    return report["results"][0]["conversation"]


def days_ago(days):
    """Returns the start of a UTC day, in Unix milliseconds."""
    return (int(time.time() * 1000) // DAY_MS - days) * DAY_MS


def test_an_inactive_contact_is_erased_after_its_conversations(sandbox):
    """A hold, a recent edit or a remaining conversation keeps a contact, and a block outlasts it."""
    server = Server(sandbox, "default")
    tenant = Tenant(server, '[[retention_rule]]\nname = "all"\nretention_days = 100\n')
    key = tenant.api_key("data:erase", "conversations:read", "contacts:read", "contacts:write")
    for customer in ("expired", "held", "edited"):
        import_conversation(tenant, customer, days_ago(80))
    remaining = import_conversation(tenant, "talked", days_ago(1))
    server.call("PUT", "/v1/contacts/held/hold", key, {"reason": "Case 1"}).require()
    tenant.admin("PUT", "/resources/blocklist/abuse", {"contact": "expired"}).require()

    server.node.restart(**fake_clock("+40d"))
    server.node.wait_ready()
    server.call("PATCH", "/v1/contacts/edited", key, {"fields": {"notes": "called back"}}).require()
    policy = {"contact_days": 30}

    def preview():
        counts = tenant.admin("POST", "/retention/policy-preview", policy)
        return [counts[name] for name in ("contacts_erased_now", "contacts_held", "contacts_with_conversations")]

    until("the old conversations expire", lambda: preview() == [1, 1, 1], 90)
    tenant.admin("PUT", "/resources/retention_policy/default", policy).require()

    def status(customer):
        return server.call("GET", f"/v1/contacts/{customer}", key).status

    until("the contact is erased", lambda: status("expired") == 404, 60)
    assert [status(customer) for customer in ("held", "edited", "talked")] == [200, 200, 200]
    assert server.call("GET", f"/v1/conversations/{remaining}", key).status == 200
    assert tenant.admin("GET", "/resources/blocklist/abuse").status == 200
    assert '"by":"admin retention","action":"erase"' in tenant.audit_log()


def test_old_report_data_is_removed_and_reports_say_so(sandbox):
    """The rollups and feedback of an expired day leave the archive, and its conversation stays."""
    server = Server(sandbox, "default")
    tenant = Tenant(server)
    key = tenant.api_key("data:export", "conversations:read", "contacts:read")
    old_ms, recent_ms = days_ago(70), days_ago(2)
    old = import_conversation(tenant, "old", old_ms)
    import_conversation(tenant, "recent", recent_ms)
    server.node.run("archive", "seal")

    def feedback(customer):
        return server.call("GET", f"/v1/contacts/{customer}/export", key)["conversations"][0]["feedback"]

    def kpis(until_ms):
        return tenant.admin("GET", f"/reports?from_ms={old_ms}&until_ms={until_ms}")

    assert feedback("old")
    assert kpis(old_ms + DAY_MS)["rows"]
    policy = {"report_days": 30}
    assert tenant.admin("POST", "/retention/policy-preview", policy)["report_days_removed"] == 1
    tenant.admin("PUT", "/resources/retention_policy/default", policy).require()

    until("the day expires", lambda: kpis(old_ms + DAY_MS).status == 410, 60)
    assert kpis(recent_ms + DAY_MS)["expired_before_ms"] > old_ms
    assert not feedback("old")
    assert feedback("recent")
    assert server.call("GET", f"/v1/conversations/{old}", key).status == 200
    assert "expire_report_data" in tenant.audit_log()

    def metrics():
        return server.node.call_admin("GET", "/metrics").text

    until("the rollups are removed", lambda: 'kaiwa_retention_removed_total{data="report_objects"}' in metrics(), 90)
    until(
        "the segment is rewritten", lambda: 'kaiwa_archive_segment_changes_total{change="rewritten"}' in metrics(), 90
    )
