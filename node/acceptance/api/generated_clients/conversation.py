"""Carries a conversation with the client that openapi-python-client generated into `kaiwa_client`."""

import importlib
import io
import os
import time
import uuid

from kaiwa_client import AuthenticatedClient, models
from kaiwa_client.api.conversations import get_conversation, post_conversations
from kaiwa_client.api.feed import get_admin_tenant_feed
from kaiwa_client.api.feedback import post_conversation_rating
from kaiwa_client.api.files import get_file, post_conversation_files
from kaiwa_client.api.handling import post_conversation_close
from kaiwa_client.api.health import get_openapi_json
from kaiwa_client.api.me import post_me_sign_in
from kaiwa_client.api.messages import get_conversation_entries, post_conversation_messages
from kaiwa_client.api.offers import post_conversation_offer_accept
from kaiwa_client.types import File

TEXTS = ["Where is my parcel?", "It arrives tomorrow.", "ありがとう"]


def connect(url, token):
    """Returns a function that calls an operation, which must succeed. Both arguments name environment variables."""
    client = AuthenticatedClient(os.environ[url], os.environ[token])

    def call(operation, *path, **options):
        response = operation.sync_detailed(*path, client=client, **options)
        assert response.status_code < 300, response.parsed
        return response.parsed

    return call


def wait_for_offer(agent, conversation):
    deadline = time.monotonic() + 30
    while (view := agent(get_conversation, conversation)).phase != "offered":
        assert time.monotonic() < deadline, view
        time.sleep(0.1)
    return view.epoch


def converse(customer, agent):
    """Takes a conversation from the first message to the rating, and returns its ID."""
    question, answer, thanks = (models.Text(text=text) for text in TEXTS)
    agent(post_me_sign_in, body=models.SignInBody())
    conversation = customer(
        post_conversations, body=models.StartBody(message=question), idempotency_key=str(uuid.uuid4())
    ).id
    agent(
        post_conversation_offer_accept, conversation, body=models.EpochBody(epoch=wait_for_offer(agent, conversation))
    )
    epoch = agent(get_conversation, conversation).epoch
    upload = customer(post_conversation_files, conversation, name="order.txt", body=File(io.BytesIO(b"Order 1042")))
    assert agent(get_file, upload.file).payload.read() == b"Order 1042"
    agent(post_conversation_messages, conversation, body=models.MessageBody(body=answer, epoch=epoch))
    customer(post_conversation_messages, conversation, body=models.MessageBody(body=thanks))
    agent(post_conversation_close, conversation, body=models.CloseBody(epoch=epoch))
    customer(post_conversation_rating, conversation, body=models.RatingBody(rating=5))
    return conversation


def read_from_later_version(conversation):
    customer, integration = connect("LATER_URL", "CUSTOMER_TOKEN"), connect("LATER_URL", "API_KEY")
    assert customer(get_conversation, conversation).phase == "frozen"

    hologram, robot, *known = (entry.content for entry in customer(get_conversation_entries, conversation).entries)
    assert isinstance(hologram, models.EntryContentUnknown) and (hologram.kind, hologram["depth"]) == ("hologram", 3)
    assert isinstance(robot.author, models.PartyUnknown) and robot.body.text == "Beep"
    # The generated parser also falls back to the unknown variant if a known one does not match its schema.
    assert not any(isinstance(content, models.EntryContentUnknown) for content in known), known
    assert [content.body.text for content in known if isinstance(content, models.EntryContentMessage)] == TEXTS
    assert isinstance(known[-1], models.EntryContentClosed), known

    hologram, *known = integration(get_admin_tenant_feed, os.environ["TENANT"], limit=500).events
    assert isinstance(hologram, models.EventUnknown) and hologram.type_ == "conversation.hologram" and hologram.id
    assert not any(isinstance(event, models.EventUnknown) for event in known), known
    assert any(isinstance(event, models.ConversationRatedEvent) for event in known)
    messages = [event for event in known if isinstance(event, models.ConversationMessageEvent)]
    assert [event.data.content.body.text for event in messages if event.subject == conversation] == TEXTS


def main():
    customer, agent = connect("KAIWA_URL", "CUSTOMER_TOKEN"), connect("KAIWA_URL", "AGENT_TOKEN")
    operations = [operation for item in agent(get_openapi_json)["paths"].values() for operation in item.values()]
    for operation in operations:
        importlib.import_module(f"kaiwa_client.api.{operation['tags'][0]}.{operation['operationId']}")
    read_from_later_version(converse(customer, agent))
    print(f"python: imported {len(operations)} operations, carried a conversation and read unknown kinds")


main()
