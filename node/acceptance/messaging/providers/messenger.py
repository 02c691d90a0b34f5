"""Messenger and Instagram. Meta's SDK checks each request's parameters, and fbmessenger must build the same message."""

import json

from harness import Reply

from .base import NAME, NUMBERS, Message, assert_equal, now_ms, without
from .graph import GraphProvider


class Messenger(GraphProvider):
    service, object, id_option = "messenger", "page", "page_id"
    customer = "9001"
    account_id = "55"
    text_max = 2000
    shows = {"file"}
    choices_max = 13

    def values(self):
        return super().values() | {self.id_option: self.account_id}

    def item(self, **event):
        return {"sender": {"id": self.customer}, "recipient": {"id": self.account_id}, "timestamp": now_ms(), **event}

    def batch(self, *items):
        return {"object": self.object, "entry": [{"id": self.account_id, "time": now_ms(), "messaging": list(items)}]}

    def event(self, **event):
        return self.batch(self.item(**event))

    def message(self, **message):
        return self.event(message={"mid": f"m.{next(NUMBERS)}", **message})

    def text(self, text):
        return self.message(text=text)

    def image(self, content):
        return self.message(attachments=[{"type": "image", "payload": {"url": self.media_url(self.store(content))}}])

    def choice(self, label):
        return self.message(text=label, quick_reply={"payload": label})

    def authenticate(self, request):
        if request.path.startswith("/media/"):
            assert "authorization" not in request.headers, "the token was sent to a URL from a payload"
            return None
        return super().authenticate(request)

    @staticmethod
    def parameters(request):
        """Returns the parameters of a message. In an upload, the objects are JSON strings."""
        return request.json or {
            name: json.loads(value) if name in ("recipient", "message") else value
            for name, value in request.fields.items()
        }

    def read(self, request):
        if self.route(request) not in (["POST", "me", "messages"], ["POST", self.account_id, "messages"]):
            return None
        parameters = self.parameters(request)
        to, message = parameters["recipient"]["id"], parameters["message"]
        if "attachment" in message:
            return Message(to, "file", message["attachment"]["payload"].get("url") or request["filedata"])
        return Message(to, "text", message["text"], [reply["title"] for reply in message.get("quick_replies", [])])

    def confirm(self, message):
        return Reply(200, {"recipient_id": message.to, "message_id": f"m.{message.id}"})

    def answer(self, request):
        match self.route(request):
            case ["GET", "me"]:
                profile = {"id": self.account_id, "name": "Shop", "username": "shop"}
                return Reply(200, profile | {"instagram_business_account": profile})
            case ["GET", node] if node != "app":
                return Reply(200, {"id": node, "name": NAME})
        return super().answer(request)

    def verify_message(self, message):
        from facebook_business import apiconfig
        from facebook_business.adobjects.page import Page
        from fbmessenger import attachments, elements, quick_replies

        parameters = without(self.parameters(message.request), "filedata", "appsecret_proof", "metadata")
        # In strict mode, the SDK raises an exception for an unknown parameter or value.
        apiconfig.ads_api_config["STRICT_MODE"] = True
        Page(self.account_id).create_message(params=parameters, pending=True)
        if message.kind == "file":
            built = attachments.Image(url=None if isinstance(message.content, bytes) else message.content)
        else:
            replies = [quick_replies.QuickReply(label, label) for label in message.choices]
            built = elements.Text(message.content, quick_replies.QuickReplies(replies) if replies else None)
        assert_equal(parameters["message"], without(built.to_dict()))


class Instagram(Messenger):
    service, object, id_option = "instagram", "instagram", "account_id"
    account_id = "17840000000000055"
    text_max, length = 1000, staticmethod(lambda text: len(text.encode()))
