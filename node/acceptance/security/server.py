"""The node under test, the tenant that each test starts from, and optional parts of its configuration."""

import base64
import email.policy
import hmac
import itertools
import json
import secrets
import smtplib
import subprocess
import time
from contextlib import suppress
from email.message import EmailMessage
from urllib.parse import parse_qsl, quote, urlsplit

from harness import MailServer, Node, WebSocket, call_api, jwt, require, until
from security.fakes import WebServices

# The card networks' public test number.
CARD = "4111 1111 1111 1111"
ERASURE_DEADLINE_S = 60
AWAY = {"presence": {"state": "away", "reason": "test"}}
TUS = {"Tus-Resumable": "1.0.0"}
SHOP_SECRET = "shop-secret-value-0123456789"
SLACK_SECRET = "a real signing secret"
WEBHOOK_SECRET = base64.b64encode(b"a signing secret for this test..").decode()

# Environment variables that override the node's configuration. No client uses 192.0.2.1.
PROFILES = {
    "default": {},
    "budgets": {"KAIWA_ABUSE__EXEMPT": "192.0.2.1"},
    "https": {"KAIWA_AUTH__PUBLIC_URL": "https://kaiwa.example"},
    "no_egress": {"KAIWA_EGRESS__ALLOW": "192.0.2.1"},
}

REDACT_CARDS = '[[redaction_rule]]\nname = "cards"\ncard_numbers = true\n'
HOOK_SECRET = f'[[secret]]\nname = "hook"\nvalue = "whsec_{WEBHOOK_SECRET}"\n'


def agent(name, queue, more=""):
    channels = ", ".join(f"{channel} = {{ concurrent_max = 200 }}" for channel in ("web_chat", "email", "slack"))
    # These tests are about what a restricted agent must not reach.
    role = "" if "role =" in more else 'role = "agent"\n'
    return f'[[agent]]\nname = "{name}"\nqueues = ["{queue}"]\nchannels = {{ {channels} }}\n{role}{more}\n'


def webhook(url):
    return f'{HOOK_SECRET}[[webhook]]\nname = "hook"\nurl = "{url}"\nsecrets = ["hook"]\n'


def shop(url="'$WEB/shop/orders'", cards="answer.orders.map(order, {'title': order})"):
    """Returns an integration that looks up a customer's orders by email address. The arguments are CEL expressions."""
    return f"""
[[secret]]
name = "shop"
value = "{SHOP_SECRET}"
[[integration]]
name = "shop"
secrets = {{ token = "shop" }}
[integration.lookup]
url = "customer.email == '' ? null : {url}"
encoding = "query"
headers = {{ authorization = "'Bearer ' + secrets.token" }}
body = "{{'email': customer.email}}"
cards = "{cards}"
"""


def ai_agent(detail, queue="general"):
    """Returns a bot with a scripted model, whose tool receives a `detail` of the contact."""
    return """
[[llm_provider]]
name = "m"
url = "$WEB/scripted"
model = "m"
[[ai_tool]]
name = "look"
description = "Looks up an order."
approval = "read_only"
confirmation = { en = "Go ahead with {{ order }}?" }
parameters = [{ name = "order" }, { name = "who", from_contact = "DETAIL" }]
http = { url = "'$WEB/tool/' + arguments.order + '?who=' + arguments.who" }
[[ai_agent]]
name = "robin"
llm_provider = "m"
tools = ["look"]
[[bot]]
name = "robin"
ai_agent = "robin"
queues = ["QUEUE"]
""".replace("DETAIL", detail).replace("QUEUE", queue)


def slack(secret=SLACK_SECRET):
    return f"""
[[secret]]
name = "signing"
value = "{secret}"
[[channel]]
name = "slack"
channel = "slack"
[channel.http]
secrets = {{ signing = "signing" }}
send = {{ url = "'$WEB/slack/send'", body = "{{'channel': to, 'text': text}}" }}
[channel.http.signature]
header = "x-slack-signature"
prefix = "v0="
signed_prefix = "'v0:' + headers['x-slack-request-timestamp'] + ':'"
secret = "signing"
[channel.http.receive]
id = "event.event_id"
from = "event.event.channel"
text = "event.event.text"
file = "event.event.files"
allowed_file_hosts = ["files.slack.com"]
"""


def found_in(folder, *words):
    """Returns those of `words` that appear in a file under `folder`."""
    found = set()
    for path in folder.rglob("*"):
        # Directories cannot be read, and a running node deletes files.
        with suppress(OSError):
            content = path.read_bytes()
            found.update(word for word in words if word.encode() in content)
    return sorted(found)


def period():
    """Returns the query parameters for the two hours around now."""
    now_ms = int(time.time() * 1000)
    return f"from_ms={now_ms - 3_600_000}&until_ms={now_ms + 3_600_000}"


class Server:
    """A running single-node cluster with its fake external services, `web` and `smtp`. `settings` is more TOML."""

    def __init__(self, sandbox, profile, settings=""):
        self.web, self.smtp = WebServices(sandbox), MailServer(sandbox)
        config = f"[cluster]\nerasure_deadline_s = {ERASURE_DEADLINE_S}\n"
        config += f'[encryption]\nkeys = [{{ name = "check", key = "{secrets.token_hex(32)}" }}]\n'
        self.node = Node(sandbox, config=config)
        self.node.configure(settings)
        self.node.listen_for_mail()
        self.node.environment |= PROFILES[profile]
        self.node.start().init()
        self.folder, self.data, self.key = sandbox.folder, self.node.data, self.node.key
        self.call, self.log = self.node.call, self.node.log

    def call_admin(self, method, path, token=None, body=None):
        """Sends a request to the admin port. Unlike `Node.call_admin`, it does not add the admin key."""
        return call_api(method, self.node.admin_url + path, token, body)

    def connect(self, token):
        return WebSocket(self.node.api_url, token)

    def cli(self, *words, **environment):
        """Runs a `kaiwa` command that may fail. `stdout` of the result includes the standard error."""
        environment = self.node.environment | environment
        return subprocess.run(
            [self.node.kaiwa, *words],
            env=environment,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=120,
        )


class Session:
    """A browser in which a member of staff is signed in."""

    def __init__(self, server, cookie):
        self.server, self.cookie = server, {"Cookie": f"kaiwa_session={cookie}"}
        self.headers = self.cookie | {
            "X-CSRF-Token": server.call("GET", "/v1/session", headers=self.cookie)["csrf_token"]
        }

    def call(self, method, path, body=None):
        return self.server.call(method, path, body=body, headers=self.headers)

    def renew(self):
        """Requests a bearer token."""
        return self.call("POST", "/v1/session/token", {})


class Tenant:
    """A new tenant with a widget, a mailbox and the TOML in `more`, where `$WEB` is the URL of the fake web services.

    The agent `ann` serves the queue `general`. The agent `bob` and the supervisor `sue` serve `private`, which gets the
    conversations whose `topic` is `private`. The attributes with their names hold their tokens.

    With `may_fail`, a rejected configuration sets `is_loaded` to false instead of raising an error.
    """

    numbers = itertools.count(1)

    def __init__(self, server, more="", may_fail=False, smtp_host="127.0.0.1"):
        self.server, self.call = server, server.call
        self.name, self.secret = f"tenant{next(self.numbers)}", secrets.token_hex(32)
        self.mailbox = f"support@{self.name}.example.org"
        file = server.folder / f"{self.name}.toml"
        people = agent("ann", "general") + agent("bob", "private") + agent("sue", "private", 'role = "supervisor"')
        file.write_text(f"""
[tenant]
name = "{self.name}"
[[queue]]
name = "general"
[[queue]]
name = "private"
{people}
[[rule]]
name = "private"
when = "has(attributes.topic) && attributes.topic == 'private'"
queues = ["private"]
[fallback]
queues = ["general"]
[[key]]
kid = "{self.name}"
algorithm = "HS256"
secret = "{self.secret}"
[[widget]]
name = "site"
origins = ["https://shop.example.org"]
[[channel]]
name = "mail"
channel = "email"
[channel.email]
address = "{self.mailbox}"
name = "The shop"
smtp = "smtp://{smtp_host}:{server.smtp.port}"
email_continuity = true
authserv_id = "mx.example.org"
{more.replace("$WEB", server.web.url)}""")
        loaded = server.cli("tenant", "load", file)
        self.is_loaded, self.load_output = not loaded.returncode, loaded.stdout
        if may_fail and not self.is_loaded:
            return
        require(self.is_loaded, loaded.stdout)
        tenants = server.node.ask("GET", "/v1/admin/tenants?limit=500")["tenants"]
        self.id = next(tenant["id"] for tenant in tenants if tenant["name"] == self.name)
        self.path = f"/v1/admin/tenants/{self.id}"
        self.agents = {one["settings"]["name"]: one["id"] for one in self.admin("GET", "/agents")["agents"]}
        self.ann, self.bob, self.sue = (
            self.token("agent", "ann"),
            self.token("agent", "bob"),
            self.token("supervisor", "sue"),
        )

    def admin(self, method, path, body=None):
        """Calls one of the tenant's administration routes as the operator."""
        return self.server.node.call_admin(method, self.path + path, body)

    def token(self, role, sub, seconds=3600, **more):
        claims = {
            "tenant": self.id,
            "role": role,
            "sub": sub,
            "aud": "kaiwa",
            "iat": time.time(),
            "exp": int(time.time()) + seconds,
            **more,
        }
        return jwt(
            {"alg": "HS256", "kid": self.name},
            claims,
            lambda content: hmac.digest(self.secret.encode(), content, "sha256"),
        )

    def customer(self, sub, **more):
        return self.token("customer", sub, **more)

    def visit(self, body=None, **options):
        """Requests a visitor token from the widget."""
        return self.call("POST", f"/v1/widgets/{self.id}/site", body=body or {}, **options)

    def visitor(self, previous=None):
        """Returns a new visitor token, or renews `previous`."""
        return self.visit(previous and {"token": previous})["token"]

    def api_key(self, *scopes):
        return self.admin("POST", "/api-keys", {"name": secrets.token_hex(4), "scopes": scopes})["secret"]

    def start(self, token, text="hello", **attributes):
        """Starts a web chat and returns its ID."""
        return self.call("POST", "/v1/conversations", token, {"message": {"text": text}, "attributes": attributes})[
            "receipt"
        ]["conversation"]

    def post(self, conversation, path, token, body, method="POST"):
        return self.call(method, f"/v1/conversations/{conversation}{path}", token, body)

    def get(self, conversation, path="", token=None):
        """Reads a conversation or a part of it, by default as the supervisor."""
        return self.call("GET", f"/v1/conversations/{conversation}{path}", token or self.sue)

    def transcript(self, conversation, token=None):
        """Returns the response to a request for the entries as text, even if it is a refusal."""
        return self.get(conversation, "/entries", token).text

    def say(self, conversation, token, text, **more):
        return self.post(conversation, "/messages", token, {"body": {"text": text, **more}})

    def note(self, conversation, token, text, **more):
        return self.post(conversation, "/notes", token, {"body": {"text": text}, **more})

    def upload(self, conversation, token, name, content):
        return self.post(conversation, f"/files?name={quote(name)}", token, content)

    def announce_upload(self, conversation, token, length=1):
        """Creates a resumable upload without sending its content."""
        return self.call(
            "POST", f"/v1/conversations/{conversation}/files", token, b"", TUS | {"Upload-Length": str(length)}
        )

    def files(self, conversation, token=None):
        """Returns the IDs of the conversation's files by name."""
        contents = [entry["content"] for entry in self.get(conversation, "/entries", token)["entries"]]
        return {content["name"]: content["file"] for content in contents if content["kind"] == "file"}

    def conversations(self, channel=None):
        """Returns the IDs of the conversations, oldest first."""
        listed = self.call("GET", "/v1/conversations?order=asc&limit=500", self.sue)["conversations"]
        return [one["conversation"] for one in listed if channel in (None, one["channel"])]

    def audit_log(self):
        return self.admin("GET", "/audit?limit=500").require().text

    def listings(self):
        """Returns everything that staff and administrators can list, by route."""
        paths = ["/feed", "/audit", "/contacts", "/conversations", "/webhooks", "/channels", "/reports/wallboard"]
        paths += [f"{path}{period()}" for path in ("/reports/intraday?", "/reports?", "/history/conversations?")]
        days = "&".join(
            f"{name}={time.strftime('%F', time.gmtime(time.time() + offset))}"
            for name, offset in (("from", -86_400), ("to", 86_400))
        )
        paths += [f"/reports/summary?by=topic&{days}", f"/reports/conversations?metric=created&{days}"]
        paths += [f"/reports/topics?{days}", f"/reports/content-gaps?source=all&{days}"]
        paths.append(f"/reports/agent-intervals?report=workload&metric=online_time&{days}")
        listed = {path.split("?")[0]: self.admin("GET", path).require().text for path in paths}
        return listed | {"mentions": self.call("GET", "/v1/me/mentions", self.bob).require().text}

    def assign(self, conversation, name="ann"):
        self.call("POST", "/v1/me/sign-in", self.token("agent", name), AWAY)
        self.post(conversation, "/assign", self.sue, {"agent": self.agents[name]}).require()

    def close(self, conversation):
        self.admin("POST", f"/conversations/{conversation}/close", {}).require()
        until(
            "the conversation is closed",
            lambda: self.admin("GET", f"/conversations/{conversation}")["phase"] == "closed",
        )

    def leave(self, conversation, token):
        """Connects and disconnects the customer, so that the chat continues by email."""
        with self.server.connect(token):
            until("the customer is present", lambda: self.get(conversation)["customer_present"])
        until("the customer has left", lambda: not self.get(conversation)["customer_present"], 40)

    def reply_address(self, conversation):
        return self.mailbox.replace("@", f"+{conversation.removeprefix('conv_')}@")

    def email(self, sender, subject, text, to=None, is_authentic=False, encoding=None, attachment=None, **headers):
        """Delivers an email over LMTP, with the `Authentication-Results` header that the tenant's mail server adds."""
        message, to = EmailMessage(), to or self.mailbox
        message["Authentication-Results"] = (
            f"mx.example.org; dmarc={'pass' if is_authentic else 'none'} header.from={sender.split('@')[1]}"
        )
        for name, value in {
            "From": sender,
            "To": to,
            "Subject": subject,
            "Message_ID": f"<{secrets.token_hex(8)}@example.org>",
            **headers,
        }.items():
            message[name.replace("_", "-")] = value
        message.set_content(text, cte=encoding)
        if attachment:
            message.add_attachment(
                attachment, maintype="application", subtype="octet-stream", filename="attachment.bin"
            )

        def deliver():
            with (
                suppress(smtplib.SMTPRecipientsRefused),
                smtplib.LMTP("127.0.0.1", self.server.node.lmtp_port, "mx.example.org") as lmtp,
            ):
                lmtp.sendmail(sender, [to], message.as_bytes(policy=email.policy.SMTP))
                return True

        until("the node knows the new mailbox", deliver)

    def slack_event(self, text, secret=SLACK_SECRET, age_s=0, **more):
        """Sends a signed Slack callback."""
        body, timestamp = (
            json.dumps({"event_id": text, "event": {"channel": "D1", "text": text, **more}}).encode(),
            str(int(time.time() - age_s)),
        )
        signature = hmac.new(secret.encode(), f"v0:{timestamp}:".encode() + body, "sha256").hexdigest()
        headers = {"X-Slack-Request-Timestamp": timestamp, "X-Slack-Signature": f"v0={signature}"}
        return self.call("POST", f"/v1/channels/{self.id}/slack", body=body, headers=headers)

    def with_sso(self, **settings):
        self.admin("PUT", "/login", {"issuer": self.server.web.issuer, "client_id": "kaiwa", **settings}).require()
        return self

    def begin_sign_in(self):
        """Returns the browser's `Cookie` header and the parameters of the authorization request."""
        redirect = self.call("GET", f"/v1/login?workspace={self.id}")
        location = redirect.headers.get("location", "")
        require(location.startswith(self.server.web.issuer), f"no redirect to the provider: {redirect} {location}")
        cookies = "; ".join(f"{name}={value}" for name, value in redirect.cookies().items())
        return {"Cookie": cookies}, dict(parse_qsl(urlsplit(location).query))

    def sign_in(self, alg="RS256", state=None, **claims):
        """Signs in with an ID token that has these claims. Returns the session, or `None` if it is refused."""
        (cookies, parameters), web = self.begin_sign_in(), self.server.web
        code, now = secrets.token_hex(8), int(time.time())
        standard = {
            "iss": web.issuer,
            "aud": "kaiwa",
            "sub": "user-1",
            "iat": now,
            "exp": now + 600,
            "nonce": parameters["nonce"],
        }
        web.id_tokens[code] = web.id_token(standard | claims, alg)
        callback = self.call(
            "GET", f"/v1/login/callback?code={code}&state={state or parameters['state']}", headers=cookies
        )
        cookie = callback.cookies().get("kaiwa_session")
        return cookie and Session(self.server, cookie)

    def session(self, name):
        """Signs in an agent of a tenant whose `agent_claim` is `name`."""
        return require(
            self.sign_in(sub=name, name=name, email=f"{name}@example.org", email_verified=True),
            f"{name} cannot sign in",
        )
