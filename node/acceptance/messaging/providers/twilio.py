"""Twilio's Programmable Messaging API. The official SDK verifies webhooks, and must build the same requests."""

import base64
import hmac
import json
from unittest.mock import Mock
from urllib.parse import parse_qsl, urlencode

from harness import Reply

from .base import FORM, NUMBERS, SECRET, Message, Provider, Webhook, assert_equal

ACCOUNT, NUMBER = "AC" + "0" * 32, "+15550100100"
ACCOUNT_PATH = f"/2010-04-01/Accounts/{ACCOUNT}"


def twilio_error(status, code, message):
    return Reply(
        status,
        {"code": code, "message": message, "more_info": f"https://www.twilio.com/docs/errors/{code}", "status": status},
    )


class Twilio(Provider):
    service, channel = "twilio", "sms"
    customer = "+15550100199"
    text_max = 1600
    shows = {"file"}

    def values(self):
        return {"account_sid": ACCOUNT, "auth_token": SECRET, "phone_number": NUMBER}

    def text(self, text, **more):
        sid = f"SM{next(NUMBERS):032}"
        return {
            "MessageSid": sid,
            "AccountSid": ACCOUNT,
            "From": self.customer,
            "To": NUMBER,
            "Body": text,
            "SmsStatus": "received",
            "NumMedia": "0",
        } | more

    def image(self, content):
        return self.text("", NumMedia="1", MediaContentType0="image/png", MediaUrl0=self.media_url(self.store(content)))

    def status(self, message, status, **more):
        return {
            "MessageSid": f"SM{message.id:032}",
            "AccountSid": ACCOUNT,
            "From": NUMBER,
            "To": message.to,
            "MessageStatus": status,
        } | more

    def sign(self, payload, secret):
        body = payload if isinstance(payload, bytes) else urlencode(payload).encode()
        signed = self.webhook_url + "".join(
            name + value for name, value in sorted(parse_qsl(body.decode(), keep_blank_values=True))
        )
        return Webhook(
            body,
            FORM
            | {"X-Twilio-Signature": base64.b64encode(hmac.digest(secret.encode(), signed.encode(), "sha1")).decode()},
        )

    def authenticate(self, request):
        is_allowed = (
            request.headers["authorization"] == "Basic " + base64.b64encode(f"{ACCOUNT}:{SECRET}".encode()).decode()
        )
        return None if is_allowed else twilio_error(401, 20003, "Authenticate")

    def read(self, request):
        if request.path != f"{ACCOUNT_PATH}/Messages.json":
            return None
        assert_equal(request["From"], NUMBER)
        return (
            Message(request["To"], "file", request["MediaUrl"])
            if "MediaUrl" in request.fields
            else Message(request["To"], "text", request["Body"])
        )

    def confirm(self, message):
        return Reply(201, {"sid": f"SM{message.id:032}", "status": "queued"})

    def throttle(self):
        return twilio_error(429, 20429, "Too Many Requests")

    def answer(self, request):
        number = {"sid": "PN1", "phone_number": NUMBER, "capabilities": {"sms": True, "mms": True}}
        match request.path.removeprefix(ACCOUNT_PATH):
            case ".json":
                return Reply(200, {"sid": ACCOUNT, "friendly_name": "Shop", "status": "active"})
            case "/IncomingPhoneNumbers.json":
                return Reply(200, {"incoming_phone_numbers": [number]})
            case "/IncomingPhoneNumbers/PN1.json":
                # The fragment holds connection settings, and is neither sent nor signed.
                self.webhook_url = request["SmsUrl"].split("#")[0]
                return Reply(200, number)
        return None

    def verify_webhook(self, webhook):
        from twilio.request_validator import RequestValidator

        fields = dict(parse_qsl(webhook.body.decode(), keep_blank_values=True))
        assert RequestValidator(SECRET).validate(self.webhook_url, fields, webhook.headers["X-Twilio-Signature"])

    def verify_message(self, message):
        from twilio.http.response import Response
        from twilio.rest import Client

        http, request = Mock(is_async=False), message.request
        http.request.return_value = Response(201, json.dumps(self.confirm(message).body))
        content = {"media_url": [message.content]} if message.kind == "file" else {"body": message.content}
        Client(ACCOUNT, SECRET, http_client=http).messages.create(
            message.to, from_=NUMBER, status_callback=request["StatusCallback"], **content
        )
        built = http.request.call_args
        fields = dict(parse_qsl(urlencode(built.kwargs["data"], doseq=True)))
        assert_equal(((request.method, f"https://api.twilio.com{request.path}"), request.fields), (built.args, fields))
