//! Cross-queue policies, which decide the queue to serve first when an agent is free for several.
//!
//! Each queue nominates its first conversation, and the policy compares the nominees:
//!
//! - Priority then age, strict queue rank, longest wait and earliest deadline compare those values directly.
//! - Weighted uses stride scheduling (C. A. Waldspurger, W. E. Weihl, "Stride scheduling: deterministic
//!   proportional-share resource management", MIT/LCS/TM-528, 1995). A queue's pass grows by 1/weight with each
//!   conversation served, and the lowest pass goes first. An idle queue resumes at the pass of the last queue served,
//!   so it cannot accumulate credit. The replicated state records the same passes ([`crate::view::RotationState`]), so
//!   they survive a failover.
//! - Fixed queue ratio follows I. Gurvich, W. Whitt, "Queue-and-idleness-ratio controls in many-server service
//!   systems", Mathematics of Operations Research 34(2), 2009. Among the queues with a free agent, it serves the queue
//!   i with the greatest Qᵢ − pᵢ ΣQ. Qᵢ is the number of conversations that can be offered now, pᵢ is the queue's
//!   target share, and the sum covers all of the tenant's queues.
//! - Generalized cµ follows A. Mandelbaum, A. L. Stolyar, "Scheduling flexible servers with convex delay costs:
//!   heavy-traffic optimality of the generalized cµ-rule", Operations Research 52(6), 2004. It serves the greatest
//!   C′(wait) × µ, where C(wait) = cost × wait² and 1/µ is the observed mean handle time. A queue without observations
//!   uses the mean of the other queues.
//!
//! Expedited conversations go first under every policy. Ties are broken by priority, then age. All arithmetic uses
//! exact integers.

use std::cmp::Ordering;
use std::sync::Arc;

use super::index::{Index, Queue};
use super::order::{OrderInput, OrderKey};
use crate::command::factor::Factor;
use crate::ids::Millis;
use crate::settings::{CrossQueue, RoutingSettings};
use crate::view::{QueueRates, stride};

/// The cap on wait and handle times when scoring a queue (over 4,000 years). It prevents `i128` overflow when three
/// factors are multiplied.
const SPAN_MAX_MS: Millis = 1 << 47;

/// Aggregates over all queues, used by the policies that compare a queue with the whole tenant.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Totals {
    /// The number of conversations that can be offered now, in all queues.
    waiting: i128,
    ratios: i128,
    /// The mean handle time to assume for queues without observations.
    handle_ms: Millis,
}

/// A queue's score under the cross-queue policy, stored as the fraction `gain / per`. When queues compete for an agent,
/// the highest score wins.
#[derive(Clone, Copy, Debug)]
pub(super) struct QueueClaim {
    expedited: bool,
    gain: i128,
    /// The denominator, which is always positive.
    per: i128,
    across: OrderKey,
}

impl QueueClaim {
    /// Returns whether this queue should be served before the queue whose score is `other`.
    pub(super) fn is_before(&self, other: &Self) -> bool {
        if self.expedited || other.expedited || (self.gain, self.per) == (other.gain, other.per) {
            return self.across < other.across;
        }
        match (self.gain * other.per).cmp(&(other.gain * self.per)) {
            Ordering::Equal => self.across < other.across,
            order => order == Ordering::Greater,
        }
    }
}

impl Index {
    pub(super) fn put_routing(&mut self, settings: &Arc<RoutingSettings>) {
        self.routing = Arc::clone(settings);
    }

    pub(super) fn put_rates(&mut self, rates: &QueueRates) {
        let queue = self.queue(rates.queue);
        self.queues[queue as usize].handle_ms = rates.handle_ms;
        self.queues[queue as usize].rates = *rates;
        self.touch(queue);
    }

    /// Computes the aggregates that the cross-queue policy needs, in one pass over the queues.
    pub(super) fn totals(&self) -> Totals {
        let mut totals = Totals::default();
        match self.routing.cross_queue {
            CrossQueue::FixedQueueRatio => {
                for queue in self.queues.iter().filter(|queue| queue.known) {
                    totals.waiting += i128::from(queue.listed);
                    totals.ratios += i128::from(queue.terms.ratio);
                }
            }
            CrossQueue::GeneralizedCmu => {
                let observed = self.queues.iter().map(|queue| queue.handle_ms).filter(|ms| *ms > 0);
                let (sum, count) = observed.fold((0, 0), |(sum, count), ms| (sum + u128::from(ms), count + 1));
                totals.handle_ms = u64::try_from(sum / u128::max(count, 1)).unwrap_or(u64::MAX);
            }
            _ => {}
        }
        totals
    }

    /// Returns whether, under the cross-queue policy, serving one queue changes the precedence of the other queues.
    pub(super) fn claims_move_together(&self) -> bool {
        matches!(
            self.routing.cross_queue,
            CrossQueue::Weighted | CrossQueue::FixedQueueRatio
        )
    }

    /// Computes a queue's precedence under the cross-queue policy. `place` describes the queue's first conversation.
    pub(super) fn claim(&self, queue: &Queue, place: &OrderInput, totals: &Totals, now_ms: Millis) -> QueueClaim {
        let (gain, per) = match self.routing.cross_queue {
            CrossQueue::PriorityThenAge => (0, 1),
            CrossQueue::StrictRank => (-i128::from(queue.terms.rank), 1),
            CrossQueue::Weighted => (-(self.start_pass(queue) as i128), 1),
            CrossQueue::LongestWait => (-age(place), 1),
            CrossQueue::EarliestDeadline => (-i128::from(place.since_ms) - i128::from(queue.sla_threshold_ms), 1),
            CrossQueue::FixedQueueRatio => {
                let share = i128::from(queue.terms.ratio) * totals.waiting;
                (i128::from(queue.listed) * totals.ratios - share, 1)
            }
            CrossQueue::GeneralizedCmu => {
                let wait_ms = now_ms.saturating_sub(place.since_ms).min(SPAN_MAX_MS);
                let handle_ms = if queue.handle_ms > 0 {
                    queue.handle_ms
                } else {
                    totals.handle_ms
                };
                // The derivative's factor of 2 is omitted because it is the same for all queues.
                let derivative = i128::from(queue.terms.cost) * i128::from(wait_ms);
                (derivative, i128::from(handle_ms.clamp(1, SPAN_MAX_MS)))
            }
        };
        QueueClaim {
            expedited: place.expedited,
            gain,
            per,
            across: OrderKey::across(place),
        }
    }

    /// Returns the virtual start time of the queue's next turn under weighted (stride) scheduling. It is never earlier
    /// than the tenant-wide virtual time, so an idle queue cannot accumulate credit.
    fn start_pass(&self, queue: &Queue) -> u128 {
        queue.pass.max(self.pass)
    }

    /// Returns a copy of the virtual times used by weighted scheduling, so that [`Self::put_passes`] can restore them
    /// after a trial match.
    pub(super) fn passes(&self) -> Vec<u128> {
        if self.routing.cross_queue != CrossQueue::Weighted {
            return Vec::new();
        }
        let queues = self.queues.iter().map(|queue| queue.pass);
        queues.chain([self.pass]).collect()
    }

    pub(super) fn put_passes(&mut self, mut passes: Vec<u128>) {
        if let Some(pass) = passes.pop() {
            self.pass = pass;
        }
        for (queue, pass) in self.queues.iter_mut().zip(passes) {
            queue.pass = pass;
        }
    }

    /// Advances a queue's virtual time in weighted (stride) scheduling after one of its conversations is served. Also
    /// advances the tenant-wide virtual time, unless the conversation was expedited (`out_of_turn`).
    pub(super) fn charge(&mut self, queue: u32, out_of_turn: bool) {
        if self.routing.cross_queue != CrossQueue::Weighted {
            return;
        }
        let queue = &mut self.queues[queue as usize];
        let (start, next) = stride(queue.pass, self.pass, queue.terms.weight);
        queue.pass = next;
        if !out_of_turn {
            self.pass = start;
        }
    }
}

/// Returns a key that is smaller for conversations that have waited longer, with ties broken by arrival order.
fn age(place: &OrderInput) -> i128 {
    i128::from(place.since_ms) << 64 | i128::from(place.arrival)
}

/// Returns the description of a cross-queue policy that is used in routing explanations, or `None` for the default
/// policy.
pub(super) fn describe(cross: CrossQueue) -> Option<&'static str> {
    match cross {
        CrossQueue::PriorityThenAge => None,
        CrossQueue::StrictRank => Some(Factor::QueueRank.text()),
        CrossQueue::Weighted => Some(Factor::QueueWeight.text()),
        CrossQueue::LongestWait => Some(Factor::LongestWaitAcrossQueues.text()),
        CrossQueue::EarliestDeadline => Some(Factor::EarliestDeadlineAcrossQueues.text()),
        CrossQueue::FixedQueueRatio => Some(Factor::QueueRatio.text()),
        CrossQueue::GeneralizedCmu => Some(Factor::DelayCost.text()),
    }
}
