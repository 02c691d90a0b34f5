//! File uploads. Each part of a file is uploaded once, in order. The file's size determines the number of parts.

use std::sync::Arc;

use super::holds;
use super::outbox::push_bounded;
use super::upload_limits::{self, free, is_visitor};
use crate::command::{Author, CORRECTIONS_SINCE, Principal};
use crate::conversation::chat::PendingDownload;
use crate::conversation::files::{Blob, FileHead, FileRole, SmallFile, StoredFile, Upload};
use crate::event::{EntryKind, Event, Receipt};
use crate::ids::{ConversationId, CustomerId, FileId};
use crate::limits;
use crate::platform::keys::Keys;
use crate::rejection::Rejection;
use crate::state::conversation::message;
use crate::state::draft::Draft;
use crate::state::validate;

/// The first character of an ID from [`hidden_sender`].
pub(super) const HIDDEN_PREFIX: char = '\0';

pub(crate) fn begin(
    d: &mut Draft<'_>,
    file: FileId,
    conversation: ConversationId,
    by: &Principal,
    (name, bytes): (&str, u64),
    role: &FileRole,
) -> Result<Receipt, Rejection> {
    let upload = Upload {
        conversation,
        by: by.clone(),
        name: name.to_owned(),
        bytes,
        role: role.clone(),
        received: 0,
        at_ms: d.at_ms,
    };
    admit(d, file, &upload)?;
    d.changes.uploads.push((file, Some(upload)));
    Ok(d.receipt())
}

pub(crate) fn store(d: &mut Draft<'_>, small: &SmallFile) -> Result<Receipt, Rejection> {
    let (file, conversation, bytes) = (small.file, small.conversation, small.content.0.len() as u64);
    validate::within("file size in bytes", bytes, limits::FILE_PART_MAX_BYTES as u64)?;
    let upload = Upload {
        conversation,
        by: small.by.clone(),
        name: small.name.clone(),
        bytes,
        role: small.role.clone(),
        received: bytes,
        at_ms: d.at_ms,
    };
    admit(d, file, &upload)?;
    if bytes > 0 {
        d.emit(Event::FilePart {
            file,
            conversation,
            offset: 0,
            content: small.content.clone(),
        });
    }
    complete(d, file, upload, &small.media_type, small.sha256, false)
}

/// Validates a new upload and reserves room for it.
fn admit(d: &mut Draft<'_>, file: FileId, upload: &Upload) -> Result<(), Rejection> {
    let (conversation, by) = (upload.conversation, &upload.by);
    let author = match upload.role {
        FileRole::Imported { .. } => importer(d, upload)?,
        _ => author(d, conversation, by)?,
    };
    match upload.role {
        FileRole::Message => message::may_post(d, conversation, &author)?,
        FileRole::Note | FileRole::Staged | FileRole::Imported { .. } => validate::staff(d, by)?,
        FileRole::EmailAttachment(_) | FileRole::EmailContent => {}
        FileRole::Download => _ = pending_download(d, conversation, file)?,
    }
    validate_label("file name", &upload.name, limits::FILE_NAME_MAX_BYTES)?;
    if upload.bytes == 0 && matches!(upload.role, FileRole::Message | FileRole::Note) {
        return Err(validate::invalid("file", "must not be empty"));
    }
    validate::within("file size in bytes", upload.bytes, upload.role.max_bytes())?;
    // A redelivery must not bring back a file that staff have deleted either.
    let was_stored = upload.role.completes_email()
        && (d.conversation(conversation)?.delivery().email_files.contains(&file)
            || d.stored().deleted_files.contains(&file));
    if was_stored || d.stored().uploads.contains_key(&file) {
        return Err(Rejection::AlreadyExists { what: file.to_string() });
    }
    upload_limits::reserve(d, conversation, by, upload.bytes)
}

fn validate_label(what: &str, label: &str, max_bytes: usize) -> Result<(), Rejection> {
    if label.is_empty() {
        return Err(validate::invalid(what, "must not be empty"));
    }
    validate::length(what, label.len(), max_bytes)
}

pub(crate) fn append(d: &mut Draft<'_>, file: FileId, offset: u64, content: &Blob) -> Result<Receipt, Rejection> {
    let upload = upload(d, file)?;
    if offset != upload.received {
        return Err(Rejection::WrongOffset {
            given: offset,
            received: upload.received,
        });
    }
    let rest = upload.bytes - upload.received;
    let part = rest.min(limits::FILE_PART_MAX_BYTES as u64);
    if content.0.len() as u64 != part {
        return Err(validate::invalid(
            "file part",
            format!("expected {part} bytes, but received {}", content.0.len()),
        ));
    }
    let conversation = upload.conversation;
    let upload = Upload {
        received: offset + part,
        at_ms: d.at_ms,
        ..upload.clone()
    };
    d.changes.uploads.push((file, Some(upload)));
    let content = content.clone();
    d.emit(Event::FilePart {
        file,
        conversation,
        offset,
        content,
    });
    Ok(d.receipt())
}

pub(crate) fn finish(
    d: &mut Draft<'_>,
    file: FileId,
    media_type: &str,
    (sha256, elsewhere): ([u8; 32], bool),
) -> Result<Receipt, Rejection> {
    let upload = upload(d, file)?.clone();
    if upload.received != upload.bytes {
        return Err(Rejection::WrongOffset {
            given: upload.bytes,
            received: upload.received,
        });
    }
    d.changes.uploads.push((file, None));
    complete(d, file, upload, media_type, sha256, elsewhere)
}

/// Records a fully received file, with a transcript entry if its role has one.
fn complete(
    d: &mut Draft<'_>,
    file: FileId,
    upload: Upload,
    media_type: &str,
    sha256: [u8; 32],
    elsewhere: bool,
) -> Result<Receipt, Rejection> {
    validate_label("media type", media_type, limits::MEDIA_TYPE_MAX_BYTES)?;
    let (conversation, bytes, media_type) = (upload.conversation, upload.bytes, media_type.to_owned());
    let by = match &upload.role {
        FileRole::EmailAttachment(author) => author.clone(),
        FileRole::Download => take_download(d, conversation, file)?.author,
        FileRole::Imported { .. } => importer(d, &upload)?,
        _ => author(d, conversation, &upload.by)?,
    };
    let entry = EntryKind::File {
        author: by.clone(),
        file,
        name: upload.name.clone(),
        media_type: media_type.clone(),
        bytes,
        // The customer already has the file of an echo, so it must not be sent to them.
        private: upload.role == FileRole::Note || (upload.role == FileRole::Download && by == Author::System),
    };
    let is_hidden = !entry.for_customer();
    let receipt = match upload.role {
        FileRole::Message => message::post(d, conversation, entry)?,
        // These are not replies, and restart no timer.
        FileRole::Note | FileRole::EmailAttachment(_) => Receipt {
            seq: Some(d.entry(conversation, entry)?),
            ..d.receipt_for(conversation)
        },
        FileRole::Download => {
            // The file may come hours after its message, from which automation rules must keep counting.
            let activity = d.conversation(conversation)?.tracking.activity;
            let seq = Some(d.entry(conversation, entry)?);
            d.conversation_mut(conversation)?.tracking.activity = activity;
            Receipt {
                seq,
                ..d.receipt_for(conversation)
            }
        }
        FileRole::Staged | FileRole::EmailContent | FileRole::Imported { .. } => d.receipt_for(conversation),
    };
    if upload.role.completes_email() {
        d.conversation_mut(conversation)?
            .update_delivery(|delivery| push_bounded(&mut delivery.email_files, file));
    }
    if let Some(seq) = receipt.seq {
        // A file that directly follows an automatic reply by the same author is an attachment of that reply.
        let before = (seq - 1, by);
        d.conversation_mut(conversation)?.update_delivery(|delivery| {
            if delivery.automatic_replies.last() == Some(&before) {
                push_bounded(&mut delivery.automatic_replies, (seq, before.1));
            }
        });
    }
    if elsewhere {
        free(d, bytes, is_visitor(&upload.by));
        d.emit(Event::FileRemoved { file, bytes });
    }
    d.emit(Event::File(Arc::new(FileHead {
        file,
        conversation,
        by: upload.by,
        name: upload.name,
        media_type,
        bytes,
        sha256,
        at_ms: d.at_ms,
        elsewhere,
        staff_only: match upload.role {
            FileRole::Imported { private } => private,
            _ => is_hidden || receipt.seq.is_none(),
        },
        staged: upload.role == FileRole::Staged,
    })));
    Ok(receipt)
}

/// Marks a staged file as sent. The state does not track finished files, so it relies on the proposer for `head`.
pub(crate) fn attach(d: &mut Draft<'_>, head: &FileHead, staff_only: bool) {
    if head.staged && !d.stored().deleted_files.contains(&head.file) {
        d.emit(Event::File(Arc::new(FileHead {
            staff_only,
            staged: false,
            ..head.clone()
        })));
    }
}

/// Returns the keyed hash that replaces a sender's ID after a redaction.
pub(super) fn hidden_sender(keys: &Keys, sender: &CustomerId) -> CustomerId {
    CustomerId(format!("{HIDDEN_PREFIX}{:x}", keys.hash("sender", &sender.0)))
}

/// Returns the transcript author for a file uploaded by `by`. This is called again when the upload finishes, because
/// the conversation may have been reassigned in the meantime.
fn author(d: &Draft<'_>, conversation: ConversationId, by: &Principal) -> Result<Author, Rejection> {
    let row = d.conversation(conversation)?;
    let participants = &row.features().external_participants;
    let external = |customer: &CustomerId| participants.iter().find(|one| one.customer == *customer);
    let known = |customer: &CustomerId| row.delivery().senders.iter().find(|(sender, _)| sender == customer);
    let sender = |customer: &CustomerId| known(customer).or_else(|| known(&hidden_sender(&d.stored().keys, customer)));
    Ok(match by {
        Principal::Customer(customer) if *customer != *row.customer => match (sender(customer), external(customer)) {
            (Some((_, author)), _) => author.clone(),
            (None, Some(participant)) => Author::External {
                name: participant.name.clone(),
            },
            (None, None) if customer.is_address() => Author::ThirdParty {
                address: customer.0.clone(),
            },
            (None, None) => Author::Customer,
        },
        Principal::Customer(_) => Author::Customer,
        Principal::Agent(agent) if row.stage.agent() == Some(*agent) => Author::Agent {
            agent: *agent,
            epoch: row.epoch,
        },
        Principal::Agent(agent) if row.role_of(*agent).is_some() => Author::Participant { agent: *agent },
        Principal::Admin(name) if row.is_call() && !name.starts_with(crate::settings::roles::API_KEY_PREFIX) => {
            Author::System
        }
        _ => Author::Supervisor(by.clone()),
    })
}

/// Like [`author`], for a conversation that does not exist yet.
fn importer(d: &Draft<'_>, upload: &Upload) -> Result<Author, Rejection> {
    match d.base().keys().is_erased(upload.conversation) {
        true => Err(Rejection::UnknownConversation(upload.conversation)),
        false => Ok(Author::Supervisor(upload.by.clone())),
    }
}

/// Returns a queued download. Fails with `AlreadyExists` if it was stored, given up or canceled.
fn pending_download(d: &Draft<'_>, id: ConversationId, file: FileId) -> Result<PendingDownload, Rejection> {
    let mut downloads = d.conversation(id)?.delivery().downloads.iter();
    let found = downloads.find(|download| download.file == file).cloned();
    found.ok_or_else(|| Rejection::AlreadyExists { what: file.to_string() })
}

/// Removes a download from the queue and returns it.
pub(super) fn take_download(d: &mut Draft<'_>, id: ConversationId, file: FileId) -> Result<PendingDownload, Rejection> {
    let download = pending_download(d, id, file)?;
    d.conversation_mut(id)?
        .update_delivery(|delivery| delivery.downloads.retain(|other| other.file != file));
    Ok(download)
}

/// Cancels an unfinished upload, if there is one with this ID.
pub(crate) fn cancel(d: &mut Draft<'_>, file: FileId) -> Receipt {
    if let Some(upload) = d.stored().uploads.get(&file) {
        d.changes.uploads.push((file, None));
        free(d, upload.bytes, is_visitor(&upload.by));
        let bytes = upload.received;
        d.emit(Event::FileRemoved { file, bytes });
    }
    d.receipt()
}

/// Cancels every unfinished upload that `matches`.
pub(super) fn cancel_all(d: &mut Draft<'_>, matches: impl Fn(&Upload) -> bool) {
    for (file, _) in d.stored().uploads.iter().filter(|(_, upload)| matches(upload)) {
        cancel(d, *file);
    }
}

/// Deletes a finished file at the request of staff or, from log version 2, of the customer who sent it. The state does
/// not track finished files, so the proposer checks who sent it.
pub(crate) fn delete(d: &mut Draft<'_>, file: StoredFile, by: &Principal) -> Result<Receipt, Rejection> {
    if d.version < CORRECTIONS_SINCE || !matches!(by, Principal::Customer(_)) {
        validate::staff(d, by)?;
    }
    holds::must_not_be_held(d, file.conversation)?;
    // The cleanup after an erasure releases these files, and must not release one a second time.
    if d.stored().keys.is_erased(file.conversation) {
        return Err(Rejection::UnknownConversation(file.conversation));
    }
    discard(d, file)?;
    Ok(d.receipt())
}

/// Deletes finished files of erased conversations.
pub(crate) fn release(d: &mut Draft<'_>, files: &[StoredFile]) -> Result<Receipt, Rejection> {
    validate::at_most("number of files", files.len(), limits::RELEASE_BATCH_MAX)?;
    for file in files {
        if !d.stored().keys.is_erased(file.conversation) {
            return Err(validate::invalid("file", "its conversation is not erased"));
        }
        discard(d, *file)?;
    }
    Ok(d.receipt())
}

/// Deletes a finished file. The state does not track finished files, so it relies on the proposer for the size.
fn discard(d: &mut Draft<'_>, stored: StoredFile) -> Result<(), Rejection> {
    let StoredFile { file, bytes, .. } = stored;
    validate::within("file size in bytes", bytes, limits::EMAIL_FILE_MAX_BYTES)?;
    // Two requests, or the old and the new leader, can both find the file before either has deleted it.
    if !d.stored().deleted_files.contains(&file) && !d.changes.deleted_files.contains(&file) {
        d.changes.deleted_files.push(file);
        free(d, bytes, stored.by_visitor);
    }
    d.emit(Event::FileRemoved { file, bytes });
    d.emit(Event::FileDeleted(stored));
    Ok(())
}

fn upload<'d>(d: &'d Draft<'_>, file: FileId) -> Result<&'d Upload, Rejection> {
    let upload = d.stored().uploads.get(&file);
    upload.ok_or(Rejection::UnknownFile(file))
}
