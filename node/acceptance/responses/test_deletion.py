"""Checks that a deletion or an erasure removes nothing that is still needed."""

import pytest

from harness import until, within
from responses.desk import Desk, closed_office, field_is, sla

TARGETS = """
[[tag]]
name = "vip"
[[team]]
name = "gold"
[[conversation_field]]
name = "plan"
[[queue]]
name = "spare"
"""
KINDS = ["tag", "team", "field", "agent", "queue"]
# Longer than `CACHE_TTL`, for which a node may use an outdated block list.
BLOCK_LIST_S = 7


def deletion(desk, kind):
    """Tries to delete the target of one kind, and returns the status and the error code."""
    paths = {
        "tag": "/resources/tag/vip",
        "team": "/resources/team/gold",
        "field": "/resources/conversation_field/plan",
        "agent": f"/agents/{desk.ids['bob']}",
        "queue": f"/queues/{desk.ids['spare']}",
        "calendar": f"/calendars/{desk.admin('GET', '/calendars')['calendars'][0]['id']}",
    }
    response = desk.admin("DELETE", paths[kind])
    return response.status, response.json.get("code")


@pytest.fixture(scope="module")
def conditions_desk(server, module_sandbox):
    """A tenant in which only a rule's condition names each target."""
    desk = Desk(server, module_sandbox, TARGETS + closed_office())
    values = {"tag": "vip", "team": "gold", "field.plan": "gold"}
    for field, value in (values | {"assignee": desk.ids["bob"], "queue": desk.ids["spare"]}).items():
        desk.add_rule("note_added", {"type": "set_priority", "priority": 9}, conditions=[field_is(field, value)])
    return desk


@pytest.fixture(scope="module")
def actions_desk(server, module_sandbox):
    """A tenant in which only a rule's action or an SLA policy names each target."""
    desk = Desk(server, module_sandbox, TARGETS + closed_office() + sla(first_response="1h", calendar="office"))
    desk.add_rule(
        "note_added",
        {"type": "add_tags", "tags": ["vip"]},
        {"type": "assign_team", "team": "gold"},
        {"type": "set_field", "field": "plan", "value": "gold"},
        {"type": "assign_agent", "agent": desk.ids["bob"]},
        {"type": "move_to_queue", "queue": desk.ids["spare"]},
    )
    return desk


@pytest.mark.parametrize("kind", KINDS)
def test_what_a_condition_names_cannot_be_deleted(conditions_desk, kind):
    assert deletion(conditions_desk, kind) == (409, "in_use")


@pytest.mark.parametrize("kind", [*KINDS, "calendar"])
def test_what_an_action_or_an_sla_needs_cannot_be_deleted(actions_desk, kind):
    assert deletion(actions_desk, kind) == (409, "in_use")


def test_block_of_a_merged_address_outlasts_erasure(open_desk):
    desk = open_desk()
    email, chat = desk.email(), desk.chat()
    for conversation in (email, chat):
        desk.update("sue", conversation, status="resolved")
    desk.call("sue", "POST", "/contacts/eve/merge", {"merged_id": desk.view(email)["customer"]})
    scopes = ["contacts:read", "contacts:write", "blocklist:write", "data:erase"]
    key = desk.admin("POST", "/api-keys", {"name": "privacy", "scopes": scopes})["secret"]
    until("the key is accepted", lambda: desk.node.call("GET", "/v1/contacts/eve", key).status != 401)
    desk.node.call("PUT", "/v1/contacts/eve/block", key, {}).require()
    until("the merged address is blocked", lambda: not desk.accepts_email(), interval_s=1)
    # A probe that arrived before the block started a conversation.
    for view in desk.call("sue", "GET", "/conversations")["conversations"]:
        desk.update("sue", view["conversation"], status="resolved")
    desk.node.call("DELETE", "/v1/contacts/eve", key).require()
    assert not within(BLOCK_LIST_S, desk.accepts_email, 1)
