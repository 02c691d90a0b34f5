"""Intercom's API, version 2.16."""

from . import history


def author(person):
    return {
        "type": "admin" if person.is_agent else "user",
        "id": str(person.id),
        "name": person.name,
        "email": person.email,
    }


def part(message, storage):
    return {
        "part_type": "note_and_reopen" if message.is_note else "assignment" if message.author.is_agent else "comment",
        "created_at": message.at,
        "author": author(message.author),
        "body": message.html,
        "attachments": [{"name": name, "url": storage.publish(name, data)} for name, data in message.files.items()],
    }


def conversation(ticket, storage):
    source, *parts = (part(message, storage) for message in ticket.messages)
    del source["part_type"], source["created_at"]
    parts.append({"part_type": "close", "created_at": ticket.end, "author": author(ticket.agent), "body": None})
    return {
        "id": str(ticket.id),
        "created_at": ticket.start,
        "title": None,
        "state": "closed",
        "priority": "high",
        "admin_assignee_id": ticket.agent.id,
        "team_assignee_id": 8,
        "contacts": {"contacts": [{"type": "contact", "id": str(ticket.customer.id)}]},
        "tags": {"tags": [{"name": tag} for tag in ticket.tags]},
        "custom_attributes": {"order": f"A-{ticket.id}"},
        "conversation_rating": {"rating": ticket.rating, "remark": None},
        "statistics": {"first_assignment_at": None, "last_close_at": ticket.end},
        "source": source | {"type": "email", "subject": f"<p>{ticket.subject}</p>"},
        "conversation_parts": {"conversation_parts": parts, "total_count": len(parts)},
    }


def cursor_list(items, name="data"):
    def respond(query):
        end = int(query.get("starting_after", 0)) + 20
        return {
            name: items[end - 20 : end],
            "pages": {"next": {"starting_after": str(end)} if end < len(items) else None},
        }

    return respond


def scroll(query):
    return {"data": [] if "scroll_param" in query else [{"id": "7", "name": history.COMPANY}], "scroll_param": "s"}


def serve(tickets, _directory, api, storage):
    api.required_headers = {"Authorization": f"Bearer {history.TOKEN}", "Intercom-Version": "2.16"}
    membership = {"type": "contact", "role": "user", "companies": {"data": [{"id": "7"}]}}
    reply = 'Thanks, {{user.name|fallback:"there"}}! {{teammate.name}}'
    article = {
        "id": "5",
        "title": history.ARTICLE_TITLE,
        "body": history.ARTICLE_HTML,
        "state": "published",
        "parent_ids": [4],
    }
    routes = {
        "admins": {"admins": [author(agent) for agent in history.AGENTS]},
        "teams": {"teams": [{"id": "8", "name": history.GROUP}]},
        "companies/scroll": scroll,
        "contacts": cursor_list([author(person) | membership for person in history.customers(tickets)]),
        "conversations": cursor_list([{"id": str(ticket.id)} for ticket in tickets], "conversations"),
        "macros": cursor_list([{"id": "1", "name": history.RESPONSE_TITLE, "body_text": reply}]),
        "help_center/collections": cursor_list([{"id": "4", "name": history.CATEGORY}]),
        "articles": cursor_list([article]),
    }
    api.add("/", routes | {f"conversations/{ticket.id}": conversation(ticket, storage) for ticket in tickets})
    return history.api_sample(tickets, "intercom", api.url, has_company=True)
