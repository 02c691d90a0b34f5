"""Local stand-ins for FCM, Google's token service and APNs, which verify credentials and record requests."""

import json
import re
import ssl
import time
import uuid
from collections import defaultdict
from types import SimpleNamespace

import h2.config
import h2.connection
import h2.events
import jwt
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from googleapiclient.discovery_cache import get_static_doc

from harness import FakeServer, Reply, TcpServer, run

DISCOVERY = json.loads(get_static_doc("fcm", "v1"))
SEND = DISCOVERY["resources"]["projects"]["resources"]["messages"]["methods"]["send"]
KEY_ID, TEAM_ID, BUNDLE_ID = "ABC123DEFG", "DEF123GHIJ", "com.example.shop"
PAYLOAD_MAX_BYTES = 4096


def pem(key):
    return key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()


def create_certificate(folder):
    """Writes `tls.key` and a self-signed `tls.pem` for localhost."""
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.pem"
    options = "-subj /CN=localhost -addext subjectAltName=DNS:localhost -addext basicConstraints=critical,CA:FALSE"
    run(*command.split(), *options.split(), cwd=folder)


def validate(value, schema):
    """Raises unless `value` matches a schema of Google's discovery document. Field names may be in snake case."""
    schema = DISCOVERY["schemas"].get(schema.get("$ref"), schema)
    assert isinstance(value, {"object": dict, "string": str, "boolean": bool, "any": object}[schema["type"]]), value
    assert "enum" not in schema or value.upper() in schema["enum"], value
    assert schema.get("format") != "google-duration" or re.fullmatch(r"\d+s", value), value
    if schema["type"] == "object":
        for name, inner in value.items():
            camel_case = re.sub("_(.)", lambda match: match[1].upper(), name)
            validate(inner, schema.get("additionalProperties") or schema["properties"][camel_case])


def fcm_error(status, name, code=None, message="Failed.", retry_after=None):
    details = [{"@type": "type.googleapis.com/google.firebase.fcm.v1.FcmError", "errorCode": code}] if code else []
    error = {"code": status, "status": name, "message": message, "details": details}
    return Reply(status, {"error": error}, {"Retry-After": retry_after} if retry_after else {})


class Service:
    """`requests` has each device's valid requests. `failures` has the responses to give before accepting one."""

    def __init__(self):
        self.requests, self.failures = defaultdict(list), defaultdict(list)

    def record(self, device, **request):
        failure = self.failures[device].pop(0) if self.failures[device] else None
        self.requests[device].append(SimpleNamespace(at=time.monotonic(), accepted=not failure, **request))
        return failure

    def texts(self, device):
        return [request.text for request in self.requests[device] if request.accepted]


class Fcm(Service):
    def __init__(self, sandbox):
        super().__init__()
        self.key = rsa.generate_private_key(65537, 2048)
        self.grants, self.access_tokens, self.is_key_revoked = [], set(), False
        self.url = FakeServer(sandbox, self.respond).url
        self.key_file = {
            "type": "service_account",
            "project_id": "shop",
            "private_key_id": "first",
            "private_key": pem(self.key),
            "client_email": "push@shop.iam.gserviceaccount.com",
            "token_uri": f"{self.url}/token",
        }

    def respond(self, request):
        if request.target == "/token":
            return self.grant(request.form)
        return self.send(request.target, request.headers, request.body)

    def grant(self, form):
        if self.is_key_revoked:
            return Reply(400, {"error": "invalid_grant", "error_description": "Invalid JWT Signature."})
        token = jwt.decode_complete(form.pop("assertion"), self.key.public_key(), ["RS256"], {"verify_aud": False})
        claims = token["payload"]
        assert set(claims.pop("scope").split()) & set(SEND["scopes"])
        self.grants.append((form, token["header"], claims.pop("exp") - claims.pop("iat"), claims))
        self.access_tokens.add(access_token := uuid.uuid4().hex)
        return {"access_token": access_token, "expires_in": 3599, "token_type": "Bearer"}

    def send(self, path, headers, body):
        if headers["authorization"] not in {f"Bearer {token}" for token in self.access_tokens}:
            return fcm_error(401, "UNAUTHENTICATED")
        assert path == "/" + SEND["flatPath"].format(projectsId="shop") and len(body) <= PAYLOAD_MAX_BYTES
        validate(json.loads(body), SEND["request"])
        message = json.loads(body)["message"]
        failure = self.record(
            message.get("fid") or message["token"], message=message, text=message["notification"]["body"]
        )
        return failure or {"name": "projects/shop/messages/1"}


class Apns(Service):
    """One environment. It speaks only HTTP/2 over TLS, and permits one provider token per connection."""

    def __init__(self, sandbox, key):
        super().__init__()
        self.key, self.connections = key, []
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(sandbox.folder / "tls.pem", sandbox.folder / "tls.key")
        tls.set_alpn_protocols(["h2"])
        self.port = TcpServer(sandbox, self.serve, tls=tls).port
        self.url = f"https://localhost:{self.port}"

    def serve(self, stream, *_):
        stream.do_handshake()
        self.connections.append(stream.selected_alpn_protocol())
        connection = h2.connection.H2Connection(h2.config.H2Configuration(client_side=False, header_encoding="utf-8"))
        connection.initiate_connection()
        headers, bodies, tokens = {}, defaultdict(bytes), set()
        while data := stream.recv(65536):
            for event in connection.receive_data(data):
                if isinstance(event, h2.events.RequestReceived):
                    headers[event.stream_id] = dict(event.headers)
                elif isinstance(event, h2.events.DataReceived):
                    bodies[event.stream_id] += event.data
                    connection.acknowledge_received_data(event.flow_controlled_length, event.stream_id)
                elif isinstance(event, h2.events.StreamEnded):
                    request = headers[event.stream_id]
                    status, reason = self.send(request, bodies[event.stream_id], tokens)
                    error = json.dumps({"reason": reason}).encode()
                    if status == "GOAWAY":
                        connection.close_connection(additional_data=error)
                        return stream.sendall(connection.data_to_send())
                    response = [(":status", str(status)), ("apns-id", request.get("apns-id", str(uuid.uuid4())))]
                    connection.send_headers(event.stream_id, response, end_stream=not reason)
                    if reason:
                        connection.send_data(event.stream_id, error, end_stream=True)
            stream.sendall(connection.data_to_send())

    def send(self, headers, body, tokens):
        try:
            token = jwt.decode_complete(
                headers["authorization"].removeprefix("bearer "), self.key.public_key(), ["ES256"], issuer=TEAM_ID
            )
        except jwt.InvalidTokenError:
            return 403, "InvalidProviderToken"
        tokens.add(headers["authorization"])
        assert len(tokens) == 1 and token["payload"].pop("iat") > time.time() - 3600
        assert len(body) <= PAYLOAD_MAX_BYTES and len(headers["apns-collapse-id"]) <= 64
        payload = json.loads(body)
        request = {
            "headers": headers,
            "token": (token["header"], token["payload"]),
            "payload": payload,
            "text": payload["aps"]["alert"]["body"],
        }
        return self.record(headers[":path"].removeprefix("/3/device/"), **request) or (200, None)
