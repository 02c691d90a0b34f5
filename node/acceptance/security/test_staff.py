"""What staff can see outside their queues, and what the audit log records."""

import re

from harness import require, until, within
from security.server import Tenant, agent, period


def closed_private_chat(tenant):
    """Returns the ID of a closed conversation of the customer `hana` in the queue that `ann` does not serve."""
    chat = tenant.start(tenant.customer("hana"), "sensitive message", topic="private", diagnosis="sensitive answer")
    tenant.assign(chat, "bob")
    tenant.post(chat, "/attributes", tenant.bob, {"attributes": {"summary": "sensitive summary"}}, "PATCH").require()
    tenant.close(chat)
    require(tenant.get(chat, "/entries", tenant.ann).status == 404, "ann can already read it")
    return chat


def leaks(server, chat, token):
    """Returns the routes that show the content of `closed_private_chat`."""
    paths = [f"conversations/{chat}{path}" for path in ("", "/entries", "/export")]
    paths += ["conversations", "contacts", "contacts/hana", "contacts/hana/conversations", "search?text=sensitive"]
    return [path for path in paths if re.search(r"sensitive \w+", server.call("GET", f"/v1/{path}", token).text)]


def test_starting_a_chat_does_not_open_other_queues(server):
    """An agent cannot read a customer's history in other queues by starting a conversation with that customer."""
    tenant = Tenant(server)
    chat = closed_private_chat(tenant)
    with server.connect(tenant.ann):
        server.call("POST", "/v1/me/sign-in", tenant.ann, {"presence": {"state": "available"}}).require()
        if server.call("POST", "/v1/conversations", tenant.ann, {"customer": "hana"}).ok:
            until("the chat is offered to her", lambda: server.call("GET", "/v1/me", tenant.ann)["conversations"])
        assert not (found := leaks(server, chat, tenant.ann)), found


def test_contact_history_does_not_show_other_queues(server):
    """A contact's history shows no answers or summaries from other queues, even to the customer's current agent."""
    tenant = Tenant(server)
    chat = closed_private_chat(tenant)
    assert not (found := leaks(server, chat, tenant.ann)), found
    assert "hana" not in server.call("GET", "/v1/contacts", tenant.ann).text, (
        "an agent without chats can list the contact"
    )
    tenant.assign(tenant.start(tenant.customer("hana")))
    assert not (found := leaks(server, chat, tenant.ann)), f"while serving the customer: {found}"


def test_team_limits_a_supervisor(server):
    """A supervisor whose team lists one queue sees no conversations or contacts of another."""
    team = '[[team]]\nname = "front"\nqueues = ["general"]\n'
    tenant = Tenant(server, team + agent("tom", "general", 'role = "supervisor"\nteams = ["front"]'))
    chat, tom = closed_private_chat(tenant), tenant.token("supervisor", "tom")
    require(leaks(server, chat, tenant.sue), "a supervisor without a team sees nothing")
    assert not (found := leaks(server, chat, tom)), found
    assert not server.call("DELETE", "/v1/contacts/hana", tom).ok, "he erased the contact"


def test_emailing_a_transcript_is_audited(server):
    """Emailing someone else's conversation to an arbitrary address leaves a record in the audit log."""
    tenant = Tenant(server)
    chat = tenant.start(tenant.customer("hana"), "my private matter")
    tenant.close(chat)
    # The `view` record must not be mistaken for the one under test.
    tenant.get(chat, "/entries").require()
    before = tenant.audit_log()
    tenant.post(chat, "/transcript", tenant.sue, {"address": "outside@example.net"}).require()
    until("the transcript arrives", lambda: "private matter" in server.smtp.text_to("outside@example.net"))
    assert tenant.audit_log() != before, "the audit log is unchanged"


def test_sensitive_actions_are_audited(server):
    """Changes to contacts, files and permissions, exports and sign-ins each leave a record in the audit log."""
    tenant = Tenant(server).with_sso(agent_claim="name")
    hana = tenant.customer("hana")
    chat = tenant.start(hana)
    tenant.assign(chat)
    tenant.start(tenant.customer("ken"))
    file = "/v1/files/" + tenant.upload(chat, hana, "a.txt", b"text")["file"]
    # The `view` record must not be mistaken for one under test.
    server.call("GET", file, tenant.sue).require()
    address = {"add_addresses": [{"channel": "email", "address": "x@example.net"}]}
    actions = {
        "adding an address": lambda: server.call("PATCH", "/v1/contacts/hana", tenant.ann, address).require(),
        "merging": lambda: server.call("POST", "/v1/contacts/hana/merge", tenant.sue, {"merged_id": "ken"}).require(),
        "deleting a file": lambda: server.call("DELETE", file, tenant.sue).require(),
        "signing in": lambda: tenant.session("ann"),
        "creating an API key": lambda: tenant.api_key("reports:read"),
        "exporting history": lambda: server.call(
            "GET", f"{tenant.path}/history/conversations?{period()}", tenant.sue
        ).require(),
    }
    missing = []
    for name, act in actions.items():
        before = tenant.audit_log()
        act()
        if not within(2, lambda: tenant.audit_log() != before):
            missing.append(name)
    assert not missing, f"no record of: {missing}"


def test_csv_reports_contain_no_formulas(server):
    """No cell of a CSV report starts with a character that makes a spreadsheet evaluate it."""
    names = ("=1+1", "@SUM(2)")
    tenant = Tenant(server, "".join(f'[[queue]]\nname = "{name}"\n' + agent(name, name) for name in names))
    queues = {queue["settings"]["name"]: queue["id"] for queue in tenant.admin("GET", "/queues")["queues"]}
    for name in names:
        chat = server.call("POST", "/v1/conversations", tenant.sue, {"customer": "hana", "queues": [queues[name]]})[
            "receipt"
        ]["conversation"]
        tenant.assign(chat, name)
        tenant.close(chat)
    for grouping in ("queue", "agent"):
        report = server.call("GET", f"/v1/reports?{period()}&by={grouping}&format=csv", tenant.sue).require().text
        require(all(name in report for name in names), f"the names are not in the report: {report}")
        assert not re.search(r'(^|,)"?[=@]', report, re.MULTILINE), report
