"""Replies: limits, errors, statuses and reply windows."""

import threading
import time

from harness import Reply
from messaging.providers import Instagram, KakaoTalk, Line, Messenger, Slack, Telegram, Twilio, Viber, WeChat, WhatsApp
from messaging.providers.base import now_ms
from messaging.providers.graph import graph_error
from messaging.providers.telegram import telegram_error
from messaging.providers.twilio import twilio_error
from messaging.shop import eventually, for_each, sent

HOUR_S = 3600


def squeeze(text):
    return "".join(text.split())


def test_too_many_requests(shop):
    """After a 429 the reply waits as long as the service asks, and is sent once."""
    telegram, attempts = shop.open(Telegram(shop.sandbox)), []

    def throttle_once(_):
        attempts.append(time.monotonic())
        return telegram.throttle(seconds=3) if len(attempts) == 1 else None

    telegram.on_send = throttle_once
    shop.answered(telegram)
    assert len(telegram.sent) == 1 and attempts[1] - attempts[0] > 2.9, attempts


def test_long_reply_resumes(shop):
    """On every service, a long reply is split within the limit, and resumes after a 429 in the middle."""

    def check(provider):
        conversation = shop.start(provider)
        # Each word has six characters or more.
        text = " ".join(
            f"{number:03}é😀" if number % 50 == 0 else f"w{number:04}"
            for number in range(provider.text_max * 2 // 6 + 20)
        )
        provider.refuse(provider.throttle(), attempts=(2,))
        seq = conversation.say(text)
        eventually(
            "the reply is marked as sent",
            lambda: conversation.cursor("provider") >= seq or conversation.entries("undelivered"),
        )
        assert len(provider.sent) >= 3 and squeeze("".join(provider.texts())) == squeeze(text), [
            part[:20] for part in provider.texts()
        ]
        assert not conversation.entries("undelivered")

    for_each(shop.open_all(), check)


def test_throttled_with_400(shop):
    """Meta's rate limits can come with status 400, and only their code identifies them. The reply is sent later."""

    def check(provider):
        code = {"whatsapp": 131056, "messenger": 613, "instagram": 4}[provider.service]
        provider.refuse(graph_error(code, f"(#{code}) rate limit hit"))
        conversation, _ = shop.answered(provider)
        assert len(provider.sent) == 1 and not conversation.entries("undelivered")

    for_each(shop.open_all([WhatsApp, Messenger, Instagram]), check)


def test_blocked_by_customer(shop):
    """A refusal costs only that reply, and the agent sees it. Slack, Viber and WeChat refuse with status 200."""
    refusals = {
        Telegram: telegram_error(403, "Forbidden: bot was blocked by the user"),
        Messenger: graph_error(551, "(#551) This person isn't available right now."),
        Slack: Reply(200, {"ok": False, "error": "is_archived"}),
        Viber: Reply(200, {"status": 6, "status_message": "notSubscribed"}),
        WeChat: Reply(200, {"errcode": 45015, "errmsg": "response out of time limit or subscription is canceled"}),
        Twilio: twilio_error(400, 21610, "Attempt to send to unsubscribed recipient"),
    }

    def check(provider):
        conversation = shop.start(provider)
        provider.refuse(refusals[type(provider)])
        first, _ = conversation.say("One"), conversation.say("Two")
        failure = conversation.failure()
        assert [message.content for message in sent(provider)] == ["Two"]
        assert failure["of"] == first and not failure.get("unconfirmed"), failure
        eventually("the page shows the problem", lambda: shop.problems(provider) == ["delivery_failed"])

    for_each(shop.open_all(refusals), check)


def test_account_problem(shop):
    """An expired token or a used-up plan shows in the conversation and on the channel's page.

    LINE reports a used-up plan as a 429.
    """
    refusals = {
        Line: Reply(429, {"message": "You have reached your monthly limit."}),
        WhatsApp: graph_error(190, "Error validating access token: Session has expired", 401),
        Telegram: telegram_error(401, "Unauthorized"),
        Slack: Reply(200, {"ok": False, "error": "token_revoked"}),
    }

    def check(provider):
        conversation = shop.start(provider)
        provider.on_send = lambda _: refusals[type(provider)]
        seq = conversation.say("Good morning")
        assert conversation.failure()["of"] == seq
        eventually("the page shows the problem", lambda: "account_error" in shop.problems(provider))
        provider.on_send = lambda _: None
        conversation.say("Are you still there?")
        eventually("a later reply is sent", lambda: "Are you still there?" in provider.texts())
        eventually("the problem is gone", lambda: not shop.problems(provider))

    for_each(shop.open_all(refusals), check)


def test_response_is_lost(shop):
    """After a 500 for a reply that the service accepted, LINE deduplicates a retry.

    On the other services, the delivery is marked as unknown.
    """

    def check(provider):
        def accept_and_fail(message):
            provider.on_send = lambda _: None
            provider.accept(message)
            return Reply(500, b"Internal Server Error")

        conversation, provider.on_send = shop.start(provider), accept_and_fail
        first, second = conversation.say("One"), conversation.say("Two")
        eventually("the next reply is sent", lambda: conversation.cursor("provider") >= second)
        marks = [(entry["of"], entry.get("unconfirmed")) for entry in conversation.entries("undelivered")]
        assert provider.texts() == ["One", "Two"] and marks == ([] if provider.deduplicates else [(first, True)])

    for_each(shop.open_all(), check)


def test_failed_status(shop):
    """A status that reports a failure is shown to the agent."""

    def check(provider):
        conversation, reply = shop.answered(provider)
        match provider:
            case WhatsApp():
                status = provider.status(reply, "failed", errors=[{"code": 131026, "title": "Message undeliverable"}])
            case Twilio():
                status = provider.status(reply, "undelivered", ErrorCode="30003")
            case _:
                status = provider.event(
                    "failed",
                    message_token=provider.confirm(reply).body["message_token"],
                    user_id=provider.customer,
                    desc="failure",
                )
        provider.deliver(status)
        assert conversation.failure()["of"] == conversation.reply_seq

    for_each(shop.open_all([WhatsApp, Twilio, Viber]), check)


def test_delivered_status(shop):
    """A delivery status marks the reply as delivered."""

    def check(provider):
        conversation, reply = shop.answered(provider)
        assert conversation.cursor("device") < conversation.reply_seq
        is_messenger = isinstance(provider, Messenger)
        provider.deliver(
            provider.event(delivery={"mids": [f"m.{reply.id}"], "watermark": now_ms()})
            if is_messenger
            else provider.status(reply, "delivered")
        )
        eventually("the reply is marked as delivered", lambda: conversation.cursor("device") >= conversation.reply_seq)

    for_each(shop.open_all([WhatsApp, Twilio, Messenger]), check)


def test_status_before_response(shop):
    """A failure can be reported before the response to the request that sent the message."""

    def check(provider):
        def report_first(message):
            failure = (
                {"errors": [{"code": 131047, "title": "Re-engagement message"}]}
                if isinstance(provider, WhatsApp)
                else {"ErrorCode": "30007"}
            )
            webhook = provider.webhook(provider.status(message, "failed", **failure))
            service = threading.Thread(
                target=lambda: eventually("the status is accepted", lambda: provider.post(webhook).ok)
            )
            service.start()
            # The node may refuse or delay the status until it knows the message.
            service.join(2)

        conversation, provider.on_send = shop.start(provider), report_first
        assert conversation.say("Good morning") == conversation.failure()["of"]

    for_each(shop.open_all([WhatsApp, Twilio]), check)


def test_too_many_buttons(shop):
    """On every service, all choices reach the customer in some form, even if there are more than it has buttons for."""

    def check(provider):
        conversation = shop.start(provider)
        # WhatsApp has 3 buttons and 10 rows, and LINE and Messenger have 13 quick replies.
        for choices in (["Small", "Medium", "Large", "Huge"], [f"Size {number}" for number in range(36, 50)]):
            seq = conversation.say("Which size?", choices=choices)
            eventually("the reply is sent", lambda: conversation.cursor("provider") >= seq)
            visible = "".join(message.content + " ".join(message.choices) for message in provider.sent)
            assert all(choice in visible for choice in choices), visible

    for_each(shop.open_all(), check)


def test_text_is_not_markup(shop):
    """Characters that have a meaning in a service's markup reach the customer unchanged."""
    text = "1 < 2 & <b>3</b> > <!channel>"
    for provider in shop.open_all([Telegram, Slack, WhatsApp]):
        assert shop.answered(provider, text)[1].content == text
    assert "<!channel>" not in shop.providers[1].sent[0].request["text"]


def test_whatsapp_text_in_one_piece(shop):
    """WhatsApp takes 4,096 characters of text. The limit of 1,024 applies only to a text with buttons."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    shop.answered(whatsapp, "Step by step. " * 150)
    assert len(whatsapp.sent) == 1


def test_instagram_length(shop):
    """Instagram takes 1,000 bytes, half as much as Messenger."""
    instagram = shop.open(Instagram(shop.sandbox))
    shop.answered(instagram, "Step by step. " * 100 + "明日です。" * 100)
    assert len(instagram.sent) >= 3 and max(len(text.encode()) for text in instagram.texts()) <= 1000


def test_window_counts_from_message(shop):
    """Services repeat a webhook for days. The reply window counts from the customer's message, not from its arrival."""
    whatsapp, wechat = shop.open_all([WhatsApp, WeChat])
    written_s = int(time.time()) - 20 * HOUR_S
    whatsapp.deliver(whatsapp.text("Hello", timestamp=str(written_s)))
    wechat.deliver(wechat.text("Hello", CreateTime=written_s))
    for provider, hours in ((whatsapp, 24), (wechat, 48)):
        assert shop.conversation(provider).attributes()["answer_until_ms"] == (written_s + hours * HOUR_S) * 1000


def test_late_message_does_not_shorten_the_window(shop):
    """An old message that arrives after a newer one leaves the reply window as it is."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    conversation = shop.start(whatsapp)
    end_ms = conversation.attributes()["answer_until_ms"]
    whatsapp.deliver(whatsapp.text("Anyone there?", timestamp=str(int(time.time()) - 30 * HOUR_S)))
    assert conversation.attributes()["answer_until_ms"] == end_ms
    conversation.say("Good morning")
    sent(whatsapp)


def test_messenger_after_weekend(shop):
    """Messenger and Instagram let a person reply for seven days, with the tag HUMAN_AGENT."""

    def check(provider):
        provider.deliver(
            provider.event(message={"mid": "m.1", "text": "Hello"}, timestamp=now_ms() - 60 * HOUR_S * 1000)
        )
        shop.conversation(provider).say("Sorry, we were closed.")
        request = sent(provider)[0].request
        assert (request["messaging_type"], request["tag"]) == ("MESSAGE_TAG", "HUMAN_AGENT")

    for_each(shop.open_all([Messenger, Instagram]), check)


def test_kakaotalk_callback_is_used_once(shop):
    """The first reply uses the request's callback URL, and the second the Event API."""
    kakaotalk = shop.open(KakaoTalk(shop.sandbox))
    assert kakaotalk.write("Hello")["useCallback"] is True
    conversation = shop.conversation()
    conversation.say("One"), conversation.say("Two")
    assert [(message.content, "/callback/" in message.request.path) for message in sent(kakaotalk, 2)] == [
        ("One", True),
        ("Two", False),
    ]


def test_api_version_is_configurable(shop):
    """The Graph API version is at least the one that pywa 4.5.0 calls, and an option."""
    current, pinned = WhatsApp(shop.sandbox), Messenger(shop.sandbox)
    shop.open(current, more=pinned.account(api_version="v31.0"))
    versions = [shop.answered(provider)[1].request.path.split("/")[1] for provider in (current, shop.watch(pinned))]
    assert float(versions[0][1:]) >= 26 and versions[1] == "v31.0", versions
