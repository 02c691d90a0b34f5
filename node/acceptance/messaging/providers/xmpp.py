"""XMPP with a real server, Prosody, and a slixmpp client as the customer."""

import asyncio
import signal
import socket
import ssl
import threading
from contextlib import contextmanager, suppress

from harness import run, sample_account, until

from .base import SECRET, Message, Provider

# A download is retried only if the file is on the account's domain, so that name must resolve.
DOMAIN = "localhost"
ACCOUNT = f"support@{DOMAIN}"
# The rate limit is that of Debian's package.
PROSODY = """
run_as_root = true
pidfile = "{folder}/prosody.pid"
data_path = "{folder}"
certificates = "{folder}"
log = {{ info = "{log}" }}
interfaces = {{ "127.0.0.1" }}
c2s_ports = {{ {port} }}
modules_enabled = {{ "disco", "roster", "saslauth", "tls", "smacks", "ping", "limits" }}
modules_disabled = {{ "s2s" }}
limits = {{ c2s = {{ rate = "10kb/s" }} }}
authentication = "internal_hashed"
ssl = {{ certificate = "{folder}/server.pem", key = "{folder}/server.key" }}
VirtualHost "{domain}"
"""
NEW_CERTIFICATE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"


class Xmpp(Provider):
    service = "xmpp"
    customer = f"mio@{DOMAIN}"
    text_max = 10_000
    shows = {"file"}

    def __init__(self, sandbox):
        self.sandbox, self.folder, (self.port,) = sandbox, sandbox.folder / "prosody", sandbox.free_ports(1)
        self.folder.mkdir()
        self.authority = self.folder / "ca.pem"
        self.run(f"{NEW_CERTIFICATE} -subj /CN=authority -keyout ca.key -out ca.pem")
        self.run(
            f"{NEW_CERTIFICATE} -subj /CN={DOMAIN} -CA ca.pem -CAkey ca.key -keyout server.key -out server.pem"
            f" -addext subjectAltName=DNS:{DOMAIN} -addext basicConstraints=CA:FALSE"
        )
        self.configuration = self.folder / "prosody.cfg.lua"
        self.configuration.write_text(
            PROSODY.format(folder=self.folder, log=sandbox.folder / "prosody.log", port=self.port, domain=DOMAIN)
        )
        # The provider's HTTP server hosts the customer's files.
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.folder / "server.pem", self.folder / "server.key")
        super().__init__(sandbox, tls=tls)
        self.url = f"https://{DOMAIN}:{self.server.port}"

    def run(self, command):
        run(*command.split(), cwd=self.folder)

    def account(self):
        return sample_account(
            "xmpp",
            jid=ACCOUNT,
            password=SECRET,
            host="127.0.0.1",
            port=str(self.port),
            ca_certificate=self.authority.read_text(),
        )

    def connect(self, *_):
        """Starts Prosody and signs the customer in."""
        for jid in (ACCOUNT, self.customer):
            self.run(f"prosodyctl --config {self.configuration} register {jid.replace('@', ' ')} {SECRET}")
        self.process = self.sandbox.spawn("prosody-output", "prosody", "-F", "--config", self.configuration)
        until("Prosody is up", self.is_listening)

        self.loop = asyncio.new_event_loop()
        threading.Thread(target=self.loop.run_forever, daemon=True).start()
        self.call(self.sign_in())

    def is_listening(self):
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.port)):
            return True

    @contextmanager
    def frozen(self):
        """Suspends the server, which then neither reads nor acknowledges stanzas."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(90)

    async def sign_in(self):
        import slixmpp

        self.client = slixmpp.ClientXMPP(f"{self.customer}/phone", SECRET)
        self.client.ca_certs, self.client.enable_direct_tls = self.authority, False
        for plugin in ("xep_0066", "xep_0199"):
            self.client.register_plugin(plugin)
        self.client.add_event_handler("message", self.receive)
        self.client.connect("127.0.0.1", self.port)
        await self.client.wait_until("session_start", 60)
        self.client.send_presence()

    def receive(self, stanza):
        if stanza["type"] != "chat" or stanza["from"].bare != ACCOUNT:
            self.violations.append(str(stanza))
        url = stanza["oob"]["url"]
        self.sent.append(Message(stanza["to"].bare, "file" if url else "text", url or stanza["body"]))

    def text(self, text):
        return {"body": text}

    def image(self, content):
        url = f"{self.media_url(self.store(content))}/pot.png"
        return {"body": url, "url": url}

    def deliver(self, payload):
        """Sends a message, and waits until the server has processed it and is responsible for its delivery."""

        async def send():
            stanza = self.client.make_message(ACCOUNT, payload["body"], mtype="chat")
            if "url" in payload:
                stanza["oob"]["url"] = payload["url"]
            stanza.send()
            await self.client["xep_0199"].send_ping(DOMAIN, timeout=60)

        self.call(send())

    def authenticate(self, request):
        assert "authorization" not in request.headers, "credentials were sent to a URL from a payload"
