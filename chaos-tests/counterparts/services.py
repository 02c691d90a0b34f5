"""Simulated messaging providers for `messaging.py`, which use published client libraries where possible.

`tells` returns the body and headers of the provider's webhook for a customer message. The message's kind is `text`,
`picture`, `place`, `sticker` or `click` (on a reply button).

`reads` parses an outbound request and returns the kind and content that the customer would see. It raises an exception
if the library would have built the request differently.
"""

import base64
import hashlib
import hmac
import json
import time
import urllib.parse

PLACE = {"latitude": 35.6812, "longitude": 139.7671}
SECRET = "what only we and the service know"


def signature(said):
    return hmac.new(SECRET.encode(), said, hashlib.sha256).digest()


class Line:
    """LINE. The official SDK parses both webhooks and outbound requests."""

    has = {"place", "sticker"}
    sticker = "446 1988"

    def tells(self, number, kind, what):
        from linebot.v3.webhook import WebhookParser

        message = {
            "picture": {"type": "image", "contentProvider": {"type": "line"}},
            "place": {"type": "location", **PLACE},
            "sticker": {"type": "sticker", "packageId": "446", "stickerId": "1988", "stickerResourceType": "STATIC", "keywords": ["OK"]},
        }.get(kind, {"type": "text", "text": what})
        event = {"type": "message", "message": {"id": str(number), "quoteToken": "q", **message}}
        if kind == "click":
            event = {"type": "postback", "postback": {"data": what}}
        event |= {"source": {"type": "user", "userId": "U7"}, "timestamp": 1, "mode": "active", "webhookEventId": f"E{number}"}
        said = json.dumps({"destination": "U0", "events": [{**event, "deliveryContext": {"isRedelivery": False}}]}).encode()
        signed = base64.b64encode(signature(said)).decode()
        assert WebhookParser(SECRET).parse(said.decode(), signed)[0].source.user_id == "U7"
        return said, {"X-Line-Signature": signed}

    def reads(self, said):
        from linebot.v3.messaging import PushMessageRequest

        request = PushMessageRequest.from_dict(said)
        assert request.to == "U7"
        (one,) = request.messages
        match one.type:
            case "image":
                return "picture", one.original_content_url
            case "location":
                return "place", {"latitude": one.latitude, "longitude": one.longitude}
            case "sticker":
                return "sticker", f"{one.package_id} {one.sticker_id}"
        return ("choices", [item.action.text for item in one.quick_reply.items]) if one.quick_reply else ("text", one.text)


class Slack:
    """Slack. The official SDK signs webhooks and validates outbound blocks."""

    has = set()

    def tells(self, number, kind, what):
        from slack_sdk.signature import SignatureVerifier

        event, headers = {"type": "message", "channel": "D7", "user": "U7", "text": what}, {}
        if kind == "picture":
            event |= {"subtype": "file_share", "text": "", "files": [{"name": "pot.png", "url_private": what}]}
        said = json.dumps({"type": "event_callback", "event_id": f"Ev{number}", "event": event}).encode()
        if kind == "click":
            click = {"type": "block_actions", "trigger_id": f"T{number}", "channel": {"id": "D7"}, "actions": [{"type": "button", "value": what}]}
            said, headers = urllib.parse.urlencode({"payload": json.dumps(click)}).encode(), {"Content-Type": "application/x-www-form-urlencoded"}
        now = str(int(time.time()))
        signed = SignatureVerifier(SECRET).generate_signature(timestamp=now, body=said)
        return said, {**headers, "X-Slack-Signature": signed, "X-Slack-Request-Timestamp": now}

    def reads(self, said):
        from slack_sdk.models.blocks import Block

        assert said["channel"] == "D7"
        if "blocks" not in said:
            return "text", said["text"]
        blocks = Block.parse_all(said["blocks"])
        assert [block.to_dict() for block in blocks] == said["blocks"]
        last = blocks[-1]
        return ("picture", last.image_url) if last.type == "image" else ("choices", [button.value for button in last.elements])


class WhatsApp:
    """WhatsApp, with a customer who hides their phone number.

    pywa parses each webhook and must build an identical request for each reply.
    """

    has = {"place", "sticker"}
    sticker = "https://shop.example/thanks.webp"
    customer = "JP.7000000001"

    def __init__(self):
        import httpx
        import pywa

        def sent(request):
            self.sent = json.loads(request.content)
            return httpx.Response(200, json={"contacts": [{"input": self.customer, "user_id": self.customer}], "messages": [{"id": "wamid.0"}]})

        self.client = pywa.WhatsApp("110", "token", session=httpx.Client(transport=httpx.MockTransport(sent)))

    def tells(self, number, kind, what):
        from pywa import types, utils

        media = {"id": "7007", "mime_type": "image/png", "sha256": "", "url": what, "animated": False}
        name, content = {
            "text": ("text", {"body": what}),
            "picture": ("image", media),
            "sticker": ("sticker", media),
            "place": ("location", PLACE),
            "click": ("interactive", {"type": "button_reply", "button_reply": {"id": what, "title": what}}),
        }[kind]
        message = {"from_user_id": self.customer, "id": f"wamid.{number}", "timestamp": "1", "type": name, name: content, "context": {"id": "wamid.0"}}
        contact = {"profile": {"name": "Hana", "username": "hana"}, "user_id": self.customer}
        value = {"metadata": {"display_phone_number": "110", "phone_number_id": "110"}, "contacts": [contact], "messages": [message]}
        update = {"object": "whatsapp_business_account", "entry": [{"id": "1", "changes": [{"field": "messages", "value": value}]}]}
        read = (types.CallbackButton if kind == "click" else types.Message).from_update(self.client, update)
        assert read.from_user.bsuid == self.customer
        said = json.dumps(update).encode()
        signed = "sha256=" + signature(said).hex()
        assert utils.webhook_updates_validator(SECRET, said, signed)
        return said, {"X-Hub-Signature-256": signed}

    def reads(self, said):
        from pywa.types import Button

        one, to = said[said["type"]], self.customer
        match said["type"]:
            case "image":
                seen = "picture", one["link"]
                self.client.send_image(to, one["link"])
            case "sticker":
                seen = "sticker", one["link"]
                self.client.send_sticker(to, one["link"])
            case "location":
                seen = "place", {name: one[name] for name in PLACE}
                self.client.send_location(to, **one)
            case "interactive":
                seen = "choices", [button["reply"]["title"] for button in one["action"]["buttons"]]
                self.client.send_message(to, one["body"]["text"], buttons=[Button(title, title) for title in seen[1]])
            case _:
                seen = "text", one["body"]
                self.client.send_message(to, one["body"])
        assert said == without(self.sent, "recipient_type"), (said, self.sent)
        return seen


class Messenger:
    """Messenger. fbmessenger must build an identical request for each reply."""

    has = set()

    def tells(self, number, kind, what):
        event = {
            "text": {"message": {"mid": f"m{number}", "text": what}},
            "picture": {"message": {"mid": f"m{number}", "attachments": [{"type": "image", "payload": {"url": what}}]}},
            "click": {"postback": {"mid": f"m{number}", "title": what, "payload": "1"}},
        }[kind]
        said = json.dumps({"object": "page", "entry": [{"messaging": [{"sender": {"id": "9"}, **event}]}]}).encode()
        return said, {"X-Hub-Signature-256": "sha256=" + signature(said).hex()}

    def reads(self, said):
        from unittest.mock import Mock

        from fbmessenger import MessengerClient, attachments, elements, quick_replies

        one = said["message"]
        if "attachment" in one:
            seen = "picture", one["attachment"]["payload"]["url"]
            message = attachments.Image(url=seen[1])
        elif "quick_replies" in one:
            seen = "choices", [reply["title"] for reply in one["quick_replies"]]
            message = elements.Text(one["text"], quick_replies.QuickReplies([quick_replies.QuickReply(title, title) for title in seen[1]]))
        else:
            seen, message = ("text", one["text"]), elements.Text(one["text"])
        session = Mock()
        MessengerClient("token", session=session).send(message.to_dict(), "9")
        assert said == without(session.post.call_args.kwargs["json"], "notification_type"), (said, session.post.call_args)
        return seen


class Telegram:
    """Telegram. Text and choices go through a server emulator, and other kinds follow the Bot API reference."""

    has = {"place", "sticker"}
    sticker = "CAACAgIAAxk"
    sender = {"from": {"id": 7, "first_name": "Hana", "is_bot": False}, "chat": {"id": 7, "type": "private"}, "date": 0}
    headers = {"X-Telegram-Bot-Api-Secret-Token": SECRET}

    def tells(self, number, kind, _):
        message = {
            "picture": {"photo": [{"file_id": "small"}, {"file_id": "7007"}]},
            "place": {"location": PLACE},
            "sticker": {"sticker": {"file_id": "7007", "emoji": "👍"}},
        }[kind]
        return json.dumps({"update_id": number, "message": {"message_id": 1000 + number, **self.sender, **message}}).encode(), self.headers

    def reads(self, said, method):
        assert said["chat_id"] == "7"
        match method:
            case "sendPhoto":
                return "picture", said["photo"]
            case "sendSticker":
                return "sticker", said["sticker"]
            case "sendVenue":
                return "place", {name: said[name] for name in PLACE}
        return ("choices", [row[0]["text"] for row in said["reply_markup"]["keyboard"]]) if "reply_markup" in said else ("text", said["text"])


def without(said, default):
    """Returns a library's request without empty values and the field named `default`, which the provider assumes."""
    if not isinstance(said, dict):
        return said
    return {name: without(value, default) for name, value in said.items() if value and name != default}
