//! Selects the next conversation to offer, reserves its best agent and builds the routing explanation.

use std::sync::Arc;

use super::best::{self, Rank, TopCandidates};
use super::bits::Members;
use super::cross;
use super::index::{Index, Queue, SharedChannel};
use super::order;
use super::slab::NONE;
use super::wait_estimate::quantiles_of;
use super::waiting::{Class, RecordedEstimate, Waiting};
use crate::command::Explanation;
use crate::command::factor::Factor;
use crate::ids::{AgentId, ConversationId, Millis};
use crate::limits::EXPLAINED_CANDIDATES;

/// A conversation and the agent chosen for it. The conversation and the agent's capacity are both reserved.
#[derive(Clone, Debug)]
pub(super) struct Choice {
    pub(super) conversation: ConversationId,
    pub(super) agent: AgentId,
    /// The next best agents, if the queue offers to several at once.
    pub(super) others: Box<[AgentId]>,
    pub(super) channel: SharedChannel,
    /// Whether the offer is subject to the rate limit and warm-up. Offers to a preferred agent are not.
    pub(super) paced: bool,
    pub(super) explanation: Explanation,
}

/// The number of failed searches for a free agent to allow before recomputing which conversations can still be matched.
const MISSES: u32 = 16;

impl Index {
    /// Chooses the next conversation that a free agent can take, and its best agent. Returns `None` if there is none.
    ///
    /// With batch matching, up to `most` conversations are matched at once, and consecutive calls return them one by
    /// one.
    pub(super) fn next_choice(&mut self, now_ms: Millis, most: usize, explained: bool) -> Option<Choice> {
        if self.batch.is_empty() && self.routing.batch_max > 1 {
            self.batch = self.next_batch(now_ms, most, explained);
        }
        if let Some(choice) = self.batch.pop_front() {
            return Some(choice);
        }
        loop {
            let Some(class) = self.first_class(now_ms) else {
                for bits in [
                    &mut self.fresh_pools,
                    &mut self.fresh_classes,
                    &mut self.reach,
                    &mut self.reached,
                    &mut self.unmatchable,
                ] {
                    bits.clear();
                }
                self.misses = 0;
                self.queue_heads.review_all();
                return None;
            };
            let at_once = self.queues[self.queue_of_class[class as usize] as usize].at_once;
            let mut best = TopCandidates::of(at_once.max(if explained { EXPLAINED_CANDIDATES } else { 1 }));
            self.best_agents(class, &mut best);
            if !best.ranks().is_empty() {
                return self.take(class, &best, explained, now_ms);
            }
            self.mark_unmatchable(class);
        }
    }

    /// Records that no eligible agent is free for a class (conversations with identical requirements).
    pub(super) fn mark_unmatchable(&mut self, class: u32) {
        self.unmatchable.insert(class);
        self.fresh_classes.remove(class);
        self.queue_heads.review(class);
        self.misses += 1;
        if self.misses >= MISSES {
            self.drop_unreachable();
        }
    }

    /// Returns the nonempty conversation classes (groups with identical requirements) that a free agent might be able
    /// to serve. Only the 64 classes whose handles start at `64 * word` are considered.
    pub(super) fn candidate_classes(&self, word: usize) -> Members {
        let may_have = self.reach.word(word) | self.fresh_classes.word(word);
        Members {
            bits: may_have & self.nonempty.word(word) & !self.unmatchable.word(word),
            base: word as u32 * 64,
        }
    }

    /// Builds an offer for the first conversation in the class (group with identical requirements) identified by
    /// `handle`. Reserves the conversation and the capacity of each agent who will receive the offer.
    fn take(&mut self, handle: u32, best: &TopCandidates, explained: bool, now_ms: Millis) -> Option<Choice> {
        let class = &self.classes[handle];
        let spec = &self.specs[class.key.spec];
        let queue_handle = spec.key.queue as usize;
        let &(_, slot) = class.order.first()?;
        let at_once = best.ranks().len().min(self.queues[queue_handle].at_once);
        let (&first, others) = best.ranks()[..at_once].split_first()?;
        let explanation = if explained {
            self.explanation(slot, best.ranks(), now_ms)
        } else {
            Explanation::default()
        };
        let channel = Arc::clone(&spec.key.channel);
        self.charge(queue_handle as u32, self.waiting[slot].expedited);
        let class = &self.classes[handle];
        let paced = class.key.only.is_none();
        if paced {
            // Round robin continues after the last agent who receives the offer.
            self.queues[queue_handle].last_turn = Some(others.last().unwrap_or(&first).id);
        }
        self.pop_head(handle);
        let waiting = &mut self.waiting[slot];
        waiting.proposed = true;
        let conversation = waiting.conversation;
        for rank in &best.ranks()[..at_once] {
            self.reserve_for(rank.agent, &channel, paced);
        }
        Some(Choice {
            conversation,
            agent: first.id,
            others: others.iter().map(|rank| rank.id).collect(),
            channel,
            paced,
            explanation,
        })
    }

    pub(super) fn explanation(&self, slot: u32, best: &[Rank], now_ms: Millis) -> Explanation {
        let waiting = &self.waiting[slot];
        let class = &self.classes[waiting.class];
        let spec = &self.specs[class.key.spec];
        let queue = &self.queues[spec.key.queue as usize];
        let counts = self.count(class);
        Explanation {
            policy_version: self.policy_version,
            considered: counts.considered,
            removed: counts.removed(spec),
            best: (best.iter().take(EXPLAINED_CANDIDATES))
                .map(|r| (r.id, r.score(queue.choice, now_ms)))
                .collect(),
            tie_break: self.describe(waiting, best.first(), class, queue),
            estimate: match waiting.remembered {
                RecordedEstimate::New => Some(quantiles_of(queue.answer_ms)),
                other => other.estimate(),
            },
            ..Explanation::default()
        }
    }

    /// Describes the criteria that selected the queue, the conversation within the queue, and the agent.
    fn describe(&self, waiting: &Waiting, first: Option<&Rank>, class: &Class, queue: &Queue) -> String {
        let among_agents = if class.key.only.is_some() {
            Factor::PreferredAgent.text()
        } else {
            best::describe(queue.choice)
        };
        let mut all = String::new();
        let in_vain = waiting.skipped_agent != NONE && first.is_none_or(|rank| rank.agent != waiting.skipped_agent);
        let in_vain = in_vain.then_some(Factor::PreferredAgentUnavailable.text());
        for before in [
            in_vain,
            cross::describe(self.routing.cross_queue),
            order::describe(&queue.order),
        ]
        .into_iter()
        .flatten()
        {
            all.push_str(before);
            all.push_str("; ");
        }
        all.push_str(among_agents);
        all
    }

    /// Narrows the search for matches by dropping groups of conversations that no longer have an eligible free agent.
    fn drop_unreachable(&mut self) {
        self.misses = 0;
        self.queue_heads.review_all();
        self.reach.clear();
        self.reached.clear();
        self.reached.add_all(&self.fresh_pools);
        self.unions.add_rows(&self.fresh_pools, &self.pools, &mut self.reach);
        for word in 0..self.fresh_classes.word_count() {
            for class in (Members {
                // A class that a fresh pool can serve needs no check.
                bits: self.fresh_classes.word(word) & !self.reach.word(word),
                base: word as u32 * 64,
            }) {
                let key = &self.classes[class].key;
                if key.only.is_none() && !self.specs[key.spec].row.meets(&self.free_pools) {
                    self.fresh_classes.remove(class);
                }
            }
        }
    }
}
