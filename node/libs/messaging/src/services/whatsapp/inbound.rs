//! WhatsApp's webhook events, and the chats that they belong to.

use protocol::messaging::{ChatAction, NoticeKind};
use serde_json::Value;

use super::{TITLE, address, content};
use crate::inbound::{AccountEvent, Chat, ChatEvent, DeliveryStatus, Event, Member, StatusTarget, StatusUpdate};
use crate::json::{Lenient, describe, without};
use crate::services::meta::{explain, timestamp_ms};
use crate::signature::content_id;

/// The keys of a person's phone number, user ID and parent user ID in each kind of event.
type IdKeys = [&'static str; 3];
const SENDER: IdKeys = ["from", "from_user_id", "from_parent_user_id"];
const ADDRESSEE: IdKeys = ["to", "to_user_id", "to_parent_user_id"];
const RECIPIENT: IdKeys = ["recipient_id", "recipient_user_id", "recipient_parent_user_id"];
const CONTACT: IdKeys = ["wa_id", "user_id", "parent_user_id"];

pub(super) fn read_entry(entry: &Value) -> Vec<Event> {
    entry["changes"]
        .list()
        .iter()
        .flat_map(|change| read_change(change, entry))
        .collect()
}

fn read_change(change: &Value, entry: &Value) -> Vec<Event> {
    type Read = fn(&Batch<'_>, &Value) -> Option<Event>;
    const LISTS: [(&str, Read); 7] = [
        ("messages", |batch, item| batch.message(item)),
        ("message_echoes", |batch, item| batch.echo(item)),
        ("statuses", |batch, item| batch.status(item)),
        ("calls", |batch, item| batch.call(item)),
        ("user_preferences", |batch, item| batch.preference(item)),
        ("user_id_update", |batch, item| batch.user_id_update(item)),
        ("groups", |batch, item| batch.group_update(item)),
    ];
    let (field, value) = (change["field"].as_str().unwrap_or("changes"), &change["value"]);
    // These are old messages from the WhatsApp Business app, which must not start conversations.
    if field == "history" {
        return vec![Event::unhandled(field)];
    }
    let mut events = Vec::new();
    for (key, read) in LISTS {
        let items = value[key].list();
        let batch = Batch {
            value,
            is_single: items.len() == 1,
        };
        let unreadable = || Event::invalid(format!("an item of `{key}` lacks its ID or its customer"));
        events.extend(items.iter().map(|item| read(&batch, item).unwrap_or_else(unreadable)));
    }
    if events.is_empty() {
        events.push(account_event(field, value, entry));
    }
    events
}

fn account_event(field: &str, value: &Value, entry: &Value) -> Event {
    let needs_action = match value["event"]
        .as_str()
        .or(value["decision"].as_str())
        .unwrap_or_default()
    {
        "DISABLED_UPDATE" => value["ban_info"]["waba_ban_state"] != "REINSTATE",
        "ACCOUNT_DELETED" | "ACCOUNT_OFFBOARDED" | "ACCOUNT_RESTRICTION" | "ACCOUNT_VIOLATION" => true,
        "PARTNER_APP_UNINSTALLED" | "PARTNER_REMOVED" | "FLAGGED" | "DOWNGRADE" | "REJECTED" => true,
        _ => false,
    };
    match value["errors"].list().first() {
        _ if field.contains("template") => Event::Account(AccountEvent::TemplatesChanged),
        // An error's text may name a customer.
        Some(error) => Event::problem(format!(
            "{TITLE} reported error {}",
            error["code"].integer().unwrap_or_default()
        )),
        None if field == "messages" => Event::invalid("a `messages` change has no messages or statuses"),
        None if needs_action => {
            let account = entry["id"].text().unwrap_or_default();
            Event::problem(describe(
                &format!("{TITLE} reported {field} for the business account {account}"),
                value,
            ))
        }
        None => Event::unhandled(field),
    }
}

/// The context of one list of events in a change.
struct Batch<'a> {
    value: &'a Value,
    /// Whether the list has one event, which the change's `contacts` and `errors` therefore describe.
    is_single: bool,
}

impl Batch<'_> {
    fn message(&self, item: &Value) -> Option<Event> {
        if item["type"] == "system" {
            return self.system_message(item);
        }
        let mut event = self.event(
            item["id"].text()?,
            item,
            self.chat(item, SENDER)?,
            self.action(item, false),
        );
        event.reply_context = item["from"].text().filter(|_| event.chat.member.is_none());
        Some(Event::Chat(event))
    }

    fn echo(&self, item: &Value) -> Option<Event> {
        let chat = self.chat(item, ADDRESSEE)?;
        Some(Event::Chat(self.event(
            item["id"].text()?,
            item,
            chat,
            self.action(item, true),
        )))
    }

    fn action(&self, item: &Value, is_echo: bool) -> ChatAction {
        let mut item = item.clone();
        // The reason why a message has no content may be next to the list.
        if let Some(object) = item
            .as_object_mut()
            .filter(|_| self.is_single && self.value["errors"].is_array())
        {
            object.entry("errors").or_insert_with(|| self.value["errors"].clone());
        }
        content::action(&item, is_echo)
    }

    fn system_message(&self, item: &Value) -> Option<Event> {
        let system = &item["system"];
        let detail = system["body"].text().unwrap_or_else(|| describe("system", system));
        let kind = system["type"].as_str().unwrap_or_default();
        if !kind.ends_with("_changed_number") && kind != "user_changed_user_id" {
            return self.notice(item, self.chat(item, SENDER)?, NoticeKind::Other, detail);
        }
        let new_number = system["wa_id"].text().or_else(|| system["new_wa_id"].text());
        // Only the text has the previous user ID. The customer chooses the name in it, so only its end is read.
        let old_user_id = match detail.rsplitn(5, ' ').collect::<Vec<_>>()[..] {
            [new, "to", old, "from", _] if system["user_id"] == new => Some(old.to_owned()),
            _ => None,
        };
        let old = [
            item["from"].text(),
            system["customer"].text(),
            item["from_user_id"].text(),
            old_user_id,
        ];
        let new = [new_number, system["user_id"].text(), system["parent_user_id"].text()];
        let chat = address::chat(new.into_iter().chain(old).flatten())?;
        self.notice(item, chat, NoticeKind::AddressChanged, detail)
    }

    fn user_id_update(&self, item: &Value) -> Option<Event> {
        let ids = ["current", "previous"].map(|age| [&item["user_id"][age], &item["parent_user_id"][age]]);
        let chat = address::chat(
            [&item["wa_id"]]
                .into_iter()
                .chain(ids.into_iter().flatten())
                .filter_map(Value::text),
        )?;
        self.notice(
            item,
            chat,
            NoticeKind::AddressChanged,
            describe("user_id", &item["user_id"]),
        )
    }

    fn status(&self, item: &Value) -> Option<Event> {
        let chat = match item["recipient_type"] == "group" {
            true => group(item["recipient_id"].text()?, Member::default()),
            false => self.chat(item, RECIPIENT)?,
        };
        let status = match item["status"].as_str()? {
            status if item["type"] == "call" => {
                return self.notice(item, chat, NoticeKind::Call, status.to_lowercase());
            }
            "sent" => return Some(Event::Ignored("sent")),
            "delivered" => DeliveryStatus::Delivered,
            "read" | "played" => DeliveryStatus::Read,
            "failed" => {
                let error = item["errors"].get(0).unwrap_or(&self.value["errors"][0]);
                DeliveryStatus::Failed(explain(TITLE, error))
            }
            _ => {
                let detail = describe("status", &without(item, &["id", "timestamp", "recipient_id"]));
                return self.notice(item, chat, NoticeKind::Other, detail);
            }
        };
        Some(Event::Status(StatusUpdate {
            account: self.account(),
            chat,
            target: StatusTarget::Message(item["id"].text()?),
            status,
        }))
    }

    fn call(&self, item: &Value) -> Option<Event> {
        let customer = if item["direction"] == "BUSINESS_INITIATED" {
            ADDRESSEE
        } else {
            SENDER
        };
        let hidden = [
            &["id", "event", "timestamp", "session", "connection"][..],
            &SENDER,
            &ADDRESSEE,
        ]
        .concat();
        let mut detail = describe(item["event"].as_str().unwrap_or("call"), &without(item, &hidden));
        if let Some(error) = self.value["errors"].get(0).filter(|_| self.is_single) {
            detail = format!("{detail}. {}", explain(TITLE, error));
        }
        self.notice(item, self.chat(item, customer)?, NoticeKind::Call, detail)
    }

    fn preference(&self, item: &Value) -> Option<Event> {
        let kind = match item["value"].as_str() {
            Some("stop") => NoticeKind::Unsubscribed,
            Some("resume" | "signup") => NoticeKind::Subscribed,
            _ => NoticeKind::Other,
        };
        let detail = item["detail"].text().unwrap_or_else(|| describe("preference", item));
        self.notice(item, self.chat(item, CONTACT)?, kind, detail)
    }

    fn group_update(&self, item: &Value) -> Option<Event> {
        let name = item["type"].as_str().unwrap_or("group");
        let Some(id) = item["group_id"].text() else {
            return Some(Event::unhandled(name));
        };
        let members = |key: &str| {
            let name = |member: &Value| {
                ["username", "wa_id", "user_id", "input"]
                    .iter()
                    .find_map(|key| member[key].text())
            };
            let names: Vec<_> = item[key].list().iter().filter_map(name).collect();
            (!names.is_empty()).then(|| names.join(", "))
        };
        let (kind, detail) = match (members("added_participants"), members("removed_participants")) {
            (Some(names), None) => (NoticeKind::MemberJoined, names),
            (None, Some(names)) => (NoticeKind::MemberLeft, names),
            _ => (
                NoticeKind::Other,
                describe(name, &without(item, &["type", "group_id", "timestamp"])),
            ),
        };
        let mut chat = group(id, Member::default());
        chat.name = item["subject"].text();
        self.notice(item, chat, kind, detail)
    }

    /// Returns the chat of the person whom `keys` identify in `item`, or of the group in which they acted.
    fn chat(&self, item: &Value, keys: IdKeys) -> Option<Chat> {
        let own = keys.map(|key| item[key].text());
        let contacts = self.value["contacts"].list();
        let only_contact = contacts.first().filter(|_| contacts.len() == 1);
        let has_id = |contact: &&Value| {
            CONTACT
                .iter()
                .zip(&own)
                .any(|(key, id)| id.is_some() && contact[key].text() == *id)
        };
        // The IDs of a contact that does not match could merge two people.
        let contact = match own.iter().all(Option::is_none) {
            true => only_contact,
            false => contacts.iter().find(has_id),
        };
        let ids = own
            .iter()
            .zip(CONTACT)
            .flat_map(|(id, key)| [id.clone(), contact.and_then(|contact| contact[key].text())]);
        let person = address::chat(ids.flatten());
        let profile = contact
            .or(only_contact.filter(|_| self.is_single))
            .map(|contact| &contact["profile"]);
        let name = profile.and_then(|profile| profile["name"].text().or_else(|| profile["username"].text()));
        match item["group_id"].text() {
            Some(group_id) => {
                let id = person.map(|person| person.address);
                Some(group(group_id, Member { id, name }))
            }
            None => Some(Chat { name, ..person? }),
        }
    }

    fn notice(&self, item: &Value, chat: Chat, kind: NoticeKind, detail: String) -> Option<Event> {
        let detail = Some(detail);
        // The events of one call share an ID, and other notices have none.
        Some(Event::Chat(self.event(
            content_id(item),
            item,
            chat,
            ChatAction::Notice { kind, detail },
        )))
    }

    fn event(&self, id: String, item: &Value, chat: Chat, action: ChatAction) -> ChatEvent {
        ChatEvent {
            id,
            account: self.account(),
            chat,
            at_ms: timestamp_ms(&item["timestamp"]),
            reply_context: None,
            action,
        }
    }

    fn account(&self) -> Option<String> {
        self.value["metadata"]["phone_number_id"].text()
    }
}

fn group(id: String, member: Member) -> Chat {
    Chat {
        member: Some(member),
        ..Chat::with(id)
    }
}
