"""Telegram's Bot API. aiogram's models validate updates and requests."""

import html
import re
import time

from harness import Reply

from .base import (
    LATITUDE,
    LONGITUDE,
    NUMBERS,
    SECRET,
    Message,
    Provider,
    Webhook,
    assert_equal,
    encode,
    utf16_length,
)

BOT = {"id": 4242, "is_bot": True, "first_name": "Shop", "username": "shop_bot"}
BOT_TOKEN = "4242:the-bot-token"


def telegram_error(status, description, **more):
    return Reply(status, {"ok": False, "error_code": status, "description": description, **more})


def visible_text(markup):
    """Returns the text of a message in Telegram's HTML, which has few tags. Every other `<` must be escaped."""
    text = re.sub(r"</?(b|strong|i|em|u|s|del|a|code|pre|blockquote)( [^<>]*)?>", "", markup)
    assert "<" not in text, "can't parse entities"
    return html.unescape(text)


class Telegram(Provider):
    service = "telegram"
    customer = "7001"
    text_max, length = 4096, staticmethod(utf16_length)
    shows = {"file", "location", "sticker"}
    choices_max = 100
    sticker_id = "CAACAgIAAxk"

    def values(self):
        return {"bot_token": BOT_TOKEN, "webhook_secret": SECRET}

    def user(self):
        return {"id": int(self.customer), "is_bot": False, "first_name": "Mio", "last_name": "Hayashi"}

    def chat(self):
        return {"id": int(self.customer), "type": "private", "first_name": "Mio", "last_name": "Hayashi"}

    def update(self, kind, content):
        return {"update_id": next(NUMBERS), kind: content}

    def message(self, kind="message", **message):
        return self.update(
            kind,
            {
                "message_id": next(NUMBERS),
                "date": int(time.time()),
                "from": self.user(),
                "chat": self.chat(),
                **message,
            },
        )

    def file(self, content, size=800):
        media_id = self.store(content)
        return {
            "file_id": media_id,
            "file_unique_id": f"u{media_id}",
            "width": size,
            "height": size,
            "file_size": len(content),
        }

    def text(self, text, **more):
        return self.message(text=text, **more)

    choice = text

    def image(self, content):
        return self.message(photo=[self.file(b"a thumbnail", 90), self.file(content)])

    def location(self):
        return self.message(location={"latitude": LATITUDE, "longitude": LONGITUDE})

    def sticker(self):
        return self.message(
            sticker=self.file(b"RIFF\4\0\0\0WEBPVP8 ")
            | {"type": "regular", "is_animated": False, "is_video": False, "emoji": "👍"}
        )

    def sign(self, payload, secret):
        return Webhook(encode(payload), {"X-Telegram-Bot-Api-Secret-Token": secret})

    def authenticate(self, request):
        return None if f"/bot{BOT_TOKEN}/" in request.path else telegram_error(401, "Unauthorized")

    @staticmethod
    def method(request):
        return request.path.rsplit("/", 1)[1]

    def read(self, request):
        if not self.method(request).startswith("send"):
            return None
        to = str(request["chat_id"])
        match self.method(request).removeprefix("send").lower():
            case "message":
                text = visible_text(request["text"]) if request.fields.get("parse_mode") == "HTML" else request["text"]
                markup = request.fields.get("reply_markup", {})
                return Message(
                    to,
                    "text",
                    text,
                    [
                        button["text"]
                        for row in markup.get("keyboard", markup.get("inline_keyboard", []))
                        for button in row
                    ],
                )
            case "location" | "venue":
                return Message(to, "location", (request["latitude"], request["longitude"]))
            case "sticker":
                return Message(to, "sticker", request["sticker"])
            case kind:
                return Message(to, "file", request[kind])

    def confirm(self, message):
        return Reply(
            200,
            {
                "ok": True,
                "result": {
                    "message_id": message.id,
                    "date": int(time.time()),
                    "from": BOT,
                    "chat": {"id": int(message.to), "type": "private"},
                },
            },
        )

    def throttle(self, seconds=1):
        return telegram_error(429, f"Too Many Requests: retry after {seconds}", parameters={"retry_after": seconds})

    def answer(self, request):
        match self.method(request):
            case media_id if request.path.startswith("/file/"):
                return self.download(media_id)
            case "getFile":
                return Reply(
                    200,
                    {
                        "ok": True,
                        "result": {
                            "file_id": request["file_id"],
                            "file_unique_id": "u",
                            "file_path": f"files/{request['file_id']}",
                        },
                    },
                )
            case "getMe":
                return Reply(200, {"ok": True, "result": BOT})
            case "setWebhook":
                assert re.fullmatch(r"[\w-]{1,256}", request["secret_token"], re.ASCII), (
                    "secret token contains unallowed characters"
                )
                self.webhook_url, self.secret = request["url"], request["secret_token"]
                return Reply(200, {"ok": True, "result": True})
        return None

    def verify_webhook(self, webhook):
        from aiogram.types import Update

        assert_equal(Update.model_validate_json(webhook.body).message.chat.id, int(self.customer))

    def verify_message(self, message):
        from aiogram import methods
        from aiogram.types import BufferedInputFile

        name = self.method(message.request)
        fields = {
            key: BufferedInputFile(value, key) if isinstance(value, bytes) else value
            for key, value in message.request.fields.items()
        }
        assert_equal(getattr(methods, name[0].upper() + name[1:])(**fields).model_extra, {})
