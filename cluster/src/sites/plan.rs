//! Decides from which replica each shard continues after a promotion. There is no I/O in this module.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{PromotedShard, PromotionReport, SiteError};
use crate::known_bugs::is_injected;
use crate::state_machine::ShardId;
use crate::storage::LogPosition;
use crate::transport::{NodeId, PeerAddress};

/// Identifies an attempt to promote a site, like a ballot in Paxos. A new cluster is in the default epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Epoch {
    pub(crate) number: u64,
    /// The coordinator, which orders attempts that chose the same number.
    pub(crate) by: NodeId,
}

/// A decided promotion. It spreads with site heartbeats, so it completes without its coordinator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Plan {
    pub(crate) epoch: Epoch,
    pub(crate) report: PromotionReport,
    pub(crate) starts: BTreeMap<ShardId, ShardStart>,
    /// The time of every promotion up to this one, in Unix milliseconds.
    pub(crate) history: Vec<u64>,
}

/// The membership entry with which a shard's source starts the epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ShardStart {
    /// The entry's position. Its term is higher than any that the participants have seen.
    pub(crate) at: LogPosition,
    pub(crate) members: BTreeMap<NodeId, PeerAddress>,
}

/// What a frozen replica has on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FrozenReplica {
    /// The last entry of the log or the snapshot, or the default for an empty replica.
    pub(crate) last: LogPosition,
    pub(crate) last_at_ms: u64,
    pub(crate) voted_term: u64,
    /// The highest log index of which the replica may have rows.
    pub(crate) rows_index: u64,
    pub(crate) needs_resync: bool,
}

impl FrozenReplica {
    /// Returns whether the replica can follow a log that was cut after `index` without being rebuilt.
    pub(crate) fn can_follow(&self, index: u64) -> bool {
        !self.needs_resync && self.rows_index <= index
    }
}

/// Chooses the source and the voters of `shard`, and returns them with the position of the epoch's first entry.
///
/// The source has the most up-to-date log (Raft, section 5.4.1), which has every committed entry that any of the others
/// has. `committed` is the highest index that the old site is known to have committed.
pub(crate) fn choose(
    shard: ShardId,
    replicas: &BTreeMap<NodeId, FrozenReplica>,
    committed: u64,
) -> Result<(PromotedShard, LogPosition), SiteError> {
    let mut usable = replicas.iter().filter(|(_, replica)| !replica.needs_resync);
    let best = match is_injected("cluster::promote_any_replica") {
        true => usable.next(),
        false => usable.max_by_key(|(node, it)| (it.last, it.can_follow(it.last.index), Reverse(**node))),
    };
    let (&source, best) = best.ok_or(SiteError::NoReplica(shard))?;
    let index = best.last.index;
    let followers = replicas.iter().filter(|(_, replica)| replica.can_follow(index));
    let terms = replicas.values().map(|it| it.voted_term.max(it.last.term));
    let kept = PromotedShard {
        source,
        voters: followers.map(|(node, _)| *node).chain([source]).collect(),
        last_index: index,
        last_at_ms: best.last_at_ms,
        known_lost_entries: committed.saturating_sub(index),
        rows_discarded: !best.can_follow(index),
    };
    let at = LogPosition {
        term: terms.max().unwrap_or(0) + 1,
        leader: 0,
        index: index + 1,
    };
    Ok((kept, at))
}

/// Returns the replicas that may lack entries that they have confirmed, if such an entry could then be missing from the log
/// that ends at `kept`. `lost` are the nodes that have lost their log, and `absent` those of `site` that take no part.
///
/// An entry counts as replicated once a majority of the site has it, or each of the site's replicas.
pub(crate) fn find_untrusted(
    site: &BTreeSet<NodeId>,
    absent: &BTreeSet<NodeId>,
    replicas: &BTreeMap<NodeId, FrozenReplica>,
    mut lost: BTreeSet<NodeId>,
    kept: LogPosition,
) -> Option<BTreeSet<NodeId>> {
    // A replica that awaits a resync cannot be the source, however recent its log is.
    let passed_over = replicas.iter().filter(|(_, replica)| replica.last > kept);
    lost.extend(passed_over.filter(|(_, it)| it.needs_resync).map(|(node, _)| *node));
    let is_at_risk = is_majority(site, |node| lost.contains(node) || absent.contains(node))
        || replicas.keys().all(|node| lost.contains(node));
    (is_at_risk && !lost.is_empty()).then_some(lost)
}

impl PromotedShard {
    /// Adds what `first`, an earlier promotion of the same site, has lost. An operator may see only the last report, so
    /// repeating a promotion must never advance the recovery point.
    pub(crate) fn include_loss_of(&mut self, first: &Self) {
        if first.last_index <= self.last_index {
            (self.last_index, self.last_at_ms) = (first.last_index, first.last_at_ms);
        }
        self.known_lost_entries += first.known_lost_entries;
        self.rows_discarded |= first.rows_discarded;
    }
}

/// Returns whether more than half of `nodes` satisfy `test`.
pub(crate) fn is_majority(nodes: &BTreeSet<NodeId>, test: impl Fn(&NodeId) -> bool) -> bool {
    nodes.iter().filter(|node| test(node)).count() > nodes.len() / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Chooses among nodes 1, 2 and so on, each given as the last term, the last index and the index of its rows.
    fn choose_among(replicas: &[(u64, u64, u64)]) -> (PromotedShard, LogPosition) {
        let replicas = replicas.iter().map(|&(term, index, rows_index)| FrozenReplica {
            last: LogPosition { term, leader: 0, index },
            voted_term: 7,
            rows_index,
            ..FrozenReplica::default()
        });
        choose(ShardId(1), &(1..).map(NodeId).zip(replicas).collect(), 100).unwrap()
    }

    #[test]
    fn a_newer_term_beats_a_longer_log() {
        let (kept, at) = choose_among(&[(2, 95, 80), (3, 90, 85), (3, 88, 85)]);
        assert_eq!(
            (kept.source, kept.last_index, kept.known_lost_entries),
            (NodeId(2), 90, 10)
        );
        assert_eq!((at.term, at.index, kept.voters.len()), (8, 91, 3));
    }

    #[test]
    fn a_repeated_promotion_reports_the_earlier_recovery_point() {
        let kept = |last_index, known_lost_entries| PromotedShard {
            last_at_ms: 1_000 * last_index,
            known_lost_entries,
            ..choose_among(&[(3, last_index, 0)]).0
        };
        for (mut second, expected) in [(kept(56, 2), kept(35, 6)), (kept(30, 0), kept(30, 4))] {
            second.include_loss_of(&kept(35, 4));
            assert_eq!(second, expected);
        }
    }

    #[test]
    fn confirmed_entries_need_an_intact_replica_in_every_majority() {
        let nodes = |ids: &[u64]| -> BTreeSet<NodeId> { ids.iter().copied().map(NodeId).collect() };
        let at = |index: u64| LogPosition {
            term: 1,
            leader: 0,
            index,
        };
        // Each replica is given as its node, its last index and whether it awaits a resync. The kept log ends at 5.
        let find = |size: u64, absent: &[u64], replicas: &[(u64, u64, bool)], lost: &[u64]| {
            let mut frozen = BTreeMap::new();
            for &(node, index, needs_resync) in replicas {
                let replica = FrozenReplica {
                    last: at(index),
                    needs_resync,
                    ..FrozenReplica::default()
                };
                frozen.insert(NodeId(node), replica);
            }
            let site: BTreeSet<NodeId> = (1..=size).map(NodeId).collect();
            find_untrusted(&site, &nodes(absent), &frozen, nodes(lost), at(5))
        };
        let two = [(1, 5, false), (2, 0, false)];
        assert_eq!(find(3, &[3], &two, &[]), None);
        assert_eq!(find(3, &[3], &two, &[2]), Some(nodes(&[2])));
        assert_eq!(find(3, &[], &two, &[2]), None);
        // Both nodes of a pair have confirmed each entry.
        assert_eq!(find(2, &[], &two, &[2]), None);
        // The majority has no replica of the shard.
        assert_eq!(find(5, &[], &two, &[1, 2]), Some(nodes(&[1, 2])));
        assert_eq!(find(3, &[3], &[(1, 5, false), (2, 5, true)], &[]), None);
        assert_eq!(find(3, &[3], &[(1, 5, false), (2, 6, true)], &[]), Some(nodes(&[2])));
    }

    #[test]
    fn rows_of_lost_entries_are_avoided_or_reported() {
        let (kept, _) = choose_among(&[(3, 90, 99), (3, 90, 90)]);
        assert_eq!((kept.voters, kept.rows_discarded), ([NodeId(2)].into(), false));
        assert!(choose_among(&[(3, 90, 99), (3, 80, 80)]).0.rows_discarded);
    }
}
