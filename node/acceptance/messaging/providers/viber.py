"""Viber's Bot API. The official SDK verifies and parses webhooks, and validates messages."""

import hmac

from harness import Reply

from .base import (
    LATITUDE,
    LONGITUDE,
    NAME,
    NUMBERS,
    SECRET,
    Message,
    Provider,
    Webhook,
    assert_equal,
    encode,
    now_ms,
    without,
)

# Message tokens do not fit in a floating-point number.
FIRST_TOKEN = 5_741_311_803_571_000_001


class Viber(Provider):
    service = "viber"
    customer = "mio+4567/89A=="
    text_max = 7000
    shows = {"file", "location", "sticker"}
    choices_max = 24
    sticker_id = "40100"

    def values(self):
        return {"auth_token": SECRET}

    def event(self, kind, **event):
        return {"event": kind, "timestamp": now_ms(), "message_token": FIRST_TOKEN + next(NUMBERS), **event}

    def message(self, kind, **message):
        return self.event(
            "message", sender={"id": self.customer, "name": NAME, "api_version": 8}, message={"type": kind, **message}
        )

    def text(self, text):
        return self.message("text", text=text)

    choice = text

    def image(self, content):
        return self.message("picture", media=self.media_url(self.store(content)), file_name="pot.png")

    def location(self):
        return self.message("location", location={"lat": LATITUDE, "lon": LONGITUDE})

    def sticker(self):
        return self.message("sticker", sticker_id=40100)

    def sign(self, payload, secret):
        body = encode(payload)
        return Webhook(body, {"X-Viber-Content-Signature": hmac.digest(secret.encode(), body, "sha256").hex()})

    def authenticate(self, request):
        if request.path.startswith("/media/"):
            assert "x-viber-auth-token" not in request.headers, "the token was sent to a URL from a payload"
        elif request.headers["x-viber-auth-token"] != SECRET:
            return Reply(200, {"status": 2, "status_message": "invalidAuthToken"})
        return None

    def read(self, request):
        if request.path != "/pa/send_message":
            return None
        assert 0 < len(request["sender"]["name"]) <= 28
        to = request["receiver"]
        match request["type"]:
            case "text":
                return Message(
                    to,
                    "text",
                    request["text"],
                    [button["Text"] for button in request.fields.get("keyboard", {}).get("Buttons", [])],
                )
            case "location":
                return Message(to, "location", (request["location"]["lat"], request["location"]["lon"]))
            case "sticker":
                return Message(to, "sticker", str(request["sticker_id"]))
        return Message(to, "file", request["media"])

    def confirm(self, message):
        return Reply(200, {"status": 0, "status_message": "ok", "message_token": FIRST_TOKEN + message.id})

    def throttle(self):
        return Reply(200, {"status": 12, "status_message": "tooManyRequests"})

    def answer(self, request):
        if request.path == "/pa/set_webhook":
            self.webhook_url = request["url"]
            self.deliver(self.event("webhook"))
            return Reply(200, {"status": 0, "status_message": "ok"})
        return request.path == "/pa/get_account_info" and Reply(
            200, {"status": 0, "status_message": "ok", "id": "pa:1", "name": "Shop", "uri": "shop"}
        )

    def verify_webhook(self, webhook):
        from viberbot import Api, BotConfiguration

        api = Api(BotConfiguration(SECRET, "Shop", None))
        assert api.verify_signature(webhook.body, webhook.headers["X-Viber-Content-Signature"])
        assert_equal(api.parse_request(webhook.body).sender.id, self.customer)

    def verify_message(self, message):
        from viberbot.api.messages import get_message

        model = get_message(message.request.json)
        assert model.validate()
        assert_equal(without(message.request.json, "sender", "receiver"), without(model.to_dict()))
