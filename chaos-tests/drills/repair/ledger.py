"""What a cluster has acknowledged, and the requests that add to it or compare a node's answers with it."""

import itertools
from functools import partial

from harness import request

# A word in every message.
WORD = "wisteria"


class Unavailable(Exception):
    """A node did not answer, or said that it cannot."""


class WrongAnswer(AssertionError):
    """A node gave an answer that contradicts what clients did."""


class Lost(WrongAnswer):
    """An answer lacks an acknowledged write."""


class Ledger:
    """The writes to one tenant. Its API keys stand for the metadata shard, and the rest is on the tenant's shard.

    A *probe* is a method that takes a node and a timeout in seconds, and makes one request. It raises `Unavailable` or
    `WrongAnswer`. Probes can run concurrently.
    """

    NUMBERS = itertools.count()

    def __init__(self, tenant, shard, secret):
        self.tenant, self.shard, self.secret = tenant, shard, secret
        self.keys_path = f"/v1/admin/tenants/{tenant}/api-keys"
        # The ledgers of other tenants, which are only read.
        self.others = []
        # The texts and names of all writes, including those whose outcome is unknown.
        self.attempted = set()
        # The acknowledged writes: texts by conversation and sequence number, names by contact, and names of keys.
        self.messages, self.contacts, self.keys = {}, {}, set()
        # The conversation that `write_message` adds to.
        self.current = None

    def call(self, node, timeout_s, method, path, body=None):
        url, token = (node.admin_url, node.key) if path.startswith("/v1/admin/") else (node.api_url, self.secret)
        try:
            response = request(method, url + path, token, body, timeout_s=timeout_s)
        except OSError as error:
            raise Unavailable(f"node {node.number}: {method} {path}: {error!r}") from error
        if not response.ok:
            failure = Unavailable if response.status >= 500 else WrongAnswer
            raise failure(f"node {node.number}: {method} {path}: {response}")
        return response.json

    def attempt(self):
        text = f"{WORD}-{next(self.NUMBERS)}"
        self.attempted.add(text)
        return text

    def start_conversation(self, node, timeout_s):
        """Starts a conversation with a new contact, and makes it the current one."""
        contact, name = f"contact-{next(self.NUMBERS)}", f"Ann {next(self.NUMBERS)}"
        self.call(node, timeout_s, "PATCH", f"/v1/contacts/{contact}", {"fields": {"name": name}})
        self.contacts[contact] = name
        self.current = self.call(node, timeout_s, "POST", "/v1/conversations", {"customer": contact})["id"]
        self.messages[self.current] = {}

    def write_message(self, node, timeout_s):
        text, path = self.attempt(), f"/v1/conversations/{self.current}/messages"
        seq = self.call(node, timeout_s, "POST", path, {"body": {"text": text}})["seq"]
        if (earlier := self.messages[self.current].setdefault(seq, text)) != text:
            raise Lost(f"node {node.number} lost the acknowledged message {earlier}, and gave its number to {text}")

    def write_key(self, node, timeout_s):
        name = self.attempt()
        self.call(node, timeout_s, "POST", self.keys_path, {"name": name, "scopes": ["contacts:read"]})
        self.keys.add(name)

    def read_transcript(self, conversation, node, timeout_s):
        acknowledged = dict(self.messages[conversation])
        entries = self.call(node, timeout_s, "GET", f"/v1/conversations/{conversation}/entries?limit=500")["entries"]
        seen = {one["seq"]: one["content"]["body"]["text"] for one in entries if one["content"]["kind"] == "message"}
        if lost := [text for seq, text in acknowledged.items() if seen.get(seq) != text]:
            raise Lost(f"node {node.number} lost the acknowledged messages {lost}: the transcript is {seen}")
        is_ordered = [one["prev"] for one in entries] == [0, *(one["seq"] for one in entries)][:-1]
        if not is_ordered or len(self.attempted.intersection(seen.values())) != len(seen):
            raise WrongAnswer(f"node {node.number} has a gap, a duplicate or a message that nobody sent: {entries}")

    def read_contact(self, contact, node, timeout_s):
        seen = self.call(node, timeout_s, "GET", f"/v1/contacts/{contact}")
        if seen["name"] != self.contacts[contact]:
            raise Lost(f"node {node.number} lost the name {self.contacts[contact]}: the contact is {seen}")

    def read_keys(self, node, timeout_s):
        acknowledged = set(self.keys)
        seen = {key["name"] for key in self.call(node, timeout_s, "GET", self.keys_path)["api_keys"]}
        if lost := acknowledged - seen:
            raise Lost(f"node {node.number} lost the acknowledged API keys {lost}: it has {seen}")

    def search(self, node, timeout_s):
        page = self.call(node, timeout_s, "GET", f"/v1/conversations?text={WORD}")
        if page["incomplete"]:
            raise Unavailable(f"the index of node {node.number} is incomplete")
        if (found := sorted(one["conversation"] for one in page["conversations"])) != sorted(self.messages):
            raise WrongAnswer(f"node {node.number} finds {found} instead of {sorted(self.messages)}")

    def writes(self):
        """Returns the probes that write to each shard."""
        return [self.write_message, self.write_key]

    def reads(self):
        """Returns the probes that read everything."""
        transcripts = [partial(self.read_transcript, conversation) for conversation in self.messages]
        contacts = [partial(self.read_contact, contact) for contact in self.contacts]
        others = [probe for other in self.others for probe in other.reads()]
        return [*transcripts, *contacts, self.read_keys, self.search, *others]
