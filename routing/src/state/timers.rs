//! Deadlines that have passed: the state checks that they have, and does what they call for.

use super::draft::Draft;
use super::idempotency::WindowKey;
use super::{
    arrive, calendar, end, escalate, hand_over, let_in, offers, outbox, participants, presence, relax, report,
    schedule, silence,
};
use crate::command::Timer;
use crate::event::Receipt;
use crate::rejection::Rejection;

pub(crate) fn fire(d: &mut Draft<'_>, timer: Timer) -> Result<Receipt, Rejection> {
    match timer {
        Timer::OfferDeadline { conversation, epoch } => offers::expire(d, conversation, epoch),
        Timer::WrapUpEnd { conversation, epoch } => end::wrap_up_end(d, conversation, epoch),
        Timer::Escalation { conversation, step } => escalate::by_time(d, conversation, step),
        Timer::NoReply { conversation, epoch } => hand_over::no_reply(d, conversation, epoch),
        Timer::AbandonHold { conversation } => arrive::abandon(d, conversation),
        Timer::PreferenceEnd { conversation } => arrive::preference_end(d, conversation),
        Timer::ExclusionEnd { conversation } => arrive::exclusion_end(d, conversation),
        Timer::Archive { conversation } => end::archive(d, conversation),
        Timer::LeaseEnd { agent } => presence::lease_end(d, agent),
        Timer::ForgetWindows => forget_windows(d),
        Timer::Relaxation { conversation, step } => relax::relax(d, conversation, step),
        Timer::RingOpens { conversation, ring } => relax::ring_opens(d, conversation, ring),
        Timer::IdlePause { conversation, epoch } => silence::idle(d, conversation, epoch),
        Timer::SilentAbandon { conversation, epoch } => silence::abandoned(d, conversation, epoch),
        Timer::QuarterHour => report::quarter_hour(d),
        Timer::Scheduled { conversation } => schedule::due(d, conversation),
        Timer::InvitationEnd { conversation, agent } => participants::invitation_end(d, conversation, agent),
        Timer::CalendarEdge { calendar } => calendar::edge(d, calendar),
        Timer::LetIn { queue } => let_in::let_in(d, queue),
        Timer::DeliveryDeadline { conversation } => outbox::expire(d, conversation),
    }
}

fn forget_windows(d: &mut Draft<'_>) -> Result<Receipt, Rejection> {
    d.must_be_due(d.kept().forget_at_ms)?;
    let windows = d.kept().windows.iter();
    let unused: Vec<WindowKey> = windows
        .filter(|(_, window)| window.unused_at(d.at_ms))
        .map(|(key, _)| key.clone())
        .collect();
    d.forget_windows(unused);
    Ok(d.receipt())
}
