//! Batch matching, which assigns several conversations to several free agents at once.
//!
//! Several conversations and agents can become matchable together, for example after a failover or at the start of a
//! shift. The first `batch_max` conversations then form the rows of an assignment problem, and the free slots of their
//! best agents form the columns. It is solved in two steps:
//!
//! 1. Select as many conversations as possible without dropping one in favor of a later one. In queue order, each
//!    conversation is selected if it has an augmenting path (H. W. Kuhn, "The Hungarian method for the assignment
//!    problem", 1955). The matchable sets form a transversal matroid, so this greedy selection is also the largest.
//! 2. Find the matching of those conversations with the greatest sum of [`points`], using the Kuhn–Munkres algorithm
//!    from the `pathfinding` crate.
//!
//! Routing explanations report the gain in points over greedy matching, in which each conversation takes the best
//! remaining agent.
//!
//! With n rows, each row needs only its n best agents, because the other rows take at most n − 1 of them. If all of an
//! agent's candidate conversations are on one channel, the agent gets one column per free slot. Otherwise the agent
//! gets one column, and any remaining capacity is matched afterward. Greedy matching can then assign more
//! conversations, in which case its result is used.
//!
//! With n = `batch_max`, a batch costs n searches for a conversation and its best agents, at most n² trial reservations
//! (one per column), and O(n² × columns) steps to match. If fewer than two conversations can be matched, or only one
//! agent is free, conversations are decided individually.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use pathfinding::kuhn_munkres::kuhn_munkres;
use pathfinding::matrix::Matrix;

use super::best::{Rank, TopCandidates};
use super::choice::Choice;
use super::hashing::IdMap;
use super::index::{Index, SharedChannel};
use crate::command::Explanation;
use crate::command::factor::Factor;
use crate::ids::Millis;
use crate::settings::AssignmentMethod;

/// The weight of one skill level in the score of a conversation-agent match. The only other term, the agent's rank,
/// adds 1 to 64 points, so a higher skill level always wins.
const LEVEL_POINTS: i64 = 64;
/// The score for matching a conversation with an ineligible agent. It is lower than any sum of valid scores.
const IMPOSSIBLE: i64 = -(1 << 40);

/// A conversation that was taken from its queue for a batch, with its best candidate agents.
#[derive(Debug)]
struct Row {
    class: u32,
    slot: u32,
    expedited: bool,
    channel: SharedChannel,
    by_skill: bool,
    best: Vec<Rank>,
}

/// A candidate agent in a batch, with the data needed to compute how many of the batch's conversations they can take.
#[derive(Debug)]
struct AgentCapacity<'a> {
    agent: u32,
    /// The first conversation in the batch that has this agent as a candidate.
    row: &'a Row,
    /// The number of conversations in the batch that have this agent as a candidate.
    named: usize,
    /// Whether all conversations that have this agent as a candidate are on the same channel.
    one_channel: bool,
}

/// For each conversation in a batch, the index of the chosen agent in `Row::best`, or `None` if no agent was chosen.
type Matching = Vec<Option<usize>>;

/// Scores the match between the conversation `row` and its candidate agent at index `at`. Higher is better. `wanted` is
/// the maximum number of candidates per conversation.
fn points(row: &Row, at: usize, wanted: usize) -> i64 {
    let levels = if row.by_skill { row.best[at].levels() } else { 0 };
    levels * LEVEL_POINTS + (wanted - at) as i64
}

fn sum(rows: &[Row], matching: &Matching, wanted: usize) -> i64 {
    let chosen = rows.iter().zip(matching);
    chosen
        .filter_map(|(row, at)| at.map(|at| points(row, at, wanted)))
        .sum()
}

fn matched(matching: &Matching) -> usize {
    matching.iter().flatten().count()
}

/// Splits a batch's score improvement over greedy matching (`gain`) into `count` nearly equal shares, one per offer.
/// This lets reports leave out the share of an offer that fails.
fn parts(gain: u32, count: u32) -> impl Iterator<Item = u32> {
    (0..count).map(move |place| gain / count + u32::from(place < gain % count))
}

impl Index {
    /// Matches up to `most` conversations as a batch. Returns no choices unless at least two agents are free and at
    /// least two conversations can be matched.
    pub(super) fn next_batch(&mut self, now_ms: Millis, most: usize, explained: bool) -> VecDeque<Choice> {
        let wanted = most.min(usize::from(self.routing.batch_max));
        if wanted < 2 || !self.two_agents_free() || !self.two_wait() {
            return VecDeque::new();
        }
        let passes = self.passes();
        let rows = self.take_rows(now_ms, wanted);
        self.put_passes(passes);
        let (matching, gain) = self.match_rows(&rows, wanted);
        if matched(&matching) < 2 {
            rows.iter().for_each(|row| self.put_back(row));
            return VecDeque::new();
        }
        let (count, mut choices) = (matched(&matching), VecDeque::new());
        let mut parts = parts(gain, count as u32);
        let explanations = rows.iter().zip(&matching).map(|(row, at)| match at {
            Some(_) if explained => {
                let mut explanation = self.explanation(row.slot, &row.best, now_ms);
                explanation.tie_break.extend(["; ", Factor::Batch.text()]);
                explanation.batch = count as u8;
                explanation.batch_gain = parts.next().unwrap_or(0);
                explanation
            }
            _ => Explanation::default(),
        });
        let explanations: Vec<Explanation> = explanations.collect();
        for ((row, at), explanation) in rows.iter().zip(&matching).zip(explanations) {
            match at {
                None => self.put_back(row),
                Some(at) => {
                    let rank = row.best[*at];
                    let queue = self.queue_of_class[row.class as usize];
                    self.charge(queue, row.expedited);
                    if self.classes[row.class].key.only.is_none() {
                        self.queues[queue as usize].last_turn = Some(rank.id);
                    }
                    let paced = self.classes[row.class].key.only.is_none();
                    self.reserve_for(rank.agent, &row.channel, paced);
                    choices.push_back(Choice {
                        conversation: self.waiting[row.slot].conversation,
                        agent: rank.id,
                        others: Box::default(),
                        channel: Arc::clone(&row.channel),
                        paced,
                        explanation,
                    });
                }
            }
        }
        choices
    }

    fn two_agents_free(&self) -> bool {
        let free = self
            .free_pools
            .iter()
            .flat_map(|pool| self.pools[pool].by_idle.iter().take(2));
        let mut ids = free.map(|(_, id, _)| *id);
        ids.next().is_some_and(|first| ids.any(|id| id != first))
    }

    /// Returns whether there are at least two waiting conversations that a free agent might be able to take. This is a
    /// cheap precheck for batch matching.
    fn two_wait(&self) -> bool {
        let mut found = 0;
        (0..self.nonempty.word_count()).any(|word| {
            for class in self.candidate_classes(word) {
                found += self.classes[class].order.len().min(2);
                if found >= 2 {
                    return true;
                }
            }
            false
        })
    }

    /// Collects up to `wanted` conversations for a batch, in routing order, and removes them from their queues.
    /// Conversations that no free agent can take are skipped.
    fn take_rows(&mut self, now_ms: Millis, wanted: usize) -> Vec<Row> {
        let mut rows = Vec::new();
        while rows.len() < wanted {
            let Some(class) = self.first_class(now_ms) else { break };
            // A conversation that is offered to several agents at once is decided individually.
            if self.queues[self.queue_of_class[class as usize] as usize].at_once > 1 {
                break;
            }
            let mut best = TopCandidates::of(wanted);
            self.best_agents(class, &mut best);
            let Some(&(_, slot)) = self.classes[class].order.first() else {
                break;
            };
            if best.ranks().is_empty() {
                self.mark_unmatchable(class);
                continue;
            }
            let spec = &self.specs[self.classes[class].key.spec];
            let queue = spec.key.queue;
            let by_skill = self.queues[queue as usize].choice == AssignmentMethod::MostSkilled;
            rows.push(Row {
                class,
                slot,
                expedited: self.waiting[slot].expedited,
                channel: Arc::clone(&spec.key.channel),
                by_skill: by_skill && self.classes[class].key.only.is_none(),
                best: best.into_ranks(),
            });
            self.charge(queue, self.waiting[slot].expedited);
            self.pop_head(class);
            self.waiting[slot].proposed = true;
        }
        rows
    }

    fn put_back(&mut self, row: &Row) {
        let conversation = self.waiting[row.slot].conversation;
        self.withhold(conversation, |waiting| waiting.proposed = false);
    }

    /// Returns the best assignment of agents to the conversations in `rows`, and how many points it scores above greedy
    /// matching.
    fn match_rows(&mut self, rows: &[Row], wanted: usize) -> (Matching, u32) {
        let one_by_one = self.match_one_by_one(rows);
        let together = match_together(rows, &self.columns(rows), wanted);
        if matched(&together) < matched(&one_by_one) {
            return (one_by_one, 0);
        }
        let gain = sum(rows, &together, wanted) - sum(rows, &one_by_one, wanted);
        (together, u32::try_from(gain).unwrap_or(0))
    }

    /// Matches greedily, giving each conversation in turn its best remaining agent.
    fn match_one_by_one(&mut self, rows: &[Row]) -> Matching {
        let mut matching = Matching::new();
        for row in rows {
            let at = row.best.iter().position(|rank| self.is_free_for(rank.agent, row));
            if let Some(at) = at {
                let paced = self.classes[row.class].key.only.is_none();
                self.reserve_for(row.best[at].agent, &row.channel, paced);
            }
            matching.push(at);
        }
        for (row, at) in rows.iter().zip(&matching) {
            if let Some(at) = at {
                self.unreserve_for(
                    row.best[*at].agent,
                    &row.channel,
                    self.classes[row.class].key.only.is_none(),
                );
            }
        }
        matching
    }

    fn is_free_for(&self, agent: u32, row: &Row) -> bool {
        let agent = &self.agents[agent];
        let slot = self.profiles[agent.profile].channel(&row.channel);
        slot.is_some_and(|slot| agent.is_free(slot))
    }

    /// Allocates columns of the assignment matrix to the candidate agents, in order of first appearance. Each column
    /// represents an agent's capacity for one conversation. Returns each agent's column range, indexed by conversation
    /// and then by candidate rank.
    fn columns(&mut self, rows: &[Row]) -> Vec<Vec<Range<usize>>> {
        let most = rows.iter().map(|row| row.best.len()).sum();
        let mut rooms = Vec::with_capacity(most);
        let mut room_of = IdMap::default();
        room_of.reserve(most);
        for row in rows {
            for &Rank { agent, .. } in &row.best {
                let at = *room_of.entry(agent).or_insert_with(|| {
                    rooms.push(AgentCapacity {
                        agent,
                        row,
                        named: 0,
                        one_channel: true,
                    });
                    rooms.len() - 1
                });
                let room = &mut rooms[at];
                room.named += 1;
                room.one_channel &= room.row.channel == row.channel;
            }
        }
        let mut end = 0;
        let columns = rooms.iter().map(|room| {
            let (start, paced) = (end, self.classes[room.row.class].key.only.is_none());
            end += match room.one_channel {
                true => self.fitting(room.agent, &room.row.channel, paced, room.named),
                false => 1,
            };
            start..end
        });
        let columns: Vec<_> = columns.collect();
        let of = |rank: &Rank| columns[room_of[&rank.agent]].clone();
        rows.iter().map(|row| row.best.iter().map(of).collect()).collect()
    }
}

fn match_together(rows: &[Row], edges: &[Vec<Range<usize>>], wanted: usize) -> Matching {
    let columns = edges.iter().flatten().map(|columns| columns.end).max().unwrap_or(0);
    let mut row_of = vec![None; columns];
    let kept: Vec<usize> = (0..rows.len())
        .filter(|&row| augment(row, edges, &mut row_of, &mut vec![false; columns]))
        .collect();
    let mut matching = vec![None; rows.len()];
    if kept.is_empty() {
        return matching;
    }
    let mut weights = Matrix::new(kept.len(), columns, IMPOSSIBLE);
    for (number, &row) in kept.iter().enumerate() {
        for (at, columns) in edges[row].iter().enumerate() {
            for column in columns.clone() {
                weights[(number, column)] = points(&rows[row], at, wanted);
            }
        }
    }
    let (_, assigned) = kuhn_munkres(&weights);
    for (&row, column) in kept.iter().zip(assigned) {
        matching[row] = edges[row].iter().position(|columns| columns.contains(&column));
    }
    matching
}

/// Tries to match `row` to a column by finding an augmenting path in the bipartite graph `edges`. Returns whether it
/// succeeded. Rows that are already matched may move to other columns but stay matched.
fn augment(row: usize, edges: &[Vec<Range<usize>>], row_of: &mut [Option<usize>], seen: &mut [bool]) -> bool {
    for column in edges[row].iter().cloned().flatten() {
        if std::mem::replace(&mut seen[column], true) {
            continue;
        }
        if row_of[column].is_none_or(|other| augment(other, edges, row_of, seen)) {
            row_of[column] = Some(row);
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::parts;

    #[test]
    fn gain_parts_sum_to_total() {
        for (gain, count) in [(518, 3), (0, 2), (1, 64), (u32::MAX, 7)] {
            let parts: Vec<u32> = parts(gain, count).collect();
            assert_eq!(parts.len(), count as usize);
            assert_eq!(parts.iter().map(|part| u64::from(*part)).sum::<u64>(), u64::from(gain));
            assert!(parts.iter().max().unwrap() - parts.iter().min().unwrap() <= 1);
        }
    }
}
