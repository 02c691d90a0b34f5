"""Fake external services that record what they receive."""

import json
import subprocess
import threading
from functools import cache
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

from clients import base64url, jwt
from smtp_sink import Background


class WebServices(Background, ThreadingHTTPServer):
    """A shop, a webhook receiver, a bot, a language model and an OpenID provider, selected by the request path."""

    def __init__(self, folder):
        super().__init__(WebHandler)
        self.url = f"http://127.0.0.1:{self.port}"
        self.issuer = f"{self.url}/idp"
        self.key_file = folder / "provider.pem"
        self.requests = []
        self.unavailable = set()
        self.id_tokens = {}
        # Token requests with the code `stalled` wait for `release`.
        self.stalled, self.release = 0, threading.Event()

    def received(self, prefix):
        """Returns the path and body of each request whose path starts with `prefix`."""
        return [f"{path} {body}" for path, body in list(self.requests) if path.startswith(prefix)]

    @cache
    def public_key(self):
        subprocess.run(["openssl", "genrsa", "-out", self.key_file, "2048"], check=True, capture_output=True)
        modulus = subprocess.check_output(["openssl", "rsa", "-in", self.key_file, "-noout", "-modulus"], text=True)
        return {"kty": "RSA", "kid": "1", "alg": "RS256", "use": "sig", "e": "AQAB", "n": base64url(bytes.fromhex(modulus.split("=")[1]))}

    def id_token(self, claims, alg):
        def sign(content):
            return subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.key_file], input=content) if alg == "RS256" else b""

        return jwt({"alg": alg, "kid": self.public_key()["kid"]}, claims, sign)

    def respond(self, path, query, body):
        """Returns the status and JSON body of the response."""
        match path.split("/")[1:]:
            case ["redirect", *_]:
                return 307, {}
            case ["reject", *_]:
                return 400, {}
            case ["shop", *_]:
                return 200, {"orders": [f"order of {query.get('email', [''])[0]}"]}
            case ["bot", *_]:
                return 200, {"say": ["The bot answers."]}
            case [*_, "chat", "completions"]:
                return 200, {"choices": [{"message": {"content": '{"intent": "billing"}'}}]}
            case ["idp", ".well-known", "openid-configuration"]:
                return 200, {
                    "issuer": self.issuer,
                    "authorization_endpoint": f"{self.issuer}/authorize",
                    "token_endpoint": f"{self.issuer}/token",
                    "jwks_uri": f"{self.issuer}/keys",
                    "response_types_supported": ["code"],
                    "subject_types_supported": ["public"],
                    "id_token_signing_alg_values_supported": ["RS256"],
                }
            case ["idp", "keys"]:
                return 200, {"keys": [self.public_key()]}
            case ["idp", "token"]:
                form = parse_qs(body)
                (code,) = form.get("code") or form["refresh_token"]
                if code == "stalled":
                    self.stalled += 1
                    self.release.wait(30)
                if code not in self.id_tokens:
                    return 400, {"error": "invalid_grant"}
                return 200, {"token_type": "Bearer", "access_token": "unused", "refresh_token": code, "id_token": self.id_tokens[code]}
        return 200, {}


class WebHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        if self.path in self.server.unavailable:
            return self.send_error(503)
        self.server.requests.append((self.path, body))
        url = urlsplit(self.path)
        status, content = self.server.respond(url.path, parse_qs(url.query), body)
        content = json.dumps(content).encode()
        self.send_response(status)
        if status == 307:
            self.send_header("Location", f"{self.server.url}/internal{url.path}")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_POST = do_GET

    def log_message(self, *_):
        pass
