//! Applies bounces, delay warnings and receipts to the outbound email that they are about.

use engine::AppState;
use engine::service::request_key::RequestKey;
use mail::report::{Report, ReportKind};
use protocol::access::Identity;
use routing::command::{Author, Command};
use routing::conversation::channels::{Bounce, DeliveryStatus, SentMessage, provider_id};
use routing::event::{Entry, EntryKind};
use routing::ids::Seq;
use runtime::problem::Problem;

use super::read::Incoming;
use crate::email::ids::{Tag, parse_message_id};
use crate::email::mailboxes::TenantMailbox;
use crate::entries_after;

/// An outbound email in a transcript.
struct Sent {
    seq: Seq,
    /// The lowercase addresses of all recipients. It is empty if they are not recorded.
    recipients: Vec<String>,
    is_from_system: bool,
}

/// Records a report in its conversation. Returns `false` if it needs the attention of staff instead, because it is a
/// complaint or matches no outbound email.
pub(super) async fn apply(
    state: &AppState,
    mailbox: &TenantMailbox,
    report: &Report,
    incoming: &Incoming,
) -> Result<bool, Problem> {
    let Some(tag) = incoming.tag else { return Ok(false) };
    let (tenant, conversation) = (mailbox.tenant, tag.conversation);
    let after = tag.seq.unwrap_or(0).saturating_sub(1);
    let entries = match entries_after(state, tenant, conversation, after).await {
        Err(problem) if problem.code == "unknown_conversation" => return Ok(false),
        entries => entries?,
    };
    let Some(Sent {
        seq,
        mut recipients,
        is_from_system,
    }) = find_sent(state, &entries, tag)
    else {
        return Ok(false);
    };
    let is_for_customer = tag.side.is_none() && recipients.len() <= 1;
    let status = match report.kind {
        ReportKind::Complaint => return Ok(false),
        ReportKind::Failed => {
            runtime::metrics::email_bounced();
            // After forwarding, a report names an address that we never wrote to.
            recipients.retain(|address| report.recipients.contains(address));
            DeliveryStatus::Bounced(Box::new(Bounce {
                id: provider_id("", &incoming.message.id),
                recipients,
                reason: report.reason.clone(),
                is_side: tag.side.is_some(),
                reopens: !is_from_system,
            }))
        }
        ReportKind::Delivered if is_for_customer => DeliveryStatus::Delivered,
        ReportKind::Read if is_for_customer => DeliveryStatus::Read,
        kind @ (ReportKind::Delayed | ReportKind::Delivered | ReportKind::Read) => {
            tracing::info!(%tenant, %conversation, seq, ?kind, "received a delivery report that needs no action");
            return Ok(true);
        }
    };
    let command = Command::UpdateDelivery {
        sent: SentMessage::Entry { conversation, seq },
        status: status.fit(),
    };
    let identity = Identity::operator(tenant, "email");
    match state.submit(&identity, RequestKey::own(), command).await {
        Err(problem) if problem.retry_after_ms.is_some() || problem.status >= 500 => Err(problem),
        result => Ok(result.is_ok()),
    }
}

/// Returns the email that `tag` names. A report to the reply address concerns the latest email of that thread.
fn find_sent(state: &AppState, entries: &[Entry], tag: Tag) -> Option<Sent> {
    let recorded = entries.iter().rev().find_map(|entry| match &entry.kind {
        EntryKind::Email { of, email }
            if email.composition.is_some() && email.side == tag.side && tag.seq.is_none_or(|seq| seq == *of) =>
        {
            Some((*of, email))
        }
        _ => None,
    });
    let seq = tag.seq.or(recorded.map(|(of, _)| of))?;
    let entry = entries.iter().find(|entry| entry.seq == seq)?;
    // A report with any other salt is about a lost email that had the same sequence number. The entry's time is listed
    // separately, because a backup of log version 1 lacks the failovers that made it the entry's salt.
    let recorded_id = recorded.and_then(|(_, email)| parse_message_id(email.message_id.as_deref()?));
    let is_same_email = [state.backend.entry_salt(entry.at_ms), entry.at_ms].contains(&tag.salt)
        || recorded_id.is_some_and(|id| id.salt == tag.salt);
    if tag.seq.is_some() && !is_same_email {
        return None;
    }
    let is_from_system = match &entry.kind {
        // The customer's own message is emailed only to an external participant.
        EntryKind::Message {
            author: Author::Customer,
            ..
        } if tag.side.is_none() => return None,
        EntryKind::Message { author, .. } | EntryKind::File { author, .. } => *author == Author::System,
        _ => recorded.map(|_| false)?,
    };
    let recipients = recorded
        .into_iter()
        .flat_map(|(_, email)| [&email.to, &email.cc, &email.bcc])
        .flatten();
    Some(Sent {
        seq,
        recipients: recipients.map(|mailbox| mailbox.address.to_lowercase()).collect(),
        is_from_system,
    })
}
