//! Applies changed SLA policies and business hours to the open conversations.
//!
//! A tenant can have a million of them, so a timer works through them in batches, between other commands.

use std::sync::Arc;

use crate::event::Receipt;
use crate::ids::{CalendarId, ConversationId};
use crate::limits::SLA_REVIEW_BATCH;
use crate::rejection::Rejection;
use crate::sla::business_time::{BusinessTime, Odometer};
use crate::state::draft::Draft;
use crate::state::rows::sla::SlaReview;

/// Advances the odometers of the calendars that the command changed, and starts a review if deadlines may have moved.
pub(super) fn follow_settings(d: &mut Draft<'_>) {
    let (stored, at_ms) = (d.stored(), d.at_ms);
    let mut needs_review = !Arc::ptr_eq(&d.slas().policies, &stored.slas.policies);
    let changed: Vec<CalendarId> = d.changes.calendars.keys().copied().collect();
    for id in changed {
        let before = stored.calendars.get(&id).map(|row| &row.given);
        let odometer = d.slas_mut().odometers.entry(id).or_default();
        let open_ms = BusinessTime::Hours(*odometer, before).total_ms(at_ms);
        *odometer = Odometer { at_ms, open_ms };
        let is_used = d.slas().policies.iter().any(|policy| policy.calendar == Some(id));
        needs_review |= is_used && d.calendar(id).is_ok_and(|after| Some(&after.given) != before);
    }
    if needs_review {
        d.slas_mut().review = Some(SlaReview {
            from: ConversationId(0),
            due_ms: at_ms,
        });
    } else if d.changes.slas.is_some() && d.slas().review.is_none() {
        let calendars = d.calendars();
        (d.slas_mut().odometers).retain(|id, _| calendars.iter().any(|(other, _)| other == id));
    }
}

pub(crate) fn review_next_batch(d: &mut Draft<'_>, from: ConversationId) -> Result<Receipt, Rejection> {
    let review = d.slas().review.filter(|review| review.from == from);
    d.must_be_due(review.map(|review| review.due_ms))?;
    let mut rows = d.stored().conversations.iter_from(from);
    for (id, _) in rows.by_ref().take(SLA_REVIEW_BATCH).filter(|(_, row)| row.open()) {
        super::update(d, *id, true)?;
    }
    let due_ms = d.at_ms;
    d.slas_mut().review = rows.next().map(|(id, _)| SlaReview { from: *id, due_ms });
    Ok(d.receipt())
}
