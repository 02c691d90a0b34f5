//! Tracks which class (group of conversations with identical requirements) to serve next. The result is updated
//! incrementally after each routing decision.
//!
//! Candidate classes ([`Index::candidate_classes`]) are stored in heaps called *lines*. Queues whose sort keys can be
//! compared directly share one line, and every other queue has its own. The lines are ranked by applying the
//! cross-queue policy to their first classes. A decision repositions one class in its line, and that line in the
//! ranking. Stale entries are removed lazily when they reach the top of a heap.
//!
//! This cache is valid for one call to `decide`, during which the time, the settings and the set of classes do not
//! change.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::bits::{BitSet, Members};
use super::cross::{QueueClaim, Totals};
use super::index::Index;
use super::order::QueueRank;
use super::slab::NONE;
use crate::ids::Millis;
use crate::settings::CrossQueue;

/// The index of the heap shared by all queues whose conversations can be compared directly. Every other queue has its
/// own heap, at index `queue handle + 1`.
const COMMON: u32 = 0;
/// The number of consecutive stale entries to pop from a heap before switching to filtering the whole heap in one pass.
const DROPS: u32 = 8;

#[derive(Debug, Default)]
struct ClassLine {
    classes: BinaryHeap<Reverse<(QueueRank, u32)>>,
    /// The sort key and handle of the conversation class that was at the top of the heap when it was last checked.
    first: Option<(QueueRank, u32)>,
    /// The score of this heap's first conversation, used to decide which queue to serve first. It is `None` until the
    /// heap is ranked against the other heaps.
    claim: Option<QueueClaim>,
}

/// A heap of waiting conversations, as listed in the ranking that determines which heap is served next.
#[derive(Clone, Copy, Debug)]
struct RankedLine {
    line: u32,
    /// The handle of a pool (group of free agents) that can serve the heap's first conversation. It saves a search as
    /// long as that pool has a free agent. [`NONE`] means that all pools must be checked.
    pool: u32,
}

#[derive(Debug, Default)]
pub(super) struct QueueHeads {
    lines: Vec<ClassLine>,
    /// The indexes of the heaps in `lines` that were used since the last reset. Only these need to be cleared.
    used: BitSet,
    /// The conversation classes (groups with identical requirements) that have an up-to-date heap entry. An entry goes
    /// stale when the class's first conversation changes.
    in_line: BitSet,
    /// The indexes of the heaps in `lines` whose top entry may have changed.
    dirty_lines: BitSet,
    /// The indexes of the nonempty heaps in `lines` that have not been added to `ranking` yet.
    unranked: Vec<u32>,
    /// The heaps of waiting conversations, in ascending order of precedence. The last one is served next.
    ranking: Vec<RankedLine>,
    /// The pools (groups of free agents) that the entries of `ranking` expect to serve them. If one of these pools runs
    /// out of agents, the ranking must be rechecked.
    relied_on: BitSet,
    /// Whether to recheck that each entry of `ranking` still has a free agent. It is set when an entry's cached pool of
    /// agents becomes empty, or when an entry has no cached pool.
    needs_review: bool,
    totals: Totals,
    /// Whether the heaps can be updated incrementally from the `changed` list. If `false`, all waiting conversations
    /// must be rechecked.
    current: bool,
    changed: Vec<u32>,
}

impl QueueHeads {
    /// Marks the heap entry of `class`, a group of conversations with identical requirements, as stale because its
    /// first conversation changed.
    pub(super) fn moved(&mut self, class: u32) {
        self.in_line.remove(class);
        self.review(class);
    }

    /// Schedules a recheck of whether any free agent can serve `class`, a group of conversations with identical
    /// requirements.
    pub(super) fn review(&mut self, class: u32) {
        if self.current {
            self.changed.push(class);
        }
    }

    /// Schedules a recheck of which waiting conversations a free agent can serve, across all queues.
    pub(super) fn review_all(&mut self) {
        self.current = false;
        self.changed.clear();
    }

    /// Records that `pool`, a group of interchangeable agents, has no free agents left. If the cached ranking depends
    /// on it, the ranking is marked for a recheck.
    pub(super) fn pool_emptied(&mut self, pool: u32) {
        self.needs_review |= self.relied_on.contains(pool);
    }

    /// Clears the cached serving order, which is valid for only one call to `decide`.
    pub(super) fn invalidate(&mut self) {
        for line in self.used.iter() {
            let line = &mut self.lines[line as usize];
            line.classes.clear();
            (line.first, line.claim) = (None, None);
        }
        self.used.clear();
        self.in_line.clear();
        self.unranked.clear();
        self.ranking.clear();
        self.relied_on.clear();
        self.review_all();
    }

    fn class(&self, line: u32) -> u32 {
        self.lines[line as usize].first.map_or(NONE, |(_, class)| class)
    }

    fn put_first(&mut self, handle: u32, first: Option<(QueueRank, u32)>) {
        let line = &mut self.lines[handle as usize];
        if std::mem::replace(&mut line.first, first) == first {
            return;
        }
        if line.claim.take().is_none() {
            self.unranked.retain(|&other| other != handle);
        } else if let Some(at) = self.ranking.iter().rposition(|front| front.line == handle) {
            self.ranking.remove(at);
        }
        if first.is_some() {
            self.unranked.push(handle);
        }
    }

    fn rank(&mut self, front: RankedLine, claim: QueueClaim) {
        let at = self.ranking.partition_point(|other| {
            let other = self.lines[other.line as usize].claim.as_ref();
            other.is_some_and(|other| claim.is_before(other))
        });
        self.lines[front.line as usize].claim = Some(claim);
        self.ranking.insert(at, front);
        self.rely_on(front);
    }

    fn rely_on(&mut self, front: RankedLine) {
        match front.pool {
            NONE => self.needs_review = true,
            pool => self.relied_on.insert(pool),
        }
    }
}

impl Index {
    /// Returns the class (group of conversations with identical requirements) to serve next.
    ///
    /// The class may turn out to have no free agent. The caller must then mark it as unmatchable and call again. If
    /// such a class is blocking the front of its queue, it is deliberately returned first so that the caller removes
    /// it.
    pub(super) fn first_class(&mut self, now_ms: Millis) -> Option<u32> {
        self.line_up_changes(now_ms);
        while let Some(line) = self.queue_heads.dirty_lines.pop_first() {
            let first = self.first_in_line(line, now_ms);
            self.queue_heads.put_first(line, first);
        }
        self.rank_lines(now_ms);
        let line = match self.queue_heads.unranked[..] {
            [] if self.claims_move_together() => self.strongest_now(now_ms),
            [] => self.queue_heads.ranking.last().map(|front| front.line),
            [hopeless] => Some(hopeless),
            // The order of unmatchable lines affects only where a batch ends (see `take_rows`).
            ref hopeless => hopeless
                .iter()
                .copied()
                .max_by_key(|line| self.first_candidate(line - 1)),
        };
        line.map(|line| self.queue_heads.class(line))
    }

    fn line_up_changes(&mut self, now_ms: Millis) {
        while let Some(class) = self.queue_heads.changed.pop() {
            if self.is_candidate(class) && !self.queue_heads.in_line.contains(class) {
                self.line_up(class, now_ms);
            }
            self.queue_heads.dirty_lines.insert(self.line_of(class));
        }
        if std::mem::replace(&mut self.queue_heads.current, true) {
            return;
        }
        self.queue_heads
            .lines
            .resize_with(self.queues.len() + 1, ClassLine::default);
        self.queue_heads.totals = self.totals();
        for word in 0..self.nonempty.word_count() {
            let Members { bits, base } = self.candidate_classes(word);
            let bits = bits & !self.queue_heads.in_line.word(word);
            Members { bits, base }.for_each(|class| self.line_up(class, now_ms));
        }
        self.queue_heads.dirty_lines.add_all(&self.queue_heads.used);
    }

    fn line_up(&mut self, class: u32, now_ms: Millis) {
        let (line, standing) = (self.line_of(class), self.standing(class, now_ms));
        self.queue_heads.lines[line as usize]
            .classes
            .push(Reverse((standing, class)));
        self.queue_heads.in_line.insert(class);
        self.queue_heads.used.insert(line);
    }

    fn line_of(&self, class: u32) -> u32 {
        match self.routing.cross_queue != CrossQueue::PriorityThenAge || self.apart.contains(class) {
            true => self.queue_of_class[class as usize] + 1,
            false => COMMON,
        }
    }

    fn standing(&self, class: u32, now_ms: Millis) -> QueueRank {
        self.heads[class as usize].standing(self.order_of(class), now_ms)
    }

    fn is_candidate(&self, class: u32) -> bool {
        self.candidate_classes(class as usize / 64).bits & (1 << (class % 64)) != 0
    }

    /// Returns the queue's lowest-numbered conversation class (group with identical requirements) that a free agent
    /// might be able to serve.
    fn first_candidate(&self, queue: u32) -> Option<u32> {
        let classes = &self.queues[queue as usize].classes;
        (0..classes.word_count()).find_map(|word| {
            let mut candidate_classes = self.candidate_classes(word);
            candidate_classes.bits &= classes.word(word);
            candidate_classes.next()
        })
    }

    /// Returns the first valid entry of the heap `line`, after removing stale entries from its top.
    fn first_in_line(&mut self, line: u32, now_ms: Millis) -> Option<(QueueRank, u32)> {
        let mut dropped = 0;
        loop {
            if dropped == DROPS {
                self.drop_non_candidates(line);
            }
            let &Reverse((standing, class)) = self.queue_heads.lines[line as usize].classes.peek()?;
            if !self.is_candidate(class) {
                self.queue_heads.in_line.remove(class);
            } else if standing == self.standing(class, now_ms) {
                return Some((standing, class));
            }
            self.queue_heads.lines[line as usize].classes.pop();
            dropped += 1;
        }
    }

    /// Removes the conversation classes (groups with identical requirements) that no free agent can serve from the heap
    /// at index `line`.
    fn drop_non_candidates(&mut self, line: u32) {
        let mut classes = std::mem::take(&mut self.queue_heads.lines[line as usize].classes);
        classes.retain(|&Reverse((_, class))| {
            let candidate_classes = self.is_candidate(class);
            if !candidate_classes {
                self.queue_heads.in_line.remove(class);
            }
            candidate_classes
        });
        self.queue_heads.lines[line as usize].classes = classes;
    }

    /// Updates the order in which the heaps of waiting conversations are served. A heap is left out only if no agent is
    /// free for its first conversation.
    fn rank_lines(&mut self, now_ms: Millis) {
        let mut end = match std::mem::take(&mut self.queue_heads.needs_review) {
            true => self.queue_heads.ranking.len(),
            false => 0,
        };
        while let Some(at) =
            (self.queue_heads.ranking[..end].iter()).rposition(|front| !self.free_pools.contains(front.pool))
        {
            let line = self.queue_heads.ranking[at].line;
            if let Some(front) = self.front(line) {
                self.queue_heads.ranking[at] = front;
                self.queue_heads.rely_on(front);
            } else {
                self.queue_heads.ranking.remove(at);
                self.queue_heads.lines[line as usize].claim = None;
                self.queue_heads.unranked.push(line);
            }
            end = at;
        }
        for at in (0..self.queue_heads.unranked.len()).rev() {
            let line = self.queue_heads.unranked[at];
            if let Some(front) = self.front(line)
                && let Some(claim) = self.claim_of(line, &self.queue_heads.totals, now_ms)
            {
                self.queue_heads.unranked.swap_remove(at);
                self.queue_heads.rank(front, claim);
            }
        }
    }

    /// Recomputes the precedence of every ranked heap of waiting conversations, and returns the heap to serve next.
    /// Needed for cross-queue policies where serving one queue can reorder the others.
    fn strongest_now(&self, now_ms: Millis) -> Option<u32> {
        let totals = self.totals();
        let lines = self.queue_heads.ranking.iter().map(|front| front.line);
        let claims = lines.filter_map(|line| Some((self.claim_of(line, &totals, now_ms)?, line)));
        let strongest = claims.reduce(|first, next| if next.0.is_before(&first.0) { next } else { first });
        strongest.map(|(_, line)| line)
    }

    fn claim_of(&self, line: u32, totals: &Totals, now_ms: Millis) -> Option<QueueClaim> {
        let class = self.queue_heads.class(line);
        let (_, slot) = self.classes[class].order.first()?;
        let queue = &self.queues[self.queue_of_class[class as usize] as usize];
        Some(self.claim(queue, &self.waiting[*slot].place(), totals, now_ms))
    }

    /// Prepares the heap of waiting conversations at index `line` for ranking against the other heaps. Returns `None`
    /// if no agent is free for its first conversation. The heap that several queues share is exempt from this check.
    fn front(&self, line: u32) -> Option<RankedLine> {
        let without_pool = RankedLine { line, pool: NONE };
        if line == COMMON {
            return Some(without_pool);
        }
        let class = &self.classes[self.queue_heads.class(line)];
        let spec = &self.specs[class.key.spec];
        if let Some(only) = class.key.only {
            return self.only_agent(class, spec, only).map(|_| without_pool);
        }
        let mut pools = spec.row.iter_both(&self.free_pools);
        if class.key.excluded.is_empty() {
            return pools.next().map(|pool| RankedLine { line, pool });
        }
        let mut free = pools.flat_map(|pool| &self.pools[pool].by_idle);
        free.any(|(_, id, _)| !class.excludes(*id)).then_some(without_pool)
    }
}
