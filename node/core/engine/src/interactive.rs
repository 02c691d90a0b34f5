//! Interactive messages: their plain-text form, and the checks that the state machine cannot make because they need
//! the transcript or the time zone database. [`routing::conversation::rich`] defines their structure.
//!
//! An interactive message and its answer are ordinary messages whose text is JSON. The state machine checks their
//! structure and their author. The receiving node checks an answer against its question before proposing it. Nothing
//! else is stored: clients derive from the transcript whether a question is answered.

mod answer;
mod plain;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use routing::command::Author;
use routing::conversation::rich::{RichAnswer, RichMessage};
use routing::event::{Entry, EntryKind};

pub(crate) use self::answer::describe;
pub(crate) use self::plain::text_and_choices;

/// Parses a rich message like [`RichMessage::parse`], and also checks that its time zone and dates exist.
///
/// # Errors
/// Returns a reason that names the first invalid field.
pub fn parse(text: &str) -> Result<RichMessage, String> {
    let message = RichMessage::parse(text)?;
    if let Some(slots) = &message.slots {
        if TimeZone::get(&slots.time_zone).is_err() {
            return Err("`slots.time_zone` must be an IANA time zone, such as Europe/Berlin".to_owned());
        }
        if let Some(index) = slots
            .items
            .iter()
            .position(|slot| slot.start.parse::<Timestamp>().is_err())
        {
            return Err(format!("`slots.items[{index}].start` is not a valid date and time"));
        }
    }
    Ok(message)
}

/// Returns the content of an entry that is a rich message. Notes and whispers do not count.
pub(crate) fn content(entry: &Entry) -> Option<RichMessage> {
    match &entry.kind {
        EntryKind::Message { body, .. } => RichMessage::of(&body.media_type, &body.text),
        _ => None,
    }
}

/// Returns the answer that a customer's message gives. `earlier` are the entries before it.
///
/// On channels without controls, customers reply with text. It counts as an answer if it is the label of a
/// choice in the last message from the business.
pub fn answer_in(entry: &Entry, earlier: &[Entry]) -> Option<RichAnswer> {
    let EntryKind::Message {
        author: Author::Customer,
        body,
    } = &entry.kind
    else {
        return None;
    };
    if let Some(message) = content(entry) {
        return message.answer;
    }
    let question = earlier
        .iter()
        .rfind(|entry| matches!(&entry.kind, EntryKind::Message { author, .. } if *author != Author::Customer))?;
    Some(RichAnswer {
        to: question.seq,
        values: answer::recognize(&content(question)?, &body.text)?,
        fields: Default::default(),
    })
}
