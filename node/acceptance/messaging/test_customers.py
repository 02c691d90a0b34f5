"""Who the customer is, and which account their message belongs to."""

from messaging.providers import Instagram, Line, Messenger, Slack, Telegram, Twilio, Viber, WhatsApp, X
from messaging.providers.base import NAME
from messaging.providers.line import GROUP
from messaging.shop import eventually, for_each, sent

OTHER_NUMBER = "999888777"


def assert_known_as(shop, provider, address):
    known = {"customer": "ana", "update": {"add_addresses": [{"channel": provider.channel, "address": address}]}}
    shop.admin("POST", "/contacts", {"customers": [known]}).require()
    assert (customer := shop.start(provider).customer) == "ana", (
        f"the contact with {address} writes from {provider.customer} and is {customer}"
    )


def test_customer_without_number(shop):
    """Someone with a WhatsApp username and no number is answered at their business-scoped ID."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    whatsapp.hide_number()
    _, reply = shop.answered(whatsapp)
    assert reply.request["recipient"] == whatsapp.user_id


def test_number_hidden_later(shop):
    """The same business-scoped ID, first with a number and then without, is one customer."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    whatsapp.write("One")
    whatsapp.hide_number()
    assert shop.start(whatsapp, "Two").texts() == ["One", "Two"]


def test_number_revealed_later(shop):
    """The same business-scoped ID, first without a number and then with one, is one customer."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    whatsapp.hide_number()
    whatsapp.write("One")
    whatsapp.customer = WhatsApp.customer
    assert shop.start(whatsapp, "Two").texts() == ["One", "Two"]


def test_known_number_with_plus(shop):
    """A contact with an E.164 number is recognized, although WhatsApp writes numbers without the plus sign."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    whatsapp.customer = "447700900123"
    assert_known_as(shop, whatsapp, "+447700900123")


def test_known_brazilian_number(shop):
    """WhatsApp reports older Brazilian accounts without the ninth digit of their number."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    whatsapp.customer = "553188880101"
    assert_known_as(shop, whatsapp, "+5531988880101")


def test_known_mexican_number(shop):
    """WhatsApp reports Mexican mobile numbers with a 1 after the country code."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    whatsapp.customer = "5215555550101"
    assert_known_as(shop, whatsapp, "+525555550101")


def test_other_business_number(shop):
    """A Meta app has one webhook URL for all its numbers. A message to an unknown number is refused and reported."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    payload = whatsapp.batch(whatsapp.message("text", {"body": "Is this the bakery?"}), number=OTHER_NUMBER)
    assert whatsapp.post(whatsapp.webhook(payload)).status == 422 and not shop.conversations()
    eventually("the page shows the problem", lambda: "unknown_account" in shop.problems(whatsapp))


def test_other_page_or_number(shop):
    """A message to another Facebook page or Twilio number does not reach this account."""
    messenger, twilio = shop.open_all([Messenger, Twilio])
    messenger.account_id = "56"
    assert messenger.post(messenger.webhook(messenger.text("Hello"))).status == 422
    assert twilio.post(twilio.webhook(twilio.text("Hello", To="+15550100101"))).status == 422
    assert not shop.conversations()


def assert_separate(shop, main, outlet):
    bicycle = shop.start(main, "About my bicycle")
    outlet.write("About the tent")
    (tent,) = [conversation for conversation in shop.conversations() if conversation.path != bicycle.path]
    assert (bicycle.texts(), tent.texts()) == (["About my bicycle"], ["About the tent"])
    bicycle.say("Your bicycle is ready.")
    eventually("the agent can reply", lambda: tent.try_say("Your tent is ready.").ok)
    assert [sent(provider)[0].content for provider in (main, outlet)] == [
        "Your bicycle is ready.",
        "Your tent is ready.",
    ]


def test_two_brands(shop):
    """One person writes to two numbers of a tenant. The conversations stay apart, and each replies from its number."""
    shop.open(WhatsApp(shop.sandbox), WhatsApp(shop.sandbox, "outlet", number=OTHER_NUMBER))
    assert_separate(shop, *shop.providers)


def test_two_brands_at_one_url(shop):
    """Meta sends the events of both numbers to one URL, and each reaches the account of the number in the event."""
    main, outlet = WhatsApp(shop.sandbox), WhatsApp(shop.sandbox, "outlet", number=OTHER_NUMBER)
    shop.open(main, outlet)
    outlet.webhook_url = main.webhook_url
    assert_separate(shop, main, outlet)


def test_two_telegram_bots(shop):
    """A Telegram user has the same ID with every bot. Their conversations with two bots stay apart."""
    shop.open(Telegram(shop.sandbox), Telegram(shop.sandbox, "outlet"))
    assert_separate(shop, *shop.providers)


def test_display_names(shop):
    """A customer has a name. If the webhook has none, as on LINE, it comes from the service's profile endpoint."""

    def check(provider):
        conversation = shop.start(provider)
        eventually("the agent sees the name", lambda: conversation.attributes().get("name") == NAME)

    for_each(shop.open_all([WhatsApp, Messenger, Instagram, Line, Telegram, Slack, Viber, X]), check)


def test_group_message(shop):
    """What someone writes in a group is not mixed into their private conversation, and the reply goes to the group."""

    def check(provider):
        private = shop.start(provider, "About my invoice")
        address, fields = {
            "line": lambda: (GROUP, {"source": provider.in_group()}),
            "telegram": lambda: ("-1001", {"chat": {"id": -1001, "type": "supergroup", "title": "Neighbors"}}),
            "slack": lambda: ("C01", {"channel": "C01", "channel_type": "channel"}),
        }[provider.service]()
        provider.deliver(provider.text("Lunch, anyone?", **fields))
        (group,) = [conversation for conversation in shop.conversations(provider) if conversation.path != private.path]
        assert (private.texts(), group.texts()) == (["About my invoice"], ["Lunch, anyone?"])
        assert group.events("message")[0]["member"]
        eventually("the agent can reply", lambda: group.try_say("At noon.").ok)
        assert sent(provider)[0].to == address

    for_each(shop.open_all([Line, Telegram, Slack]), check)


def test_same_message_id_in_two_chats(shop):
    """Telegram numbers the messages of each chat separately, so equal numbers are not duplicates."""
    telegram = shop.open(Telegram(shop.sandbox))
    for telegram.customer in ("7001", "7002"):
        telegram.deliver(telegram.text("Hello", message_id=1))
    assert len(shop.conversations()) == 2
