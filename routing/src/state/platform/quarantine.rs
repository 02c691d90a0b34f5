//! Starts conversations in [quarantine](crate::conversation::quarantine).

use crate::command::{Author, Body};
use crate::conversation::email::SenderClaim;
use crate::conversation::quarantine::QuarantineReason;
use crate::event::{EntryKind, Event};
use crate::ids::Seq;
use crate::limits;
use crate::rejection::Rejection;
use crate::state::conversation::start::{self, NewConversation};
use crate::state::draft::Draft;
use crate::state::rows::conversation::Stage;
use crate::state::validate;

/// Returns why an email that joins no conversation must not be queued, if there is a reason.
pub(super) fn reason(d: &Draft<'_>, new: &NewConversation<'_>, claim: &SenderClaim) -> Option<QuarantineReason> {
    let limit = match claim.is_shared {
        true => limits::OPEN_PER_SHARED_SENDER_MAX,
        false => limits::OPEN_PER_EMAIL_SENDER_MAX,
    };
    let all = d.base().conversations_of_customer(new.customer);
    let open = all.filter(|id| d.conversation(*id).is_ok_and(|row| row.open())).count();
    claim.quarantine.or((open >= limit).then_some(QuarantineReason::Flood))
}

/// Creates a quarantined conversation, and returns the sequence number of its message. Reports ignore it, because it
/// has neither entered a queue nor an outcome. It keeps its classification for the release.
pub(super) fn begin(
    d: &mut Draft<'_>,
    new: &NewConversation<'_>,
    body: &Body,
    reason: QuarantineReason,
) -> Result<Seq, Rejection> {
    let queue = new.classification.queues.first();
    let queue = *queue.ok_or_else(|| validate::invalid("queues", "at least one queue is required"))?;
    d.queue(queue)?;
    let mut row = start::new_conversation_row(d, new);
    row.queue = Some(queue);
    row.stage = Stage::Closed { until_ms: d.at_ms };
    row.service.ended_at_ms = Some(d.at_ms);
    row.service.ended_unanswered = true;
    row.update_triage(|triage| triage.quarantine = Some(reason));
    d.put_conversation(row);
    start::distrust_inferred(d, new)?;
    d.emit(Event::Started {
        conversation: new.id,
        customer: new.customer.clone(),
        channel: new.channel.clone(),
        queue: None,
    });
    let (author, body) = (Author::Customer, body.clone());
    d.entry(new.id, EntryKind::Message { author, body })
}
