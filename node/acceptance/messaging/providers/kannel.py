"""Kannel's HTTP interface, with the `get-url` of `ops/channels/kannel.toml`. `test_sms.py` runs the real gateway."""

import re
import time
import uuid
from urllib.parse import quote, urlencode, urlsplit

from harness import Reply

from .base import SECRET, TOKEN, Message, Provider, Webhook, utf16_length


class Kannel(Provider):
    service, channel = "kannel", "sms"
    customer = "+819000000001"
    text_max = 160

    def values(self):
        return {"password": TOKEN, "webhook_secret": SECRET}

    def text(self, text, sender=None):
        # Kannel passes on a message in the encoding in which the phone sent it.
        charset = "UTF-8" if text.isascii() else "UTF-16BE"
        fields = {"id": uuid.uuid4(), "from": sender or self.customer, "to": "110", "time": int(time.time())}
        return fields | {"text": text.encode(charset), "charset": charset, "udh": ""}

    def sign(self, payload, secret):
        query = quote(payload) if isinstance(payload, bytes) else urlencode(payload)
        return Webhook(b"", query=f"key={secret}&{query}", method="GET")

    def report(self, message, state):
        """Calls a segment's `dlr-url`. The state is 1 (delivered), 2 (failed), 8 (accepted) or 16 (rejected)."""
        values = {"%": "%", "d": str(state), "p": quote(message.to)}
        url = re.sub("%(.)", lambda escape: values[escape[1]], message.request["dlr-url"])
        return self.post(Webhook(b"", query=urlsplit(url).query, method="GET")).require()

    def authenticate(self, request):
        return (
            None
            if (request["username"], request["password"]) == ("kaiwa", TOKEN)
            else Reply(403, b"Authorization failed for sendsms")
        )

    def read(self, request):
        if request.path != "/cgi-bin/sendsms" or "to" not in request.fields:
            return None
        text = request["text"]
        if request["coding"] == "2":
            assert utf16_length(text) <= (67 if "udh" in request.fields else 70)
        else:
            assert len(text) + len(re.findall(r"[\^{}\\\[~\]|€]", text)) <= (153 if "udh" in request.fields else 160)
        return Message(request["to"], "text", text)

    def confirm(self, message):
        return Reply(202, b"0: Accepted for delivery")

    def throttle(self):
        return Reply(503, b"Temporal failure, try again later.")

    def answer(self, request):
        return request.path == "/cgi-bin/sendsms" and Reply(400, b"Missing receiver number")
