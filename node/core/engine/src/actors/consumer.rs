//! The consumer of a shard's event stream, which runs on the leader.
//!
//! Each registered [`Sink`] handles one kind of resource, such as webhooks. The consumer runs one [`Subscription`] per
//! resource, and wakes a tenant's subscriptions when the tenant has new events. Each subscription has its own
//! checkpoint, so a slow destination does not delay the others. The consumer stores nothing durable: after a failure or
//! a queue overflow, it resynchronizes from the replicated state.

use std::collections::{BTreeSet, HashMap};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::FutureExt;
use parking_lot::Mutex;
use routing::event::{Event, TenantEvent};
use routing::ids::{ConversationId, TenantId};
use routing::platform::records::{KeyRange, RecordEvent};
use routing::settings::resources::ResourceId;
use routing::state::REMOVAL_COLLECTIONS;
use runtime::keyed_mutex::KeyedMutex;
use runtime::metrics;
use runtime::workers::RestartPolicy;
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::{broadcast, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::activity::Activity;
use super::effect::Effects;
use super::leader_context::LeaderContext;
use super::mailbox::Mailbox;
use super::sink::{Changes, PerTenant, Sink, Sinks, Subscription};
use super::supervisor_mailbox::SupervisorMessage;
use crate::store::applied_events::EventBatch;

/// The maximum number of event batches queued for the consumer. On overflow, the consumer restarts from the replicated
/// state.
const BATCHES_MAX: usize = 1_024;
/// The maximum number of change notifications queued for a subscription. Dropped notifications are reported through
/// [`Changes::overflowed`].
const CHANGES_MAX: usize = 256;
/// How long a subscription may run after it is asked to stop, unless its sink [finishes its work](Sink::finishes_work).
/// A sink that is stopped by its own commit, such as the deletion of its last record, needs the time to get the reply.
const STOP_GRACE: Duration = Duration::from_secs(1);

/// Dispatches a shard's events to subscribers, such as webhooks, while this node leads the shard. It starts a task for
/// each subscription and wakes it when there are new events.
pub struct Consumer {
    leader: Arc<LeaderContext>,
    supervisor: Mailbox<SupervisorMessage>,
    sinks: Sinks,
    metadata_changes: watch::Receiver<()>,
    batches: broadcast::Sender<Arc<EventBatch>>,
    /// The tenants that have a running subscription. Other tenants' events are filtered out, except for configuration
    /// changes, which may start a subscription.
    subscribed: Mutex<BTreeSet<TenantId>>,
    /// A per-resource lock that keeps a restarted subscription from running until its predecessor has finished any
    /// delivery in progress.
    exclusive: KeyedMutex<(TenantId, SubscriptionKey)>,
    activity: PerTenant<Activity>,
    /// The tenants whose subscriptions are stopped for a move.
    suspended: Mutex<BTreeSet<TenantId>>,
}

/// The index of a sink and the resource that it serves. Several sinks can serve the same resource.
type SubscriptionKey = (usize, ResourceId);

/// The subscriptions of one tenant.
struct TenantSubscriptions {
    running: HashMap<SubscriptionKey, Running>,
    changes: broadcast::Sender<Changes>,
}

/// A handle to a running subscription. Dropping it stops the subscription.
struct Running {
    /// The versions of the subscription's resource and of the resources that it depends on. The subscription is
    /// restarted when they change.
    versions: Vec<u64>,
    _stop: DropGuard,
}

type Tenants = HashMap<TenantId, TenantSubscriptions>;

impl Consumer {
    /// Starts the event consumer as a background worker that stops when the leadership term ends.
    pub fn start(
        sinks: Sinks,
        metadata_changes: watch::Receiver<()>,
        leader: Arc<LeaderContext>,
        supervisor: Mailbox<SupervisorMessage>,
    ) -> Arc<Self> {
        let consumer = Arc::new(Self {
            leader,
            supervisor,
            sinks,
            metadata_changes,
            batches: broadcast::Sender::new(BATCHES_MAX),
            subscribed: Mutex::default(),
            exclusive: KeyedMutex::new(),
            activity: PerTenant::default(),
            suspended: Mutex::default(),
        });
        let worker = consumer.clone();
        consumer
            .leader
            .workers
            .spawn("event_consumer", move || worker.clone().run());
        consumer
    }

    /// Queues event batches for dispatch, skipping those that no subscription needs. Never blocks.
    pub fn offer(&self, batches: &[Arc<EventBatch>]) {
        let subscribed = self.subscribed.lock();
        let is_relevant = |one: &TenantEvent| affects_subscriptions(&one.event) || subscribed.contains(&one.tenant);
        for batch in batches
            .iter()
            .filter(|batch| batch.moved.is_some() || batch.events.iter().any(is_relevant))
        {
            // There is no receiver while the consumer restarts, and it then reads the state.
            let _ = self.batches.send(batch.clone());
        }
    }

    /// Returns whether any of the tenant's subscriptions or side effects is still running.
    pub fn has_effects(&self, tenant: TenantId) -> bool {
        Arc::strong_count(&self.activity(tenant)) > 1
    }

    /// Drops the subscriptions and side effects of a tenant that is leaving, as the end of the term would.
    pub fn cancel_effects(&self, tenant: TenantId) {
        self.activity(tenant).cancel_if(|| self.must_suspend(tenant));
    }

    fn activity(&self, tenant: TenantId) -> Arc<Activity> {
        self.activity
            .get_or_create(tenant, || Activity::new(&self.leader.ended))
    }

    /// Returns whether the tenant's sinks must not run, because it is about to be frozen or belongs to another shard.
    fn must_suspend(&self, tenant: TenantId) -> bool {
        let metadata = self.leader.directory.read();
        metadata.is_cutting_over(tenant)
            || metadata
                .shard_of(tenant)
                .is_some_and(|shard| shard != self.leader.shard)
    }

    async fn run(self: Arc<Self>) {
        // Subscribe before reading the state, so that no change falls between the two.
        let mut batches = self.batches.subscribe();
        let mut tenants = Tenants::new();
        let mut metadata_changes = self.metadata_changes.clone();
        self.resynchronize(&mut tenants).await;
        loop {
            tokio::select! {
                received = batches.recv() => match received {
                    Ok(batch) => self.dispatch(&batch, &mut tenants).await,
                    Err(RecvError::Lagged(_)) => self.resynchronize(&mut tenants).await,
                    Err(RecvError::Closed) => return,
                },
                checkpointed = self.leader.feed.take_checkpointed() => {
                    for tenant in checkpointed {
                        self.notify(tenant, Changes::default(), &tenants);
                    }
                }
                // The cluster metadata records which agents are disabled.
                Ok(()) = metadata_changes.changed() => {
                    self.follow_moves(&mut tenants);
                    for tenant in tenants.keys() {
                        self.notify(*tenant, Changes::default(), &tenants);
                    }
                }
            }
        }
    }

    /// Stops the subscriptions of tenants that have entered a cutover, and starts those of tenants that have left one.
    fn follow_moves(self: &Arc<Self>, tenants: &mut Tenants) {
        let mut changed = std::mem::take(&mut *self.suspended.lock());
        changed.extend(tenants.keys().filter(|tenant| self.must_suspend(**tenant)));
        for tenant in changed {
            self.reload(tenant, tenants);
        }
    }

    fn reload(self: &Arc<Self>, tenant: TenantId, tenants: &mut Tenants) {
        self.reconcile(tenant, tenants);
        let changes = Changes {
            conversations: Vec::new(),
            overflowed: true,
        };
        self.notify(tenant, changes, tenants);
    }

    /// Waits until the data written by log entry `index` can be read from storage. This is needed because events are
    /// published before that write completes.
    async fn wait_for_rows(&self, index: u64) {
        self.leader.shards.wait_until_applied(self.leader.shard, index).await;
    }

    async fn resynchronize(self: &Arc<Self>, tenants: &mut Tenants) {
        self.wait_for_rows(self.leader.feed.last_index()).await;
        let all: BTreeSet<TenantId> = self.leader.state.read().tenants().map(|(id, _)| id).collect();
        tenants.retain(|tenant, _| all.contains(tenant));
        for tenant in all {
            self.reload(tenant, tenants);
        }
    }

    async fn dispatch(self: &Arc<Self>, batch: &EventBatch, tenants: &mut Tenants) {
        self.wait_for_rows(batch.index).await;
        if let Some(tenant) = batch.moved {
            return self.reload(tenant, tenants);
        }
        let mut reconfigured = BTreeSet::new();
        let mut changed: HashMap<TenantId, Changes> = HashMap::new();
        for TenantEvent { tenant, event } in &batch.events {
            if affects_subscriptions(event) {
                reconfigured.insert(*tenant);
            }
            let changes = changed.entry(*tenant).or_default();
            changes.conversations.extend(conversation_of(event));
        }
        for tenant in reconfigured {
            self.reconcile(tenant, tenants);
        }
        for (tenant, changes) in changed {
            self.notify(tenant, changes, tenants);
        }
    }

    fn notify(&self, tenant: TenantId, changes: Changes, tenants: &Tenants) {
        let subscriptions = tenants.get(&tenant);
        if subscriptions.is_none_or(|subscriptions| subscriptions.changes.send(changes).is_err()) {
            // All have ended, for example because their resources are paused.
            self.subscribed.lock().remove(&tenant);
        }
    }

    /// Starts, restarts and stops a tenant's subscriptions to match its current configuration, such as its webhooks and
    /// channel accounts.
    fn reconcile(self: &Arc<Self>, tenant: TenantId, tenants: &mut Tenants) {
        // Taken before the check, so that a move that finds no holder knows that no subscription is about to start.
        let activity = self.activity(tenant);
        let mut wanted = self.resources(tenant);
        if !wanted.is_empty() && self.must_suspend(tenant) {
            self.suspended.lock().insert(tenant);
            wanted.clear();
        }
        if wanted.is_empty() {
            tenants.remove(&tenant);
            return;
        }
        // Insert before any subscription reads the state, so that it is notified of every later event.
        self.subscribed.lock().insert(tenant);
        let subscriptions = tenants.entry(tenant).or_insert_with(|| TenantSubscriptions {
            running: HashMap::new(),
            changes: broadcast::Sender::new(CHANGES_MAX),
        });
        let mut previous = std::mem::take(&mut subscriptions.running);
        for (key, versions) in wanted {
            let (sink_index, resource) = &key;
            let running = match previous.remove(&key) {
                Some(running) if running.versions == versions => running,
                outdated => {
                    let (stop, canceled) = (CancellationToken::new(), activity.token());
                    let subscription = Subscription {
                        leader: self.leader.clone(),
                        tenant,
                        resource: resource.clone(),
                        effects: Effects {
                            supervisor: self.supervisor.clone(),
                            canceled: canceled.clone(),
                            activity: Arc::downgrade(&activity),
                            tenant,
                            kind: self.sinks[*sink_index].kind(),
                            destination: Arc::new(resource.clone()),
                        },
                        reconfigured: outdated.is_some(),
                        changes: subscriptions.changes.subscribe(),
                        batches: self.batches.clone(),
                        stop: stop.clone(),
                    };
                    let supervised = self.clone().supervise(*sink_index, subscription);
                    let (activity, stopping) = (activity.clone(), stop.clone());
                    let finishes_work = self.sinks[*sink_index].finishes_work();
                    runtime::task::spawn(async move {
                        let _activity = activity;
                        let overdue = async {
                            stopping.cancelled().await;
                            tokio::time::sleep(STOP_GRACE).await;
                        };
                        // One more poll after the cancellation would record its canceled effects as never started.
                        tokio::select! {
                            biased;
                            () = canceled.cancelled() => {}
                            () = supervised => {}
                            () = overdue, if !finishes_work => {}
                        }
                    });
                    Running {
                        versions,
                        _stop: stop.drop_guard(),
                    }
                }
            };
            subscriptions.running.insert(key, running);
        }
    }

    /// Returns each of the tenant's resources that configures a sink, such as a webhook. Each comes with that sink and
    /// with the current versions of the resource and its dependencies.
    fn resources(&self, tenant: TenantId) -> Vec<(SubscriptionKey, Vec<u64>)> {
        let state = self.leader.state.read();
        let mut found = Vec::new();
        let Some(tenant) = state.tenant(tenant) else {
            return found;
        };
        let has_due_removals = tenant.has_due_removals();
        for (sink_index, sink) in self.sinks.iter().enumerate() {
            // Other sinks could send data that a restore has brought back, or call an erased contact.
            if has_due_removals
                && sink
                    .collection()
                    .is_none_or(|name| !REMOVAL_COLLECTIONS.contains(&name))
            {
                continue;
            }
            if let Some(collection) = sink.collection() {
                if !tenant.records(collection, &KeyRange::all(), 1).is_empty() {
                    let (kind, name) = (sink.kind().to_owned(), String::new());
                    found.push(((sink_index, ResourceId { kind, name }), Vec::new()));
                }
                continue;
            }
            if sink.is_per_tenant() {
                let versions: Vec<u64> = tenant.resources(sink.kind(), "").map(|(_, version)| version).collect();
                let all = ResourceId {
                    kind: sink.kind().to_owned(),
                    name: String::new(),
                };
                if !versions.is_empty() {
                    found.push(((sink_index, all), versions));
                }
                continue;
            }
            for (resource, version) in tenant.resources(sink.kind(), "") {
                let dependencies = sink.depends_on().iter().flat_map(|kind| tenant.resources(kind, ""));
                let versions = dependencies.map(|(_, version)| version).chain([version]).collect();
                found.push(((sink_index, resource.clone()), versions));
            }
        }
        found
    }

    /// Runs a subscription and restarts it with backoff after an error or a panic.
    async fn supervise(self: Arc<Self>, sink_index: usize, mut subscription: Subscription) {
        let sink: &dyn Sink = &*self.sinks[sink_index];
        let (tenant, resource) = (subscription.tenant, subscription.resource.clone());
        let _exclusive = self.exclusive.lock((tenant, (sink_index, resource.clone()))).await;
        let mut policy = RestartPolicy::default();
        while !subscription.is_stopping() {
            self.wait_for_rows(self.leader.feed.last_index()).await;
            let started = Instant::now();
            let result = AssertUnwindSafe(sink.run(&mut subscription)).catch_unwind().await;
            match result {
                Ok(Ok(())) => return,
                Ok(Err(_)) if subscription.is_stopping() => return,
                Ok(Err(error)) => tracing::warn!(%tenant, %resource, %error, "a subscription failed and will restart"),
                Err(_) => {
                    tracing::error!(%tenant, %resource, "a subscription panicked and will restart");
                    metrics::actor_restart("subscription", "failed");
                }
            }
            subscription.reconfigured = false;
            subscription.sleep(policy.failed(started.elapsed())).await;
        }
    }
}

fn affects_subscriptions(event: &Event) -> bool {
    matches!(event, Event::Resource(_) | Event::Records(RecordEvent::Committed))
}

fn conversation_of(event: &Event) -> Option<ConversationId> {
    match event {
        Event::Entry(entry) => Some(entry.conversation),
        Event::Conversation(view) => Some(view.conversation),
        _ => None,
    }
}
