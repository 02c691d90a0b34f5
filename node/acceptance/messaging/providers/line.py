"""LINE's Messaging API. The official SDK parses webhooks and requests."""

import base64
import hmac
import uuid

from harness import Reply

from .base import (
    LATITUDE,
    LONGITUDE,
    NAME,
    NUMBERS,
    SECRET,
    TOKEN,
    Message,
    Provider,
    Webhook,
    assert_equal,
    encode,
    now_ms,
    utf16_length,
    without,
)

BOT = "U" + "0" * 32
GROUP = "C" + "1" * 32


class Line(Provider):
    service = "line"
    customer = "U" + "7" * 32
    text_max, length = 5000, staticmethod(utf16_length)
    shows = {"file", "location", "sticker"}
    choices_max = 13
    sticker_id = "446 1988"
    deduplicates = True

    def values(self):
        return {"channel_secret": SECRET, "access_token": TOKEN}

    def item(self, kind, **event):
        usual = {
            "type": kind,
            "mode": "active",
            "timestamp": now_ms(),
            "webhookEventId": f"E{next(NUMBERS)}",
            "replyToken": "reply-token",
        }
        return (
            usual
            | {"deliveryContext": {"isRedelivery": False}, "source": {"type": "user", "userId": self.customer}}
            | event
        )

    def batch(self, *items):
        return {"destination": BOT, "events": list(items)}

    def event(self, kind, **event):
        return self.batch(self.item(kind, **event))

    def content(self, kind, **content):
        return {"type": kind, "id": str(next(NUMBERS)), "quoteToken": "q", **content}

    def in_group(self):
        return {"type": "group", "groupId": GROUP, "userId": self.customer}

    def text(self, text, **event):
        return self.event("message", message=self.content("text", text=text), **event)

    def image(self, content):
        return self.event(
            "message", message=self.content("image", id=self.store(content), contentProvider={"type": "line"})
        )

    def choice(self, label):
        return self.event("postback", postback={"data": label})

    def location(self):
        return self.event("message", message=self.content("location", latitude=LATITUDE, longitude=LONGITUDE))

    def sticker(self):
        return self.event(
            "message",
            message=self.content(
                "sticker", packageId="446", stickerId="1988", stickerResourceType="STATIC", keywords=["OK"]
            ),
        )

    def sign(self, payload, secret):
        body = encode(payload)
        return Webhook(
            body, {"X-Line-Signature": base64.b64encode(hmac.digest(secret.encode(), body, "sha256")).decode()}
        )

    def authenticate(self, request):
        if request.path.startswith("/media/"):
            assert "authorization" not in request.headers, "the token was sent to a URL from a payload"
        elif request.headers["authorization"] != f"Bearer {TOKEN}":
            message = "Authentication failed. Confirm that the access token in the authorization header is valid."
            return Reply(401, {"message": message})
        return None

    def read(self, request):
        if request.path != "/v2/bot/message/push":
            return None
        uuid.UUID(request.headers["x-line-retry-key"])
        to, (message,) = request["to"], request["messages"]
        match message["type"]:
            case "image":
                return Message(to, "file", message["originalContentUrl"])
            case "location":
                return Message(to, "location", (message["latitude"], message["longitude"]))
            case "sticker":
                return Message(to, "sticker", f"{message['packageId']} {message['stickerId']}")
        return Message(
            to,
            "text",
            message["text"],
            [item["action"]["label"] for item in message.get("quickReply", {}).get("items", [])],
        )

    def accept(self, message):
        key = message.request.headers["x-line-retry-key"]
        if earlier := next((sent for sent in self.sent if sent.request.headers["x-line-retry-key"] == key), None):
            return Reply(409, {"message": "The retry key is already accepted"} | self.confirm(earlier).body)
        return super().accept(message)

    def confirm(self, message):
        return Reply(200, {"sentMessages": [{"id": str(message.id), "quoteToken": "q"}]})

    def throttle(self):
        return Reply(429, {"message": "The API rate limit has been exceeded. Try again later."})

    def answer(self, request):
        match [request.method, *request.path.removeprefix("/v2/bot/").split("/")]:
            case ["GET", "message", media_id, "content"]:
                return self.download(media_id)
            case ["GET", "profile", user] | ["GET", "group" | "room", _, "member", user]:
                return Reply(200, {"userId": user, "displayName": NAME})
            case ["GET", "group", group, "summary"]:
                return Reply(200, {"groupId": group, "groupName": "Neighbors"})
            case ["GET", "info"]:
                return Reply(
                    200,
                    {
                        "userId": BOT,
                        "basicId": "@shop",
                        "displayName": "Shop",
                        "chatMode": "bot",
                        "markAsReadMode": "auto",
                    },
                )
            case ["PUT", "channel", "webhook", "endpoint"]:
                self.webhook_url = request["endpoint"]
                return Reply(200, {})
            case ["GET", "channel", "webhook", "endpoint"]:
                return Reply(200, {"endpoint": self.webhook_url, "active": True})
        return None

    def verify_webhook(self, webhook):
        from linebot.v3.webhook import WebhookParser

        (event,) = WebhookParser(SECRET).parse(webhook.body.decode(), webhook.headers["X-Line-Signature"])
        assert_equal(event.source.user_id, self.customer)

    def verify_message(self, message):
        from linebot.v3.messaging import PushMessageRequest

        # The model drops the fields that it does not know.
        assert_equal(message.request.json, without(PushMessageRequest.from_dict(message.request.json).to_dict()))
