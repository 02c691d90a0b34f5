"""A KakaoTalk chatbot's skill server and Event API. kakao-chatbot parses webhooks, and must build the same requests."""

from harness import Reply

from .base import NUMBERS, SECRET, TOKEN, Message, Provider, Webhook, assert_equal, encode, now_ms

BOT = "64b0a1c2d3e4f5a6b7c8d9e0"


class KakaoTalk(Provider):
    service = "kakaotalk"
    customer = "5f3c9a7b1e"
    text_max = 1000
    # Only the first reply to a message can have choices.
    choices_max = 10

    def values(self):
        return {"bot_id": BOT, "rest_api_key": TOKEN, "skill_secret": SECRET}

    def text(self, text, **params):
        block = {"id": "1", "name": "Fallback"}
        user = {
            "id": self.customer,
            "type": "botUserKey",
            "properties": {"botUserKey": self.customer, "plusfriendUserKey": "friend1", "isFriend": True},
        }
        callback = f"{self.url}/v1/bots/{BOT}/callback/cbtoken:{next(NUMBERS)}"
        return {
            "bot": {"id": BOT, "name": "Shop"},
            "intent": block,
            "action": {"id": "2", "name": "kaiwa", "params": {}, "detailParams": {}, "clientExtra": {}},
            "userRequest": {
                "block": block,
                "user": user,
                "utterance": text,
                "params": params,
                "lang": "ko",
                "timezone": "Asia/Seoul",
                "callbackUrl": callback,
            },
            "contexts": [],
        }

    choice = text

    def image(self, content):
        url = self.media_url(self.store(content))
        return self.text(url, media={"type": "image", "url": url})

    def sign(self, payload, secret):
        return Webhook(encode(payload), {"X-Kaiwa-Secret": secret})

    def authenticate(self, request):
        if request.path.startswith("/v2/"):
            return (
                None
                if request.headers["authorization"] == f"KakaoAK {TOKEN}"
                else Reply(401, {"status": "FAIL", "message": "Unauthorized"})
            )
        assert "authorization" not in request.headers, "the key was sent to a URL from a payload"
        is_used = any(message.request.path == request.path for message in self.sent)
        return Reply(400, {"status": "FAIL", "message": "Invalid callback token"}) if is_used else None

    def read(self, request):
        if "/callback/" in request.path:
            template = request["template"]
            (output,) = template["outputs"]
            return Message(
                self.customer,
                "text",
                output["simpleText"]["text"],
                [reply["label"] for reply in template.get("quickReplies", [])],
            )
        if request.path == f"/v2/bots/{BOT}/talk":
            (user,) = request["user"]
            return Message(user["id"], "text", request["event"]["data"]["text"])
        return None

    def confirm(self, message):
        return Reply(200, {"taskId": str(message.id), "status": "SUCCESS", "message": "", "timestamp": now_ms()})

    def answer(self, request):
        task = request.path.removeprefix("/v2/tasks/")
        if any(str(message.id) == task for message in self.sent):
            return Reply(200, {"taskId": task, "status": "ALL SUCCESS", "allRequestCount": 1, "successCount": 1})
        return task != request.path and Reply(404, {"status": "FAIL", "message": "Unknown task"})

    def verify_webhook(self, webhook):
        from kakao_chatbot import Payload

        payload = Payload.from_json(webhook.body)
        assert payload.user_id == self.customer and payload.utterance and payload.user_request.callback_url

    def verify_message(self, message):
        from kakao_chatbot.event import EventAPI
        from kakao_chatbot.response import KakaoResponse, QuickReply
        from kakao_chatbot.response.components import SimpleTextComponent

        request = message.request
        if "event" in request.fields:
            event = EventAPI(BOT, TOKEN, request["event"]["name"], data={"text": message.content}).add_user(
                "botUserKey", message.to
            )
            assert_equal((f"https://bot-api.kakao.com{request.path}", request.json), (event.url, event.body))
        else:
            replies = [QuickReply(label, "message", label) for label in message.choices]
            assert_equal(request.json, KakaoResponse(SimpleTextComponent(message.content), replies).get_dict())
