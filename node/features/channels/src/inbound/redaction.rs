//! Removes a chat message's content from the entries that repeat it: its details, its edits, quotes of it and
//! an AI agent's summary.

use engine::AppState;
use engine::query::{self, FileState};
use engine::service::privacy::RedactEntry;
use engine::service::request_key::RequestKey;
use protocol::access::Identity;
use protocol::audio_notes::transcript_of;
use protocol::frames::Text;
use protocol::messaging::{ChatAction, ChatDetails};
use routing::command::{Author, Command, RedactedKind, Redaction};
use routing::conversation::chat::ChannelEvent;
pub use routing::event::PLACEHOLDER;
use routing::event::{Entry, EntryKind};
use routing::ids::{ConversationId, Seq, TenantId};
use routing::limits::BODY_MAX_BYTES;
use routing::platform::keys::Slot;
use runtime::problem::Problem;

use crate::entries_after;

/// How the lines of an AI agent's handoff note begin that can quote or paraphrase a message. The note starts with the
/// first. The `automation` crate writes these notes, and tests that they are recognized.
const HANDOFF_LABELS: [&str; 3] = ["Handed off by the AI agent: ", "AI summary: ", "The customer wrote: "];

/// Redacts the copies of an entry in other conversations, but not the entry. The feature that makes them installs it.
#[derive(Clone, Copy)]
pub struct SplitRedactor(pub RedactEntry);

/// What a redaction removes from an entry.
#[derive(Clone, Copy)]
pub enum Removal<'a> {
    /// All of its content.
    Whole,
    /// What this function removes from each of its texts.
    Part(&'a (dyn Fn(&mut String) + Sync)),
}

impl Removal<'_> {
    /// Returns the entry that replaces `event`.
    pub fn apply(self, event: &ChannelEvent) -> RedactedKind {
        let mut details = ChatDetails::decode(&event.details);
        self.edit(&mut details);
        replacement(event, details)
    }

    fn edit(self, details: &mut ChatDetails) {
        match self {
            Self::Whole => details.clear(),
            Self::Part(remove) => details.edit_text(remove),
        }
    }
}

fn replacement(event: &ChannelEvent, details: ChatDetails) -> RedactedKind {
    RedactedKind::ChannelEvent {
        cancels_downloads: details.action.message().is_none_or(|message| message.media.is_empty()),
        event: Box::new(ChannelEvent {
            details: details.encode(),
            ..event.clone()
        }),
    }
}

/// Returns the details of `event` without the content of `target`, or `None` if they have none of it.
fn without(event: &ChannelEvent, target: &Entry, removal: Removal<'_>) -> Option<ChatDetails> {
    let before = ChatDetails::decode(&event.details);
    let mut details = before.clone();
    let is_edit = matches!(details.action, ChatAction::Edit { .. });
    let message = details.action.message_mut()?;
    if event.of == Some(target.seq) {
        // A removed text can span several fields of an item. The message's own entry keeps the rest of them.
        message.text.clear();
        message.items.clear();
        details.abridged = true;
        removal.edit(&mut details);
    } else if event.target == Some(target.seq) && is_edit {
        removal.edit(&mut details);
    } else if event.target == Some(target.seq) {
        message.quote.as_mut()?.text = None;
    } else if let EntryKind::File { file, .. } = &target.kind {
        let index = event.files.iter().position(|listed| listed == file)?;
        let media = message.media.get_mut(index)?;
        (media.name, media.source) = (None, String::new());
    }
    (details != before).then_some(details)
}

/// Redacts the `channel_event` entries, the audio transcript and the handoff notes that repeat content of `target`. The
/// caller replaces `target` afterward.
///
/// # Errors
/// Returns `legal_hold` if the conversation is under a legal hold. After other errors, it is safe to call again.
pub async fn redact_copies(
    state: &AppState,
    identity: &Identity,
    target: &Entry,
    removal: Removal<'_>,
) -> Result<(), Problem> {
    let (tenant, conversation) = (identity.tenant, target.conversation);
    let cleaned = |entry: &Entry| match &entry.kind {
        EntryKind::ChannelEvent(event) => without(event, target, removal).map(|details| replacement(event, details)),
        EntryKind::Note { by, .. } if transcript_of(&entry.kind) == Some(target.seq) => {
            Some(RedactedKind::Note(by.clone()))
        }
        _ => None,
    };
    for listed in entries_after(state, tenant, conversation, 0).await? {
        let seq = listed.seq;
        if cleaned(&listed).is_some()
            && let Some((entry, slot)) = state.query(tenant, query::EntryVersion { conversation, seq }).await?
            && let Some(kind) = cleaned(&entry)
        {
            replace(state, identity, &entry, slot, kind).await?;
        }
    }
    Box::pin(redact_handoff_notes(state, identity, target, removal)).await
}

/// Returns an AI agent's handoff note without what it may have taken from a message, or `None` if `text` is another
/// note or has nothing to remove. A model can reword a message, so its lines go whatever the `removal`.
fn handoff_note_without(text: &str, removal: Removal<'_>) -> Option<String> {
    if !text.starts_with(HANDOFF_LABELS[0]) {
        return None;
    }
    let mut lines = Vec::new();
    for line in text.split('\n') {
        let mut line = line.to_owned();
        if let Some(label) = HANDOFF_LABELS.iter().find(|label| line.starts_with(**label)) {
            line = format!("{label}{PLACEHOLDER}");
        } else if let Removal::Part(remove) = removal {
            remove(&mut line);
        }
        lines.push(line);
    }
    let mut cleaned = lines.join("\n");
    cleaned.truncate(cleaned.floor_char_boundary(BODY_MAX_BYTES));
    (cleaned != text).then_some(cleaned)
}

/// Redacts the reason, the summary and the quotes in the handoff notes of AI agents that could read `target`. The
/// articles, tools and actions remain, because staff must still know what was done.
///
/// # Errors
/// Returns `legal_hold` if there is such a note and the conversation is under a legal hold. After other errors, it is
/// safe to call again.
pub async fn redact_handoff_notes(
    state: &AppState,
    identity: &Identity,
    target: &Entry,
    removal: Removal<'_>,
) -> Result<(), Problem> {
    if !matches!(target.kind, EntryKind::Message { .. } | EntryKind::File { .. }) || !target.kind.for_customer() {
        return Ok(());
    }
    let (tenant, conversation) = (identity.tenant, target.conversation);
    let cleaned = |entry: &Entry| match &entry.kind {
        EntryKind::Note { by, body } => Some((by.clone(), handoff_note_without(&body.text, removal)?)),
        _ => None,
    };
    for listed in entries_after(state, tenant, conversation, target.seq).await? {
        let seq = listed.seq;
        if cleaned(&listed).is_some()
            && let Some((entry, slot)) = state.query(tenant, query::EntryVersion { conversation, seq }).await?
            && let Some((by, text)) = cleaned(&entry)
        {
            let body = Text::plain(text.as_str()).into();
            let redaction = Redaction::new(&entry, slot, RedactedKind::Note(by), body, identity.principal());
            let command = Command::Redact(Box::new(redaction));
            let _ = state.submit(identity, RequestKey::own(), command).await?;
        }
    }
    Ok(())
}

async fn replace(
    state: &AppState,
    identity: &Identity,
    entry: &Entry,
    expected: Option<Slot>,
    kind: RedactedKind,
) -> Result<(), Problem> {
    let body = Text::plain(PLACEHOLDER).into();
    let redaction = Redaction::new(entry, expected, kind, body, identity.principal());
    let command = Command::Redact(Box::new(redaction));
    state.submit(identity, RequestKey::own(), command).await.map(drop)
}

/// Destroys the content and the files of the message `seq`, which its author deleted on the service. That includes
/// their copies in split conversations. A message that kaiwa sent stays on record, and so does one with a copy or an
/// original under a legal hold.
pub(super) async fn apply_deletion(
    state: &AppState,
    tenant: TenantId,
    account: &str,
    conversation: ConversationId,
    seq: Seq,
) -> Result<(), Problem> {
    match delete(state, &Identity::operator(tenant, account), conversation, seq).await {
        Err(problem) if problem.code == "legal_hold" => Ok(()),
        result => result,
    }
}

/// Call this before `target` is replaced, so that a redelivery completes an interrupted deletion.
async fn redact_splits(state: &AppState, identity: &Identity, target: &Entry) -> Result<(), Problem> {
    let Some(SplitRedactor(redact)) = state.extensions.get::<SplitRedactor>().copied() else {
        return Ok(());
    };
    let view = state.view(identity.tenant, target.conversation).await?;
    redact(state, identity, &view, target.seq).await
}

async fn delete(state: &AppState, identity: &Identity, conversation: ConversationId, seq: Seq) -> Result<(), Problem> {
    let tenant = identity.tenant;
    let Some((target, slot)) = state.query(tenant, query::EntryVersion { conversation, seq }).await? else {
        return Ok(());
    };
    let kind = match &target.kind {
        EntryKind::Message {
            author: author @ (Author::Customer | Author::External { .. }),
            body,
        } => (body.text != PLACEHOLDER).then(|| RedactedKind::Message(author.clone())),
        EntryKind::ChannelEvent(event) => Some(Removal::Whole.apply(event))
            .filter(|kind| !matches!(kind, RedactedKind::ChannelEvent { event: cleared, .. } if cleared == event)),
        _ => return Ok(()),
    };
    if kind.is_some() {
        redact_splits(state, identity, &target).await?;
    }
    redact_copies(state, identity, &target, Removal::Whole).await?;
    if let Some(kind) = kind {
        replace(state, identity, &target, slot, kind).await?;
    }
    // The downloads are canceled by now, so no more files can follow.
    let mut files = Vec::new();
    for entry in entries_after(state, tenant, conversation, seq - 1).await? {
        match &entry.kind {
            EntryKind::ChannelEvent(event) => {
                let is_edit = matches!(ChatDetails::decode(&event.details).action, ChatAction::Edit { .. });
                if entry.seq == seq || event.of == Some(seq) || (is_edit && event.target == Some(seq)) {
                    files.extend_from_slice(&event.files);
                }
            }
            EntryKind::File {
                file, author, private, ..
            } if files.contains(file) => {
                redact_splits(state, identity, &entry).await?;
                if let Some(FileState::Whole(head)) = state.query(tenant, query::File(*file)).await? {
                    files::routes::delete_file(state, identity, &head).await?;
                }
                redact_copies(state, identity, &entry, Removal::Whole).await?;
                let kind = match private {
                    true => RedactedKind::Note(identity.principal()),
                    false => RedactedKind::Message(author.clone()),
                };
                replace(state, identity, &entry, None, kind).await?;
            }
            _ => {}
        }
    }
    Ok(())
}
