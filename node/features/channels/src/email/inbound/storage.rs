//! Stores the files of an inbound email after its message is committed.
//!
//! The files have consecutive IDs: the original, the content, and then the attachments. A redelivery finds the first
//! one in the email's entry, and stores only what is missing.

use bytes::Bytes;
use engine::AppState;
use engine::service::request_key::RequestKey;
use files::email::{EmailFile, EmailFileKind};
use protocol::access::Identity;
use protocol::email::EmailContent;
use protocol::frames::Text;
use routing::command::Command;
use routing::conversation::email::{Attachment, Email};
use routing::conversation::files::clean_name;
use routing::event::EntryKind;
use routing::ids::{ConversationId, FileId, Seq};
use routing::limits::BODY_MAX_BYTES;
use runtime::problem::Problem;

use crate::{entries_after, truncate};

/// A file of an inbound email that is not stored yet.
pub(super) struct PendingFile {
    /// The distance of the file's ID from that of the original.
    offset: u128,
    kind: EmailFileKind,
    content: Bytes,
}

fn file_id(original: FileId, offset: u128) -> FileId {
    FileId({ original.0 }.wrapping_add(offset))
}

/// Lists the files of `message` in `email`, and returns them in the order in which they must be stored. The original
/// comes last, so that its entry shows that the email is complete.
pub(super) fn plan(email: &mut Email, message: mail::Message, raw: Bytes) -> Vec<PendingFile> {
    let original = FileId(runtime::clock::new_id());
    let mut files = Vec::new();
    email.original = Some(original);
    email.truncated = message.text.trim().len() > BODY_MAX_BYTES;
    if email.truncated || message.html.is_some() {
        let content = EmailContent {
            text: message.text,
            html: message.html,
        };
        email.content = Some(file_id(original, 1));
        files.push(PendingFile {
            offset: 1,
            kind: EmailFileKind::Content,
            content: serde_json::to_vec(&content).expect("strings can be serialized").into(),
        });
    }
    for (offset, attachment) in (2..).zip(message.attachments) {
        let (name, media_type) = (clean_name(&attachment.name), attachment.media_type);
        email.attachments.push(Attachment {
            file: file_id(original, offset),
            name: name.clone(),
            media_type: media_type.clone(),
            bytes: attachment.content.len() as u64,
            content_id: attachment.content_id,
            inline: attachment.is_inline,
        });
        files.push(PendingFile {
            offset,
            kind: EmailFileKind::Attachment { name, media_type },
            content: attachment.content.into(),
        });
    }
    files.push(PendingFile {
        offset: 0,
        kind: EmailFileKind::Original,
        content: raw,
    });
    files
}

/// Stores the files of the message `seq`. An internal note lists those that are refused for good, such as a virus.
pub(super) async fn store_files(
    state: &AppState,
    sender: &Identity,
    conversation: ConversationId,
    seq: Seq,
    files: Vec<PendingFile>,
) -> Result<(), Problem> {
    let entries = entries_after(state, sender.tenant, conversation, seq - 1).await?;
    let (mut author, mut original, mut stored) = (None, None, Vec::new());
    for entry in &entries {
        match &entry.kind {
            EntryKind::Message { author: found, .. } if entry.seq == seq => author = Some(found),
            // Redacting the subject or an attachment deletes the original.
            EntryKind::Email { of, email } if *of == seq && email.original.is_none() => return Ok(()),
            EntryKind::Email { of, email } if *of == seq => original = email.original,
            EntryKind::File { file, .. } => stored.push(*file),
            // A redelivery must not bring back what staff have removed.
            EntryKind::Redacted { of, .. } if *of == seq => return Ok(()),
            _ => {}
        }
    }
    let (author, original) = author.zip(original).ok_or_else(Problem::internal)?;
    let mut refused = Vec::new();
    for PendingFile { offset, kind, content } in files {
        let file = file_id(original, offset);
        if stored.contains(&file) {
            continue;
        }
        let label = match &kind {
            EmailFileKind::Attachment { name, .. } => format!("The attachment {name}"),
            EmailFileKind::Original => "The original email".to_owned(),
            EmailFileKind::Content => "The full text of the email".to_owned(),
        };
        let file = EmailFile {
            conversation,
            file,
            author: author.clone(),
            kind,
            content,
        };
        match files::email::store(state, sender, file).await {
            Err(problem) if matches!(problem.code, "file_infected" | "too_large") => {
                refused.push(format!("{label} was not accepted: {}", problem.detail));
            }
            result => result?,
        }
    }
    let notice = refused.join("\n");
    let notice = truncate(&notice, BODY_MAX_BYTES);
    if notice.is_empty()
        || entries
            .iter()
            .any(|entry| matches!(&entry.kind, EntryKind::Note { body, .. } if body.text == notice))
    {
        return Ok(());
    }
    let identity = Identity::operator(sender.tenant, "email");
    let note = Command::PostNote {
        conversation,
        by: identity.principal(),
        body: Text::plain(notice).into(),
    };
    state.submit(&identity, RequestKey::own(), note).await.map(drop)
}
