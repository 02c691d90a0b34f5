//! Delivers live updates to this node's sockets.
//!
//! A socket follows conversations and agents. **Durable updates** are entries, conversation states, read receipts and
//! agents' notifications. For each shard, they come from exactly one source (`subscriptions/source.rs`). That is
//! normally the node's own replica, whose `apply` puts them in the sockets' inboxes. Otherwise the leader pushes them.
//!
//! The node also registers its subscriptions with the shard's leader, and again whenever the leader or term changes
//! (`subscriptions/registration.rs`). The leader needs them to track presence, and to relay typing indicators, viewers'
//! activity and signals. Delivery from the local replica does not wait for that.
//!
//! Delivery is at most once. A socket detects gaps by comparing an entry's `prev` with the last `seq` that it has, then
//! queries the missing entries and drops duplicates. It also reads from its cursor after every [`Push::Resync`].

pub mod customers;
pub mod inbox;
pub mod positions;
mod registration;
pub(crate) mod source;
#[cfg(test)]
mod tests;
pub mod watchers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use cluster::codec;
use cluster::scheduling::lock;
use cluster::shards::Shards;
use cluster::state_machine::ShardId;
use foldhash::HashMap;
use parking_lot::Mutex;
use protocol::inbox::ViewerActivity;
use routing::command::Reader;
use routing::event::{AgentItem, ConversationView, Entry, Event, TenantEvent};
use routing::ids::{AgentId, ConversationId, Seq, TenantId};
use runtime::metrics;
use runtime::workers::Workers;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use self::inbox::Inbox;
use self::registration::ShardRegistration;
use self::source::Source;
use crate::metadata::SharedMetadata;
use crate::rpc::{
    Followed, Listeners, PushHead, SIGNAL, SignalFrame, TYPING, TypingFrame, VIEWING, ViewingFrame, WirePush,
    WirePushKind, durable_updates, open_pushes,
};

/// A live update or control message for a socket.
#[derive(Clone, Debug)]
pub enum Push {
    /// A new transcript entry of a followed conversation. The socket must filter out entries that its role may not see.
    Entry(Arc<Entry>),
    /// The new state of a followed conversation.
    Conversation(Arc<ConversationView>),
    /// A chat of the socket's customer that the socket may not know of. See [`customers`].
    OwnChat(Arc<ConversationView>),
    /// A participant has read the conversation up to this sequence number.
    Read(ConversationId, Reader, Seq),
    /// A participant started (`true`) or stopped (`false`) typing. This is never stored.
    Typing(ConversationId, Reader, bool),
    /// The new queue position or estimated wait of a conversation. See [`positions`].
    Position(ConversationId, protocol::conversation::Waiting),
    /// The socket's access may have ended, its site may have been promoted, or a replica may have stalled.
    CheckAccess,
    /// A WebRTC signaling message with its sender and, from log version 2, its recipient. This is never stored.
    Signal(ConversationId, Reader, Option<Reader>, Arc<str>),
    /// An agent has the conversation on screen. Only staff may receive this.
    Viewing(ConversationId, AgentId, ViewerActivity),
    /// The data behind the staff inbox may have changed.
    InboxChanged {
        /// Whether conversation lists and views are affected.
        conversations: bool,
        /// Whether resources and the directory are affected.
        settings: bool,
    },
    /// A new notification, such as an offer, for the agent that the socket is subscribed to.
    AgentItem(Arc<AgentItem>),
    /// The subscription to this conversation is active, but earlier updates may have been missed. The socket must
    /// reload the conversation and fetch any entries after the last one it received.
    Resync(ConversationId),
    /// Notifications for this agent may have been missed. The socket must fetch any notifications after the last one it
    /// received.
    ResyncAgent(AgentId),
    /// This node is draining. The client should reconnect after a random delay, to the given URL of another node if
    /// there is one.
    Drain(Option<String>),
}

/// The role in which a socket follows a conversation. It determines whether the socket affects customer presence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ListenAs {
    /// The socket belongs to the conversation's customer. The customer is considered disconnected when their last
    /// socket closes.
    Customer,
    /// An agent or supervisor, whose socket does not affect customer presence.
    Staff,
}

/// Tracks which conversations and agents each WebSocket on this node is subscribed to. Clones share the same registry.
#[derive(Clone)]
pub struct Subscriptions {
    inner: Arc<Inner>,
}

struct Inner {
    incarnation: u64,
    numbers: AtomicU64,
    directory: SharedMetadata,
    shards: OnceLock<Shards>,
    workers: OnceLock<Workers>,
    followers: Mutex<Followers>,
    last_socket_closed: Notify,
}

type Key = (TenantId, Followed);

#[derive(Default)]
struct Followers {
    by_key: HashMap<Key, Vec<Follower>>,
    /// The inbox of every socket on this node, by subscription number.
    drains: HashMap<u64, Inbox>,
    customers: customers::Sockets,
    shards: BTreeMap<ShardId, ShardRegistration>,
}

struct Follower {
    number: u64,
    listen_as: ListenAs,
    to: Inbox,
}

/// A guard for a socket's subscription. Dropping it unsubscribes.
pub struct Following {
    subscriptions: Subscriptions,
    key: Option<Key>,
    number: u64,
}

impl Drop for Following {
    fn drop(&mut self) {
        self.subscriptions.unfollow(self.key, self.number);
    }
}

impl Subscriptions {
    /// Creates an empty registry that finds tenants' shards in `directory`. `incarnation` must be unique to this run of
    /// the process.
    pub fn new(incarnation: u64, directory: SharedMetadata) -> Self {
        Self {
            inner: Arc::new(Inner {
                incarnation,
                numbers: AtomicU64::new(1),
                directory,
                shards: OnceLock::new(),
                workers: OnceLock::new(),
                followers: Mutex::default(),
                last_socket_closed: Notify::new(),
            }),
        }
    }

    /// Returns the ID that distinguishes this process from earlier runs of the same node.
    pub fn incarnation(&self) -> u64 {
        self.inner.incarnation
    }

    /// Connects the registry to the cluster, so that it can register with shard leaders. No pushes arrive before this
    /// call.
    pub fn connect(&self, shards: Shards, workers: Workers) {
        // A second call would pass the same node's handles, so it is ignored.
        let _ = self.inner.workers.set(workers);
        let _ = self.inner.shards.set(shards);
    }

    /// Subscribes the inbox `to` to a conversation's live updates.
    ///
    /// The inbox receives [`Push::Resync`] once it is certain to get all further durable updates, which is at once if
    /// they come from the local replica. Then call `Engine::read_followed` for the earlier ones. Typing indicators may
    /// begin a moment later.
    pub fn follow_conversation(
        &self,
        tenant: TenantId,
        conversation: ConversationId,
        listen_as: ListenAs,
        to: Inbox,
    ) -> Following {
        self.follow((tenant, Followed::Conversation(conversation)), listen_as, to)
    }

    /// Subscribes the inbox `to` to an agent's notifications and counts it as one of the agent's connections.
    ///
    /// When the agent's last connection in the cluster closes, a reconnection timeout (the presence lease) starts. A
    /// new connection cancels the timeout.
    pub fn follow_agent(&self, tenant: TenantId, agent: AgentId, to: Inbox) -> Following {
        self.follow((tenant, Followed::Agent(agent)), ListenAs::Staff, to)
    }

    /// Sends a typing indicator to the conversation's followers through the shard's leader. Delivery is best effort.
    pub fn typing(&self, tenant: TenantId, conversation: ConversationId, who: Reader, typing: bool) {
        let (Some(shard), Some(shards)) = (self.shard_of(tenant), self.inner.shards.get()) else {
            return;
        };
        let leader = shards.leadership(shard).and_then(|l| l.borrow().leader);
        if let Some(leader) = leader {
            let frame = TypingFrame {
                shard: shard.0,
                tenant,
                conversation,
                who,
                typing,
            };
            // Typing indicators are best effort.
            let _ = shards.send(leader, TYPING, codec::encode(&frame));
        }
    }

    /// Sends a WebRTC signaling message to the conversation's followers through the shard's leader. Delivery is best
    /// effort.
    pub fn signal(&self, tenant: TenantId, conversation: ConversationId, who: Reader, signal: &str) {
        if let (Some(shard), Some(shards)) = (self.shard_of(tenant), self.inner.shards.get())
            && let Some(leader) = shards.leadership(shard).and_then(|l| l.borrow().leader)
        {
            let frame = SignalFrame {
                shard: shard.0,
                tenant,
                conversation,
                who,
                signal: signal.into(),
            };
            let _ = shards.send(leader, SIGNAL, codec::encode(&frame));
        }
    }

    /// Sends a viewer's activity to the conversation's followers through the shard's leader. Delivery is best effort.
    pub fn viewing(&self, tenant: TenantId, conversation: ConversationId, agent: AgentId, activity: ViewerActivity) {
        if let (Some(shard), Some(shards)) = (self.shard_of(tenant), self.inner.shards.get())
            && let Some(leader) = shards.leadership(shard).and_then(|l| l.borrow().leader)
        {
            let frame = ViewingFrame {
                shard: shard.0,
                tenant,
                conversation,
                agent,
                activity,
            };
            // Viewers repeat their activity.
            let _ = shards.send(leader, VIEWING, codec::encode(&frame));
        }
    }

    /// Registers a socket's inbox to receive [`Push::Drain`] when this node drains.
    pub fn watch_drain(&self, to: Inbox) -> Following {
        let number = self.next_number();
        self.inner.followers.lock().drains.insert(number, to);
        Following {
            subscriptions: self.clone(),
            key: None,
            number,
        }
    }

    /// Returns the IDs of this node's client connections on all transports, in no particular order.
    pub fn sockets(&self) -> Vec<u64> {
        self.inner.followers.lock().drains.keys().copied().collect()
    }

    /// Asks one of [`Self::sockets`] to reconnect, to the URL `elsewhere` if it is given. The request is dropped if the
    /// socket has closed or its inbox is full.
    pub fn drain(&self, socket: u64, elsewhere: Option<String>) {
        if let Some(to) = self.inner.followers.lock().drains.get(&socket) {
            to.put(Push::Drain(elsewhere));
        }
    }

    /// Waits until this node has no sockets.
    pub async fn all_sockets_closed(&self) {
        loop {
            let closed = self.inner.last_socket_closed.notified();
            if self.inner.followers.lock().drains.is_empty() {
                return;
            }
            closed.await;
        }
    }

    /// Returns where this node takes the shard's durable updates from.
    pub(crate) fn source(&self, shard: ShardId) -> Source {
        self.inner.followers.lock().source(shard)
    }

    /// Delivers the events that the shard's local replica has just applied, if that is the shard's source. The caller
    /// must not hold the state's lock.
    pub(crate) fn deliver_applied(&self, shard: ShardId, events: &[TenantEvent]) {
        let mut followers = lock(&self.inner.followers);
        // No update describes an erasure, so the sockets read instead. That is correct with any source.
        for one in events {
            if let Event::Erased { conversation } = &one.event {
                followers.resync(&(one.tenant, Followed::Conversation(*conversation)), |_| true);
            }
        }
        followers.customers.announce(events);
        let Some(listening) = followers.shards.get_mut(&shard) else {
            return;
        };
        // After a pause of the process, this can run before the task that talks to the leader.
        listening.leave_replica_if_cut_off(shard);
        if listening.source != Source::Local || listening.all.is_empty() {
            return;
        }
        let metadata = self.inner.directory.read();
        for push in durable_updates(events) {
            // After a move, a lagging replica of the previous shard would deliver outdated states.
            if let Some(to) = followers.by_key.get(&(push.tenant, push.what.followed()))
                && metadata.shard_of(push.tenant) == Some(shard)
            {
                give(to, push.owned().what);
            }
        }
    }

    /// Stops delivering from the shard's local replica until it has caught up, because it has skipped events or is
    /// about to replay old ones.
    pub(crate) fn replica_restored(&self, shard: ShardId) {
        let mut followers = self.inner.followers.lock();
        if let Some(listening) = followers.shards.get_mut(&shard)
            && !listening.source.is_pushed()
        {
            listening.source.set(shard, Source::Undecided);
            listening.wake.notify_one();
        }
    }

    /// Decodes a batch of live updates from a shard's leader and delivers them to the subscribed sockets.
    pub fn deliver(&self, frame: &[u8]) {
        let Some((head, pushes)) = open_pushes(frame) else {
            tracing::warn!("failed to decode a push frame");
            return;
        };
        // Decode before taking the lock, which all sockets of the node share.
        self.take(head, pushes.collect::<Vec<_>>());
    }

    /// Delivers a decoded batch of live updates to the subscribed sockets.
    ///
    /// Durable updates are dropped unless the leader is the shard's source. If it is, a skipped batch number in `head`
    /// makes the sockets fetch what they missed. So does a `None` item, which is an update that could not be decoded.
    pub fn take(&self, head: PushHead, pushes: impl IntoIterator<Item = Option<WirePush>>) {
        let mut followers = lock(&self.inner.followers);
        if let Some(listening) = followers.shards.get_mut(&ShardId(head.shard)) {
            let (term, number) = listening.received;
            if head.term < term {
                return; // from a former leader
            }
            let expected = if head.term == term { number + 1 } else { 1 };
            listening.received = listening.received.max((head.term, head.number));
            // A lower number is a frame that was in flight when the leader reported its count, so nothing is missing.
            if head.number > expected {
                listening.gap = true;
                listening.wake.notify_one();
            }
        }
        let is_pushed = followers.source(ShardId(head.shard)).is_pushed();
        for push in pushes {
            match push {
                Some(push) if push.what.is_durable() && !is_pushed => {}
                Some(WirePush { tenant, what }) => {
                    if let Some(to) = followers.by_key.get(&(tenant, what.followed())) {
                        give(to, what);
                    }
                }
                None => {
                    tracing::warn!("failed to decode a push");
                    if let Some(listening) = followers.shards.get_mut(&ShardId(head.shard)) {
                        listening.gap = true;
                        listening.wake.notify_one();
                    }
                }
            }
        }
    }

    /// Registers a tenant's subscriptions with its new shard. Its sockets then read what they have missed.
    pub(crate) fn tenant_moved(&self, tenant: TenantId) {
        let mut followers = self.inner.followers.lock();
        let left: Vec<Key> = followers
            .shards
            .values_mut()
            .flat_map(|shard| shard.withdraw(tenant))
            .collect();
        for key in left {
            // The previous shard may not have recorded the departure yet.
            if let Some(listening) = self.record_change(key, &mut followers) {
                listening.unsent.added.insert(key);
            }
        }
        let keys = followers.by_key.iter().filter(|(key, _)| key.0 == tenant);
        let joined = keys.flat_map(|(key, all)| all.iter().map(|one| (*key, one.number, one.listen_as)));
        for (key, number, listen_as) in joined.collect::<Vec<_>>() {
            self.join(key, number, listen_as, &mut followers);
        }
    }

    fn next_number(&self) -> u64 {
        self.inner.numbers.fetch_add(1, Ordering::Relaxed)
    }

    fn shard_of(&self, tenant: TenantId) -> Option<ShardId> {
        self.inner.directory.read().shard_of(tenant)
    }

    fn follow(&self, key: Key, listen_as: ListenAs, to: Inbox) -> Following {
        let number = self.next_number();
        let mut followers = self.inner.followers.lock();
        followers
            .by_key
            .entry(key)
            .or_default()
            .push(Follower { number, listen_as, to });
        self.join(key, number, listen_as, &mut followers);
        drop(followers);
        Following {
            subscriptions: self.clone(),
            key: Some(key),
            number,
        }
    }

    /// Adds a follower to its tenant's shard. It gets a resync as soon as it can miss no further update.
    fn join(&self, key: Key, number: u64, listen_as: ListenAs, followers: &mut Followers) {
        let Some(listening) = self.record_change(key, followers) else {
            return;
        };
        listening.record_join(key, number, listen_as);
        if listening.source == Source::Local {
            followers.resync(&key, |other| other == number);
        }
    }

    fn unfollow(&self, key: Option<Key>, number: u64) {
        let mut followers = self.inner.followers.lock();
        let Some(key) = key else {
            followers.drains.remove(&number);
            if followers.drains.is_empty() {
                self.inner.last_socket_closed.notify_waiters();
            }
            return;
        };
        let mut was_customer = false;
        if let Some(list) = followers.by_key.get_mut(&key) {
            was_customer = list
                .iter()
                .any(|f| f.number == number && f.listen_as == ListenAs::Customer);
            list.retain(|f| f.number != number);
            if list.is_empty() {
                followers.by_key.remove(&key);
            }
        }
        if let Some(listening) = self.record_change(key, &mut followers) {
            listening.unsent.new.remove(&(key, number));
            if was_customer {
                listening.record_leave(key);
            }
        }
    }

    fn record_change<'a>(&self, key: Key, followers: &'a mut Followers) -> Option<&'a mut ShardRegistration> {
        let shard = self.shard_of(key.0)?;
        let here = followers.by_key.contains_key(&key);
        let new = !followers.shards.contains_key(&shard);
        let listening = followers.shards.entry(shard).or_default();
        listening.unsent.changed.insert(key);
        if here {
            listening.all.insert(key);
        } else {
            listening.all.remove(&key);
        }
        listening.wake.notify_one();
        if new && let (Some(shards), Some(workers)) = (self.inner.shards.get(), self.inner.workers.get()) {
            let (subscriptions, shards, wake) = (self.clone(), shards.clone(), listening.wake.clone());
            workers.spawn("subscriptions", move || {
                subscriptions
                    .clone()
                    .run_registration(shards.clone(), shard, wake.clone())
            });
        }
        Some(listening)
    }
}

/// Puts an update in the inbox of each of `followers`.
fn give(followers: &[Follower], what: WirePushKind) {
    let push = match what {
        WirePushKind::Entry(entry) => Push::Entry(entry),
        WirePushKind::Conversation(view) => Push::Conversation(view),
        WirePushKind::Read(id, reader, seq) => Push::Read(id, reader, seq),
        WirePushKind::Typing(id, who, typing) => Push::Typing(id, who, typing),
        WirePushKind::Signal(id, who, signal) => Push::Signal(id, who, None, signal),
        WirePushKind::SignalTo(id, who, to, signal) => Push::Signal(id, who, Some(to), signal),
        WirePushKind::Viewing(id, agent, activity) => Push::Viewing(id, agent, activity),
        WirePushKind::AgentItem(item) => Push::AgentItem(item),
    };
    followers.iter().for_each(|follower| follower.to.put(push.clone()));
}

impl Followers {
    fn source(&self, shard: ShardId) -> Source {
        self.shards
            .get(&shard)
            .map_or(Source::Undecided, |listening| listening.source)
    }

    /// Returns the subscriber counts to report to the shard's leader for the conversation or agent `key`.
    ///
    /// A customer or agent may have connected and disconnected since the last report. In that case, an extra entry first
    /// reports them as present, so that the leader notices the disconnection.
    fn changes(&self, key: &Key, added: &BTreeSet<Key>) -> impl Iterator<Item = (TenantId, Followed, Listeners)> {
        let (tenant, followed) = *key;
        let now = self.listeners(key);
        let was_here = match followed {
            Followed::Conversation(_) => (now.customers == 0).then_some(Listeners { customers: 1, ..now }),
            Followed::Agent(_) => (now.staff == 0).then_some(Listeners { staff: 1, ..now }),
        };
        was_here
            .filter(|_| added.contains(key))
            .into_iter()
            .chain([now])
            .map(move |listeners| (tenant, followed, listeners))
    }

    fn listeners(&self, key: &Key) -> Listeners {
        let mut listeners = Listeners::default();
        for follower in self.of(key) {
            match follower.listen_as {
                ListenAs::Customer => listeners.customers += 1,
                ListenAs::Staff => listeners.staff += 1,
            }
        }
        listeners
    }

    /// Tells sockets that follow `key` to read any updates that they missed. `is_meant` selects the sockets by
    /// subscription number.
    fn resync(&self, key: &Key, is_meant: impl Fn(u64) -> bool) {
        for follower in self.of(key).filter(|follower| is_meant(follower.number)) {
            follower.to.put(match key.1 {
                Followed::Conversation(id) => Push::Resync(id),
                Followed::Agent(id) => Push::ResyncAgent(id),
            });
        }
    }

    /// Tells all sockets that follow something on the shard to read any updates that they missed.
    fn resync_shard(&self, shard: ShardId) {
        let Some(listening) = self.shards.get(&shard) else {
            return;
        };
        metrics::subscriptions_resynced(listening.all.len());
        listening.all.iter().for_each(|key| self.resync(key, |_| true));
    }

    fn of(&self, key: &Key) -> impl Iterator<Item = &Follower> + use<'_> {
        self.by_key.get(key).into_iter().flatten()
    }
}
