"""An IMAP server with one folder and no extensions."""

import time
from itertools import pairwise
from socketserver import StreamRequestHandler

from harness import TcpServer
from mail.messages import LOCKED


class ImapServer(TcpServer):
    """Serves `inbox`, a list of dictionaries with the keys `raw`, `seen` and `arrived`. Refuses the user `LOCKED`."""

    def __init__(self, sandbox):
        self.inbox, self.logins = [], []
        super().__init__(sandbox, ImapHandler)


class ImapHandler(StreamRequestHandler):
    def send(self, line):
        self.wfile.write(f"{line}\r\n".encode())

    def handle(self):
        inbox = self.server.inbox
        self.send("* OK ready")
        for line in self.rfile:
            tag, _, command = line.decode().strip().partition(" ")
            match command.upper().removeprefix("UID ").split():
                case ["LOGIN", *_]:
                    self.server.logins.append(command)
                    if LOCKED in command:
                        self.send(f"{tag} NO [AUTHENTICATIONFAILED] Basic authentication is disabled")
                        continue
                case ["SELECT" | "EXAMINE", *_]:
                    self.send(f"* {len(inbox)} EXISTS\r\n* OK [UIDVALIDITY 1] ok\r\n* OK [UIDNEXT {len(inbox) + 1}] ok")
                case ["SEARCH", *criteria]:
                    self.send(
                        "* SEARCH"
                        + "".join(f" {uid}" for uid, stored in enumerate(inbox, 1) if matches(stored, criteria))
                    )
                case ["FETCH", uid, *_]:
                    raw = inbox[int(uid) - 1]["raw"]
                    self.wfile.write(
                        f"* {uid} FETCH (UID {uid} RFC822.SIZE {len(raw)} BODY[] {{{len(raw)}}}\r\n".encode()
                        + raw
                        + b")\r\n"
                    )
                case ["STORE", uid, *_]:
                    inbox[int(uid) - 1]["seen"] = True
                case ["LOGOUT"]:
                    return self.send(f"* BYE\r\n{tag} OK bye")
            self.send(f"{tag} OK done")


def matches(stored, criteria):
    values = dict(pairwise(criteria))
    since = time.mktime(time.strptime(values["SINCE"].title(), "%d-%b-%Y")) if "SINCE" in values else 0
    has_size = int(values.get("LARGER", 0)) < len(stored["raw"]) < int(values.get("SMALLER", 1 << 40))
    return has_size and stored["arrived"] >= since and not ("UNSEEN" in criteria and stored["seen"])
