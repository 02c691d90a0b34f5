"""A cluster whose tenant has a mailbox and a campaign, optionally with phones, a bucket and OpenSearch."""

import os
import secrets
import time
from contextlib import suppress

from harness import Balancer, CommandError, ContactCenter, MailServer, until
from mail.fake_imap import ImapServer

PATIENCE_S = 120
MAILBOX = "help@shop.test"
RESOURCES = """
[[queue]]
name = "replies"
[[agent]]
name = "rei"
role = "supervisor"
queues = ["replies"]
disconnect_grace = "1h"
channels = {{ email = {{ concurrent_max = 50 }} }}
[routing]
evict_after = "1s"
[[secret]]
name = "mailbox"
value = "secret"
[[channel]]
name = "mail"
channel = "email"
[channel.email]
address = "{address}"
smtp = "smtp://127.0.0.1:{smtp}"
imap = "imap://127.0.0.1:{imap}"
password = "mailbox"
[[campaign]]
name = "sale"
account = "mail"
subject = "Sale"
text = "Our sale ends on Friday."
queue = "replies"
time_zone = "{zone}"
expected_reply_percent = 1
"""
SCOPES = "contacts:read contacts:write conversations:read conversations:write conversations:manage data:erase".split()


def eventually(what, condition):
    __tracebackhide__ = True
    return until(what, condition, PATIENCE_S, interval_s=0.2)


def bucket_settings(sandbox):
    from storage.object_store import ObjectStore

    store = ObjectStore(sandbox, "archive")
    return f"""
[archive]
url = "s3://archive/kaiwa"
endpoint_url = "{store.endpoint}"
access_key = "{store.ACCESS_KEY}"
secret_key = "{store.SECRET_KEY}"
"""


class Shop:
    """A running `cluster` with one node for each of `sites`, which are names, or `None` without a standby.

    `extras` can contain "call", "bucket" and "opensearch". With "call", `stack` is the voice tests' `Stack`.
    """

    def __init__(self, sandbox, sites, extras=()):
        self.sandbox, self.stack, self.erasure = sandbox, None, None
        self.smtp, self.imap = MailServer(sandbox), ImapServer(sandbox)
        sandbox.tolerate_overload()
        sandbox.lift_rate_limits()
        sandbox.environment["KAIWA_ADMIN_KEY"] = secrets.token_hex(32)
        settings = ["archive.seal_after_s = 1"]
        if "bucket" in extras:
            settings.append(bucket_settings(sandbox))
        if "opensearch" in extras:
            settings.append(f'search.opensearch_url = "{os.environ["KAIWA_TEST_OPENSEARCH_URL"]}"')
        if "call" in extras:
            from voice.fixtures.stack import Stack

            self.stack = Stack(sandbox, len(sites))
        self.cluster = self.stack.cluster if self.stack else ContactCenter(sandbox, len(sites))
        for node, site in zip(self.cluster.nodes, sites, strict=True):
            for table in settings + [f'site.name = "{site}"'] * bool(site):
                node.configure(table)
        # It is around noon there, so the campaign may send.
        zone = f"Etc/GMT{time.gmtime().tm_hour - 12:+}"
        resources = RESOURCES.format(address=MAILBOX, smtp=self.smtp.port, imap=self.imap.port, zone=zone)
        if self.stack:
            self.stack.resources = lambda: resources
            self.stack.launch()
        else:
            self.cluster.open("web_chat").ask("POST", "/v1/me/sign-out", {})
            self.cluster.load(resources)
        self.tenant, self.supervisor = self.cluster.tenant, self.cluster.token("supervisor", "rei")
        keys = f"/v1/admin/tenants/{self.tenant}/api-keys"
        self.key = self.cluster.up[0].ask("POST", keys, {"name": "drill", "scopes": SCOPES})["secret"]
        self.admin = Balancer(sandbox, [node.admin_port for node in self.cluster.nodes])

    def ask(self, method, path, body=None, token=None):
        """Calls the public API with an API key, and retries while the cluster is unavailable."""
        return self.cluster.ask(method, f"/v1{path}", body, token or self.key, seconds=30)

    def status(self, path):
        return self.cluster.up[0].call("GET", f"/v1{path}", self.key).status

    def conversations(self, query=""):
        page = self.ask("GET", f"/conversations?limit=500{query}")["conversations"]
        assert len(page) < 500, "the list needs a second page"
        return page

    def texts(self, conversation):
        contents = [entry["content"] for entry in self.cluster.entries(conversation, self.key)]
        return [one["body"]["text"].strip() for one in contents if one["kind"] == "message"]

    def spawn(self, *words, **environment):
        """Starts a `kaiwa` command that reaches the admin API through a load balancer."""
        environment |= {"KAIWA_ADMIN_URL": f"http://127.0.0.1:{self.admin.port}"}
        options = {"env": self.cluster.nodes[0].environment | environment, "cwd": self.sandbox.folder}
        return self.sandbox.spawn(words[0], self.sandbox.kaiwa, *words, **options)

    def wait_for_log_version(self, version):
        node = self.cluster.up[0]
        eventually(
            f"the new cluster has enabled log version {version}",
            lambda: all(shard["version"] >= version for shard in node.ask("GET", "/v1/admin/cluster/status")["shards"]),
        )

    def move(self):
        """Moves the tenant to another shard."""
        target = 2 if self.cluster.shard == 1 else 1
        self.cluster.up[0].run("tenant", "move", self.tenant, "--to", target)
        self.cluster.shard = target

    def fail_over(self):
        """Kills the first of two sites, once the second has all writes from before the call, and promotes that one."""
        active, standby = self.cluster.nodes
        time.sleep(0.6)  # Readiness is a read barrier whose result is cached for 500 ms.
        standby.wait_ready(PATIENCE_S)
        active.kill()

        def is_promoted():
            # The command can fail while the standby still counts the active site as reachable.
            with suppress(CommandError):
                return standby.run("site", "promote", "--accept-data-loss", "--confirm-down")

        eventually("the standby is promoted", is_promoted)
        standby.wait_ready(PATIENCE_S)

    def move_phase(self):
        return self.cluster.up[0].ask("GET", f"/v1/admin/tenants/{self.tenant}/move")["phase"]
