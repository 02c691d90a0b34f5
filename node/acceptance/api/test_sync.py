"""Checks idempotency keys and the lists of changes while leaders are killed and the tenant moves to another shard.

Writers send every request to two nodes at once. A reader keeps a copy from the lists of changes. In the end, each
request must have had its effect once, and the copy must equal what the ordinary routes return.
"""

import itertools
import json
import os
import random
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest

from harness import Connection, ContactCenter, note, request, until

WRITERS = 3
SCOPES = ["conversations:read", "contacts:read", "contacts:write", "contacts:merge", "data:erase"]
ID_FIELDS = {"conversations": "conversation", "contacts": "customer", "companies": "company"}


class Client:
    """Retries on any node, as docs/developers/idempotency.md recommends."""

    def __init__(self, cluster, token):
        self.cluster, self.token = cluster, token

    def send(self, method, path, body=None, key=None, first_node=None):
        """Returns the final status, the parsed body, and whether the response is a replay."""
        headers = {"Content-Type": "application/json", "Idempotency-Key": key or str(uuid.uuid4())}
        nodes = itertools.chain(
            [first_node] if first_node else [], (random.choice(self.cluster.nodes) for _ in itertools.count())
        )

        def attempt():
            with suppress(OSError):
                response = request(method, next(nodes).api_url + path, self.token, body, headers, timeout_s=30)
                result = json.loads(response.content)
                if response.status not in (429, 503, 504) and result.get("code") != "idempotency_key_in_use":
                    return response.status, result, response.headers["Idempotent-Replayed"] == "true"

        return until(f"a response to {method} {path}", attempt, 90)

    def call(self, method, path, *rest):
        status, result, _ = self.send(method, path, *rest)
        assert status < 300, (method, path, result)
        return result


class Mirror:
    """A copy of one list."""

    def __init__(self, client, name):
        self.client, self.name, self.after, self.rows = client, name, "", {}

    def apply_page(self):
        page = self.client.call("GET", f"/v1/changes/{self.name}?limit=3{self.after}")
        for change in page["changes"]:
            if change["type"] == "upserted":
                self.rows[change["key"]] = change["data"]
            else:
                self.rows.pop(change["key"], None)
        self.after = f"&after={page['next']}"
        return page["has_more"]

    def check(self, expected_ids):
        while self.apply_page():
            pass
        rows = {row[ID_FIELDS[self.name]]: row for row in self.rows.values()}
        assert rows.keys() == expected_ids and len(rows) == len(self.rows), (self.name, rows.keys() ^ expected_ids)
        for name, row in rows.items():
            current = self.client.call("GET", f"/v1/{self.name}/{name}")
            stale = {field: (value, current.get(field)) for field, value in row.items() if current.get(field) != value}
            assert not stale, (name, stale)


class Workload:
    """Concurrent customers, and what they should leave behind."""

    def __init__(self, cluster, staff):
        self.cluster, self.staff = cluster, staff
        self.stopped, self.numbers = threading.Event(), itertools.count()
        self.expected = {name: set() for name in ID_FIELDS}
        self.requests, self.finished = [], []
        self.mirrors = [Mirror(staff, name) for name in ID_FIELDS]

    def visit(self, number):
        name, requests = f"customer-{number}", []
        customer = Client(self.cluster, self.cluster.token("customer", name))

        def twice(client, path, body):
            key = str(uuid.uuid4())
            with ThreadPoolExecutor() as pool:
                nodes = random.sample(self.cluster.nodes, 2)
                one, other = pool.map(lambda node: client.call("POST", path, body, key, node), nodes)
            assert outcome(one) == outcome(other), (path, one, other)
            requests.append((client, path, body, key, outcome(one)))
            return one

        conversation = twice(customer, "/v1/conversations", {})["receipt"]["conversation"]
        path = f"/v1/conversations/{conversation}"
        twice(customer, f"{path}/messages", {"body": {"text": name}})
        twice(customer, f"{path}/files?name=data.bin", os.urandom(100_000))
        self.expected["companies"].add(twice(self.staff, "/v1/companies", {"name": f"Company {number}"})["company"])
        twice(customer, f"{path}/close", {})
        self.check_transcript(conversation)
        self.staff.call("PATCH", f"/v1/contacts/alias-{number}", {"fields": {"name": name}})
        twice(self.staff, f"/v1/contacts/{name}/merge", {"merged_id": f"alias-{number}"})
        if number % 4 == 1:
            assert self.staff.send("DELETE", f"/v1/contacts/{name}")[0] in (200, 404)
        else:
            self.expected["conversations"].add(conversation)
            self.expected["contacts"].add(name)
            self.requests.extend(requests)
        self.finished.append(number)

    def check_transcript(self, conversation):
        entries = self.staff.call("GET", f"/v1/conversations/{conversation}/entries")["entries"]
        kinds = [entry["content"]["kind"] for entry in entries]
        assert (kinds.count("message"), kinds.count("file")) == (1, 1), kinds

    def write(self):
        while not self.stopped.is_set():
            self.visit(next(self.numbers))

    def follow(self):
        while not self.stopped.wait(0.1):
            for mirror in self.mirrors:
                mirror.apply_page()


def outcome(result):
    """Returns the part of a response that must be the same for every attempt."""
    return {**result.get("receipt", result), "file": result.get("file"), "repeated": None}


def move(cluster):
    node, path, target = cluster.nodes[0], f"/v1/admin/tenants/{cluster.tenant}/move", cluster.shard % 2 + 1
    node.ask("POST", path, {"shard": target})
    until("the move completes", lambda: node.ask("GET", path)["phase"] == "completed", 90)
    cluster.shard = target


def is_archived(cluster):
    cluster.nodes[0].run("archive", "seal")
    return cluster.nodes[0].ask("GET", f"/v1/admin/tenants/{cluster.tenant}/disk-usage")["entries"]["records"] == 0


def run_with_faults(cluster, workload):
    with ThreadPoolExecutor(WRITERS + 1) as pool:
        tasks = [pool.submit(workload.write) for _ in range(WRITERS)]

        def wait_for_progress():
            goal = len(workload.finished) + 2 * WRITERS
            until(
                "customers are served",
                lambda: len(workload.finished) >= goal or any(task.done() and task.result() for task in tasks),
                120,
            )

        def restart_leader():
            leader = cluster.kill_leader()
            wait_for_progress()
            cluster.node(leader).start().wait_ready(60)

        try:
            wait_for_progress()
            tasks.append(pool.submit(workload.follow))
            restart_leader()
            move(cluster)
            restart_leader()
        finally:
            workload.stopped.set()
        for task in tasks:
            task.result()


@pytest.fixture(scope="module")
def cluster(module_sandbox):
    module_sandbox.tolerate_overload()
    module_sandbox.environment["KAIWA_ARCHIVE__SEAL_AFTER_S"] = "1"
    cluster = ContactCenter(module_sandbox).open("web_chat")
    cluster.load('[routing]\nevict_after = "1s"\n')
    cluster.ask("POST", "/v1/me/sign-out", {})
    return cluster


@pytest.fixture(scope="module")
def workload(cluster):
    """A workload that has run across two failovers and a move, and whose conversations are archived."""
    path = f"/v1/admin/tenants/{cluster.tenant}/api-keys"
    key = cluster.nodes[0].ask("POST", path, {"name": "crm", "scopes": SCOPES})
    workload = Workload(cluster, Client(cluster, key["secret"]))
    run_with_faults(cluster, workload)
    until("conversations are archived", lambda: is_archived(cluster), 60, interval_s=0.2)
    return workload


def test_requests_act_once_and_are_replayed(workload):
    for client, path, body, key, first in workload.requests:
        _, result, is_replay = client.send("POST", path, body, key)
        assert outcome(result) == first, (path, first, result)
        # A response that a failover kept from being stored is produced again first.
        assert is_replay or client.send("POST", path, body, key)[2], path
        status, error, _ = client.send("POST", path, {"other": True}, key)
        assert (status, error["code"]) == (422, "idempotency_key_reused"), (path, error)
    for conversation in workload.expected["conversations"]:
        workload.check_transcript(conversation)
    note(f"{len(workload.requests)} requests")


@pytest.mark.parametrize("name", ID_FIELDS)
def test_copy_and_new_full_sync_are_exact(workload, name):
    (copy,) = (mirror for mirror in workload.mirrors if mirror.name == name)
    for mirror in (copy, Mirror(workload.staff, name)):
        mirror.check(workload.expected[name])
    note(f"{len(copy.rows)} {name}")


def test_retry_waits_for_a_running_upload_and_takes_over_when_its_node_dies(cluster):
    """This test leaves a node stopped, so it is the last one."""
    customer, (node, other, _) = Client(cluster, cluster.token("customer", "slow")), cluster.nodes
    conversation = customer.call("POST", "/v1/conversations", {})["receipt"]["conversation"]
    path, content = f"/v1/conversations/{conversation}/files", os.urandom(1_000)
    headers = {"Authorization": f"Bearer {customer.token}", "Idempotency-Key": "slow", "Content-Length": len(content)}
    with Connection(node.api_url, timeout_s=60) as stalled:
        stalled.connection.request("POST", path, headers={**headers, "Expect": "100-continue"})
        # The node asks for the body once it has the lease.
        assert stalled.connection.sock.recv(100).startswith(b"HTTP/1.1 100")
        duplicate = request("POST", other.api_url + path, body=content, headers=headers, timeout_s=60)
        assert duplicate.json.get("code") == "idempotency_key_in_use"
        node.kill()
    assert customer.call("POST", path, content, "slow") == customer.call("POST", path, content, "slow")
