"""Writes markers through the API: everything about one person, and the settings and staff of another tenant."""

import hmac
import json
import re
import secrets
import time
from collections import defaultdict
from urllib.parse import quote, urlencode

from harness import base64url, require, run, until
from security.description import OMIT, SAMPLES
from security.server import AWAY, SLACK_SECRET, TUS, Session, Tenant, ai_agent, shop, slack, webhook

# The owners of markers. A `QUERY` is text about the person that kaiwa has no reason to store.
PERSON, QUERY, WORKSPACE = "person", "query", "workspace"

# A push service on which nothing listens.
NO_PUSH = "http://127.0.0.1:9/"
# Fields that are left out unless a request gives their value, with the reason why they need no marker.
NOT_FREE_TEXT = {
    r"(.*\.)?(account|line|team|macro|integration|skill|article|mailbox|queue|refer_to|recording)|scorecard\.name"
    r"|template\..*|(.*\.)?(fields|answers|filter|headers)\.\{key\}|(\w+\.)?(add_|remove_)?tags\[\]|(add|remove)\[\]": (
        "the name of a setting"
    ),
    r"(.*\.)?(channel|disposition|agent|presence\.reason)": "a label of the workspace's reports; see `use_labels`",
    r"(.*\.)?(language|time_zone|country)|\?media_type|place|slots\..*": "a code or a time",
    r"(.*\.)?(token|challenge|visitor|connection|state)|action|\?conversation": "issued by kaiwa or a provider",
    r"(call\.)?(call|bridge)": "a random ID that the voice bridge generates",
    r"If-(None-)?Match": "a version",
}
LINE_SECRET = "the secret of the voice line"
SAML_METADATA = """<EntityDescriptor xmlns="urn:oasis:names:tc:SAML:2.0:metadata" entityID="{entity}">
<IDPSSODescriptor protocolSupportEnumeration="urn:oasis:names:tc:SAML:2.0:protocol">
<KeyDescriptor><KeyInfo xmlns="http://www.w3.org/2000/09/xmldsig#">
<X509Data><X509Certificate>{certificate}</X509Certificate></X509Data>
</KeyInfo></KeyDescriptor>
<SingleSignOnService Binding="urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect" Location="{url}"/>
</IDPSSODescriptor></EntityDescriptor>"""
FIELDS = [f"field{number}" for number in range(8)]
SETTINGS = f"""
{webhook("$WEB/hook/markers")}
{shop()}
[integration.notes]
url = "'$WEB/notes'"
body = "{{'text': 'a note'}}"
{slack()}
{ai_agent("id", "private")}
[[channel]]
name = "sms"
channel = "sms"
[channel.http]
secrets = {{ signing = "signing" }}
send = {{ url = "'$WEB/sms/send'", body = "{{'to': to, 'text': text}}" }}
[channel.http.signature]
header = "x-signature"
secret = "signing"
[channel.http.receive]
id = "event.id"
from = "event.from"
text = "event.text"
[[secret]]
name = "vapid"
value = "{base64url(bytes(range(1, 33)))}"
[[channel]]
name = "push"
channel = "web_chat"
push = {{ title = "Shop", key = "vapid", contact = "mailto:web@example.org" }}
[[channel]]
name = "staff-push"
channel = "web_chat"
push = {{ title = "Shop", key = "vapid", contact = "mailto:web@example.org", allowed_endpoints = ["{NO_PUSH}"] }}
[[secret]]
name = "line"
value = "{LINE_SECRET}"
[[voice_line]]
name = "main"
secret = "line"
country = "81"
bridge_url = "$WEB/bridge"
allowed_destinations = ["+8190"]
record = true
sip_headers = ["X-Account"]
outbound = {{ caller_id = "+81312345678" }}
voicemail = {{}}
[[call_campaign]]
name = "calls"
title = "Calls"
line = "main"
queue = "general"
[[campaign]]
name = "news"
account = "mail"
subject = "News"
text = "Dear customer"
time_zone = "Etc/UTC"
start_time = "00:00"
end_time = "23:59"
queue = "general"
[[survey]]
name = "s"
questions = [{{ name = "why" }}]
[[scorecard]]
name = "card"
title = "Card"
questions = [{{ text = "Polite?" }}]
[[conversation_field]]
name = "order"
[[agent]]
name = "val"
queues = ["general"]
channels = {{ voice = {{ concurrent_max = 5 }} }}
""" + "".join(f'[[customer_field]]\nname = "{name}"\n' for name in FIELDS)


def reason_for(table, text):
    """Returns the value of the first pattern in `table` that matches all of `text`, or `None`."""
    return next((reason for pattern, reason in table.items() if re.fullmatch(pattern, text)), None)


class Writer:
    """Sends generated requests to a tenant. `written` has the operation and field of each accepted marker."""

    def __init__(self, tenant, description, markers, owner):
        self.tenant, self.server, self.description, self.markers = tenant, tenant.server, description, markers
        self.owner, self.written, self.accepted = owner, set(), set()
        # The accepted requests with an `Idempotency-Key`, as the arguments of `send`.
        self.keyed = []
        queue = next(one["id"] for one in tenant.admin("GET", "/queues")["queues"] if "general" in json.dumps(one))
        self.ids = {"QueueId": queue, "AgentId": tenant.agents["ann"]}
        self.path = {"tenant": tenant.id, "agent": tenant.agents["ann"], "queue": queue}

    def new(self, source, path="", schema=None, owner=None):
        """Returns a new marker in the form that the name or the pattern of a field calls for."""
        owner, name = owner or self.owner, re.sub(r".*\.|\[\]", "", path)
        if re.fullmatch(r"numbers?|phones?|callback|contact|from|forwarded_from", name):
            return self.markers.phone(owner, source)
        word, pattern = self.markers.word(owner, source), (schema or {}).get("pattern", "")
        if re.fullmatch(r"address|emails?", name):
            return f"{word}@example.org"
        if re.fullmatch(r"(\w+_)?(url|link)|image|endpoint|issuer", name):
            return f"https://example.org/{word}"
        if name == "media_type":
            return f"text/{word}"
        if name == "domains":
            return f"{word}.example"
        return next(sample for sample in SAMPLES if re.search(pattern, sample)).replace(SAMPLES[0], word)

    def build(self, name, given, owner=None, only=None):
        """Returns the inputs of an operation by path, and the values of its text fields.

        With `only`, that is the one optional field that gets a marker.
        """
        operation, values = self.description.operations[name], dict(given)

        def choose(path, schema, is_required):
            if not is_required and (reason_for(NOT_FREE_TEXT, path) if only is None else path != only):
                return OMIT
            is_query = path == "Idempotency-Key" and (owner or self.owner) == PERSON
            values[path] = self.new(f"{name} {path}", path, schema, QUERY if is_query else owner)
            return values[path]

        inputs = {
            path: self.description.build(schema, path, choose, self.ids | given, is_required)
            for path, schema, is_required in operation.inputs()
        }
        return {path: value for path, value in inputs.items() if value is not OMIT}, values

    def record(self, name, inputs, values):
        """Notes the markers of an accepted request."""
        sent = self.markers.in_text(json.dumps(inputs).encode())
        self.accepted |= sent
        self.written |= {(name, path) for path in values if self.markers.in_text(str(values[path]).encode()) & sent}

    def attempt(self, name, token, given=None, owner=None, only=None, headers=None, **path):
        """Sends a request with a marker in each text field that is not `given`. The operator's token is `None`."""
        operation, (inputs, values) = self.description.operations[name], self.build(name, given or {}, owner, only)
        body = inputs.get("", inputs.get("content"))
        if "content" in inputs or operation.media_type == "application/x-ndjson":
            body = (body if "content" in inputs else json.dumps(body)).encode()
        query = urlencode({key[1:]: value for key, value in inputs.items() if key.startswith("?")}, doseq=True)
        headers = {key: str(value) for key, value in inputs.items() if key[:1].isupper()} | (headers or {})
        headers |= {"Content-Type": operation.media_type} if body is not None else {}
        path = self.path | path

        def fill(match):
            return quote(str(path.get(match[1]) or self.new(f"{name} {match[0]}", owner=owner)), safe="")

        target = re.sub(r"\{(\w+)\}", fill, operation.path) + (query and f"?{query}")
        response = self.send(name, token, target, body, headers)
        if response.ok:
            self.record(name, inputs, values)
            if "Idempotency-Key" in headers:
                self.keyed.append((name, token, target, body, headers))
        return response

    def send(self, name, token, target, body, headers):
        method, path = name.split()
        if token is None and path.startswith("@"):
            return self.server.node.call_admin(method, target, body, headers)
        return self.server.call(method, target, token, body, headers)

    def write(self, name, token, given=None, **options):
        """Like `attempt`, but raises if the request is refused."""
        return self.attempt(name, token, given, **options).require()

    def frame(self, kind, socket, given=None):
        """Sends a frame with a marker in each text field that is not `given`, and returns the answer."""
        number = secrets.randbits(30)
        inputs, values = self.build(f"FRAME {kind}", {"id": number, "number": number} | (given or {}))
        socket.send(inputs[""])
        answer = until(f"the answer to `{kind}`", lambda: [one for one in socket.frames if one.get("id") == number])[0]
        require(answer["type"] != "error", answer)
        self.record(f"FRAME {kind}", inputs, values)
        return answer

    def invite_owner(self):
        """Returns the session of a new owner, whose name and address are markers."""
        given = {"role": "owner", "teams[]": OMIT, "send_email": False}
        invitation = self.write("POST @/invitations", None, given, owner=WORKSPACE).text
        given = {"token": re.search(r"[#=]([\w.-]{30,})", invitation)[1], "email": OMIT, "workspace": OMIT}
        accepted = self.write("POST /v1/invitations/accept", None, given, owner=WORKSPACE)
        return Session(self.server, accepted.cookies()["kaiwa_session"])


class Workspace(Writer):
    """A tenant whose settings are markers. They would disturb conversations, so it has none."""

    def __init__(self, server, description, markers):
        super().__init__(Tenant(server), description, markers, WORKSPACE)

    def write_settings(self, names):
        """Tries each text field of these operations in a request of its own. Many refer to other settings."""
        session = self.invite_owner()
        for name in names:
            token = None if " @" in name else session.renew()["token"]
            for field in sorted(self.description.fields(self.description.operations[name])):
                if not reason_for(NOT_FREE_TEXT, field) and field != "Idempotency-Key":
                    self.attempt(name, token, only=field)
        self.write_saml()
        self.write_trunk()
        notice = {"origins": ["https://example.org"], "notice.{key}": "en"}
        self.write("PUT @/resources/widget/{name}", None, notice, only="notice.*")
        report = "PATCH /v1/me/saved-pages"
        self.write(report, session.renew()["token"], {"path": f"/reports/agents?tag={self.new(f'{report} path')}"})

    def write_saml(self):
        """The metadata must be valid, so its markers are the provider's entity ID and sign-in URL."""
        name, key = "PUT @/login", self.server.folder / "saml.key"
        pem = run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=idp", "-keyout", key)
        entity, url = (self.new(f"{name} saml.metadata_xml", "url") for _ in range(2))
        certificate = re.search(r"BEGIN CERTIFICATE-+([^-]+)", pem)[1]
        metadata = SAML_METADATA.format(entity=entity, url=url, certificate=certificate)
        self.write(name, None, {"issuer": "", "saml.metadata_xml": metadata}, only="client_id")

    def write_trunk(self):
        self.tenant.admin("PUT", "/resources/secret/line", {"value": LINE_SECRET}).require()
        given = {"secret": "line", "country": "81", "trunk.address": "192.0.2.10:5061", "trunk.transport": "tls"}
        given |= {"trunk.carrier_networks": ["198.51.100.0/24"]}
        self.write("PUT @/resources/voice_line/{name}", None, given, only="trunk.certificate_name")


class Person(Writer):
    """A customer with the ID `id`, who has used every feature. `contacts` has all IDs that were theirs."""

    def __init__(self, server, description, markers):
        super().__init__(Tenant(server, SETTINGS), description, markers, PERSON)
        self.id, self.email = self.new("token sub"), self.new("token email", "email")
        self.phone, self.fields = self.new("their phone number", "phone"), iter(FIELDS)
        attributes = {"name": f"{self.new('token name')} {self.new('token name')}", "email": self.email}
        self.token = self.tenant.customer(self.id, attributes=attributes | {"plan": self.new("token attribute")})
        self.accepted |= markers.of(PERSON)
        self.path |= {"customer": self.id, "line": "main"}
        self.ann, self.sue, self.socket = self.tenant.ann, self.tenant.sue, None
        self.session, self.renewed_at, self.owner_tokens = self.invite_owner(), 0, []
        self.days = sorted({time.strftime("%F", time.gmtime(time.time() + offset)) for offset in (-600, 0, 600)})
        self.contacts, self.files, self.surveys, self.glimpses = [self.id], [], [], []
        # The sequence numbers of the entries that have earlier versions.
        self.revised = set()
        # Conversations cause notifications from the first such request.
        self.server.call("PATCH", "/v1/me/notification-preferences", self.staff, {}).require()

    @property
    def staff(self):
        """A token of the workspace's owner. A session's tokens expire sooner than a slow test ends."""
        if not self.owner_tokens or time.monotonic() > self.renewed_at + 60:
            self.renewed_at = time.monotonic()
            self.owner_tokens.append(self.session.renew()["token"])
        return self.owner_tokens[-1]

    def retry(self):
        """Repeats each request that had an `Idempotency-Key`. Returns the markers in the responses, by operation.

        Stored responses are encrypted with a key that outlasts an erasure, so a scan of the disk cannot see them.
        """
        found = defaultdict(set)
        for name, token, *request in self.keyed:
            response = self.send(name, self.staff if token in self.owner_tokens else token, *request)
            markers = self.markers.in_bytes(response.content)
            # A refusal can quote the request, and so can an operation that builds its response again.
            if not response.ok or "the current state" in str(self.description.operations[name].parameters):
                markers -= self.markers.in_text(str(request).encode())
            found[f"a retry of {name}"] |= markers
        return found

    def text(self, source, path=""):
        """Returns a marker for a channel that the API description does not cover."""
        value = self.new(source, path)
        self.accepted |= self.markers.in_text(value.encode())
        return value

    def look(self, path):
        """Reads a route whose content a later step replaces, and adds the path and the response to `glimpses`."""
        self.glimpses.append((path, self.server.call("GET", path, self.staff).require()))

    def use_every_feature(self, queries):
        """Writes the person's markers, and sends more to the operations in `queries`. Closes their conversations."""
        with self.server.connect(self.ann) as self.socket:
            for step in (
                self.chat_by_requests,
                self.edit_contact,
                self.chat_by_frames,
                self.wait_in_the_queue,
                self.send_rich_messages,
                self.ask_an_ai_agent,
                self.write_emails,
                self.send_sms,
                self.join_other_threads,
                self.call,
                self.get_campaigns,
                self.get_imported,
                self.use_labels,
                self.appear_in_settings,
            ):
                step()
                self.close_all()
            self.ask(queries)

    def chat_again(self):
        """Adds a closed conversation that stays in memory, because it has an external participant."""
        self.chat_by_requests(ends_grants=False)

    def read_the_help_center(self):
        """Searches in vain, and says why an article did not help. Call it last, because it needs the final name.

        kaiwa does not record who wrote these texts, so an erasure finds them only by the name in them.
        """
        tenant, call = self.tenant, self.server.call
        name = call("GET", f"/v1/contacts/{self.id}", self.staff).require()["name"].split()[0]
        missed = self.text("failed search")
        call("POST", "/v1/articles/search", self.token, {"text": f"{name} {missed}", "report_failure": True}).require()
        until("the search is counted", lambda: missed in tenant.admin("GET", "/knowledge/failed-searches").text, 60)
        title = {"title": {"en": "Returns"}}
        tenant.admin("PUT", "/resources/article/returns", title | {"text": {"en": "Within a week."}}).require()
        tenant.admin("PUT", "/resources/help_center/default", title | {"published": True}).require()
        page = f"/help/{tenant.id}/en/articles/returns"
        until("the article is published", lambda: call("GET", page).ok, 60)
        form = urlencode({"reason": f"{name} {self.text('reason why an article did not help')}"}).encode()
        sent = call("POST", page, None, form, {"Content-Type": "application/x-www-form-urlencoded"})
        require(sent.status < 400, sent)
        reason = f"{name} {self.new('POST /v1/articles/reasons reason')}"
        self.write("POST /v1/articles/reasons", self.token, {"article": "returns", "reason": reason})

    def enter(self, conversation):
        """Makes later requests refer to this conversation."""
        self.path["conversation"] = self.ids["ConversationId"] = conversation
        return conversation

    def start(self, **attributes):
        return self.enter(self.tenant.start(self.token, self.text("first message"), **attributes))

    def on(self, route, token, given=None, **options):
        """Like `write`, for a route such as `POST /notes` under the current conversation."""
        method, _, path = route.partition(" ")
        return self.write(f"{method} /v1/conversations/{{conversation}}{path}", token, given, **options)

    def close_all(self):
        """Closes all conversations except the other customer's, which must lose the person's data while it is open."""
        for one in self.server.call("GET", "/v1/conversations?limit=500", self.sue)["conversations"]:
            if one["phase"] != "closed" and one["customer"] != "email:ken@example.org":
                self.tenant.close(one["conversation"])

    def merge(self, customer):
        """Makes another contact a part of the person."""
        self.write("POST /v1/contacts/{customer}/merge", self.staff, {"merged_id": customer})
        self.contacts.append(customer)

    def chat_by_requests(self, ends_grants=True):
        tenant, visitor = self.tenant, self.tenant.visitor()
        staff_only = {"note": OMIT, "customer": OMIT, "to": OMIT, "callback": OMIT}
        chat = self.enter(self.write("POST /v1/conversations", visitor, staff_only)["receipt"]["conversation"])
        self.server.call("POST", "/v1/me/identify", self.token, {"visitor": visitor}).require()
        tenant.assign(chat)
        follower = self.server.call("GET", "/v1/session", self.staff).require()["agent"]
        self.server.call("PUT", f"/v1/conversations/{chat}/followers/{follower}", self.staff, {}).require()
        for token in (self.token, self.ann):
            self.on("POST /messages", token)
            self.on("PATCH /attributes", token)
            self.files.append(self.on("POST /files", token)["file"])
        self.on("PUT /follow-up", self.ann, {"address": self.new("follow-up address", "email")})
        self.on("PUT /visit", self.token, headers={"User-Agent": self.text("the User-Agent of a visit")})
        self.look(f"/v1/conversations/{chat}/visit")
        # Reports and the search index treat these attributes specially.
        for key in ("topic", "unanswered", "subject"):
            self.on("PATCH /attributes", self.token, {"attributes.{key}": key})
        self.look(f"/v1/conversations/{chat}")
        upload = tenant.announce_upload(chat, self.token, len(SAMPLES[0])).require().headers["Location"]
        self.files.append(upload.rpartition("/")[2])
        self.write("PATCH /v1/files/{file}", self.token, {"Upload-Offset": 0}, headers=TUS, file=self.files[-1])
        self.on("POST /notes", self.ann, {"mentions": [tenant.agents["bob"]]})
        draft = tenant.post(chat, "/notes", self.ann, {"body": {"text": self.text("edited note")}}).require()["seq"]
        self.on("PATCH /entries/{seq}", self.ann, {"body.media_type": "text/plain", "mentions": []}, seq=draft)
        unsent = tenant.say(chat, self.ann, self.text("unsent message")).require()["seq"]
        self.on("DELETE /entries/{seq}", self.ann, seq=unsent)
        typo = tenant.say(chat, self.token, self.text("customer's edited message")).require()["seq"]
        self.on("PATCH /entries/{seq}", self.token, {"body.media_type": "text/plain", "mentions": []}, seq=typo)
        self.revised |= {draft, unsent, typo}
        self.on("PATCH", self.sue, {"fields.{key}": "order"})
        self.on("POST /integration/notes", self.ann, {"integration": "shop"})
        self.on("POST /external-participants", self.ann, {"at.account": "mail"})
        # The key is the generator of the curve P-256.
        key = "BGsX0fLhLEJH-Lzm5WOkQPJ3A32BLeszoPShOUXYmMKWT-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU"
        browser = {"subscription.account": "push", "subscription.p256dh": key, "subscription.auth": "A" * 22}
        self.on("PUT /push-subscription", self.token, browser | {"device": OMIT, "remove": OMIT})
        self.on("PUT /push-subscription", self.token, {"device": OMIT, "subscription": OMIT})
        # A member's device stays after the erasure.
        device = {"endpoint": f"{NO_PUSH}marked", "p256dh": key, "auth": "A" * 22}
        self.write("POST /v1/me/push-devices", self.staff, device, owner=WORKSPACE)
        report = {"path": f"/reports/tags?tag={self.new('the filter of a saved report', owner=WORKSPACE)}"}
        self.write("PATCH /v1/me/saved-pages", self.staff, report, owner=WORKSPACE)
        self.server.call("POST", "/v1/me/sign-in", self.sue, AWAY).require()
        tenant.post(chat, "/join", self.sue, {"role": "whisper"}).require()
        self.on("POST /whispers", self.sue)
        with self.server.connect(self.sue) as socket:
            self.frame("whisper", socket)
        secret = self.text("redacted message")
        seq = tenant.say(chat, self.token, secret)["seq"]
        self.look(f"/v1/conversations/{chat}/entries?after={seq - 1}")
        self.on("POST /entries/{seq}/redact", self.staff, {"substrings[]": secret}, seq=seq)
        self.write("POST /v1/me/orders", self.token, {"currency": "JPY"})
        self.write("POST @/contacts/{customer}/orders", None, {"currency": "JPY"})
        for subject in (self.id, chat):
            self.write("POST /v1/events", self.staff, {"subject": subject, "kaiwasubject": OMIT})
        self.write("POST /v1/events", self.staff, {"kaiwasubject": self.id})
        self.on("POST /transcript", self.ann)
        self.look(f"/v1/conversations/{chat}")
        for grant in tenant.get(chat, "/grants")["grants"] if ends_grants else []:
            self.on("DELETE /grants/{grant}", self.ann, grant=grant["id"])
        tenant.close(chat)
        self.on("POST /rating", self.token, {"rating": 5})
        self.on("POST /rating-exclusion", self.staff, {"excluded": True})
        self.surveys.append(tenant.get(chat, "/survey", self.token)["survey"]["token"])
        self.path["token"] = self.surveys[-1]
        self.write("POST /v1/surveys/{token}", None, {"answers.{key}": "why"})
        self.review("dispute")
        self.calibrate()

    def review(self, reaction):
        path, card = "/v1/quality/reviews/{conversation}", {"scorecard.name": "card", "answers[].rating": 1}
        version = self.write(f"PUT {path}", self.staff, card)["version"]
        self.look(path.format(**self.path))
        version = self.write(f"POST {path}/{reaction}", self.ann, {"version": version})["version"]
        if reaction == "dispute":
            self.write(f"POST {path}/resolve", self.sue, {"version": version, "answers[].rating": 0})

    def calibrate(self):
        path, reviewers = "/v1/quality/calibrations/{conversation}", [self.tenant.agents["sue"]]
        reviewers.append(self.server.call("GET", "/v1/me", self.staff)["agent"]["id"])
        self.write(f"PUT {path}", self.staff, {"scorecard.name": "card", "reviewers": reviewers})
        self.write(f"PUT {path}/answers", self.staff, {"answers[].rating": 1})

    def edit_contact(self):
        def change(prefix=""):
            given = {
                "fields.{key}": next(self.fields),
                "add_addresses[].channel": "email",
                "remove_addresses[].channel": "email",
            }
            return {prefix + path: value for path, value in given.items()}

        for channel, address in (("email", self.email), ("sms", self.phone), ("voice", self.phone)):
            own = {"add_addresses": [{"channel": channel, "address": address}], "remove_addresses": OMIT}
            self.write("PATCH /v1/contacts/{customer}", self.staff, own | {"fields": OMIT})
        self.write("PATCH /v1/contacts/{customer}", self.staff, change())
        self.merge(self.write("POST /v1/contacts", self.staff, change())["customer"])
        other = self.text("POST @/contacts customers[].customer")
        self.write("POST @/contacts", None, change("customers[].update.") | {"customers[].customer": other})
        self.merge(other)
        self.write("POST /v1/contacts/{customer}/unmerge", self.staff, {"merged_id": other})
        self.merge(other)
        company = self.write("POST /v1/companies", self.staff, owner=WORKSPACE).json
        self.path["company"] = company["company"]
        self.write("PATCH /v1/companies/{company}", self.staff, owner=WORKSPACE)
        self.write("POST @/import/companies", None, owner=WORKSPACE)

    def chat_by_frames(self):
        with self.server.connect(self.token) as socket:
            answer = self.frame("start", socket, {"customer": OMIT, "callback": OMIT})
            chat = self.enter(answer["conversation"])
            self.tenant.assign(chat)
            self.frame("message", socket)
            self.frame("note", self.socket)
            self.write(
                "POST /v1/conversations/bulk", self.sue, {"conversations": [chat], "update.fields.{key}": "order"}
            )
            self.on("POST /channel", self.ann, {"account": "mail", "address": self.email})
            self.tenant.close(chat)
            self.frame("rate", socket, {"rating": 4})
        self.review("acknowledge")

    def wait_in_the_queue(self):
        self.start()
        self.on("POST /callback", self.token)
        self.close_all()
        with self.server.connect(self.token) as socket:
            self.start()
            self.frame("callback", socket)
            self.close_all()
            self.frame("start", socket, {"customer": OMIT})
            self.close_all()
        self.write("POST /v1/conversations", self.token, {"customer": OMIT, "to": OMIT, "note": OMIT})
        self.close_all()
        with self.server.connect(self.staff) as socket:
            self.frame("start", socket, {"customer": self.id, "callback": OMIT})
        for by_frame in (False, True):
            self.close_all()
            self.server.call("PUT", "/v1/me/presence", self.ann, {"presence": {"state": "available"}}).require()
            chat = self.start()
            until("the chat is offered", lambda chat=chat: self.tenant.get(chat)["phase"] == "offered")
            given = {"epoch": self.tenant.get(chat)["epoch"]}
            self.frame("decline", self.socket, given) if by_frame else self.on("POST /offer/decline", self.ann, given)
        self.server.call("PUT", "/v1/me/presence", self.ann, AWAY).require()

    def send_rich_messages(self):
        chat = self.start()
        self.tenant.assign(chat)

        def send(token, *parts, **given):
            properties = self.description.schemas["RichMessage"]["properties"]
            inputs, values = self.build(
                "JSON RichMessage", {key: OMIT for key in properties if key not in parts} | given
            )
            response = self.tenant.say(
                chat, token, json.dumps(inputs[""]), media_type="application/vnd.kaiwa.rich+json"
            )
            response.require()
            self.record("JSON RichMessage", inputs, values)
            return response["seq"], inputs[""]

        send(self.ann, "text", "original", "sticker", "cart", **{"cart.currency": "JPY"})
        send(self.ann, "text", "choices", "cards", **{"cards[].buttons[].link": OMIT})
        send(self.ann, "cards", **{"cards[].buttons[].value": OMIT})
        seq, question = send(self.ann, "text", "options")
        value = question["options"]["items"][0]["value"]
        send(self.token, "answer", **{"answer.to": seq, "answer.fields": OMIT, "answer.values[]": value})
        send(self.ann, "text", "form")
        seq, question = send(self.ann, "text", "form", **{"form[].choices": OMIT})
        name = question["form"][0]["name"]
        send(self.token, "answer", **{"answer.to": seq, "answer.values": OMIT, "answer.fields.{key}": name})

    def ask_an_ai_agent(self):
        """Its trace has the message and the person's ID, as the arguments of a tool."""
        chat = self.start(topic="private")
        until("the tool has run", lambda: self.id in self.tenant.get(chat, "/ai-trace").text, 60)

    def write_emails(self):
        tenant, text = self.tenant, self.text
        headers = {"Cc": text("email Cc", "email"), "Message_ID": f"<{text('email Message-ID', 'email')}>"}
        headers["From"] = f"{text('email From name')} <{self.email}>"
        attachment = text("email attachment").encode()
        tenant.email(self.email, text("email subject"), text("email text"), None, True, None, attachment, **headers)
        thread = self.enter(tenant.conversations("email")[-1])
        tenant.assign(thread)
        self.on("POST /emails", self.ann, {"to[].address": self.email, "body.media_type": OMIT})
        self.on("POST /emails", self.ann, {"mode": "side", "body.media_type": OMIT})
        until("the reply is sent", lambda: self.server.smtp.to(self.email))
        self.files += tenant.files(thread).values()
        later = {"send_at_ms": int(time.time() + 86_400) * 1000, "body.media_type": OMIT}
        later |= {"email.to[].address": self.email}
        reply = self.on("POST /scheduled-replies", self.ann, later)["seq"]
        self.look(f"/v1/conversations/{thread}/scheduled-replies")
        self.on("PUT /scheduled-replies/{seq}", self.ann, later, seq=reply)
        self.on("POST /entries/{seq}/split", self.ann, seq=1)
        self.close_all()
        ticket = {"customer": self.id, "channel": "web_chat", "to": OMIT, "message": OMIT, "callback": OMIT}
        self.enter(self.write("POST /v1/conversations", self.ann, ticket)["receipt"]["conversation"])
        alias = self.new("the ID of a duplicate contact")
        call = {"customer": alias, "note": {"text": "A call"}}
        self.server.call("POST", "/v1/conversations", self.sue, call).require()
        self.on("POST /customer", self.sue, {"customer": alias, "address": OMIT})
        self.merge(alias)
        self.close_all()
        outbound = {"note": OMIT, "customer": self.id, "channel": "email", "to.address": self.email, "callback": OMIT}
        self.enter(self.write("POST /v1/conversations", self.ann, outbound)["receipt"]["conversation"])
        # Unlike a chat, an email conversation takes an address from its new customer.
        alias = self.new("the ID of another duplicate contact")
        self.server.call("POST", "/v1/conversations", self.sue, call | {"customer": alias}).require()
        self.on("POST /customer", self.sue, {"customer": alias})
        self.merge(alias)

    def join_other_threads(self):
        """The person writes in Mei's conversation, which is sealed later, and in Ken's, which stays open."""
        tenant = self.tenant
        for customer in ("mei", "ken"):

            def text(part):
                return self.text(f"{part} in the thread of {customer}")

            tenant.email(f"{customer}@example.org", "A question", "Some text", is_authentic=True, Cc=self.email)
            thread = self.enter(tenant.conversations("email")[-1])
            tenant.assign(thread)
            reply = {"From": f"{text('From name')} <{self.email}>", "attachment": text("file").encode()}
            tenant.email(self.email, text("subject"), text("text"), tenant.reply_address(thread), True, **reply)
            self.files += tenant.files(thread).values()
        self.on("POST /external-participants", self.ann, {"at.account": "sms", "at.address": self.phone})
        self.deliver_sms(text("SMS text"))
        for grant in require(tenant.get(thread, "/grants")["grants"], "the person has no grant"):
            self.on("PATCH /grants/{grant}", self.ann, grant=grant["id"])

    def deliver_sms(self, text):
        body = json.dumps({"id": self.text("SMS ID"), "from": self.phone, "text": text}).encode()
        signature = hmac.new(SLACK_SECRET.encode(), body, "sha256").hexdigest()
        self.server.call("POST", f"/v1/channels/{self.tenant.id}/sms", None, body, {"X-Signature": signature}).require()

    def send_sms(self):
        self.deliver_sms(self.text("SMS text"))
        self.tenant.assign(self.enter(self.tenant.conversations("sms")[-1]))
        self.on("POST /messages", self.sue)

    def call(self):
        line, val = "POST /v1/voice-lines/{tenant}/{line}", self.tenant.token("agent", "val")

        def report(prefix=""):
            given = {
                "from": self.phone,
                "caller": "up",
                "legs": OMIT,
                "ivr": OMIT,
                "details.headers.{key}": "X-Account",
            }
            given |= {"bridge": "bridge1", "call": secrets.token_hex(8)}
            return {prefix + path: value for path, value in given.items()}

        call = self.enter(self.write(f"{line}/calls", LINE_SECRET, report())["conversation"])
        self.write(f"{line}/files", LINE_SECRET, {"?conversation": call})
        self.close_all()
        self.write(f"{line}/voicemails", LINE_SECRET, report("call."))
        self.write(f"{line}/ivr", LINE_SECRET, report("call.") | {"speech": OMIT})
        self.close_all()
        status = {"status.calls_max": 10, "status.url": f"{self.server.web.url}/bridge"}
        status["status.instance"] = "bridge1"
        status["status.checks"] = {"kamailio": True, "rtpengine": True}
        self.write(f"{line}/heartbeat", LINE_SECRET, status | {"status.test_call": OMIT}, owner=WORKSPACE)
        with self.server.connect(val):
            self.server.call("POST", "/v1/me/sign-in", val, {}).require()
            placed = self.write("POST /v1/calls", val, {"customer": self.id, "number": self.phone})
            progress = {"conversation": self.enter(placed["conversation"]), "call": "1", "bridge": "bridge1"}
            for caller in ("absent", "absent", "up", "up"):
                path = f"/v1/voice-lines/{self.tenant.id}/main/calls"
                plan = self.server.call("POST", path, LINE_SECRET, progress | {"caller": caller}).require().json
                progress["legs"] = [
                    {"agent": one["agent"], "turn": one["turn"], "state": "up"} for one in plan["seats"]
                ]
            self.on("PUT /external-party", val)
            self.close_all()

    def get_campaigns(self):
        self.write(
            "POST /v1/call-campaigns/{campaign}/contacts",
            self.staff,
            {"contacts[].number": self.phone},
            campaign="calls",
        )
        self.server.call("PUT", "/v1/me/presence", self.ann, {"presence": {"state": "available"}}).require()
        given = {"address": self.email}
        self.write("POST @/campaigns/{campaign}/messages", None, given, campaign="news")
        self.server.call("PUT", "/v1/me/presence", self.ann, AWAY).require()

    def get_imported(self):
        row = {"rows[].customer": self.id, "rows[].fields.{key}": next(self.fields)}
        self.write("POST /v1/contact-import", self.staff, row | {"rows[].company": self.label("company")})
        contact = self.write("POST @/import/contacts", None, {"fields.{key}": next(self.fields)})["results"][0]
        self.merge(contact["customer"])
        at_ms = int(time.time() * 1000) - 600_000
        given = {"started_at_ms": at_ms, "messages[].at_ms": at_ms, "closed_at_ms": at_ms + 1000, "rating": 3}
        given |= {"contact.fields.{key}": next(self.fields), "messages[].author": "third_party"}
        given |= {path: self.new(f"POST @/import/conversations {path}") for path in ("external_id", "contact.id")}
        given |= {path: self.label(path) for path in ("agent", "channel", "disposition", "tags[]")}
        planned = self.write("POST @/import/conversations", None, given | {"?dry_run": "true"}, owner=QUERY)
        file = {"?conversation": planned["results"][0]["conversation"], "?private": "true"}
        self.files.append(self.write("POST @/import/files", None, file)["file"])
        result = self.write("POST @/import/conversations", None, given | {"messages[].files": self.files[-1:]})
        result = result["results"][0]
        require(result["status"] == "imported", result)
        self.merge(self.tenant.get(result["conversation"])["customer"])

    def label(self, name):
        return self.new(f"a label in `{name}`", owner=WORKSPACE)

    def use_labels(self):
        """Reports count by these names, so they outlast an erasure. kaiwa accepts any if the workspace defines none."""
        self.write("PUT /v1/me/presence", self.ann, {"presence": {"state": "away", "reason": self.label("reason")}})
        away = {"presence": {"state": "away", "reason": self.label("reason")}}
        self.write("PUT /v1/agents/{agent}/presence", self.sue, away)
        given = {"customer": OMIT, "to": OMIT, "callback": OMIT, "channel": self.label("channel")}
        self.enter(self.write("POST /v1/conversations", self.token, given | {"note": OMIT})["id"])
        self.on("POST /close", self.sue, {"disposition": self.label("disposition")})

    def ask(self, names):
        """Sends markers to operations that only compute an answer. A refusal has processed them too."""
        for name in names:
            operation = self.description.operations[name]
            for field in sorted(self.description.fields(operation)):
                if reason_for(NOT_FREE_TEXT, field):
                    continue
                if operation.method == "FRAME":
                    self.socket.send(self.build(name, {}, QUERY, field)[0][""])
                else:
                    token = LINE_SECRET if "/voice-lines/{tenant}" in name else self.staff
                    self.attempt(name, token, self.period() | {"?wait_s": OMIT}, QUERY, field)

    def period(self):
        """Returns the query parameters for the days around now."""
        now_ms, day_ms = int(time.time() * 1000), 86_400_000
        days = [time.strftime("%F", time.gmtime(at_ms / 1000)) for at_ms in (now_ms - day_ms, now_ms + day_ms)]
        return {"?from_ms": now_ms - day_ms // 2, "?until_ms": now_ms + day_ms // 2, "?from": days[0], "?to": days[1]}

    def appear_in_settings(self):
        """Holds, blocks and saves searches for the person, and then ends the holds and the block."""
        view = {"filter.{key}": "text", "filter.*": self.email}
        saved = self.write("POST /v1/views", self.staff, view)["id"]
        self.look("/v1/views")
        self.write("PUT /v1/views/{view}", self.staff, view, view=saved)
        self.enter(self.tenant.conversations()[0])
        for path in (
            "/v1/contacts/{customer}/hold",
            "/v1/conversations/{conversation}/hold",
            "/v1/contacts/{customer}/block",
        ):
            self.write(f"PUT {path}", self.staff)
            self.look("/v1/holds" if path.endswith("hold") else f"{self.tenant.path}/resources/blocklist")
            self.write(f"DELETE {path}", self.staff)
        self.write("POST /v1/do-not-call", self.staff, {"numbers[]": self.phone})
        self.look("/v1/do-not-call")
        self.write("POST /v1/do-not-call/remove", self.staff, {"number": self.phone})
