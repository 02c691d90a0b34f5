//! Reduces Raft traffic under load by sending commit notifications along with new log entries.
//!
//! After each commit, openraft sends followers an empty AppendEntries request with the new commit index. These account
//! for half of a busy leader's messages, although the next entries would carry the same index. This module therefore
//! delays them for up to [`COMMIT_NOTIFY_DELAY`] while entries arrive quickly, unless a read is waiting for one.
//! Responses to clients are never delayed.

use std::collections::BTreeMap;

use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::TypeConfig;
use crate::limits::COMMIT_NOTIFY_DELAY;
use crate::transport::NodeId;

type Append = AppendEntriesRequest<TypeConfig>;

/// A leader starts delaying commit notifications after this many AppendEntries requests in quick succession. Each must
/// follow the previous one within [`COMMIT_NOTIFY_DELAY`].
const FLOWING_FROM: u32 = 8;

/// For each follower, the highest log index that a read on that follower needs. The leader does not delay notifying the
/// follower that this index is committed. Clones share the same state.
#[derive(Clone, Default)]
pub(crate) struct Awaited(watch::Sender<BTreeMap<NodeId, u64>>);

impl Awaited {
    pub(crate) fn note(&self, follower: NodeId, index: u64) {
        self.0.send_if_modified(|all| {
            let awaited = all.entry(follower).or_default();
            std::mem::replace(awaited, index.max(*awaited)) < index
        });
    }
}

struct CommitCoalescer<S> {
    appends: S,
    follower: NodeId,
    awaited: watch::Receiver<BTreeMap<NodeId, u64>>,
    /// The commit index that was last sent to the follower.
    sent_commit: u64,
    entries_at: Instant,
    consecutive: u32,
}

/// Wraps the stream of AppendEntries requests to one follower, dropping an empty request if a later request replaces
/// it.
///
/// The dropped request needs no response of its own. openraft applies each response to all requests that end at or
/// before the same log entry.
pub(super) fn coalesced<S: Stream<Item = Append> + Unpin>(
    appends: S,
    follower: NodeId,
    awaited: &Awaited,
) -> impl Stream<Item = Append> + use<S> {
    let thinning = CommitCoalescer {
        appends: appends.fuse(),
        follower,
        awaited: awaited.0.subscribe(),
        sent_commit: 0,
        entries_at: Instant::now(),
        consecutive: 0,
    };
    stream::unfold(thinning, |mut thinning| async {
        Some((thinning.next().await?, thinning))
    })
}

impl<S: Stream<Item = Append> + Unpin> CommitCoalescer<S> {
    async fn next(&mut self) -> Option<Append> {
        let mut append = self.appends.next().await?;
        let mut held = std::pin::pin!(sleep(COMMIT_NOTIFY_DELAY));
        while append.entries.is_empty() && self.consecutive >= FLOWING_FROM {
            let is_awaited =
                |all: &BTreeMap<NodeId, u64>| all.get(&self.follower).is_some_and(|index| *index > self.sent_commit);
            tokio::select! {
                biased;
                later = self.appends.next() => match later {
                    Some(later) => append = later,
                    None => break,
                },
                _ = self.awaited.wait_for(is_awaited) => break,
                () = &mut held => break,
            }
        }
        if !append.entries.is_empty() {
            let before = std::mem::replace(&mut self.entries_at, Instant::now());
            let is_close = self.entries_at - before <= COMMIT_NOTIFY_DELAY;
            self.consecutive = if is_close {
                self.consecutive.saturating_add(1)
            } else {
                0
            };
        }
        self.sent_commit = append.leader_commit.map_or(0, |id| id.index);
        Some(append)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use futures::channel::mpsc::unbounded;

    use super::super::{CommittedLeaderId, Entry, LogId, Payload, Vote};
    use super::*;

    fn append(entries: usize, index: u64) -> Append {
        let leader_id = CommittedLeaderId::new(1);
        let log_id = LogId { leader_id, index };
        let payload = Payload::Blank;
        Append {
            vote: Vote::new(1, 1),
            prev_log_id: None,
            entries: vec![Entry { log_id, payload }; entries],
            leader_commit: Some(log_id),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn commit_is_delayed_only_under_load_without_waiting_reads() {
        let (awaited, (to, appends)) = (Awaited::default(), unbounded());
        let mut sent = std::pin::pin!(coalesced(appends, NodeId(2), &awaited));
        let mut sent_commit = |append: Option<Append>| {
            append.into_iter().for_each(|append| to.unbounded_send(append).unwrap());
            Some(sent.next().now_or_never()??.leader_commit?.index)
        };
        assert_eq!(
            sent_commit(Some(append(0, 1))),
            Some(1),
            "an idle stream is not delayed"
        );
        (0..FLOWING_FROM).for_each(|_| assert_eq!(sent_commit(Some(append(1, 1))), Some(1)));
        assert_eq!(sent_commit(Some(append(0, 2))), None);
        assert_eq!(
            sent_commit(Some(append(1, 3))),
            Some(3),
            "the commit is sent with the next entries"
        );
        assert_eq!(sent_commit(Some(append(0, 4))), None);
        awaited.note(NodeId(3), 4);
        assert_eq!(sent_commit(None), None, "the read is on another follower");
        awaited.note(NodeId(2), 4);
        assert_eq!(sent_commit(None), Some(4));
        assert_eq!(sent_commit(Some(append(0, 5))), None);
        sleep(2 * COMMIT_NOTIFY_DELAY).await;
        assert_eq!(sent_commit(None), Some(5), "the delay expired without new entries");
    }
}
