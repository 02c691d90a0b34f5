//! Estimates the median and 90th percentile of a conversation's wait.
//!
//! The estimate uses the conversation's position, the current staffing, and the observed handle times and customer
//! patience. Suppose that s busy slots each finish at rate µ, and that n conversations ahead each abandon at rate θ.
//! Departures then occur at rates sµ + nθ, sµ + (n − 1)θ, …, sµ, so the wait is a sum of independent exponential stages
//! (Whitt 1999, "Predicting queueing delays", Management Science 45, section 4). Its mean and variance are the sums of
//! 1/rate and 1/rate².
//!
//! The quantiles come from the gamma distribution with the same mean and variance, using the cube-root approximation of
//! Wilson and Hilferty (1931, "The distribution of chi-square", PNAS 17). The approximation is within 2% as long as the
//! variance does not exceed the square of the mean.
//!
//! The model also accounts for:
//!
//! - Later arrivals that overtake the conversation at rate λ ([`super::overtaking`]). Each stage then has rate sµ + nθ
//!   − λ and the variance of a busy period.
//! - Excluded and preferred agents. Until the exclusion or preference ends, only the permitted agents count
//!   ([`first_or_later`]).
//! - Agents who are blocked by a rate limit or warm-up. They become free at a known time rather than after a random
//!   stage.
//! - The time that agents take to accept an offer.
//!
//! There is no estimate while the conversation waits for its queue to open, or beyond [`limits::ESTIMATE_MAX_MS`]. The
//! model assumes that service rates and staffing stay the same.
//!
//! All arithmetic is fixed-point, with stages in units of 2⁻²⁰ ms, ratios in 2⁻³² and rates in 2⁻⁶⁴ per ms.

use std::collections::BTreeMap;

use super::agent::PresenceKind;
use super::index::Index;
use super::metrics;
use super::order::OrderInput;
use super::profile::Profile;
use super::timers::Timers;
use super::waiting::{RecordedEstimate, Spec, SpecKey};
use crate::command::{Timer, WaitEstimate};
use crate::ids::{AgentId, Channel, ConversationId, Millis};
use crate::limits::{self, PRIORITY_MAX};
use crate::settings::{Classification, Rings};

/// The number of fractional bits in fixed-point durations, such as the mean time to advance one queue position.
const STAGE_BITS: u32 = 20;
/// The number of fractional bits in a ratio.
const RATIO_BITS: u32 = 32;
/// The 0.9 quantile of the standard normal distribution, 1.2815515655, in units of 2⁻³².
const Z90: u128 = 5_504_222_062;
/// The number of queue positions whose wait times are summed individually in a wait estimate. To save time, later
/// positions are approximated in blocks of increasing size, with an error below 10⁻⁴.
const BLOCK_FROM: u64 = 64;
/// Limits the cost of finding which waiting conversations compete for the same agents. If a queue has more distinct
/// sets of requirements than this, wait estimates assume that all of its conversations compete.
const SPECS_MAX: usize = 64;
/// The number of fractional bits in a rate per millisecond.
const RATE_BITS: u32 = 64;
/// The maximum ratio of variance to squared mean for the time to advance one queue position. Higher ratios are capped,
/// because they would make the quantile approximation inaccurate.
const SPREAD_MAX: u128 = 3;
/// The maximum number of upcoming offers to rate-limited agents that are simulated for a wait estimate. The waits of
/// conversations further back in the queue are extrapolated.
const OPENINGS_MAX: usize = 64;
/// The cap on the mean time to advance one queue position, in fixed-point milliseconds.
const STAGE_MAX: u128 = (limits::DURATION_MAX_MS as u128) << STAGE_BITS;

/// The inputs of the wait estimate for one position in a queue.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct EstimateInput {
    /// The number of conversations that are ahead in the queue and compete for the same agents.
    pub(super) ahead: u64,
    /// The number of conversations that the eligible agents can handle at once, in thousandths. Capacity shared with
    /// other queues counts partially.
    pub(super) slots_milli: u64,
    /// The number of eligible agents with spare capacity.
    pub(super) free: u64,
    /// The mean time in milliseconds for which a conversation uses an agent's capacity, or 0 if there is no data yet.
    pub(super) handle_ms: u64,
    /// The mean time in milliseconds until a customer abandons the queue, or 0 if no customer has abandoned it.
    pub(super) patience_ms: u64,
    /// The mean time in milliseconds between later arrivals that overtake the conversation, or 0 if there are none.
    pub(super) overtaken_ms: u64,
    /// The mean time that agents take to accept an offer, in milliseconds.
    pub(super) answer_ms: u64,
}

/// Estimates a conversation's wait. Returns `None` if no agent can serve it, or if it must wait for a busy agent and no
/// handle times have been measured.
pub(super) fn wait(facts: &EstimateInput) -> Option<WaitEstimate> {
    StageSums::default().wait(facts)
}

/// The sums of the means and variances of a queue's first `stages` stages.
#[derive(Clone, Copy, Default)]
struct StageSum {
    stages: u64,
    mean: u128,
    variance: u128,
}

impl StageSum {
    /// Returns the number of stages in the next block.
    fn block(&self) -> u64 {
        (self.stages / (BLOCK_FROM / 2)).max(1)
    }

    fn extended(self, facts: &EstimateInput, block: u64) -> Self {
        let (mean, variance) = stage(facts, self.stages, block);
        Self {
            stages: self.stages + block,
            mean: self.mean + u128::from(block) * mean,
            variance: self.variance + u128::from(block) * variance,
        }
    }
}

/// The prefix sums of whole blocks, by the inputs of [`stage`]. Positions in the same queue share them.
#[derive(Default)]
struct StageSums(BTreeMap<[u64; 4], Vec<StageSum>>);

impl StageSums {
    /// See [`wait`].
    fn wait(&mut self, facts: &EstimateInput) -> Option<WaitEstimate> {
        if facts.slots_milli == 0 {
            return None;
        }
        let queued = match facts.ahead.checked_sub(facts.free) {
            None => StageSum::default(),
            Some(_) if facts.handle_ms == 0 => return None,
            Some(before) => self.sum(facts, before + 1),
        };
        let answer = u128::from(facts.answer_ms) << STAGE_BITS;
        Some(quantiles(answer + queued.mean, answer * answer + queued.variance))
    }

    fn sum(&mut self, facts: &EstimateInput, stages: u64) -> StageSum {
        let key = [
            facts.slots_milli,
            facts.handle_ms,
            facts.patience_ms,
            facts.overtaken_ms,
        ];
        let sums = self.0.entry(key).or_insert_with(|| vec![StageSum::default()]);
        while let Some(&last) = sums.last()
            && last.stages + last.block() <= stages
        {
            sums.push(last.extended(facts, last.block()));
        }
        let whole = sums[sums.partition_point(|sum| sum.stages <= stages) - 1];
        match stages - whole.stages {
            0 => whole,
            rest => whole.extended(facts, rest),
        }
    }
}

/// Returns the mean and variance of the time that a conversation takes to move up one position in its queue. One result
/// stands for the `block` positions starting at `from`, and is computed at their midpoint.
fn stage(facts: &EstimateInput, from: u64, block: u64) -> (u128, u128) {
    let per_ms = |times: u128, ms: u128| (times << RATE_BITS).checked_div(ms).unwrap_or(0);
    let served = per_ms(facts.slots_milli.into(), 1_000 * u128::from(facts.handle_ms));
    // Double the number ahead so that the block's midpoint is an integer.
    let give_up = per_ms((2 * from + block - 1).into(), 2 * u128::from(facts.patience_ms));
    let gone = served + give_up;
    // Cap overtaking at 95% of departures so that the wait stays finite.
    let overtaken = per_ms(1, facts.overtaken_ms.into()).min(gone / 20 * 19);
    let mean = (1 << (RATE_BITS + STAGE_BITS)) / (gone - overtaken).max(1);
    let mean = mean.min(STAGE_MAX);
    // The variance of a busy period is (µ + λ) / (µ − λ)³.
    let spread = ((gone + overtaken) >> 32) * 1_024 / ((gone - overtaken) >> 32).max(1);
    (mean, mean * mean / 1_024 * spread.min(SPREAD_MAX * 1_024))
}

/// Returns whether an estimate is short enough to be reported.
fn is_plausible(estimate: &WaitEstimate) -> bool {
    estimate.p90_ms <= limits::ESTIMATE_MAX_MS
}

/// Combines two wait estimates when the set of eligible agents will change in `for_ms` milliseconds. `first` applies
/// before the change and `later` after it. Any quantile of `first` that exceeds `for_ms` is replaced by `for_ms` plus
/// the same quantile of `later`.
fn first_or_later(
    first: Option<WaitEstimate>,
    for_ms: Option<u64>,
    later: Option<WaitEstimate>,
) -> Option<WaitEstimate> {
    let (Some(for_ms), Some(later)) = (for_ms, later) else {
        return first;
    };
    let of = |first_ms: Option<u64>, later_ms: u64| match first_ms {
        Some(first_ms) if first_ms <= for_ms => first_ms,
        _ => for_ms.saturating_add(later_ms),
    };
    Some(WaitEstimate {
        p50_ms: of(first.map(|first| first.p50_ms), later.p50_ms),
        p90_ms: of(first.map(|first| first.p90_ms), later.p90_ms),
    })
}

/// Returns the median and 90th percentile of the gamma distribution with this mean and variance. Requires variance ≤ 3
/// × mean².
fn quantiles(mean: u128, variance: u128) -> WaitEstimate {
    let (mut short, mut square) = (mean, variance);
    while short >= 1 << 46 {
        (short, square) = (short >> 1, square >> 2);
    }
    let one = 1u128 << RATIO_BITS;
    let ninth = (square << RATIO_BITS) / (short * short).max(1) / 9;
    let root = (ninth << RATIO_BITS).isqrt();
    let at = |cube_root: u128| {
        let cube = (((cube_root * cube_root) >> RATIO_BITS) * cube_root) >> RATIO_BITS;
        let ms = (mean * cube) >> (RATIO_BITS + STAGE_BITS);
        u64::try_from(ms).unwrap_or(u64::MAX)
    };
    let centre = one.saturating_sub(ninth);
    WaitEstimate {
        p50_ms: at(centre),
        p90_ms: at(centre + ((Z90 * root) >> RATIO_BITS)),
    }
}

/// The agent capacity that can serve a waiting conversation.
#[derive(Default)]
struct Staffing {
    /// The number of conversations that the agents can handle at once, in thousandths. Excludes agents who are blocked
    /// by a rate limit or warm-up.
    slots_milli: u64,
    free: u64,
    /// The predicted times of the next offers to agents who are now blocked by a rate limit or warm-up, in ascending
    /// order. At most [`OPENINGS_MAX`] entries.
    openings_ms: Vec<Millis>,
}

/// Estimates the waits of many conversations at one instant.
///
/// The first estimate for a set of requirements visits every group of interchangeable agents in its queue, and sums a
/// few hundred stages. Further ones reuse that work, and cost little more than a position. The results are the same as
/// those of [`super::QueueManager::estimate`].
pub struct WaitEstimator<'a> {
    index: &'a Index,
    now_ms: Millis,
    timers: &'a Timers,
    /// The staffing by spec and excluded agents.
    staffing: BTreeMap<(u32, Vec<AgentId>), Staffing>,
    /// The result of [`Index::rivals`] by spec.
    rivals: BTreeMap<u32, (u64, u64)>,
    sums: StageSums,
}

impl<'a> WaitEstimator<'a> {
    pub(super) fn new(index: &'a Index, now_ms: Millis, timers: &'a Timers) -> Self {
        Self {
            index,
            now_ms,
            timers,
            staffing: BTreeMap::new(),
            rivals: BTreeMap::new(),
            sums: StageSums::default(),
        }
    }

    /// Reorders `conversations` so that those with the same requirements are adjacent. A caller that divides them among
    /// several estimators then repeats little work.
    pub fn group(&self, conversations: &mut [ConversationId]) {
        let index = self.index;
        conversations.sort_by_cached_key(|conversation| {
            let &slot = index.waiting_of.get(conversation)?;
            Some(index.classes[index.waiting[slot].class].key.spec)
        });
    }

    /// Estimates how much longer a conversation will wait. See [`super::QueueManager::estimate`].
    pub fn estimate(&mut self, conversation: ConversationId) -> Option<WaitEstimate> {
        let (index, now_ms, timers) = (self.index, self.now_ms, self.timers);
        let &slot = index.waiting_of.get(&conversation)?;
        let waiting = &index.waiting[slot];
        if waiting.awaits_opening {
            return None;
        }
        let class = &index.classes[waiting.class];
        let spec = &index.specs[class.key.spec];
        let (rivals, all) = *self.rivals.entry(class.key.spec).or_insert_with(|| index.rivals(spec));
        let ahead = (index.ahead(slot, now_ms) * rivals).div_ceil(all);
        let mut among = |without: &[AgentId]| {
            let staff = self.staffing.entry((class.key.spec, without.to_vec()));
            let staff = staff.or_insert_with(|| index.staff_of(spec, without));
            index.wait_for(spec.key.queue, &waiting.place(), ahead, staff, now_ms, &mut self.sums)
        };
        let in_ms = |timer| Some(timers.due_ms(timer)?.saturating_sub(now_ms));
        let mut estimate = among(&class.key.excluded);
        // A bot that has given up the conversation is not expected to take it back when the next exclusion ends.
        let bots = index.bots_among(&class.key.excluded);
        if bots.len() < class.key.excluded.len() {
            estimate = first_or_later(estimate, in_ms(Timer::ExclusionEnd { conversation }), among(&bots));
        }
        if let Some(only) = class.key.only {
            let alone = index.wait_for_one(spec, only);
            estimate = first_or_later(alone, in_ms(Timer::PreferenceEnd { conversation }), estimate);
        }
        estimate.filter(is_plausible)
    }

    /// Returns whether a waiting conversation's queue is open and has an available agent who could serve it. Agents who
    /// are at capacity or have declined it count too.
    pub fn is_staffed(&mut self, conversation: ConversationId) -> bool {
        let index = self.index;
        let Some(&slot) = index.waiting_of.get(&conversation) else {
            return false;
        };
        let waiting = &index.waiting[slot];
        let key = &index.classes[waiting.class].key;
        let bots = index.bots_among(&key.excluded);
        let staff = self.staffing.entry((key.spec, bots.clone()));
        let staff = staff.or_insert_with(|| index.staff_of(&index.specs[key.spec], &bots));
        !waiting.awaits_opening && staff.slots_milli > 0
    }
}

impl Index {
    fn staff_of(&self, spec: &Spec, without: &[AgentId]) -> Staffing {
        let served = spec.relations.iter().filter(|relation| relation.compatible());
        let served = served.map(|r| (r.profile, usize::from(self.pools[r.pool].slot)));
        self.staff(spec.key.queue, &served.collect::<Vec<_>>(), without)
    }

    fn bots_among(&self, agents: &[AgentId]) -> Vec<AgentId> {
        let is_bot = |id: &AgentId| {
            let agent = self.agent_of.get(id);
            agent.is_some_and(|&agent| self.profiles[self.agents[agent].profile].is_bot())
        };
        agents.iter().copied().filter(is_bot).collect()
    }

    /// Estimates how much longer a conversation will wait until an agent takes it.
    pub(super) fn estimate(
        &self,
        conversation: ConversationId,
        now_ms: Millis,
        timers: &Timers,
    ) -> Option<WaitEstimate> {
        WaitEstimator::new(self, now_ms, timers).estimate(conversation)
    }

    /// Returns whether any available agent could serve a new conversation in the queue, and its estimated wait. `asked`
    /// gives the conversation's channel and requirements. If it is `None`, agents on any channel and with any skills
    /// count.
    pub(super) fn outlook(
        &self,
        queue: u32,
        asked: Option<(&Channel, &Classification)>,
        now_ms: Millis,
    ) -> (bool, Option<WaitEstimate>) {
        let served = match asked {
            Some((channel, classification)) => self.able_to_serve(queue, channel, classification),
            None => self.serving_newcomers(queue, self.queues[queue as usize].rings),
        };
        let staff = self.staff(queue, &served, &[]);
        let place = OrderInput {
            expedited: false,
            priority: PRIORITY_MAX / 2 + 1,
            since_ms: now_ms,
            arrival: u64::MAX,
            sla_due_ms: None,
        };
        let ahead = self.queues[queue as usize].lanes.len();
        let estimate = self.wait_for(queue, &place, ahead, &staff, now_ms, &mut StageSums::default());
        (staff.slots_milli > 0, estimate.filter(is_plausible))
    }

    /// Returns the queue's agent profiles that meet a new conversation's requirements, each with the index of `channel`
    /// in that profile.
    fn able_to_serve(&self, handle: u32, channel: &Channel, asked: &Classification) -> Vec<(u32, usize)> {
        let queue = &self.queues[handle as usize];
        let spec = SpecKey {
            queue: handle,
            channel: channel.clone().into(),
            required: asked.required.as_slice().into(),
            preferred: [].into(),
            selectors: asked.selectors.as_slice().into(),
            rings: 0,
        };
        let able = |&handle: &u32| {
            let profile = &self.profiles[handle];
            let relation = profile.relation(handle, &spec, queue.id, queue.rings);
            relation.compatible().then_some((handle, profile.channel(channel)?))
        };
        queue.profiles.iter().filter_map(able).collect()
    }

    /// Collects the inputs for estimating the wait of a conversation that joins the end of the queue. Ignores later
    /// arrivals that could move ahead of it, and the time that agents take to accept an offer.
    pub(super) fn facts_for_newcomer(&self, handle: u32, rings: Rings) -> EstimateInput {
        let staff = self.staff(handle, &self.serving_newcomers(handle, rings), &[]);
        let queue = &self.queues[handle as usize];
        EstimateInput {
            ahead: queue.lanes.len(),
            slots_milli: staff.slots_milli,
            free: staff.free,
            handle_ms: queue.rates.handle_ms,
            patience_ms: queue.rates.patience_ms,
            ..EstimateInput::default()
        }
    }

    /// Finds the agents who could serve a new conversation in the queue, considering only the agent tiers in `rings`.
    /// Returns each group of interchangeable agents as `(profile handle, index of its highest-capacity channel)`.
    fn serving_newcomers(&self, handle: u32, rings: Rings) -> Vec<(u32, usize)> {
        let queue = &self.queues[handle as usize];
        let roomiest = |&handle: &u32| {
            let profile = &self.profiles[handle];
            let tier = profile.membership(queue.id)?.tier;
            let slots = 0..profile.channels().len();
            let slot = slots.max_by_key(|slot| metrics::slots_of(profile, *slot))?;
            rings.serve(tier).then_some((handle, slot))
        };
        queue.profiles.iter().filter_map(roomiest).collect()
    }

    fn wait_for(
        &self,
        handle: u32,
        place: &OrderInput,
        ahead: u64,
        staff: &Staffing,
        now_ms: Millis,
        sums: &mut StageSums,
    ) -> Option<WaitEstimate> {
        let queue = &self.queues[handle as usize];
        let mut facts = EstimateInput {
            ahead,
            slots_milli: staff.slots_milli,
            free: staff.free,
            handle_ms: queue.rates.handle_ms,
            patience_ms: queue.rates.patience_ms,
            overtaken_ms: 0,
            answer_ms: queue.answer_ms,
        };
        let mut estimate = sums.wait(&facts);
        if let Some(undisturbed) = estimate.filter(|_| ahead >= staff.free) {
            facts.overtaken_ms = queue
                .recent_arrivals
                .overtaken_ms(&queue.order, place, undisturbed.p50_ms, now_ms);
            estimate = sums.wait(&facts);
        }
        let Some(&last_ms) = staff.openings_ms.last() else {
            return estimate;
        };
        let before = ahead.saturating_sub(staff.free);
        let opens_ms = match staff.openings_ms.get(usize::try_from(before).unwrap_or(usize::MAX)) {
            Some(at_ms) => at_ms.saturating_sub(now_ms),
            None => last_ms.saturating_sub(now_ms).saturating_mul(before + 1) / staff.openings_ms.len() as u64,
        };
        let at_once = quantiles_of(queue.answer_ms);
        first_or_later(estimate, Some(opens_ms), Some(at_once))
    }

    /// Estimates the wait until a specific agent has capacity and accepts the conversation.
    fn wait_for_one(&self, spec: &Spec, agent: AgentId) -> Option<WaitEstimate> {
        let agent = &self.agents[*self.agent_of.get(&agent)?];
        let profile = &self.profiles[agent.profile];
        let slot = profile.channel(&spec.key.channel)?;
        let queue = &self.queues[spec.key.queue as usize];
        (agent.presence == PresenceKind::Available).then_some(())?;
        wait(&EstimateInput {
            slots_milli: 1_000 * u64::from(metrics::slots_of(profile, slot)),
            free: u64::from(agent.has_capacity(slot)),
            handle_ms: queue.rates.handle_ms,
            answer_ms: queue.answer_ms,
            ..EstimateInput::default()
        })
    }

    /// Sums the capacity of the available agents in the given agent profiles, skipping the agents in `without`.
    /// `served` lists `(profile handle, channel index)` pairs.
    fn staff(&self, queue: u32, served: &[(u32, usize)], without: &[AgentId]) -> Staffing {
        let mut staff = Staffing::default();
        for &(handle, slot) in served {
            let profile = &self.profiles[handle];
            let gone = without
                .iter()
                .filter_map(|id| Some(&self.agents[*self.agent_of.get(id)?]));
            let gone = gone.filter(|agent| agent.profile == handle && agent.presence == PresenceKind::Available);
            let (mut away, mut not_free) = (0, 0);
            for agent in gone {
                (away, not_free) = (away + 1, not_free + u64::from(agent.is_free(slot)));
            }
            let agents = profile.available.saturating_sub(away);
            staff.slots_milli += self.share(profile, queue, agents, metrics::slots_of(profile, slot));
            staff.free += (self.pools[profile.pools[slot]].by_idle.len() as u64).saturating_sub(not_free);
        }
        for &(until_ms, id) in &self.paces {
            if staff.openings_ms.len() >= OPENINGS_MAX || until_ms == Millis::MAX {
                break;
            }
            let Some(&agent) = self.agent_of.get(&id) else { continue };
            let agent = &self.agents[agent];
            let Ok(at) = served.binary_search_by_key(&agent.profile, |(profile, _)| *profile) else {
                continue;
            };
            let slot = served[at].1;
            if agent.has_capacity(slot) && !without.contains(&id) {
                let profile = &self.profiles[agent.profile];
                let slots = self.share(profile, queue, 1, metrics::slots_of(profile, slot));
                staff.slots_milli = staff.slots_milli.saturating_sub(slots);
                staff.openings_ms.extend(agent.openings_ms(until_ms, OPENINGS_MAX));
            }
        }
        staff.openings_ms.sort_unstable();
        staff.openings_ms.truncate(OPENINGS_MAX);
        staff
    }

    /// Returns the queue's share of the capacity of a group of agents, in thousandths of a conversation. The group has
    /// `agents` members who can each handle `slots` conversations. Its capacity is divided among its queues in
    /// proportion to their lengths.
    fn share(&self, profile: &Profile, queue: u32, agents: u32, slots: u32) -> u64 {
        let all = 1_000 * u64::from(agents) * u64::from(slots);
        if profile.queues.len() == 1 {
            return all;
        }
        let waits = |queue: u32| self.queues[queue as usize].lanes.len();
        let here = waits(queue).max(1);
        let others: u64 = profile
            .queues
            .iter()
            .filter(|&&other| other != queue)
            .map(|&other| waits(other))
            .sum();
        all * here / (here + others)
    }

    /// Returns the fraction of a queue's conversations that compete for the same agents as one with the requirements
    /// `spec`, as a numerator and a nonzero denominator.
    fn rivals(&self, spec: &Spec) -> (u64, u64) {
        let specs = &self.queues[spec.key.queue as usize].specs;
        if specs.len() == 1 || specs.len() > SPECS_MAX {
            return (1, 1);
        }
        let (mut rivals, mut all) = (0, 0);
        for &other in specs {
            let other = &self.specs[other];
            let members: u64 = other
                .classes
                .iter()
                .map(|&class| u64::from(self.classes[class].members))
                .sum();
            all += members;
            rivals += members * u64::from(other.row.meets(&spec.row));
        }
        (rivals, all.max(1))
    }

    pub(super) fn remember(&mut self, conversation: ConversationId, remembered: RecordedEstimate) {
        if let Some(&slot) = self.waiting_of.get(&conversation) {
            self.waiting[slot].remembered = remembered;
        }
    }

    /// Records an initial wait estimate for each new conversation, to be compared with its actual wait. Also updates
    /// each queue's mean time to accept an offer.
    pub(super) fn remember_estimates(&mut self, now_ms: Millis, explained: bool, timers: &Timers) {
        // Discard the estimates of assigned conversations. If one is queued again, that is a new wait.
        for (conversation, accepted_ms) in std::mem::take(&mut self.answered) {
            let (Some((_, queue, offered_ms)), Some(at_ms)) = (self.estimates.take(conversation), accepted_ms) else {
                continue;
            };
            let answer_ms = &mut self.queues[queue as usize].answer_ms;
            *answer_ms = match (at_ms.saturating_sub(offered_ms), *answer_ms) {
                // The offer was accepted automatically.
                (0, mean_ms) => mean_ms,
                (took_ms, 0) => took_ms,
                (took_ms, mean_ms) => (mean_ms * 7 + took_ms + 4) / 8,
            };
        }
        for conversation in std::mem::take(&mut self.newcomers) {
            let Some(&slot) = self.waiting_of.get(&conversation) else {
                continue;
            };
            if self.waiting[slot].remembered == RecordedEstimate::New {
                let estimate = explained.then(|| self.estimate(conversation, now_ms, timers)).flatten();
                self.waiting[slot].remembered = RecordedEstimate::from(estimate);
            }
        }
    }
}

/// Returns the median and 90th percentile of an exponential distribution with the given mean.
pub(super) fn quantiles_of(mean_ms: u64) -> WaitEstimate {
    let mean = u128::from(mean_ms) << STAGE_BITS;
    quantiles(mean, mean * mean)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn facts(ahead: u64, slots: u64, handle_ms: u64, patience_ms: u64) -> EstimateInput {
        EstimateInput {
            ahead,
            slots_milli: slots * 1_000,
            handle_ms,
            patience_ms,
            ..EstimateInput::default()
        }
    }

    fn near(is: u64, wanted: u64, permille: u64) {
        assert!(
            is.abs_diff(wanted) * 1_000 <= wanted * permille,
            "expected about {wanted}, got {is}"
        );
    }

    #[test]
    fn first_in_queue_waits_for_one_departure() {
        // An exponential distribution with a mean of 10 s has a median of 6931 ms and a 90th percentile of 23026 ms.
        let next = wait(&facts(0, 6, 60_000, 0)).expect("an estimate should be available");
        near(next.p50_ms, 6_931, 15);
        near(next.p90_ms, 23_026, 12);
    }

    #[test]
    fn wait_without_abandonment_is_erlang_distributed() {
        // Ten stages of 1 s have a median of 9.669 s and a 90th percentile of 14.206 s.
        let tenth = wait(&facts(9, 60, 60_000, 0)).expect("an estimate should be available");
        near(tenth.p50_ms, 9_669, 2);
        near(tenth.p90_ms, 14_206, 2);
    }

    #[test]
    fn abandonment_shortens_wait() {
        // Rates 1/s + k × 0.1/s, k = 0..=9: mean 7.1877 s, variance 5.8047 s².
        let tenth = wait(&facts(9, 60, 60_000, 10_000)).expect("an estimate should be available");
        let patient = wait(&facts(9, 60, 60_000, 0)).expect("an estimate should be available");
        assert!(tenth.p90_ms < patient.p90_ms);
        near(tenth.p50_ms, 6_920, 10);
        near(tenth.p90_ms, 10_390, 15);
    }

    #[test]
    fn block_sum_matches_sum_of_individual_stages() {
        let crowd = facts(100_000, 60, 60_000, 30_000);
        // Stages of 1,000 ms / (1 + k / 30), added up in millionths.
        let mean_ms = (0..=100_000u64).map(|k| 30_000_000_000 / (30 + k)).sum::<u64>() / 1_000_000;
        near(
            wait(&crowd).expect("an estimate should be available").p50_ms,
            mean_ms,
            5,
        );
    }

    #[test]
    fn shared_sums_match_a_sum_from_the_start_in_any_order() {
        let mut sums = StageSums::default();
        for ahead in (0..400).map(|n| n * 7_919 % 3_000).chain(0..200) {
            let facts = EstimateInput {
                overtaken_ms: ahead % 2 * 5_000,
                ..facts(ahead, 60 + ahead % 3, 60_000 + ahead % 5, 30_000 + ahead % 7)
            };
            let (mut from, mut mean, mut variance) = (0, 0, 0);
            while from <= ahead {
                let block = (from / (BLOCK_FROM / 2)).clamp(1, ahead - from + 1);
                let (stage, square) = stage(&facts, from, block);
                mean += u128::from(block) * stage;
                variance += u128::from(block) * square;
                from += block;
            }
            let sum = sums.sum(&facts, ahead + 1);
            assert_eq!((sum.mean, sum.variance), (mean, variance), "{ahead}");
        }
    }

    #[test]
    fn estimate_needs_agents_and_handle_times_unless_a_slot_is_free() {
        assert_eq!(wait(&facts(3, 0, 60_000, 0)), None);
        assert_eq!(wait(&facts(3, 2, 0, 0)), None);
        let free = EstimateInput {
            free: 4,
            ..facts(3, 5, 0, 0)
        };
        assert_eq!(wait(&free), Some(WaitEstimate::default()));
    }

    #[test]
    fn overtaking_makes_each_stage_a_busy_period() {
        // With µ = 1/10 s and λ = 1/20 s, the mean is 20 s.
        let overtaken = EstimateInput {
            overtaken_ms: 20_000,
            ..facts(0, 6, 60_000, 0)
        };
        let (mean, variance) = stage(&overtaken, 0, 1);
        near((mean >> STAGE_BITS) as u64, 20_000, 1);
        near((variance / mean) as u64 >> STAGE_BITS, 60_000, 2);
        // If arrivals exceed the service rate, the wait is long but finite.
        let flooded = EstimateInput {
            overtaken_ms: 1,
            ..overtaken
        };
        near((stage(&flooded, 0, 1).0 >> STAGE_BITS) as u64, 200_000, 1);
    }

    #[test]
    fn later_estimate_applies_after_cutoff() {
        let of = |p50_ms, p90_ms| Some(WaitEstimate { p50_ms, p90_ms });
        assert_eq!(first_or_later(of(5, 30), Some(20), of(1, 2)), of(5, 22));
        assert_eq!(first_or_later(None, Some(20), of(0, 0)), of(20, 20));
        assert_eq!(first_or_later(of(5, 30), None, of(1, 2)), of(5, 30));
        assert_eq!(first_or_later(None, Some(20), None), None);
    }

    #[test]
    fn maximum_inputs_do_not_overflow() {
        let most = EstimateInput {
            ahead: limits::CONVERSATIONS_MAX as u64,
            slots_milli: 1,
            handle_ms: limits::DURATION_MAX_MS,
            patience_ms: limits::DURATION_MAX_MS,
            ..EstimateInput::default()
        };
        let long = wait(&most).expect("an estimate should be available");
        assert!(long.p90_ms >= long.p50_ms && long.p50_ms > limits::DURATION_MAX_MS);
    }
}
