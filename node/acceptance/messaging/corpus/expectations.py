"""Decides, from the services' references and without the adapters, what an agent must see of a sample.

Every value in a message counts, unless its key is listed here as metadata. Each function takes the provider, the
payload and an empty `Expectation`. It points the payload's file URLs at the provider, and changes nothing else.
"""

import copy
import html
import json
import re
from dataclasses import dataclass, field

from messaging.providers.base import picture

# Identifiers, times, sizes and flags. The customer did not say them.
METADATA = {
    "id",
    "type",
    "timestamp",
    "mime_type",
    "sha256",
    "duration",
    "width",
    "height",
    "length",
    "offset",
    "index",
    "locale",
    "language_code",
}


@dataclass
class Expectation:
    # Whether the sample has a customer's action, or a reply from the service's own app.
    is_action: bool = False
    # Why the rate does not include the sample, if it does not.
    exclusion: str = ""
    values: list = field(default_factory=list)
    files: list = field(default_factory=list)
    # The payloads that come first, because an edit or a reaction needs a conversation.
    earlier: list = field(default_factory=list)

    def add(self, content=None, *metadata):
        """Expects an entry that has every value of `content`, except those under the keys in `metadata`."""
        self.is_action = True
        if isinstance(content, dict):
            for key, value in content.items():
                if key not in METADATA and key not in metadata:
                    self.add(value, *metadata)
        elif isinstance(content, list):
            for item in content:
                self.add(item, *metadata)
        elif content not in (None, "") and not isinstance(content, bool):
            self.values.append(content)

    def add_file(self, provider, media_id=None):
        """Expects a file, and returns its URL."""
        self.is_action = True
        self.files.append(picture())
        provider.media[media_id] = self.files[-1]
        return provider.media_url(provider.store(self.files[-1]))

    def add_unreadable(self, reason):
        """Expects an entry, although no client could show its content."""
        self.is_action, self.exclusion = True, reason


def whatsapp(provider, payload, expected):
    for change in (change for entry in payload["entry"] for change in entry.get("changes", [])):
        value = change["value"]
        provider.number = value.get("metadata", {}).get("phone_number_id", provider.number)
        for message in value.get("messages", []) + value.get("message_echoes", []):
            whatsapp_message(provider, message, expected)
            if message["type"] in ("edit", "revoke", "reaction") and "messages" in value:
                content = message[message["type"]]
                sender = {
                    key: message[key] for key in ("from", "from_user_id", "group_id", "timestamp") if key in message
                }
                earlier = sender | {
                    "id": content.get("original_message_id", content.get("message_id")),
                    "type": "text",
                    "text": {"body": "Earlier"},
                }
                expected.earlier.append(provider.change(messages=[earlier]))
            elif message["type"] in ("edit", "revoke"):
                earlier = message | {
                    "id": message[message["type"]]["original_message_id"],
                    "type": "text",
                    "text": {"body": "Earlier"},
                }
                expected.earlier.append(provider.change(change["field"], **value | {"message_echoes": [earlier]}))
        if not expected.is_action:
            expected.exclusion = (
                "a delivery status" if "statuses" in value else f"a notice or an account event ({change['field']})"
            )


def whatsapp_message(provider, message, expected):
    kind = message["type"]
    content = message.get(kind)
    match kind:
        case "system" | "request_welcome":
            return
        case "unsupported" | "unknown":
            expected.add_unreadable("the service withholds the content")
        case "interactive" if content is None:
            expected.add_unreadable("the service withholds the content")
        case "edit":
            whatsapp_message(provider, content["message"], expected)
        case "image" | "video" | "audio" | "document" | "sticker":
            expected.add_file(provider, content["id"])
            expected.add(content, "url")
        case "interactive" if "nfm_reply" in content:
            whatsapp_answers(provider, json.loads(content["nfm_reply"]["response_json"]), expected)
        case _:
            # A vCard repeats the contact's other fields.
            expected.add(
                content,
                "message_id",
                "original_message_id",
                "wa_id",
                "vcard",
                "expiration_timestamp",
                "response_source",
            )
    expected.add(
        message.get("referral", {}), "source_type", "media_type", "image_url", "video_url", "thumbnail_url", "ctwa_clid"
    )


def whatsapp_answers(provider, answers, expected):
    for key, answer in answers.items():
        if isinstance(answer, list) and answer and isinstance(answer[0], dict) and "mime_type" in answer[0]:
            for file in answer:
                expected.add_file(provider, str(file["id"]))
        elif key != "flow_token":
            expected.add(answer)


def messenger(provider, payload, expected):
    for entry in payload["entry"]:
        provider.account_id = str(entry["id"])
        for event in entry.get("messaging", []) + entry.get("standby", []):
            messenger_event(provider, event, expected)
        if "changes" in entry:
            expected.exclusion = f"not a chat: a change of `{entry['changes'][0].get('field')}`"


def messenger_event(provider, event, expected):
    (kind,) = event.keys() - {"sender", "recipient", "timestamp", "prior_message"}
    content = event[kind]
    if kind in ("message_edit", "reaction") or content.get("is_deleted"):
        expected.earlier.append(
            provider.event(
                sender=event["sender"], recipient=event["recipient"], message={"mid": content["mid"], "text": "Earlier"}
            )
        )
    match kind:
        case "message":
            attachments = content.get("attachments", [])
            if content.get("is_unsupported") or any(
                attachment["type"] == "unsupported_type" for attachment in attachments
            ):
                expected.add_unreadable("the service withholds the content")
                return
            expected.add(content, "mid", "seq", "nlp", "app_id", "metadata", "sticker_id", "attachments")
            for attachment in attachments:
                if attachment["type"] in ("image", "audio", "video", "file"):
                    attachment["payload"]["url"] = expected.add_file(provider)
                else:
                    # The payload of a link is an opaque string.
                    opaque = ["payload"] if isinstance(attachment.get("payload"), str) else []
                    expected.add(attachment, "template_type", "image_url", *opaque)
        case "message_edit" | "reaction" | "postback" | "referral" | "payment" | "checkout_update":
            expected.add(content, "mid", "num_edit", "action", "reaction", "source", "payment_credential")
            if kind == "checkout_update":
                expected.earlier.append(
                    provider.event(
                        sender=event["sender"], recipient=event["recipient"], message={"mid": "m.0", "text": "Earlier"}
                    )
                )
        case _:
            expected.exclusion = f"a status, a notice or an account event ({kind})"


def line(provider, payload, expected):
    for event in payload["events"]:
        message = event.get("message", {})
        if message and not event["source"].keys() & {"userId", "groupId", "roomId"}:
            expected.exclusion = "the sample invents a message without a sender"
            continue
        if event["type"] in ("messageEdited", "unsend"):
            earlier = provider.content("text", id=message.get("id") or event["unsend"]["messageId"], text="Earlier")
            expected.earlier.append(provider.event("message", source=event["source"], message=earlier))
        match event["type"], message.get("type"):
            case "message", "image" | "video" | "audio" | "file":
                url = expected.add_file(provider, message["id"])
                if "originalContentUrl" in message.get("contentProvider", {}):
                    message["contentProvider"]["originalContentUrl"] = url
                expected.add(message.get("fileName"))
            case "message", "sticker":
                # The keywords are LINE's own description of the image.
                expected.add([message.get("text"), message.get("keywords", [])[:1]])
            case "message" | "messageEdited", "text" | "location":
                expected.add(message, "emojis", "mention", "quoteToken")
            case "message", _:
                expected.add_unreadable("the sample invents a kind to test the SDK's fallback")
            case "postback" | "unsend", _:
                expected.add(event.get("postback"))
    if not expected.is_action and not expected.exclusion:
        expected.exclusion = f"a notice ({', '.join(event['type'] for event in payload['events'])})"


TELEGRAM_FILES = ["animation", "audio", "document", "photo", "sticker", "video", "video_note", "voice"]
# The fields of a message that its sender fills in. All other messages are the service's own.
TELEGRAM_CONTENT = [
    *TELEGRAM_FILES,
    "text",
    "caption",
    "rich_message",
    "contact",
    "location",
    "venue",
    "poll",
    "dice",
    "game",
    "story",
    "checklist",
]
TELEGRAM_CONTENT += [
    "invoice",
    "successful_payment",
    "web_app_data",
    "passport_data",
    "chat_shared",
    "user_shared",
    "users_shared",
    "giveaway",
    "paid_media",
]
TELEGRAM_METADATA = [
    "request_id",
    "persistent_id",
    "voter_count",
    "total_voter_count",
    "foursquare_id",
    "start_parameter",
    "vcard",
    "hash",
    "credentials",
]
TELEGRAM_METADATA += [
    "photo",
    "animation",
    "telegram_payment_charge_id",
    "provider_payment_charge_id",
    "size",
    "align",
    "valign",
]


def telegram(provider, payload, expected):
    (kind,) = payload.keys() - {"update_id"}
    content = payload[kind]

    def add_earlier(chat, message_id, update="message"):
        extra = {key: content[key] for key in ("business_connection_id", "from") if key in content}
        expected.earlier.append(provider.message(update, chat=chat, message_id=message_id, text="Earlier", **extra))

    match kind:
        case "message" | "business_message" | "guest_message":
            telegram_message(provider, content, expected)
        case "edited_message" | "edited_business_message":
            add_earlier(content["chat"], content["message_id"], kind.removeprefix("edited_"))
            telegram_message(provider, content, expected)
        case "deleted_business_messages":
            add_earlier(content["chat"], content["message_ids"][0], "business_message")
            expected.add()
        case "message_reaction":
            add_earlier(content["chat"], content["message_id"])
            expected.add([reaction.get("emoji") for reaction in content["new_reaction"]])
        case "callback_query":
            expected.add(content.get("data"))
        case "poll_answer":
            add_earlier({"id": content["user"]["id"], "type": "private"}, 1)
            expected.add()
        case _:
            expected.exclusion = f"not in a chat with a customer ({kind})"


def telegram_message(provider, message, expected):
    for key in filter(message.__contains__, TELEGRAM_CONTENT):
        content = message[key]
        if key == "passport_data":
            # Only the email address and the phone number are not encrypted.
            expected.add(content["data"], "data", "hash")
        elif key not in TELEGRAM_FILES:
            expected.add(content, *TELEGRAM_METADATA)
        # An animation is repeated as a document for old clients.
        elif key != "document" or "animation" not in message:
            file = max(content, key=lambda size: size["width"] * size["height"]) if key == "photo" else content
            expected.add_file(provider, file["file_id"])
            expected.add(file.get("file_name"))
    if not expected.is_action:
        expected.exclusion = f"a notice ({', '.join(message.keys() - {'message_id', 'from', 'chat', 'date'})})"


def slack(provider, payload, expected):
    event = payload.get("event")
    match payload.get("type"):
        case "event_callback" if isinstance(event, dict):
            slack_event(provider, payload, expected)
        case None if "ssl_check" in payload:
            expected.exclusion = "Slack's check of the certificate"
        case None | "block_actions" | "interactive_message" | "view_submission" if not payload.keys() & {
            "user",
            "user_id",
        }:
            expected.exclusion = "a fragment without a sender"
        case None:
            expected.add([payload["command"], payload.get("text")])
        case "block_actions" | "interactive_message":
            expected.add(payload.get("actions"), "action_id", "block_id", "action_ts", "name")
        case "view_submission":
            expected.add(payload.get("view", {}).get("state"))
        case "dialog_submission":
            expected.add(payload.get("submission"))
        case "shortcut" | "message_action":
            expected.add(payload["callback_id"])
        case kind:
            expected.exclusion = f"not in a chat with a customer ({kind})"


def slack_event(provider, payload, expected):
    event = payload["event"]
    kind = event.get("subtype", event.get("type"))
    message = event.get("message", event.get("previous_message", event))
    own_users = {
        authorization.get("user_id")
        for authorization in payload.get("authorizations", [])
        if authorization.get("is_bot")
    }

    def add_earlier(channel, ts):
        earlier = {
            "type": "message",
            "channel": channel,
            "channel_type": event.get("channel_type", "channel"),
            "user": message.get("user"),
            "ts": ts,
        }
        expected.earlier.append(
            copy.deepcopy(payload) | {"event_id": "EvEarlier", "event": earlier | {"text": "Earlier"}}
        )

    if "bot_id" in message or message.get("user") in own_users:
        expected.exclusion = "a bot's own event"
    elif kind == "message_changed" and message.get("text") == event.get("previous_message", {}).get("text"):
        expected.exclusion = "a change of a message's metadata"
    elif kind in ("message", "app_mention", "file_share", "thread_broadcast", "message_changed"):
        if kind == "message_changed":
            add_earlier(event.get("channel"), message.get("ts"))
        if not any(map(message.get, ("text", "files", "blocks", "attachments"))):
            expected.add_unreadable("a fragment without content")
        # Mentions and links are shown in another form.
        expected.add(
            [
                html.unescape(piece)
                for piece in re.split(r"<[@#!][^>]*>|[<|>]", message.get("text", ""))
                if piece.strip()
            ]
        )
        for file in message.get("files", []):
            file["url_private"] = file["url_private_download"] = expected.add_file(provider, file["id"])
            expected.add(file.get("name"))
    elif kind == "message_deleted":
        add_earlier(event["channel"], event["deleted_ts"])
        expected.add()
    elif kind == "reaction_added":
        add_earlier(event["item"]["channel"], event["item"]["ts"])
        expected.add()
    else:
        expected.exclusion = f"a notice or a workspace event ({kind})"


READERS = {
    "whatsapp": whatsapp,
    "messenger": messenger,
    "instagram": messenger,
    "line": line,
    "telegram": telegram,
    "slack": slack,
}
