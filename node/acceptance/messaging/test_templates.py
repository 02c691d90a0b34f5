"""WhatsApp's message templates, which are all that can be sent outside the reply window."""

import time

from harness import CommandError
from messaging.providers import Telegram, WhatsApp
from messaging.shop import eventually, sent

# Campaigns send only by day.
NOON = f"Etc/GMT{time.gmtime().tm_hour - 12:+d}"
CAMPAIGN = f'[[campaign]]\nname = "ready"\naccount = "whatsapp"\ntime_zone = "{NOON}"\nqueue = "support"\n'
ORDER_READY = {
    "id": "1",
    "name": "order_ready",
    "language": "en_US",
    "category": "UTILITY",
    "status": "APPROVED",
    "components": [
        {"type": "HEADER", "format": "TEXT", "text": "Order {{1}}", "example": {"header_text": ["A-1"]}},
        {"type": "BODY", "text": "Hello {{1}}, your order is ready.", "example": {"body_text": [["Ana"]]}},
        {
            "type": "BUTTONS",
            "buttons": [
                {
                    "type": "URL",
                    "text": "Track",
                    "url": "https://shop.example/{{1}}",
                    "example": ["https://shop.example/1"],
                }
            ],
        },
    ],
}
SALE = {
    "id": "2",
    "name": "sale",
    "language": "en_US",
    "category": "MARKETING",
    "status": "PENDING",
    "components": [{"type": "BODY", "text": "Sale!"}],
}
VALUES = {"header.1": "A-4711", "body.1": "Hana", "button.0.url": "4711"}


def with_templates(shop):
    whatsapp = WhatsApp(shop.sandbox)
    whatsapp.templates = [ORDER_READY, SALE]
    return whatsapp


def filled(name="order_ready", values=VALUES):
    return {"name": name, "language": "en_US", "values": values}


def assert_order_ready(message):
    assert message.kind == "template" and (message.content["name"], message.content["language"]["code"]) == (
        "order_ready",
        "en_US",
    ), message
    values = {
        component["type"].lower(): [parameter["text"] for parameter in component["parameters"]]
        for component in message.content["components"]
    }
    assert values == {"header": ["A-4711"], "body": ["Hana"], "button": ["4711"]}, message.content


def test_list_templates(shop):
    """The agent gets all pages of the account's templates with their parameters. Other services have none."""
    whatsapp, telegram = with_templates(shop), Telegram(shop.sandbox)
    shop.open(whatsapp, telegram)
    ready, sale = shop.call("GET", f"{shop.start(whatsapp).path}/templates")["templates"]
    assert (ready["status"], sale["status"], ready["body"]) == (
        "approved",
        "pending",
        "Hello {{1}}, your order is ready.",
    )
    assert {parameter["key"] for parameter in ready["parameters"]} == set(VALUES)
    assert shop.call("GET", f"{shop.start(telegram).path}/templates")["supported"] is False


def test_templates_are_synchronized(shop):
    """When Meta reports that a template was approved, agents see the new status."""
    whatsapp = shop.open(with_templates(shop))

    def statuses():
        return [
            template["status"] for template in shop.call("GET", "/v1/channel-accounts/whatsapp/templates")["templates"]
        ]

    assert statuses() == ["approved", "pending"]
    whatsapp.templates = [ORDER_READY, SALE | {"status": "APPROVED"}]
    update = whatsapp.change("message_template_status_update")
    update["entry"][0]["changes"][0]["value"] = {
        "event": "APPROVED",
        "message_template_id": 2,
        "message_template_name": "sale",
        "message_template_language": "en_US",
    }
    whatsapp.deliver(update)
    eventually("the template is approved", lambda: statuses() == ["approved", "approved"])


def test_template_after_the_window(shop):
    """After 24 hours, free text visibly fails and a template is sent."""
    whatsapp = shop.open(with_templates(shop))
    whatsapp.deliver(whatsapp.text("Hello", timestamp=str(int(time.time()) - 30 * 3600)))
    conversation = shop.conversation()
    response = conversation.try_say("Good morning")
    assert "template" in (conversation.failure()["why"] if response.ok else response.text)
    conversation.say("Hello Hana, your order is ready.", template=filled())
    (message,) = sent(whatsapp)
    assert_order_ready(message)


def test_invalid_template(shop):
    """A template that is unknown, not approved or incomplete is refused before it is stored."""
    conversation = shop.start(shop.open(with_templates(shop)))
    templates = {
        "unknown_template": filled("other"),
        "template_not_approved": filled("sale", {}),
        "invalid_template_values": filled(values={"body.1": "Hana"}),
    }
    for code, template in templates.items():
        response = conversation.try_say("Preview", template=template)
        assert (response.status, response.json.get("code")) == (422, code), response
    assert conversation.texts() == ["Hello"]


def test_campaign_with_free_text(shop):
    """WhatsApp delivers only templates to someone who has not written, so a campaign with free text is refused."""
    whatsapp = with_templates(shop)
    try:
        shop.open(whatsapp, more=f'{CAMPAIGN}text = "Your order is ready."')
    except CommandError as error:
        assert "template" in str(error)  # noqa: PT017 (either loading or sending may be refused)
        return
    response = shop.admin("POST", "/campaigns/ready/messages", {"address": whatsapp.customer})
    assert response.json.get("code") == "template_required", response


def test_campaign_with_a_template(shop):
    """A campaign fills in a template for each recipient, and their answer reaches an agent."""
    values = '{ "header.1" = "A-4711", "body.1" = "{{ name }}", "button.0.url" = "4711" }'
    whatsapp = shop.open(
        with_templates(shop),
        more=f'{CAMPAIGN}template = {{ name = "order_ready", language = "en_US", values = {values} }}',
    )
    shop.admin(
        "POST", "/campaigns/ready/messages", {"address": f"+{whatsapp.customer}", "values": {"name": "Hana"}}
    ).require()
    (message,) = sent(whatsapp)
    assert_order_ready(message)
    assert message.to == whatsapp.customer
    shop.start(whatsapp, "I will come today").shows("I will come today")
