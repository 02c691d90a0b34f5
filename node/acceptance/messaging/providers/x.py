"""Direct messages on X. The official SDK must compute the same OAuth signatures, and its models validate requests.

The SDK cannot read webhooks, so they follow X's reference for the Account Activity API.
"""

import base64
import hmac
import re
from urllib.parse import unquote

from harness import Reply

from .base import NAME, NUMBERS, SECRET, Message, Provider, Webhook, assert_equal, encode, nonce, now_ms

ACCOUNT = "1500000000000000055"
API_KEY, ACCESS_TOKEN, ACCESS_SECRET, APP_TOKEN = (
    "the-api-key",
    f"{ACCOUNT}-token",
    "the token's secret & more",
    "the-app-token",
)


def signature(secret, content):
    return "sha256=" + base64.b64encode(hmac.digest(secret.encode(), content, "sha256")).decode()


def oauth_parameters(header):
    return {name: unquote(value) for name, value in re.findall(r'(\w+)="([^"]*)"', header)}


class X(Provider):
    service = "x"
    customer = "1500000000000009001"
    text_max = 10_000
    shows = {"file"}

    def values(self):
        return {
            "api_key": API_KEY,
            "api_secret": SECRET,
            "access_token": ACCESS_TOKEN,
            "access_token_secret": ACCESS_SECRET,
        }

    def item(self, text, **data):
        details = {
            "sender_id": self.customer,
            "target": {"recipient_id": ACCOUNT},
            "message_data": {"text": text, "entities": {"urls": []}, **data},
        }
        return {
            "type": "message_create",
            "id": str(next(NUMBERS)),
            "created_timestamp": str(now_ms()),
            "message_create": details,
        }

    def batch(self, *items):
        return {
            "for_user_id": ACCOUNT,
            "direct_message_events": list(items),
            "users": {self.customer: {"id": self.customer, "name": NAME, "screen_name": "mio"}},
        }

    def text(self, text):
        return self.batch(self.item(text))

    def image(self, content):
        media_id, link = self.store(content), "https://t.co/abc"
        media = {"id_str": media_id, "type": "photo", "url": link, "media_url_https": self.media_url(media_id)}
        return self.batch(self.item(f" {link}", attachment={"type": "media", "media": media}))

    def sign(self, payload, secret):
        body = encode(payload)
        return Webhook(body, {"X-Twitter-Webhooks-Signature": signature(secret, body)})

    def authenticate(self, request):
        header = request.headers.get("authorization", "")
        if request.path == "/oauth2/token":
            assert_equal(header, "Basic " + base64.b64encode(f"{API_KEY}:{SECRET}".encode()).decode())
        elif request.path == "/2/webhooks":
            assert_equal(header, f"Bearer {APP_TOKEN}")
        elif oauth_parameters(header).get("oauth_token") != ACCESS_TOKEN:
            return Reply(401, {"title": "Unauthorized", "type": "about:blank", "status": 401, "detail": "Unauthorized"})
        elif self.uses_sdk:
            self.verify_oauth(request, oauth_parameters(header))
        return None

    def read(self, request):
        if not (path := re.fullmatch(r"/2/dm_conversations/with/(\d+)/messages", request.path)):
            return None
        if "attachments" in request.fields:
            (attachment,) = request["attachments"]
            return Message(path[1], "file", self.media[attachment["media_id"]])
        return Message(path[1], "text", request["text"])

    def confirm(self, message):
        return Reply(201, {"data": {"dm_conversation_id": f"{ACCOUNT}-{message.to}", "dm_event_id": str(message.id)}})

    def throttle(self):
        headers = {"x-rate-limit-remaining": "0", "x-rate-limit-reset": str(now_ms() // 1000 + 2)}
        return Reply(
            429,
            {"title": "Too Many Requests", "type": "about:blank", "status": 429, "detail": "Too Many Requests"},
            headers,
        )

    def answer(self, request):
        match [request.method, *request.path.split("/")[1:]]:
            case ["POST", "2", "media", "upload"]:
                assert_equal(request["media_category"], "dm_image")
                return Reply(200, {"data": {"id": self.store(request["media"])}})
            case ["GET", "2", "users", "me"]:
                return Reply(200, {"data": {"id": ACCOUNT, "name": "Shop", "username": "shop"}})
            case ["GET", "2", "users", user]:
                return Reply(200, {"data": {"id": user, "name": NAME, "username": "mio"}})
            case ["POST", "oauth2", "token"]:
                return Reply(200, {"token_type": "bearer", "access_token": APP_TOKEN})
            case ["GET", "2", "webhooks"] | ["GET", "2", "activity", "subscriptions"]:
                return Reply(200, {"meta": {"result_count": 0}})
            case ["POST", "2", "webhooks"]:
                self.webhook_url, token = request["url"], nonce()
                assert_equal(self.challenge(f"crc_token={token}")["response_token"], signature(SECRET, token.encode()))
                return Reply(200, {"data": {"id": "1", "url": self.webhook_url, "valid": True}})
            case ["POST", "2", "activity", "subscriptions"]:
                return Reply(200, {"data": {"subscription": request.json}})
        return None

    def verify_oauth(self, request, given):
        from xdk.oauth1_auth import OAuth1

        signer = OAuth1(API_KEY, SECRET, "oob", ACCESS_TOKEN, ACCESS_SECRET)
        signer._generate_nonce, signer._generate_timestamp = (
            lambda: given["oauth_nonce"],
            lambda: given["oauth_timestamp"],
        )
        assert_equal(given, oauth_parameters(signer.build_request_header(request.method, self.url + request.target)))

    def verify_message(self, message):
        from xdk.schemas import CreateDirectMessagesByParticipantIdRequest

        assert_equal(CreateDirectMessagesByParticipantIdRequest.model_validate(message.request.json).model_extra, {})
