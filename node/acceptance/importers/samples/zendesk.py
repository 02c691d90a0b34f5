"""Zendesk's API and its full JSON export."""

import base64
import json

from . import history
from .history import AGENTS, iso

ORGANIZATION = {"id": 7, "name": history.COMPANY, "domain_names": ["trading.example"], "notes": None}
GROUP = {"id": 8, "name": history.GROUP}


def user(person):
    role = "agent" if person.is_agent else "end-user"
    return {
        "id": person.id,
        "name": person.name,
        "email": person.email,
        "role": role,
        "phone": None,
        "organization_id": 7,
    }


def comments(ticket, publish):
    return [
        {
            "id": message.id,
            "author_id": message.author.id,
            "created_at": iso(message.at),
            "public": not message.is_note,
            "body": message.text,
            "html_body": f'<div class="zd-comment" dir="auto">{message.html}</div>',
            "attachments": [
                {"file_name": name, "content_url": publish(name, data)} for name, data in message.files.items()
            ],
        }
        for message in ticket.messages
    ]


def ticket_object(ticket, **references):
    return references | {
        "id": ticket.id,
        "created_at": iso(ticket.start),
        "subject": ticket.subject,
        "status": "closed",
        "priority": "high",
        "via": {"channel": "email"},
        "tags": ticket.tags,
        "custom_fields": [{"id": 9, "value": f"A-{ticket.id}"}, {"id": 10, "value": None}],
        "satisfaction_rating": {"score": "good" if ticket.rating == 5 else "bad"},
        "dates": {"initially_assigned_at": iso(ticket.start + 10), "solved_at": iso(ticket.end)},
    }


def cursor_list(name, items):
    def respond(query):
        start = int(query.get("page[after]", 0))
        return {
            name: items[start : start + 3],
            "meta": {"has_more": start + 3 < len(items), "after_cursor": str(start + 3)},
        }

    return respond


def incremental_export(name, items):
    def respond(query):
        start = int(query.get("cursor", 0))
        after = f"https://shop.invalid/api/v2/incremental/{name}/cursor.json?cursor={start + 20}"
        return {name: items[start : start + 20], "after_url": after, "end_of_stream": start + 20 >= len(items)}

    return respond


def serve(tickets, _directory, api, storage):
    def publish(name, data):
        return api.publish(name, storage.publish(name, data))

    token = f"mira@shop.example/token:{history.TOKEN}"
    api.required_headers = {"Authorization": f"Basic {base64.b64encode(token.encode()).decode()}"}
    reply = {
        "field": "comment_value_html",
        "value": "<p>Thanks, {{ticket.requester.first_name}}! {{current_user.name}}</p>",
    }
    translation = {"locale": "en-us", "title": history.ARTICLE_TITLE, "body": history.ARTICLE_HTML, "draft": False}
    lists = {
        "groups": [GROUP],
        "ticket_fields": [{"id": 9, "title": "order"}],
        "organizations": [ORGANIZATION],
        "macros": [{"id": 1, "title": history.RESPONSE_TITLE, "active": True, "actions": [reply]}],
        "help_center/sections": [{"id": 4, "name": history.CATEGORY}],
        "help_center/articles": [{"id": 5, "section_id": 4, "user_segment_id": None, "label_names": ["kettle"]}],
        "help_center/articles/5/translations": [translation],
    }
    lists |= {f"tickets/{ticket.id}/comments": comments(ticket, publish) for ticket in tickets}
    api.add("/api/v2/", {path: cursor_list(path.split("/")[-1], items) for path, items in lists.items()})
    listed = [
        ticket_object(ticket, requester_id=ticket.customer.id, assignee_id=ticket.agent.id, group_id=8)
        for ticket in tickets
    ]
    # A ticket that changes during the export appears again.
    exports = {
        "users": [user(person) for person in AGENTS + history.customers(tickets)],
        "tickets": listed + listed[1:2],
    }
    api.add(
        "/api/v2/incremental/", {f"{name}/cursor": incremental_export(name, items) for name, items in exports.items()}
    )
    return history.api_sample(tickets, "zendesk", api.url, token, has_company=True)


def write(tickets, directory, _api, storage):
    exported = (
        ticket_object(ticket, requester=user(ticket.customer), assignee=user(ticket.agent), group=GROUP)
        | {"comments": comments(ticket, storage.publish)}
        for ticket in tickets
    )
    for number, objects in enumerate([exported, map(user, AGENTS + history.customers(tickets)), [ORGANIZATION]]):
        with open(directory / f"export-{number}.json", "w") as file:
            file.writelines(json.dumps(item) + "\n" for item in objects)
    return history.Sample(tickets, [str(directory), "--from", "zendesk"], order_field="field_9", has_company=True)
