"""The WhatsApp Cloud API. pywa parses each webhook, and must build the same request for each message."""

import json
import time

from harness import Reply

from .base import LATITUDE, LONGITUDE, NAME, NUMBERS, TOKEN, Message, assert_equal, without
from .graph import GraphProvider

BUSINESS_ACCOUNT = "7007"
DISPLAY_NUMBER = "15550100100"


class WhatsApp(GraphProvider):
    service = "whatsapp"
    customer = "5511955550101"
    user_id = "BR.4400000001"
    text_max = 4096
    shows = {"file", "location", "sticker"}
    choices_max = 10
    sticker_id = "https://shop.example/thanks.webp"

    def __init__(self, *arguments, number="100200300", **options):
        super().__init__(*arguments, **options)
        self.number, self.templates = number, []

    def values(self):
        return super().values() | {"phone_number_id": self.number, "business_account_id": BUSINESS_ACCOUNT}

    def hide_number(self):
        """Makes the customer one who has a username, and whose phone number the business does not get."""
        self.customer = self.user_id

    def change(self, field="messages", number=None, **value):
        metadata = {"display_phone_number": DISPLAY_NUMBER, "phone_number_id": number or self.number}
        change = {"field": field, "value": {"messaging_product": "whatsapp", "metadata": metadata, **value}}
        return {"object": "whatsapp_business_account", "entry": [{"id": BUSINESS_ACCOUNT, "changes": [change]}]}

    def message(self, kind, content, **more):
        sender = {"from_user_id": self.user_id} | ({} if self.customer == self.user_id else {"from": self.customer})
        return {
            **sender,
            "id": f"wamid.{next(NUMBERS)}",
            "timestamp": str(int(time.time())),
            "type": kind,
            kind: content,
            **more,
        }

    def batch(self, *messages, number=None):
        contact = {"profile": {"name": NAME}, "user_id": self.user_id} | (
            {} if self.customer == self.user_id else {"wa_id": self.customer}
        )
        return self.change(number=number, contacts=[contact], messages=list(messages))

    def event(self, kind, content, **more):
        return self.batch(self.message(kind, content, **more))

    def status(self, message, status, **more):
        status = {
            "id": f"wamid.{message.id}",
            "status": status,
            "recipient_id": self.customer,
            "timestamp": str(int(time.time())),
            **more,
        }
        return self.change(statuses=[status])

    def file(self, content, media_type, **more):
        media_id = self.store(content)
        return {"id": media_id, "mime_type": media_type, "sha256": "", "url": self.media_url(media_id), **more}

    def text(self, text, **more):
        return self.event("text", {"body": text}, **more)

    def image(self, content):
        return self.event("image", self.file(content, "image/png"))

    def choice(self, label):
        reply = {"type": "button_reply", "button_reply": {"id": label, "title": label}}
        return self.event("interactive", reply, context={"from": DISPLAY_NUMBER, "id": f"wamid.{self.sent[-1].id}"})

    def location(self):
        return self.event("location", {"latitude": LATITUDE, "longitude": LONGITUDE})

    def sticker(self):
        return self.event("sticker", self.file(b"RIFF\4\0\0\0WEBPVP8 ", "image/webp", animated=False))

    def read(self, request):
        if self.route(request) != ["POST", self.number, "messages"]:
            return None
        # A business-scoped ID has a field of its own.
        to = request["recipient"] if "recipient" in request.fields else request["to"].removeprefix("+")
        assert ("recipient" in request.fields) != to.isdigit()
        content = request[request["type"]]
        match request["type"]:
            case "text":
                return Message(to, "text", content["body"])
            case "interactive":
                buttons = [button["reply"] for button in content["action"].get("buttons", [])]
                rows = [row for section in content["action"].get("sections", []) for row in section["rows"]]
                assert len(buttons) <= 3 and len(rows) <= 10 and len(content["body"]["text"]) <= 1024
                return Message(to, "text", content["body"]["text"], [choice["title"] for choice in buttons + rows])
            case "location":
                return Message(to, "location", (float(content["latitude"]), float(content["longitude"])))
            case "sticker":
                return Message(to, "sticker", content["link"])
            case "template":
                return Message(to, "template", content)
        return Message(to, "file", self.media[content["id"]])

    def confirm(self, message):
        return Reply(
            200,
            {
                "messaging_product": "whatsapp",
                "contacts": [{"input": message.to, "user_id": self.user_id}],
                "messages": [{"id": f"wamid.{message.id}"}],
            },
        )

    def answer(self, request):
        match self.route(request):
            case ["POST", self.number, "media"]:
                assert request["messaging_product"] == "whatsapp" and request["type"]
                return Reply(200, {"id": self.store(request["file"])})
            case ["GET", self.number]:
                owner = {"entities": [{"entity_type": "WABA", "id": BUSINESS_ACCOUNT}]}
                return Reply(
                    200,
                    {
                        "id": self.number,
                        "verified_name": "Shop",
                        "display_phone_number": "+1 555-010-0100",
                        "health_status": owner,
                    },
                )
            case ["GET", account, "message_templates"] if account == BUSINESS_ACCOUNT:
                # One template per page, so that the node has to follow the cursors.
                start = int(request.fields.get("after", 0))
                paging = {"cursors": {"after": str(start + 1)}}
                if start + 1 < len(self.templates):
                    paging["next"] = f"{self.url}{request.path}?after={start + 1}"
                return Reply(200, {"data": self.templates[start : start + 1], "paging": paging})
            case ["GET", media_id] if media_id in self.media:
                return Reply(
                    200, {"id": media_id, "url": self.media_url(media_id), "file_size": len(self.media[media_id])}
                )
            case ["GET", node] if node != "app":
                return Reply(200, {"id": node, "subject": "Neighbors"})
        return super().answer(request)

    def client(self, respond=None):
        import httpx
        import pywa

        return pywa.WhatsApp(self.number, TOKEN, session=httpx.Client(transport=httpx.MockTransport(respond)))

    def verify_webhook(self, webhook):
        from pywa.types import CallbackButton, Message

        super().verify_webhook(webhook)
        kind = CallbackButton if b"button_reply" in webhook.body else Message
        assert_equal(kind.from_update(self.client(), json.loads(webhook.body)).from_user.bsuid, self.user_id)

    def verify_message(self, message):
        import httpx
        from pywa.types import Button

        def respond(request):
            built.append(json.loads(request.content))
            return httpx.Response(200, json=self.confirm(message).body)

        built, client, request = [], self.client(respond), message.request.json
        to, content = request.get("to", message.to), request[request["type"]]
        match request["type"]:
            case "image":
                client.send_image(to, content["id"])
            case "sticker":
                client.send_sticker(to, content["link"])
            case "location":
                client.send_location(to, **content)
            case _:
                client.send_message(
                    to, message.content, buttons=[Button(label, label) for label in message.choices] or None
                )
        assert_equal([without(request)], without(built))
