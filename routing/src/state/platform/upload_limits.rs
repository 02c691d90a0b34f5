//! Limits on unfinished uploads. Visitors, other customers and staff have nested shares, so that no group can exhaust
//! the room of a more trusted one.

use crate::command::Principal;
use crate::event::Event;
use crate::files::Upload;
use crate::ids::{ConversationId, FileId};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::validate;

fn is_customer(by: &Principal) -> bool {
    matches!(by, Principal::Customer(_))
}

fn is_visitor(by: &Principal) -> bool {
    matches!(by, Principal::Customer(customer) if customer.is_visitor())
}

fn files_bytes(d: &Draft<'_>) -> u64 {
    d.changes.files_bytes.unwrap_or(d.stored().files_bytes)
}

fn discard(d: &mut Draft<'_>, file: FileId, upload: &Upload) {
    d.changes.files_bytes = Some(files_bytes(d).saturating_sub(upload.bytes));
    d.changes.uploads.push((file, None));
    let bytes = upload.received;
    d.emit(Event::FileRemoved { file, bytes });
}

/// Discards expired uploads, and reserves room for a new one of `bytes` bytes.
pub(super) fn reserve(
    d: &mut Draft<'_>,
    conversation: ConversationId,
    by: &Principal,
    bytes: u64,
) -> Result<(), Rejection> {
    let stored = d.stored();
    let mut live = Vec::new();
    for (file, upload) in stored.uploads.iter() {
        let ttl_ms = match is_visitor(&upload.by) {
            true => limits::VISITOR_UPLOAD_TTL_MS,
            false => limits::UPLOAD_TTL_MS,
        };
        match upload.at_ms + ttl_ms <= d.at_ms {
            true => discard(d, *file, upload),
            false => live.push((*file, upload)),
        }
    }
    if is_visitor(by) {
        // The upload that has been idle the longest gives way, so abandoned ones cannot lock out other visitors.
        let of_visitors = live
            .iter()
            .enumerate()
            .filter(|(_, (_, upload))| is_visitor(&upload.by));
        let is_full = of_visitors.clone().count() >= limits::VISITOR_UPLOADS_MAX;
        let idlest = of_visitors.min_by_key(|(_, (file, upload))| (upload.at_ms, *file));
        if let Some(at) = idlest.map(|(at, _)| at).filter(|_| is_full) {
            let (file, upload) = live.swap_remove(at);
            discard(d, file, upload);
        }
    }
    let (mut own, mut here, mut of_customers, mut of_customers_here) = (0, 0, 0, 0);
    for (_, upload) in &live {
        let (is_here, is_of_customer) = (upload.conversation == conversation, is_customer(&upload.by));
        own += usize::from(upload.by == *by);
        here += usize::from(is_here);
        of_customers += usize::from(is_of_customer);
        of_customers_here += usize::from(is_here && is_of_customer);
    }
    let quota = d.base().quotas().file_bytes.unwrap_or(u64::MAX);
    let (own_max, bytes_max) = match is_visitor(by) {
        true => (limits::UPLOADS_PER_VISITOR_MAX, quota.min(limits::FILES_MAX_BYTES) / 2),
        false => (limits::UPLOADS_PER_UPLOADER_MAX, limits::FILES_MAX_BYTES),
    };
    let is_full = own >= own_max || here >= limits::UPLOADS_PER_CONVERSATION_MAX || live.len() >= limits::UPLOADS_MAX;
    let is_full_for_customers =
        of_customers >= limits::CUSTOMER_UPLOADS_MAX || of_customers_here >= limits::UPLOADS_PER_CONVERSATION_MAX / 2;
    if is_full || (is_customer(by) && is_full_for_customers) {
        return Err(Rejection::TooManyUploads);
    }
    let total = files_bytes(d) + bytes;
    validate::within("total size of all files in bytes", total, bytes_max)?;
    d.changes.files_bytes = Some(total);
    Ok(())
}

/// Discards the unfinished uploads of a conversation that is closing.
pub(crate) fn release(d: &mut Draft<'_>, conversation: ConversationId) -> Result<(), Rejection> {
    // A call's recording is uploaded while the call ends.
    let is_call = d.conversation(conversation)?.is_call();
    let stored = d.stored();
    for (file, upload) in stored.uploads.iter() {
        let is_recording = is_call && matches!(upload.by, Principal::Admin(_));
        if upload.conversation == conversation && !is_recording && !d.changes.uploads.contains(&(*file, None)) {
            discard(d, *file, upload);
        }
    }
    Ok(())
}
