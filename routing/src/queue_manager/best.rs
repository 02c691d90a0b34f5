//! Ranks the free agents for a conversation by the queue's assignment method.

use std::cmp::Ordering;
use std::ops::Bound;

use super::index::{Index, Queue};
use super::slab::NONE;
use super::slowdown::{self, Slowdown};
use super::waiting::{Class, Spec};
use crate::command::factor::Factor;
use crate::ids::{AgentId, Millis};
use crate::settings::AssignmentMethod;

/// An upper bound on any sum of skill levels.
const SCORE_MAX: u64 = 1 << 20;

/// A candidate agent's sort key under the queue's assignment method, where smaller is better. The primary key is the
/// fraction `part / whole`, compared exactly.
#[derive(Clone, Copy, Debug)]
pub(super) struct Rank {
    pub(super) part: u64,
    pub(super) whole: u64,
    /// The tie-breaker for agents with equal primary keys. Remaining ties are broken by idle time.
    pub(super) then: u32,
    pub(super) idle_since_ms: Millis,
    pub(super) id: AgentId,
    pub(super) agent: u32,
}

impl Rank {
    pub(super) const NOBODY: Self = Self {
        part: u64::MAX,
        whole: 1,
        then: 0,
        idle_since_ms: u64::MAX,
        id: AgentId(u128::MAX),
        agent: NONE,
    };

    fn compare(&self, other: &Self) -> Ordering {
        let ratio = if self.whole == other.whole {
            self.part.cmp(&other.part)
        } else {
            (u128::from(self.part) * u128::from(other.whole)).cmp(&(u128::from(other.part) * u128::from(self.whole)))
        };
        ratio
            .then(self.then.cmp(&other.then))
            .then(self.idle_since_ms.cmp(&other.idle_since_ms))
            .then(self.id.cmp(&other.id))
    }

    /// Returns the agent's sum of skill levels. Only meaningful with the `MostSkilled` assignment method.
    pub(super) fn levels(&self) -> i64 {
        SCORE_MAX.saturating_sub(self.part) as i64
    }

    /// Returns the score shown in routing explanations, where higher is better.
    pub(super) fn score(&self, choice: AssignmentMethod, now_ms: Millis) -> i64 {
        let score = match choice {
            AssignmentMethod::LongestIdle => now_ms.saturating_sub(self.idle_since_ms),
            // The free share of the agent's capacity, in millionths.
            AssignmentMethod::LeastLoaded => 1_000_000 - 1_000_000 * self.part.min(self.whole) / self.whole,
            AssignmentMethod::MostSkilled => SCORE_MAX - self.part,
            AssignmentMethod::RoundRobin => 1 - self.part.min(1),
            // For these methods, `part` is the list position, draw order, daily count or sum of skill levels.
            AssignmentMethod::FixedOrder
            | AssignmentMethod::WeightedRandom
            | AssignmentMethod::FewestHandledToday
            | AssignmentMethod::LeastSkilled => {
                return -(i64::try_from(self.part).unwrap_or(i64::MAX));
            }
            AssignmentMethod::LeastSlowdown => return -slowdown::added_ms(self.part),
        };
        i64::try_from(score).unwrap_or(i64::MAX)
    }
}

/// A bounded list of the best candidate agents found so far, best first.
#[derive(Debug)]
pub(super) struct TopCandidates {
    ranks: Vec<Rank>,
    wanted: usize,
}

impl TopCandidates {
    pub(super) fn of(wanted: usize) -> Self {
        Self {
            ranks: Vec::with_capacity(wanted + 1),
            wanted: wanted.max(1),
        }
    }

    /// Inserts a candidate if it ranks among the best. Returns `false` if it does not, so a caller that iterates in
    /// rank order can stop.
    pub(super) fn offer(&mut self, rank: Rank) -> bool {
        if self.last().is_some_and(|last| rank.compare(last) != Ordering::Less) {
            return false;
        }
        let at = self
            .ranks
            .partition_point(|better| better.compare(&rank) == Ordering::Less);
        self.ranks.insert(at, rank);
        self.ranks.truncate(self.wanted);
        true
    }

    /// Returns the candidate that a new one must beat, or `None` if the list is not full.
    fn last(&self) -> Option<&Rank> {
        self.ranks.get(self.wanted - 1)
    }

    pub(super) fn wanted(&self) -> usize {
        self.wanted
    }

    pub(super) fn into_ranks(self) -> Vec<Rank> {
        self.ranks
    }

    pub(super) fn ranks(&self) -> &[Rank] {
        &self.ranks
    }
}

impl Index {
    /// Finds the best free agents for `class`, a group of conversations with identical requirements, and adds them to
    /// `best`. Free agents are kept presorted, so only the top few of each eligible group are examined.
    pub(super) fn best_agents(&self, class: u32, best: &mut TopCandidates) {
        let class = &self.classes[class];
        let spec = &self.specs[class.key.spec];
        if let Some(only) = class.key.only {
            if let Some(rank) = self.only_agent(class, spec, only) {
                best.offer(rank);
            }
            return;
        }
        let queue = &self.queues[spec.key.queue as usize];
        let profile = |pool: u32| self.pools[pool].profile;
        let levels = |pool| u64::from(spec.score(profile(pool)));
        match queue.choice {
            AssignmentMethod::LongestIdle => self.by_idle(class, spec, best, |_| 0),
            AssignmentMethod::WeightedRandom => {
                if let Some((_, slot)) = class.order.first() {
                    self.by_draw(class, spec, queue, *slot, best);
                }
            }
            AssignmentMethod::FewestHandledToday => self.by_today(class, spec, best),
            AssignmentMethod::LeastSlowdown => self.by_slowdown(class, spec, queue, best),
            AssignmentMethod::MostSkilled => self.by_idle(class, spec, best, |pool| SCORE_MAX - levels(pool)),
            AssignmentMethod::LeastSkilled => self.by_idle(class, spec, best, levels),
            AssignmentMethod::FixedOrder => self.by_idle(class, spec, best, |pool| {
                self.profiles[profile(pool)]
                    .membership(queue.id)
                    .map_or(u64::MAX, |m| u64::from(m.tier) << 16 | u64::from(m.position))
            }),
            AssignmentMethod::LeastLoaded => self.by_load(class, spec, best),
            AssignmentMethod::RoundRobin => self.by_turn(class, spec, queue.last_turn, best),
        }
    }

    /// Returns the rank of the preferred agent `only`, or `None` if they cannot take the conversation reserved for
    /// them. The agent must be available, have capacity and not be excluded, but needs no skills or queue membership.
    pub(super) fn only_agent(&self, class: &Class, spec: &Spec, only: AgentId) -> Option<Rank> {
        let &handle = self.agent_of.get(&only)?;
        let agent = &self.agents[handle];
        let slot = self.profiles[agent.profile].channel(&spec.key.channel)?;
        if !agent.has_capacity(slot) || class.excludes(only) {
            return None;
        }
        Some(Rank {
            part: 0,
            idle_since_ms: agent.idle_since_ms,
            id: only,
            agent: handle,
            ..Rank::NOBODY
        })
    }

    /// Ranks free agents by a caller-supplied key, breaking ties by longest idle time. `part` computes the key once for
    /// each pool (group of interchangeable agents).
    fn by_idle(&self, class: &Class, spec: &Spec, best: &mut TopCandidates, part: impl Fn(u32) -> u64) {
        let mut last = (u64::MAX, Millis::MAX);
        spec.row.iter_both(&self.free_pools).for_each(|pool| {
            // This check skips most pools without loading them from memory.
            let part = part(pool);
            if (part, self.idlest_ms[pool as usize]) > last {
                return;
            }
            let pool = &self.pools[pool];
            for &(idle_since_ms, id, agent) in &pool.by_idle {
                if !class.excludes(id)
                    && !best.offer(Rank {
                        part,
                        idle_since_ms,
                        id,
                        agent,
                        ..Rank::NOBODY
                    })
                {
                    break;
                }
            }
            last = best.last().map_or(last, |rank| (rank.part, rank.idle_since_ms));
        });
    }

    fn by_load(&self, class: &Class, spec: &Spec, best: &mut TopCandidates) {
        for pool in spec.row.iter_both(&self.free_pools) {
            let pool = &self.pools[pool];
            let whole = self.profiles[pool.profile].total();
            for &(used, idle_since_ms, id, agent) in pool.by_load.iter().flatten() {
                // An agent with zero capacity counts as fully loaded.
                let (part, whole) = if whole == 0 {
                    (1, 1)
                } else {
                    (u64::from(used), u64::from(whole))
                };
                if !class.excludes(id)
                    && !best.offer(Rank {
                        part,
                        whole,
                        idle_since_ms,
                        id,
                        agent,
                        ..Rank::NOBODY
                    })
                {
                    break;
                }
            }
        }
    }

    fn by_today(&self, class: &Class, spec: &Spec, best: &mut TopCandidates) {
        for pool in spec.row.iter_both(&self.free_pools) {
            for &(today, idle_since_ms, id, agent) in self.pools[pool].by_today.iter().flatten() {
                if !class.excludes(id)
                    && !best.offer(Rank {
                        part: today.into(),
                        idle_since_ms,
                        id,
                        agent,
                        ..Rank::NOBODY
                    })
                {
                    break;
                }
            }
        }
    }

    fn by_slowdown(&self, class: &Class, spec: &Spec, queue: &Queue, best: &mut TopCandidates) {
        let unobserved = slowdown::unobserved(queue.handle_ms);
        for pool in spec.row.iter_both(&self.free_pools) {
            let Some(all) = &self.pools[pool].by_slowdown else {
                continue;
            };
            // Agents without observed handle times sort first in the set but rank by the queue's mean, so scan them
            // separately.
            let apart = (Slowdown::FIRST_OBSERVED, 0, AgentId(0), 0);
            for free in [all.range(..apart), all.range(apart..)] {
                for &(slowdown, idle_since_ms, id, agent) in free {
                    let rank = Rank {
                        part: if slowdown.observed { slowdown.part } else { unobserved },
                        then: slowdown.held,
                        idle_since_ms,
                        id,
                        agent,
                        ..Rank::NOBODY
                    };
                    if !class.excludes(id) && !best.offer(rank) {
                        break;
                    }
                }
            }
        }
    }

    fn by_turn(&self, class: &Class, spec: &Spec, last_turn: Option<AgentId>, best: &mut TopCandidates) {
        for pool in spec.row.iter_both(&self.free_pools) {
            let Some(ids) = &self.pools[pool].by_id else { continue };
            // Start after the agent who had the last turn, then wrap around.
            let from = last_turn.map_or(Bound::Unbounded, |last| Bound::Excluded((last, NONE)));
            let to = last_turn.map(|last| Bound::Included((last, NONE)));
            let after = ids.range((from, Bound::Unbounded)).map(|&(id, agent)| (0, id, agent));
            let again = to
                .into_iter()
                .flat_map(|to| ids.range((Bound::Unbounded, to)))
                .map(|&(id, agent)| (1, id, agent));
            for (part, id, agent) in after.chain(again) {
                if !class.excludes(id)
                    && !best.offer(Rank {
                        part,
                        idle_since_ms: 0,
                        id,
                        agent,
                        ..Rank::NOBODY
                    })
                {
                    break;
                }
            }
        }
    }
}

impl Class {
    pub(super) fn excludes(&self, id: AgentId) -> bool {
        !self.key.excluded.is_empty() && self.key.excluded.binary_search(&id).is_ok()
    }
}

impl Spec {
    fn score(&self, profile: u32) -> u32 {
        self.relations
            .binary_search_by_key(&profile, |r| r.profile)
            .map_or(0, |at| self.relations[at].score)
    }
}

/// Returns the description of an assignment method that is used in routing explanations.
pub(super) fn describe(choice: AssignmentMethod) -> &'static str {
    match choice {
        AssignmentMethod::LongestIdle => Factor::LongestIdle.text(),
        AssignmentMethod::LeastLoaded => Factor::LeastLoaded.text(),
        AssignmentMethod::MostSkilled => Factor::MostSkilled.text(),
        AssignmentMethod::LeastSkilled => Factor::LeastSkilled.text(),
        AssignmentMethod::RoundRobin => Factor::RoundRobin.text(),
        AssignmentMethod::FixedOrder => Factor::FixedOrder.text(),
        AssignmentMethod::WeightedRandom => Factor::WeightedRandom.text(),
        AssignmentMethod::FewestHandledToday => Factor::FewestHandledToday.text(),
        AssignmentMethod::LeastSlowdown => Factor::LeastSlowdown.text(),
    }
}
