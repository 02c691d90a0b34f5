"""The help desk under test: one node with one tenant, its agent `mia` and its mail servers."""

import hmac
import json
import re
import secrets
import smtplib
import time

from harness import MailServer, Node, jwt, until, within
from mail.fake_imap import ImapServer
from mail.messages import BILLING, FETCHED, LOCKED, NUMBERS, SUPPORT, message

TENANT = """
[tenant]
name = "Shop"
[[queue]]
name = "support"
greeting = "We have received your message."
reopen_window = "1h"
[[agent]]
name = "mia"
queues = ["support"]
role = "supervisor"
disconnect_grace = "1h"
channels = {{ email = {{ concurrent_max = 50 }} }}
[fallback]
queues = ["support"]
[[key]]
kid = "cases"
algorithm = "HS256"
secret = "{secret}"
[[secret]]
name = "mailbox"
value = "secret"
"""
MAILBOX = """
[[channel]]
name = "{name}"
channel = "email"
[channel.email]
address = "{address}"
name = "The shop"
smtp = "smtp://127.0.0.1:{smtp}"
authserv_id = "mx.example"
"""


class Desk:
    def __init__(self, sandbox):
        self.secret = secrets.token_hex(32)
        self.smtp, self.imap = MailServer(sandbox), ImapServer(sandbox)
        self.node = Node(sandbox)
        self.node.listen_for_mail()
        settings = TENANT.format(secret=self.secret)
        for address in (SUPPORT, BILLING, FETCHED, LOCKED):
            settings += MAILBOX.format(name=address.split("@")[0], address=address, smtp=self.smtp.port)
            if address in (FETCHED, LOCKED):
                settings += f'imap = "imap://127.0.0.1:{self.imap.port}"\npassword = "mailbox"\n'
        self.tenant = self.node.start().init().load_tenant(settings)

    def call(self, method, path, body=None, role="supervisor"):
        """Calls the public API and returns the `Response`. Raises `RuntimeError` on an error status."""
        return self.try_call(method, path, body, role).require()

    def try_call(self, method, path, body=None, role="supervisor"):
        claims = {"sub": "mia", "tenant": self.tenant, "role": role, "aud": "kaiwa", "exp": int(time.time()) + 3600}
        token = jwt(
            {"alg": "HS256", "kid": "cases"},
            claims,
            lambda content: hmac.digest(self.secret.encode(), content, "sha256"),
        )
        return self.node.call(method, path, token, body)

    def admin(self, method, path, body=None):
        """Calls one of the tenant's administration routes as the operator."""
        return self.node.call_admin(method, f"/v1/admin/tenants/{self.tenant}{path}", body)

    def open_conversations(self):
        """Returns the last sequence number of each open conversation, by ID."""
        listed = self.call("GET", "/v1/conversations?limit=500")["conversations"]
        return {view["conversation"]: view["last_seq"] for view in listed if view["phase"] != "closed"}

    def entries(self, conversation):
        return self.call("GET", f"/v1/conversations/{conversation}/entries?limit=500")["entries"]

    def submit(self, raw, sender, to):
        with smtplib.LMTP("127.0.0.1", self.node.lmtp_port, local_hostname="mx.example", timeout=180) as server:
            server.sendmail(sender, [to], re.sub(rb"\r?\n", b"\r\n", raw))

    def deliver(self, raw, sender="bounces@example.net", to=SUPPORT):
        """Delivers an email over LMTP and returns its `Delivery`. Raises `SMTPException` if it is refused."""
        before = self.open_conversations()
        self.submit(raw, sender, to)
        changed = (
            conversation for conversation, last in self.open_conversations().items() if last != before.get(conversation)
        )
        return Delivery(self, next(changed, None), before)

    def take(self, conversation):
        """Signs the agent in and waits until the conversation is assigned to them."""
        self.call("POST", "/v1/me/sign-in", {}, "agent")
        until("the agent has the conversation", lambda: conversation in self.call("GET", "/v1/me", role="agent").text)

    def reply(self, conversation, text, **body):
        """Replies as the agent and returns the email that was sent."""
        self.take(conversation)
        count = len(self.smtp.emails)
        self.call("POST", f"/v1/conversations/{conversation}/messages", {"body": {"text": text, **body}}, "agent")
        return until(
            "the reply is sent", lambda: [sent for sent in self.smtp.emails[count:] if not sent["auto-submitted"]]
        )[0]

    def answered(self, address, **headers):
        """Delivers a question from `address` and replies to it. Returns the conversation and the reply."""
        conversation = self.deliver(
            message("Where is my parcel?", From=f"Ann Lee <{address}>", **headers), address
        ).conversation
        return conversation, self.reply(conversation, "It left today.")

    def close(self, conversation):
        self.admin("POST", f"/conversations/{conversation}/close", {}).require()

    def flush(self):
        """Waits until pending email has been sent, so that a case can assert that something was not."""
        probe = f"probe{next(NUMBERS)}@example.com"
        conversation = self.deliver(message("Probe", From=probe), probe).conversation
        until("a later email is acknowledged", lambda: self.smtp.to(probe))
        self.close(conversation)
        # Conversations are sent concurrently, so the probe can overtake an earlier email.
        count = len(self.smtp.emails)
        while within(1, lambda: len(self.smtp.emails) > count):
            count = len(self.smtp.emails)

    def reset(self):
        for conversation in self.open_conversations():
            self.close(conversation)
        self.try_call("POST", "/v1/me/sign-out", {}, "agent")


class Delivery:
    """What one email added to an open conversation. `conversation` is `None` if it changed none."""

    def __init__(self, desk, conversation, before):
        self.desk, self.conversation = desk, conversation
        self.is_new = conversation is not None and conversation not in before
        self.view = desk.call("GET", f"/v1/conversations/{conversation}").json if conversation else {}
        self.attributes, self.customer = self.view.get("attributes", {}), self.view.get("customer", "")
        entries = desk.entries(conversation) if conversation else []
        self.entries = [entry["content"] for entry in entries if entry["seq"] > before.get(conversation, 0)]
        self.messages = [
            entry for entry in self.of_kind("message") if entry["author"]["role"] not in ("system", "agent")
        ]
        self.text = "\n".join(entry["body"]["text"] for entry in self.messages)
        self.files = [entry for entry in self.of_kind("file") if entry["name"] != "mail.eml"]
        self.names = [entry["name"] for entry in self.files]
        self.undelivered = [entry["why"] for entry in self.of_kind("undelivered")]
        self.shown = json.dumps([self.view, self.entries], ensure_ascii=False)

    def of_kind(self, kind):
        return [entry for entry in self.entries if entry["kind"] == kind]

    def content(self, file):
        return self.desk.call("GET", f"/v1/files/{file['file']}").content

    def __repr__(self):
        return (
            f"customer {self.customer}, text {self.text[:120]!r}, files {self.names[:4]}"
            if self.conversation
            else "no open conversation changed"
        )
