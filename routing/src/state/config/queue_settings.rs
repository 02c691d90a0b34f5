//! Validation of queue settings.

use crate::ids::QueueId;
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{
    AbsentAssignee, ClosingAction, EscalateAction, EscalateWhen, Order, QueueSettings, ReturnWhenFull, Ring, RingOpens,
    ShareRule, SkillChange, WhenClosed, WhenFull, WrapUp,
};
use crate::state::validate::{self, AnyIds, KnownIds};

/// Validates a queue's settings, including its references to other queues, skills and calendars. The caller checks that
/// the name is unique.
pub(crate) fn check(d: &impl KnownIds, id: QueueId, s: &QueueSettings) -> Result<(), Rejection> {
    validate::name("name", &s.name)?;
    durations(s)?;
    if s.offer_timeout_ms == 0 && !s.auto_accept {
        return Err(validate::invalid(
            "offer_timeout_ms",
            "must be greater than 0 unless `auto_accept` is enabled",
        ));
    }
    if !(1..=100).contains(&s.service_level_goal_percent) {
        return Err(validate::invalid("service_level_goal_percent", "must be from 1 to 100"));
    }
    let at_once = usize::from(s.parallel_offers);
    if at_once == 0 {
        return Err(validate::invalid("parallel_offers", "must be at least 1"));
    }
    validate::at_most("parallel_offers", at_once, limits::PARALLEL_OFFERS_MAX)?;
    if at_once > 1 && s.auto_accept {
        return Err(validate::invalid(
            "parallel_offers",
            "must be 1 when `auto_accept` is enabled",
        ));
    }
    order(&s.order)?;
    texts(s)?;
    relaxations(d, s)?;
    validate::at_most("number of overflow rings", s.rings.len(), limits::RINGS_MAX)?;
    s.rings.iter().try_for_each(ring)?;
    if let Some(calendar) = s.calendar {
        d.calendar(calendar)?;
    }
    if let WhenClosed::MoveQueue(to) = s.when_closed {
        moves(d, id, "when_closed", to)?;
    }
    if let ClosingAction::MoveQueue(to) = s.at_closing.then {
        moves(d, id, "at_closing", to)?;
    }
    if let Some(to) = s.handoff_queue {
        moves(d, id, "handoff_queue", to)?;
    }
    cross_queue(s)?;
    escalations(d, id, s)
}

impl QueueSettings {
    /// Validates these settings for the queue `id`, without checking that the queues, skills and calendars that they
    /// refer to exist.
    ///
    /// # Errors
    ///
    /// Returns [`Rejection::Invalid`] or [`Rejection::TooLarge`] for the first invalid setting.
    pub fn check(&self, id: QueueId) -> Result<(), Rejection> {
        check(&AnyIds, id, self)
    }
}

fn durations(s: &QueueSettings) -> Result<(), Rejection> {
    let mut all = vec![
        ("offer_timeout_ms", s.offer_timeout_ms),
        ("reoffer_delay_ms", s.reoffer_delay_ms),
        ("wait_max_ms", s.wait_max_ms),
        ("abandon_hold_ms", s.abandon_hold_ms),
        ("short_abandon_ms", s.short_abandon_ms),
        ("reopen_window_ms", s.reopen_window_ms),
        ("sla_threshold_ms", s.sla_threshold_ms),
        ("idle_pause_ms", s.idle_pause_ms),
        ("silent_abandon_ms", s.silent_abandon_ms),
    ];
    match s.wrap_up {
        WrapUp::None => {}
        WrapUp::Timed {
            length_ms,
            extension_max_ms,
        } => all.extend([("length_ms", length_ms), ("extension_max_ms", extension_max_ms)]),
        WrapUp::Manual { longest_ms } => all.push(("longest_ms", longest_ms)),
    }
    if let ReturnWhenFull::WaitForAssigneeMs(ms) = s.return_when_full {
        all.push(("return_when_full", ms));
    }
    if let AbsentAssignee::RequeueAfterMs(ms) = s.absent_assignee {
        all.push(("absent_assignee", ms));
    }
    if let Some(no_reply) = &s.no_reply {
        all.extend([("after_ms", no_reply.after_ms), ("exclude_ms", no_reply.exclude_ms)]);
        if no_reply.after_ms == 0 {
            return Err(validate::invalid(
                "after_ms",
                "the no-reply timeout must be greater than 0",
            ));
        }
    }
    all.into_iter().try_for_each(|(what, ms)| validate::duration(what, ms))
}

fn order(order: &Order) -> Result<(), Rejection> {
    match order {
        Order::StrictPriority | Order::NearestSlaBreach => Ok(()),
        Order::LinearAging { step_ms } => validate::duration("step_ms", *step_ms),
        Order::AccumulatingPriority { rates } => {
            if rates.iter().all(|rate| *rate == 0) {
                return Err(validate::invalid(
                    "rates",
                    "at least one priority must have an accumulation rate greater than 0",
                ));
            }
            if rates.windows(2).any(|pair| pair[0] > pair[1]) {
                return Err(validate::invalid(
                    "rates",
                    "each priority's accumulation rate must be at least that of the priority below it",
                ));
            }
            Ok(())
        }
        Order::EarliestDeadline { targets_ms } => targets_ms
            .iter()
            .try_for_each(|ms| validate::duration("targets_ms", *ms)),
    }
}

fn texts(s: &QueueSettings) -> Result<(), Rejection> {
    if let WhenFull::Offline { text } = &s.when_full {
        validate::length("`when_full` text", text.len(), limits::BODY_MAX_BYTES)?;
    }
    if let WhenClosed::Offline { text } = &s.when_closed {
        validate::length("`when_closed` text", text.len(), limits::BODY_MAX_BYTES)?;
    }
    validate::length("`at_closing` text", s.at_closing.text.len(), limits::BODY_MAX_BYTES)?;
    validate::length("greeting", s.greeting.len(), limits::BODY_MAX_BYTES)?;
    Ok(())
}

fn relaxations(d: &impl KnownIds, s: &QueueSettings) -> Result<(), Rejection> {
    validate::at_most(
        "number of skill relaxation steps",
        s.relaxations.len(),
        limits::RELAXATIONS_MAX,
    )?;
    let mut earlier_ms = 0;
    for step in &s.relaxations {
        validate::duration("after_ms", step.after_ms)?;
        if step.after_ms < earlier_ms {
            return Err(validate::invalid(
                "relaxations",
                "skill relaxation steps must be ordered by their delay, shortest first",
            ));
        }
        earlier_ms = step.after_ms;
        step.skill.as_ref().map(|skill| d.skill(skill)).transpose()?;
        if let SkillChange::LowerBy(levels) = step.change {
            validate::level(levels)?;
        }
    }
    Ok(())
}

fn ring(ring: &Ring) -> Result<(), Rejection> {
    match ring.opens {
        RingOpens::AfterMs(ms) => validate::duration("after_ms", ms),
        RingOpens::While(ShareRule::LongestWaitAboveMs(ms) | ShareRule::EstimatedWaitAboveMs(ms)) => {
            validate::duration("above_ms", ms)
        }
        RingOpens::While(ShareRule::ServiceLevelBelow(percent)) => {
            validate::at_most("service level in percent", usize::from(percent), 100)
        }
        RingOpens::While(ShareRule::LengthAbove(_)) => Ok(()),
    }
}

fn cross_queue(s: &QueueSettings) -> Result<(), Rejection> {
    for (what, is) in [("weight", s.cross_queue.weight), ("cost", s.cross_queue.cost)] {
        if is == 0 {
            return Err(validate::invalid(what, "must be at least 1"));
        }
    }
    Ok(())
}

fn moves(d: &impl KnownIds, id: QueueId, what: &str, to: QueueId) -> Result<(), Rejection> {
    if to == id {
        return Err(validate::invalid(what, "a queue cannot move conversations to itself"));
    }
    d.queue(to)
}

fn escalations(d: &impl KnownIds, id: QueueId, s: &QueueSettings) -> Result<(), Rejection> {
    validate::at_most("number of escalations", s.escalations.len(), limits::ESCALATIONS_MAX)?;
    for step in &s.escalations {
        if let EscalateWhen::WaitedMs(ms) = step.when {
            validate::duration("waited_ms", ms)?;
            if ms == 0 {
                return Err(validate::invalid(
                    "waited_ms",
                    "must be greater than 0; use a routing rule to set the initial queue or priority",
                ));
            }
        }
        match &step.action {
            EscalateAction::RaisePriority(to) => validate::priority(*to)?,
            EscalateAction::MoveQueue(to) => moves(d, id, "escalation", *to)?,
            EscalateAction::Close { text } => {
                validate::length("escalation text", text.len(), limits::BODY_MAX_BYTES)?;
            }
            EscalateAction::Reclassify { required, preferred } => {
                validate::skill_requirements(d, required, preferred)?;
            }
        }
    }
    Ok(())
}
