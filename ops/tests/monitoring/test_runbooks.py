"""Tests the alerts in ops/prometheus/alerts.yml and their runbooks in docs/operators/runbooks.md.

For each cause, injects a fault into a three-node cluster, waits for the alert to fire, applies the fix and waits for
the alert to resolve. Requires root, a C compiler to inject disk faults, and a build with failpoints.
"""

import json
import os
import re
import resource
import secrets
import shutil
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress

import pytest

from harness import ROOT, FakeServer, Node, Reply, fake_clock, note, within
from harness.load import Customer, create_tenant, plan, stop_and_verify
from monitoring import voice_faults
from monitoring.monitored_cluster import MonitoredCluster

FIRES_WITHIN = 90
OVER_WITHIN = 120
# A conversation leaves memory, and can be sealed, about a minute after it closes.
EVICTED_WITHIN = 180
# The faults that `kaiwa doctor` must also find. ops/tests/deploy/test_doctor.py causes the others.
DIAGNOSED = {
    "KaiwaArchiveDamaged",
    "KaiwaBackupTooOld",
    "KaiwaChannelFailing",
    "KaiwaCompactionFailing",
    "KaiwaDataCorruption",
    "KaiwaEncryptionKeyMissing",
    "KaiwaFileDescriptorsLow",
    "KaiwaIndexErrors",
    "KaiwaMailboxFailing",
    "KaiwaReplicaClosed",
    "KaiwaReplicasDiverged",
    "KaiwaStorageErrors",
    "KaiwaStorageRepaired",
    "KaiwaVersionMismatch",
}


def eventually(condition, seconds):
    """Like `within`, with an interval that suits Prometheus and conditions that run a command."""
    return within(seconds, condition, interval_s=0.5)


def node_down(cluster):
    cluster.nodes[2].kill()
    yield
    cluster.nodes[2].start()


def majority_lost(cluster):
    for node in cluster.nodes[1:]:
        node.kill()
    yield
    # The status reports a node as unreachable after ten seconds.
    named = eventually(lambda: all(node in cluster.problems() for node in ("node 2", "node 3")), 20)
    assert named, f"`kaiwa cluster status --check` does not list the unreachable nodes: {cluster.problems()}"
    for node in cluster.nodes[1:]:
        node.start()


def left_draining(cluster):
    cluster.nodes[2].ask("POST", "/v1/admin/node/drain", {"delay_s": 300, "force": True})
    yield
    cluster.nodes[2].run("cluster", "drain", "--cancel")


def leaders_change(cluster):
    for turn in range(12):
        cluster.nodes[0].ask("POST", "/v1/admin/cluster/shards/1/leader", {"node": turn % 3 + 1})
    yield


def clock_off(cluster):
    cluster.nodes[2].restart(**fake_clock("+5s"))
    yield
    cluster.nodes[2].restart()


def certificate_ends(cluster):
    cluster.certify(5)
    cluster.nodes[0].run("config", "reload")
    yield
    cluster.certify(400)
    cluster.nodes[0].run("config", "reload")


def fill(cluster, leave):
    """Fills node 3's disk until only `leave` bytes are free."""
    room = shutil.disk_usage(cluster.folder / "small").free
    with open(cluster.folder / "small/filler", "ab", buffering=0) as filler:
        os.posix_fallocate(filler.fileno(), 0, room - leave)


def disk_full_soon(cluster):
    fill(cluster, 100 << 20)
    yield
    (cluster.folder / "small/filler").unlink()


def replica_closed(cluster):
    fill(cluster, 0)
    for number in range(200):
        skill = f"/v1/admin/tenants/{cluster.tenant}/skills/of-{number % 50}"
        cluster.nodes[0].ask("PUT", skill, {"description": "x" * 900 + str(number)})
    yield
    (cluster.folder / "small/filler").unlink()


def nobody_there(cluster):
    customer = cluster.token("customer", "ann")
    started = cluster.call("POST", "/v1/conversations", customer, {"message": {"text": "Is anybody there?"}})
    assert started.ok, started
    yield
    conversation = started["receipt"]["conversation"]
    cluster.call("POST", f"/v1/conversations/{conversation}/close", customer, {})


def email_unassigned(cluster):
    supervisor = cluster.token("supervisor", "hana")
    email = {"customer": "eve", "channel": "email", "to": {"external": True}, "message": {"text": "About your order"}}
    started = cluster.call("POST", "/v1/conversations", supervisor, email)
    assert started.ok, started
    yield
    assert not cluster.fires("KaiwaQueueWithoutAgents"), "an email fired the alert for chats and calls"
    updated = cluster.call(
        "PATCH", f"/v1/conversations/{started['receipt']['conversation']}", supervisor, {"status": "resolved"}
    )
    assert updated.ok, updated


def tokens_refused(cluster):
    # `rate` misses a single burst that ends before the counter is first scraped.
    with repeating(lambda: [cluster.call("GET", "/v1/me", "a.wrong.token") for _ in range(50)]):
        yield


def requests_fail(cluster):
    customer = cluster.token("customer", "bea")
    for node in cluster.nodes[:1] + cluster.nodes[2:]:
        node.kill()
    for _ in range(3):
        cluster.call("GET", "/v1/conversations", customer)
    yield
    for node in cluster.nodes[:1] + cluster.nodes[2:]:
        node.start()


def files_run_out(cluster):
    pid = cluster.nodes[2].process.pid
    soft, hard = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (len(os.listdir(f"/proc/{pid}/fd")) + 10, hard))
    yield
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (soft, hard))


def fail(cluster, point, actions, nodes=(1, 2, 3)):
    for number in nodes:
        cluster.nodes[number - 1].ask("PUT", f"/v1/admin/failpoints/{point}", {"actions": actions})


def change_skills(cluster, count):
    """Updates skills `count` times to append entries to the Raft log."""
    for number in range(count):
        skill = f"/v1/admin/tenants/{cluster.tenant}/skills/of-{number % 50}"
        cluster.nodes[0].ask("PUT", skill, {"description": f"{time.monotonic()}"})


def replicas_differ(cluster):
    cluster.nodes[2].restart(FAILPOINTS="routing::diverges=return")
    change_skills(cluster, 5)
    yield
    cluster.nodes[2].restart()


def replica_lags(cluster):
    cluster.nodes[2].process.send_signal(signal.SIGSTOP)
    change_skills(cluster, 150)
    yield
    cluster.nodes[2].process.send_signal(signal.SIGCONT)


def commits_slow(cluster):
    for node in cluster.nodes:
        cluster.set_disk(node, "slow")
    change_skills(cluster, 20)
    yield
    for node in cluster.nodes:
        cluster.set_disk(node, None)


def storage_fails(cluster):
    node = cluster.nodes[2]
    cluster.set_disk(node, "broken")
    change_skills(cluster, 5)
    assert node.process.wait(30) == 4, "the node did not exit with code 4 after a storage failure"
    cluster.set_disk(node, None)
    node.start()
    yield


def files_damaged(cluster):
    node = cluster.nodes[2]
    node.kill()
    for file in (node.data / "rows").rglob("*"):
        if file.is_file():
            content = bytearray(file.read_bytes())
            for at in range(len(content) // 2, len(content), 64):
                content[at] ^= 1 if content[at] else 0
            file.write_bytes(content)
    node.start()
    yield


def log_lost(cluster):
    node = cluster.nodes[2]
    node.kill()
    shutil.rmtree(node.data / "shards/1/log")
    node.start()
    yield


def log_lost_while_peers_hang(cluster):
    for peer in cluster.nodes[:2]:
        peer.process.send_signal(signal.SIGSTOP)
    yield from log_lost(cluster)
    for peer in cluster.nodes[:2]:
        peer.process.send_signal(signal.SIGCONT)


def build_differs(cluster):
    node = cluster.nodes[2]
    node.kill()
    # A build without a commit id is identified by the checksum of its binary, and a trailing byte changes that.
    other = shutil.copy(node.kaiwa, cluster.folder / "another-build")
    with open(other, "ab") as binary:
        binary.write(b"\0")
    node.kaiwa, right = other, node.kaiwa
    node.start()
    yield
    node.kill()
    node.kaiwa = right
    node.start()


def begin(cluster, customer):
    """Starts a conversation and returns its ID. Customers named `visitor…` are routed to the agent `you`."""
    started = cluster.call("POST", "/v1/conversations", customer, {"message": {"text": "Hello?"}})
    assert started.ok, started
    return started["receipt"]["conversation"]


def queue_stuck(cluster):
    agent, customer = cluster.token("agent", "you"), cluster.token("customer", "visitor-1")
    cluster.call("POST", "/v1/me/sign-in", agent, {})
    conversation = begin(cluster, customer)
    offered = eventually(lambda: cluster.call("GET", "/v1/me", agent)["conversations"], 10)
    assert offered, "the agent received no offer"
    epoch = cluster.call("GET", "/v1/me", agent)["conversations"][0]["epoch"]
    answer = cluster.call("POST", f"/v1/conversations/{conversation}/offer/decline", agent, {"epoch": epoch})
    assert answer.ok, answer
    yield
    why = cluster.nodes[0].run("explain", conversation, "--tenant", cluster.tenant)
    assert "you" in why and "declined" in why, why
    cluster.call("POST", f"/v1/conversations/{conversation}/close", customer, {})
    cluster.call("POST", "/v1/me/sign-out", agent, {})


def invariant_violated(cluster):
    # Hana may handle two chats. She takes more herself, because a manual assignment records an exemption.
    hana = cluster.token("supervisor", "hana")
    fail(cluster, "routing::capacity_unchecked", "return")
    cluster.call("POST", "/v1/me/sign-in", hana, {})
    customers = [cluster.token("customer", f"visitor-{number}") for number in range(2, 6)]
    conversations = [begin(cluster, customer) for customer in customers]
    for conversation in conversations:
        answer = cluster.call("POST", f"/v1/conversations/{conversation}/pull", hana, {})
        assert answer.ok, answer
    yield
    fail(cluster, "routing::capacity_unchecked", "off")
    for customer, conversation in zip(customers, conversations, strict=True):
        cluster.call("POST", f"/v1/conversations/{conversation}/close", customer, {})
    cluster.call("POST", "/v1/me/sign-out", hana, {})


def actors_restart(cluster):
    fail(cluster, "actors::queue_manager", "7*panic(walked)->off")
    customer = cluster.token("customer", "visitor-8")
    for _ in range(10):
        cluster.call("POST", f"/v1/conversations/{begin(cluster, customer)}/close", customer, {})
        # Spreads the panics over a few seconds.
        time.sleep(0.3)
    yield
    fail(cluster, "actors::queue_manager", "off")


def worker_failing(cluster):
    fail(cluster, "workers::feed_retention", "panic(walked)", nodes=(2,))
    yield
    fail(cluster, "workers::feed_retention", "off", nodes=(2,))


def effects_skipped(cluster):
    resources = f"/v1/admin/tenants/{cluster.tenant}/resources"
    cluster.nodes[0].ask("PUT", f"{resources}/llm_provider/walk", {"url": "http://127.0.0.1:9/v1", "model": "none"})
    cluster.nodes[0].ask("PUT", f"{resources}/assistant/a-walk", {"llm_provider": "walk", "summaries": True})
    fail(cluster, "actors::effect", "panic(walked)")
    customer = cluster.token("customer", "visitor-20")
    cluster.call("POST", f"/v1/conversations/{begin(cluster, customer)}/close", customer, {})
    yield
    fail(cluster, "actors::effect", "off")
    for name in ("assistant/a-walk", "llm_provider/walk"):
        cluster.nodes[0].ask("DELETE", f"{resources}/{name}")


def ai_tool_unreachable(cluster):
    node, tenant = cluster.nodes[0], f"/v1/admin/tenants/{cluster.tenant}"
    completion = {"choices": [{"message": {"content": '{"action": "call", "name": "walk"}'}}]}
    model = FakeServer(cluster.sandbox, lambda _: completion)
    node.ask("PUT", f"{tenant}/resources/llm_provider/tools", {"url": model.url, "model": "scripted"})
    tool = {"description": "Fails.", "approval": "read_only", "http": {"url": "'http://127.0.0.1:9/'"}}
    node.ask("PUT", f"{tenant}/resources/ai_tool/walk", tool)
    trial = {"agent": {"llm_provider": "tools", "tools": ["walk"]}, "test": {"question": "Where is my order?"}}
    for _ in range(10):
        node.ask("POST", f"{tenant}/ai-agents/try", trial)
    yield
    for name in ("ai_tool/walk", "llm_provider/tools"):
        node.ask("DELETE", f"{tenant}/resources/{name}")


def embedding_model_missing(cluster):
    cluster.nodes[2].restart(KAIWA_EMBEDDINGS__MODEL=f"{cluster.folder}/missing-model")
    yield
    assert "the embedding model is unavailable" in cluster.nodes[2].log()
    cluster.nodes[2].restart()


def requests_failing(cluster):
    customer = cluster.token("customer", "cleo")
    for node in cluster.nodes[:1] + cluster.nodes[2:]:
        node.kill()
    with ThreadPoolExecutor(8) as pool:
        for _ in range(8):
            pool.submit(cluster.call, "GET", "/v1/conversations", customer)
    yield
    for node in cluster.nodes[:1] + cluster.nodes[2:]:
        node.start()


class HttpConnection:
    """A client that uses the HTTP transports. It never reads."""

    def __init__(self, cluster, token):
        self.cluster, self.offset = cluster, 0
        hello = {"v": 1, "type": "hello", "token": token, "instance": secrets.randbits(48)}
        batch = cluster.call("POST", "/v1/connections", body=hello)
        assert batch["frames"][0]["type"] == "welcome", batch
        self.id = batch["connection"]

    def send(self, *frames, close=False):
        body = {
            "connection": self.id,
            "offset": self.offset,
            "frames": [{"v": 1} | frame for frame in frames],
            "close": close,
        }
        if self.cluster.call("POST", "/v1/connections/send", body=body).ok:
            self.offset += len(frames)


@contextmanager
def repeating(action):
    """Calls `action` once a second in the background."""
    stopped = threading.Event()

    def repeat():
        while not stopped.wait(1):
            action()

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


def websockets_blocked(cluster):
    tokens = [cluster.token("customer", f"proxied-{number}") for number in range(12)]
    clients = [HttpConnection(cluster, token) for token in tokens]
    with repeating(lambda: [client.send({"type": "ping"}) for client in clients]):
        yield
    for client in clients:
        client.send(close=True)


def decisions_slow(cluster):
    agent = cluster.token("agent", "you")
    cluster.call("POST", "/v1/me/sign-in", agent, {})

    def decide(numbers):
        for number in numbers:
            customer = cluster.token("customer", f"visitor-{number}")
            conversation = begin(cluster, customer)
            # Leaves the router time to decide before the conversation closes.
            time.sleep(0.5)
            cluster.call("POST", f"/v1/conversations/{conversation}/close", customer, {})

    decide(range(10, 12))
    time.sleep(5)  # Let Prometheus scrape the fast decisions as a baseline.
    fail(cluster, "actors::decide", "sleep(30)")
    decide(range(12, 18))
    yield
    fail(cluster, "actors::decide", "off")
    cluster.call("POST", "/v1/me/sign-out", agent, {})


def webhook_behind(cluster):
    [port] = cluster.sandbox.free_ports(1)
    resources = f"/v1/admin/tenants/{cluster.tenant}/resources"
    secret = {"value": "whsec_" + "A" * 43 + "="}
    hook = {"url": f"http://127.0.0.1:{port}/", "secrets": ["crm"]}
    changes = [
        {"kind": "secret", "name": "crm", "resource": secret},
        {"kind": "webhook", "name": "crm", "resource": hook},
    ]
    cluster.nodes[0].ask("POST", resources, {"changes": changes})
    change_skills(cluster, 2)
    yield
    webhooks = cluster.nodes[0].ask("GET", f"/v1/admin/tenants/{cluster.tenant}/webhooks")["webhooks"]
    assert webhooks[0]["state"] == "failing" and "refused" in webhooks[0]["answer"], webhooks
    cluster.nodes[0].ask("DELETE", f"{resources}/webhook/crm")


def mailbox_unreachable(cluster):
    node, [port] = cluster.nodes[0], cluster.sandbox.free_ports(1)
    mailboxes = f"/v1/admin/tenants/{cluster.tenant}/mailboxes"
    settings = {"address": "support@shop.example", "smtp": f"smtp://127.0.0.1:{port}"}
    node.ask("PUT", f"{mailboxes}/support", {**settings, "imap": f"imap://127.0.0.1:{port}"})
    yield
    assert node.ask("GET", f"{mailboxes}/support")["health"]["receiving"]["code"] == "connection_failed"
    assert "refused" in node.ask("POST", f"{mailboxes}/support/check")["receiving"]["reason"]
    node.ask("DELETE", f"{mailboxes}/support")


def xmpp_unreachable(cluster):
    node, [port] = cluster.nodes[0], cluster.sandbox.free_ports(1)
    tenant = f"/v1/admin/tenants/{cluster.tenant}"
    node.ask("PUT", f"{tenant}/resources/secret/xmpp", {"value": "the-xmpp-password"})
    options = {"jid": "support@shop.example", "host": "127.0.0.1", "port": str(port)}
    driver = {"name": "xmpp", "options": options, "secrets": {"password": "xmpp"}}
    node.ask("PUT", f"{tenant}/resources/channel/xmpp", {"channel": "xmpp", "driver": driver})
    yield
    problems = node.ask("GET", f"{tenant}/messaging-accounts/xmpp")["health"]["problems"]
    assert [problem["code"] for problem in problems] == ["connection_failed"], problems
    node.ask("DELETE", f"{tenant}/messaging-accounts/xmpp")


def media_unreachable(cluster):
    node, [port] = cluster.nodes[0], cluster.sandbox.free_ports(1)
    resources, origin = f"/v1/admin/tenants/{cluster.tenant}/resources", f"http://127.0.0.1:{port}"
    node.ask("PUT", f"{resources}/secret/gateway", {"value": "the-gateway-secret"})
    http = {
        "secrets": {"key": "gateway"},
        "signature": {"header": "?key", "algorithm": "secret", "secret": "key"},
        "receive": {
            "id": "event.id",
            "from": "event.from",
            "text": "''",
            "file": "event.file",
            "allowed_file_hosts": [origin],
        },
        "send": {"url": f"'{origin}/'", "body": "{'to': to, 'text': text}"},
    }
    node.ask("PUT", f"{resources}/channel/photos", {"channel": "sms", "http": http})
    for number in range(20):
        event = {"id": str(number), "from": "+447700900123", "file": f"{origin}/{number}.png"}
        assert cluster.call("POST", f"/v1/channels/{cluster.tenant}/photos?key=the-gateway-secret", body=event).ok
    yield
    node.ask("DELETE", f"{resources}/channel/photos")


def reconfigure(node, **environment):
    """Restarts a node with other settings, and waits until it is ready."""
    node.restart(**environment)
    node.wait_ready()


def passwords_guessed(cluster):
    attempt = {"workspace": cluster.tenant, "email": "nobody@example.org", "password": "not the password"}
    statuses = [cluster.call("POST", "/v1/login/password", body=attempt).status for _ in range(100)]
    assert set(statuses) == {401, 429}, statuses
    yield


def visitor_budget_exhausted(cluster):
    reconfigure(cluster.nodes[1], KAIWA_ABUSE__EXEMPT="192.0.2.1", KAIWA_ABUSE__TOKENS_PER_HOUR="[0, 0, 1]")
    statuses = [
        cluster.call("POST", f"/v1/widgets/{cluster.tenant}/shop", body={"token": None}).status for _ in range(50)
    ]
    assert set(statuses) == {200, 429}, statuses
    yield
    reconfigure(cluster.nodes[1])


def private_address(cluster):
    provider = f"/v1/admin/tenants/{cluster.tenant}/resources/llm_provider/private"
    with suppress(RuntimeError):
        cluster.nodes[0].ask("PUT", provider, {"url": "http://10.0.0.9/v1", "model": "none"})
    yield


def secrets_unprotected(cluster):
    # A second cluster, because one that has an encryption key refuses to store unprotected secrets.
    with cluster.sandbox.child() as sandbox:
        sandbox.callback(cluster.also_monitor)
        node = Node(sandbox).start().init()
        node.load_sample_tenant()
        cluster.also_monitor(node)
        yield
        assert "secrets without encryption" in node.run("doctor", "--remote"), "`kaiwa doctor` did not report the fault"
        node.configure(cluster.encryption)
        node.run("config", "reload")
        node.run("cluster", "rotate-key")
        assert eventually(lambda: not cluster.fires("KaiwaSecretsNotEncrypted"), OVER_WITHIN), (
            "the secrets are still unprotected"
        )


def encryption_key_missing(cluster):
    cluster.nodes[2].restart(KAIWA_ENCRYPTION__KEYS="[]")
    yield
    reconfigure(cluster.nodes[2])


def mail_server_down(cluster):
    node, [port] = cluster.nodes[0], cluster.sandbox.free_ports(1)
    reconfigure(node, KAIWA_MAIL__SMTP_URL=f"smtp://127.0.0.1:{port}", KAIWA_MAIL__FROM="kaiwa@example.org")
    node.ask("POST", f"/v1/admin/tenants/{cluster.tenant}/invitations", {"email": "mia@example.org", "name": "invited"})
    yield
    reconfigure(node)


def quota_reached(cluster):
    quotas, agent = f"/v1/admin/tenants/{cluster.tenant}/quotas", cluster.token("agent", "you")
    cluster.nodes[1].ask("PUT", quotas, {"requests_per_second": 1})
    for _ in range(50):
        cluster.call("GET", "/v1/me", agent)
    yield
    cluster.nodes[1].ask("PUT", quotas, {"requests_per_second": None})


def stream_behind(cluster):
    [port] = cluster.sandbox.free_ports(1)
    tenant = f"/v1/admin/tenants/{cluster.tenant}"
    stream = {"broker": "nats", "servers": [f"127.0.0.1:{port}"], "topic": "kaiwa", "plaintext": True}
    cluster.nodes[0].ask("PUT", f"{tenant}/resources/stream/warehouse", stream)
    change_skills(cluster, 2)
    yield
    streams = cluster.nodes[0].ask("GET", f"{tenant}/streams")["streams"]
    assert streams[0]["state"] == "failing", streams
    cluster.nodes[0].ask("DELETE", f"{tenant}/resources/stream/warehouse")


def begin_and_close(cluster, name, count=1):
    """Starts and closes `count` conversations, each with its own customer."""
    for number in range(count):
        customer = cluster.token("customer", f"{name}-{number}")
        cluster.call("POST", f"/v1/conversations/{begin(cluster, customer)}/close", customer, {})


def events_rejected(cluster):
    receiver = FakeServer(cluster.sandbox, lambda _: Reply(400))
    tenant = f"/v1/admin/tenants/{cluster.tenant}"
    cluster.nodes[0].ask("PUT", f"{tenant}/resources/secret/crm", {"value": "whsec_" + "A" * 43 + "="})
    hook = {"url": f"{receiver.url}/", "secrets": ["crm"]}
    cluster.nodes[0].ask("PUT", f"{tenant}/resources/webhook/rejecting", hook)
    # A webhook dead-letters its oldest events when those of more than 150 conversations are failing.
    begin_and_close(cluster, "visitor-rejected", 160)
    yield

    def webhook():
        return cluster.nodes[0].ask("GET", f"{tenant}/webhooks")["webhooks"][0]

    # The status shows the last checkpoint, which lags behind the metric.
    assert eventually(lambda: webhook()["dead_lettered"] > 0, FIRES_WITHIN), webhook()
    cluster.nodes[0].ask("DELETE", f"{tenant}/resources/webhook/rejecting")


def compaction_fails(cluster):
    fail(cluster, "rows::no_space", "return", nodes=(1,))
    fail(cluster, "rows::compact_always", "return", nodes=(1,))
    yield
    fail(cluster, "rows::no_space", "off", nodes=(1,))
    recovered = eventually(lambda: not cluster.query("kaiwa_storage_compaction_failing > 0"), OVER_WITHIN)
    fail(cluster, "rows::compact_always", "off", nodes=(1,))
    assert recovered, "no compaction succeeded"


def sealing_fails(cluster):
    fail(cluster, "archive::built", "return")
    begin_and_close(cluster, "visitor-unsealed")
    waiting = eventually(lambda: cluster.query("kaiwa_archive_unsealed_conversations > 0"), EVICTED_WITHIN)
    assert waiting, "the closed conversation did not leave memory"
    yield
    fail(cluster, "archive::built", "off")


def archive_objects(cluster):
    """Returns the files of the tenant's archive on all nodes. If a node has none, waits until one is sealed."""

    def files():
        return [list((node.data / "archive" / cluster.tenant).glob("obj_*")) for node in cluster.nodes]

    if not all(files()):
        begin_and_close(cluster, "visitor-sealed")
        assert eventually(lambda: all(files()), EVICTED_WITHIN), "nothing was sealed"
    return [file for of_node in files() for file in of_node]


def scrub(cluster):
    """Verifies the archive. The command fails if it finds damage."""
    with suppress(RuntimeError):
        cluster.nodes[0].run("archive", "scrub")


def archive_unreadable(cluster):
    archive_objects(cluster)
    directory, aside = cluster.nodes[0].data / "archive" / cluster.tenant, cluster.folder / "archive-aside"
    directory.rename(aside)
    # A file in the directory's place makes every operation fail, even for root.
    directory.touch()
    scrub(cluster)
    yield
    directory.unlink()
    aside.rename(directory)


def archive_damaged(cluster):
    # Rewriting replaces objects, so it must not run while they are being damaged.
    fail(cluster, "archive::rewriting", "return")
    backup = {file: file.read_bytes() for file in archive_objects(cluster)}
    for file, content in backup.items():
        file.write_bytes(bytes(len(content)))
    scrub(cluster)
    yield
    for file, content in backup.items():
        file.write_bytes(content)
    cluster.nodes[0].run("archive", "scrub")
    fail(cluster, "archive::rewriting", "off")


def search_engine_down(cluster):
    [port] = cluster.sandbox.free_ports(1)
    for node in cluster.nodes:
        reconfigure(node, KAIWA_SEARCH__OPENSEARCH_URL=f"http://127.0.0.1:{port}")
    begin_and_close(cluster, "visitor-unindexed")
    yield
    for node in cluster.nodes:
        reconfigure(node)


def token_endpoint_down(cluster):
    node, tenant = cluster.nodes[0], f"/v1/admin/tenants/{cluster.tenant}"
    oauth = {"token_url": "http://127.0.0.1:9/token", "client_id": "kaiwa", "client_secret": "client"}
    node.ask("PUT", f"{tenant}/resources/secret/client", {"value": "sesame", "hosts": ["127.0.0.1"]})
    node.ask("PUT", f"{tenant}/resources/mcp_server/shop", {"url": "http://127.0.0.1:9/mcp", "oauth": oauth})

    def connect():
        with suppress(RuntimeError):
            node.ask("POST", f"{tenant}/mcp-servers/try", {"name": "shop"})

    eventually(lambda: connect() or cluster.fires("KaiwaOAuthTokenFetchFailing"), FIRES_WITHIN)
    yield
    for name in ("mcp_server/shop", "secret/client"):
        node.ask("DELETE", f"{tenant}/resources/{name}")


def export_blocked(cluster):
    destination = cluster.folder / "analytics"
    destination.mkdir()
    (destination / cluster.tenant).touch()
    for node in cluster.nodes:
        reconfigure(node, KAIWA_ANALYTICS__URL=str(destination), KAIWA_ANALYTICS__INTERVAL_S="1")
    yield
    (destination / cluster.tenant).unlink()
    exported = eventually((destination / cluster.tenant / "v1/_state.json").exists, 60)
    assert exported, "the export did not resume"
    for node in cluster.nodes:
        reconfigure(node)


def never_backed_up(cluster):
    yield
    cluster.nodes[0].run("backup", "create", cluster.folder / "first-backup")


def backup_fails(cluster):
    node, blocked = cluster.nodes[0], cluster.folder / "backup-blocked"
    blocked.touch()
    with suppress(RuntimeError):
        node.run("backup", "create", blocked)
    yield
    assert node.ask("GET", "/v1/admin/cluster/backups")["backups"][0]["run"]["error"], (
        "the history does not explain the failure"
    )
    blocked.unlink()
    node.run("backup", "create", blocked)


def archive_log_to(cluster, location, **settings):
    for node in cluster.nodes:
        reconfigure(node, KAIWA_LOG_ARCHIVE__URL=str(location), KAIWA_LOG_ARCHIVE__INTERVAL_S="1", **settings)


def resume_log_archive(cluster, location):
    node = cluster.nodes[0]
    # A backup closes only the gaps that were recorded before it.
    assert eventually(lambda: cluster.query("max(kaiwa_log_archive_lag_seconds) < 5"), 60), "archiving has not resumed"
    node.run("backup", "create", location)
    assert eventually(lambda: "restorable from" in node.run("backup", "list", location), 60), "no window has started"
    # The alerts must resolve because of the fix, not because archiving is turned off.
    firing = 'ALERTS{cause=~"KaiwaLogArchive.*"}'
    assert eventually(lambda: not cluster.query(firing), OVER_WITHIN), cluster.query(firing)
    for node in cluster.nodes:
        reconfigure(node)


def log_archive_unmounted(cluster):
    location = cluster.folder / "log-archive-unmounted"
    archive_log_to(cluster, location)
    yield
    location.mkdir()
    resume_log_archive(cluster, location)


def log_archive_gap(cluster):
    def is_purged():
        shards = [node.ask("GET", "/v1/admin/cluster/status")["shards"][0] for node in cluster.nodes]
        return all(shard["purged_index"] >= applied for shard in shards)

    location = cluster.folder / "log-archive-gap"
    applied = cluster.nodes[0].ask("GET", "/v1/admin/cluster/status")["shards"][0]["applied_index"]
    archive_log_to(cluster, location, KAIWA_CLUSTER__ERASURE_DEADLINE_S="64")
    assert eventually(is_purged, 90), "the logs were held beyond the erasure deadline"
    location.mkdir()
    yield
    resume_log_archive(cluster, location)


def slas_breached(cluster):
    node, path = cluster.nodes[0], f"/v1/admin/tenants/{cluster.tenant}/policy"
    policy = node.ask("GET", path)["policy"]
    node.ask("PUT", path, policy | {"slas": [{"name": "Impossible", "first_response_ms": 1}]})
    for number in range(12):
        token = cluster.token("customer", f"impatient-{number}")
        started = cluster.call("POST", "/v1/conversations", token, {"channel": "web_chat"})
        assert started.ok, started
        conversation = started["receipt"]["conversation"]
        # Prometheus must have seen the counter before it can see an increase.
        assert eventually(lambda: cluster.query("kaiwa_sla_results_total"), 30), "no breach was counted"
        cluster.call("POST", f"/v1/conversations/{conversation}/close", token, {})
    yield
    node.ask("PUT", path, policy)


def rule_fails(cluster):
    node, tenant = cluster.nodes[0], f"/v1/admin/tenants/{cluster.tenant}"
    rule = {
        "title": "Broken",
        "trigger": {"type": "message_received"},
        "actions": [{"type": "add_note", "text": "{{ field_missing }}"}],
    }
    node.ask("PUT", f"{tenant}/resources/automation_rule/broken", rule)
    assert eventually(lambda: cluster.query("kaiwa_automation_runs_total"), 30), "the rule did not start"
    token = cluster.token("customer", "automated")
    conversation = cluster.call("POST", "/v1/conversations", token, {"channel": "web_chat"})["receipt"]["conversation"]
    for _ in range(15):
        sent = cluster.call("POST", f"/v1/conversations/{conversation}/messages", token, {"body": {"text": "Hello"}})
        assert sent.ok, sent
    yield
    assert "field_missing" in json.dumps(node.ask("GET", f"{tenant}/automation/stats")), (
        "the statistics do not explain the failure"
    )
    node.ask("PUT", f"{tenant}/resources/automation_rule/broken", rule | {"enabled": False})
    cluster.call("POST", f"/v1/conversations/{conversation}/close", token, {})


def start_forecast(cluster):
    """Imports two weeks of history and starts a forecast. Returns a function that reads the job."""
    planner = cluster.token("supervisor", "hana")
    rows = "".join(f"2026-01-{day:02} 09:00,sales,20\n" for day in range(5, 19))
    imported = cluster.call("POST", "/v1/workforce/history/import", planner, {"csv": "start,queue,contacts\n" + rows})
    assert imported.ok, imported
    job = cluster.call("POST", "/v1/workforce/forecasts", planner, {"start": "2026-01-19", "days": 7})
    assert job.ok, job
    return lambda: cluster.call("GET", f"/v1/workforce/jobs/{job['id']}", planner).json


def planning_job_fails(cluster):
    fail(cluster, "workforce::job", "panic")
    job = start_forecast(cluster)
    yield
    assert job()["status"] == "failed", job()
    fail(cluster, "workforce::job", "off")
    again = start_forecast(cluster)
    assert eventually(lambda: again()["status"] == "succeeded", 60), again()


def planning_job_stuck(cluster):
    def lead(node):
        for shard in cluster.nodes[0].ask("GET", "/v1/admin/cluster/status")["shards"]:
            cluster.nodes[0].ask("POST", f"/v1/admin/cluster/shards/{shard['shard']}/leader", {"node": node})

    lead(3)
    fail(cluster, "workforce::job", "pause", nodes=(3,))
    job = start_forecast(cluster)
    yield
    lead(1)
    assert eventually(lambda: job()["status"] == "succeeded", 60), job()
    cluster.nodes[2].restart()


def move_hangs(cluster):
    node = cluster.nodes[0]
    create_tenant(node, "moving")
    source = plan(node)["tenants"]["moving"]["shard"]
    fail(cluster, "moves::copied", "return(hold)")
    node.run("tenant", "move", "moving", "--to", str(source % 4 + 1), "--no-wait")
    yield
    leader = next(
        shard["leader"] for shard in node.ask("GET", "/v1/admin/cluster/status")["shards"] if shard["shard"] == source
    )
    node.run("cluster", "transfer-leader", str(source), str(leader % 3 + 1))
    assert eventually(lambda: "rolled_back" in node.run("cluster", "moves"), 60)
    fail(cluster, "moves::copied", "off")


def tenant_floods(cluster):
    node = cluster.nodes[0]
    (quiet,), noisy = create_tenant(node, "quiet"), create_tenant(node, "noisy", 48)
    shards = {name: str(tenant["shard"]) for name, tenant in plan(node)["tenants"].items()}
    node.run("tenant", "move", "noisy", "--to", shards["quiet"])
    node.run("tenant", "placement", "noisy", "pinned")
    node.run("cluster", "balance", "--throttle-above", "15")
    customers = [Customer(cluster.nodes[1:], quiet, 3)]
    eventually(lambda: len(customers[0].acks) > 30, 60)
    customers += [Customer(cluster.nodes[1:], token) for token in noisy]
    yield
    node.run("cluster", "balance", "--throttle-above", "0")
    assert eventually(lambda: not plan(node)["tenants"]["noisy"]["throttled_to"], 30)
    stop_and_verify(customers)


def shard_stays_pending(cluster):
    # A file in place of the shard's directory keeps a majority from opening it.
    obstacles = [cluster.folder / f"data-{number}/shards/5" for number in (1, 2)]
    for obstacle in obstacles:
        obstacle.touch()
    cluster.nodes[0].ask("PUT", "/v1/admin/cluster/shards", {"count": 5})
    yield
    for obstacle in obstacles:
        obstacle.unlink()


def new_node_freezes(cluster):
    first, node = cluster.nodes[0], cluster.new_node(4)
    # A slow disk keeps the node in the first phase for long enough to freeze it there.
    cluster.set_disk(node, "slow")
    node.start()
    cluster.nodes.append(node)
    adding = threading.Thread(target=first.run, args=("cluster", "add-node", "4", node.cluster_address))
    adding.start()

    def is_waiting():
        statuses = [member.ask("GET", "/v1/admin/cluster/status") for member in cluster.nodes[:3]]
        return any(replica["phase"] == "waiting" for status in statuses for replica in status["catching_up"])

    assert within(60, is_waiting, interval_s=0.02), "the status does not show the new node"
    node.process.send_signal(signal.SIGSTOP)
    yield
    cluster.set_disk(node, None)
    node.process.send_signal(signal.SIGCONT)
    adding.join()
    first.run("cluster", "remove-node", "4")
    cluster.nodes.pop().kill()


@contextmanager
def two_sites(cluster):
    """Runs a second, monitored cluster with one node at each of two sites. Yields them and the witness's process."""
    with cluster.sandbox.child() as sandbox:
        sandbox.callback(cluster.also_monitor)
        witness = Node(sandbox, 100, subcommand="witness").start(wait=False)
        lease = f'witness_id = 100\nwitness_address = "{witness.cluster_address}"\nlease_s = 4\n'
        east, west = (
            Node(sandbox, number, f'[site]\nname = "{site}"\n{lease}').start()
            for number, site in enumerate(["east", "west"], 1)
        )
        east.run("cluster", "init", "--shards", "1", east.peer, west.peer)
        for node in (east, west):
            node.wait_ready()
        cluster.also_monitor(east, west, witness)
        yield east, west, witness.process
        # The alerts must resolve because of the fix, not because this cluster ends.
        firing = 'ALERTS{cause=~"Kaiwa(Standby|Witness|Site|DivergedData).*"}'
        assert eventually(lambda: not cluster.query(firing), OVER_WITHIN), cluster.query(firing)


def standby_down(cluster):
    with two_sites(cluster) as (east, west, _):
        west.kill()
        east.run("cluster", "balance", "--disable")
        yield
        west.start()


def witness_and_standby_down(cluster):
    with two_sites(cluster) as (_, west, witness):
        witness.send_signal(signal.SIGSTOP)
        west.kill()
        yield
        witness.send_signal(signal.SIGCONT)
        west.start()


def site_rejoined(cluster):
    with two_sites(cluster) as (east, west, _):
        east.kill()
        west.run("site", "promote", "--accept-data-loss")
        east.start()
        eventually(lambda: west.ask("GET", "/v1/admin/cluster/sites")["nodes"][0]["role"] == "fenced", 60)
        west.run("site", "rejoin")
        yield
        shutil.rmtree(*east.ask("GET", "/v1/admin/cluster/sites")["diverged_directories"])


def commands_undecryptable(cluster):
    customer = cluster.token("customer", "visitor-undecryptable")
    fail(cluster, "log::undecryptable", "return")
    answer = cluster.call("POST", "/v1/conversations", customer, {"message": {"text": "Hello?"}})
    assert not answer.ok, answer
    yield
    fail(cluster, "log::undecryptable", "off")


# A scenario is a generator that injects a fault, yields until the alert fires, and then applies the fix.
SCENARIOS = {
    # Must run first, because its fault is the state of a new cluster.
    "KaiwaBackupTooOld": never_backed_up,
    "KaiwaDataCorruption": files_damaged,
    "KaiwaStorageRepaired": log_lost,
    "KaiwaReplicaRepairing": log_lost_while_peers_hang,
    "KaiwaNodeDown": node_down,
    "KaiwaNoNodeReady": majority_lost,
    "KaiwaShardWithoutLeader": majority_lost,
    "KaiwaNodeNotReady": majority_lost,
    "KaiwaNodeLeftDraining": left_draining,
    "KaiwaFrequentLeaderChanges": leaders_change,
    "KaiwaClockSkew": clock_off,
    "KaiwaCertificateExpiring": certificate_ends,
    "KaiwaDiskFillingUp": disk_full_soon,
    "KaiwaCompactionFailing": compaction_fails,
    "KaiwaReplicaClosed": replica_closed,
    "KaiwaQueueWithoutAgents": nobody_there,
    "KaiwaBacklogAging": email_unassigned,
    "KaiwaAuthFailuresHigh": tokens_refused,
    "KaiwaErrorBudgetBurn": requests_fail,
    "KaiwaFileDescriptorsLow": files_run_out,
    "KaiwaReplicasDiverged": replicas_differ,
    "KaiwaReplicationLagHigh": replica_lags,
    "KaiwaLatencyBudgetBurn": commits_slow,
    "KaiwaStorageErrors": storage_fails,
    "KaiwaQueueStuck": queue_stuck,
    "KaiwaInvariantViolated": invariant_violated,
    "KaiwaActorsRestarting": actors_restart,
    "KaiwaWorkerFailing": worker_failing,
    "KaiwaEffectsSkipped": effects_skipped,
    "KaiwaVersionMismatch": build_differs,
    "KaiwaRequestsFailing": requests_failing,
    "KaiwaAiToolsFailing": ai_tool_unreachable,
    "KaiwaEmbeddingModelDown": embedding_model_missing,
    "KaiwaWebSocketsBlocked": websockets_blocked,
    "KaiwaRoutingLatencyHigh": decisions_slow,
    "KaiwaMailboxFailing": mailbox_unreachable,
    "KaiwaChannelFailing": xmpp_unreachable,
    "KaiwaMediaDownloadsFailing": media_unreachable,
    "KaiwaWebhookLagHigh": webhook_behind,
    "KaiwaSignInFailuresHigh": passwords_guessed,
    "KaiwaAnonymousBudgetExhausted": visitor_budget_exhausted,
    "KaiwaEgressRefused": private_address,
    "KaiwaSecretsNotEncrypted": secrets_unprotected,
    "KaiwaEncryptionKeyMissing": encryption_key_missing,
    "KaiwaAccountEmailFailing": mail_server_down,
    "KaiwaQuotaReached": quota_reached,
    "KaiwaStreamLagHigh": stream_behind,
    "KaiwaEventsUndelivered": events_rejected,
    "KaiwaArchiveLagHigh": sealing_fails,
    "KaiwaArchiveStoreFailing": archive_unreadable,
    "KaiwaArchiveErrors": archive_unreadable,
    "KaiwaArchiveDamaged": archive_damaged,
    "KaiwaIndexLagHigh": search_engine_down,
    "KaiwaIndexErrors": search_engine_down,
    "KaiwaOAuthTokenFetchFailing": token_endpoint_down,
    "KaiwaAnalyticsExportLagHigh": export_blocked,
    "KaiwaBackupFailing": backup_fails,
    "KaiwaLogArchiveLagHigh": log_archive_unmounted,
    "KaiwaLogArchiveGap": log_archive_gap,
    "KaiwaSlaAttainmentLow": slas_breached,
    "KaiwaAutomationFailing": rule_fails,
    **voice_faults.SCENARIOS,
    "KaiwaPlanningJobsFailing": planning_job_fails,
    "KaiwaPlanningJobsDelayed": planning_job_stuck,
    "KaiwaStandbyLagHigh": standby_down,
    "KaiwaWitnessUnreachable": witness_and_standby_down,
    "KaiwaSiteNotServing": witness_and_standby_down,
    "KaiwaDivergedDataKept": site_rejoined,
    "KaiwaCatchUpStalled": new_node_freezes,
    "KaiwaTenantMoveStuck": move_hangs,
    "KaiwaTenantThrottled": tenant_floods,
    "KaiwaShardsPending": shard_stays_pending,
    # Must run last. A node that replayed its log without the failpoint would accept what the others rejected.
    "KaiwaCommandsUndecryptable": commands_undecryptable,
}


@pytest.fixture(scope="module")
def cluster(module_sandbox):
    return MonitoredCluster(module_sandbox)


def test_every_cause_has_a_scenario():
    assert set(re.findall(r"cause: (\w+) }", (ROOT / "ops/prometheus/alerts.yml").read_text())) == set(SCENARIOS)


@pytest.mark.isolated
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("cause", SCENARIOS)
def test_runbook_resolves_alert(cluster, cause):
    assert not cluster.has_fault, "an earlier scenario failed before it applied its fix"
    if SCENARIOS[cause] is not never_backed_up:
        assert eventually(lambda: not cluster.fires(cause), OVER_WITHIN), "the alert fires without its fault"
    with closing(SCENARIOS[cause](cluster)) as steps:
        cluster.has_fault = True
        next(steps)
        note("injected the fault")
        fired = eventually(lambda: cluster.fires(cause), FIRES_WITHIN)
        note("the alert fires" if fired else "the alert does not fire")
        diagnosed = cause not in DIAGNOSED or eventually(lambda: cause in cluster.diagnose(), FIRES_WITHIN)
        # The fix comes before the assertions, because the next scenarios need a healthy cluster.
        next(steps, None)
        cluster.has_fault = False
    note("applied the fix")
    resolved = eventually(lambda: not cluster.fires(cause) and not cluster.problems(), OVER_WITHIN)
    assert fired, "the alert did not fire"
    assert diagnosed, "`kaiwa doctor` did not report the fault"
    assert resolved, f"the fix did not resolve the alert, or the cluster is unhealthy: {cluster.problems()}"
