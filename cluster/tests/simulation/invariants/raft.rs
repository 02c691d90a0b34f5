//! Invariant G: Raft's safety properties. These are election safety, log matching, leader completeness, state machine
//! safety, and monotonic votes and indexes.

use std::collections::BTreeMap;

use super::{CheckResult, demand};
use cluster::storage::LogPosition;

/// A Raft vote as persisted in a node's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct SavedVote {
    pub(in super::super) term: u64,
    pub(in super::super) node: u64,
    pub(in super::super) committed: bool,
}

/// A copy of a node's Raft log that the simulation keeps for invariant checks. It includes entries that are not flushed
/// yet.
#[derive(Clone, Default)]
pub(in super::super) struct Mirror {
    /// The `(term, hash)` of the entry at each index.
    pub(in super::super) entries: BTreeMap<u64, (u64, u64)>,
    pub(in super::super) purged: Option<LogPosition>,
    pub(in super::super) vote: Option<SavedVote>,
    /// The entries reported as flushed, which must be present when the log is reopened.
    pub(in super::super) promised: BTreeMap<u64, (u64, u64)>,
    pub(in super::super) promised_vote: Option<SavedVote>,
    /// The number of times that the log was truncated or reopened. If it changes during a flush, the flushed entries
    /// are not expected to survive.
    pub(in super::super) cuts: u64,
}

impl Mirror {
    fn term_before(&self, index: u64) -> Option<u64> {
        let before = index.checked_sub(1)?;
        let purged = self
            .purged
            .filter(|purged| purged.index == before)
            .map(|purged| purged.term);
        self.entries.get(&before).map(|(term, _)| *term).or(purged)
    }
}

/// The entries, commits and leaders observed across all nodes.
#[derive(Default)]
pub(in super::super) struct Logs {
    /// Maps each entry's `(index, term)` to its hash and the term of the preceding entry.
    known: BTreeMap<(u64, u64), (u64, Option<u64>)>,
    /// Maps each log index that a replica has applied to the term of its entry.
    committed: BTreeMap<u64, u64>,
    leaders: BTreeMap<u64, u64>,
}

impl Logs {
    /// Checks that at most one node is the leader in `term`. Returns `true` if no leader had been recorded for that
    /// term yet.
    pub(in super::super) fn election_safety(&mut self, node: u64, term: u64) -> Result<bool, String> {
        match self.leaders.insert(term, node) {
            Some(before) if before != node => Err(format!("G: nodes {before} and {node} both led term {term}")),
            before => Ok(before.is_none()),
        }
    }

    /// Checks Raft's log matching property. On all nodes, entries with the same index and term must have the same
    /// content and follow an entry of the same term.
    pub(in super::super) fn log_matching(
        &mut self,
        node: u64,
        log: &Mirror,
        index: u64,
        term: u64,
        hash: u64,
    ) -> CheckResult {
        let before = log.term_before(index);
        let known = self.known.entry((index, term)).or_insert((hash, before));
        demand(known.0 == hash, || {
            format!("G: node {node} has different content for entry {index} of term {term} than other nodes")
        })?;
        let known_before = *known.1.get_or_insert(before.unwrap_or(0));
        demand(before.is_none_or(|before| before == known_before), || {
            format!("G: entry {index} of term {term} on node {node} follows term {before:?}, not {known_before}")
        })
    }

    /// Checks that a leader's log contains every committed entry from its own or an earlier term. Entries that the
    /// leader has purged are exempt.
    pub(in super::super) fn leader_completeness(&self, node: u64, term: u64, log: &Mirror) -> CheckResult {
        let first = log.purged.map_or(0, |purged| purged.index + 1);
        let earlier = self
            .committed
            .range(first..)
            .filter(|(_, committed)| **committed <= term);
        for (index, committed) in earlier {
            let held = log.entries.get(index).map(|(term, _)| *term);
            demand(held == Some(*committed), || {
                format!("G: node {node} leads term {term} without entry {index} of term {committed} (it has {held:?})")
            })?;
        }
        Ok(())
    }

    /// Checks that a committed entry is never replaced: the entry that `node` applied at `index` must have the same
    /// term on all replicas.
    pub(in super::super) fn committed_stays_committed(&mut self, node: u64, index: u64, term: u64) -> CheckResult {
        let first = *self.committed.entry(index).or_insert(term);
        demand(first == term, || {
            format!("G: node {node} applied entry {index} of term {term}, but another node applied one of term {first}")
        })
    }

    /// Checks that an entry truncated from a node's log was not committed.
    pub(in super::super) fn nothing_committed_is_cut(&self, node: u64, index: u64, term: u64) -> CheckResult {
        demand(self.committed.get(&index) != Some(&term), || {
            format!("G: node {node} truncated entry {index} of term {term}, which is committed")
        })
    }
}

/// Checks that a node never retracts its vote. Within a term, the vote may change only to the leader that a quorum
/// elected.
pub(in super::super) fn votes_grow(node: u64, before: Option<SavedVote>, now: Option<SavedVote>) -> CheckResult {
    let grows = match (before, now) {
        (None, _) => true,
        (Some(_), None) => false,
        (Some(before), Some(now)) => {
            let is_same = (now.term, now.node) == (before.term, before.node);
            let is_settled = now.term == before.term && now.committed && !before.committed;
            now.term > before.term || is_settled || is_same && now.committed == before.committed
        }
    };
    demand(grows, || {
        format!("G: node {node}'s vote went from {before:?} to {now:?}")
    })
}

/// Checks that the vote and the entries reported as flushed are still present after a log is reopened.
pub(in super::super) fn flushed_stays(node: u64, before: &Mirror, now: &Mirror) -> CheckResult {
    votes_grow(node, before.promised_vote, now.vote)?;
    let first = now.purged.map_or(0, |purged| purged.index + 1);
    for (index, promised) in before.promised.range(first..) {
        demand(now.entries.get(index) == Some(promised), || {
            format!("A: node {node} reported entry {index} as flushed, but lost it on restart")
        })?;
    }
    Ok(())
}

/// Checks that the value named `what`, such as a term or commit index, has not decreased while the node was running.
pub(in super::super) fn grows(what: &str, node: u64, before: u64, now: u64) -> CheckResult {
    demand(now >= before, || {
        format!("G: node {node}'s {what} decreased from {before} to {now}")
    })
}
