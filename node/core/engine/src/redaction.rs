//! Finds the user-written text in commands, and applies a tenant's redaction rules to it.

use std::collections::{BTreeMap, BTreeSet};

use policy::resources::{RedactionRule, Redactor, Resource};
use protocol::attribute::reserved::SURVEY_INVITATION;
use protocol::messaging::{ChatAction, ChatDetails, ChatItem};
use routing::command::{
    Body, Command, ImportedConversation, ImportedEntry, NewTicket, PresenceChange, TOKEN_ATTRIBUTES, TicketCommand,
    TicketOrigin, Value,
};
use routing::conversation::channels::DeliveryStatus;
use routing::conversation::rich::{RICH, RichMessage};
use routing::conversation::turn::Turn;
use routing::ids::TenantId;
use routing::limits::{
    ATTRIBUTE_VALUE_MAX_BYTES, BODY_MAX_BYTES, NAME_MAX_BYTES, REMARK_MAX_BYTES, SURVEY_COMMENT_MAX_BYTES,
};
use routing::platform::automation::{AutomationCommand, Operation};
use routing::platform::contacts::{ContactUpdate, FeedbackKind};
use routing::settings::resources::ResourceVersion;
use runtime::error::EngineError;

use crate::executor::{CommandExecutor, list_resources};

/// The fields of a rich message that a pattern's replacement would make invalid.
const RICH_STRUCTURE: [&str; 9] = [
    "image",
    "link",
    "place",
    "type",
    "value",
    "start",
    "time_zone",
    "currency",
    "payment_link",
];
/// The same for a message with a template, which customers cannot send.
const TEMPLATE_STRUCTURE: [&str; 9] = [
    "image",
    "link",
    "place",
    "type",
    "name",
    "language",
    "media.image",
    "media.video",
    "media.document",
];

/// The fields of a CloudEvent that automation rules must still recognize.
const EVENT_STRUCTURE: [&str; 3] = ["specversion", "type", "source"];

/// Loads a tenant's redaction rules, for content that the engine cannot read in a command, such as an email file.
///
/// # Errors
/// Fails if the tenant's resources cannot be read.
pub async fn load_rules(executor: &dyn CommandExecutor, tenant: TenantId) -> Result<Redactor, EngineError> {
    compile(&list_resources(executor, tenant, RedactionRule::KIND).await?)
}

pub(crate) fn compile(rules: &[ResourceVersion]) -> Result<Redactor, EngineError> {
    let bodies = rules.iter().filter_map(|rule| rule.body.as_deref());
    let rules: Result<Redactor, _> = bodies.map(serde_json::from_str::<RedactionRule>).collect();
    rules.map_err(|error| EngineError::Internal(error.to_string()))
}

/// A part of a command that a user wrote.
pub(crate) enum UserText<'a> {
    Body(&'a mut Body),
    /// A JSON document, with the fields whose values must stay usable.
    Json(&'a mut String, &'static [&'static str]),
    /// Free text, with its maximum length in bytes.
    Text(&'a mut String, usize),
    /// A name or address that must stay usable, so only card numbers are masked.
    Identifier(&'a mut String),
    /// The headers of an email. Its addresses and message IDs must stay usable.
    Email(&'a mut routing::conversation::email::Email),
    /// An event from a messaging service, as JSON. The service's IDs must stay usable.
    Chat(&'a mut String),
    Tags(&'a mut BTreeSet<String>),
    Attributes(&'a mut BTreeMap<String, Value>),
    AttributeChanges(&'a mut BTreeMap<String, Option<Value>>),
}

impl UserText<'_> {
    pub(crate) fn redact(self, rules: &Redactor) {
        let identifier = |mut name: String| {
            rules.redact_cards(&mut name);
            name
        };
        match self {
            Self::Body(body) => redact_body(rules, body),
            Self::Json(json, verbatim) => rules.redact_json(json, verbatim),
            Self::Text(text, max_bytes) => within(text, max_bytes, |text| rules.redact(text)),
            Self::Identifier(text) => rules.redact_cards(text),
            Self::Email(email) => email.edit_text(|text| rules.redact(text)),
            Self::Chat(json) => redact_chat(rules, json),
            Self::Tags(tags) => *tags = std::mem::take(tags).into_iter().map(identifier).collect(),
            Self::Attributes(attributes) => {
                for (name, mut value) in std::mem::take(attributes) {
                    // The tenant signed these itself.
                    if !name.starts_with(TOKEN_ATTRIBUTES) {
                        redact_value(rules, &mut value);
                    }
                    attributes.insert(identifier(name), value);
                }
            }
            Self::AttributeChanges(changes) => {
                for (name, mut value) in std::mem::take(changes) {
                    // The voice bridge has yet to dial an external number.
                    if let Some(value) = value
                        .as_mut()
                        .filter(|_| name != routing::conversation::channels::EXTERNAL_NUMBER)
                    {
                        redact_value(rules, value);
                    }
                    changes.insert(identifier(name), value);
                }
            }
        }
    }
}

/// Edits `text`, and truncates it if the edit made it too long. A long replacement must not get an email rejected.
fn within(text: &mut String, max_bytes: usize, edit: impl FnOnce(&mut String)) {
    let fitted = text.len() <= max_bytes;
    edit(text);
    if fitted {
        text.truncate(text.floor_char_boundary(max_bytes));
    }
}

fn redact_body(rules: &Redactor, body: &mut Body) {
    let media_type = body.media_type.split(';').next().unwrap_or_default();
    match media_type.trim().to_ascii_lowercase().as_str() {
        RICH => redact_rich(rules, &mut body.text),
        json if json.ends_with("+json") || json.ends_with("/json") => rules.redact_json(&mut body.text, &[]),
        "text/html" => within(&mut body.text, BODY_MAX_BYTES, |text| rules.redact_html(text)),
        _ => within(&mut body.text, BODY_MAX_BYTES, |text| rules.redact(text)),
    }
    rules.redact_cards(&mut body.media_type);
}

fn redact_rich(rules: &Redactor, json: &mut String) {
    let message = RichMessage::parse(json).unwrap_or_default();
    if let Some(mut answer) = message.answer {
        let mut text = message.text.unwrap_or_default();
        // A form field can have any name, so none is exempt. The selected values are the business's own identifiers.
        for value in answer.fields.values_mut() {
            let original = value.replace('\n', "\n  ");
            rules.redact(value);
            // An anchored pattern matches the value, but not its copy after the label.
            let redacted = value.replace('\n', "\n  ");
            if redacted != original {
                text = text.replace(&format!(": {original}"), &format!(": {redacted}"));
            }
        }
        let before = text.clone();
        rules.redact(&mut text);
        // Conversely, a pattern that includes the label matches only the text.
        for value in answer.fields.values_mut() {
            let copy = format!(": {}", value.replace('\n', "\n  "));
            if text.matches(&copy).count() < before.matches(&copy).count() {
                routing::event::PLACEHOLDER.clone_into(value);
            }
        }
        answer.values.iter_mut().for_each(|value| rules.redact_cards(value));
        *json = serde_json::json!({"text": text, "answer": answer}).to_string();
    } else if message.template.is_some() {
        rules.redact_json(json, &TEMPLATE_STRUCTURE);
    } else {
        rules.redact_json(json, &RICH_STRUCTURE);
    }
}

fn redact_chat(rules: &Redactor, json: &mut String) {
    let mut details = ChatDetails::decode(json);
    // A payload is usually JSON, whose escapes would hide matches in plain text.
    let originals: Vec<String> = payloads(&mut details).into_iter().map(std::mem::take).collect();
    details.edit_text(|text| rules.redact(text));
    for (payload, original) in payloads(&mut details).into_iter().zip(originals) {
        *payload = original;
        rules.redact_json(payload, &[]);
    }
    *json = details.encode();
}

/// Returns the payloads of an event's unsupported items.
fn payloads(details: &mut ChatDetails) -> Vec<&mut String> {
    let (ChatAction::Message { message } | ChatAction::Echo { message } | ChatAction::Edit { message, .. }) =
        &mut details.action
    else {
        return Vec::new();
    };
    let found = message.items.iter_mut().filter_map(|item| match item {
        ChatItem::Unsupported { payload, .. } => Some(payload),
        _ => None,
    });
    found.collect()
}

fn redact_value(rules: &Redactor, value: &mut Value) {
    match value {
        Value::Text(text) => within(text, ATTRIBUTE_VALUE_MAX_BYTES, |text| rules.redact(text)),
        Value::Number(number) => {
            let mut text = number.to_string();
            rules.redact_cards(&mut text);
            if text.contains('*') {
                *value = Value::Text(text);
            }
        }
        Value::Bool(_) | Value::Decimal(_) => {}
    }
}

/// Returns everything in a command that a user wrote. The match is exhaustive so that each new command is considered.
pub(crate) fn user_text(command: &mut Command) -> Vec<UserText<'_>> {
    use UserText::{AttributeChanges, Attributes, Identifier, Tags, Text};
    match command {
        Command::PostMessage { body, .. }
        | Command::PostNote { body, .. }
        | Command::PostWhisper { body, .. }
        | Command::Mention { body, .. } => vec![UserText::Body(body)],
        // A rule could mistake the link in a survey invitation for a secret.
        Command::BeginOutbound { attributes, .. } if attributes.contains_key(SURVEY_INVITATION) => Vec::new(),
        Command::ReceiveMessage {
            attributes,
            body,
            claim: Some(claim),
            ..
        } => {
            vec![
                Attributes(attributes),
                UserText::Body(body),
                UserText::Email(&mut claim.email),
            ]
        }
        Command::ReceiveMessage {
            attributes, body, chat, ..
        } => {
            let mut all = vec![Attributes(attributes), UserText::Body(body)];
            all.extend(chat.iter_mut().flat_map(|input| &mut input.details).map(UserText::Chat));
            all
        }
        Command::RecordChatEvent(request) => {
            let mut all = vec![Attributes(&mut request.attributes)];
            all.extend(request.input.details.iter_mut().map(UserText::Chat));
            all
        }
        Command::BeginOutbound { attributes, body, .. } => vec![Attributes(attributes), UserText::Body(body)],
        Command::StartConversation {
            attributes,
            tags,
            message,
            callback,
            ..
        } => start_text(attributes, tags, message, callback),
        Command::StartOutbound(start) => start_text(
            &mut start.attributes,
            &mut start.tags,
            &mut start.message,
            &mut start.callback,
        ),
        Command::Ticket(TicketCommand::Open(ticket)) => {
            let NewTicket {
                attributes,
                tags,
                origin,
                ..
            } = &mut **ticket;
            let body = match origin {
                TicketOrigin::Note(body) => Some(body),
                TicketOrigin::Split { message, .. } => message.as_mut(),
            };
            let mut all = vec![Attributes(attributes), Tags(tags)];
            all.extend(body.map(UserText::Body));
            all
        }
        Command::Ticket(TicketCommand::ChangeCustomer(_) | TicketCommand::FollowUp { .. }) => Vec::new(),
        Command::SendEmail(request) => vec![UserText::Body(&mut request.body), UserText::Email(&mut request.email)],
        // The previous version has passed the rules of its time, and a legal hold may need it unchanged.
        Command::Revise(revision) => vec![UserText::Body(&mut revision.replacement.body)],
        Command::RecordEmail(request) => vec![UserText::Email(&mut request.email)],
        Command::SetAttributes { attributes, .. } => vec![AttributeChanges(attributes)],
        Command::UpdateContacts { updates, .. } => updates
            .iter_mut()
            .flat_map(|(_, update)| contact_text(update))
            .collect(),
        Command::Transaction(transaction) => transaction_text(transaction),
        Command::Automation(command) => automation_text(command),
        Command::ApplyTurn(turn) => turn_text(turn),
        Command::Import(batch) => {
            let contacts = batch.contacts.iter_mut().flat_map(|(_, update)| contact_text(update));
            batch
                .conversations
                .iter_mut()
                .flat_map(imported_text)
                .chain(contacts)
                .collect()
        }
        Command::Rate { comment, .. } => comment
            .iter_mut()
            .map(|text| Text(text, SURVEY_COMMENT_MAX_BYTES))
            .collect(),
        Command::Close { disposition, .. } | Command::FinishWrapUp { disposition, .. } => {
            disposition.iter_mut().map(|text| Text(text, NAME_MAX_BYTES)).collect()
        }
        Command::DeclineOffer { reason, .. } | Command::FailDownload { reason, .. } => {
            vec![Text(reason, REMARK_MAX_BYTES)]
        }
        // Mail servers quote the message that they refuse.
        Command::UpdateDelivery { status, .. } => match status {
            DeliveryStatus::Failed(reason) | DeliveryStatus::Missed(reason) => vec![Text(reason, REMARK_MAX_BYTES)],
            DeliveryStatus::Bounced(bounce) => vec![Text(&mut bounce.reason, REMARK_MAX_BYTES)],
            DeliveryStatus::Accepted(_)
            | DeliveryStatus::PartAccepted(_)
            | DeliveryStatus::Delivered
            | DeliveryStatus::Read => Vec::new(),
        },
        Command::BeginFile { name, .. } => file_name(name),
        Command::StoreFile(file) => file_name(&mut file.name),
        Command::SignIn { presence, .. } | Command::SetPresence { presence, .. } => match presence {
            PresenceChange::Away(reason) => vec![Identifier(reason)],
            PresenceChange::Available | PresenceChange::Draining => Vec::new(),
        },
        Command::RequestCallback { contact, .. } => vec![Identifier(contact)],
        Command::PlaceHold { reason, .. } => vec![Identifier(reason)],
        Command::SetExternalParticipant { name, .. } => vec![Identifier(name)],
        Command::ChangeTags { add, .. } => vec![Tags(add)],
        Command::UpdateConversation { update, .. } => {
            let mut all = vec![AttributeChanges(&mut update.attributes), Tags(&mut update.add_tags)];
            all.extend(update.disposition.iter_mut().map(|text| Text(text, NAME_MAX_BYTES)));
            all
        }
        // A part of a file cannot be read on its own. The email channel redacts its files before it stores them.
        Command::AppendFile { .. } => Vec::new(),
        // These contain only configuration, IDs, numbers and text that kaiwa writes.
        Command::PutTenant { .. }
        | Command::PutQueue { .. }
        | Command::RemoveQueue { .. }
        | Command::PutSkill { .. }
        | Command::RemoveSkill { .. }
        | Command::PutAgent { .. }
        | Command::RemoveAgent { .. }
        | Command::SetAgentDisabled { .. }
        | Command::PutRules { .. }
        | Command::MarkRead { .. }
        | Command::Pause { .. }
        | Command::Resume { .. }
        | Command::Reopen { .. }
        | Command::CustomerLeft { .. }
        | Command::CustomerReturned { .. }
        | Command::CustomerConnected { .. }
        | Command::OverrideConversation { .. }
        | Command::Transfer { .. }
        | Command::Pull { .. }
        | Command::AssignManually { .. }
        | Command::MergeConversations { .. }
        | Command::SignOut { .. }
        | Command::ConnectionsLost { .. }
        | Command::ConnectionsBack { .. }
        | Command::AcceptOffer { .. }
        | Command::ExtendWrapUp { .. }
        | Command::Offer { .. }
        | Command::Fire { .. }
        | Command::OfferToMany { .. }
        | Command::ShareRing { .. }
        | Command::ActivatePolicy { .. }
        | Command::PutRouting { .. }
        | Command::PutCalendar { .. }
        | Command::RemoveCalendar { .. }
        | Command::ExtendCalendar { .. }
        | Command::ExtendDays { .. }
        | Command::Invite { .. }
        | Command::AnswerInvitation { .. }
        | Command::JoinAs { .. }
        | Command::LeaveConversation { .. }
        | Command::RemoveParticipant { .. }
        | Command::CompleteTransfer { .. }
        | Command::Schedule { .. }
        | Command::CancelSchedule { .. }
        | Command::ChangeResources { .. }
        | Command::Checkpoint { .. }
        | Command::Identify { .. }
        | Command::FinishFile { .. }
        | Command::RemoveFile { .. }
        | Command::DeleteFile { .. }
        | Command::ReleaseFiles { .. }
        | Command::InitializeKeys { .. }
        | Command::Erase { .. }
        | Command::PurgeBefore { .. }
        | Command::Privacy(_)
        | Command::Redact(_)
        | Command::ReleaseHold { .. }
        | Command::Restore { .. }
        | Command::SkipRestore { .. }
        | Command::ChangeChannel(_)
        | Command::WriteRecords(_)
        | Command::CountRepeats(_)
        | Command::UpdateArchive { .. }
        | Command::SetQuotas { .. }
        | Command::DeleteTenant
        | Command::RecordView { .. }
        | Command::RecordChange { .. }
        | Command::MarkMentionsSeen { .. }
        | Command::ChangeGrant { .. }
        | Command::SetRatingExcluded { .. }
        | Command::PutView { .. }
        | Command::RequestHuman { .. }
        | Command::Reroute { .. }
        | Command::SetPushSubscription { .. } => Vec::new(),
    }
}

fn transaction_text(transaction: &mut routing::command::Transaction) -> Vec<UserText<'_>> {
    let entries = transaction.entries.iter_mut().map(|(_, it)| (&it.kind, &mut it.json));
    let events = transaction.events.iter_mut().map(|it| (&it.kind, &mut it.json));
    let documents = entries.chain(events).map(|(kind, json)| {
        let verbatim = transaction.verbatim_fields.get(kind.as_str());
        UserText::Json(json, verbatim.copied().unwrap_or_default())
    });
    transaction
        .command
        .iter_mut()
        .flat_map(user_text)
        .chain(documents)
        .collect()
}

fn automation_text(command: &mut AutomationCommand) -> Vec<UserText<'_>> {
    let plan = match command {
        AutomationCommand::RunRule(run) => &mut run.plan,
        AutomationCommand::RunMacro(run) => &mut run.plan,
        AutomationCommand::ReceiveEvent { event, .. } => {
            return vec![UserText::Json(&mut event.json, &EVENT_STRUCTURE)];
        }
        AutomationCommand::Advance(_) | AutomationCommand::AdoptRule { .. } | AutomationCommand::Release { .. } => {
            return Vec::new();
        }
    };
    let mut found = Vec::new();
    for step in &mut plan.steps {
        match &mut step.operation {
            Operation::Update(update) | Operation::UnverifiedUpdate(update) => {
                found.push(UserText::AttributeChanges(&mut update.attributes))
            }
            Operation::Reply(body) | Operation::Note(body) => found.push(UserText::Body(body)),
            Operation::Start(start) => found.extend([
                UserText::Attributes(&mut start.attributes),
                UserText::Body(&mut start.body),
            ]),
            Operation::CallWebhook(_) | Operation::Fail(_) => {}
        }
    }
    found
}

fn file_name(name: &mut String) -> Vec<UserText<'_>> {
    // The reserved name restricts the file to staff.
    if name.as_str() == routing::conversation::files::ORIGINAL_EMAIL {
        return Vec::new();
    }
    vec![UserText::Text(name, routing::limits::FILE_NAME_MAX_BYTES)]
}

fn start_text<'a>(
    attributes: &'a mut BTreeMap<String, Value>,
    tags: &'a mut BTreeSet<String>,
    message: &'a mut Option<Body>,
    callback: &'a mut Option<String>,
) -> Vec<UserText<'a>> {
    let mut found = vec![UserText::Attributes(attributes), UserText::Tags(tags)];
    found.extend(message.as_mut().map(UserText::Body));
    found.extend(callback.as_mut().map(UserText::Identifier));
    found
}

fn imported_text(conversation: &mut ImportedConversation) -> Vec<UserText<'_>> {
    let mut found = Vec::new();
    for (_, entry) in &mut conversation.entries {
        if let ImportedEntry::Message { body, .. } | ImportedEntry::Note { body, .. } = entry {
            found.push(UserText::Body(body));
        }
    }
    if let Some(summary) = &mut conversation.summary {
        found.push(UserText::Attributes(&mut summary.attributes));
        found.push(UserText::Tags(&mut summary.tags));
        let disposition = summary.disposition.as_mut();
        found.extend(disposition.map(|text| UserText::Text(text, NAME_MAX_BYTES)));
        if let Some((_, Some(comment))) = &mut summary.rating {
            found.push(UserText::Text(comment, SURVEY_COMMENT_MAX_BYTES));
        }
        found.extend(summary.contact.iter_mut().flat_map(contact_text));
    }
    found
}

fn turn_text(turn: &mut Turn) -> Vec<UserText<'_>> {
    let mut found = vec![
        UserText::AttributeChanges(&mut turn.attributes),
        UserText::Tags(&mut turn.tags),
    ];
    if let Some((.., actions)) = &mut turn.owner {
        found.extend(actions.messages.iter_mut().chain(&mut actions.note).map(UserText::Body));
        let flow = actions.state.as_mut().and_then(|state| state.flow.as_mut());
        // The question comes from a stored message, but joining its lines can reveal a number.
        found.extend(flow.map(|flow| UserText::Identifier(&mut flow.state.question)));
    }
    found
}

fn contact_text(update: &mut ContactUpdate) -> Vec<UserText<'_>> {
    match update {
        ContactUpdate::Fields(fields) => vec![UserText::AttributeChanges(fields)],
        ContactUpdate::Feedback(feedback) => match &mut feedback.kind {
            FeedbackKind::Survey { comments, .. } => {
                let answers = comments.values_mut();
                answers
                    .map(|text| UserText::Text(text, SURVEY_COMMENT_MAX_BYTES))
                    .collect()
            }
            FeedbackKind::Order { .. } | FeedbackKind::Review(_) => Vec::new(),
        },
        ContactUpdate::Address { .. } | ContactUpdate::Merge { .. } => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use routing::command::{Author, Principal};
    use routing::ids::{Channel, ConversationId, CustomerId, FileId};
    use serde_json::json;

    use super::*;

    const CARD: &str = "4111 1111 1111 1111";
    const CONVERSATION: ConversationId = ConversationId(1);

    fn redacted(mut command: Command) -> Command {
        let rules = json!([{"card_numbers": true}, {"pattern": "KD-[0-9]+", "replacement": "[a \"customer\" number]"}]);
        let rules = Redactor::from_iter(serde_json::from_value::<Vec<RedactionRule>>(rules).unwrap());
        user_text(&mut command).into_iter().for_each(|text| text.redact(&rules));
        command
    }

    fn message(media_type: &str, text: String) -> Command {
        let media_type = media_type.to_owned();
        Command::PostMessage {
            conversation: CONVERSATION,
            author: Author::Customer,
            body: Body { media_type, text },
        }
    }

    fn redacted_text(command: Command) -> String {
        let Command::PostMessage { body, .. } = redacted(command) else {
            unreachable!()
        };
        body.text
    }

    #[test]
    fn no_command_keeps_a_card_number() {
        let (conversation, card) = (CONVERSATION, || CARD.to_owned());
        let customer = CustomerId("ann".to_owned());
        let by = Principal::Customer(customer.clone());
        let fields = BTreeMap::from([
            (card(), Some(Value::Text(card()))),
            ("number".to_owned(), Some(Value::Number(4_111_111_111_111_111))),
        ]);
        for command in [
            message("text/html", "<b>4111</b> 1111 1111 1111".to_owned()),
            Command::SetAttributes {
                conversation,
                attributes: fields.clone(),
            },
            Command::UpdateContacts {
                updates: vec![(customer, ContactUpdate::Fields(fields))],
                by: by.clone(),
            },
            Command::BeginFile {
                file: FileId(1),
                conversation,
                by,
                name: format!("{CARD}.png"),
                bytes: 1,
                role: routing::conversation::files::FileRole::Message,
            },
            Command::Close {
                conversation,
                by: Author::System,
                disposition: Some(card()),
                resolved: None,
            },
            Command::RequestCallback {
                conversation,
                by: Author::Customer,
                contact: card(),
            },
            Command::Rate {
                conversation,
                rating: 5,
                comment: Some(card()),
            },
            Command::UpdateConversation {
                conversation,
                editor: routing::helpdesk::Editor {
                    by: routing::command::Principal::Admin("root".to_owned()),
                    supervising: true,
                },
                update: Box::new(routing::helpdesk::Update {
                    attributes: [("subject".to_owned(), Some(routing::command::Value::Text(card())))].into(),
                    add_tags: [card()].into(),
                    disposition: Some(card()),
                    ..Default::default()
                }),
            },
            Command::ChangeTags {
                conversation,
                add: [card()].into(),
                remove: BTreeSet::new(),
            },
        ] {
            let stored = format!("{:?}", redacted(command));
            assert!(stored.contains("****") && !stored.contains("4111"), "{stored}");
        }
    }

    #[test]
    fn patterns_skip_token_attributes_and_callback_numbers() {
        let attributes = [("topic", "KD-1"), ("token.id", "KD-2")];
        let start = Command::StartConversation {
            conversation: CONVERSATION,
            channel: Channel("web_chat".to_owned()),
            customer: CustomerId("ann".to_owned()),
            attributes: attributes
                .map(|(name, text)| (name.to_owned(), Value::Text(text.to_owned())))
                .into(),
            tags: BTreeSet::new(),
            classification: Default::default(),
            message: None,
            schedule: None,
            callback: Some("KD-3".to_owned()),
        };
        let stored = format!("{:?}", redacted(start));
        assert_eq!(
            ["KD-1", "KD-2", "KD-3"].map(|id| stored.contains(id)),
            [false, true, true]
        );
    }

    #[test]
    fn a_form_answer_is_redacted_in_both_of_its_forms() {
        for pattern in ["4711", "^4711$", "PIN: [0-9]+"] {
            let rule: RedactionRule = serde_json::from_value(json!({"pattern": pattern, "replacement": "X"})).unwrap();
            let rules: Redactor = std::iter::once(rule).collect();
            let answer = json!({"to": 3, "fields": {"value": "4711", "city": "Oslo"}});
            let mut stored = json!({"text": "PIN: 4711\nCity: Oslo", "answer": answer}).to_string();
            redact_rich(&rules, &mut stored);
            assert!(!stored.contains("4711"), "{stored}");
            assert_eq!(
                RichMessage::parse(&stored).unwrap().answer.unwrap().fields["city"],
                "Oslo"
            );
        }
    }

    #[test]
    fn option_values_survive_redaction() {
        let question = json!({"options": {"items": [{"value": "KD-1", "label": "KD-2"}]}});
        for rich in [
            question,
            json!({"text": "KD-2", "answer": {"to": 3, "values": ["KD-1"]}}),
        ] {
            let stored = redacted_text(message(RICH, rich.to_string()));
            assert!(stored.contains("KD-1") && !stored.contains("KD-2"), "{stored}");
        }
    }

    #[test]
    fn only_a_template_has_exempt_names() {
        let rich = json!({"text": "Hello", "form": [{"name": "KD-1"}], "sticker": {"language": "KD-2"}});
        let stored = redacted_text(message(RICH, rich.to_string()));
        assert!(!stored.contains("KD-"), "{stored}");
    }

    #[test]
    fn escapes_in_an_unsupported_payload_do_not_hide_a_match() {
        let rule: RedactionRule = serde_json::from_value(json!({"pattern": "KD-[0-9]+", "replacement": "X"})).unwrap();
        let rules: Redactor = std::iter::once(rule).collect();
        let event = |text: &str, payloads: [&str; 2]| {
            let items = payloads.map(|payload| json!({"type": "unsupported", "kind": "poll", "payload": payload}));
            json!({"action": {"type": "message", "message": {"text": text, "items": items}}}).to_string()
        };
        let mut stored = event("KD-1", [r#"{"note":"KD\u002d2"}"#, "not JSON: KD-3"]);
        UserText::Chat(&mut stored).redact(&rules);
        let expected = event("X", [r#"{"note":"X"}"#, "not JSON: X"]);
        assert_eq!(ChatDetails::decode(&stored), ChatDetails::decode(&expected));
    }

    #[test]
    fn redacted_messages_stay_valid() {
        let rich =
            json!({"text": "KD-1", "cards": [{"title": "4111 1111\n1111 1111", "link": "https://KD-1.example"}]});
        let rich = RichMessage::parse(&redacted_text(message(RICH, rich.to_string()))).unwrap();
        assert_eq!(rich.text.as_deref(), Some("[a \"customer\" number]"));
        assert_eq!(rich.cards[0].title.as_deref(), Some("**** ****\n**** 1111"));
        let template = json!({"name": "KD-1", "language": "en", "values": {"body.name": "KD-2"}});
        let rich = json!({"text": "Ready", "template": template});
        let rich = RichMessage::parse(&redacted_text(message(RICH, rich.to_string()))).unwrap();
        let template = rich.template.unwrap();
        assert_eq!(template.name, "KD-1");
        assert_eq!(template.values["body.name"], "[a \"customer\" number]");
        let full = message("text/plain", "KD-1".repeat(BODY_MAX_BYTES / 4));
        assert_eq!(redacted_text(full).len(), BODY_MAX_BYTES);
    }
}
