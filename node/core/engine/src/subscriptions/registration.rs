//! Registers the subscriptions of this node's WebSockets with each shard's leader, and reports customers who recently
//! disconnected. The same task switches the shard's [`Source`], because the leader must learn of each switch.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cluster::codec;
use cluster::error::ReadError;
use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use futures::FutureExt;
use futures::future::BoxFuture;
use routing::ids::TenantId;
use runtime::limits::{LISTENER_HEARTBEAT, RECENTLY_LEFT_MAX, RECENTLY_LEFT_TTL};
use runtime::metrics;
use tokio::sync::Notify;

use super::source::{LAG_MAX, Source};
use super::{Followers, Key, ListenAs, Subscriptions};
use crate::rpc::{Followed, LISTEN, LISTEN_V2, LISTEN_V2_SINCE, ListenCall, ListenCallV2, ListenReply, Listeners};

/// The timeout for one RPC that registers subscriptions with a shard's leader.
const LISTEN_DEADLINE: Duration = Duration::from_millis(1_500);
/// The delay between retries while a shard has no responsive leader.
const LISTEN_RETRY: Duration = Duration::from_millis(25);
/// The minimum interval between the calls of a node whose sockets do not wait for them, so that changes gather.
const LISTEN_INTERVAL_MIN: Duration = Duration::from_millis(20);
/// The timeout of the read barrier that precedes delivery from the replica. An overloaded replica must be able to pass it.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);

/// A read barrier that began in [`Source::CatchingUp`].
type Barrier = BoxFuture<'static, Result<u64, ReadError>>;

/// The subscriptions that this node registers with one shard's leader. Also tracks the last batch of updates received
/// from that leader, to detect losses.
#[derive(Default)]
pub(super) struct ShardRegistration {
    pub(super) source: Source,
    /// When the leader last answered this node.
    pub(super) heard_at: Option<Instant>,
    pub(super) all: BTreeSet<Key>,
    pub(super) unsent: Changes,
    /// The changes that are being sent in parts. Later ones wait for them, so that none starves.
    sending: Changes,
    /// The conversations whose customer recently disconnected. These disconnections are reported again after a failover
    /// or actor restart, in case the shard's leader lost them.
    left: VecDeque<(Instant, Key)>,
    pub(super) received: BatchId,
    pub(super) gap: bool,
    awaited: Option<AwaitedBatch>,
    pub(super) wake: Arc<Notify>,
}

/// What a shard's leader has not been told yet.
#[derive(Default)]
pub(super) struct Changes {
    /// The conversations and agents whose subscriber counts have changed. They include those of the other fields.
    pub(super) changed: BTreeSet<Key>,
    /// The subscriptions that must read once they are registered, each with its subscription number.
    pub(super) new: BTreeSet<(Key, u64)>,
    /// The agents who have connected, and the conversations whose customer has.
    pub(super) added: BTreeSet<Key>,
}

/// The leader's term, and the number of a batch of updates that it sent to this node.
type BatchId = (u64, u64);

/// A wait for batches that the leader has reported as sent.
struct AwaitedBatch {
    since: Instant,
    /// The last batch that had arrived by then.
    received: BatchId,
}

impl Subscriptions {
    /// Keeps this node's subscriptions registered with the shard's leader for the lifetime of the node.
    pub(super) async fn run_registration(self, shards: Shards, shard: ShardId, wake: Arc<Notify>) {
        let mut registered_with: Option<(NodeId, u64)> = None;
        let (mut is_resetting, mut is_pushed) = (false, false);
        let mut unfinished: Option<Barrier> = None;
        // A joining node opens its replicas one at a time.
        let mut leadership = loop {
            match shards.leadership(shard) {
                Some(leadership) => break leadership,
                None => tokio::time::sleep(LISTENER_HEARTBEAT).await,
            }
        };
        loop {
            let now = *leadership.borrow_and_update();
            let (mut reply, next_call_at) = (None, tokio::time::Instant::now() + LISTEN_INTERVAL_MIN);
            // A barrier keeps its replica open, and a replica that has closed knows no leader.
            let barrier = unfinished.take().filter(|_| now.leader.is_some());
            if let Some(leader) = now.leader {
                let has_replica = shards.is_here(shard) && shards.version(shard) >= LISTEN_V2_SINCE;
                let mut barrier = barrier.filter(|_| has_replica);
                // Choosing during a barrier would hide from `end_catch_up` that the replica has been restored.
                let source = match barrier.is_some() {
                    true => Source::CatchingUp,
                    false => self.choose_source(shard, has_replica),
                };
                if source == Source::CatchingUp && barrier.is_none() {
                    let shards = shards.clone();
                    barrier = Some(async move { shards.read_barrier(shard, CATCH_UP_TIMEOUT).await }.boxed());
                }
                if source.is_pushed() != is_pushed {
                    (registered_with, is_resetting, is_pushed) = (None, false, source.is_pushed());
                }
                let reset = registered_with != Some((leader, now.term));
                if reset && !std::mem::replace(&mut is_resetting, true) {
                    self.inner.followers.lock().register_again(shard);
                }
                let sent = self.send_changes(&shards, shard, leader, reset);
                let caught_up = self.continue_catch_up(shard, barrier, &wake);
                (reply, unfinished) = futures::future::join(sent, caught_up).await;
                match reply {
                    Some(ListenReply::Noted { .. }) => {
                        (registered_with, is_resetting) = (Some((leader, now.term)), false)
                    }
                    Some(ListenReply::Unknown) => registered_with = None,
                    // A slow leader still has the registration. Starting again would only make it slower.
                    Some(ListenReply::NotLeader) | None => {}
                }
            }
            let is_noted = matches!(reply, Some(ListenReply::Noted { .. }));
            let pause = if is_noted { LISTENER_HEARTBEAT } else { LISTEN_RETRY };
            let woken = async {
                if is_noted {
                    wake.notified().await;
                } else {
                    std::future::pending::<()>().await;
                }
                // The further parts of a large registration must not wait, because presence depends on them.
                if !is_pushed && !self.is_sending_parts(shard) {
                    tokio::time::sleep_until(next_call_at).await;
                }
            };
            tokio::select! {
                () = woken => {}
                changed = leadership.changed() => if changed.is_err() { return },
                () = tokio::time::sleep(pause) => {}
            }
        }
    }

    /// Waits for `barrier`, but returns it unfinished when the next heartbeat is due, because presence depends on those.
    async fn continue_catch_up(&self, shard: ShardId, barrier: Option<Barrier>, wake: &Notify) -> Option<Barrier> {
        let mut barrier = barrier?;
        let waited = tokio::time::timeout(LISTENER_HEARTBEAT, &mut barrier).await;
        let Ok(result) = waited else {
            wake.notify_one();
            return Some(barrier);
        };
        self.end_catch_up(shard, result);
        None
    }

    fn is_sending_parts(&self, shard: ShardId) -> bool {
        let followers = self.inner.followers.lock();
        (followers.shards.get(&shard)).is_some_and(|listening| !listening.sending.changed.is_empty())
    }

    /// Switches the shard's source if necessary, and returns it. `has_replica` is whether the node may deliver from a
    /// replica at all.
    pub(super) fn choose_source(&self, shard: ShardId, has_replica: bool) -> Source {
        let mut followers = self.inner.followers.lock();
        let listening = followers.shards.entry(shard).or_default();
        let next = listening.source.next(has_replica);
        listening.source.set(shard, next);
        next
    }

    /// Takes the result of a read barrier that began in [`Source::CatchingUp`], and starts to deliver from the replica
    /// if it has passed.
    pub(super) fn end_catch_up(&self, shard: ShardId, barrier: Result<u64, ReadError>) {
        let mut followers = self.inner.followers.lock();
        let listening = followers.shards.entry(shard).or_default();
        // A replica that was restored meanwhile needs another barrier.
        if barrier.is_ok() && listening.source == Source::CatchingUp {
            listening.source.set(shard, Source::Local);
            listening.heard_at = Some(Instant::now());
            return followers.resync_shard(shard);
        }
        listening.wake.notify_one();
    }

    /// Sends the shard's leader some of the subscriber counts that have changed. With `reset`, it discards all others.
    /// Returns `None` if there is no reply.
    async fn send_changes(&self, shards: &Shards, shard: ShardId, leader: NodeId, reset: bool) -> Option<ListenReply> {
        let (part, received, is_pushed, changes) = {
            let mut followers = self.inner.followers.lock();
            let listening = followers.shards.get_mut(&shard)?;
            let (part, received, is_pushed) = (listening.take_part(), listening.received, listening.source.is_pushed());
            let changes = part.changed.iter().flat_map(|key| followers.changes(key, &part.added));
            let here = |(tenant, followed, listeners)| match self.shard_of(tenant) {
                Some(other) if other != shard => (tenant, followed, Listeners::default()),
                _ => (tenant, followed, listeners),
            };
            let changes = changes.map(here).collect();
            (part, received, is_pushed, changes)
        };
        let call = ListenCall {
            shard: shard.0,
            incarnation: self.inner.incarnation,
            reset,
            changes,
        };
        let is_local = !is_pushed;
        let reply = call_leader(shards, leader, ListenCallV2 { call, is_local }).await;
        let mut followers = self.inner.followers.lock();
        let listening = followers.shards.get_mut(&shard)?;
        let Some(ListenReply::Noted { term, sent }) = reply else {
            listening.sending.put_back(part);
            return reply;
        };
        listening.leave_replica_if_cut_off(shard);
        listening.heard_at = Some(Instant::now());
        let has_more = !(listening.sending.changed.is_empty() && listening.unsent.changed.is_empty());
        if has_more {
            listening.wake.notify_one();
        }
        // The leader's frames then carry nothing that a socket could read again.
        if is_local {
            return reply;
        }
        if reset {
            (listening.received, listening.gap) = (listening.received.max((term, sent)), false);
            metrics::subscriptions_resynced(listening.all.len());
        }
        // A leader that has restarted its actors numbers its batches from the start, even in the same term.
        if received.0 == term && received.1 > sent {
            (listening.received, listening.gap) = ((term, sent), true);
        }
        listening.note_sent((term, sent), Instant::now());
        if std::mem::take(&mut listening.gap) {
            // The leader still has the registration, so only the sockets need to catch up.
            followers.resync_shard(shard);
        }
        // New followers now read what was appended before they were registered.
        for key in &part.changed {
            followers.resync(key, |number| part.new.contains(&(*key, number)));
        }
        reply
    }
}

/// Sends a report with the newest RPC that the leader is certain to know.
async fn call_leader(shards: &Shards, leader: NodeId, call: ListenCallV2) -> Option<ListenReply> {
    let is_v2 = call.is_local || shards.version(ShardId(call.call.shard)) >= LISTEN_V2_SINCE;
    let (kind, body) = match is_v2 {
        true => (LISTEN_V2, codec::encode(&call)),
        false => (LISTEN, codec::encode(&call.call)),
    };
    let bytes = shards.call(leader, kind, body, LISTEN_DEADLINE).await.ok()?;
    codec::decode::<ListenReply>(&bytes, 64).ok()
}

impl Followers {
    /// Marks all of a shard's subscriptions as new.
    fn register_again(&mut self, shard: ShardId) {
        let mut again = Changes::default();
        for key in self.shards.get(&shard).into_iter().flat_map(|listening| &listening.all) {
            again.changed.insert(*key);
            for follower in self.of(key) {
                again.new.insert((*key, follower.number));
                // The customer may leave before this is sent.
                again
                    .added
                    .extend((follower.listen_as == ListenAs::Customer).then_some(*key));
            }
        }
        if let Some(listening) = self.shards.get_mut(&shard) {
            again.added.extend(listening.recently_left());
            again.changed.extend(&again.added);
            listening.sending.put_back(again);
        }
    }
}

impl Changes {
    fn put_back(&mut self, Self { changed, new, added }: Self) {
        self.changed.extend(changed);
        self.new.extend(new);
        self.added.extend(added);
    }
}

impl ShardRegistration {
    /// Stops delivering from the local replica if the leader has not answered for [`LAG_MAX`].
    pub(super) fn leave_replica_if_cut_off(&mut self, shard: ShardId) {
        if self.source == Source::Local && self.heard_at.is_some_and(|at| at.elapsed() > LAG_MAX) {
            self.source.set(shard, Source::Undecided);
            self.wake.notify_one();
        }
    }

    /// Removes the changes for one call. Agents come first, because they have the least time to reconnect.
    fn take_part(&mut self) -> Changes {
        let from = &mut self.sending;
        if from.changed.is_empty() {
            *from = std::mem::take(&mut self.unsent);
        }
        if from.changed.len() <= ListenCall::CHANGES_MAX {
            return std::mem::take(from);
        }
        let is_agent = |key: &Key| matches!(key.1, Followed::Agent(_));
        let (agents, conversations): (Vec<Key>, Vec<Key>) = from.changed.iter().copied().partition(is_agent);
        let mut part = Changes::default();
        for key in agents.into_iter().chain(conversations).take(ListenCall::CHANGES_MAX) {
            part.changed.extend(from.changed.take(&key));
            part.added.extend(from.added.take(&key));
            while let Some(new) = from.new.range((key, 0)..=(key, u64::MAX)).next().copied() {
                part.new.extend(from.new.take(&new));
            }
        }
        part
    }

    /// Takes the leader's report that `sent` is its last batch, and records a gap if that batch was lost.
    ///
    /// A lost batch shows as a skipped number, unless it was the last one. The leader's report can overtake batches
    /// that are on their way, so they count as lost only if none arrives for a whole heartbeat. A false alarm is
    /// expensive, because every socket of the node then reads all that it follows.
    fn note_sent(&mut self, sent: BatchId, now: Instant) {
        let received = self.received;
        let stalled = self.awaited.take().filter(|awaited| awaited.received == received);
        if sent.1 == 0 || received >= sent {
            return;
        }
        let awaited = stalled.unwrap_or(AwaitedBatch { since: now, received });
        if now.duration_since(awaited.since) < LISTENER_HEARTBEAT {
            self.awaited = Some(awaited);
        } else {
            (self.received, self.gap) = (sent, true);
        }
    }

    /// Withdraws a tenant's subscriptions, and returns its conversations whose customer recently disconnected.
    pub(super) fn withdraw(&mut self, tenant: TenantId) -> Vec<Key> {
        self.unsent
            .changed
            .extend(self.all.iter().filter(|key| key.0 == tenant));
        self.all.retain(|key| key.0 != tenant);
        self.wake.notify_one();
        self.recently_left().filter(|key| key.0 == tenant).collect()
    }

    pub(super) fn record_join(&mut self, key: Key, number: u64, listen_as: ListenAs) {
        if self.source.is_pushed() {
            self.unsent.new.insert((key, number));
        }
        if listen_as == ListenAs::Customer || matches!(key.1, Followed::Agent(_)) {
            self.unsent.added.insert(key);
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

    #[test]
    fn batch_is_lost_only_if_none_arrives_for_a_heartbeat() {
        let (mut listening, start) = (ShardRegistration::default(), Instant::now());
        let mut has_gap = |received, sent, heartbeats: f32| {
            listening.received = (1, received);
            listening.note_sent((1, sent), start + LISTENER_HEARTBEAT.mul_f32(heartbeats));
            listening.gap
        };
        // A busy leader's reports are always ahead of its batches.
        for round in 0..5 {
            assert!(!has_gap(round, round + 2, 2.0 * round as f32));
        }
        assert!(!has_gap(6, 6, 10.0));
        assert!(!has_gap(6, 7, 12.0));
        assert!(!has_gap(6, 7, 12.5));
        assert!(has_gap(6, 7, 13.1));
    }

    #[test]
    fn large_registration_is_sent_in_parts_with_the_agents_first() {
        let agent = (TenantId(2), Followed::Agent(routing::ids::AgentId(1)));
        let chats = (0..2 * ListenCall::CHANGES_MAX as u128)
            .map(|id| (TenantId(1), Followed::Conversation(ConversationId(id))));
        let mut listening = ShardRegistration {
            source: Source::Pushed,
            ..ShardRegistration::default()
        };
        for key in chats.chain([agent]) {
            listening.unsent.changed.insert(key);
            listening.record_join(key, 7, ListenAs::Customer);
        }
        let failed = listening.take_part();
        assert!(failed.changed.contains(&agent));
        listening.sending.put_back(failed);
        for size in [ListenCall::CHANGES_MAX, ListenCall::CHANGES_MAX, 1, 0] {
            let part = listening.take_part();
            assert_eq!((part.changed.len(), &part.added), (size, &part.changed));
            assert!(part.new.iter().map(|(key, _)| key).eq(&part.changed));
        }
    }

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
