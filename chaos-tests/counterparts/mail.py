#!/usr/bin/env python3
"""Tests email with real servers. Postfix delivers to the nodes over LMTP, and replies arrive in a Dovecot mailbox.

    cargo xtask suite channels mail

Requires root, the Debian packages postfix, dovecot-imapd and dovecot-lmtpd, and dkimpy from PyPI.
"""

import base64
import email
import email.header
import email.policy
import imaplib
import os
import shutil
import smtplib
import subprocess
import sys
import time
from email.message import EmailMessage
from pathlib import Path

from cluster import PICTURE, until
from node import free_ports
from story import run

CUSTOMER = "hana@customer.test"
SHOP = "support@shop.test"
FETCHED = "orders@boxes.test"
DOTTED = "taro..yamada.@customer.test"
ANSWERS = 5

POSTFIX = """
compatibility_level = 3.6
queue_directory = {work}/spool
data_directory = {work}/data
command_directory = /usr/sbin
daemon_directory = /usr/lib/postfix/sbin
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
myhostname = mx.test
mydestination =
mynetworks = 127.0.0.0/8
alias_maps =
maillog_file = {work}/postfix.log
maillog_file_prefixes = {work}
virtual_mailbox_domains = customer.test, boxes.test
virtual_transport = lmtp:inet:127.0.0.1:{boxes}
relay_domains = shop.test
recipient_delimiter = +
transport_maps = inline:{{ {{support@shop.test = lmtp:inet:{nodes}}}, {{gone.test = error:5.1.1 nobody lives here}} }}
minimal_backoff_time = 1s
maximal_backoff_time = 2s
queue_run_delay = 1s
disable_dns_lookups = yes
"""

DOVECOT = """
base_dir = {work}/run
state_dir = {work}/run
log_path = {work}/dovecot.log
protocols = imap lmtp
ssl = no
disable_plaintext_auth = no
mail_location = maildir:{work}/boxes/%u
first_valid_uid = 1
recipient_delimiter = +
passdb {{
  driver = static
  args = nopassword=y
}}
userdb {{
  driver = static
  args = uid=mail gid=mail home={work}/boxes/%u
}}
service imap-login {{
  inet_listener imap {{
    address = 127.0.0.1
    port = {imap}
  }}
  inet_listener imaps {{
    port = 0
  }}
}}
service lmtp {{
  inet_listener lmtp {{
    address = 127.0.0.1
    port = {boxes}
  }}
}}
"""


class Servers:
    """Postfix, which relays email to and from the nodes, and Dovecot, which hosts the mailboxes."""

    def __init__(self, folder):
        self.work = Path(folder)
        self.smtp, self.imap, self.boxes = free_ports(3)
        self.key = subprocess.check_output(["openssl", "genrsa", "-traditional", "2048"])

    def resources(self, _):
        return f"""
[[secret]]
name = "dkim"
value = '''{self.key.decode()}'''

[[channel]]
name = "mail"
channel = "email"
[channel.email]
address = "{SHOP}"
name = "The shop"
smtp = "smtp://127.0.0.1:{self.smtp}"
email_continuity = true
dkim = {{ domain = "shop.test", selector = "kaiwa", secret = "dkim" }}

[[channel]]                     # fetched over IMAP instead of delivered over LMTP
name = "orders"
channel = "email"
[channel.email]
address = "{FETCHED}"
smtp = "smtp://127.0.0.1:{self.smtp}"
imap = "imap://127.0.0.1:{self.imap}"
"""

    def start(self, cluster):
        self.work.chmod(0o755)
        for name in ("postfix", "spool", "data", "boxes", "run"):
            (self.work / name).mkdir()
        shutil.chown(self.work / "data", "postfix")
        shutil.chown(self.work / "boxes", "mail")
        # Nothing listens on the first port, so Postfix must fail over regardless of which node is killed.
        nodes = ", ".join(f"127.0.0.1:{port}" for port in [1, *cluster.lmtp])
        ports = {"work": self.work, "boxes": self.boxes, "imap": self.imap, "nodes": nodes}
        (self.work / "postfix/main.cf").write_text(POSTFIX.format(**ports))
        (self.work / "postfix/master.cf").write_text("\n".join(self.services()) + "\n")
        (self.work / "dovecot.conf").write_text(DOVECOT.format(**ports))
        log = open(self.work / "servers.log", "w")
        commands = [["dovecot", "-F", "-c", self.work / "dovecot.conf"], ["postfix", "-c", self.work / "postfix", "start-fg"]]
        self.processes = [subprocess.Popen(command, stdout=log, stderr=log) for command in commands]
        until("Postfix accepts connections", lambda: self.answers())

    def services(self):
        """Yields Debian's default `master.cf` services, without chroot and listening only on loopback."""
        yield f"127.0.0.1:{self.smtp} inet n - n - - smtpd"
        for line in Path("/usr/share/postfix/master.cf.dist").read_text().splitlines():
            words = line.split()
            if len(words) >= 8 and not line.startswith(("#", " ")) and words[1] != "inet":
                words[4] = "n"
                yield " ".join(words)

    def answers(self):
        try:
            smtplib.SMTP("127.0.0.1", self.smtp, timeout=2).quit()
        except (OSError, smtplib.SMTPException):
            return False
        return True

    def stop(self):
        # The Postfix process started here is a wrapper script, and terminating it does not stop the server.
        subprocess.run(["postfix", "-c", self.work / "postfix", "stop"], capture_output=True)
        for process in self.processes:
            process.terminate()
            process.wait(20)

    def write(self, text, subject="納期", answers=None, sender=CUSTOMER, to=SHOP, picture=None):
        mail = EmailMessage()
        mail["From"], mail["To"], mail["Subject"] = f"花子 <{sender}>", to, subject
        mail["Message-ID"] = f"<{abs(hash(text))}@customer.test>"
        if answers:
            mail.replace_header("Subject", answers["subject"])
            mail.replace_header("To", answers["reply-to"])
            mail["In-Reply-To"] = answers["message-id"]
        mail.set_content(text)
        if picture:
            mail.add_attachment(picture, "image", "png", filename="pot.png")
        with smtplib.SMTP("127.0.0.1", self.smtp) as server:
            server.send_message(mail)

    def raw(self, whose=CUSTOMER):
        """Returns the raw messages in the mailbox of the address `whose`."""
        with imaplib.IMAP4("127.0.0.1", self.imap) as box:
            box.login(whose, "x")
            box.select()
            numbers = box.search(None, "ALL")[1][0].split()
            return [box.fetch(number.decode(), "(RFC822)")[1][0][1] for number in numbers]

    def came(self):
        return [email.message_from_bytes(one, policy=email.policy.default) for one in self.raw()]

    def is_signed(self, raw):
        import dkim

        public = subprocess.run(["openssl", "rsa", "-pubout", "-outform", "DER"], input=self.key, capture_output=True, check=True).stdout
        records = {b"kaiwa._domainkey.shop.test.": b"v=DKIM1; k=rsa; p=" + base64.b64encode(public)}
        return dkim.verify(raw, dnsfunc=lambda name, **_: records[name])


def story(cluster, servers, say):
    servers.write("いつ届きますか？")
    conversation = cluster.accept()
    heard = cluster.heard(conversation)
    assert heard[0].strip() == "いつ届きますか？", heard
    say(f"an email is queued and assigned: {heard[0].strip()}")
    cluster.say(conversation, "明日です。")
    first = until("the reply is in the customer's mailbox", servers.came)[0]
    assert first["subject"] == "Re: 納期", first["subject"]
    say(f"the reply is in the customer's mailbox: {first['subject']}: {first.get_content().strip()}")
    until("the reply is marked as sent", lambda: cluster.delivered(conversation, "provider"))
    dead = cluster.kill_the_leader()
    say(f"killed the leader (node {dead})")
    said = [f"answer {number}" for number in range(ANSWERS)]
    for text in said:
        servers.write(text, answers=first)
        cluster.say(conversation, f"to {text}")
    heard = until("all inbound emails are received", lambda: len(cluster.heard(conversation)) > ANSWERS and cluster.heard(conversation))
    assert sorted(text.strip() for text in heard[1:]) == said, heard
    came = until("all replies are in the mailbox", lambda: len(servers.came()) > ANSWERS and servers.came())
    texts = sorted(mail.get_content().strip() for mail in came[1:])
    assert texts == [f"to {text}" for text in said], texts
    say(f"{ANSWERS} emails and {ANSWERS} replies sent during the failover each arrived once, in the same conversation")
    servers.write("And who is nobody?", subject="Another matter")
    other = cluster.accept()
    assert other != conversation
    say("an email in a new thread starts a new conversation")
    servers.write("This one.", answers=first, picture=PICTURE)
    until("the agent receives the customer's attachment", lambda: PICTURE in cluster.files(conversation))
    cluster.send_file(conversation, "lid.png", PICTURE)
    until("the customer receives the agent's attachment", lambda: [part.get_content() for part in servers.came()[-1].iter_attachments()] == [PICTURE])
    say("attachments work in both directions")
    subject = "先日注文した急須と湯呑みの納期および配送先の変更についてのお問い合わせ"
    with smtplib.SMTP("127.0.0.1", servers.smtp) as server:
        words = email.header.Header(subject, "iso-2022-jp").encode(linesep="\r\n")
        server.sendmail(CUSTOMER, SHOP, f"From: <{DOTTED}>\r\nSubject: {words}\r\n\r\nhello\r\n")
    cluster.say(cluster.accept(), "Good day.")
    (answer,) = until("the reply is in the customer's mailbox", lambda: servers.raw(DOTTED))
    assert email.message_from_bytes(answer, policy=email.policy.default)["subject"] == f"Re: {subject}", answer
    say(f"the reply reaches {DOTTED} and preserves the long ISO-2022-JP subject")
    for raw in [answer, *servers.raw()]:
        assert servers.is_signed(raw), raw
    say("dkimpy verifies the DKIM signature of every reply")
    late(cluster, servers, other)
    say("a delayed reply is sent even after its conversation can no longer be reopened")
    servers.write("Can you reach me?", sender="hana@gone.test")
    cluster.say(cluster.accept(), "We try.")
    why = until("the reply bounces", lambda: cluster.undelivered())
    assert "nobody lives here" in why, why
    say(f"a bounce is reported to the agent: {why}")
    servers.write("Where is my order?", to=FETCHED, subject="An order")
    cluster.accept()
    say("an email is fetched over IMAP")
    with cluster.visitor("Do you ship to Osaka?", email=CUSTOMER, subject="Typed by the visitor"):
        chat = cluster.accept()
    until("the customer is marked as absent", lambda: not cluster.ask("GET", f"/v1/conversations/{chat}")["customer_present"])
    before = len(servers.came())
    cluster.say(chat, "We do.")
    until("the reply arrives by email", lambda: len(servers.came()) > before)
    assert servers.came()[-1]["subject"] == "Re: The shop", servers.came()[-1]["subject"]
    servers.write("Great!", answers=servers.came()[-1])
    continued = cluster.accept()
    assert [one.strip() for one in cluster.heard(continued)] == ["Great!"]
    assert cluster.ask("GET", f"/v1/conversations/{continued}")["attributes"]["staff.in_reply_to"] == chat
    assert [one.strip() for one in cluster.heard(chat)] == ["Do you ship to Osaka?"]
    say("a chat continues by email after the visitor leaves, in a conversation that the visitor cannot read")


def late(cluster, servers, conversation):
    resources = servers.resources(cluster)
    cluster.load(resources.replace('channel = "email"', 'channel = "email"\npaused = true'))
    time.sleep(1)  # let the channel account finish its in-flight work
    before = len(servers.raw())
    cluster.say(conversation, "Nobody is nobody.")
    cluster.ask("POST", f"/v1/conversations/{conversation}/close", {})
    time.sleep(3)  # wait out the queue's `reopen_window`
    assert len(servers.raw()) == before
    cluster.load(resources)
    until("the delayed reply is sent", lambda: b"Nobody is nobody." in servers.raw()[-1])


if __name__ == "__main__":
    sys.exit(run(__doc__, ["email", "web_chat"], Servers, story))
