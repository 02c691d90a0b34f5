"""A value that a rule or a flow derives is as trusted as its weakest source."""

import pytest

from harness import until
from security.server import Tenant, ai_agent

RULE = """
[[conversation_field]]
name = "account"
[[automation_rule]]
name = "copy"
title = "Set the account"
trigger = { type = "conversation_created" }
actions = [{ type = "set_field", field = "account", value = "TEMPLATE" }]
"""


@pytest.mark.parametrize(
    ("order", "template", "is_verified"),
    [
        ("copied", "{{ subject }}", False),
        ("chosen", "{% if subject == 'typed' %}a{% else %}b{% endif %}", False),
        ("constant", "house", True),
        ("numbered", "case-{{ number }}", True),
    ],
)
def test_a_rule_does_not_verify_typed_text(server, order, template, is_verified):
    """A field that a rule filled reaches an AI tool as a verified detail only if the rule read nothing unverified."""
    tenant = Tenant(server, ai_agent("attributes.field.account") + RULE.replace("TEMPLATE", template))
    customer = tenant.customer("hana")
    chat = server.call("POST", "/v1/conversations", customer, {"attributes": {"subject": "typed"}})["id"]

    def turns():
        return len(tenant.get(chat, "/ai-trace")["turns"])

    until("the rule has run and the bot has greeted", lambda: tenant.get(chat).json.get("fields") and turns())
    tenant.say(chat, customer, order).require()
    until("the bot has answered", lambda: turns() > 1)
    assert bool(server.web.received(f"/tool/{order}")) == is_verified
    assert tenant.get(chat)["field_verification"]["account"]["verified"] == is_verified


FLOW = """
[[flow]]
name = "intake"
[[flow.steps]]
say.en = "Which plan?"
ask = { save_to = "said" }
[[flow.steps]]
STEP
[[flow.steps]]
say.en = "Anything else?"
ask = { save_to = "more" }
[[flow.steps]]
when = "has(trusted.plan)"
set = { privileged = "true" }
[[flow.steps]]
set = { finished = "true" }
handoff = {}
[[bot]]
name = "robin"
flow = "intake"
queues = ["general"]
"""
LOOKUP = """http_request = { url = "'$WEB/tool/plan?who=' + KEY", set = { plan = "size([answer])" }MORE }"""


@pytest.mark.parametrize(
    ("step", "is_verified"),
    [
        ('set = { plan = "attributes.said" }', False),
        ("""set = { plan = "text == 'gold' ? 1 : 2" }""", False),
        ("""set = { plan = "'gold'" }""", True),
        ('set = { plan = "attributes.said" }\nvouch = true', True),
        (LOOKUP.replace("KEY", "attributes.said").replace("MORE", ""), False),
        (LOOKUP.replace("KEY", "attributes.said").replace("MORE", ", vouch = true"), True),
        (LOOKUP.replace("KEY", "trusted.account").replace("MORE", ""), True),
    ],
    ids=["copied", "chosen", "constant", "vouched", "typed_lookup", "vouched_lookup", "signed_lookup"],
)
def test_a_flow_does_not_verify_typed_text(server, step, is_verified):
    """What a flow stores is trusted in a later turn, and shown as verified, only if it read nothing unverified."""
    tenant = Tenant(server, FLOW.replace("STEP", step))
    customer = tenant.customer("hana", attributes={"account": "a1"})
    chat = tenant.start(customer)
    for question, answer in (("Which plan?", "gold"), ("Anything else?", "gift wrap")):
        until(f"the bot has asked {question}", lambda: question in str(tenant.get(chat, "/entries").json))
        tenant.say(chat, customer, answer).require()
    until("the flow has finished", lambda: "staff.finished" in tenant.get(chat)["attributes"])
    conversation = tenant.get(chat)
    assert ("staff.privileged" in conversation["attributes"]) == is_verified
    assert conversation["attribute_verification"]["staff.plan"]["verified"] == is_verified


@pytest.mark.parametrize(("vouch", "warns"), [("", True), ("vouch = true", False)])
def test_the_linter_names_a_rule_that_trusts_typed_text(server, vouch, warns):
    """A rule that tests `trusted.plan` gets a warning if a flow derives that value without vouching for it."""
    rule = """[[rule]]\nname = "gold"\nwhen = "trusted.plan == 'gold'"\nqueues = ["private"]\n"""
    rule += """
[[tag]]
name = "gold"
[[automation_rule]]
name = "perk"
title = "Tag gold customers"
trigger = { type = "conversation_created" }
conditions.all = [{ field = "trusted.plan", operator = "is", values = ["gold"] }]
actions = [{ type = "add_tags", tags = ["gold"] }]
"""
    tenant = Tenant(server, FLOW.replace("STEP", f'set = {{ plan = "attributes.said" }}\n{vouch}') + rule)
    assert ("trusted_attribute_unverified" in tenant.load_output) == warns
    assert ("unverified]: automation rule `perk`" in tenant.load_output) == warns
