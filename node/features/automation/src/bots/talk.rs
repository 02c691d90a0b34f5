//! The working state of one bot turn. Flows and webhook bots read their input from it and add their actions to it.

use std::collections::{BTreeMap, BTreeSet};

use engine::measures::HandoffReason;
use engine::message_text::{RICH, text_and_choices};
use protocol::attribute::Attribute;
use protocol::attribute::origin::for_rules;
use protocol::attribute::reserved::{self, HANDOFF_REASON, Writer};
use protocol::frames::Text;
use routing::command::{Author, Body, STAFF_ATTRIBUTES, Value as AttributeValue};
use routing::conversation::turn::{BotActions, BotOutcome, MESSAGES_MAX};
use routing::event::{Entry, EntryKind};
use routing::ids::{QueueId, TenantId};
use routing::limits::ATTRIBUTE_VALUE_MAX_BYTES;
use routing::trust::{AttributeTrust, Trust};
use serde_json::{Value, json};

use super::notices::Notice;

/// The inputs of one bot turn and the actions collected so far.
pub(crate) struct BotTurn {
    pub tenant: TenantId,
    pub channel: String,
    pub language: String,
    /// The queue for handoffs to human agents.
    pub people: QueueId,
    /// The messages that the customer has sent since the last reply to them.
    pub messages: Vec<String>,
    /// The conversation attributes, including this turn's changes.
    pub attributes: BTreeMap<String, AttributeValue>,
    pub trust: TurnTrust,
    pub moves: BotActions,
    /// The names of the reserved attributes that the bot tried to change.
    pub skipped: BTreeSet<String>,
    /// The name of an article that the customer voted on, and whether they found it helpful.
    pub vote: Option<(String, bool)>,
}

/// The trust in the attributes of a [`BotTurn`].
pub(crate) struct TurnTrust {
    /// The trust in all `staff.` attributes, including this turn's changes.
    pub all: AttributeTrust,
    /// The trust that this turn's writes have stated, by stored name. Any other change is stored as unverified.
    pub stated: BTreeMap<String, Trust>,
    /// Whether the log version can store `stated`. Until it can, bots work as in release 1.0.
    pub is_recorded: bool,
}

impl TurnTrust {
    pub(crate) fn new(all: AttributeTrust, is_recorded: bool) -> Self {
        Self {
            all,
            stated: BTreeMap::new(),
            is_recorded,
        }
    }
}

impl BotTurn {
    pub(crate) fn text(&self) -> String {
        self.messages.join("\n")
    }

    /// Returns two JSON objects: all conversation attributes, and only the trusted ones. Both use the same format as
    /// the input to routing rules.
    pub(crate) fn known(&self) -> [Value; 2] {
        <[_; 2]>::from(for_rules(&self.attributes, &self.trust.all)).map(|all| {
            all.into_iter()
                .map(|(name, value)| (name, json!(Attribute::from(value))))
                .collect()
        })
    }

    /// Sets the attribute `name` to a value that the customer provided, or removes it if `value` is `null`.
    pub(crate) fn set(&mut self, name: String, value: Value) -> Result<(), String> {
        self.write(name, value, Trust::Unverified)
    }

    fn write(&mut self, name: String, value: Value, trust: Trust) -> Result<(), String> {
        let value: Option<Attribute> = serde_json::from_value(value)
            .map_err(|_| format!("attribute `{name}` must be a string, a number or a boolean"))?;
        if name.starts_with(STAFF_ATTRIBUTES) {
            let trust = match value {
                // A removed attribute must not weaken the others.
                None => Trust::Verified,
                Some(_) if self.trust.is_recorded => trust,
                Some(_) => Trust::Unstated,
            };
            self.trust.all.set(&name, trust);
            self.trust.stated.insert(name.clone(), trust);
        }
        match value.map(AttributeValue::from) {
            Some(AttributeValue::Text(text)) => self.attributes.insert(name, attribute(&text)),
            Some(other) => self.attributes.insert(name, other),
            None => self.attributes.remove(&name),
        };
        Ok(())
    }

    /// Like [`Self::set`], for a `staff.` attribute whose `name`, without the prefix, the bot's author chose. `trust` is
    /// that of the weakest source of `value`.
    ///
    /// A change to a reserved attribute is recorded in [`Self::skipped`]. The turn continues, because a bot from before
    /// the name was reserved must still serve its customers.
    pub(crate) fn set_for_staff(&mut self, name: &str, value: Value, trust: Trust) -> Result<(), String> {
        let name = format!("{STAFF_ATTRIBUTES}{name}");
        let Err(error) = reserved::check(Writer::Bot, &name) else {
            return self.write(name, value, trust);
        };
        if json!(self.attributes.get(&name).map(Attribute::from)) != value {
            tracing::warn!(tenant = %self.tenant, %error, "a bot tried to set a reserved attribute");
            self.skipped.insert(name);
        }
        Ok(())
    }

    /// Adds the skipped attributes to the turn's internal note. Call it last, because a handoff replaces the note.
    pub(crate) fn note_skipped(&mut self) {
        let Some(notice) = skipped_notice(&self.skipped) else {
            return;
        };
        match &mut self.moves.note {
            Some(note) => note.text += &format!("\n{notice}"),
            None => self.moves.note = Some(Text::plain(notice).into()),
        }
    }

    pub(crate) fn say(&mut self, text: &str, choices: &[String]) {
        self.moves.messages.push(match choices.is_empty() {
            true => Text::plain(text).into(),
            false => Body {
                media_type: RICH.to_owned(),
                text: json!({ "text": text, "choices": choices }).to_string(),
            },
        });
    }

    /// Adds a built-in message, unless the turn has no room for it.
    pub(crate) fn say_notice(&mut self, notice: Notice) {
        if self.moves.messages.len() < MESSAGES_MAX {
            self.say(&notice.text(&self.language), &[]);
        }
    }

    /// Ends the turn with a handoff to the bot's handoff queue, and records the reason for reports.
    pub(crate) fn hand_off(&mut self, reason: HandoffReason) {
        self.attributes
            .insert(HANDOFF_REASON.to_owned(), attribute(reason.as_str()));
        self.moves.then = BotOutcome::Handoff {
            queue: self.people,
            agent: None,
        };
    }

    /// Hands off where the bot's author did not plan it. Tells the customer, and leaves `why` in an internal note. Pending
    /// messages are kept, and other pending actions are discarded.
    pub(crate) fn hand_off_with_note(&mut self, reason: HandoffReason, why: &str) {
        self.moves = BotActions {
            messages: std::mem::take(&mut self.moves.messages),
            note: Some(Text::plain(format!("Handed off by the bot: {why:.500}.")).into()),
            ..BotActions::default()
        };
        self.say_notice(Notice::Handoff);
        self.hand_off(reason);
    }

    pub(crate) fn hand_off_with_error(&mut self, why: &str) {
        self.hand_off_with_note(HandoffReason::Error, why);
    }

    /// Returns whether one of the customer's new messages asks for a human agent.
    pub(crate) fn requests_human(&self) -> bool {
        self.messages.iter().any(|text| nlu::handoff::requests_human(text))
    }

    pub(crate) fn hand_off_on_request(&mut self) {
        self.hand_off_with_note(HandoffReason::Requested, "the customer requested a human agent");
    }
}

/// Tells staff which reserved attributes a bot could not set. Returns `None` if `names` is empty.
pub(crate) fn skipped_notice(names: &BTreeSet<String>) -> Option<String> {
    let list = Vec::from_iter(names.iter().map(String::as_str)).join(", ");
    (!names.is_empty()).then(|| format!("Reserved attributes were not set: {list:.1000}."))
}

/// Converts `text` to an attribute value, truncating it to the size limit.
pub(crate) fn attribute(text: &str) -> AttributeValue {
    AttributeValue::Text(text[..text.floor_char_boundary(ATTRIBUTE_VALUE_MAX_BYTES)].to_owned())
}

/// Returns `(from_customer, text)` for a message, or `(from_customer, file name)` for a file.
///
/// Returns `None` for any other entry, and for entries from the system, external participants or third parties.
pub(crate) fn message_text(entry: &Entry) -> Option<(bool, String)> {
    let (author, text) = match &entry.kind {
        EntryKind::Message { author, body } => (
            author,
            text_and_choices(&Text {
                media_type: body.media_type.clone(),
                text: body.text.clone(),
            })
            .0,
        ),
        EntryKind::File { author, name, .. } if entry.kind.for_customer() => (author, name.clone()),
        _ => return None,
    };
    (!matches!(
        author,
        Author::System | Author::External { .. } | Author::ThirdParty { .. }
    ))
    .then_some((*author == Author::Customer, text))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bot_skips_reserved_attributes_and_leaves_a_note() {
        let labeled = (reserved::LABELED.to_owned(), attribute("by a model"));
        let mut turn = BotTurn {
            tenant: TenantId(1),
            channel: "web_chat".to_owned(),
            language: "en".to_owned(),
            people: QueueId(1),
            messages: Vec::new(),
            attributes: [labeled.clone()].into(),
            trust: TurnTrust::new(AttributeTrust::new(), true),
            moves: BotActions::default(),
            skipped: BTreeSet::new(),
            vote: None,
        };
        turn.set_for_staff("language", json!("ja"), Trust::Verified).unwrap();
        turn.set_for_staff("labelled", json!("by a model"), Trust::Verified)
            .unwrap();
        assert!(turn.skipped.is_empty(), "an unchanged value is not reported");

        turn.set_for_staff("transcript_of", json!("conv_1"), Trust::Verified)
            .unwrap();
        turn.set_for_staff("labelled", Value::Null, Trust::Verified).unwrap();
        let language = (reserved::LANGUAGE.to_owned(), attribute("ja"));
        assert_eq!(turn.attributes, BTreeMap::from([labeled, language]));
        turn.hand_off_with_error("step 2 failed");
        turn.note_skipped();
        assert_eq!(
            turn.moves.note.unwrap().text,
            "Handed off by the bot: step 2 failed.\nReserved attributes were not set: staff.labelled, staff.transcript_of."
        );
    }
}
