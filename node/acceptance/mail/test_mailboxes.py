"""Tests hosted mailboxes: the setup API, IMAP and SMTP with TLS, and OAuth.

Requires root, the Debian packages postfix, dovecot-imapd and dovecot-lmtpd, dkimpy from PyPI, and oidc-provider from
the packages of node/web.
"""

import json
import re
import time

import dkim

from harness import ContactCenter, note, request, until
from mail.mailbox_servers import PASSWORD, HostedProvider, redirect_of

SUPPORT, SALES = "support@shop.test", "sales@shop.test"


class Mailbox:
    """One mailbox, as the setup API shows it."""

    def __init__(self, cluster, servers, address, **settings):
        self.cluster, self.name = cluster, address.split("@")[0]
        self.path = f"/v1/admin/tenants/{cluster.tenant}/mailboxes/{self.name}"
        self.settings = {"address": address, "smtp": f"smtp://localhost:{servers.smtp}?tls=required", **settings}

    def call(self, method="GET", suffix="", body=None):
        return self.cluster.up[0].ask(method, self.path + suffix, body)

    def save(self, **changes):
        return self.call("PUT", "", {**self.settings, **changes})

    def check(self, **changes):
        return codes(self.call("POST", "/check", {"settings": {**self.settings, **changes}}))

    def wait_for_health(self, receiving, sending):
        until(
            f"the health of {self.name} is {receiving}, {sending}",
            lambda: codes(self.call()["health"]) == (receiving, sending),
        )

    def round_trip(self):
        test = self.call("POST", "/test")
        assert test["error"] is None, test
        until("the test email comes back", lambda: self.call()["test"]["received_ms"])


def codes(result):
    return tuple(result[direction] and result[direction]["code"] for direction in ("receiving", "sending"))


def conversations(cluster, query=""):
    return cluster.ask("GET", f"/v1/conversations?limit=500{query}", token=cluster.supervisor)["conversations"]


def subjects(cluster, query=""):
    return sorted(
        one["attributes"]["subject"] for one in conversations(cluster, query) if query or not one.get("quarantine")
    )


def arrives(cluster, subject):
    # Without a notification, IDLE would end only after 60 seconds.
    until(f"the email `{subject}` arrives", lambda: subject in subjects(cluster), 30)


def metrics(cluster):
    return "".join(request("GET", f"{node.admin_url}/metrics").require().text for node in cluster.up)


def ingested(cluster):
    """Returns the number of emails that the nodes have processed, including those that they dropped as duplicates."""
    return sum(map(int, re.findall(r'kaiwa_channel_received_total\{outcome="accepted"\} (\d+)', metrics(cluster))))


def set_up(cluster, servers, mailbox):
    assert mailbox.check() == (None, None)
    assert mailbox.check(password="wrong") == ("authentication_failed",) * 2
    assert mailbox.check(folder="Missing", smtp="smtp://localhost:1") == ("folder_not_found", "connection_failed")
    other_name = {kind: mailbox.settings[kind].replace("localhost", "127.0.0.1") for kind in ("imap", "smtp")}
    assert mailbox.check(**other_name) == ("tls_failed",) * 2
    note("the check tells a wrong password, folder, port and certificate apart")

    servers.append(SUPPORT, "ancient", age_days=30)
    servers.append(SUPPORT, "answered", r"\Seen", age_days=0.01)
    servers.append(SUPPORT, "waiting", age_days=2)
    assert "sesame" not in json.dumps(mailbox.save())
    arrives(cluster, "waiting")
    (record,) = [record for record in mailbox.call("POST", "/dkim")["dns_records"] if record["purpose"] == "dkim"]
    mailbox.round_trip()
    published = {f"{record['name']}.".encode(): record["value"].encode()}
    assert dkim.verify(servers.raw(SUPPORT)[-1], dnsfunc=lambda name, **_: published[name])
    assert subjects(cluster) == ["waiting"] and not subjects(cluster, "&quarantine=true")
    note("the first sync takes recent unread email")
    note("the test email returns, matches the DKIM record and leaves no conversation")


def receive(cluster, servers):
    began = time.monotonic()
    for number in range(3):
        servers.deliver(SUPPORT, f"pushed{number}")
        arrives(cluster, f"pushed{number}")
    note(f"IDLE delivers an email in {(time.monotonic() - began) / 3:.1f} s")
    servers.deliver(SUPPORT, "huge", ("x" * 998 + "\r\n") * 53_000)
    servers.append(SUPPORT, "read", r"\Seen", age_days=30)
    arrives(cluster, "read")
    until("the oversized email is in the quarantine", lambda: subjects(cluster, "&quarantine=true") == ["huge"])
    assert servers.doveadm("search", "-u", SUPPORT, "flagged", "subject", "huge")
    note("an email that was read elsewhere arrives, behind one of 53 MB that is flagged and reported")


def renumber(cluster, servers, mailbox):
    def validity():
        return servers.doveadm("mailbox", "status", "-u", SUPPORT, "uidvalidity", "INBOX")

    def uid():
        return servers.doveadm("search", "-u", SUPPORT, "subject", "waiting").split()[1]

    for name, pattern in (("uidlist", "dovecot-uidlist"), ("validity", "dovecot*")):
        mailbox.save(password="wrong")
        mailbox.wait_for_health("authentication_failed", None)
        for node in cluster.up:
            (status,) = node.ask("GET", f"/v1/admin/tenants/{cluster.tenant}/channels")["channels"]
            assert status["state"] == "failing" and status["mailbox"]["last_received_ms"], status
        until(
            "the metric shows the failure",
            lambda: re.search(r"kaiwa_mailbox_failing\{.*receiving.*\} 1", metrics(cluster)),
        )
        old_validity, old_uid, count, expected = validity(), uid(), ingested(cluster), subjects(cluster)
        servers.append(SUPPORT, name, r"\Seen")
        for file in (servers.work / "boxes" / SUPPORT).glob(pattern):
            file.unlink()
        servers.deliver(SUPPORT, f"after-{name}")
        assert uid() != old_uid and (validity() == old_validity) == (name == "uidlist"), (
            uid(),
            old_uid,
            validity(),
            old_validity,
        )
        mailbox.save()
        mailbox.wait_for_health(None, None)
        assert subjects(cluster) == sorted([*expected, name, f"after-{name}"])
        assert ingested(cluster) == count + 2
        note("a wrong password shows on every node")
        note(f"after Dovecot loses `{pattern}`, exactly the new emails are imported")


def sign_in(cluster, servers, mailbox):
    callback = servers.authorize(mailbox.call("POST", "/sign-in", {"return_to": "/settings"})["url"], SALES)
    on_another_node = callback.replace(f":{cluster.nodes[0].api_port}/", f":{cluster.nodes[2].api_port}/")
    assert redirect_of(on_another_node) == "/settings?oauth=ok", mailbox.call()
    mailbox.wait_for_health(None, None)


def oauth(cluster, servers):
    endpoints = {"authorization_url": f"{servers.issuer}/auth", "token_url": f"{servers.issuer}/token"}
    client = {
        "provider": "custom",
        "client_id": "kaiwa",
        "client_secret": servers.client_secret,
        "scopes": ["openid", "offline_access"],
    }
    mailbox = Mailbox(cluster, servers, SALES, imap=f"imaps://localhost:{servers.imaps}", oauth={**client, **endpoints})
    assert mailbox.save()["sign_in_required"]
    mailbox.wait_for_health("sign_in_required", None)
    sign_in(cluster, servers, mailbox)
    mailbox.round_trip()
    assert "sasl_method=XOAUTH2" in (servers.work / "postfix.log").read_text()
    note("another node finishes the OAuth sign-in, and XOAUTH2 works for IMAP and SMTP")

    for node in cluster.up:
        servers.tokens(destroy="access")
        assert codes(node.ask("POST", f"{mailbox.path}/check")) == (None, None)
    assert len(servers.tokens()["refresh"]) == 4
    note("each node refreshes once for both protocols, with the token that the previous one stored")

    servers.deliver(SALES, "question")
    arrives(cluster, "question")
    (conversation,) = [
        one["conversation"] for one in conversations(cluster) if one["attributes"]["subject"] == "question"
    ]
    until("the agent has the conversation", lambda: cluster.accept() == conversation)
    servers.tokens(destroy="refresh")
    servers.tokens(destroy="access")
    servers.doveadm("kick", SALES)
    cluster.say(conversation, "Sent after signing in.")
    mailbox.wait_for_health("sign_in_required", "sign_in_required")
    assert mailbox.call()["sign_in_required"]
    servers.deliver(SALES, "meanwhile")
    sign_in(cluster, servers, mailbox)
    arrives(cluster, "meanwhile")
    (reply,) = until("the reply arrives", lambda: servers.raw("question@customer.test"))
    assert b"Sent after signing in." in reply
    note("a revoked grant asks for a new sign-in, after which the waiting email flows in both directions")


def test_mailboxes_from_setup_to_failover(sandbox):
    servers = HostedProvider(sandbox)
    cluster = ContactCenter(sandbox).open("email")
    servers.start(cluster)
    cluster.supervisor = cluster.token("supervisor", "sue")
    mailbox = Mailbox(
        cluster, servers, SUPPORT, imap=f"imap://localhost:{servers.imap}?tls=required", password=PASSWORD
    )
    set_up(cluster, servers, mailbox)
    receive(cluster, servers)
    renumber(cluster, servers, mailbox)
    oauth(cluster, servers)
    assert "IDLE running" in (servers.work / "dovecot.log").read_text(), "the nodes poll"

    with servers.mailbox(SUPPORT) as box:
        box.create("&ZeVnLIqe-")
    servers.append(SUPPORT, "filed", folder="&ZeVnLIqe-")
    mailbox.save(folder="日本語")
    arrives(cluster, "filed")
    note("a change of folder takes effect at once")

    expected = subjects(cluster)
    servers.tokens(destroy="access")
    cluster.kill_leader()
    servers.append(SALES, "failover", r"\Seen")
    arrives(cluster, "failover")
    assert subjects(cluster) == sorted([*expected, "failover"])
    note("a new leader refreshes the token and continues from the cursor")

    hidden = ["sesame", servers.client_secret, *sum(servers.tokens().values(), [])]
    stopped = next(node for node in cluster.nodes if node not in cluster.up)
    for file in [*(node.process.log for node in cluster.nodes), *stopped.data.rglob("*")]:
        content = file.read_bytes() if file.is_file() else b""
        assert not any(secret.encode() in content for secret in hidden), file
    note("no password or token is in the logs or on disk in plaintext")
