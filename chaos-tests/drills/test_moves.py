"""Moves a tenant between the shards of three nodes, and checks that neither its data nor its clients can tell.

The tests share the tenant, and the last one deletes it. Requires a build with failpoints.
"""

import base64
import hmac
import itertools
import json
import secrets
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

from harness import PICTURE, ContactCenter, FakeServer, HttpError, Node, WebSocket, note, until
from history.sample_traffic import DAY_MS, MORE, TAGS, history

SECRET = "whsec_" + base64.b64encode(secrets.token_bytes(32)).decode()
SETTINGS = """
[routing]
evict_after = "1s"
[[secret]]
name = "signing"
value = "{secret}"
[[webhook]]
name = "crm"
url = "{url}/webhook"
secrets = ["signing"]
types = ["conversation.message"]
[[channel]]
name = "custom"
channel = "custom"
[channel.http]
secrets = {{ signing = "signing" }}
signature = {{ header = "x-signature", secret = "signing" }}
receive = {{ events = ["body.events"], id = "event.id", from = "event.user", text = "event.text" }}
send = {{ url = "'{url}/provider'", body = "{{'text': text}}", idempotent = false }}
"""
BEFORE_COMMIT = ["claimed", "begun", "copied", "drained", "frozen", "prepared"]
AFTER_COMMIT = ["committed", "activated", "released"]


class Receiver(FakeServer):
    """A webhook and a messaging provider. The provider is slow, so that a cutover finds a message in flight."""

    def respond(self, request):
        if request.path == "/provider":
            time.sleep(0.3)
        return {}

    def received(self, path):
        return [request.json for request in self.requests if request.path == path]


class Tenant:
    """The tenant that moves, with data of every kind."""

    def __init__(self, cluster, receiver):
        self.receiver = receiver
        self.cluster, self.path, self.now_ms = cluster, f"/v1/admin/tenants/{cluster.tenant}", int(time.time() * 1000)
        self.key = self.admin(
            "POST",
            "/api-keys",
            {"name": "moves", "scopes": ["conversations:read", "contacts:read", "contacts:write", "data:erase"]},
        )["secret"]
        for tag in TAGS:
            self.admin("PUT", f"/resources/tag/{tag}", {"description": tag})
        self.history, self.chats, self.files = history(self.now_ms), {}, []
        self.import_some()
        for name in ("sealed", "held", "erased", "redacted"):
            self.chat(name)
        self.call("PUT", f"{self.chats['held']}/hold", {"reason": "lawsuit"}).require()
        self.seal()
        self.call("DELETE", "/v1/contacts/erased").require()
        self.call("POST", f"{self.chats['redacted']}/entries/1/redact", {"substrings": ["redacted"]}).require()
        self.import_some()
        self.chat("unsealed")
        self.rename("Hana")
        cluster.ask("PATCH", "/v1/me/profile", {"display_name": "Aiko A."})
        self.agent = next(one["id"] for one in self.admin("GET", "/agents")["agents"] if '"aiko"' in json.dumps(one))

    def admin(self, method, path, body=None):
        return self.cluster.up[0].ask(method, self.path + path, body)

    def call(self, method, path, body=None):
        return self.cluster.up[0].call(method, path, self.key, body)

    def import_some(self):
        lines = self.cluster.folder / "history.ndjson"
        lines.write_text("".join(json.dumps(one) + "\n" for one in itertools.islice(self.history, 15)))
        self.cluster.up[0].run("import", "--tenant", self.cluster.tenant, lines)

    def start(self, name, **more):
        token = self.cluster.token("customer", name)
        started = self.cluster.ask(
            "POST", "/v1/conversations", {"channel": "web_chat", "message": {"text": f"parcel {name}"}, **more}, token
        )
        return token, started["receipt"]["conversation"]

    def chat(self, name):
        token, conversation = self.start(name)
        path = self.chats[name] = f"/v1/conversations/{conversation}"
        file = self.cluster.ask("POST", f"{path}/files?name=a.png", PICTURE + secrets.token_bytes(150_000), token)[
            "file"
        ]
        self.files.append(f"/v1/files/{file}")
        self.cluster.ask("POST", f"{path}/close", {}, token)

    def rename(self, name):
        """A contact's updates are ordered by log index, so a shard with a shorter log could lose this one."""
        self.call("PATCH", "/v1/contacts/sealed", {"fields": {"name": name}}).require()
        assert name in self.call("GET", "/v1/contacts/sealed").text

    def seal(self):
        def is_sealed():
            self.cluster.up[0].run("archive", "seal")
            return self.admin("GET", "/disk-usage")["entries"]["records"] == 0

        until("all transcripts have left the row store", is_sealed, 60)

    def pages(self, path, name):
        page, items = {"next": None}, []
        while (page := self.admin("GET", path + (f"&after={page['next']}" if page["next"] else "")))[name]:
            items += page[name]
        return items

    def audit(self):
        return self.cluster.up[0].call_admin("GET", f"{self.path}/audit?after=0&limit=500").require().text

    def data(self, node):
        """Returns the responses of `node` about everything that the setup stored."""
        paths = [*self.files, "/v1/holds", f"/v1/agents/{self.agent}/profile"]
        for name, path in self.chats.items():
            paths += [path, f"{path}/entries", f"/v1/contacts/{name}"]
        responses = {path: node.call("GET", path, self.key) for path in paths}
        missing = [path for path, response in responses.items() if not response.ok]
        assert set(missing) <= {
            self.files[2],
            self.chats["erased"],
            f"{self.chats['erased']}/entries",
            "/v1/contacts/erased",
        }, {path: responses[path] for path in missing}
        found = {path: response.content if response.ok else response.status for path, response in responses.items()}
        report = f"/reports?from_ms={self.now_ms - 7 * DAY_MS}&until_ms={self.now_ms - DAY_MS // 48}"
        for path, name in [
            (f"{report}&by=queue", "rows"),
            (f"{report}&by=tag", "rows"),
            ("/resources/tag/refund/versions", None),
        ]:
            response = node.ask("GET", self.path + path)
            found[path] = response[name] if name else response
            assert found[path], path
        for name in self.chats:
            found[f"search {name}"] = [
                hit["conversation"]
                for hit in node.ask("GET", f"{self.path}/conversations?text={name}")["conversations"]
            ]
        return found

    @contextmanager
    def unchanged(self):
        before, feed, audit = self.data(self.cluster.up[0]), self.pages("/feed?limit=500", "events"), self.audit()
        assert (
            before["search sealed"]
            and not before["search erased"]
            and before[self.chats["erased"]] == 404
            and feed
            and audit
        )
        yield before
        for node in self.cluster.up:
            self.compare(before, node)
        assert self.pages("/feed?limit=500", "events")[: len(feed)] == feed, "the event feed changed"
        assert self.audit().startswith(audit), "the audit log changed"

    def compare(self, before, node):
        for what, value in self.data(node).items():
            assert value == before[what], (
                f"node {node.number}, {what}: {str(before[what])[:1500]} became {str(value)[:1500]}"
            )

    def begin(self, to=None):
        self.admin("POST", "/move", {"shard": to or self.cluster.shard % 2 + 1})

    def end(self, expected="completed"):
        def finished():
            with suppress(HttpError):
                return (move := self.admin("GET", "/move"))["phase"] in ("completed", "rolled_back") and move

        move = until("the move ends", finished, 60)
        assert move["phase"] == expected, move
        (self.cluster.shard,) = [one["shard"] for one in self.cluster.up[0].ask("GET", "/v1/admin/tenants")["tenants"]]
        took_ms = move["finished_at_ms"] - move["started_at_ms"]
        copied = f"{move['copied_bytes']} bytes in {took_ms} ms"
        note(f"{expected}, on shard {self.cluster.shard}: {copied}, pause {move.get('pause_ms')} ms")

    def move(self, to=None):
        self.begin(to)
        self.end()

    def logged(self, text):
        return sum(node.log().count(text) for node in self.cluster.nodes)

    def fail(self, step, actions):
        for node in self.cluster.up:
            node.ask("PUT", f"/v1/admin/failpoints/moves::{step}", {"actions": actions})

    @contextmanager
    def held_at(self, step):
        before = self.logged("held at a failpoint")
        self.fail(step, "return(hold)")
        self.begin()
        until(f"the move reaches `{step}`", lambda: self.logged("held at a failpoint") > before)
        yield
        self.fail(step, "off")


@pytest.fixture(scope="module")
def tenant(module_sandbox):
    module_sandbox.tolerate_overload()
    receiver = Receiver(module_sandbox)
    cluster = ContactCenter(module_sandbox).open("web_chat", "custom")
    cluster.nodes[0].run("cluster", "balance", "--disable")
    cluster.load(MORE + SETTINGS.format(secret=SECRET, url=receiver.url))
    return Tenant(cluster, receiver)


def test_there_and_back(tenant):
    for name in ("Ines", "Jun"):
        removed = tenant.logged("move left behind")
        with tenant.unchanged():
            tenant.move()
        until("all nodes remove the source's rows", lambda: tenant.logged("move left behind") >= removed + 3)
        assert tenant.call("DELETE", "/v1/contacts/held").status == 409, "the legal hold is gone"
        tenant.rename(name)
        # The new rows of reports belong to days that the previous shard has sealed.
        before = tenant.data(tenant.cluster.up[0])
        tenant.import_some()
        with tenant.unchanged() as after:
            assert all(after[what] != before[what] for what in before if what.endswith("by=queue"))
            tenant.seal()


def texts(entries):
    return [entry["content"]["body"]["text"] for entry in entries if entry["content"]["kind"] == "message"]


@contextmanager
def traffic(tenant):
    """Chats through every node without retries, and checks that each message arrived everywhere once and in order."""
    cluster, stop, run = tenant.cluster, threading.Event(), secrets.token_hex(4)
    body = json.dumps({"events": [{"id": run, "user": run, "text": "hello"}]}).encode()
    signature = {
        "x-signature": hmac.new(SECRET.encode(), body, "sha256").hexdigest(),
        "Content-Type": "application/json",
    }
    desk = WebSocket(cluster.nodes[1].api_url, cluster.agent)
    cluster.nodes[0].call("POST", f"/v1/channels/{cluster.tenant}/custom", body=body, headers=signature).require()
    outbound = cluster.accept()
    chats = [(node, *tenant.start(f"{run}-{node.number}")) for node in cluster.nodes]
    links = [WebSocket(node.api_url, token) for node, token, _ in chats]
    for _ in chats:
        cluster.accept()
    cursor = tenant.pages("/feed?limit=500", "events")[-1]["id"]

    def write(node, token, conversation, interval_s):
        sent, slowest = [], 0
        while not stop.wait(interval_s) and len(sent) < 450:
            sent.append(f"{run} {len(sent)}")
            started = time.monotonic()
            node.call(
                "POST", f"/v1/conversations/{conversation}/messages", token, {"body": {"text": sent[-1]}}
            ).require()
            slowest = max(slowest, time.monotonic() - started)
        return sent, slowest

    with ThreadPoolExecutor(len(chats) + 1) as pool:
        writers = [pool.submit(write, *chat, 0.1) for chat in chats] + [
            pool.submit(write, cluster.nodes[2], cluster.agent, outbound, 0.4)
        ]
        try:
            yield desk
        finally:
            stop.set()
    sent, slowest = zip(*(writer.result() for writer in writers), strict=True)
    for (_, _, conversation), own, messages in zip(chats, links, sent[:-1], strict=True):
        assert texts(cluster.entries(conversation))[1:] == messages
        for link in (own, desk):
            until(
                "a socket has each message once and in order",
                lambda: (
                    texts(one for one in link.frames if one["type"] == "entry" and one["conversation"] == conversation)[
                        1:
                    ]
                    == messages
                ),
            )
    until(
        "the provider has each reply once and in order",
        lambda: [one["text"] for one in tenant.receiver.received("/provider") if run in one["text"]] == sent[-1],
        60,
    )
    assert "undelivered" not in json.dumps(cluster.entries(outbound))
    feed = tenant.pages("/feed?limit=500", "events")
    events = feed[[event["id"] for event in feed].index(cursor) + 1 :]
    assert not [event for event in events if "presence" in event["type"]], "the agent's presence changed"
    wanted = {event["id"] for event in events if event["type"] == "conversation.message" and run in json.dumps(event)}
    assert len(wanted) == sum(map(len, sent))
    until(
        "the webhook has each event once",
        lambda: (
            sorted(one["id"] for one in tenant.receiver.received("/webhook") if one["id"] in wanted) == sorted(wanted)
        ),
    )
    for _, _, conversation in chats:
        assert cluster.ask("GET", f"/v1/conversations/{conversation}")["customer_present"]
    for link in (*links, desk):
        assert not link.closed and not [frame for frame in link.frames if frame["type"] == "error"], link.frames[-3:]
        link.close()
    note(f"{len(wanted)} messages arrived once and in order; the slowest request took {max(slowest) * 1000:.0f} ms")


def test_under_load(tenant):
    cluster = tenant.cluster

    def offer(conversation):
        return until(
            "the agent's socket gets the offer",
            lambda: next(
                (one for one in desk.frames if conversation in json.dumps(one) and '"offered"' in json.dumps(one)), None
            ),
        )

    with traffic(tenant) as desk:
        token, offered = tenant.start("offered")
        offer(offered)
        repeated = (
            "POST",
            f"/v1/conversations/{offered}/messages",
            token,
            {"body": {"text": "once"}},
            {"Idempotency-Key": "5-1"},
        )
        seq = cluster.nodes[2].call(*repeated)["seq"]
        _, scheduled = tenant.start("scheduled", schedule={"at_ms": int(time.time() * 1000) + 8000})
        tenant.move()
        assert cluster.nodes[2].call(*repeated)["seq"] == seq, "a retry was applied again"
        offer(scheduled)
        assert {cluster.accept(), cluster.accept()} == {offered, scheduled}
        for _ in range(3):
            tenant.move()


def test_failed_steps(tenant):
    with tenant.unchanged(), traffic(tenant):
        for step in BEFORE_COMMIT + AFTER_COMMIT:
            tenant.fail(step, "1*panic")
            tenant.begin()
            tenant.end("rolled_back" if step in BEFORE_COMMIT else "completed")
            tenant.fail(step, "off")
        with tenant.held_at("copied"):
            tenant.admin("DELETE", "/move")
        tenant.end("rolled_back")


def test_kills(tenant):
    with tenant.unchanged():
        for step, expected in (("frozen", "rolled_back"), ("committed", "completed")):
            with tenant.held_at(step):
                node = tenant.cluster.node(tenant.cluster.kill_leader())
            tenant.end(expected)
            node.start().wait_ready(60)


def test_backups(sandbox, tenant):
    """Restores an incremental backup taken during a move. Its full backup has an earlier stay on the same shard."""
    cluster = tenant.cluster
    first, location = cluster.nodes[0], cluster.folder / "backups"
    first.run("backup", "create", location)
    tenant.move()
    tenant.rename("Kei")
    before = tenant.data(first)
    with tenant.held_at("activated"):
        first.run("backup", "create", location)
    tenant.end()
    sandbox.tolerate_overload()
    node = Node(sandbox, 9)
    node.run("restore", location, "--config", node.file, node.peer)
    node.start().wait_ready()
    until(
        "the restored cluster completes the move",
        lambda: node.ask("GET", f"{tenant.path}/move")["phase"] == "completed",
    )
    until(
        "the search index is rebuilt",
        lambda: node.ask("GET", f"{tenant.path}/conversations?text=sealed")["conversations"],
        60,
    )
    tenant.compare(before, node)


def test_other_nodes(tenant):
    """With three replicas on five nodes, some nodes gain the tenant and others lose it."""
    cluster = tenant.cluster
    first = cluster.nodes[0]
    first.ask("PUT", "/v1/admin/cluster/replicas", {"replicas": 3})
    for number in (4, 5):
        node = Node(cluster.sandbox, number).start()
        cluster.nodes.append(node)
        first.ask("POST", "/v1/admin/cluster/nodes", {"id": number, "address": node.cluster_address})

    def placed():
        replicas = [
            one
            for node in cluster.nodes
            for one in node.ask("GET", "/v1/admin/cluster/status")["shards"]
            if one["shard"] and one["leader"] == node.number
        ]
        voters = {
            one["shard"]: set(one["voters"]) for one in replicas if len(one["voters"]) == 3 and not one["learners"]
        }
        return (
            len(voters) == 4
            and all(sum(node.number in nodes for nodes in voters.values()) in (2, 3) for node in cluster.nodes)
            and voters
        )

    def holders():
        return {
            node.number
            for node in cluster.nodes
            if any(path.is_file() for path in (node.data / "archive").rglob(f"{cluster.tenant}/**/*"))
        }

    voters = until("the replicas are spread evenly", placed, 120)
    source = cluster.shard
    target = max(voters, key=lambda shard: len(voters[shard] - voters[source]))
    note(f"moving between nodes {voters[source]} and {voters[target]}")
    with tenant.unchanged():
        with traffic(tenant):
            for shard in (target, source, target):
                tenant.move(shard)
                for node in cluster.nodes:
                    found = node.ask("GET", f"{tenant.path}/conversations?text=sealed")
                    assert found["conversations"] and not found.get("incomplete"), f"node {node.number}: {found}"
        until("only the target's nodes have the archive", lambda: holders() == voters[target], 120)

    note("moving with an archive object that no node has")
    copies = [path for path in cluster.folder.glob(f"data-*/archive/**/{cluster.tenant}/**/*") if path.is_file()]
    oldest = min(copies, key=lambda path: path.stat().st_mtime).name
    lost = {path: path.read_bytes() for path in copies if path.name == oldest}
    for path in lost:
        path.unlink()
    tenant.move(source)
    tenant.move(target)
    for path, content in lost.items():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)


def test_deletion(tenant):
    tenant.call("DELETE", f"{tenant.chats['held']}/hold").require()
    node = tenant.cluster.nodes[0]
    with tenant.held_at("copied"):
        finished = tenant.logged("a tenant move finished")
        tenant.admin("DELETE", "?confirm=Shop")
    until("the move ends", lambda: tenant.logged("a tenant move finished") > finished)
    until("the source removes the tenant", lambda: tenant.logged("removed a deleted tenant's rows"))
    assert (
        not node.ask("GET", "/v1/admin/tenants")["tenants"] and not node.ask("GET", "/v1/admin/cluster/moves")["moves"]
    )
