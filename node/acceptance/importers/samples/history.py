"""The history that every sample contains, and the assertions on a tenant that has imported it."""

import base64
import html
import json
import random
import time
from dataclasses import dataclass, field
from datetime import UTC, datetime
from urllib.parse import quote

from harness import within

TOKEN = "sample-token"
GROUP, COMPANY, CATEGORY = "Support", "Example Trading", "Imported guides"
RESPONSE_TITLE, ARTICLE_TITLE = "imported-thanks", "Returning a kettle"
ARTICLE_HTML, ARTICLE_MARKDOWN = "<h2>Steps</h2><p>Keep the <b>receipt</b>.</p>", "## Steps\n\nKeep the **receipt**."
QUESTIONS = ["Is 2 * 3 < 7 & why_not?", "注文した商品が届きません。", "Hello,\nFrom Monday on I am in Zürich."]


@dataclass(frozen=True)
class Person:
    id: int
    name: str
    email: str

    @property
    def is_agent(self):
        return self in AGENTS


AGENTS = [Person(2, "Mira Holt", "mira@shop.example"), Person(3, "Tomas Berg", "tomas@shop.example")]


@dataclass
class Message:
    id: int
    author: Person
    at: int
    text: str
    is_note: bool = False
    files: dict[str, bytes] = field(default_factory=dict)

    @property
    def html(self):
        return "<p>" + html.escape(self.text).replace("\n", "<br>") + "</p>"


@dataclass
class Ticket:
    id: int
    customer: Person
    agent: Person
    subject: str
    tags: list[str]
    rating: int
    messages: list[Message]

    @property
    def start(self):
        return self.messages[0].at

    @property
    def end(self):
        return self.messages[-1].at


def generate(count, seed):
    """Returns tickets of the last month. Times are Unix seconds."""
    generator, today = random.Random(seed), int(time.time()) // 86_400 * 86_400
    tickets = []
    for number in range(1, count + 1):
        person = 100 + number // 2
        customer, agent = Person(person, f"Customer {person}", f"c{person}@example.net"), generator.choice(AGENTS)
        at = today - generator.randrange(86_400, 28 * 86_400)
        files = {f"領収書 {number}.pdf": b"%PDF-1.4\n" + generator.randbytes(300)} if number % 10 == 1 else {}
        messages = [
            Message(number * 4, customer, at, generator.choice(QUESTIONS), files=files),
            Message(number * 4 + 1, agent, at + 30, "The warehouse is late again.", is_note=True, files=files),
            Message(number * 4 + 2, agent, at + generator.randrange(60, 900), f"Order {number} ships today."),
            Message(number * 4 + 3, customer, at + 1_000, "Thank you!"),
        ]
        tags = sorted(generator.sample(["delivery", "refund", "vip"], 2))
        tickets.append(Ticket(number, customer, agent, f"Order {number}", tags, generator.choice([1, 5]), messages))
    return tickets


def customers(tickets):
    return list(dict.fromkeys(ticket.customer for ticket in tickets))


def iso(seconds):
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def expect(actual, expected):
    assert actual == expected, f"\n     got {actual}\nexpected {expected}"


def transcript(vcon):
    """Returns the author, time, text, privacy and files of each dialog in a vCon that kaiwa exported."""
    files = [attachment for attachment in vcon["attachments"] if attachment["purpose"] == "file"]
    return [
        (
            vcon["parties"][dialog["originator"]]["name"],
            datetime.fromisoformat(dialog["start"]).timestamp(),
            dialog["body"],
            0 not in dialog["parties"],
            {
                file["filename"]: base64.urlsafe_b64decode(file["body"] + "==")
                for file in files
                if file["dialog"] == index
            },
        )
        for index, dialog in enumerate(vcon["dialog"])
    ]


@dataclass
class Sample:
    """The arguments and environment of `kaiwa import`, and what the format can carry."""

    tickets: list[Ticket]
    args: list[str]
    env: dict[str, str] = field(default_factory=dict)
    order_field: str | None = None
    has_ratings: bool = True
    has_company: bool = False
    has_resources: bool = False

    @property
    def counts(self):
        messages = [message for ticket in self.tickets for message in ticket.messages]
        return {
            "companies": int(self.has_company),
            "contacts": len(customers(self.tickets)),
            "conversations": len(self.tickets),
            "messages": len(messages),
            "attachments": sum(len(message.files) for message in messages),
            "canned_responses": int(self.has_resources),
            "articles": int(self.has_resources),
        }

    def verify(self, get):
        """Asserts that a tenant has exactly the sample's conversations. `get(path)` returns a body from the API."""

        def read(path):
            return json.loads(get(path))

        def conversations():
            pages = [read("/v1/conversations?limit=100")]
            while cursor := pages[-1].get("next_cursor"):
                pages.append(read(f"/v1/conversations?limit=100&cursor={quote(cursor)}"))
            return [conversation for page in pages for conversation in page["conversations"]]

        within(60, lambda: len(conversations()) >= len(self.tickets), interval_s=0.5)
        listed, tickets = conversations(), {ticket.subject: ticket for ticket in self.tickets}
        expect(sorted(conversation["subject"] for conversation in listed), sorted(tickets))
        expect(len({conversation["customer"] for conversation in listed}), self.counts["contacts"])
        for conversation in listed:
            self.verify_conversation(read, conversation, tickets[conversation["subject"]])
        if self.has_company:
            expect(read(f"/v1/contacts/{quote(listed[0]['customer'])}")["company"]["name"], COMPANY)
        if self.has_resources:
            responses = get("/v1/resources/canned_response").decode()
            expect(responses.count('"Thanks, {{ customer }}! {{ agent }}"'), 1)
            expect(get("/v1/resources/article").decode().count(json.dumps(ARTICLE_MARKDOWN)), 1)

    def verify_conversation(self, read, conversation, ticket):
        expect(conversation["started_at_ms"], ticket.start * 1_000)
        expect(
            (conversation["channel"], conversation["status"], conversation["tags"]), ("email", "resolved", ticket.tags)
        )
        expect(conversation.get("rating"), ticket.rating if self.has_ratings else None)
        if self.order_field:
            expect((conversation["fields"][self.order_field], conversation["priority"]), (f"A-{ticket.id}", 7))
        vcon = read(f"/v1/conversations/{conversation['conversation']}/export?format=vcon")
        expect(vcon["parties"][0]["mailto"], ticket.customer.email)
        expect(transcript(vcon), [(m.author.name, m.at, m.text, m.is_note, m.files) for m in ticket.messages])


def api_sample(tickets, product, url, token=TOKEN, **abilities):
    return Sample(
        tickets, [url, "--from", product], {"KAIWA_IMPORT_TOKEN": token}, "order", has_resources=True, **abilities
    )
