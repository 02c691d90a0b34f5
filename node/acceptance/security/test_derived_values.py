"""A value that a rule derives is as trusted as its weakest source."""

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
