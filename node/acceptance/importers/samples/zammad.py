"""Zammad's API."""

from functools import partial

from . import history
from .history import iso
from .server import numbered_page

KNOWLEDGE_BASE = {
    "KnowledgeBase": {"1": {"active": True}},
    "KnowledgeBaseLocale": {"2": {"knowledge_base_id": 1, "system_locale_id": 3, "primary": True}},
    "KnowledgeBaseCategoryTranslation": {"1": {"category_id": 4, "kb_locale_id": 2, "title": history.CATEGORY}},
    "KnowledgeBaseAnswer": {
        "5": {"id": 5, "category_id": 4, "published_at": "2024-01-01T00:00:00.000Z", "archived_at": None}
    },
    "KnowledgeBaseAnswerTranslation": {
        "1": {"answer_id": 5, "kb_locale_id": 2, "content_id": 6, "title": history.ARTICLE_TITLE}
    },
}


def user(person):
    first, last = person.name.split()
    roles = ["Agent" if person.is_agent else "Customer"]
    return {
        "id": person.id,
        "firstname": first,
        "lastname": last,
        "email": person.email,
        "roles": roles,
        "organization_id": 7,
    }


def ticket_object(ticket):
    return {
        "id": ticket.id,
        "number": str(31_000 + ticket.id),
        "title": ticket.subject,
        "state": "done",
        "priority": "3 high",
        "group": history.GROUP,
        "customer_id": ticket.customer.id,
        "owner_id": ticket.agent.id,
        "create_article_type": "email",
        "created_at": iso(ticket.start),
        "close_at": iso(ticket.end),
        "order": f"A-{ticket.id}",
    }


def article(ticket, message, api):
    api.add(
        f"/api/v1/ticket_attachment/{ticket.id}/{message.id}/",
        {str(n): data for n, data in enumerate(message.files.values())},
    )
    return {
        "id": message.id,
        "sender": "Agent" if message.author.is_agent else "Customer",
        "type": "note" if message.is_note else "email",
        "internal": message.is_note,
        "created_at": iso(message.at),
        "created_by_id": message.author.id,
        "content_type": "text/html",
        "body": message.html,
        "attachments": [
            {"id": n, "filename": name, "preferences": {"Mime-Type": "application/pdf"}}
            for n, name in enumerate(message.files)
        ],
    }


def serve(tickets, _directory, api, _storage):
    api.required_headers = {"Authorization": f"Token token={history.TOKEN}"}
    reply = "Thanks, #{ticket.customer.firstname}! #{user.firstname} #{user.lastname}"
    lists = {
        "ticket_states": [{"id": 9, "name": "done", "state_type": "closed"}],
        "organizations": [{"id": 7, "name": history.COMPANY, "domain": ""}],
        "users": [user(person) for person in history.AGENTS + history.customers(tickets)],
        "tickets": [ticket_object(ticket) for ticket in tickets],
        "text_modules": [{"id": 1, "name": history.RESPONSE_TITLE, "content": reply, "active": True}],
    }
    routes = {
        "object_manager_attributes": [{"object": "Ticket", "name": "order", "editable": True}],
        "tags": lambda query: {"tags": tickets[int(query["o_id"]) - 1].tags},
        "locales": [{"id": 3, "locale": "en-us"}],
        "knowledge_bases/init": KNOWLEDGE_BASE,
        "knowledge_bases/1/answers/5": {
            "assets": {"KnowledgeBaseAnswerTranslationContent": {"6": {"body": history.ARTICLE_HTML}}}
        },
    }
    for ticket in tickets:
        routes[f"ticket_articles/by_ticket/{ticket.id}"] = [
            article(ticket, message, api) for message in ticket.messages
        ]
    api.add("/api/v1/", routes | {path: partial(numbered_page, items, size=20) for path, items in lists.items()})
    return history.api_sample(tickets, "zammad", api.url, has_company=True, has_ratings=False)
