//! The registry of this node's shard replicas, with their states and supervisors.

use std::collections::BTreeMap;
use std::sync::Arc;

use cluster::shards::Shards;
use cluster::state_machine::{ShardId, StateMachine, StateMachineFactory};
use futures::future::BoxFuture;
use parking_lot::RwLock;
use protocol::access::RightsVersion;
use routing::event::TenantEvent;
use routing::state::State;
use runtime::encryption::Keyring;
use runtime::workers::Workers;
use tokio::sync::{Mutex, mpsc, watch};

use crate::actors::mailbox::Mailbox;
use crate::actors::sink::Sinks;
use crate::actors::supervisor::ShardSupervisor;
use crate::actors::supervisor_mailbox::SupervisorMessage;
use crate::actors::telemetry::ActorMetrics;
use crate::metadata::{METADATA_SHARD, MetadataStateMachine, SharedMetadata};
use crate::query::ReadPool;
use crate::store::applied_events::EventFeed;
use crate::store::journal::Journals;
use crate::store::state_machine::{ReplicaObserver, ShardStateMachine, SharedState};
use crate::subscriptions::Subscriptions;

/// The registry of this node's shard replicas. Cheap to clone.
#[derive(Clone)]
pub struct Replicas {
    inner: Arc<Inner>,
}

struct Inner {
    directory: SharedMetadata,
    metadata_changes: watch::Sender<()>,
    rights: RightsVersion,
    keyring: Keyring,
    reads: ReadPool,
    workers: Workers,
    metrics: ActorMetrics,
    subscriptions: Subscriptions,
    parts: RwLock<BTreeMap<ShardId, Replica>>,
    opened: mpsc::UnboundedSender<ShardId>,
}

#[derive(Clone)]
struct Replica {
    state: SharedState,
    feed: EventFeed,
    journals: Journals,
    supervisor: Option<Mailbox<SupervisorMessage>>,
}

/// Passes a replica's events to this node's sockets.
struct LocalDelivery {
    subscriptions: Subscriptions,
    shard: ShardId,
}

impl ReplicaObserver for LocalDelivery {
    fn applied(&self, events: &[TenantEvent]) {
        self.subscriptions.deliver_applied(self.shard, events);
    }

    fn restored(&self) {
        self.subscriptions.replica_restored(self.shard);
    }
}

/// A stream of the tenant shards whose replicas were opened on this node. Each shard appears once.
#[derive(Clone)]
pub struct OpenedReplicas(Arc<Mutex<mpsc::UnboundedReceiver<ShardId>>>);

impl Replicas {
    /// Creates an empty registry and a stream of newly opened replicas, which must be passed to [`Self::supervise`].
    /// The applied cluster metadata is published to `directory`.
    pub fn new(directory: SharedMetadata) -> (Self, OpenedReplicas) {
        let (opened, receiver) = mpsc::unbounded_channel();
        let inner = Inner {
            subscriptions: Subscriptions::new(rand::random(), directory.clone()),
            directory,
            metadata_changes: watch::Sender::new(()),
            rights: RightsVersion::default(),
            keyring: Keyring::default(),
            reads: ReadPool::default(),
            workers: Workers::default(),
            metrics: ActorMetrics::default(),
            parts: RwLock::default(),
            opened,
        };
        (
            Self { inner: Arc::new(inner) },
            OpenedReplicas(Arc::new(Mutex::new(receiver))),
        )
    }

    /// Returns the factory that the cluster uses to create each shard's state machine.
    pub fn factory(&self) -> StateMachineFactory {
        let replicas = self.clone();
        Arc::new(move |shard| runtime::next_format::wrap(replicas.open(shard)))
    }

    fn open(&self, shard: ShardId) -> Box<dyn StateMachine> {
        if shard == METADATA_SHARD {
            let host = MetadataStateMachine::new(self.inner.directory.clone(), self.inner.rights.clone());
            return Box::new(host.notifying(self.inner.metadata_changes.clone()));
        }
        let mut parts = self.inner.parts.write();
        let replica = parts.entry(shard).or_insert_with(|| {
            // The receiver lives as long as the node.
            let _ = self.inner.opened.send(shard);
            Replica {
                state: Arc::new(RwLock::new(State::new())),
                feed: EventFeed::default(),
                journals: Journals::default(),
                supervisor: None,
            }
        });
        *replica.state.write() = State::new();
        let (rights, subscriptions) = (self.inner.rights.clone(), self.inner.subscriptions.clone());
        Box::new(
            ShardStateMachine::new(replica.state.clone(), replica.feed.clone(), rights)
                .with_journals(replica.journals.clone())
                .with_observer(Box::new(LocalDelivery { subscriptions, shard })),
        )
    }

    /// Starts a supervisor for each tenant shard when its replica opens. Runs until the future is dropped.
    pub fn supervise(self, shards: Shards, sinks: Sinks, opened: OpenedReplicas) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            for sink in sinks.iter() {
                runtime::metrics::register_effects(sink.kind());
            }
            let mut opened = opened.0.lock().await;
            while let Some(shard) = opened.recv().await {
                let Some(replica) = self.inner.parts.read().get(&shard).cloned() else {
                    continue;
                };
                let supervisor = ShardSupervisor {
                    shards: shards.clone(),
                    subscriptions: self.inner.subscriptions.clone(),
                    shard,
                    state: replica.state,
                    feed: replica.feed,
                    directory: self.inner.directory.clone(),
                    keyring: self.inner.keyring.clone(),
                    reads: self.inner.reads.clone(),
                    metrics: self.inner.metrics.clone(),
                    metadata_changes: self.metadata_changes(),
                    sinks: sinks.clone(),
                    workers: self.inner.workers.clone(),
                };
                let replicas = self.clone();
                runtime::task::spawn(supervisor.run(move |mailbox| {
                    if let Some(replica) = replicas.inner.parts.write().get_mut(&shard) {
                        replica.supervisor = Some(mailbox);
                    }
                }));
            }
        })
    }

    /// Returns the state of a tenant shard, or `None` if this node has never opened a replica of it.
    pub fn state(&self, shard: ShardId) -> Option<SharedState> {
        self.inner.parts.read().get(&shard).map(|replica| replica.state.clone())
    }

    /// Returns the applied events of a tenant shard, or `None` if this node has never opened a replica of it.
    pub(crate) fn events(&self, shard: ShardId) -> Option<EventFeed> {
        self.inner.parts.read().get(&shard).map(|replica| replica.feed.clone())
    }

    /// Returns the state of a tenant shard together with the journals that its state machine writes.
    pub(crate) fn journals(&self, shard: ShardId) -> Option<(SharedState, Journals)> {
        let parts = self.inner.parts.read();
        parts
            .get(&shard)
            .map(|replica| (replica.state.clone(), replica.journals.clone()))
    }

    /// Returns the states of all tenant shards that this node has opened.
    pub fn states(&self) -> Vec<(ShardId, SharedState)> {
        let parts = self.inner.parts.read();
        parts
            .iter()
            .map(|(shard, replica)| (*shard, replica.state.clone()))
            .collect()
    }

    /// Returns the mailbox of a shard's supervisor on this node, or `None` if it has not started.
    pub fn supervisor(&self, shard: ShardId) -> Option<Mailbox<SupervisorMessage>> {
        self.inner
            .parts
            .read()
            .get(&shard)
            .and_then(|replica| replica.supervisor.clone())
    }

    /// Returns the counter that increases when this node applies a change to agents or token keys.
    pub fn rights(&self) -> &RightsVersion {
        &self.inner.rights
    }

    /// Returns the operator's encryption keys on this node.
    pub fn keyring(&self) -> &Keyring {
        &self.inner.keyring
    }

    /// Returns the resources that all reads on this node share.
    pub fn reads(&self) -> &ReadPool {
        &self.inner.reads
    }

    /// Returns the subscriptions of this node's clients, to which the replicas deliver their events.
    pub fn subscriptions(&self) -> &Subscriptions {
        &self.inner.subscriptions
    }

    /// Returns the node's background workers.
    pub fn workers(&self) -> &Workers {
        &self.inner.workers
    }

    /// Returns a receiver that is signaled when the cluster metadata may have changed.
    pub fn metadata_changes(&self) -> watch::Receiver<()> {
        self.inner.metadata_changes.subscribe()
    }

    /// Returns the cluster metadata that this node has applied.
    pub fn metadata(&self) -> &SharedMetadata {
        &self.inner.directory
    }
}
