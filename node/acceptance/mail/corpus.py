"""Delivers corpora of real email to a node over LMTP, and reports how much of it reaches the agent intact.

    PYTHONPATH=node/acceptance python -m mail.corpus --emails DIR... --bodies DIR... --bounces DIR...

Python's `email` package decides what each email contains. benches/RESULTS.md lists public corpora, which are not part
of this repository. Fails if an email, attachment, link or word is lost, or under 95% of the failure bounces are marked.
"""

import argparse
import email
import email.errors
import functools
import json
import re
import smtplib
import sys
from collections import Counter
from html.parser import HTMLParser
from pathlib import Path

from harness import Sandbox, within
from mail.desk import Desk
from mail.messages import NUMBERS, message

BOUNCES = "failure bounces marked"
REPLIES_PER_CONVERSATION = 15
# Delay warnings and other notices that are not in the standard format.
NOT_A_FAILURE = re.compile(
    rb'^Subject: .*(warning|delay)|"notificationType":"(Complaint|Delivery)"', re.IGNORECASE | re.MULTILINE
)
BODY_TYPES = {"text/plain", "text/html", "text/enriched"}
# The node replaces these with their contents, which Python cannot read.
CONTAINERS = {"winmail.dat", "smime.p7m"}


class Rates:
    """The results for one corpus. Every miss is printed."""

    def __init__(self):
        self.passed, self.total = Counter(), Counter()

    def count(self, measure, is_ok, path, detail=""):
        self.total[measure] += 1
        self.passed[measure] += bool(is_ok)
        if not is_ok:
            print(f"  miss ({measure}): {path.name} {detail}", flush=True)

    def are_acceptable(self):
        return bool(self.total) and all(
            self.passed[name] >= total * (0.95 if name == BOUNCES else 1) for name, total in self.total.items()
        )

    def __str__(self):
        return ", ".join(f"{name} {self.passed[name]}/{total}" for name, total in self.total.items())


class Links(HTMLParser):
    """The targets of the web links in a document."""

    def __init__(self, document):
        super().__init__()
        self.targets = set()
        self.feed(document)

    def handle_starttag(self, tag, attributes):
        # Browsers ignore tabs and line breaks in a URL.
        target = re.sub(r"[\t\r\n]", "", dict(attributes).get("href") or "").strip()
        if tag == "a" and re.match(r"https?://[\w.:@-]+([/?#]|$)", target):
            self.targets.add(target)


def prepare(raw):
    """Returns a new Message-ID and the email as LMTP carries it.

    Corpora repeat emails, which would otherwise count as redeliveries.
    """
    message_id = f"<corpus{next(NUMBERS)}@example.net>"
    raw = re.sub(rb"\r?\n", b"\r\n", re.sub(rb"\AFrom +[^: ].*\n", b"", raw))
    return message_id, f"Message-ID: {message_id}\r\n".encode() + raw.removesuffix(b"\r\n") + b"\r\n"


def leaves(part):
    if part.get_content_maintype() != "multipart":
        yield part
    elif part.is_multipart():
        for child in part.get_payload():
            yield from leaves(child)


def read_email(desk, conversation, message_id):
    """Returns the original, text, HTML and attachments of an email as the API serves them, or `None`."""

    def download(file):
        return desk.call("GET", f"/v1/files/{file}").content

    entries = {entry["seq"]: entry["content"] for entry in desk.entries(conversation)}
    for entry in entries.values():
        if entry["kind"] == "email" and entry.get("message_id") == message_id:
            body = json.loads(download(entry["content"])) if "content" in entry else entries[entry["of"]]["body"]
            return body | {
                "original": download(entry["original"]),
                "files": [download(file["file"]) for file in entry["attachments"]],
            }
    return None


def deliver(desk, raw, message_id):
    """Delivers an email, and reads it back from the inbox or the quarantine."""

    def find_in_quarantine():
        listed = desk.call("GET", "/v1/conversations?quarantine=true&limit=500")["conversations"]
        return next(filter(None, (read_email(desk, view["conversation"], message_id) for view in listed)), None)

    try:
        conversation = desk.deliver(raw).conversation
    except smtplib.SMTPResponseException as error:
        print(f"  refused: {error}")
        return None
    if conversation:
        desk.close(conversation)
        return read_email(desk, conversation, message_id)
    return within(5, find_in_quarantine)


def check_email(desk, rates, path, raw=None):
    message_id, raw = prepare(raw or path.read_bytes())
    stored = deliver(desk, raw, message_id)
    rates.count("emails stored", stored and stored["original"].endswith(raw), path)
    if not stored:
        return None
    for part in leaves(email.message_from_bytes(raw)):
        kind, name, content = part.get_content_type(), part.get_filename(), part.get_payload(decode=True)
        if kind in BODY_TYPES and not name and part.get_content_disposition() != "attachment":
            if kind == "text/html":
                kept = Links(stored.get("html") or "").targets
                for link in filter(str.isascii, Links(content.decode("latin-1")).targets):
                    rates.count("links kept", link in kept and link in stored["text"], path, link)
        elif content is None or name in CONTAINERS:
            # Python does not keep the bytes of an attached email or report.
            continue
        elif any(isinstance(defect, email.errors.InvalidBase64LengthDefect) for defect in part.defects):
            print(f"  skipped (invalid Base64): {path.name} {name}")
        elif "uue" in str(part["content-transfer-encoding"]) and "begin " not in part.get_payload():
            print(f"  skipped (uuencoded without a header): {path.name} {name}")
        else:
            rates.count("attachments identical", content in stored["files"], path, name or kind)
    return stored


def check_body(desk, rates, path):
    body = path.read_text(encoding="utf-8-sig")
    stored = check_email(desk, rates, path, message(body))
    rates.count("texts complete", stored and stored["text"].split() == body.split(), path)


def check_bounce(desk, rates, path):
    """Returns a real bounce to the envelope sender of a new reply."""
    _, raw = prepare(path.read_bytes())
    actions = set(re.findall(rb"^action: *(\w+)", raw.lower(), re.MULTILINE))
    # Sisimai's file names mark complaints and automatic replies.
    if path.name.startswith(("arf-", "rfc3834-")) or (
        actions and actions <= {b"delayed", b"delivered", b"deliverable", b"relayed", b"expanded"}
    ):
        return
    if not actions and NOT_A_FAILURE.search(raw):
        return
    conversation = open_conversation(desk, rates.total[BOUNCES] // REPLIES_PER_CONVERSATION)
    sent = desk.reply(conversation, f"Reply {next(NUMBERS)}")
    before = len(desk.entries(conversation))
    desk.submit(raw, "", sent.sender)
    rates.count(
        BOUNCES, any(entry["content"]["kind"] == "undelivered" for entry in desk.entries(conversation)[before:]), path
    )


@functools.cache
def open_conversation(desk, number):
    """Starts a conversation once for each `number`. One for every bounce would take several times as long."""
    desk.reset()
    return desk.deliver(message(f"Question {number}")).conversation


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--kaiwa", type=Path, help="the binary under test (default: $KAIWA_BIN, or the debug build)")
    kinds = {"emails": ("*.eml", check_email), "bodies": ("*.txt", check_body), "bounces": ("*.eml", check_bounce)}
    for kind, (pattern, _) in kinds.items():
        parser.add_argument(
            f"--{kind}", type=Path, nargs="+", default=[], metavar="DIR", help=f"directories of {kind} ({pattern})"
        )
    arguments, results = parser.parse_args(), []
    for kind, (pattern, check) in kinds.items():
        for directory in getattr(arguments, kind):
            rates = Rates()
            with Sandbox(arguments.kaiwa) as sandbox:
                desk = Desk(sandbox)
                for path in sorted(directory.rglob(pattern)):
                    check(desk, rates, path)
            print(f"{directory}: {rates}", flush=True)
            results.append(rates.are_acceptable())
    return 0 if results and all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
