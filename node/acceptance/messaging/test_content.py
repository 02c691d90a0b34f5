"""What the agent sees of each kind of message and event."""

import json
import time

from messaging.providers import Instagram, KakaoTalk, Line, Messenger, Slack, Telegram, Viber, WeChat, WhatsApp, X
from messaging.providers.base import LATITUDE, LONGITUDE, picture
from messaging.providers.whatsapp import DISPLAY_NUMBER
from messaging.providers.x import ACCOUNT
from messaging.shop import eventually, for_each


def assert_shown(shop, provider, payload, *words):
    provider.deliver(payload)
    shop.conversation(provider).shows(*words)


def reaction_to(provider, reply, emoji, name):
    match provider:
        case WhatsApp():
            return provider.event("reaction", {"message_id": f"wamid.{reply.id}", "emoji": emoji})
        case Messenger():
            return provider.event(
                reaction={"mid": f"m.{reply.id}", "action": "react", "reaction": "other", "emoji": emoji}
            )
        case Telegram():
            change = {"old_reaction": [], "new_reaction": [{"type": "emoji", "emoji": emoji}], "date": int(time.time())}
            return provider.update(
                "message_reaction", {"chat": provider.chat(), "user": provider.user(), "message_id": reply.id} | change
            )
    item = {"type": "message", "channel": "D01", "ts": provider.confirm(reply).body["ts"]}
    return provider.event(
        type="reaction_added", user=provider.customer, reaction=name, item=item, event_ts=f"{time.time():.6f}"
    )


def test_shared_contact(shop):
    """A contact card shows its name and number."""
    whatsapp, telegram, viber = shop.open_all([WhatsApp, Telegram, Viber])
    name, number = "Rui Costa", "+44 7700 900456"
    assert_shown(
        shop,
        whatsapp,
        whatsapp.event("contacts", [{"name": {"formatted_name": name}, "phones": [{"phone": number}]}]),
        name,
        "900456",
    )
    assert_shown(
        shop,
        telegram,
        telegram.message(contact={"first_name": "Rui", "last_name": "Costa", "phone_number": number}),
        name,
        "900456",
    )
    assert_shown(shop, viber, viber.message("contact", contact={"name": name, "phone_number": number}), name, "900456")


def test_location(shop):
    """A location shows its coordinates."""
    for provider in shop.open_all([WhatsApp, Line, Telegram, Viber, WeChat]):
        provider.deliver(provider.location())
        (item,) = shop.conversation(provider).items()
        assert (float(item["latitude"]), float(item["longitude"])) == (LATITUDE, LONGITUDE), item


def test_catalog_order(shop):
    """An order from the catalog shows what was ordered, and a payment its amount."""
    whatsapp, telegram = shop.open_all([WhatsApp, Telegram])
    products = [{"product_retailer_id": "TEAPOT-BLUE", "quantity": 2, "item_price": 19, "currency": "EUR"}]
    order = {"catalog_id": "1", "text": "Gift wrap, please", "product_items": products}
    assert_shown(shop, whatsapp, whatsapp.event("order", order), "TEAPOT-BLUE", "Gift wrap")
    payment = {
        "currency": "EUR",
        "total_amount": 3850,
        "invoice_payload": "TEAPOT-BLUE",
        "telegram_payment_charge_id": "1",
        "provider_payment_charge_id": "2",
    }
    assert_shown(shop, telegram, telegram.message(successful_payment=payment), "TEAPOT-BLUE", "38.50 EUR")


def test_form_answers(shop):
    """A completed form shows its answers."""
    whatsapp, telegram, kakaotalk = shop.open_all([WhatsApp, Telegram, KakaoTalk])
    answers = json.dumps({"order": "A-4711", "flow_token": "t"})
    reply = {"type": "nfm_reply", "nfm_reply": {"name": "flow", "body": "Sent", "response_json": answers}}
    assert_shown(shop, whatsapp, whatsapp.event("interactive", reply), "A-4711")
    assert_shown(shop, telegram, telegram.message(web_app_data={"data": answers, "button_text": "Return"}), "A-4711")
    request = kakaotalk.text("Return it")
    request["action"]["params"] = {"order": "A-4711"}
    assert_shown(shop, kakaotalk, request, "A-4711", "Return it")


def test_picked_date(shop):
    """LINE's date picker shows the date."""
    line = shop.open(Line(shop.sandbox))
    assert_shown(
        shop,
        line,
        line.event("postback", postback={"data": "action=book", "params": {"datetime": "2027-01-15T10:30"}}),
        "2027-01-15",
    )


def test_buttons(shop):
    """A selected button or list entry shows the label that the customer saw."""
    whatsapp, messenger, slack = shop.open_all([WhatsApp, Messenger, Slack])
    row = {"type": "list_reply", "list_reply": {"id": "size-4", "title": "Huge", "description": "Two liters"}}
    assert_shown(shop, whatsapp, whatsapp.event("interactive", row), "Huge", "size-4")
    assert_shown(
        shop,
        messenger,
        messenger.event(postback={"mid": "m.1", "title": "Huge", "payload": "size-4"}),
        "Huge",
        "size-4",
    )
    assert_shown(shop, slack, slack.choice("Huge"), "Huge")


def test_quoted_reply(shop):
    """A reply to an earlier message refers to that message's entry."""

    def check(provider):
        conversation, reply = shop.answered(provider, "The blue one is 19 euros.")
        match provider:
            case WhatsApp():
                payload = provider.text("This one", context={"from": DISPLAY_NUMBER, "id": f"wamid.{reply.id}"})
            case Messenger():
                payload = provider.message(text="This one", reply_to={"mid": f"m.{reply.id}"})
            case Line():
                payload = provider.event(
                    "message", message=provider.content("text", text="This one", quotedMessageId=str(reply.id))
                )
            case _:
                payload = provider.text(
                    "This one", reply_to_message=provider.confirm(reply).body["result"] | {"text": reply.content}
                )
        provider.deliver(payload)
        assert [event["target"] for event in conversation.events("message")] == [conversation.reply_seq], (
            conversation.entries()
        )

    for_each(shop.open_all([WhatsApp, Messenger, Instagram, Line, Telegram]), check)


def test_edited_message(shop):
    """A correction reaches the agent and refers to the original. LINE reports edits only in groups."""

    def check(provider):
        wrong, right = "Deliver to house 12", "Deliver to house 21"
        match provider:
            case WhatsApp():
                original = provider.text(wrong, id="wamid.5")
                edit = provider.event(
                    "edit", {"original_message_id": "wamid.5", "message": {"type": "text", "text": {"body": right}}}
                )
            case Messenger():
                original, edit = (
                    provider.message(mid="m.5", text=wrong),
                    provider.event(message_edit={"mid": "m.5", "text": right, "num_edit": 1}),
                )
            case Line():
                kinds = {"message": wrong, "messageEdited": right}.items()
                original, edit = (
                    provider.event(
                        kind, source=provider.in_group(), message=provider.content("text", id="5", text=text)
                    )
                    for kind, text in kinds
                )
            case Telegram():
                original, edit = (
                    provider.text(wrong, message_id=5),
                    provider.message("edited_message", message_id=5, text=right, edit_date=int(time.time())),
                )
            case _:
                original = provider.text(wrong)
                changed = {"type": "message", "user": provider.customer, "ts": original["event"]["ts"]}
                edit = provider.message(
                    subtype="message_changed",
                    message=changed | {"text": right},
                    previous_message=changed | {"text": wrong},
                )
        for payload in (original, edit, edit):
            provider.deliver(payload)
        conversation = shop.conversation(provider)
        (message,), (event,) = conversation.entries("message"), conversation.events("edit")
        assert (event["target"], event["action"]["message"]["text"]) == (message["seq"], right), event

    for_each(shop.open_all([WhatsApp, Messenger, Line, Telegram, Slack]), check)


def test_deleted_message(shop):
    """A message that the customer withdraws is no longer shown."""

    def check(provider):
        text = "My password is tulip"
        match provider:
            case WhatsApp():
                original, deletion = (
                    provider.text(text, id="wamid.5"),
                    provider.event("revoke", {"original_message_id": "wamid.5"}),
                )
            case Instagram():
                original, deletion = (
                    provider.message(mid="m.5", text=text),
                    provider.message(mid="m.5", is_deleted=True),
                )
            case _:
                original = provider.event("message", message=provider.content("text", id="5", text=text))
                deletion = provider.event("unsend", unsend={"messageId": "5"})
        provider.deliver(original)
        conversation = shop.conversation(provider)
        provider.deliver(deletion)
        assert conversation.events("deletion")
        eventually("the text is gone", lambda: "tulip" not in str(conversation.entries()))

    for_each(shop.open_all([WhatsApp, Instagram, Line]), check)


def test_reaction(shop):
    """A reaction shows its emoji, and refers to the reply that it is for."""

    def check(provider):
        conversation, reply = shop.answered(provider, "Shall I cancel it?")
        provider.deliver(reaction_to(provider, reply, "👎", "-1"))
        (event,) = conversation.events("reaction")
        assert event["target"] == conversation.reply_seq and event["action"]["emoji"] in ("👎", ":-1:"), event

    for_each(shop.open_all([WhatsApp, Messenger, Instagram, Telegram, Slack]), check)


def test_reaction_after_close(shop):
    """A thumbs-up for the goodbye puts nobody in the queue."""

    def check(provider):
        conversation, reply = shop.answered(provider, "Goodbye!")
        conversation.close()
        provider.deliver(reaction_to(provider, reply, "👍", "+1"))
        assert not shop.conversations(provider)

    for_each(shop.open_all([WhatsApp, Messenger, Telegram, Slack]), check)


def test_service_notice(shop):
    """A service's notice, such as a changed auto-delete timer or a new follower, starts no conversation."""
    telegram, line, viber, wechat, slack, messenger = shop.open_all([Telegram, Line, Viber, WeChat, Slack, Messenger])
    telegram.deliver(telegram.message(message_auto_delete_timer_changed={"message_auto_delete_time": 86400}))
    telegram.deliver(telegram.message(pinned_message=telegram.text("Hello")["message"]))
    line.deliver(line.event("follow", follow={"isUnblocked": False}))
    line.deliver(line.event("unfollow"))
    viber.deliver(viber.event("subscribed", user={"id": viber.customer, "name": "Mio"}))
    wechat.deliver(wechat.event("event", Event="subscribe"))
    slack.deliver(
        slack.message(
            user=slack.customer,
            text="<@U01> has joined the channel",
            subtype="channel_join",
            channel="C01",
            channel_type="channel",
        )
    )
    messenger.deliver(messenger.event(read={"watermark": 1}))
    assert not shop.conversations()


def test_ad_referral(shop):
    """Agents and rules know which ad or link a customer came from."""
    whatsapp, messenger, telegram = shop.open_all([WhatsApp, Messenger, Telegram])
    referral = {
        "source_type": "ad",
        "source_id": "120000000001",
        "source_url": "https://example.org/ad",
        "headline": "Winter tents",
        "ctwa_clid": "c1",
    }
    whatsapp.deliver(whatsapp.text("Can I get more info on this?", referral=referral))
    # Messenger reports the click before the customer writes.
    messenger.deliver(
        messenger.event(
            referral={
                "source": "ADS",
                "type": "OPEN_THREAD",
                "ad_id": "120000000001",
                "ads_context_data": {"ad_title": "Winter tents"},
            }
        )
    )
    assert not shop.conversations(messenger)
    messenger.write("Can I get more info on this?")
    for provider in (whatsapp, messenger):
        attributes = shop.conversation(provider).attributes()
        assert (attributes.get("referral_title"), attributes.get("referral_id")) == ("Winter tents", "120000000001"), (
            attributes
        )
    assert_shown(
        shop,
        telegram,
        telegram.text("/start winter-tents", entities=[{"type": "bot_command", "offset": 0, "length": 6}]),
        "winter-tents",
    )


def test_shared_link(shop):
    """A link or a story that is shared on Messenger or Instagram has no text, only an attachment."""
    messenger, instagram = shop.open_all([Messenger, Instagram])
    link = {"type": "fallback", "payload": {"url": "https://example.org/teapot", "title": "Blue teapot"}}
    assert_shown(shop, messenger, messenger.message(attachments=[link]), "example.org/teapot", "Blue teapot")
    for kind in ("story_mention", "ig_reel", "share"):
        url = instagram.media_url(instagram.store(picture()))
        assert_shown(shop, instagram, instagram.message(attachments=[{"type": kind, "payload": {"url": url}}]), url)


def test_answer_from_the_phone(shop):
    """What a colleague answers in the service's own app is in the conversation, and is not sent again."""

    def check(provider):
        conversation, text = shop.start(provider, "Can I get a refund?"), "Refunded just now."
        match provider:
            case WhatsApp():
                echo = {
                    "from": DISPLAY_NUMBER,
                    "to": provider.customer,
                    "id": "wamid.e",
                    "timestamp": str(int(time.time())),
                    "type": "text",
                    "text": {"body": text},
                }
                payload = provider.change("smb_message_echoes", message_echoes=[echo])
            case Messenger():
                payload = provider.event(
                    sender={"id": provider.account_id},
                    recipient={"id": provider.customer},
                    message={"mid": "m.e", "is_echo": True, "text": text},
                )
            case _:
                echo = provider.item(text)
                echo["message_create"] |= {"sender_id": ACCOUNT, "target": {"recipient_id": provider.customer}}
                payload = provider.batch(echo)
        provider.deliver(payload)
        conversation.shows(text)
        conversation.say("Anything else?")
        assert eventually("the reply is sent", provider.texts) == ["Anything else?"]

    for_each(shop.open_all([WhatsApp, Messenger, Instagram, X]), check)


def test_echo_of_own_reply(shop):
    """Instagram and X report kaiwa's own replies like any other message of the business. They are not shown twice."""
    instagram, x = shop.open_all([Instagram, X])
    conversation, reply = shop.answered(instagram)
    parties = {"sender": {"id": instagram.account_id}, "recipient": {"id": instagram.customer}}
    instagram.deliver(
        instagram.event(**parties, message={"mid": f"m.{reply.id}", "is_echo": True, "text": reply.content})
    )
    assert not conversation.events("echo")
    conversation, reply = shop.answered(x)
    echo = x.item(reply.content) | {"id": str(reply.id)}
    echo["message_create"] |= {"sender_id": ACCOUNT, "target": {"recipient_id": x.customer}}
    x.deliver(x.batch(echo))
    assert not conversation.events("echo")


def test_slack_markup(shop):
    """Slack escapes &, < and >, and wraps links."""
    slack = shop.open(Slack(shop.sandbox))
    markup = "R&amp;D wrote to <mailto:kim@example.org|kim@example.org> about <https://example.org/?a=1&amp;b=2>"
    slack.deliver(slack.message(user=slack.customer, text=markup))
    (text,) = shop.conversation().texts()
    assert "R&D" in text and "?a=1&b=2" in text and "<mailto:" not in text


def test_hidden_link(shop):
    """Telegram keeps a link's URL in an entity, and X shortens it. The agent sees the real URL."""
    telegram, x = shop.open_all([Telegram, X])
    url = "https://example.org/teapot"
    assert_shown(
        shop,
        telegram,
        telegram.text("😀 this one", entities=[{"type": "text_link", "offset": 3, "length": 8, "url": url}]),
        url,
    )
    entities = {
        "urls": [
            {"url": "https://t.co/abc", "expanded_url": url, "display_url": "example.org/teapot", "indices": [4, 20]}
        ]
    }
    assert_shown(shop, x, x.batch(x.item("See https://t.co/abc", entities=entities)), url)


def test_telegram_rich_message(shop):
    """The words of a Telegram `rich_message` are not in `text`."""
    telegram = shop.open(Telegram(shop.sandbox))
    blocks = [{"type": "paragraph", "text": ["The lid is ", {"type": "bold", "text": "cracked"}]}]
    telegram.deliver(telegram.message(rich_message={"blocks": blocks}))
    assert shop.conversation().texts() == ["The lid is cracked"]
