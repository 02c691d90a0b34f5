//! Dispatches fired timers to their handlers. Each handler checks that its timer is due.

use super::config::calendar;
use super::conversation::{
    asynchronous, close, deferred_admission, escalate, eviction, idle, offer, participants, relax, sla, snooze, start,
    transfer,
};
use super::draft::Draft;
use super::idempotency::WindowKey;
use super::platform::{automation, outbox};
use super::{presence, report};
use crate::command::Timer;
use crate::event::Receipt;
use crate::rejection::Rejection;

pub(crate) fn fire(d: &mut Draft<'_>, timer: Timer) -> Result<Receipt, Rejection> {
    match timer {
        Timer::OfferDeadline { conversation, epoch } => offer::expire(d, conversation, epoch),
        Timer::WrapUpEnd { conversation, epoch } => close::wrap_up_end(d, conversation, epoch),
        Timer::Escalation { conversation, step } => escalate::by_time(d, conversation, step),
        Timer::NoReply { conversation, epoch } => transfer::no_reply(d, conversation, epoch),
        Timer::AbandonHold { conversation } => start::abandon(d, conversation),
        Timer::PreferenceEnd { conversation } => start::preference_end(d, conversation),
        Timer::ExclusionEnd { conversation } => start::exclusion_end(d, conversation),
        Timer::Archive { conversation } => eviction::evict(d, conversation),
        Timer::LeaseEnd { agent } => presence::lease_end(d, agent),
        Timer::ExpireIdempotency => expire_windows(d),
        Timer::Relaxation { conversation, step } => relax::relax(d, conversation, step),
        Timer::RingOpens { conversation, ring } => relax::ring_opens(d, conversation, ring),
        Timer::IdlePause { conversation, epoch } => idle::idle(d, conversation, epoch),
        Timer::SilentAbandon { conversation, epoch } => idle::abandoned(d, conversation, epoch),
        Timer::AssigneeAbsent { conversation } => asynchronous::assignee_absent(d, conversation),
        Timer::Sla { conversation } => sla::timer_fired(d, conversation),
        Timer::SlaReview { from } => sla::review_next_batch(d, from),
        Timer::QuarterHour => report::quarter_hour(d),
        Timer::Scheduled { conversation } => snooze::due(d, conversation),
        Timer::InvitationEnd { conversation, agent } => participants::invitation_end(d, conversation, agent),
        Timer::CalendarEdge { calendar } => calendar::edge(d, calendar),
        Timer::AdmitDeferred { queue } => deferred_admission::admit_deferred(d, queue),
        Timer::DeliveryDeadline { conversation } => outbox::expire(d, conversation),
        Timer::RuleHold { conversation } => automation::hold::expire(d, conversation),
    }
}

fn expire_windows(d: &mut Draft<'_>) -> Result<Receipt, Rejection> {
    d.must_be_due(d.stored().expire_at_ms)?;
    let windows = d.stored().windows.iter();
    let unused: Vec<WindowKey> = windows
        .filter(|(_, window)| window.unused_at(d.at_ms))
        .map(|(key, _)| key.clone())
        .collect();
    d.expire_windows(unused);
    Ok(d.receipt())
}
