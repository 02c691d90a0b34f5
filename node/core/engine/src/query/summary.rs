//! The details that a list shows with a conversation: the contact's name, a preview, and whether it is unread.
//!
//! They are read with the conversation and never stored, so redaction and erasure apply to them at once.

use std::io;

use protocol::access::{Identity, Permission};
use protocol::inbox::{MessagePreview, PreviewSource};
use routing::command::{Author, Body, MARKED_UNREAD, Reader, Value};
use routing::conversation::files::ORIGINAL_EMAIL;
use routing::conversation::rich::RICH;
use routing::event::{ConversationView, DELETED, Entry, EntryKind};
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, ConversationId, Seq};
use routing::platform::contacts::NAME;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::customers::Profile;
use super::replica::{Replica, internal};
use crate::message_text::text_and_choices;

/// The length of the transcript's start in which to look for the [`first_question`].
pub const FIRST_QUESTION_ENTRIES: usize = 16;
const PREVIEW_CHARS: usize = 160;
/// The lengths of the transcript's end in which to look for a message. In an ongoing chat, the first is enough.
const TAIL_ENTRIES: [usize; 3] = [1, 6, 64];

/// The member of staff or API key for whom a list is built.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ListReader {
    /// The agent whose read position counts, or `None` for a key.
    pub agent: Option<AgentId>,
    /// Whether contacts' fields may be shown and searched.
    pub reads_contacts: bool,
}

impl From<&Identity> for ListReader {
    fn from(identity: &Identity) -> Self {
        Self {
            agent: identity.agent(),
            reads_contacts: identity.has(Permission::ContactsRead),
        }
    }
}

/// The details that a list shows with a conversation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowSummary {
    /// The contact's `name` field, else the name that the customer gave, else their address.
    pub contact_name: Option<String>,
    /// The latest message or note, or `None` if there is none or its archive segment cannot be read.
    pub preview: Option<MessagePreview>,
    /// Whether the conversation is unresolved, and is marked as unread or has an unanswered customer message that the
    /// reader has not read.
    pub unread: bool,
}

/// Returns the summary of one conversation. It is empty if the conversation does not exist.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Summarize(pub ConversationId, pub ListReader);

impl Summarize {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<RowSummary, EngineError> {
        match replica.conversation(self.0)? {
            Some(view) => replica.summary(&view, self.1),
            None => Ok(RowSummary::default()),
        }
    }
}

impl Replica<'_> {
    /// Summarizes a conversation. Call it directly after loading `view`, so that an archived block is decoded only once.
    pub(crate) fn summary(&self, view: &ConversationView, reader: ListReader) -> Result<RowSummary, EngineError> {
        let (mut tail, mut preview) = (Vec::new(), None);
        for length in TAIL_ENTRIES {
            let after = view.last_seq.saturating_sub(length as u64);
            tail = match self.entries(view.conversation, after, length) {
                // The row is still useful without a preview.
                Err(
                    EngineError::ArchiveCorrupt(_)
                    | EngineError::ArchiveUnavailable(_)
                    | EngineError::Overloaded { .. },
                ) => break,
                entries => entries?,
            };
            preview = latest_preview(&tail);
            // `unread` depends on the customer's latest message, which a note or a bot's reply can follow.
            let may_hide_question = length == 1 && view.awaiting_reply && !tail.iter().any(is_from_customer);
            if after == 0 || (!may_hide_question && preview.as_ref().is_some_and(|(_, is_file)| !is_file)) {
                break;
            }
        }
        // A client may send its receipt for the customer's message, and not for the notices after it.
        let question = tail.iter().rev().find(|entry| is_from_customer(entry));
        let latest = question
            .map_or(Seq::MAX, |entry| entry.seq)
            .min(view.last_seq_for_customer);
        Ok(RowSummary {
            contact_name: match reader.reads_contacts {
                true => self.contact_name(view).map_err(internal)?,
                false => given_name(view),
            },
            preview: preview.map(|(preview, _)| preview),
            unread: reader.agent.is_some_and(|agent| is_unread_at(view, agent, latest)),
        })
    }

    fn contact_name(&self, view: &ConversationView) -> io::Result<Option<String>> {
        // A whole profile takes several scans, and most rows do not need it.
        let saved = self.contacts().saved_name(&view.customer)?;
        match first_not_blank([saved.as_deref()]).or_else(|| stated_name(view)) {
            Some(name) => Ok(Some(name)),
            None => Ok(other_name(view, self.contacts().profile(&view.customer)?.as_ref())),
        }
    }
}

/// Returns the name or address that the customer gave in a conversation, without reading their contact.
pub(super) fn given_name(view: &ConversationView) -> Option<String> {
    stated_name(view).or_else(|| other_name(view, None))
}

/// Returns the first candidate that is not blank.
fn first_not_blank<'a>(candidates: impl IntoIterator<Item = Option<&'a str>>) -> Option<String> {
    let mut names = candidates.into_iter().flatten();
    names.find(|name| !name.trim().is_empty()).map(one_line)
}

fn text_attribute<'a>(view: &'a ConversationView, name: &str) -> Option<&'a str> {
    match view.attributes.get(name) {
        Some(Value::Text(text)) => Some(text),
        _ => None,
    }
}

/// Returns the name in a conversation's token or attributes.
fn stated_name(view: &ConversationView) -> Option<String> {
    // Channels fill in the address if a message carries no name.
    let address = view.customer.address_on(&view.channel.0);
    let name = text_attribute(view, NAME).filter(|name| Some(*name) != address);
    first_not_blank([text_attribute(view, "token.name"), name])
}

/// Returns what to call a customer who has neither a saved nor a stated name.
fn other_name(view: &ConversationView, profile: Option<&Profile>) -> Option<String> {
    let attribute = |name| text_attribute(view, name);
    first_not_blank([
        profile.and_then(Profile::name),
        view.customer.address_on(&view.channel.0),
        attribute("token.email"),
        attribute("email"),
        attribute("phone"),
        profile
            .and_then(|profile| profile.addresses.keys().next())
            .map(|(_, address)| address.as_str()),
        view.callback.as_deref(),
    ])
}

fn is_from_customer(entry: &Entry) -> bool {
    source(entry) == Some(PreviewSource::Customer)
}

/// Returns [`RowSummary::unread`] without reading the transcript. It depends only on the agent's own cursors, so a
/// colleague's reading changes nothing.
pub(crate) fn is_unread(view: &ConversationView, agent: AgentId) -> bool {
    is_unread_at(view, agent, view.last_seq_for_customer)
}

/// Like [`is_unread`], if `latest` is the last entry that needs reading.
fn is_unread_at(view: &ConversationView, agent: AgentId, latest: Seq) -> bool {
    let own = [Reader::Agent(agent), Reader::Inbox(agent)];
    let mut cursors = view.read.iter().filter(|(reader, _)| own.contains(reader));
    let has_news = view.awaiting_reply && !cursors.any(|(_, seq)| *seq >= latest);
    let is_marked = view.read.contains(&(Reader::Inbox(agent), MARKED_UNREAD));
    view.status != ConversationStatus::Resolved && (has_news || is_marked)
}

/// Returns the side that wrote an entry, or `None` if a person would not call the entry a message.
fn source(entry: &Entry) -> Option<PreviewSource> {
    match &entry.kind {
        EntryKind::File { name, .. } if name == ORIGINAL_EMAIL => None,
        kind if kind.is_deleted() => None,
        kind if protocol::audio_notes::transcript_of(kind).is_some() => Some(PreviewSource::Customer),
        // An automatic note would hide the customer's question.
        EntryKind::Note {
            by: routing::command::Principal::Admin(name),
            ..
        } if name == routing::platform::automation::ACTOR || name == protocol::audio_notes::ACTOR => None,
        EntryKind::Note { .. } | EntryKind::File { private: true, .. } => Some(PreviewSource::Note),
        EntryKind::Message { author, .. } | EntryKind::File { author, .. } => match author {
            Author::System => None,
            Author::Customer | Author::External { .. } | Author::ThirdParty { .. } => Some(PreviewSource::Customer),
            Author::Agent { .. } | Author::Participant { .. } | Author::Supervisor(_) => Some(PreviewSource::Staff),
        },
        _ => None,
    }
}

/// The time within which a file counts as an attachment of the message before it.
const ATTACHMENT_WINDOW_MS: u64 = 60_000;

/// Returns the preview of the latest message, and whether it is a file name. Attachments follow their message, which
/// says more than their names do.
fn latest_preview(entries: &[Entry]) -> Option<(MessagePreview, bool)> {
    let mut previews = entries.iter().rev().filter_map(|entry| {
        let from = source(entry)?;
        let (text, is_file) = match &entry.kind {
            // A message that the customer deleted still awaits a response, so `source` counts it.
            EntryKind::Message { body, .. } if body.text == DELETED => return None,
            EntryKind::Message { body, .. } | EntryKind::Note { body, .. } => (one_line(&own_text(body)?), false),
            EntryKind::File { name, .. } => (one_line(name), true),
            _ => return None,
        };
        // Channels store a dash for a message that has only attachments.
        (!matches!(text.as_str(), "" | "–")).then_some((
            MessagePreview {
                text,
                from,
                at_ms: entry.at_ms,
            },
            is_file,
        ))
    });
    let (latest, is_file) = previews.next()?;
    let mut same_side = previews.take_while(|(earlier, _)| {
        earlier.from == latest.from && latest.at_ms.saturating_sub(earlier.at_ms) <= ATTACHMENT_WINDOW_MS
    });
    let message = if is_file {
        same_side.find(|(_, is_file)| !is_file)
    } else {
        None
    };
    Some(message.unwrap_or((latest, is_file)))
}

/// Returns the text of the customer's first message among `entries`, as one short line.
pub fn first_question(entries: &[Entry]) -> Option<String> {
    let own = entries.iter().filter(|entry| is_from_customer(entry));
    let mut previews = own.filter_map(|entry| latest_preview(std::slice::from_ref(entry)));
    previews.find(|(_, is_file)| !is_file).map(|(preview, _)| preview.text)
}

/// Like [`plain_text`], without the lines that quote another message, unless the body has nothing else.
fn own_text(body: &Body) -> Option<String> {
    // Rendered Markdown marks only the first line of a quote, so the source is filtered.
    let is_quoted = |line: &str| line == ">" || line.starts_with("> ") || line.starts_with(">>");
    if !body.text.lines().any(is_quoted) {
        return plain_text(body);
    }
    let lines: Vec<_> = body.text.lines().filter(|line| !is_quoted(line)).collect();
    let own = Body {
        media_type: body.media_type.clone(),
        text: lines.join("\n"),
    };
    plain_text(&own)
        .filter(|text| !text.trim().is_empty())
        .or_else(|| plain_text(body))
}

/// Returns a body as plain text, or `None` if it is data for a program.
fn plain_text(body: &Body) -> Option<String> {
    let is_readable = [RICH, "text/plain", text::markdown::MEDIA_TYPE]
        .iter()
        .any(|known| body.media_type.starts_with(known));
    let (text, choices) = is_readable.then(|| text_and_choices(&body.into()))?;
    Some(if text.is_empty() { choices.join(", ") } else { text })
}

/// Collapses whitespace and shortens the text to [`PREVIEW_CHARS`].
fn one_line(text: &str) -> String {
    let words = text
        .split_whitespace()
        .flat_map(|word| std::iter::once(' ').chain(word.chars()));
    words.skip(1).take(PREVIEW_CHARS).collect()
}

#[cfg(test)]
mod tests {
    use routing::ids::FileId;

    use super::*;

    #[test]
    fn a_preview_skips_quoted_lines() {
        let markdown = text::markdown::MEDIA_TYPE;
        for (media_type, source, expected) in [
            (
                markdown,
                "> When?\n>\n> And where?\n\n**Monday**, here.",
                "Monday, here.",
            ),
            ("text/plain", "Yes.\r\n> Blue?\r\n>> A mug", "Yes."),
            ("text/plain", ">5 kg\nin total", ">5 kg in total"),
            ("text/plain", "> Only a quote", "> Only a quote"),
        ] {
            let body = Body {
                media_type: media_type.to_owned(),
                text: source.to_owned(),
            };
            let entry = Entry {
                conversation: ConversationId(1),
                seq: 1,
                prev_for_customer: 0,
                at_ms: 0,
                kind: EntryKind::Message {
                    author: Author::Customer,
                    body,
                },
                by: None,
            };
            assert_eq!(latest_preview(&[entry]).unwrap().0.text, expected);
        }
    }

    #[test]
    fn a_preview_has_the_time_of_the_entry_that_it_shows() {
        let entry = |at_ms, kind| Entry {
            conversation: ConversationId(1),
            seq: 1,
            prev_for_customer: 0,
            at_ms,
            kind,
            by: None,
        };
        let message = EntryKind::Message {
            author: Author::Customer,
            body: Body {
                media_type: "text/plain".to_owned(),
                text: "Here it is".to_owned(),
            },
        };
        let file = EntryKind::File {
            author: Author::Customer,
            file: FileId(1),
            name: "receipt.pdf".to_owned(),
            media_type: "application/pdf".to_owned(),
            bytes: 1,
            private: false,
        };
        for (file_ms, expected) in [(2_000, ("Here it is", 1_000)), (90_000, ("receipt.pdf", 90_000))] {
            let entries = [entry(1_000, message.clone()), entry(file_ms, file.clone())];
            let (preview, _) = latest_preview(&entries).unwrap();
            assert_eq!((preview.text.as_str(), preview.at_ms), expected);
        }
    }
}
