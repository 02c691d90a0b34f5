//! Converts records to the requests of the import API. Each value that does not fit is adapted, with a warning.

use std::collections::{BTreeMap, HashMap};

use protocol::attribute::{Attribute, Attributes};
use protocol::import::{
    ImportAuthor, ImportCompany, ImportContact, ImportConversation, ImportConversationStatus, ImportMessage,
};
use routing::conversation::channels::{EMAIL, SUBJECT};
use routing::helpdesk::{FIELD_ATTRIBUTES, FIELD_NAME_MAX_BYTES};
use routing::ids::{CustomerId, Millis};
use routing::limits::{
    ATTRIBUTE_VALUE_MAX_BYTES, CONTACT_NOTES_MAX_BYTES, CUSTOMER_FIELDS_MAX, CUSTOMER_MAX_BYTES, NAME_MAX_BYTES,
    PRIORITY_DEFAULT, SURVEY_COMMENT_MAX_BYTES, TAGS_MAX,
};
use routing::platform::contacts::{COMPANY_ID, NAME, NOTES, field_max_bytes};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::mapping::Mapping;
use crate::record::{Agent, Attachment, Author, Company, Contact, Conversation, Fields, Message, Priority, Status};

/// The contact fields that do not come from an export's custom fields.
pub const STANDARD_FIELDS: [&str; 5] = [NAME, EMAIL, "phone", NOTES, COMPANY_ID];
const CUSTOM_FIELDS_MAX: usize = CUSTOMER_FIELDS_MAX - STANDARD_FIELDS.len();
/// The longest ID that is kept as it is. It leaves room in an external ID for the source and a follow-up's suffix.
const ID_MAX_BYTES: usize = 160;
const ON_HOLD_TAG: &str = "on-hold";

/// A conversation whose attachments have not been uploaded yet.
#[derive(Clone, Debug)]
pub struct Prepared {
    /// The line of the import request.
    pub line: ImportConversation,
    /// The attachments, each with the index of its message.
    pub attachments: Vec<(usize, Attachment)>,
}

impl Prepared {
    /// Returns a conversation with the messages after `after_ms`, or `None` if there are none. It starts with a note
    /// that names the ticket with the given `id`.
    pub fn follow_up(mut self, id: &str, after_ms: Millis) -> Option<Self> {
        let line = &mut self.line;
        let first = line.messages.iter().position(|message| message.at_ms > after_ms)?;
        let earlier = format!("+{}", line.started_at_ms);
        line.started_at_ms = line.messages[first].at_ms;
        line.external_id = format!("{}+{}", line.external_id.trim_end_matches(&earlier), line.started_at_ms);
        (line.assigned_at_ms, line.rating, line.rating_comment) = (None, None, None);
        let text = format!("This continues ticket {id}. Its earlier messages are in the contact's history.");
        line.messages.splice(..first, [note(line.started_at_ms, text)]);
        self.attachments.retain(|(index, _)| *index >= first);
        for (index, _) in &mut self.attachments {
            *index = *index + 1 - first;
        }
        Some(self)
    }
}

/// Returns an internal note from the import itself.
pub fn note(at_ms: Millis, text: String) -> ImportMessage {
    ImportMessage {
        author: ImportAuthor::System,
        note: true,
        at_ms,
        text,
        ..ImportMessage::default()
    }
}

/// Returns text as a name of at most `max_bytes`, without control characters.
pub fn name(text: &str, max_bytes: usize) -> String {
    let text = text.trim().replace(char::is_control, " ");
    text[..text.floor_char_boundary(max_bytes)].trim_end().to_owned()
}

fn shortened(what: &str, mut text: String, max_bytes: usize, warnings: &mut Vec<String>) -> String {
    if text.len() > max_bytes {
        warnings.push(format!("{what} was shortened to {max_bytes} bytes"));
        text.truncate(text.floor_char_boundary(max_bytes));
    }
    text
}

fn as_text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(as_text).collect::<Vec<_>>().join(", "),
        other => other.to_string(),
    }
}

fn custom_fields(fields: Fields, reserved: &[&str], warnings: &mut Vec<String>) -> Attributes {
    let mut converted = Attributes::new();
    for (original, value) in fields {
        let (text, what) = (as_text(&value), format!("the field `{original}`"));
        let field = match name(&original, FIELD_NAME_MAX_BYTES) {
            _ if text.is_empty() => continue,
            field if field.is_empty() || reserved.contains(&field.as_str()) => format!("imported_{field}"),
            field => field,
        };
        if converted.len() == CUSTOM_FIELDS_MAX || converted.contains_key(&field) {
            warnings.push(format!("there is no room for {what}, whose value is: {text}"));
            continue;
        }
        if field != original {
            warnings.push(format!("{what} was renamed to `{field}`"));
        }
        let value = match serde_json::from_value(value) {
            Ok(Attribute::Text(_)) | Err(_) => {
                Attribute::Text(shortened(&what, text, ATTRIBUTE_VALUE_MAX_BYTES, warnings))
            }
            Ok(scalar) => scalar,
        };
        converted.insert(field, value);
    }
    converted
}

fn tags(mut tags: Vec<String>, warnings: &mut Vec<String>) -> Vec<String> {
    for tag in &mut tags {
        let valid = tag.replace(|c: char| c == ',' || c.is_control(), " ");
        let valid = valid[..valid.floor_char_boundary(NAME_MAX_BYTES)].trim();
        if valid != tag {
            warnings.push(format!("the tag `{tag}` was renamed to `{valid}`"));
            valid.clone_into(tag);
        }
    }
    tags.retain(|tag| !tag.is_empty());
    tags.sort_unstable();
    tags.dedup();
    if tags.len() > TAGS_MAX {
        warnings.push(format!(
            "there is no room for the tags {}",
            tags.split_off(TAGS_MAX).join(", ")
        ));
    }
    tags
}

/// Sorts the messages, and moves the times that contradict their order.
fn order_times(conversation: &mut Conversation, warnings: &mut Vec<String>) {
    let (start_ms, messages) = (conversation.started_at_ms, &mut conversation.messages);
    messages.sort_by_key(|message| message.at_ms);
    if messages.first().is_some_and(|first| first.at_ms < start_ms) {
        warnings.push("messages from before the conversation's start were moved to its start".to_owned());
        messages
            .iter_mut()
            .for_each(|message| message.at_ms = message.at_ms.max(start_ms));
    }
    let last_ms = messages.last().map_or(start_ms, |last| last.at_ms);
    let closed_ms = (conversation.status == Status::Closed).then(|| conversation.closed_at_ms.unwrap_or(last_ms));
    if closed_ms.is_some_and(|at_ms| at_ms < last_ms) {
        warnings.push("the closing time was moved to the last message".to_owned());
    }
    conversation.closed_at_ms = closed_ms.map(|at_ms| at_ms.max(last_ms));
    // An assignment after the first reply did not end the customer's wait.
    let reply = messages
        .iter()
        .find(|message| matches!(message.author, Author::Agent(_)) && !message.note);
    let latest_ms = reply.map(|reply| reply.at_ms).or(conversation.closed_at_ms);
    let possible = start_ms..=latest_ms.unwrap_or(Millis::MAX);
    conversation.assigned_at_ms.take_if(|at_ms| !possible.contains(at_ms));
}

/// Converts a company. Companies have no custom fields, so those become lines of the notes.
pub fn company(company: Company, warnings: &mut Vec<String>) -> ImportCompany {
    let fields = company.fields.iter().filter(|(_, value)| !value.is_null());
    let fields = fields.map(|(name, value)| format!("{name}: {}", as_text(value)));
    let notes = company.notes.into_iter().chain(fields).collect::<Vec<_>>().join("\n");
    ImportCompany {
        name: company.name,
        domains: company.domains,
        notes: (!notes.is_empty()).then(|| shortened("the field `notes`", notes, CONTACT_NOTES_MAX_BYTES, warnings)),
    }
}

/// Converts the contacts and conversations of one export.
#[derive(Debug, Default)]
pub struct Converter {
    /// The name that keeps this export's IDs apart from those of other systems, such as `zendesk`.
    pub source: String,
    /// The queues and agents.
    pub mapping: Mapping,
    /// The mailbox for replies, if the workspace has several.
    pub mailbox: Option<String>,
    /// The ID in kaiwa of each imported company, by its ID in the export.
    pub companies: HashMap<String, String>,
    /// The groups that have occurred, each with its queue.
    pub groups: BTreeMap<Option<String>, Option<String>>,
    /// The agents that have occurred, each with their name in the workspace.
    pub agents: BTreeMap<Agent, Option<String>>,
}

impl Converter {
    /// Converts a contact. Without an external ID, it gets an ID that is the same on every run and that no token can have.
    pub fn contact(&self, contact: Contact, warnings: &mut Vec<String>) -> ImportContact {
        let mut own_id = contact.external_id.filter(|id| !id.is_empty()).map(CustomerId);
        let is_unusable = |id: &mut CustomerId| {
            id.0.len() > CUSTOMER_MAX_BYTES || id.is_address() || id.is_visitor() || id.is_company()
        };
        if let Some(id) = own_id.take_if(is_unusable) {
            warnings.push(format!("the external ID `{}` cannot be a customer ID", id.0));
        }
        let hash = Sha256::digest(format!("{}:{}", self.source, contact.id));
        let id =
            own_id.unwrap_or_else(|| CustomerId::contact(hash.first_chunk().copied().map_or(0, u128::from_be_bytes)));
        let company = contact.company.as_ref().and_then(|id| self.companies.get(id)).cloned();
        if let (Some(id), None) = (&contact.company, &company) {
            warnings.push(format!("the contact's company {id} was not imported"));
        }
        let mut fields = custom_fields(contact.fields, &STANDARD_FIELDS, warnings);
        let values = [contact.name, contact.email, contact.phone, contact.notes, company];
        for (field, text) in STANDARD_FIELDS.into_iter().zip(values) {
            if let Some(text) = text.filter(|text| !text.trim().is_empty()) {
                let text = shortened(&format!("the field `{field}`"), text, field_max_bytes(field), warnings);
                fields.insert(field.to_owned(), Attribute::Text(text));
            }
        }
        ImportContact { id: id.0, fields }
    }

    /// Converts a conversation.
    ///
    /// # Errors
    /// Returns a message for the report if no queue is mapped to the conversation's group.
    pub fn conversation(&mut self, mut from: Conversation, warnings: &mut Vec<String>) -> Result<Prepared, String> {
        let queue = self.queue(from.group.take())?;
        order_times(&mut from, warnings);
        if from.status == Status::OnHold {
            warnings.push(format!(
                "it was on hold or snoozed, and is now open with the tag `{ON_HOLD_TAG}`"
            ));
            from.tags.push(ON_HOLD_TAG.to_owned());
        }
        if let Some(rating) = from.rating.take_if(|_| from.status != Status::Closed) {
            warnings.push(format!(
                "the rating {rating} was left out, because the conversation is not resolved"
            ));
        }
        if let Some(comment) = from.rating_comment.take_if(|_| from.rating.is_none()) {
            warnings.push(format!("a rating's comment was left out: {comment}"));
        }
        let fields = custom_fields(from.fields, &[], warnings).into_iter();
        let mut attributes: Attributes = fields
            .map(|(name, value)| (format!("{FIELD_ATTRIBUTES}{name}"), value))
            .collect();
        if let Some(subject) = from.subject.filter(|subject| !subject.is_empty()) {
            let subject = shortened("the subject", subject, ATTRIBUTE_VALUE_MAX_BYTES, warnings);
            attributes.insert(SUBJECT.to_owned(), Attribute::Text(subject));
        }
        let (mut messages, mut attachments) = (Vec::new(), Vec::new());
        for (index, mut message) in from.messages.into_iter().enumerate() {
            attachments.extend(message.attachments.drain(..).map(|attachment| (index, attachment)));
            messages.push(self.message(message, &from.contact));
        }
        let id = match from.id.len() <= ID_MAX_BYTES {
            true => from.id,
            false => hex::encode(Sha256::digest(&from.id)),
        };
        let line = ImportConversation {
            external_id: format!("{}:{id}", self.source),
            contact: self.contact(from.contact, warnings),
            channel: Some(from.channel),
            queue: Some(queue),
            agent: from.assignee.map(|agent| self.agent(agent)),
            started_at_ms: from.started_at_ms,
            assigned_at_ms: from.assigned_at_ms,
            status: match from.status {
                Status::Open | Status::OnHold => ImportConversationStatus::Open,
                Status::Pending => ImportConversationStatus::Pending,
                Status::Closed => ImportConversationStatus::Resolved,
            },
            closed_at_ms: from.closed_at_ms,
            mailbox: self.mailbox.clone(),
            priority: from.priority.map(|priority| match priority {
                Priority::Low => 2,
                Priority::Normal => PRIORITY_DEFAULT,
                Priority::High => 7,
                Priority::Urgent => 9,
            }),
            tags: tags(from.tags, warnings),
            attributes,
            rating: from.rating,
            rating_comment: from
                .rating_comment
                .map(|text| shortened("the rating's comment", text, SURVEY_COMMENT_MAX_BYTES, warnings)),
            messages,
            ..ImportConversation::default()
        };
        Ok(Prepared { line, attachments })
    }

    fn queue(&mut self, group: Option<String>) -> Result<String, String> {
        let queue = self.mapping.queue(group.as_deref()).cloned();
        self.groups.insert(group.clone(), queue.clone());
        queue.ok_or_else(|| match group {
            Some(group) => {
                format!("the group `{group}` has no queue: create one, or pass --map-queue or --default-queue")
            }
            None => "it has no group: pass --default-queue".to_owned(),
        })
    }

    fn agent(&mut self, agent: Agent) -> String {
        let known = self.mapping.agent(&agent).cloned();
        let name = known
            .clone()
            .unwrap_or_else(|| display_name([Some(&agent.name), agent.email.as_ref()]));
        self.agents.insert(agent, known);
        name
    }

    fn message(&mut self, mut message: Message, contact: &Contact) -> ImportMessage {
        // The inbox does not render Markdown from outside the business, so it would show the markup.
        if message.markdown && matches!(message.author, Author::Customer | Author::ThirdParty(_)) {
            (message.text, message.markdown) = (text::markdown::to_text(&message.text), false);
        }
        let (author, agent, sender) = match message.author {
            // Staff can make a customer's comment private.
            Author::Customer if message.note => (
                ImportAuthor::ThirdParty,
                None,
                Some(display_name([contact.name.as_ref(), contact.email.as_ref()])),
            ),
            Author::Customer => (ImportAuthor::Customer, None, None),
            Author::Agent(agent) => (ImportAuthor::Agent, Some(self.agent(agent)), None),
            Author::ThirdParty(sender) => (
                ImportAuthor::ThirdParty,
                None,
                Some(display_name([Some(&sender), None])),
            ),
            Author::System => (ImportAuthor::System, None, None),
        };
        ImportMessage {
            author,
            agent,
            sender,
            note: message.note,
            at_ms: message.at_ms,
            text: message.text,
            media_type: message.markdown.then(|| text::markdown::MEDIA_TYPE.to_owned()),
            files: Vec::new(),
            email_message_id: message.email_message_id.map(|id| format!("<{id}>")),
        }
    }
}

fn display_name(candidates: [Option<&String>; 2]) -> String {
    let mut names = candidates.into_iter().flatten().map(|text| name(text, NAME_MAX_BYTES));
    names
        .find(|name| !name.is_empty())
        .unwrap_or_else(|| "Unknown".to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::record::Content;

    fn convert(conversation: Conversation) -> (Prepared, Vec<String>) {
        let (mut converter, mut warnings) = (Converter::default(), Vec::new());
        converter.mapping.default_queue = Some("support".to_owned());
        (converter.conversation(conversation, &mut warnings).unwrap(), warnings)
    }

    fn ticket(times: &[Millis]) -> Conversation {
        let message = |at_ms: &Millis| Message {
            at_ms: *at_ms,
            attachments: vec![Attachment {
                name: at_ms.to_string(),
                media_type: None,
                content: Content::Bytes(Vec::new()),
            }],
            ..Message::default()
        };
        Conversation {
            id: "7".to_owned(),
            started_at_ms: 10,
            messages: times.iter().map(message).collect(),
            ..Conversation::default()
        }
    }

    #[test]
    fn each_adaptation_has_a_warning() {
        let fields = json!({"a\tb": ["x", "y"], "count": 3, "empty": null, "long": "é".repeat(600)});
        let (Prepared { line, .. }, warnings) = convert(Conversation {
            closed_at_ms: Some(20),
            tags: vec!["a,b".to_owned()],
            fields: serde_json::from_value(fields).unwrap(),
            ..ticket(&[30, 5])
        });
        assert_eq!((line.messages[0].at_ms, line.closed_at_ms), (10, Some(30)));
        assert_eq!(line.tags, ["a b"]);
        let expected = json!({"staff.field.a b": "x, y", "staff.field.count": 3, "staff.field.long": "é".repeat(512)});
        assert_eq!(json!(line.attributes), expected);
        assert_eq!(warnings.len(), 5, "{warnings:?}");
    }

    #[test]
    fn customer_email_gets_plain_text_and_the_message_id_of_its_header() {
        let mut email = ticket(&[10]);
        email.messages[0] = Message {
            text: r"**Order** a\_b".to_owned(),
            markdown: true,
            email_message_id: Some("1@old.test".to_owned()),
            ..Message::default()
        };
        let message = convert(email).0.line.messages.remove(0);
        assert_eq!((message.text.as_str(), message.media_type), ("Order a_b", None));
        assert_eq!(message.email_message_id.unwrap(), "<1@old.test>");
    }

    #[test]
    fn follow_up_has_the_new_messages_and_their_files() {
        let (whole, _) = convert(ticket(&[10, 20, 30, 40]));
        let second = whole.follow_up("7", 20).unwrap().follow_up("7", 30).unwrap();
        assert_eq!(
            (second.line.external_id.as_str(), second.line.messages.len()),
            (":7+40", 2)
        );
        assert!(matches!(&second.attachments[..], [(1, file)] if file.name == "40"));
        assert!(second.follow_up("7", 40).is_none());
    }
}
