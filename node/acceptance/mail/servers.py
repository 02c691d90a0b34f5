"""Runs Postfix and Dovecot on free loopback ports. Requires root."""

import base64
import email
import email.policy
import imaplib
import shutil
import smtplib
import subprocess
from email.message import EmailMessage
from pathlib import Path

import dkim

from harness import run, until

CUSTOMER = "hana@customer.test"
SHOP = "support@shop.test"
FETCHED = "orders@boxes.test"
REJECTING = "former@customer.test"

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
virtual_transport = {transport}
message_size_limit = 52428800
# Accept email to gone.test, and bounce it afterward.
smtpd_reject_unlisted_recipient = no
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
submission_host = 127.0.0.1:{smtp}
postmaster_address = postmaster@customer.test
protocol lmtp {{
  mail_plugins = sieve
}}
plugin {{
  sieve_before = {work}/boxes/filter.sieve
}}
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

SIEVE = f"""
require ["envelope", "reject"];
if envelope :is "to" "{REJECTING}" {{ reject "This person has left the company."; }}
"""


class Servers:
    """Postfix, which relays email to and from the nodes, and Dovecot, which hosts the mailboxes."""

    def __init__(self, sandbox):
        self.sandbox, self.work = sandbox, sandbox.folder
        self.smtp, self.imap, self.boxes = sandbox.free_ports(3)
        # Where Postfix delivers email to customers.
        self.transport = f"lmtp:inet:127.0.0.1:{self.boxes}"
        self.key = run("openssl", "genrsa", "-traditional", "2048").encode()

    def resources(self):
        """Returns the TOML that the tenant needs to use the servers."""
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
        """Starts the servers, loads their `resources` into the tenant of `cluster`, and returns the servers."""
        # The servers' processes drop their privileges.
        self.work.chmod(0o755)
        for name in ("postfix", "spool", "data", "boxes", "run"):
            (self.work / name).mkdir()
        shutil.chown(self.work / "data", "postfix")
        shutil.chown(self.work / "boxes", "mail")
        (self.work / "postfix/master.cf").write_text("\n".join(self.services()) + "\n")
        for name, text in self.configuration(cluster).items():
            (self.work / name).write_text(text)
        self.sandbox.spawn("dovecot-output", "dovecot", "-F", "-c", self.work / "dovecot.conf")
        postfix = ["postfix", "-c", self.work / "postfix"]
        self.sandbox.spawn("postfix-output", *postfix, "start-fg")
        # The process started here is a wrapper script, and the server leaves its process group.
        self.sandbox.callback(subprocess.run, [*postfix, "abort"], capture_output=True)
        until("Postfix accepts connections", self.answers, 60)
        cluster.load(self.resources())
        return self

    def configuration(self, cluster):
        """Returns the contents of the configuration files, by path."""
        # Nothing listens on the first port, so Postfix must fail over regardless of which node is killed.
        nodes = ", ".join(f"127.0.0.1:{port}" for port in [1, *(node.lmtp_port for node in cluster.nodes)])
        return {
            "boxes/filter.sieve": SIEVE,
            "postfix/main.cf": POSTFIX.format(nodes=nodes, **vars(self)),
            "dovecot.conf": DOVECOT.format(**vars(self)),
        }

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

    def inbox(self, whose=CUSTOMER):
        return [email.message_from_bytes(raw, policy=email.policy.default) for raw in self.raw(whose)]

    def is_idle(self):
        """Returns whether Postfix has no email left to deliver."""
        return not run("postqueue", "-c", self.work / "postfix", "-j")

    def is_signed(self, raw):
        public = subprocess.run(
            ["openssl", "rsa", "-pubout", "-outform", "DER"], input=self.key, capture_output=True, check=True
        ).stdout
        records = {b"kaiwa._domainkey.shop.test.": b"v=DKIM1; k=rsa; p=" + base64.b64encode(public)}
        return dkim.verify(raw, dnsfunc=lambda name, **_: records[name])
