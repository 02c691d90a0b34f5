"""An SMTP server that records what it receives."""

import email
import email.policy
import re
from socketserver import StreamRequestHandler

from harness.servers import TcpServer

# The server refuses an email that contains this text.
TOO_LARGE = "too large for the server"
# The server refuses this recipient.
UNKNOWN_RECIPIENT = "unknown-recipient@example.net"


class MailServer(TcpServer):
    """Collects parsed `emails`. Each also has its bytes in `raw`, and its envelope in `sender` and `recipients`."""

    def __init__(self, sandbox, policy=email.policy.default, **options):
        self.emails, self.policy = [], policy
        super().__init__(sandbox, SmtpHandler, **options)

    def to(self, address):
        """Returns the emails with `address` among their envelope recipients."""
        return [message for message in list(self.emails) if address in message.recipients]

    def text_to(self, address):
        """Returns the plain text and HTML of all emails to `address`."""
        return " ".join(
            part.get_content()
            for message in self.to(address)
            for part in message.walk()
            if part.get_content_maintype() == "text"
        )


class SmtpHandler(StreamRequestHandler):
    def handle(self):
        sender, recipients = "", []
        self.wfile.write(b"220 ready\r\n")
        for line in self.rfile:
            path, reply = re.search(r"<(.*?)>", line.decode()), b"250 ok"
            match line[:4].upper():
                case b"QUIT":
                    return self.wfile.write(b"221 bye\r\n")
                case b"EHLO":
                    reply = b"250-sink\r\n250-SMTPUTF8\r\n250 8BITMIME"
                case b"MAIL":
                    sender, recipients = path[1], []
                case b"RCPT" if path[1] == UNKNOWN_RECIPIENT:
                    reply = b"550 5.1.1 no such user"
                case b"RCPT":
                    recipients.append(path[1].lower())
                case b"DATA":
                    self.wfile.write(b"354 continue\r\n")
                    reply = self.receive(sender, recipients)
            self.wfile.write(reply + b"\r\n")

    def receive(self, sender, recipients):
        raw = b"".join(line.removeprefix(b".") for line in iter(lambda: self.rfile.readline() or b".\r\n", b".\r\n"))
        if TOO_LARGE.encode() in raw:
            return b"552 5.3.4 message size exceeds the limit"
        message = email.message_from_bytes(raw, policy=self.server.policy)
        message.raw, message.sender, message.recipients = raw, sender, recipients
        self.server.emails.append(message)
        return b"250 ok"
