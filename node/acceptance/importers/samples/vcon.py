"""A directory of vCon files, whose parties have no roles and start with the agent."""

import json
import uuid

from harness import base64url

from .history import Sample, iso


def document(ticket):
    metadata = {"start": iso(ticket.end), "party": 0, "dialog": 0, "encoding": "json"}
    attachments = [
        metadata | {"purpose": "tags", "body": ticket.tags},
        metadata | {"purpose": "rating", "body": {"rating": ticket.rating}},
    ]
    dialog = []
    for index, message in enumerate(ticket.messages):
        parties = [0] if message.is_note else [0, 1] if message.author.is_agent else [1, 0]
        content = {"mediatype": "text/html; charset=utf-8", "encoding": "none", "body": message.html}
        dialog.append(
            {"type": "text", "start": iso(message.at), "parties": parties, "message_id": f"<{message.id}@example.net>"}
            | content
        )
        for name, data in message.files.items():
            content = {"filename": name, "encoding": "base64url", "body": base64url(data)}
            attachments.append({"start": iso(message.at), "party": parties[0], "dialog": index} | content)
    return {
        "uuid": str(uuid.UUID(int=ticket.id)),
        "created_at": iso(ticket.end),
        "subject": ticket.subject,
        "parties": [{"name": person.name, "mailto": person.email} for person in (ticket.agent, ticket.customer)],
        "dialog": dialog,
        "attachments": attachments,
    }


def write(tickets, directory, _api, _storage):
    for ticket in tickets:
        (directory / f"{ticket.id}.vcon").write_text(json.dumps(document(ticket)))
    return Sample(tickets, [str(directory), "--from", "vcon", "--staff", "shop.example"])
