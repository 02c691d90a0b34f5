//! Registers the subscriptions of this node's WebSockets with each shard's leader, and reports customers who recently
//! disconnected.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::codec;
use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use routing::ids::TenantId;
use runtime::limits::{LISTENER_HEARTBEAT, RECENTLY_LEFT_MAX, RECENTLY_LEFT_TTL};
use tokio::sync::Notify;

use super::{Key, ListenAs, Subscriptions};
use crate::rpc::{LISTEN, ListenCall, ListenReply, Listeners};

/// The maximum number of subscription changes in one RPC to a shard's leader. Each change concerns one conversation or
/// agent.
const CHANGES_PER_CALL: usize = 2_000;
/// The timeout for one RPC that registers subscriptions with a shard's leader.
const LISTEN_DEADLINE: Duration = Duration::from_millis(1_500);
/// The delay between retries while a shard has no responsive leader.
const LISTEN_RETRY: Duration = Duration::from_millis(25);

/// The subscriptions that this node registers with one shard's leader. Also tracks the last batch of updates received
/// from that leader, to detect losses.
#[derive(Default)]
pub(super) struct ShardRegistration {
    pub(super) changed: BTreeSet<Key>,
    pub(super) all: BTreeSet<Key>,
    /// The subscriptions that the leader has not acknowledged yet, as
    /// `(followed conversation or agent, subscription number)`.
    pub(super) new: BTreeSet<(Key, u64)>,
    /// The conversations whose customer has connected since this node last reported its subscribers to the shard's
    /// leader.
    pub(super) added: BTreeSet<Key>,
    /// The conversations whose customer recently disconnected. These disconnections are reported again after a failover
    /// or actor restart, in case the shard's leader lost them.
    left: VecDeque<(Instant, Key)>,
    pub(super) received: (u64, u64),
    pub(super) gap: bool,
    pub(super) wake: Arc<Notify>,
}

impl Subscriptions {
    /// Keeps this node's subscriptions registered with the shard's leader for the lifetime of the node.
    pub(super) async fn run_registration(self, shards: Shards, shard: ShardId, wake: Arc<Notify>) {
        let mut registered_with: Option<(NodeId, u64)> = None;
        let mut sent_before: Option<(u64, u64)> = None;
        // A joining node opens its replicas one at a time.
        let mut leadership = loop {
            match shards.leadership(shard) {
                Some(leadership) => break leadership,
                None => tokio::time::sleep(LISTENER_HEARTBEAT).await,
            }
        };
        loop {
            let now = *leadership.borrow_and_update();
            let answered = match now.leader {
                Some(leader) => {
                    let reset = registered_with != Some((leader, now.term)) || self.take_gap(shard, sent_before);
                    self.send_changes(&shards, shard, leader, reset).await
                }
                None => None,
            };
            match (answered, now.leader) {
                (Some((term, sent)), Some(leader)) => {
                    registered_with = Some((leader, now.term));
                    sent_before = Some((term, sent));
                }
                _ => {
                    registered_with = None;
                    sent_before = None;
                }
            }
            let pause = if registered_with.is_some() {
                LISTENER_HEARTBEAT
            } else {
                LISTEN_RETRY
            };
            let woken = async {
                if registered_with.is_some() {
                    wake.notified().await;
                } else {
                    std::future::pending::<()>().await;
                }
            };
            tokio::select! {
                () = woken => {}
                changed = leadership.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Returns whether any live updates from the shard's leader were lost. This is the case if a batch number was
    /// skipped, or if a batch sent before the last heartbeat has not arrived.
    fn take_gap(&self, shard: ShardId, sent_before: Option<(u64, u64)>) -> bool {
        let mut followers = self.inner.followers.lock();
        let Some(listening) = followers.shards.get_mut(&shard) else {
            return false;
        };
        let behind = sent_before.is_some_and(|(term, sent)| sent > 0 && listening.received < (term, sent));
        std::mem::take(&mut listening.gap) || behind
    }

    /// Sends the shard's leader the subscriber counts that have changed, or all counts if `reset` is `true`.
    ///
    /// Returns the leader's term and the number of the last batch of updates that it sent, or `None` if the call fails.
    async fn send_changes(&self, shards: &Shards, shard: ShardId, leader: NodeId, reset: bool) -> Option<(u64, u64)> {
        let (keys, added, new) = {
            let mut followers = self.inner.followers.lock();
            let listening = followers.shards.get_mut(&shard)?;
            let changed = std::mem::take(&mut listening.changed);
            let mut added = std::mem::take(&mut listening.added);
            if reset {
                added.extend(listening.recently_left());
            }
            let keys: Vec<Key> = if reset {
                listening.all.union(&added).copied().collect()
            } else {
                changed.into_iter().collect()
            };
            (keys, added, std::mem::take(&mut listening.new))
        };
        let mut parts = keys.chunks(CHANGES_PER_CALL);
        let mut reset_now = reset;
        let noted = loop {
            let part = parts.next().unwrap_or_default();
            let changes = {
                let followers = self.inner.followers.lock();
                let changes = part.iter().flat_map(|key| followers.changes(key, &added));
                let here = |(tenant, followed, listeners)| match self.shard_of(tenant) {
                    Some(other) if other != shard => (tenant, followed, Listeners::default()),
                    _ => (tenant, followed, listeners),
                };
                changes.map(here).collect()
            };
            let call = ListenCall {
                shard: shard.0,
                incarnation: self.inner.incarnation,
                reset: reset_now,
                changes,
            };
            reset_now = false;
            let reply = shards
                .call(leader, LISTEN, codec::encode(&call), LISTEN_DEADLINE)
                .await
                .ok();
            match reply.and_then(|bytes| codec::decode::<ListenReply>(&bytes, 64).ok()) {
                Some(ListenReply::Noted { .. }) if parts.len() > 0 => {}
                Some(ListenReply::Noted { term, sent }) => break (term, sent),
                _ => {
                    let mut followers = self.inner.followers.lock();
                    if let Some(listening) = followers.shards.get_mut(&shard) {
                        listening.changed.extend(keys);
                        listening.added.extend(added);
                    }
                    return None;
                }
            }
        };
        let mut followers = self.inner.followers.lock();
        if reset && let Some(listening) = followers.shards.get_mut(&shard) {
            listening.received = listening.received.max(noted);
        }
        // New followers now read what was appended before they were registered. After a reset, all followers do.
        for key in &keys {
            followers.resync(key, |number| reset || new.contains(&(*key, number)));
        }
        Some(noted)
    }
}

impl ShardRegistration {
    /// Withdraws a tenant's subscriptions, and returns its conversations whose customer recently disconnected.
    pub(super) fn withdraw(&mut self, tenant: TenantId) -> Vec<Key> {
        self.changed.extend(self.all.iter().filter(|key| key.0 == tenant));
        self.all.retain(|key| key.0 != tenant);
        self.wake.notify_one();
        self.recently_left().filter(|key| key.0 == tenant).collect()
    }

    pub(super) fn record_join(&mut self, key: Key, number: u64, listen_as: ListenAs) {
        self.new.insert((key, number));
        if listen_as == ListenAs::Customer {
            self.added.insert(key);
        }
    }

    pub(super) fn record_leave(&mut self, key: Key) {
        self.prune_left();
        self.left.push_back((Instant::now(), key));
    }

    fn prune_left(&mut self) {
        let is_over = |(at, _): &(Instant, Key)| at.elapsed() > RECENTLY_LEFT_TTL;
        while self.left.len() >= RECENTLY_LEFT_MAX || self.left.front().is_some_and(is_over) {
            self.left.pop_front();
        }
    }

    pub(super) fn recently_left(&mut self) -> impl Iterator<Item = Key> {
        self.prune_left();
        self.left.iter().map(|(_, key)| *key)
    }
}

#[cfg(test)]
mod tests {
    use routing::ids::{ConversationId, TenantId};

    use super::*;
    use crate::rpc::Followed;

    #[test]
    fn recently_left_list_is_bounded() {
        let mut listening = ShardRegistration::default();
        for number in 0..2 * RECENTLY_LEFT_MAX as u128 {
            listening.record_leave((TenantId(1), Followed::Conversation(ConversationId(number))));
        }
        assert_eq!(listening.left.len(), RECENTLY_LEFT_MAX);
        let newest = (
            TenantId(1),
            Followed::Conversation(ConversationId(2 * RECENTLY_LEFT_MAX as u128 - 1)),
        );
        assert_eq!(
            listening.recently_left().last(),
            Some(newest),
            "the oldest entries are evicted"
        );
    }
}
