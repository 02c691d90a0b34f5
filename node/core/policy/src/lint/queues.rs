//! Lints for individual queues: conflicting timeouts, unreachable steps, overflow rings (groups of backup agents) and
//! weights.

use routing::ids::QueueId;
use routing::settings::{
    CrossQueue, CrossQueueTerms, EscalateAction, EscalateWhen, Order, QueueSettings, ReturnWhenFull, RingOpens,
};

use super::{FindingSubject, Linter, spot, step};
use crate::toml_input::format_duration;

impl Linter<'_> {
    pub(super) fn queues(&mut self) {
        let policy = self.policy;
        for (id, settings) in &policy.queues {
            self.times(*id, settings);
            self.steps(*id, settings);
            self.order(*id, settings);
            self.names(*id, settings);
            if !self.agents.is_empty() {
                self.rings(*id, settings);
            }
        }
        self.terms();
    }

    fn times(&mut self, id: QueueId, s: &QueueSettings) {
        let at = |key| spot(FindingSubject::Queue(id), key);
        if s.sla_threshold_ms > 0 && s.offer_timeout_ms > s.sla_threshold_ms && !s.auto_accept {
            let (offer, target) = (format_duration(s.offer_timeout_ms), format_duration(s.sla_threshold_ms));
            let why = format!("the offer timeout ({offer}) exceeds the SLA threshold ({target})");
            self.warning("offer_timeout_beyond_target", at("offer_timeout"), why);
        }
        if let ReturnWhenFull::WaitForAssigneeMs(wait_ms) = s.return_when_full
            && s.wait_max_ms > 0
            && wait_ms > s.wait_max_ms
        {
            let why = format!(
                "the wait for the assignee ({}) exceeds the queue's `wait_max` ({})",
                format_duration(wait_ms),
                format_duration(s.wait_max_ms)
            );
            self.warning("return_wait_beyond_wait_max", at("return_wait"), why);
        }
        if s.silent_abandon_ms > 0 && s.idle_pause_ms > 0 && s.idle_pause_ms <= s.silent_abandon_ms {
            let why = "`silent_abandon` must be shorter than `idle_pause`, or conversations are paused before \
                abandonment is detected";
            self.warning("silent_abandon_after_idle_pause", at("silent_abandon"), why);
        }
        if s.short_abandon_ms > s.sla_threshold_ms && s.sla_threshold_ms > 0 {
            let why = "`short_abandon` exceeds the SLA threshold, so late abandons count as short and are \
                left out of `abandonment_without_short`";
            self.warning("short_abandon_beyond_target", at("short_abandon"), why);
        }
    }

    /// Warns about a queue's timed steps that can never run, because an earlier escalation closes the conversation or
    /// moves it to another queue.
    fn steps(&mut self, id: QueueId, s: &QueueSettings) {
        let mut gone: Option<(u64, &str)> = None;
        for one in &s.escalations {
            let how = match one.action {
                EscalateAction::Close { .. } => "closes",
                EscalateAction::MoveQueue(_) => "moves",
                _ => continue,
            };
            if let EscalateWhen::WaitedMs(ms) = one.when
                && gone.is_none_or(|(earlier, _)| ms < earlier)
            {
                gone = Some((ms, how));
            }
        }
        let Some((gone_ms, how)) = gone else { return };
        let why = |ms: u64| {
            let (due, gone) = (format_duration(ms), format_duration(gone_ms));
            format!("the step at {due} is never reached, because at {gone} an escalation {how} the conversation")
        };
        for (at, one) in s.escalations.iter().enumerate() {
            if let EscalateWhen::WaitedMs(ms) = one.when
                && ms > gone_ms
            {
                self.warning(
                    "step_never_reached",
                    step(FindingSubject::Queue(id), "escalations", at),
                    why(ms),
                );
            }
        }
        for (at, one) in s
            .relaxations
            .iter()
            .enumerate()
            .filter(|(_, one)| one.after_ms >= gone_ms)
        {
            self.warning(
                "step_never_reached",
                step(FindingSubject::Queue(id), "relaxations", at),
                why(one.after_ms),
            );
        }
        for (at, one) in s.rings.iter().enumerate() {
            if let RingOpens::AfterMs(ms) = one.opens
                && ms >= gone_ms
            {
                self.warning(
                    "step_never_reached",
                    step(FindingSubject::Queue(id), "rings", at),
                    why(ms),
                );
            }
        }
    }

    fn order(&mut self, id: QueueId, s: &QueueSettings) {
        if let Order::AccumulatingPriority { rates } = s.order {
            if rates.iter().all(|rate| *rate == 0) {
                self.error(
                    "weights_all_zero",
                    spot(FindingSubject::Queue(id), "credit"),
                    "all priority aging (credit) rates are 0, so waiting conversations never gain priority",
                );
            } else if rates[0] == 0 {
                let why = "priority 0 has an aging (credit) rate of 0, so it is served only when no other conversations are waiting";
                self.warning(
                    "priority_without_credit",
                    spot(FindingSubject::Queue(id), "credit"),
                    why,
                );
            }
        }
    }

    /// Checks that the skills and the calendar that the queue refers to exist.
    fn names(&mut self, id: QueueId, s: &QueueSettings) {
        let thing = FindingSubject::Queue(id);
        for one in s.relaxations.iter().filter_map(|one| one.skill.as_ref()) {
            if !self.policy.skills.contains_key(one) {
                let why = format!("skill `{}` is not defined in the policy", one.0);
                self.error("unknown_skill", spot(thing.clone(), "relaxations"), why);
            }
        }
        for one in &s.escalations {
            if let EscalateAction::Reclassify { required, preferred } = &one.action {
                self.known_skills(&thing, "escalations", required);
                self.known_skills(&thing, "escalations", preferred);
            }
        }
        if s.calendar
            .is_some_and(|calendar| !self.policy.calendars.contains_key(&calendar))
        {
            self.error(
                "unknown_calendar",
                spot(thing, "calendar"),
                "the queue's calendar is not in the policy",
            );
        }
    }

    fn rings(&mut self, id: QueueId, s: &QueueSettings) {
        let here = spot(FindingSubject::Queue(id), "");
        let tiers: Vec<u8> = self.members(id).iter().map(|(_, how)| how.tier).collect();
        if tiers.is_empty() {
            self.warning("queue_without_agents", here, "the queue has no agents");
            return;
        }
        if !tiers.contains(&0) {
            let why =
                "the queue has no agents in tier 0, so every conversation waits until routing expands to a later tier";
            self.warning("queue_without_first_tier", here, why);
        }
        for (at, _) in s.rings.iter().enumerate() {
            if !tiers.iter().any(|tier| usize::from(*tier) == at + 1) {
                let why = format!(
                    "this routing ring adds no agents because no agent in the queue has tier {}",
                    at + 1
                );
                self.warning(
                    "ring_without_members",
                    step(FindingSubject::Queue(id), "rings", at),
                    why,
                );
            }
        }
        if usize::from(s.parallel_offers) > tiers.len() {
            let why = format!(
                "`parallel_offers` is {}, but the queue has only {} agent(s)",
                s.parallel_offers,
                tiers.len()
            );
            self.warning(
                "offers_beyond_agents",
                spot(FindingSubject::Queue(id), "parallel_offers"),
                why,
            );
        }
    }

    /// Checks each queue's `weight`, `rank`, `ratio` and `cost` against the tenant's policy for choosing between
    /// queues. Warns about values that the policy ignores, and rejects ratios that are all zero.
    fn terms(&mut self) {
        let policy = self.policy;
        let cross_queue = policy.routing.cross_queue;
        if cross_queue == CrossQueue::FixedQueueRatio
            && !policy.queues.is_empty()
            && policy.queues.values().all(|queue| queue.cross_queue.ratio == 0)
        {
            let why = "`fixed_queue_ratio` requires at least one queue with a `ratio` above 0";
            self.error("weights_all_zero", spot(FindingSubject::Routing, "cross_queue"), why);
        }
        let usual = CrossQueueTerms::default();
        for (id, queue) in &policy.queues {
            let is = queue.cross_queue;
            for (key, set, asks) in [
                ("weight", is.weight != usual.weight, CrossQueue::Weighted),
                ("rank", is.rank != usual.rank, CrossQueue::StrictRank),
                ("ratio", is.ratio != usual.ratio, CrossQueue::FixedQueueRatio),
                ("cost", is.cost != usual.cost, CrossQueue::GeneralizedCmu),
            ] {
                if set && cross_queue != asks {
                    let why =
                        format!("`{key}` has no effect because the tenant's `cross_queue` policy does not use it");
                    self.warning("terms_not_asked_for", spot(FindingSubject::Queue(*id), key), why);
                }
            }
        }
    }
}
