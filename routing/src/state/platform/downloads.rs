//! The queue of files that must still be downloaded from messaging services.
//!
//! The command that records an event also queues its files. A file leaves the queue in the command that appends its
//! entry or reports its failure, so it is stored exactly once and never lost silently.

use super::{files, outbox};
use crate::conversation::chat::PendingDownload;
use crate::event::{EntryKind, Receipt};
use crate::ids::{ConversationId, FileId, Millis, Seq};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::conversation::Conversation;
use crate::state::{Tenant, validate};

/// Queues a download, or reports it as failed if the conversation's queue is full.
pub(super) fn push(d: &mut Draft<'_>, id: ConversationId, download: PendingDownload) -> Result<(), Rejection> {
    if d.conversation(id)?.delivery().downloads.len() >= limits::DOWNLOADS_MAX {
        let why = format!("{} earlier files are still being downloaded", limits::DOWNLOADS_MAX);
        return report(d, id, &download, &why).map(drop);
    }
    d.conversation_mut(id)?
        .update_delivery(|delivery| delivery.downloads.push(download));
    Ok(())
}

/// Gives up a download, and reports that in the transcript.
pub(crate) fn fail(d: &mut Draft<'_>, id: ConversationId, file: FileId, why: &str) -> Result<Receipt, Rejection> {
    validate::length("reason", why.len(), limits::REMARK_MAX_BYTES)?;
    let download = files::take_download(d, id, file)?;
    files::cancel(d, file);
    Ok(Receipt {
        seq: Some(report(d, id, &download, why)?),
        ..d.receipt_for(id)
    })
}

/// Gives up each of a conversation's downloads that `matches`.
pub(crate) fn fail_all(
    d: &mut Draft<'_>,
    id: ConversationId,
    matches: impl Fn(&PendingDownload) -> bool,
    why: &str,
) -> Result<(), Rejection> {
    for file in select(d.conversation(id)?, matches) {
        fail(d, id, file, why)?;
    }
    Ok(())
}

/// Gives up the downloads of the channel accounts that the current command deleted.
pub(crate) fn fail_for_deleted_accounts(d: &mut Draft<'_>) -> Result<(), Rejection> {
    for account in outbox::deleted_accounts(d) {
        let why = format!("the channel account `{account}` was deleted");
        for id in &d.base().index.downloading {
            fail_all(d, *id, |download| *download.account == *account, &why)?;
        }
    }
    Ok(())
}

/// Drops the downloads of the redacted entry `event`.
pub(super) fn cancel(d: &mut Draft<'_>, id: ConversationId, event: Seq) -> Result<(), Rejection> {
    for file in select(d.conversation(id)?, |download| download.event == event) {
        files::take_download(d, id, file)?;
        files::cancel(d, file);
    }
    Ok(())
}

fn select(row: &Conversation, matches: impl Fn(&PendingDownload) -> bool) -> Vec<FileId> {
    let matching = row.delivery().downloads.iter().filter(|download| matches(download));
    matching.map(|download| download.file).collect()
}

fn report(d: &mut Draft<'_>, id: ConversationId, download: &PendingDownload, why: &str) -> Result<Seq, Rejection> {
    let (of, file, why) = (download.event, download.file, why.to_owned());
    d.entry(id, EntryKind::DownloadFailed { of, file, why })
}

/// Returns the time until which the conversation must stay in memory for its downloads, if it has any.
pub(crate) fn last_deadline_ms(row: &Conversation) -> Option<Millis> {
    row.delivery().downloads.last().map(|newest| newest.deadline_ms)
}

impl Tenant {
    /// Returns the files that must still be downloaded, by conversation and then oldest first.
    pub fn pending_downloads(&self) -> impl Iterator<Item = (ConversationId, &PendingDownload)> {
        let rows = self.index.downloading.iter();
        rows.filter_map(|id| self.stored.conversations.get(id))
            .flat_map(|row| row.delivery().downloads.iter().map(move |download| (row.id, download)))
    }
}
