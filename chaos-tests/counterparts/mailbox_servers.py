"""A hosted email provider: Dovecot and Postfix with TLS, passwords, and OAuth against `oidc-provider`."""

import imaplib
import json
import os
import re
import secrets
import shutil
import smtplib
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request
from contextlib import contextmanager
from pathlib import Path

from cluster import until
from mail_servers import Servers
from node import free_ports, wait_for

PASSWORD = 'sesame"for\\mail'

POSTFIX = """
compatibility_level = 3.6
queue_directory = {work}/spool
data_directory = {work}/data
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
myhostname = mx.test
mydestination =
alias_maps =
maillog_file = {work}/postfix.log
maillog_file_prefixes = {work}
virtual_mailbox_domains = customer.test, shop.test
virtual_transport = lmtp:inet:127.0.0.1:{boxes}
recipient_delimiter = +
disable_dns_lookups = yes
smtpd_tls_security_level = encrypt
smtpd_tls_chain_files = {work}/tls.key, {work}/tls.crt
smtpd_sasl_auth_enable = yes
smtpd_sasl_type = dovecot
smtpd_sasl_path = {work}/run/postfix-auth
smtpd_relay_restrictions = permit_sasl_authenticated, reject
"""

DOVECOT = """
base_dir = {work}/run
state_dir = {work}/run
log_path = {work}/dovecot.log
listen = 127.0.0.1
protocols = imap lmtp
ssl_cert = <{work}/tls.crt
ssl_key = <{work}/tls.key
mail_location = maildir:{work}/boxes/%u
first_valid_uid = 1
auth_mechanisms = plain xoauth2
auth_failure_delay = 0
passdb {{
  driver = passwd-file
  mechanisms = plain
  args = scheme=PLAIN username_format=%d {work}/passwords
}}
passdb {{
  driver = oauth2
  mechanisms = xoauth2
  args = {work}/oauth2.conf
}}
userdb {{
  driver = static
  args = uid=mail gid=mail home={work}/boxes/%u allow_all_users=yes
}}
service anvil {{
  unix_listener anvil-auth-penalty {{
    mode = 0
  }}
}}
service auth {{
  unix_listener postfix-auth {{
    user = postfix
  }}
}}
service imap-login {{
  inet_listener imap {{
    port = {imap}
  }}
  inet_listener imaps {{
    port = {imaps}
  }}
}}
service lmtp {{
  inet_listener lmtp {{
    port = {boxes}
  }}
}}
"""

INTROSPECTION = """
introspection_mode = post
introspection_url = {issuer}/token/introspection
client_id = dovecot
client_secret = {client_secret}
username_attribute = sub
active_attribute = active
active_value = true
"""


class StopAtCallback(urllib.request.HTTPRedirectHandler):
    """Follows only the redirects within the OAuth provider."""

    def redirect_request(self, request, response, code, message, headers, url):
        return None if "/callback" in url or "oauth=" in url else super().redirect_request(request, response, code, message, headers, url)


def redirect_of(url, form=None, browser=None):
    """Returns the target of the redirect that leaves the provider or the callback."""
    try:
        page = (browser or urllib.request.build_opener(StopAtCallback)).open(url, form, timeout=30)
    except urllib.error.HTTPError as error:
        assert error.code == 303, error.read()
        return error.headers["Location"]
    raise AssertionError(f"no redirect: {page.read()}")


class HostedProvider(Servers):
    """Servers on which every address of `shop.test` and `customer.test` has a mailbox with `PASSWORD`."""

    def __init__(self, folder):
        self.work, self.processes = Path(folder), []
        self.smtp, self.imap, self.imaps, self.boxes, self.oauth = free_ports(5)
        self.issuer, self.client_secret = f"http://127.0.0.1:{self.oauth}", secrets.token_hex(16)
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout tls.key -out tls.crt"
        extensions = " -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE"
        subprocess.run((request + extensions).split(), cwd=self.work, check=True, capture_output=True)
        # The nodes inherit this.
        os.environ["SSL_CERT_FILE"] = str(self.work / "tls.crt")

    def resources(self, _):
        return '[[agent]]\nname = "sue"\nrole = "supervisor"\n'

    def start(self, cluster):
        self.work.chmod(0o755)
        for name in ("postfix", "spool", "data", "boxes", "run"):
            (self.work / name).mkdir()
        shutil.chown(self.work / "data", "postfix")
        shutil.chown(self.work / "boxes", "mail")
        for name, text in {"postfix/main.cf": POSTFIX, "dovecot.conf": DOVECOT, "oauth2.conf": INTROSPECTION}.items():
            (self.work / name).write_text(text.format(**vars(self)))
        (self.work / "postfix/master.cf").write_text("\n".join(self.services()) + "\n")
        (self.work / "passwords").write_text(f"shop.test:{PASSWORD}\ncustomer.test:{PASSWORD}\n")
        callback = f"http://127.0.0.1:{cluster.nodes[0].api}/v1/mailbox-sign-in/callback"
        commands = [
            ["dovecot", "-F", "-c", self.work / "dovecot.conf"],
            ["postfix", "-c", self.work / "postfix", "start-fg"],
            ["node", Path(__file__).with_name("mailbox_provider.js"), str(self.oauth), callback, self.client_secret],
        ]
        with open(self.work / "servers.log", "w") as log:
            self.processes = [subprocess.Popen(command, stdout=log, stderr=log) for command in commands]
        until("Postfix accepts connections", self.answers, 60)
        wait_for(f"{self.issuer}/control/none")

    @contextmanager
    def mailbox(self, user):
        with imaplib.IMAP4("127.0.0.1", self.imap) as box:
            box.login(user, PASSWORD)
            box.select()
            yield box

    def raw(self, whose):
        with self.mailbox(whose) as box:
            return [box.fetch(number, "(BODY.PEEK[])")[1][0][1] for number in box.search(None, "ALL")[1][0].decode().split()]

    def append(self, user, name, flags="", age_days=0, folder="INBOX"):
        """Stores an email from `NAME@customer.test` whose subject is `name`."""
        with self.mailbox(user) as box:
            assert box.append(folder, flags, time.time() - age_days * 86400, compose(user, name))[0] == "OK"

    def deliver(self, user, name, text="Hello"):
        """Like `append`, but as a mail server would."""
        with smtplib.LMTP("127.0.0.1", self.boxes, local_hostname="mx.test") as server:
            server.sendmail(f"{name}@customer.test", [user], compose(user, name, text))

    def doveadm(self, *words):
        return subprocess.run(["doveadm", "-c", self.work / "dovecot.conf", *words], capture_output=True, text=True).stdout

    def tokens(self, destroy="none"):
        """Returns the issued tokens by kind, after invalidating those of the kind `destroy`: `access` or `refresh`."""
        return json.load(urllib.request.urlopen(f"{self.issuer}/control/{destroy}", timeout=10))

    def authorize(self, url, user):
        """Signs in and consents as a browser would. Returns the URL of the callback."""
        browser = urllib.request.build_opener(StopAtCallback, urllib.request.HTTPCookieProcessor())

        def form_of(page):
            return re.search(r'action="(.*?)"', page.read().decode())[1]

        login = urllib.parse.urlencode({"prompt": "login", "login": user, "password": "any"}).encode()
        return redirect_of(form_of(browser.open(form_of(browser.open(url)), login)), b"prompt=consent", browser)


def compose(to, name, text="Hello"):
    return f"From: {name}@customer.test\r\nTo: {to}\r\nSubject: {name}\r\nMessage-ID: <{name}@customer.test>\r\n\r\n{text}\r\n".encode()
