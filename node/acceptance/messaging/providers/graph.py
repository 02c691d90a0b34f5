"""What WhatsApp, Messenger and Instagram share: Meta's Graph API and its webhooks."""

import hmac
import re
from urllib.parse import urlencode

from harness import Reply

from .base import SECRET, TOKEN, Provider, Webhook, assert_equal, encode, nonce

APP_ID = "4004"


def graph_error(code, message, status=400):
    return Reply(status, {"error": {"message": message, "type": "OAuthException", "code": code, "fbtrace_id": "A1"}})


class GraphProvider(Provider):
    def values(self):
        return {"access_token": TOKEN, "app_secret": SECRET, "verify_token": "the-verify-token"}

    def sign(self, payload, secret):
        body = encode(payload)
        return Webhook(body, {"X-Hub-Signature-256": "sha256=" + hmac.digest(secret.encode(), body, "sha256").hex()})

    def verify_webhook(self, webhook):
        from pywa.utils import webhook_updates_validator

        assert webhook_updates_validator(SECRET, webhook.body, webhook.headers["X-Hub-Signature-256"])

    def authenticate(self, request):
        if request.headers["authorization"] not in (f"Bearer {TOKEN}", f"Bearer {APP_ID}|{SECRET}"):
            return graph_error(190, "Invalid OAuth access token - Cannot parse access token")
        if self.uses_sdk and "appsecret_proof" in request.fields:
            from facebook_business.session import FacebookSession

            assert_equal(request["appsecret_proof"], FacebookSession(APP_ID, SECRET, TOKEN).appsecret_proof)
        return None

    @staticmethod
    def route(request):
        """Returns the method and the segments of the path after the API version."""
        return [request.method, *re.fullmatch(r"/v\d+\.\d+/(.*)", request.path)[1].split("/")]

    def answer(self, request):
        match self.route(request):
            case ["GET", "app"]:
                return Reply(200, {"id": APP_ID})
            case ["POST", _, "subscribed_apps"]:
                return Reply(200, {"success": True})
            case ["POST", app, "subscriptions"] if app == APP_ID:
                self.webhook_url, challenge = request["callback_url"], nonce()
                query = {
                    "hub.mode": "subscribe",
                    "hub.verify_token": request["verify_token"],
                    "hub.challenge": challenge,
                }
                assert_equal(self.challenge(urlencode(query)).text, challenge)
                return Reply(200, {"success": True})
        return None
