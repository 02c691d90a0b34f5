"""The peculiarities of SMS gateways. `test_sms.py` repeats most of them with a real Kannel."""

from messaging.providers import Kannel
from messaging.shop import eventually


def test_rejected_segment(shop):
    """A reply with one rejected segment stays failed, even if a later report says that another was delivered."""
    kannel = shop.open(Kannel(shop.sandbox))
    conversation, last = shop.answered(kannel, "x" * 300)
    kannel.report(kannel.sent[0], 16)
    kannel.report(last, 1)
    assert (
        conversation.failure()["of"] == conversation.reply_seq
        and conversation.cursor("device") < conversation.reply_seq
    )


def test_first_segment_delivered(shop):
    """A reply of three segments is not delivered until the last one is."""
    kannel = shop.open(Kannel(shop.sandbox))
    conversation, _ = shop.answered(kannel, "x" * 400)
    first, *others = kannel.sent
    kannel.report(first, 8)
    kannel.report(first, 1)
    assert conversation.cursor("device") < conversation.reply_seq
    for segment in others:
        kannel.report(segment, 1)
    eventually("the reply is marked as delivered", lambda: conversation.cursor("device") >= conversation.reply_seq)


def test_euro_sign_on_a_border(shop):
    """A character that takes two units is never cut, so 152 letters, a euro sign and 152 letters are three segments."""
    kannel, text = shop.open(Kannel(shop.sandbox)), "a" * 152 + "€" + "b" * 152
    shop.answered(kannel, text)
    assert len(kannel.sent) == 3 and "".join(kannel.texts()) == text, kannel.texts()


def test_three_forms_of_a_number(shop):
    """Carriers report a number in international or national form, with or without the plus sign. It is one customer."""
    kannel, forms = shop.open(Kannel(shop.sandbox)), ["+819000000001", "09000000001", "819000000001"]
    for sender in forms:
        kannel.deliver(kannel.text(sender, sender))
    assert shop.conversation().texts() == forms


def test_text_that_looks_like_a_receipt(shop):
    """Only the URL identifies a delivery report, and it counts only for a message that kaiwa sent."""
    kannel, text = shop.open(Kannel(shop.sandbox)), "id:00000001 stat:DELIVRD err:000"
    conversation, _ = shop.answered(kannel)
    kannel.write(text)
    kannel.post(kannel.webhook({"receipt": "unknown", "last": "true", "to": kannel.customer, "state": 1}))
    assert conversation.texts()[-1] == text and conversation.cursor("device") < conversation.reply_seq
