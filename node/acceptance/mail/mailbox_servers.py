"""A hosted email provider: Dovecot and Postfix with TLS, passwords, and OAuth against `oidc-provider`."""

import imaplib
import re
import secrets
import smtplib
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlencode, urljoin

from harness import request, run, wait_for
from mail.servers import Servers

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


def browse(url, form=None, cookies=None):
    """Opens `url` or posts `form` to it, follows the redirects within the OAuth provider, and returns the `Response`.

    Sends and updates the dictionary `cookies`.
    """
    cookies = {} if cookies is None else cookies
    headers = {"Cookie": "; ".join(map("=".join, cookies.items()))} if cookies else {}
    if form:
        headers["Content-Type"] = "application/x-www-form-urlencoded"
    response = request("POST" if form else "GET", url, body=form and urlencode(form).encode(), headers=headers)
    cookies |= response.cookies()
    target = response.headers["Location"]
    if not target or "/callback" in target or "oauth=" in target:
        return response
    return browse(urljoin(url, target), cookies=cookies)


def redirect_of(url, form=None, cookies=None):
    """Returns the target of the redirect that leaves the provider or the callback."""
    response = browse(url, form, cookies)
    assert response.status == 303, f"no redirect: {response}"
    return response.headers["Location"]


class HostedProvider(Servers):
    """Servers on which every address of `shop.test` and `customer.test` has a mailbox with `PASSWORD`.

    The nodes that are created later trust their certificate.
    """

    def __init__(self, sandbox):
        super().__init__(sandbox)
        self.imaps, self.oauth = sandbox.free_ports(2)
        self.issuer, self.client_secret = f"http://127.0.0.1:{self.oauth}", secrets.token_hex(16)
        command = (
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt"
            " -subj /CN=localhost -addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE"
        )
        run(*command.split(), cwd=self.work)
        sandbox.environment["SSL_CERT_FILE"] = str(self.work / "tls.crt")

    def resources(self):
        return '[[agent]]\nname = "sue"\nrole = "supervisor"\n'

    def start(self, cluster):
        script = Path(__file__).with_name("mailbox_provider.js")
        callback = f"{cluster.nodes[0].api_url}/v1/mailbox-sign-in/callback"
        provider = self.sandbox.spawn("oauth-provider", "node", script, self.oauth, callback, self.client_secret)
        super().start(cluster)
        wait_for(f"{self.issuer}/control/none", process=provider)
        return self

    def configuration(self, cluster):
        templates = {"postfix/main.cf": POSTFIX, "dovecot.conf": DOVECOT, "oauth2.conf": INTROSPECTION}
        files = {name: text.format(**vars(self)) for name, text in templates.items()}
        return files | {"passwords": f"shop.test:{PASSWORD}\ncustomer.test:{PASSWORD}\n"}

    @contextmanager
    def mailbox(self, user):
        with imaplib.IMAP4("127.0.0.1", self.imap) as box:
            box.login(user, PASSWORD)
            box.select()
            yield box

    def raw(self, whose):
        with self.mailbox(whose) as box:
            return [
                box.fetch(number, "(BODY.PEEK[])")[1][0][1] for number in box.search(None, "ALL")[1][0].decode().split()
            ]

    def append(self, user, name, flags="", age_days=0, folder="INBOX"):
        """Stores an email from `NAME@customer.test` whose subject is `name`."""
        with self.mailbox(user) as box:
            assert box.append(folder, flags, time.time() - age_days * 86400, compose(user, name))[0] == "OK"

    def deliver(self, user, name, text="Hello"):
        """Like `append`, but as a mail server would."""
        with smtplib.LMTP("127.0.0.1", self.boxes, local_hostname="mx.test") as server:
            server.sendmail(f"{name}@customer.test", [user], compose(user, name, text))

    def doveadm(self, *words):
        return subprocess.run(
            ["doveadm", "-c", self.work / "dovecot.conf", *words], capture_output=True, text=True
        ).stdout

    def tokens(self, destroy="none"):
        """Returns the issued tokens by kind, after invalidating those of the kind `destroy`: `access` or `refresh`."""
        return request("GET", f"{self.issuer}/control/{destroy}", timeout_s=10).require().json

    def authorize(self, url, user):
        """Signs in and consents as a browser would. Returns the URL of the callback."""
        cookies = {}

        def form_of(page):
            return re.search(r'action="(.*?)"', page.require().text)[1]

        login_page = browse(url, cookies=cookies)
        consent_page = browse(form_of(login_page), {"prompt": "login", "login": user, "password": "any"}, cookies)
        return redirect_of(form_of(consent_page), {"prompt": "consent"}, cookies)


def compose(to, name, text="Hello"):
    headers = f"From: {name}@customer.test\r\nTo: {to}\r\nSubject: {name}\r\nMessage-ID: <{name}@customer.test>"
    return f"{headers}\r\n\r\n{text}\r\n".encode()
