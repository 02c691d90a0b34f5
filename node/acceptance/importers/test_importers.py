"""Tests `kaiwa import` against real nodes.

Each importer runs over its sample twice, on separate nodes. One run is killed midway and resumed, and both must store
and report the same. Further tests follow the migration guide: switching over with open tickets, attachments and replay.
"""

import csv
import hashlib
import json
import signal
import smtplib
import time
import urllib.parse
from functools import partial
from subprocess import PIPE

import pytest

from harness import PICTURE, ContactCenter, FakeServer, HttpError, MailServer, Reply, note, request, until
from importers import samples

# More than two batches, so that a run that is killed after the second has work left.
CONVERSATIONS = 110
SETTINGS = """
[[agent]]
name = "olga"
role = "owner"
[[channel]]
name = "mail"
channel = "email"
email = {{ address = "support@shop.test", smtp = "smtp://127.0.0.1:{smtp}" }}
[[secret]]
name = "crm"
value = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
[[webhook]]
name = "crm"
url = "{web}/webhook"
secrets = ["crm"]
types = ["conversation", "customer"]
[[automation_rule]]
name = "greet"
title = "Greet"
trigger = {{ type = "conversation_created" }}
actions = [{{ type = "reply", text = "We have your request." }}]
[[automation_rule]]
name = "apologize"
title = "Apologize"
trigger = {{ type = "elapsed", since = "created", after = "1h" }}
actions = [{{ type = "reply", text = "Sorry for the wait." }}]
"""
BOT_AND_SURVEY = """
[[flow]]
name = "welcome"
steps = [{{ say = {{ en = "I am a bot." }}, handoff = {{}} }}]
[[bot]]
name = "Receptionist"
flow = "welcome"
queues = ["support"]
channels = []
[[campaign]]
name = "feedback"
account = "mail"
subject = "How did we do?"
text = "Please rate us."
time_zone = "{noon}"
queue = "support"
[[survey]]
name = "stars"
questions = [{{ name = "stars", type = "satisfaction" }}]
delayed = {{ after = "1s", campaign = "feedback", base_url = "https://shop.test" }}
"""
SIGN_IN_PAGE = Reply(200, b"<!DOCTYPE html><title>Sign in</title>", {"Content-Type": "text/html; charset=utf-8"})
START_S = (int(time.time()) // 86_400 - 10) * 86_400
ANN = {"id": 1, "role": "end-user", "name": "Ann Lee", "email": "ann@example.org"}
AIKO = {"id": 2, "role": "agent", "name": "Aiko"}
KIM = {"id": 3, "role": "agent", "name": "Kim Former"}


class Workspace:
    """A tenant on one node, with a mailbox, a webhook and rules that write to customers.

    `web` collects the webhook's `events`, and serves `files`, which maps a path to a `Reply`.
    """

    def __init__(self, sandbox):
        sandbox.tolerate_overload()
        sandbox.environment["KAIWA_LIMITS__BURST_PER_PRINCIPAL"] = "1000000"
        self.events, self.files = [], {}
        self.mail, self.web = MailServer(sandbox), FakeServer(sandbox, self.respond)
        cluster = ContactCenter(sandbox, size=1).open("email")
        self.sandbox, self.cluster, self.node, self.folder = sandbox, cluster, cluster.nodes[0], sandbox.folder
        cluster.ask("POST", "/v1/me/sign-out", {})
        self.settings = SETTINGS.format(smtp=self.mail.port, web=self.web.url)
        cluster.load(self.settings)
        self.owner = cluster.token("supervisor", "olga")

    def respond(self, request):
        if request.path == "/webhook":
            self.events.append(request.json)
            return Reply()
        return self.files.get(request.path, Reply(404))

    def download(self, path):
        return request("GET", self.node.api_url + path, self.owner, timeout_s=60).require().content

    def get(self, path):
        return self.cluster.ask("GET", path, token=self.owner, seconds=60)

    def admin(self, method, path, body=None):
        return self.node.ask(method, f"/v1/admin/tenants/{self.cluster.tenant}/{path}", body)

    def all(self, name, **query):
        page = until(
            "the index is complete",
            lambda: not (page := self.get(f"/v1/{name}?{urllib.parse.urlencode(query)}"))["incomplete"] and page,
        )
        items = page["customers" if name == "contacts" else name]
        return items + (self.all(name, **query | {"cursor": page["next_cursor"]}) if page["next_cursor"] else [])

    def conversations(self):
        """Returns the imported conversations by external ID."""
        found = [self.get(f"/v1/conversations/{one['conversation']}") for one in self.all("conversations")]
        by_id = {one["attributes"]["staff.external_id"]: one for one in found}
        assert len(by_id) == len(found), "a conversation is duplicated"
        return by_id

    def transcript(self, conversation):
        """Returns the entries with their times. Files are given by their hash, because IDs differ between tenants."""
        entries = self.get(f"/v1/conversations/{conversation['conversation']}/entries?limit=500")["entries"]
        contents = [entry["content"] | {"at_ms": entry["at_ms"]} for entry in entries]
        for content in contents:
            if content["kind"] == "file":
                content["file"] = hashlib.sha256(self.download(f"/v1/files/{content['file']}")).hexdigest()
        return contents

    def start_import(self, *args, env=None):
        options = ["--tenant", self.cluster.tenant, "--json", "--report", self.folder / "report.ndjson"]
        command, env = [self.node.kaiwa, "import", *args, *options], self.node.environment | (env or {})
        return self.sandbox.spawn("import", *command, env=env, stdout=PIPE, stderr=PIPE, text=True)

    def run_import(self, *args, env=None):
        """Returns the totals of a run, with its standard error in `log` and its report in `lines`."""
        process = self.start_import(*args, env=env)
        output, log = process.communicate()
        assert output and (totals := json.loads(output))["complete"], log
        assert process.returncode == any("failed" in counts for counts in totals["records"].values()), log
        lines = (self.folder / "report.ndjson").read_bytes().splitlines() if totals["report"] else []
        return totals | {"log": log, "lines": list(map(json.loads, lines))}

    def import_tickets(self, tickets, *args):
        export = self.folder / "tickets.json"
        export.write_text("\n".join(map(json.dumps, tickets)))
        return self.run_import(export, "--from", "zendesk", *args)

    def assert_silent(self):
        assert self.admin("GET", "feed?types=conversation,customer")["events"] == []
        assert (self.events, self.mail.emails) == ([], [])


@pytest.fixture
def space(sandbox):
    return Workspace(sandbox)


def snapshot(space):
    """Returns what a workspace stores, with names in place of the IDs of agents."""
    stored = {}
    for external_id, one in space.conversations().items():
        details = [
            one.get(key)
            for key in ("customer", "channel", "status", "assignee", "priority", "tags", "attributes", "started_at_ms")
        ]
        stored[external_id] = [details, space.transcript(one)]
    stored |= {one["customer"]: [one["fields"], one["addresses"]] for one in space.all("contacts")}
    stored |= {
        one["company"]: [one["name"], one["domains"], one["notes"], one["contacts"]] for one in space.all("companies")
    }
    for kind in ("canned_response", "article", "article_category", "customer_field", "conversation_field"):
        stored[kind] = {one["name"]: one["resource"] for one in space.admin("GET", f"resources/{kind}")["resources"]}
    stored["file bytes"] = space.admin("GET", "quotas")["usage"]["file_bytes"]
    text = json.dumps(stored)
    for agent in space.admin("GET", "agents")["agents"]:
        text = text.replace(agent["id"], agent["settings"]["name"])
    return json.loads(text)


def kill_midway(space, args, env):
    """Kills an import after the node has stored its second batch of conversations, but before it gets the response.

    Returns the environment with which to resume.
    """
    batches = 0

    def forward(call):
        nonlocal batches
        url = space.node.admin_url + call.target
        response = request(call.method, url, body=call.body, headers=call.headers, timeout_s=None)
        batches += call.target.endswith("/conversations?dry_run=false") and response.status == 200
        if batches == 2:
            process.kill()
        return Reply(response.status, response.content)

    env = env | {"KAIWA_ADMIN_URL": FakeServer(space.sandbox, forward).url}
    process = space.start_import(*args, env=env)
    _, log = process.communicate()
    assert process.returncode == -signal.SIGKILL, log
    return env


def omissions(totals):
    return {(line["kind"], line["id"], line["status"], line["reason"]) for line in totals["lines"] if "reason" in line}


def comment(author, minute, text, **more):
    created_at = time.strftime("%FT%TZ", time.gmtime(START_S + 60 * minute))
    return {"author_id": author["id"], "created_at": created_at, "public": True, "body": text} | more


def ticket(number, status, comments, **more):
    people = {"requester": ANN, "assignee": AIKO, "collaborator": [AIKO, KIM]}
    details = {"id": number, "status": status, "subject": f"Order {number}", "via": {"channel": "email"}}
    return people | details | {"created_at": comments[0]["created_at"], "comments": comments} | more


def texts(space, conversation):
    return [entry["body"]["text"] for entry in space.transcript(conversation) if "body" in entry]


def test_switching_over(space):
    """The last run adds open tickets and new messages in silence, and an agent's reply is the first email to leave."""
    ask = space.cluster.ask
    address = {"channel": "email", "address": ANN["email"]}
    ann = ask("POST", "/v1/contacts", {"fields": {"name": "Dr. Ann Lee"}, "add_addresses": [address]}, space.owner)[
        "customer"
    ]
    until("the webhook reports the contact", lambda: len(space.events) == 2)
    history = [comment(ANN, 0, "My teapot is cracked."), comment(KIM, 5, "We will replace it.")]
    others = [
        ticket(2, "pending", [comment(ANN, 10, "No invoice."), comment(AIKO, 15, "Which order?")]),
        ticket(3, "new", [comment(ANN, 20, "Hello?")], assignee=None, via={"channel": "chat"}),
    ]
    totals = space.import_tickets([ticket(1042, "solved", history), *others])
    assert totals["records"]["conversation"] == {"imported": 1, "skipped": 2}, totals
    reopened = ticket(1042, "open", [*history, comment(ANN, 30, "So is the new one.")])
    for status in ("imported", "exists"):
        totals = space.import_tickets([reopened, *others], "--include-open")
        assert totals["records"]["conversation"] == {"changed": 1, status: 3}, totals

    solved, follow_up, pending, waiting = found = [one for _, one in sorted(space.conversations().items())]
    assert [one["status"] for one in found] == ["resolved", "open", "pending", "open"]
    assert texts(space, follow_up)[1:] == ["So is the new one."]
    assert "Kim Former" in json.dumps(space.transcript(solved))
    assert [one["fields"]["name"] for one in space.all("contacts")] == ["Dr. Ann Lee"]
    assert len(space.get(f"/v1/contacts/{ann}/conversations")["conversations"]) == 4
    assert [one["conversation"] for one in space.all("conversations", text="teapot")] == [solved["conversation"]]
    assert solved["conversation"] in [one["conversation"] for one in space.all("conversations", text="zendesk:1042")]

    space.node.restart()
    assert space.conversations()["zendesk:3"].get("assignee") is None
    assert space.admin("GET", "feed?types=conversation")["events"] == []
    ask("POST", "/v1/me/sign-in", {})
    until(
        "the waiting ticket is assigned",
        lambda: space.get(f"/v1/conversations/{waiting['conversation']}").get("assignee"),
    )
    for count, conversation in enumerate([follow_up, pending, waiting], 1):
        space.cluster.say(conversation["conversation"], "Answered in kaiwa.")
        until("the reply is sent", lambda: len(space.mail.emails) >= count)
    sent = [(email.recipients, email["Subject"]) for email in space.mail.emails]
    assert sent == [([ANN["email"]], f"Order {number}") for number in (1042, 2, 3)], sent
    (row,) = space.admin("GET", f"reports?from_ms={START_S * 1000}&until_ms={(START_S + 12 * 86_400) * 1000}")["rows"]
    assert (row["offered"], row["answered"], row["closed"]) == (4, 4, 1), row

    for conversation in found[1:]:
        ask("POST", f"/v1/conversations/{conversation['conversation']}/close", {}, space.owner)
    space.admin("DELETE", f"contacts/{ann}")
    assert space.import_tickets([reopened, *others], "--include-open")["records"]["conversation"] == {"skipped": 3}
    assert space.all("conversations") == space.all("contacts") == []


def test_reply_to_an_old_email(space):
    """A customer's reply to an email from the old system reopens the pending ticket."""
    message = {
        "author": "agent",
        "agent": "aiko",
        "at_ms": START_S * 1000,
        "text": "Which order?",
        "email_message_id": "<1@old.test>",
    }
    line = {
        "external_id": "1",
        "contact": {"id": "ann", "fields": {"email": ANN["email"]}},
        "channel": "email",
        "queue": "support",
    }
    (path := space.folder / "history.ndjson").write_text(
        json.dumps(line | {"status": "pending", "started_at_ms": START_S * 1000, "messages": [message]})
    )
    space.run_import(path)
    headers = f"From: {ANN['email']}\r\nTo: support@shop.test\r\nSubject: Hi\r\n"
    headers += "Message-ID: <2@example.org>\r\nIn-Reply-To: <1@old.test>"
    with smtplib.LMTP("127.0.0.1", space.node.lmtp_port, local_hostname="mx.test") as server:
        server.sendmail(ANN["email"], "support@shop.test", f"{headers}\r\n\r\nOrder 7.")
    (conversation,) = space.conversations().values()
    assert (conversation["status"], space.cluster.heard(conversation["conversation"])) == ("open", ["Order 7."])


def test_attachments(space):
    """A file that may come back postpones its ticket, a deleted one leaves a note, and a note's file stays private."""

    def attached(*names):
        return [{"file_name": name, "content_url": f"{space.web.url}/{name}"} for name in names]

    long_text, large = "長い行です。\n" * 5_000 + "end", bytes(range(256)) * 6_000
    comments = [
        comment(ANN, 0, long_text, attachments=attached("a.png", "gone.pdf")),
        comment(KIM, 1, "Log", public=False, attachments=attached("log.bin")),
    ]
    tickets = [ticket(1, "closed", comments, requester=ANN | {"external_id": "ann"})]
    space.files = {"/a.png": Reply(200, PICTURE), "/log.bin": Reply(403)}
    for args, reason in [([], "--allow-host"), (["--allow-host", "127.0.0.1"], "403")]:
        (line,) = space.import_tickets(tickets, *args)["lines"]
        assert line["status"] == "failed" and reason in line["reason"], line
    space.files["/log.bin"] = SIGN_IN_PAGE
    (line,) = space.import_tickets(tickets, *args)["lines"]
    assert "web page" in line["reason"], line
    assert space.admin("GET", "quotas")["usage"]["file_bytes"] == 0, "a postponed ticket left files behind"
    space.files["/log.bin"] = Reply(200, large)
    assert space.import_tickets(tickets, *args)["records"]["attachment"] == {"imported": 2, "skipped": 1}
    assert space.import_tickets(tickets, *args)["records"] == {"conversation": {"exists": 1}}

    (conversation,) = space.conversations().values()
    *parts, missing, _ = texts(space, conversation)
    assert "".join(parts) == long_text and "gone.pdf" in missing
    hashes = [entry["file"] for entry in space.transcript(conversation) if "file" in entry]
    assert hashes == [hashlib.sha256(content).hexdigest() for content in (PICTURE, large)]
    entries = space.get(f"/v1/conversations/{conversation['conversation']}/entries")["entries"]
    public, private = (entry["content"]["file"] for entry in entries if "file" in entry["content"])
    as_customer = partial(space.cluster.ask, "GET", token=space.cluster.token("customer", "ann"))
    as_customer(f"/v1/files/{public}/link")
    with pytest.raises(HttpError, match="unknown_file"):
        as_customer(f"/v1/files/{private}/link")
    assert space.admin("GET", "quotas")["usage"]["file_bytes"] == len(PICTURE) + len(large)
    space.admin("DELETE", "contacts/ann")
    until("the files are deleted", lambda: space.admin("GET", "quotas")["usage"]["file_bytes"] == 0, 120)


def test_ticket_exported_twice(space):
    """A ticket's later version in one export becomes a follow-up. A third party's file stays internal in a vCon."""
    space.files = {"/a.png": Reply(200, PICTURE)}
    ben = {"id": 4, "role": "end-user", "name": "Ben"}
    comments = [
        comment(ANN, 0, "Cracked."),
        comment(ben, 5, "Photo", attachments=[{"file_name": "a.png", "content_url": f"{space.web.url}/a.png"}]),
    ]
    versions = [ticket(1, "closed", comments[:count], collaborator=[ben]) for count in (1, 2)]
    records = space.import_tickets(versions, "--allow-host", "127.0.0.1")["records"]
    assert records == {"conversation": {"imported": 2, "changed": 1}, "attachment": {"imported": 1}}, records
    _, follow_up = max(space.conversations().items())
    vcon = space.get(f"/v1/conversations/{follow_up['conversation']}/export?format=vcon")
    (file,) = vcon["attachments"]
    assert 0 not in vcon["dialog"][file["dialog"]]["parties"], vcon


def test_options(space):
    """Groups and people go where the options map them, and wrong options are refused."""
    space.cluster.load(space.settings + '[[queue]]\nname = "escalations"\n')
    comments = [comment(ANN, 0, "Help"), comment(KIM, 5, "Done")]
    groups = ["Tier 2", "SUPPORT", "Billing"]
    tickets = [
        ticket(number, "closed", comments, assignee=KIM, group={"id": number, "name": name})
        for number, name in enumerate(groups, 1)
    ]
    mapped = ["--map-queue", "tier 2=escalations", "--map-agent", "Kim Former=aiko"]
    (line,) = space.import_tickets(tickets, *mapped)["lines"]
    assert line["status"] == "failed" and "Billing" in line["reason"], line
    space.import_tickets(tickets, *mapped, "--default-queue", "escalations")

    ids = {
        one["settings"]["name"]: one["id"] for kind in ("queues", "agents") for one in space.admin("GET", kind)[kind]
    }
    found = [one for _, one in sorted(space.conversations().items())]
    assert [one["queue"] for one in found] == [ids["escalations"], ids["support"], ids["escalations"]]
    _, reply = (entry for entry in space.transcript(found[0]) if entry["kind"] == "message")
    assert reply["author"]["agent"] == ids["aiko"], reply

    export = space.folder / "tickets.json"
    for args, reason in [
        ([export, "--map-queue", "a=nowhere"], "nowhere"),
        ([export, "--map-agent", "a=nobody"], "nobody"),
        ([space.folder], "--report"),
    ]:
        process = space.start_import(*args, "--from", "zendesk")
        _, log = process.communicate()
        assert process.returncode == 2 and reason in log, log


def test_bots_and_surveys(space):
    """A bot and a survey that reach a later customer ignore imported tickets, even one that was just resolved."""
    cluster = space.cluster
    cluster.load(space.settings + BOT_AND_SURVEY.format(noon=f"Etc/GMT{time.gmtime().tm_hour - 12:+d}"))
    next_second = int(time.time()) + 1
    until("the survey is older than the resolution", lambda: time.time() > next_second)
    solved = ticket(1, "solved", [comment(ANN, 0, "Help"), comment(AIKO, 5, "Done")], dates={"solved_at": next_second})
    space.import_tickets([solved, ticket(2, "new", [comment(ANN, 10, "Hello?")], assignee=None)], "--include-open")
    imported = [one for _, one in sorted(space.conversations().items())]

    # Both work in order, so they have passed the imported tickets by the time that they reach this customer.
    with smtplib.LMTP("127.0.0.1", space.node.lmtp_port, local_hostname="mx.test") as server:
        server.sendmail(
            "ben@example.org",
            "support@shop.test",
            "From: ben@example.org\r\nTo: support@shop.test\r\nSubject: Kettle\r\n\r\nMy kettle leaks.",
        )
    (live,) = until("the email arrives", lambda: space.all("conversations", text="kettle"))
    until("the bot answers", lambda: "I am a bot." in texts(space, live))
    path = f"/v1/conversations/{live['conversation']}"
    address = {"channel": "email", "address": "ben@example.org"}
    cluster.ask(
        "PATCH", f"/v1/contacts/{urllib.parse.quote(live['customer'])}", {"add_addresses": [address]}, space.owner
    )
    assert {cluster.accept(), cluster.accept()} == {live["conversation"], imported[1]["conversation"]}
    cluster.say(live["conversation"], "We will replace it.")
    cluster.ask("POST", f"{path}/close", {}, space.owner)
    until("the survey is sent", lambda: any(email["Subject"] == "How did we do?" for email in space.mail.emails), 120)

    assert all(email.recipients == ["ben@example.org"] for email in space.mail.emails)
    assert [texts(space, one) for one in imported] == [["Help", "Done"], ["Hello?"]]


def test_replay(space):
    """On each day of a month, urgent tickets that were answered in order of arrival gain under strict priority."""

    def overnight(day, number):
        midnight = -1_440 * day
        comments = [
            comment(ANN, midnight + 420 + number, "Help"),
            comment(KIM, midnight + 545 + 5 * number, "Done"),
        ]
        return ticket(
            20 * day + number + 1, "closed", comments, assignee=KIM, priority="urgent" if number >= 16 else "normal"
        )

    days = 30
    space.import_tickets(overnight(day, number) for day in range(days) for number in range(20))
    trace, waits = space.folder / "trace.json", space.folder / "waits.csv"
    space.node.run("replay", "export", "--tenant", space.cluster.tenant, "--from", "1000h", "--out", trace)
    (policy := space.folder / "urgent-first.toml").write_text(
        space.cluster.file.replace("[[queue]]", '[[queue]]\norder = "strict_priority"')
    )
    output = space.node.run("replay", "run", trace, "--policy", policy, "--waits", waits)
    assert "inferred" in output, output
    rows = csv.DictReader(waits.read_text().splitlines())
    minutes = [round((int(row["wait_ms (urgent-first)"]) - int(row["wait_ms (recorded)"])) / 60_000) for row in rows]
    assert minutes == ([20] * 16 + [-80] * 4) * days, minutes


@pytest.mark.parametrize("name", samples.NAMES)
def test_importer(sandbox, name):
    """A killed and resumed import stores and reports the same as an uninterrupted one, and a repeat adds nothing."""
    whole, killed = Workspace(sandbox.child()), Workspace(sandbox.child())
    with samples.sample(sandbox, name, CONVERSATIONS, 1) as sample:
        args = [*sample.args, "--include-open", "--allow-host", "127.0.0.1"]
        planned = whole.run_import(*args, "--dry-run", env=sample.env)
        assert not any(snapshot(whole).values()), "the dry run stored something"
        first = whole.run_import(*args, env=sample.env)
        assert planned["records"]["conversation"] == first["records"]["conversation"]

        env = kill_midway(killed, args, sample.env)
        at_kill, total = len(killed.all("conversations")), first["records"]["conversation"]["imported"]
        assert 0 < at_kill < total, at_kill
        resumed = killed.run_import(*args, env=env)
        assert "resuming after" in resumed["log"]
        assert resumed["records"]["conversation"]["imported"] == total - at_kill
        assert omissions(resumed) == omissions(first)
        repeated = killed.run_import(*args, env=env)["records"]
        assert not any({"imported", "updated", "changed"} & set(counts) for counts in repeated.values()), repeated

        expected, found = snapshot(whole), snapshot(killed)
        for key in expected | found:
            assert expected.get(key) == found.get(key), key
        sample.verify(killed.download)
    killed.assert_silent()
    note(f"killed after {at_kill} of {total} conversations; {first['records']}")
