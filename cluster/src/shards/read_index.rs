//! Linearizable reads with ReadIndex (Ongaro's thesis, section 6.4).
//!
//! ```text
//!   reads ──► wait for the next round ──► leader: term and applied index ──► "which term have you promised?" ──► voters
//!                 (one at a time)                                                                                  │
//!             all answered together   ◄── a quorum has promised no newer term ◄────────────────────────────────────┘
//! ```
//!
//! A voter that has promised no newer term after the round began cannot have helped to elect a newer leader before it. With a quorum of such
//! voters, no other leader has acknowledged anything yet.
//!
//! openraft's own ReadIndex is not used. Its replication mistakes the response to an earlier append for the response to a later one that ends
//! at the same entry. A leader that resumes after a pause (SIGSTOP) could then be confirmed by stale responses.
//!
//! A follower batches its reads in the same way. Its request carries the term that it had promised after those reads began. In a group of
//! three, the follower and the leader form a quorum, so no other voter is asked.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::Inner;
use crate::known_bugs::is_injected;
use crate::limits::{QUORUM_ROUND_TIMEOUT, READ_INDEX_TIMEOUT};
use crate::raft::frames::{ReadResponse, kind, pack, unpack};
use crate::shard::Replica;
use crate::state_machine::ShardId;
use crate::transport::{NodeId, Purpose};

/// Returns whether `nodes` include a majority of every voter set. There are two sets during a joint membership change.
pub(super) fn is_quorum(sets: &[BTreeSet<NodeId>], nodes: &BTreeSet<NodeId>) -> bool {
    sets.iter().all(|set| set.intersection(nodes).count() > set.len() / 2)
}

impl Inner {
    /// Asks `leader` which log index must be applied before a read that starts now is linearizable. Concurrent reads
    /// share one request.
    pub(super) async fn read_once(
        self: &Arc<Self>,
        leader: NodeId,
        replica: &Arc<Replica>,
        deadline: Instant,
    ) -> ReadResponse {
        let is_here = leader == self.node;
        let (answer, must_run) = if is_here { &replica.rounds } else { &replica.questions }.join();
        if must_run {
            let (inner, replica) = (self.clone(), replica.clone());
            self.tasks.spawn_here(async move {
                match is_here {
                    true => replica.rounds.run(|| inner.round(&replica, None)).await,
                    false => {
                        replica
                            .questions
                            .run(|| inner.request_read_index(&replica, leader))
                            .await
                    }
                }
            });
        }
        match tokio::time::timeout_at(deadline, answer).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(_)) | Err(_) => ReadResponse::NotLeader(None),
        }
    }

    /// Asks the shard's leader for the log index that a linearizable read must wait for. The result is valid for every
    /// read that started before this call. If no leader is known, `hint` is asked.
    async fn request_read_index(&self, replica: &Replica, hint: NodeId) -> ReadResponse {
        let (shard, leader) = (replica.shard, replica.leader().unwrap_or(hint));
        let question = pack(shard, &replica.promised_at_most());
        let mut leadership = replica.leadership.subscribe();
        let answer = tokio::select! {
            biased;
            answer = self.transport.call(leader, Purpose::Commands, kind::READ_INDEX_CONFIRMED, question, READ_INDEX_TIMEOUT) => answer.ok(),
            // A paused leader keeps its connections open. Reads are safe to retry, so give up as soon as the leader
            // changes.
            Ok(_) = leadership.wait_for(|now| now.leader.is_some_and(|now| now != leader)) => None,
        };
        answer
            .and_then(|body| unpack(&body))
            .map_or(ReadResponse::NotLeader(None), |(_, answer)| answer)
    }

    /// Handles a follower's Raft ReadIndex request, returning the log index that it must apply before serving a read.
    /// `promised` is the follower's current term, if it sent one.
    pub(super) async fn read_index_for(
        self: &Arc<Self>,
        follower: NodeId,
        promised: Option<u64>,
        shard: ShardId,
        deadline: Instant,
    ) -> ReadResponse {
        let Some(replica) = self.replica(shard) else {
            return ReadResponse::NotLeader(None);
        };
        // A learner's term confirms nothing, so its request shares a round with other reads.
        let is_voter = || replica.voter_sets().iter().any(|set| set.contains(&follower));
        match promised.filter(|_| is_voter()) {
            Some(term) => self.round(&replica, Some((follower, term))).await,
            None => self.read_once(self.node, &replica, deadline).await,
        }
    }

    /// Confirms with a quorum that this node is still the leader, and returns the log index that reads must wait for.
    /// The result is valid for every read that started before this call.
    ///
    /// `vouched` holds the requesting follower and its current term, if known. That follower counts toward the quorum
    /// without being asked again.
    pub(super) async fn round(&self, replica: &Replica, vouched: Option<(NodeId, u64)>) -> ReadResponse {
        let now = *replica.leadership.borrow();
        if now.leader != Some(self.node) {
            return ReadResponse::NotLeader(now.leader);
        }
        // Until it has applied the first entry of its term, a leader may lack commands that its predecessors
        // acknowledged.
        if !now.ready {
            return ReadResponse::NotLeader(None);
        }
        // Every command that this leader acknowledged has been applied locally. A follower may have shown later ones to
        // its clients.
        let announced = replica.links.announced.load(Ordering::SeqCst);
        let index = replica.mark.borrow().index.max(announced);
        if is_injected("cluster::lease_read") || self.is_followed(replica, now.term, vouched).await {
            return ReadResponse::Index(index);
        }
        ReadResponse::NotLeader(replica.leader().filter(|&leader| leader != self.node))
    }

    /// Returns whether this node is still the leader for `term`. That requires a quorum of voters to confirm that they
    /// have not voted in a higher term. A confirmation counts only if it was given after the waiting reads started.
    async fn is_followed(&self, replica: &Replica, term: u64, vouched: Option<(NodeId, u64)>) -> bool {
        let follows = move |promised: u64| promised <= term;
        let mut follow = BTreeSet::from([self.node]);
        follow.extend(vouched.filter(|(_, promised)| follows(*promised)).map(|(node, _)| node));
        follows(replica.promised.term())
            && self
                .quorum_confirms(replica, follow, (kind::PROMISED, ()), follows)
                .await
    }

    /// Sends a yes-or-no query to the shard's voters and returns whether a quorum answers yes. `is_yes` interprets each
    /// response.
    ///
    /// The voters in `agree` count as yes and are not asked. No query is sent if they already form a quorum.
    pub(super) async fn quorum_confirms<T: DeserializeOwned>(
        &self,
        replica: &Replica,
        mut agree: BTreeSet<NodeId>,
        (kind, question): (u16, impl Serialize + Copy),
        is_yes: impl Fn(T) -> bool,
    ) -> bool {
        let sets = replica.voter_sets();
        let voters: BTreeSet<NodeId> = sets.iter().flatten().copied().collect();
        let ask = |voter: NodeId| async move {
            (
                voter,
                self.ask_peer(voter, replica.shard, kind, &question, QUORUM_ROUND_TIMEOUT)
                    .await,
            )
        };
        let mut answers: FuturesUnordered<_> = (&voters - &agree).into_iter().map(ask).collect();
        while !is_quorum(&sets, &agree) {
            let Some((voter, answer)) = answers.next().await else {
                return false;
            };
            if answer.is_some_and(&is_yes) {
                agree.insert(voter);
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::read_rounds::Rounds;

    fn nodes<const N: usize>(nodes: [u64; N]) -> BTreeSet<NodeId> {
        nodes.map(NodeId).into()
    }

    #[test]
    fn quorum_is_a_majority_of_every_voter_set() {
        let sets = [nodes([1, 2, 3]), nodes([3, 4, 5, 6])];
        assert!(!is_quorum(&sets[..1], &nodes([1])));
        assert!(is_quorum(&sets[..1], &nodes([1, 3])));
        assert!(!is_quorum(&sets, &nodes([1, 3, 4])));
        assert!(!is_quorum(&sets, &nodes([3, 4, 5])));
        assert!(is_quorum(&sets, &nodes([1, 3, 4, 5])));
        assert!(is_quorum(&[nodes([1])], &nodes([1])));
        // Non-voters do not count.
        assert!(!is_quorum(&[nodes([1, 2])], &nodes([1, 9])));
    }

    #[test]
    fn reads_arriving_during_a_round_wait_for_the_next() {
        let rounds = Rounds::default();
        let (mut early, must_run) = rounds.join();
        assert!(must_run);
        let first = rounds.next().unwrap();
        let (mut late, must_run) = rounds.join();
        assert!(!must_run);
        first
            .into_iter()
            .for_each(|read| drop(read.send(ReadResponse::Index(7))));
        assert!(matches!(early.try_recv(), Ok(ReadResponse::Index(7))));
        assert!(late.try_recv().is_err());
        assert_eq!(rounds.next().map(|reads| reads.len()), Some(1));
        assert!(rounds.next().is_none());
        // Once the rounds have ended, the next reader must restart them.
        let (gone, must_run) = rounds.join();
        assert!(must_run);
        drop(gone);
        assert!(rounds.next().is_none(), "no read is waiting");
        assert!(rounds.join().1);
    }
}
