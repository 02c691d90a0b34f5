"""Slack's Events API and Web API. Bolt verifies and parses webhooks, and the SDK's models validate blocks."""

import hmac
import html
import json
import time
from urllib.parse import urlencode

from harness import Reply

from .base import FORM, NAME, NUMBERS, SECRET, TOKEN, Message, Provider, Webhook, assert_equal, encode

TEAM, DIRECT_CHANNEL = "T01", "D01"
STARTED_S = int(time.time())


def timestamp(number):
    """Returns the `ts` of the message with the given number."""
    return f"{STARTED_S}.{number:06}"


class Slack(Provider):
    service = "slack"
    customer = "U01"
    text_max = 4000
    shows = {"file"}
    choices_max = 25

    def values(self):
        return {"signing_secret": SECRET, "bot_token": TOKEN}

    def event(self, **event):
        return {
            "type": "event_callback",
            "team_id": TEAM,
            "event_id": f"Ev{next(NUMBERS)}",
            "event_time": int(time.time()),
            "event": event,
        }

    def message(self, **message):
        return self.event(
            **{
                "type": "message",
                "channel": DIRECT_CHANNEL,
                "channel_type": "im",
                "ts": timestamp(next(NUMBERS)),
                **message,
            }
        )

    def text(self, text, **more):
        return self.message(user=self.customer, text=html.escape(text, quote=False), **more)

    def image(self, content):
        media_id = self.store(content)
        file = {
            "id": f"F{media_id}",
            "name": "pot.png",
            "mimetype": "image/png",
            "url_private": self.media_url(media_id),
        }
        return self.text("", subtype="file_share", files=[file])

    def choice(self, label):
        action = {
            "type": "button",
            "action_id": "a",
            "block_id": "b",
            "text": {"type": "plain_text", "text": label},
            "value": label,
        }
        return {
            "type": "block_actions",
            "team": {"id": TEAM},
            "user": {"id": self.customer},
            "channel": {"id": DIRECT_CHANNEL, "name": "directmessage"},
            "trigger_id": str(next(NUMBERS)),
            "actions": [action | {"action_ts": timestamp(next(NUMBERS))}],
        }

    def sign(self, payload, secret, age_s=0):
        """Events are JSON, slash commands are forms, and interactions are JSON in a form."""
        body, headers = encode(payload), {"Content-Type": "application/json"}
        if isinstance(payload, dict) and payload.get("type") not in ("event_callback", "url_verification"):
            body, headers = urlencode(payload if "command" in payload else {"payload": body}).encode(), FORM
        sent = str(int(time.time() - age_s))
        signature = hmac.digest(secret.encode(), f"v0:{sent}:".encode() + body, "sha256").hex()
        return Webhook(body, headers | {"X-Slack-Request-Timestamp": sent, "X-Slack-Signature": f"v0={signature}"})

    def authenticate(self, request):
        is_allowed = request.path.startswith("/upload/") or request.headers["authorization"] == f"Bearer {TOKEN}"
        return None if is_allowed else Reply(200, {"ok": False, "error": "invalid_auth"})

    def recipient(self, channel):
        return self.customer if channel == DIRECT_CHANNEL else channel

    def read(self, request):
        if request.path == "/api/files.completeUploadExternal":
            assert request["channel_id"] != self.customer, "a file needs the ID of a conversation"
            (file,) = json.loads(request["files"])
            return Message(self.recipient(request["channel_id"]), "file", self.media[file["id"]])
        if request.path == "/api/chat.postMessage":
            buttons = [button for block in request.fields.get("blocks", []) for button in block.get("elements", [])]
            return Message(
                self.recipient(request["channel"]),
                "text",
                html.unescape(request["text"]),
                [button["text"]["text"] for button in buttons],
            )
        return None

    def confirm(self, message):
        return Reply(
            200,
            {
                "ok": True,
                "channel": DIRECT_CHANNEL if message.to == self.customer else message.to,
                "ts": timestamp(message.id),
            },
        )

    def throttle(self):
        return Reply(429, {"ok": False, "error": "ratelimited"}, {"Retry-After": "1"})

    def answer(self, request):
        match request.path.split("/")[1:]:
            case ["api", "auth.test"]:
                return Reply(
                    200,
                    {"ok": True, "team": "Shop", "team_id": TEAM, "user": "shop", "user_id": "UBOT", "bot_id": "B01"},
                )
            case ["api", "users.info"]:
                return Reply(200, {"ok": True, "user": {"id": request["user"], "real_name": NAME}})
            case ["api", "conversations.info"]:
                return Reply(200, {"ok": True, "channel": {"id": request["channel"], "name": "neighbors"}})
            case ["api", "conversations.open"]:
                return Reply(200, {"ok": True, "channel": {"id": DIRECT_CHANNEL}})
            case ["api", "files.info"]:
                return Reply(
                    200, {"ok": True, "file": {"id": request["file"], "url_private": self.media_url(request["file"])}}
                )
            case ["api", "files.getUploadURLExternal"]:
                assert request["filename"]
                file_id = self.store(bytes(int(request["length"])))
                return Reply(200, {"ok": True, "file_id": file_id, "upload_url": f"{self.url}/upload/{file_id}"})
            case ["upload", file_id]:
                assert_equal(len(request.body), len(self.media[file_id]))
                self.media[file_id] = request.body
                return Reply(200, b"OK")
        return None

    def verify_webhook(self, webhook):
        from slack_bolt import BoltRequest
        from slack_sdk.signature import SignatureVerifier

        assert SignatureVerifier(SECRET).is_valid_request(webhook.body, webhook.headers)
        context = BoltRequest(body=webhook.body.decode(), headers=webhook.headers).context
        assert_equal((context.team_id, context.channel_id, context.user_id), (TEAM, DIRECT_CHANNEL, self.customer))

    def verify_message(self, message):
        from slack_sdk.models.blocks import Block

        blocks = message.request.fields.get("blocks", [])
        assert_equal(blocks, [block.to_dict() for block in Block.parse_all(blocks)])
