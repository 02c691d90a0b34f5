//! Keeps a replica that may have forgotten votes or entries from breaking the promises that they were.
//!
//! ```text
//!   silent ──every other voter reports its term and its last entry──► following ──its log is as recent──► voting
//! ```
//!
//! A **silent** replica drops all Raft requests and confirms no leader, because it may have promised a higher term than
//! it remembers. The reports bound what it can have promised:
//!
//! - Each term that it voted in is known to that term's candidate. It now refuses to vote in any term up to the highest.
//! - Each entry that it helped to commit is on a majority, and so on a voter that has lost nothing, as long as fewer than
//!   a majority have. It now votes only for a log that is as recent as every voter's, the **floor**.
//!
//! This is the recovery protocol of Liskov and Cowling, "Viewstamped Replication Revisited" (2012), with two changes. It
//! needs no leader, so a shard with two voters recovers too. And it hears from every voter instead of a majority, because
//! a candidate outside that majority could still count a forgotten vote (Michael et al., "Recovering Shared Objects
//! Without Stable Storage", DISC 2017).

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::LogId;
use crate::state_machine::ShardId;
use crate::storage::LogLoss;
use crate::transport::{NodeId, PeerAddress};

/// What a replica reports about its log to one that abstains.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LogReport {
    pub(crate) loss: Option<LogLoss>,
    /// The highest term in which the replica has voted or accepted a leader.
    pub(crate) term: u64,
    pub(crate) last: Option<LogId>,
    /// The last entry that the replica knows to be committed.
    pub(crate) committed: Option<LogId>,
    /// The voters according to the log. There are two sets during a membership change.
    pub(crate) voters: Vec<BTreeSet<NodeId>>,
    pub(crate) members: BTreeMap<NodeId, PeerAddress>,
    /// All shards that the replica's node knows.
    pub(crate) shards: BTreeSet<ShardId>,
}

/// The bounds of what a replica can have promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Floor {
    pub(crate) term: u64,
    pub(crate) last: Option<LogId>,
}

/// The reason why the reports do not bound what a replica can have promised.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Unbounded {
    #[error(
        "waiting for nodes {0:?}, which may have the only copy of acknowledged writes; nodes of release 1.0 cannot \
         answer until they are upgraded"
    )]
    Unreported(Vec<u64>),
    #[error(
        "nodes {0:?} have lost their logs, so acknowledged writes may have no copy left: accept that with `kaiwa \
         cluster recover` on an intact node, or run `kaiwa restore`"
    )]
    NoCopy(Vec<u64>),
}

/// Returns the report with the most recent log.
pub(crate) fn most_recent(reports: &BTreeMap<NodeId, LogReport>) -> Option<&LogReport> {
    reports.values().max_by_key(|report| report.last)
}

impl Floor {
    /// Computes the floor from `reports`, which include the replica's own. `nodes` are all nodes of the cluster.
    ///
    /// The most recent log names the voters. Had a later membership been committed, one of them would have reported it.
    pub(crate) fn of(reports: &BTreeMap<NodeId, LogReport>, nodes: &BTreeSet<NodeId>) -> Result<Self, Unbounded> {
        let newest = most_recent(reports).cloned().unwrap_or_default();
        let is_founded = !newest.voters.is_empty();
        let asked: BTreeSet<NodeId> = match is_founded {
            true => newest.voters.iter().flatten().copied().collect(),
            false => nodes.clone(),
        };
        let unreported = Vec::from_iter(
            asked
                .iter()
                .filter(|node| !reports.contains_key(node))
                .map(|node| node.0),
        );
        if !unreported.is_empty() {
            return Err(Unbounded::Unreported(unreported));
        }
        let has_lost = |node: &&NodeId| reports[node].loss == Some(LogLoss::Certain);
        let is_majority = |voters: &BTreeSet<NodeId>| voters.iter().filter(has_lost).count() > voters.len() / 2;
        if newest.voters.iter().any(is_majority) || (!is_founded && is_majority(nodes)) {
            return Err(Unbounded::NoCopy(
                asked.iter().filter(has_lost).map(|node| node.0).collect(),
            ));
        }
        // An uncommitted entry that only a learner has would keep every voter from being elected.
        let needed = reports.iter().map(|(node, report)| match asked.contains(node) {
            true => report.last,
            false => report.committed,
        });
        Ok(Self {
            term: reports.values().map(|report| report.term).max().unwrap_or(0),
            last: needed.max().flatten(),
        })
    }
}

/// Whether a replica abstains, and what it may do meanwhile.
pub(crate) struct Abstention(Mutex<Option<(LogLoss, Option<Floor>)>>);

impl Abstention {
    pub(crate) fn new(loss: Option<LogLoss>) -> Self {
        Self(Mutex::new(loss.map(|loss| (loss, None))))
    }

    /// Returns why the replica abstains, or `None` if it does not.
    pub(crate) fn loss(&self) -> Option<LogLoss> {
        self.0.lock().map(|(loss, _)| loss)
    }

    pub(crate) fn is_silent(&self) -> bool {
        matches!(*self.0.lock(), Some((_, None)))
    }

    /// Returns whether a log that ends with `last` has every entry that the replica may have helped to commit.
    pub(crate) fn is_covered_by(&self, last: Option<LogId>) -> bool {
        self.0
            .lock()
            .is_none_or(|(_, floor)| floor.is_some_and(|floor| floor.last <= last))
    }

    /// Lets the replica follow a leader. Its saved vote must have reached the term of `floor`.
    ///
    /// Every floor is sufficient, so the lowest is kept. A later one is lower if an uncommitted entry was lost meanwhile.
    pub(crate) fn bound(&self, floor: Floor) {
        if let Some((_, known)) = &mut *self.0.lock() {
            *known = Some(known.filter(|known| known.last <= floor.last).unwrap_or(floor));
        }
    }

    pub(crate) fn end(&self) {
        *self.0.lock() = None;
    }
}

#[cfg(test)]
mod tests {
    use super::super::CommittedLeaderId;
    use super::*;

    const LOST: Option<LogLoss> = Some(LogLoss::Certain);
    const COPIED: Option<LogLoss> = Some(LogLoss::Suspected);

    fn at(term: u64, index: u64) -> Option<LogId> {
        let leader_id = CommittedLeaderId::new(term);
        Some(LogId { leader_id, index })
    }

    fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn report(loss: Option<LogLoss>, term: u64, last: Option<LogId>, voters: &[&[u64]]) -> LogReport {
        LogReport {
            loss,
            term,
            last,
            voters: voters.iter().copied().map(nodes).collect(),
            ..LogReport::default()
        }
    }

    /// Computes the floor from the reports of nodes 1, 2 and so on, in a cluster of three.
    fn floor<const N: usize>(reports: [LogReport; N]) -> Result<Floor, Unbounded> {
        Floor::of(&(1..).map(NodeId).zip(reports).collect(), &nodes(&[1, 2, 3]))
    }

    fn empty(loss: Option<LogLoss>) -> LogReport {
        report(loss, 0, None, &[])
    }

    #[test]
    fn floor_has_the_highest_term_and_the_most_recent_log() {
        let all: &[&[u64]] = &[&[1, 2, 3]];
        let found = floor([
            empty(LOST),
            report(None, 9, at(2, 50), all),
            report(None, 3, at(3, 7), all),
        ]);
        let last = at(3, 7);
        assert_eq!(found, Ok(Floor { term: 9, last }));
    }

    #[test]
    fn every_voter_of_the_most_recent_log_must_report() {
        let of = |last, voters| report(None, 2, last, voters);
        let waiting = |ids: &[u64]| Err(Unbounded::Unreported(ids.to_vec()));
        assert_eq!(floor([empty(LOST), of(at(2, 5), &[&[1, 2, 3]])]), waiting(&[3]));
        let changing = of(at(2, 6), &[&[1, 2, 3], &[2, 3, 4]]);
        assert_eq!(
            floor([empty(LOST), of(at(2, 5), &[&[1, 2, 3]]), changing]),
            waiting(&[4])
        );
        assert!(floor([empty(LOST), of(at(2, 5), &[&[1, 2]])]).is_ok());
        // The copy may be from before the shard had members.
        assert_eq!(floor([empty(COPIED)]), waiting(&[2, 3]));
    }

    #[test]
    fn majority_of_lost_logs_has_no_floor_but_a_copied_cluster_has() {
        let of = |loss| report(loss, 2, at(2, 5), &[&[1, 2, 3]]);
        assert_eq!(
            floor([empty(LOST), of(None), of(LOST)]),
            Err(Unbounded::NoCopy(vec![1, 3]))
        );
        assert!(floor([empty(LOST), empty(LOST), empty(None)]).is_err());
        assert!(floor([of(COPIED), of(COPIED), of(COPIED)]).is_ok());
    }

    #[test]
    fn learner_raises_the_floor_only_with_committed_entries() {
        let of = |loss, index| report(loss, 2, at(2, index), &[&[1, 2]]);
        for (committed, expected) in [(4, 5), (6, 6)] {
            let learner = LogReport {
                committed: at(2, committed),
                ..of(None, 7)
            };
            let found = floor([empty(LOST), of(COPIED, 5), learner]);
            assert_eq!(found.map(|floor| floor.last), Ok(at(2, expected)));
        }
    }

    #[test]
    fn lowest_floor_decides_which_logs_get_a_vote() {
        let abstention = Abstention::new(LOST);
        assert!(abstention.is_silent() && !abstention.is_covered_by(at(9, 9)));
        for last in [at(2, 6), at(2, 5), at(2, 8)] {
            abstention.bound(Floor { term: 2, last });
        }
        assert!(!abstention.is_silent() && !abstention.is_covered_by(at(2, 4)));
        assert!(abstention.is_covered_by(at(2, 5)) && abstention.is_covered_by(at(3, 1)));
    }
}
