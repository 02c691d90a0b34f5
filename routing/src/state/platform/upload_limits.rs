//! Limits on unfinished uploads. Visitors, other customers and staff have nested shares, so that no group can exhaust
//! the room of a more trusted one.

use crate::command::Principal;
use crate::conversation::files::{FileRole, Upload};
use crate::event::Event;
use crate::ids::{ConversationId, FileId};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::validate;

fn is_customer(by: &Principal) -> bool {
    matches!(by, Principal::Customer(_))
}

pub(super) fn is_visitor(by: &Principal) -> bool {
    matches!(by, Principal::Customer(customer) if customer.is_visitor())
}

fn files_bytes(d: &Draft<'_>) -> u64 {
    d.changes.files_bytes.unwrap_or(d.stored().files_bytes)
}

fn visitor_files_bytes(d: &Draft<'_>) -> u64 {
    d.changes.visitor_files_bytes.unwrap_or(d.stored().visitor_files_bytes)
}

/// Returns `bytes` to the tenant's storage quota.
pub(super) fn free(d: &mut Draft<'_>, bytes: u64, by_visitor: bool) {
    d.changes.files_bytes = Some(files_bytes(d).saturating_sub(bytes));
    if by_visitor {
        d.changes.visitor_files_bytes = Some(visitor_files_bytes(d).saturating_sub(bytes));
    }
}

/// Takes `bytes` from the tenant's storage. Visitors share half of it, and neither they nor the senders of email and
/// other channels can take the last tenth.
fn allocate(d: &mut Draft<'_>, by: &Principal, bytes: u64) -> Result<(), Rejection> {
    let quota = d.base().quotas().file_bytes.unwrap_or(u64::MAX);
    let capacity = quota.min(limits::FILES_MAX_BYTES);
    let total_max = match by {
        Principal::Customer(customer) if customer.is_visitor() || customer.is_address() => {
            capacity - capacity / limits::RESERVE_DIVISOR
        }
        _ => limits::FILES_MAX_BYTES,
    };
    let total = files_bytes(d) + bytes;
    validate::within("total size of all files in bytes", total, total_max)?;
    if is_visitor(by) {
        let of_visitors = visitor_files_bytes(d) + bytes;
        validate::within("total size of visitors' files in bytes", of_visitors, capacity / 2)?;
        d.changes.visitor_files_bytes = Some(of_visitors);
    }
    d.changes.files_bytes = Some(total);
    Ok(())
}

fn discard(d: &mut Draft<'_>, file: FileId, upload: &Upload) {
    free(d, upload.bytes, is_visitor(&upload.by));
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
    let own_max = match is_visitor(by) {
        true => limits::UPLOADS_PER_VISITOR_MAX,
        false => limits::UPLOADS_PER_UPLOADER_MAX,
    };
    let is_full = own >= own_max || here >= limits::UPLOADS_PER_CONVERSATION_MAX || live.len() >= limits::UPLOADS_MAX;
    let is_full_for_customers =
        of_customers >= limits::CUSTOMER_UPLOADS_MAX || of_customers_here >= limits::UPLOADS_PER_CONVERSATION_MAX / 2;
    if is_full || (is_customer(by) && is_full_for_customers) {
        return Err(Rejection::TooManyUploads);
    }
    allocate(d, by, bytes)
}

/// Discards the unfinished uploads of a conversation that is closing.
pub(crate) fn release(d: &mut Draft<'_>, conversation: ConversationId) -> Result<(), Rejection> {
    // A call's recording is uploaded while the call ends.
    let is_call = d.conversation(conversation)?.is_call();
    let stored = d.stored();
    for (file, upload) in stored.uploads.iter() {
        let is_recording = is_call && matches!(upload.by, Principal::Admin(_));
        let continues = is_recording || upload.role.completes_email() || upload.role == FileRole::Download;
        if upload.conversation == conversation && !continues && !d.changes.uploads.contains(&(*file, None)) {
            discard(d, *file, upload);
        }
    }
    Ok(())
}
