"""Fake external services that record what they receive."""

import json
import subprocess
import threading
from functools import cached_property

from harness import FakeServer, Reply, base64url, jwt, run


def scripted_step(request):
    """Makes an AI agent call its tool `look` with the customer's last message as `order`, and then answer."""
    context = json.loads(request.json["messages"][1]["content"])
    step = {"action": "call", "name": "look", "with": {"order": context["conversation"][-1]["text"]}}
    for source in context.get("sources", []):
        step = {"action": "answer", "sources": [source["id"]], "text": "Done."}
    return {"choices": [{"message": {"content": json.dumps({"step": step})}}]}


class WebServices(FakeServer):
    """A shop, a webhook receiver, a bot, a language model and an OpenID provider, selected by the request path."""

    def __init__(self, sandbox):
        super().__init__(sandbox)
        self.issuer = f"{self.url}/idp"
        self.key_file = sandbox.folder / "provider.pem"
        # Requests for the `unavailable` paths fail with 503, and are not `accepted`.
        self.unavailable, self.accepted = set(), []
        self.id_tokens = {}
        # Token requests with the code `stalled` wait for `release`.
        self.stalled, self.release = 0, threading.Event()

    def received(self, prefix):
        """Returns the path and body of each accepted request whose path starts with `prefix`."""
        return [f"{one.target} {one.text}" for one in list(self.accepted) if one.target.startswith(prefix)]

    @cached_property
    def public_key(self):
        run("openssl", "genrsa", "-out", self.key_file, "2048")
        modulus = run("openssl", "rsa", "-in", self.key_file, "-noout", "-modulus")
        return {
            "kty": "RSA",
            "kid": "1",
            "alg": "RS256",
            "use": "sig",
            "e": "AQAB",
            "n": base64url(bytes.fromhex(modulus.split("=")[1])),
        }

    def id_token(self, claims, alg):
        def sign(content):
            return (
                subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.key_file], input=content)
                if alg == "RS256"
                else b""
            )

        return jwt({"alg": alg, "kid": self.public_key["kid"]}, claims, sign)

    def respond(self, request):
        if request.target in self.unavailable:
            return Reply(503)
        self.accepted.append(request)
        match request.path.split("/")[1:]:
            case ["redirect", *_]:
                return Reply(307, {}, {"Location": f"{self.url}/internal{request.path}"})
            case ["reject", *_]:
                return Reply(400, {})
            case ["shop", *_]:
                return {"orders": [f"order of {request.query.get('email', '')}"]}
            case ["bot", *_]:
                return {"say": ["The bot answers."]}
            case ["tool", *_]:
                return {"status": "marker-from-the-tool"}
            case ["scripted", *_]:
                return scripted_step(request)
            case [*_, "chat", "completions"]:
                return {"choices": [{"message": {"content": '{"intent": "billing"}'}}]}
            case ["idp", ".well-known", "openid-configuration"]:
                return {
                    "issuer": self.issuer,
                    "authorization_endpoint": f"{self.issuer}/authorize",
                    "token_endpoint": f"{self.issuer}/token",
                    "jwks_uri": f"{self.issuer}/keys",
                    "response_types_supported": ["code"],
                    "subject_types_supported": ["public"],
                    "id_token_signing_alg_values_supported": ["RS256"],
                }
            case ["idp", "keys"]:
                return {"keys": [self.public_key]}
            case ["idp", "token"]:
                code = request.form.get("code") or request.form["refresh_token"]
                if code == "stalled":
                    self.stalled += 1
                    self.release.wait(30)
                if code not in self.id_tokens:
                    return Reply(400, {"error": "invalid_grant"})
                return {
                    "token_type": "Bearer",
                    "access_token": "unused",
                    "refresh_token": code,
                    "id_token": self.id_tokens[code],
                }
        return {}
