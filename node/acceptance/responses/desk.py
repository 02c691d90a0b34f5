"""The node under test, a small tenant on it, and optional parts of that tenant's configuration."""

import hmac
import itertools
import secrets
import smtplib
import time
from datetime import UTC, datetime, timedelta

from harness import MailServer, Node, WebSocket, jwt, require, until, within
from mail.messages import AUTHENTICATED, message

# A bot in the queue `main` that sends one message and hands off.
RECEPTIONIST = """
[[flow]]
name = "welcome"
steps = [{ say = { en = "An agent will be with you shortly." }, handoff = {} }]
[[bot]]
name = "Receptionist"
flow = "welcome"
queues = ["main"]
"""
TENANT = """
[tenant]
name = "{name}"
[[queue]]
name = "main"
auto_accept = true
{queue}
[[queue]]
name = "other"
auto_accept = true
[[agent]]
name = "ana"
queues = ["main", "other"]
[[agent]]
name = "bob"
queues = ["main", "other"]
[[agent]]
name = "sue"
queues = ["main", "other"]
role = "supervisor"
[fallback]
queues = ["main"]
[[key]]
kid = "{name}"
algorithm = "HS256"
secret = "{secret}"
[[channel]]
name = "mail"
channel = "email"
[channel.email]
address = "{mailbox}"
name = "The shop"
smtp = "smtp://127.0.0.1:{smtp}"
authserv_id = "mx.example"
"""
ROLES = {"ana": "agent", "bob": "agent", "sue": "supervisor"}
NUMBERS = itertools.count(1)


def now_ms():
    return int(time.time() * 1000)


def sleep_until(at_ms):
    """Lets time pass, for a test that is about a duration."""
    time.sleep(max(0, at_ms - now_ms()) / 1000)


def sla(**terms):
    return '[[sla]]\nname = "Standard"\n' + "".join(f'{name} = "{value}"\n' for name, value in terms.items())


def office(weekly, zone="UTC"):
    """Returns the calendar `office`. `weekly` is the content of a TOML table."""
    return f'[[calendar]]\nname = "office"\ntime_zone = "{zone}"\nweekly = {{ {weekly} }}\n'


def closed_office():
    """Returns a calendar that next opens in three days."""
    return office(f'{datetime.now(UTC) + timedelta(days=3):%a} = "09:00-17:00"'.lower())


def field_is(field, value):
    return {"field": field, "operator": "is", "values": [value]}


def elapsed(since, after_ms):
    return {"type": "elapsed", "since": since, "after_ms": after_ms}


class Server:
    """A running `node`, and the `smtp` server that receives its email."""

    def __init__(self, sandbox):
        self.smtp, self.node = MailServer(sandbox), Node(sandbox)
        self.node.listen_for_mail()
        self.node.start().init()


class Desk:
    """A new tenant with the TOML in `more`, and with the settings in `queue` for its default queue, `main`.

    The agents `ana` and `bob` and the supervisor `sue` also serve the queue `other`, and are signed out at first. `ids`
    holds the IDs of agents and queues by name. Any other name is a customer's.
    """

    def __init__(self, server, sandbox, more="", queue=""):
        self.node, self.smtp, self.sandbox = server.node, server.smtp, sandbox
        self.name, self.secret = f"tenant{next(NUMBERS)}", secrets.token_hex(32)
        self.mailbox = f"support@{self.name}.example.org"
        values = {"name": self.name, "secret": self.secret, "mailbox": self.mailbox, "smtp": self.smtp.port}
        self.node.load_tenant(TENANT.format(queue=queue, **values) + more)
        tenants = self.node.ask("GET", "/v1/admin/tenants?limit=500")["tenants"]
        self.id = next(tenant["id"] for tenant in tenants if tenant["name"] == self.name)
        listed = [one for kind in ("agents", "queues") for one in self.admin("GET", f"/{kind}")[kind]]
        self.ids = {one["settings"]["name"]: one["id"] for one in listed}

    def admin(self, method, path, body=None):
        """Calls one of the tenant's administration routes as the operator, and returns the `Response`."""
        return self.node.call_admin(method, f"/v1/admin/tenants/{self.id}{path}", body)

    def token(self, who):
        role, expiry = ROLES.get(who, "customer"), int(time.time()) + 3600
        claims = {"tenant": self.id, "role": role, "sub": who, "aud": "kaiwa", "exp": expiry}
        header, secret = {"alg": "HS256", "kid": self.name}, self.secret.encode()
        return jwt(header, claims, lambda content: hmac.digest(secret, content, "sha256"))

    def call(self, who, method, path, body=None):
        """Calls the public API and returns the parsed response. Raises `HttpError` on an error status."""
        return self.node.call(method, f"/v1{path}", self.token(who), body).require().json

    def connect(self, who):
        self.sandbox.enter_context(WebSocket(self.node.api_url, self.token(who)))

    def sign_in(self, agent):
        self.connect(agent)
        self.call(agent, "POST", "/me/sign-in", {})

    def chat(self, customer="eve"):
        """Starts a web chat whose customer stays connected, and returns its ID."""
        self.connect(customer)
        return self.call(customer, "POST", "/conversations", {"message": {"text": "Hello"}})["receipt"]["conversation"]

    def handed_off_chat(self):
        """Starts a chat, and returns its ID once the `RECEPTIONIST` has replied and left."""
        chat = self.chat()
        until("the bot hands off", lambda: self.messages(chat)[1:] and self.view(chat)["phase"] == "waiting")
        return chat

    def address(self, customer):
        return f"{customer}.{self.name}@example.net"

    def accepts_email(self, customer="eve", **headers):
        """Delivers an email with a new subject, and returns whether the node accepted it."""
        sender = self.address(customer)
        raw = message("Please help.", From=sender, To=self.mailbox, Authentication_Results=AUTHENTICATED, **headers)
        with smtplib.LMTP("127.0.0.1", self.node.lmtp_port, local_hostname="mx.example", timeout=60) as server:
            try:
                server.sendmail(sender, [self.mailbox], raw.replace(b"\n", b"\r\n"))
            except (smtplib.SMTPRecipientsRefused, smtplib.SMTPDataError):
                return False
        return True

    def email(self, customer="eve"):
        """Delivers an email that starts a conversation, and returns its ID."""

        def conversations():
            return {event["subject"] for event in self.admin("GET", "/feed?types=conversation&limit=500")["events"]}

        before = conversations()
        until("the new mailbox accepts email", lambda: self.accepts_email(customer), interval_s=0.5)
        (conversation,) = until("the email has a conversation", lambda: conversations() - before)
        return conversation

    def write_first(self, agent, customer):
        """Starts an outbound email conversation, and returns its ID."""
        body = {"channel": "email", "customer": customer, "to": {"address": self.address(customer)}}
        body |= {"attributes": {"subject": "Your repair"}, "message": {"text": "It is ready."}}
        return self.call(agent, "POST", "/conversations", body)["receipt"]["conversation"]

    def reply_by_email(self, conversation, customer="eve"):
        """Replies to the last email that the customer got, and waits until the conversation has the reply."""
        sent = until("the customer gets an email", lambda: self.smtp.to(self.address(customer)))[-1]
        count = len(self.messages(conversation))
        is_accepted = self.accepts_email(customer, Subject=sent["Subject"], In_Reply_To=sent["Message-ID"])
        require(is_accepted, "the reply is accepted")
        until("the conversation has the reply", lambda: self.messages(conversation)[count:])

    def post(self, who, conversation, action, body):
        return self.call(who, "POST", f"/conversations/{conversation}/{action}", body)

    def say(self, who, conversation, text="Hello"):
        """Sends a message, and returns its time in Unix milliseconds."""
        return self.post(who, conversation, "messages", {"body": {"text": text}})["at_ms"]

    def update(self, who, conversation, **changes):
        self.call(who, "PATCH", f"/conversations/{conversation}", changes)

    def view(self, conversation):
        return self.call("sue", "GET", f"/conversations/{conversation}")

    def assigned(self, agent, conversation):
        """Waits until the agent has the conversation, and returns its ID."""
        wanted = {"phase": "assigned", "assignee": self.ids[agent]}
        until(f"{agent} has the conversation", lambda: wanted.items() <= self.view(conversation).items())
        return conversation

    def entries(self, conversation, kind, who="sue"):
        """Returns the content of the entries of one kind that `who` can see."""
        entries = self.call(who, "GET", f"/conversations/{conversation}/entries")["entries"]
        return [entry["content"] for entry in entries if entry["content"]["kind"] == kind]

    def messages(self, conversation, who="sue"):
        return [entry["body"]["text"] for entry in self.entries(conversation, "message", who)]

    def sla_status(self, conversation, metric):
        return next(one["status"] for one in self.view(conversation)["sla"]["targets"] if one["metric"] == metric)

    def add_rule(self, trigger, *actions, conditions=()):
        """Creates an automation rule. `trigger` is an object, or the type of one without settings."""
        trigger = {"type": trigger} if isinstance(trigger, str) else trigger
        rule = {"title": "Rule", "trigger": trigger, "conditions": {"all": conditions}, "actions": actions}
        self.admin("PUT", f"/resources/automation_rule/rule{next(NUMBERS)}", rule).require()

    def add_traced_rule(self, trigger, *actions, conditions=()):
        """Like `add_rule`, but the rule also adds a tag. Returns a function that waits for a run on a conversation."""
        tag = f"tag{next(NUMBERS)}"
        self.admin("PUT", f"/resources/tag/{tag}", {}).require()
        self.add_rule(trigger, *actions, {"type": "add_tags", "tags": [tag]}, conditions=conditions)
        return lambda conversation: until("the rule runs", lambda: tag in self.view(conversation).get("tags", []))

    def report(self, name, **totals):
        """Returns a report's values by row label and metric, with the totals under "total".

        Reports lag behind commands, so this waits for the given `totals`, and fails without them. They must include
        one that the test's last command changed.
        """
        first, last = (f"{datetime.now(UTC) + timedelta(days=days):%F}" for days in (-1, 1))
        path, rows = f"/v1/reports/summary?report={name}&from={first}&to={last}", {"total": {}}

        def has_totals():
            response = self.node.call("GET", path, self.token("sue"))
            if "search_unavailable" in response.text:
                return False
            keys = [metric["key"] for metric in response["metrics"]]
            values = {row["label"]: row["values"] for row in response["rows"]}
            rows.clear()
            for label, row in (values | {"total": response["current"]["totals"]}).items():
                rows[label] = {key: one.get("value") for key, one in zip(keys, row, strict=True)}
            return totals.items() <= rows["total"].items()

        assert within(60, has_totals, 0.5), f"expected {totals}, but the totals are {rows['total']}"
        return rows
