"""Tests push notifications through FCM and APNs, without reaching Google, Apple or a device.

Requests are validated against Google's discovery document, and compared with those of firebase-admin and aioapns.
"""

import asyncio
import json
import secrets
import ssl

import aioapns
import firebase_admin
import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from firebase_admin import exceptions, messaging

from harness import CommandError, ContactCenter, HttpError, until
from integrations.push_services import BUNDLE_ID, KEY_ID, TEAM_ID, Apns, Fcm, create_certificate, fcm_error, pem

pytestmark = pytest.mark.filterwarnings("ignore:Message.token is deprecated")

DAY_S = 86400


class Services:
    def __init__(self, sandbox):
        create_certificate(sandbox.folder)
        self.certificate = str(sandbox.folder / "tls.pem")
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.fcm, self.apns, self.apns_sandbox = Fcm(sandbox), Apns(sandbox, self.key), Apns(sandbox, self.key)

    def resources(self, push="", hosts=(), team=TEAM_ID, fcm_url=None):
        return f"""
[[secret]]
name = "firebase"
value = {json.dumps(json.dumps(self.fcm.key_file, indent=2))}
[[secret]]
name = "apple"
value = {json.dumps(pem(self.key))}
hosts = {json.dumps(hosts)}
[[channel]]
name = "push"
channel = "web_chat"
[channel.push]
title = "Shop"
{push}
fcm = {{ service_account = "firebase", android_channel = "support", api_url = "{fcm_url or self.fcm.url}" }}
[channel.push.apns]
key = "apple"
key_id = "{KEY_ID}"
team_id = "{team}"
bundle_id = "{BUNDLE_ID}"
api_url = "{self.apns.url}"
sandbox_url = "{self.apns_sandbox.url}"
"""


class Chat:
    """An assigned chat whose customer has left."""

    def __init__(self, cluster):
        self.cluster, self.customer = cluster, secrets.token_hex(4)
        self.token = cluster.token("customer", self.customer)
        self.id = cluster.ask(
            "POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": "Hi"}}, self.token
        )["receipt"]["conversation"]
        self.path = f"/v1/conversations/{self.id}"
        with cluster.connection(self.token, expected=self.id):
            assert cluster.accept() == self.id
        until("the customer has left", lambda: not cluster.ask("GET", self.path)["customer_present"])

    def change(self, **body):
        self.cluster.ask("PUT", f"{self.path}/push-subscription", body, self.token)

    def register(self, service, device=None):
        device = device or secrets.token_hex(32)
        self.change(device={"account": "push", "service": service, "token": device})
        return device

    def reply(self, text):
        """Sends a reply and waits for its notifications. Returns the failure that the agent sees, if any."""

        def failures():
            return [
                entry["content"]["why"]
                for entry in self.cluster.entries(self.id)
                if entry["content"]["kind"] == "undelivered"
            ]

        before = len(failures())
        seq = self.cluster.say(self.id, text)
        until(
            f"{text[:30]!r} is settled",
            lambda: self.cluster.delivered(self.id, "provider") >= seq or failures()[before:],
            90,
        )
        return "".join(failures()[before:])


def problems(cluster):
    (account,) = cluster.up[0].ask("GET", f"/v1/admin/tenants/{cluster.tenant}/channels")["channels"]
    return {problem["code"]: problem["detail"] for problem in (account.get("health") or {}).get("problems", [])}


@pytest.fixture(scope="module")
def services(module_sandbox):
    """The fake services, to which firebase-admin also sends."""
    services, sdk = Services(module_sandbox), messaging._MessagingService
    app = firebase_admin.initialize_app(firebase_admin.credentials.Certificate(services.fcm.key_file))
    module_sandbox.callback(firebase_admin.delete_app, app)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(sdk, "FCM_URL", sdk.FCM_URL.replace("https://fcm.googleapis.com", services.fcm.url))
        yield services


@pytest.fixture(scope="module")
def shared_chat(module_sandbox, services):
    module_sandbox.environment["SSL_CERT_FILE"] = services.certificate
    cluster = ContactCenter(module_sandbox).open("web_chat")
    cluster.load(services.resources())
    return Chat(cluster)


@pytest.fixture
def chat(shared_chat):
    """A `Chat` without devices."""
    yield shared_chat
    shared_chat.change()


def test_fcm_requests_equal_those_of_firebase_admin(chat, services):
    targets = {"token": chat.register("fcm"), "fid": chat.register("fcm", secrets.token_urlsafe(16))}
    assert not chat.reply("青いマグです 🎉")
    assert len(services.fcm.grants) == 1, "concurrent notifications share an access token"
    for field, device in targets.items():
        (ours,) = services.fcm.requests[device]
        shown = messaging.AndroidNotification(tag=chat.id, sound="default", channel_id="support")
        headers = ours.message["apns"]["headers"] | {"apns-collapse-id": chat.id}
        message = messaging.Message(
            notification=messaging.Notification("Shop", "青いマグです 🎉"),
            data={"kaiwa_conversation": chat.id},
            android=messaging.AndroidConfig(priority="high", ttl=DAY_S, notification=shown),
            apns=messaging.APNSConfig(
                headers, messaging.APNSPayload(messaging.Aps(sound="default", thread_id=chat.id))
            ),
            **{field: device},
        )
        messaging.send(message)
        assert ours.message == services.fcm.requests[device][1].message, services.fcm.requests[device]
    assert services.fcm.grants[0] == services.fcm.grants[1], services.fcm.grants


def test_apns_requests_equal_those_of_aioapns(chat, services):
    device, development = chat.register("apns"), chat.register("apns_sandbox")
    assert not chat.reply("One") and not chat.reply("Two")
    assert services.apns.texts(device) == services.apns_sandbox.texts(development) == ["One", "Two"]
    assert not services.apns.requests[development] and services.apns.connections == ["h2"]

    async def send():
        tls = ssl.create_default_context(cafile=services.certificate)
        client = aioapns.APNs(key=pem(services.key), key_id=KEY_ID, team_id=TEAM_ID, topic=BUNDLE_ID, ssl_context=tls)
        client.pool.protocol_class.APNS_SERVER, client.pool.protocol_class.APNS_PORT = "localhost", services.apns.port
        # aioapns has no model of the payload, but firebase-admin does.
        aps = messaging.Aps(messaging.ApsAlert(title="Shop", body="Two"), sound="default", thread_id=chat.id)
        message = messaging.Message(
            topic="unused", apns=messaging.APNSConfig(payload=messaging.APNSPayload(aps, kaiwa_conversation=chat.id))
        )
        options = {"time_to_live": DAY_S, "priority": 10, "collapse_key": chat.id, "push_type": aioapns.PushType.ALERT}
        await client.send_notification(
            aioapns.NotificationRequest(device, json.loads(str(message))["apns"]["payload"], **options)
        )
        client.pool.close()

    asyncio.run(asyncio.wait_for(send(), 30))
    _, ours, theirs = services.apns.requests[device]
    assert (ours.payload, ours.token) == (theirs.payload, theirs.token), (ours, theirs)
    assert abs(int(ours.headers["apns-expiration"]) - int(theirs.headers["apns-expiration"])) < 120
    for name in theirs.headers.keys() - {"host", "apns-id", "authorization", "apns-expiration"}:
        assert ours.headers[name] == theirs.headers[name], name


def test_a_long_reply_fits_and_a_removed_device_gets_nothing(chat, services):
    android, iphone, removed = chat.register("fcm"), chat.register("apns"), chat.register("fcm")
    chat.change(remove=removed)
    assert not chat.reply("🎉" * 1500)
    assert services.fcm.texts(android) == services.apns.texts(iphone) == ["🎉" * 199 + "…"]
    assert not services.fcm.requests[removed]
    with pytest.raises(HttpError, match="hexadecimal"):
        chat.register("apns", "<740f4707 bebcf74f>")
    browser = {"account": "push", "endpoint": "https://web.push.apple.com/1", "p256dh": "a", "auth": "b"}
    with pytest.raises(HttpError, match="no settings for Web Push"):
        chat.change(subscription=browser)


def test_a_dead_token_is_reported_and_removed(chat, services):
    invalid = fcm_error(
        400, "INVALID_ARGUMENT", "INVALID_ARGUMENT", "The registration token is not a valid FCM registration token"
    )
    dead = []
    for name, failure, expected, sdk_error in [
        ("fcm", fcm_error(404, "NOT_FOUND", "UNREGISTERED"), "no longer registered", messaging.UnregisteredError),
        (
            "fcm",
            fcm_error(403, "PERMISSION_DENIED", "SENDER_ID_MISMATCH"),
            "another Firebase project",
            messaging.SenderIdMismatchError,
        ),
        ("fcm", invalid, "rejected the device token", exceptions.InvalidArgumentError),
        ("apns", (410, "Unregistered"), "no longer registered", None),
        ("apns", (400, "BadDeviceToken"), "other APNs environment", None),
    ]:
        service, device = getattr(services, name), chat.register(name)
        if sdk_error:
            service.failures["sdk"] = [failure]
            message = messaging.Message(token="sdk", notification=messaging.Notification(body="Hello"))
            # Google's SDK must read the response in the same way.
            with pytest.raises(sdk_error):
                messaging.send(message)
        service.failures[device] = [failure]
        assert expected in chat.reply("Hello?"), expected
        dead.append(service.requests[device])
    working = chat.register("fcm")
    services.apns.failures[chat.register("apns")] = [(410, "Unregistered")]
    assert not chat.reply("One") and not chat.reply("Two")
    assert services.fcm.texts(working) == ["One", "Two"]
    assert all(len(requests) == 1 for requests in dead) and not problems(chat.cluster)


def test_only_the_devices_that_failed_are_retried(chat, services):
    working, throttled, iphone = chat.register("fcm"), chat.register("fcm"), chat.register("apns")
    services.fcm.access_tokens.clear()
    services.fcm.failures[throttled] = [fcm_error(429, "RESOURCE_EXHAUSTED", "QUOTA_EXCEEDED", retry_after="8")]
    services.apns.failures[iphone] = [("GOAWAY", "Shutdown"), (503, "ServiceUnavailable")]
    assert not chat.reply("Once")
    assert services.fcm.texts(working) == services.fcm.texts(throttled) == services.apns.texts(iphone) == ["Once"]
    first, second = services.fcm.requests[throttled]
    assert second.at - first.at >= 8


def test_a_revoked_key_stays_visible_while_the_other_service_works(chat, services):
    android = chat.register("fcm")
    services.fcm.access_tokens.clear()
    services.fcm.is_key_revoked = True
    assert "invalid_grant" in chat.reply("One") and "account_error" in problems(chat.cluster)
    chat.register("apns")
    assert not chat.reply("Two") and "invalid_grant" in problems(chat.cluster)["fcm_failed"]
    services.fcm.is_key_revoked = False
    until("the device is notified again", lambda: not chat.reply("Three") and services.fcm.texts(android))
    until("the problem is resolved", lambda: not problems(chat.cluster))


def test_a_new_leader_sends_a_pending_notification(chat, services):
    device, cluster = chat.register("apns"), chat.cluster
    services.apns.failures[device] = [(503, "ServiceUnavailable")] * 100
    cluster.say(chat.id, "Pending")
    until("the first attempt", lambda: services.apns.requests[device])
    dead = cluster.kill_leader()
    services.apns.failures[device].clear()
    # The new leader may first repeat notifications that were sent after the last checkpoint.
    until("the notification", lambda: "Pending" in services.apns.texts(device), 90)
    cluster.node(dead).start()


def test_settings_restrict_what_is_sent_and_where(chat, services):
    device, cluster = chat.register("apns"), chat.cluster
    cluster.load(services.resources(team="WRONGTEAM1"))
    assert "InvalidProviderToken" in until("the team is rejected", lambda: chat.reply("Hello"))
    cluster.load(services.resources(hosts=["api.push.apple.com"]))
    assert "`hosts`" in until("the host is refused", lambda: problems(cluster).get("misconfigured"))
    with pytest.raises(CommandError, match=r"egress\.allow"):
        cluster.load(services.resources(fcm_url="http://10.0.0.1"))
    cluster.load(services.resources(push='fixed_text = "You have a reply."'))
    until("the account works", lambda: "misconfigured" not in problems(cluster))
    assert not chat.reply("Your balance is 12 euros") and services.apns.texts(device)[-1] == "You have a reply."


def test_device_tokens_are_in_no_response_or_log(chat, services):
    device, cluster = chat.register("apns"), chat.cluster
    assert not chat.reply("Hello")
    assert device not in json.dumps([cluster.ask("GET", chat.path), cluster.entries(chat.id)])
    log = "".join(node.log() for node in cluster.nodes)
    assert not any(token in log for token in [*services.apns.requests, *services.fcm.access_tokens])
