"""Chatwoot's application API."""

from . import history
from .server import numbered_page


def profile(person):
    return {"id": person.id, "name": person.name, "email": person.email}


def conversation(ticket):
    return {
        "id": ticket.id,
        "created_at": ticket.start,
        "status": "resolved",
        "priority": "high",
        "inbox_id": 8,
        "meta": {"sender": profile(ticket.customer), "assignee": profile(ticket.agent), "channel": "Channel::Email"},
        "labels": ticket.tags,
        "additional_attributes": {"mail_subject": ticket.subject},
        "custom_attributes": {"order": f"A-{ticket.id}"},
    }


def message_list(ticket, storage):
    messages = [
        {
            "id": message.id,
            "created_at": message.at,
            "message_type": int(message.author.is_agent),
            "private": message.is_note,
            "content": message.text,
            "sender": {
                "id": message.author.id,
                "name": message.author.name,
                "type": "user" if message.author.is_agent else "contact",
            },
            "attachments": [
                {"file_type": "file", "data_url": storage.publish(*file)} for file in message.files.items()
            ],
        }
        for message in ticket.messages
    ]
    last, event = messages[-1]["id"], {"created_at": ticket.end, "private": False}
    survey = {"submitted_values": {"csat_survey_response": {"rating": ticket.rating}}}
    messages.append(event | {"id": last + 1, "message_type": 2, "content": "Conversation was marked resolved"})
    messages.append(event | {"id": last + 2, "message_type": 3, "content": None, "content_attributes": survey})
    return lambda query: {
        "payload": [message for message in messages if int(query["after"]) <= message["id"] < int(query["before"])]
    }


def serve(tickets, _directory, api, storage):
    api.required_headers = {"api_access_token": history.TOKEN}
    contacts, conversations = list(map(profile, history.customers(tickets))), list(map(conversation, tickets))
    article = {"id": 5, "title": history.ARTICLE_TITLE, "content": history.ARTICLE_MARKDOWN, "status": "published"}
    routes = {
        "agents": [profile(agent) for agent in history.AGENTS],
        "inboxes": {"payload": [{"id": 8, "name": history.GROUP}]},
        "contacts": lambda query: {"payload": numbered_page(contacts, query, 15)},
        "conversations": lambda query: {
            "data": {"payload": numbered_page(conversations, query, 25) if query["status"] == "all" else []}
        },
        "canned_responses": [
            {"id": 1, "short_code": history.RESPONSE_TITLE, "content": "Thanks, {{contact.name}}! {{agent.name}}"}
        ],
        "portals": {"payload": [{"slug": "help", "config": {"allowed_locales": [{"code": "en"}]}}]},
        "portals/help/articles": lambda query: {"payload": numbered_page([article], query, 25)},
    }
    api.add(
        "/api/v1/accounts/6/",
        routes | {f"conversations/{ticket.id}/messages": message_list(ticket, storage) for ticket in tickets},
    )
    return history.api_sample(tickets, "chatwoot", f"{api.url}/app/accounts/6/dashboard")
