"""Forged, malformed, repeated and partly invalid webhooks."""

from dataclasses import replace

from messaging.providers import Instagram, Line, Messenger, Slack, Telegram, WhatsApp, X
from messaging.providers.base import SECRET
from messaging.providers.x import signature
from messaging.shop import eventually, for_each


def test_wrong_signature(shop):
    """On every service, a webhook that is unsigned or signed with another secret gets 401 and changes nothing."""

    def check(provider):
        payload = provider.text("Hello")
        forged = provider.sign(payload, "another-secret")
        unsigned = replace(forged, headers={}, query=forged.query.partition("&")[2] if forged.method == "GET" else "")
        assert [provider.post(webhook).status for webhook in (forged, unsigned)] == [401, 401]
        assert not shop.conversations(provider) and not shop.problems(provider)
        # A forgery must not use up the event's ID.
        provider.deliver(payload)
        assert shop.conversation(provider).texts() == ["Hello"]

    for_each(shop.open_all(), check)


def test_malformed_body(shop):
    """On every service, a correctly signed body that is not an event gets a 4xx and starts no conversation."""

    def check(provider):
        for body in (b'{"entry": [', b"[]", b"<xml><Content>", b"[" * 5000):
            response = provider.post(provider.sign(body, SECRET))
            assert 400 <= response.status < 500, (body[:20], response)

    for_each(shop.open_all(), check)
    assert not shop.conversations()


def test_redelivery(shop):
    """On every service, a repeated webhook adds nothing, and the same words in a new message are a new message."""

    def check(provider):
        first = provider.text("納期は？ <b> & 😀")
        for payload in (first, first, provider.text("Yes"), provider.text("Yes"), first):
            provider.deliver(payload)
        assert shop.conversation(provider).texts() == ["納期は？ <b> & 😀", "Yes", "Yes"]

    for_each(shop.open_all(), check)


def test_bad_event_in_a_batch(shop):
    """An event without a sender costs only that event. The response is 200, and the page shows the problem."""

    def check(provider):
        texts = ("One", "Two", "Three")
        match provider:
            case WhatsApp():
                events = [provider.message("text", {"body": text}) for text in texts]
                events[1] = 17
            case Messenger():
                events = [provider.item(message={"mid": text, "text": text}) for text in texts]
                del events[1]["sender"]
            case Line():
                events = [provider.item("message", message=provider.content("text", text=text)) for text in texts]
                del events[1]["source"]
            case _:
                events = [provider.item(text) for text in texts]
                del events[1]["message_create"]["sender_id"]
        for _ in range(2):
            assert (response := provider.post(provider.webhook(provider.batch(*events)))).status == 200, response
        assert shop.conversation(provider).texts() == ["One", "Three"]
        eventually("the page shows the problem", lambda: "invalid_event" in shop.problems(provider))

    for_each(shop.open_all([WhatsApp, Messenger, Instagram, Line, X]), check)


def test_unknown_kind(shop):
    """A message of a kind that kaiwa does not know reaches the agent as unsupported, with its payload."""
    whatsapp, line, telegram = shop.open_all([WhatsApp, Line, Telegram])
    hologram = {"shape": "teapot"}
    whatsapp.deliver(whatsapp.event("hologram", hologram))
    line.deliver(line.event("message", message=line.content("hologram", **hologram)))
    telegram.deliver(telegram.message(hologram=hologram))
    for provider in shop.providers:
        (item,) = shop.conversation(provider).items()
        assert item["type"] == "unsupported" and "teapot" in item["payload"], item


def test_contact_without_user_id(shop):
    """WhatsApp's older payloads have no business-scoped ID. pywa drops such a message and still answers 200."""
    whatsapp = shop.open(WhatsApp(shop.sandbox))
    message = whatsapp.message("text", {"body": "Hello"})
    del message["from_user_id"]
    whatsapp.deliver(
        whatsapp.change(messages=[message], contacts=[{"profile": {"name": "Ana"}, "wa_id": whatsapp.customer}])
    )
    assert shop.conversation().texts() == ["Hello"]


def test_slack_old_request(shop):
    """Slack signs the time, so that a request older than five minutes can be refused."""
    slack = shop.open(Slack(shop.sandbox))
    assert [slack.post(slack.sign(slack.text("Hello"), SECRET, age_s)).status for age_s in (30 * 86400, 400)] == [
        401,
        401,
    ]
    assert not shop.conversations()


def test_url_verification(shop):
    """Meta and Slack get their challenge back only with the right secret."""
    whatsapp, slack = shop.open_all([WhatsApp, Slack])
    query = "hub.mode=subscribe&hub.challenge=4711&hub.verify_token="
    assert whatsapp.challenge(query + "the-verify-token").text == "4711"
    assert whatsapp.challenge(query + "wrong").status == 401
    verification = {"type": "url_verification", "challenge": "4711"}
    assert "4711" in slack.deliver(verification).text
    assert slack.post(slack.sign(verification, "wrong")).status == 401


def test_x_challenge_is_no_signing_oracle(shop):
    """X's challenge is answered with the key that signs webhooks, so it must not sign a chosen body."""
    x = shop.open(X(shop.sandbox))
    assert x.challenge("crc_token=abc")["response_token"] == signature(SECRET, b"abc")
    assert x.challenge("crc_token=%7B%22direct_message_events%22%3A%5B%5D%7D").status == 401
