//! A simulated cluster for gateway tests. Its nodes share the real state machine and queue manager behind a mutex.
//! Tests can drop or duplicate pushes and sever connections.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use engine::executor::CommandExecutor;
use engine::query::{self, AnyOutput, AnyQuery, ConversationFilter, QueueRecord, WaitStatus, page_of};
use engine::rpc::GatewayHandler;
use engine::service::auth::SignedBy;
use engine::service::blocklist::{Blocklists, Sender};
use engine::service::commands::Start;
use engine::subscriptions::inbox::Inbox;
use engine::subscriptions::positions::PositionFollowers;
use engine::subscriptions::watchers::InboxWatchers;
use engine::subscriptions::{ListenAs, Push};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use policy::resources::{BlocklistEntry, Resource};
use protocol::access::{Identity, IdentityKind, RightsVersion, built_in_role};
use protocol::inbox::ViewerActivity;
use rand::Rng;
use routing::command::{COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, Principal, Reader};
use routing::event::{ConversationView, Entry, Event, Receipt};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Millis, QueueId, TenantId};
use routing::queue_manager::{DecisionOutcome, QueueManager};
use routing::settings::resources::{ResourceId, ResourceVersion};
use routing::settings::{AgentSettings, Capacity, ChannelCapacity, Classification, QueueSettings, WrapUp};
use routing::state::State;
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::problem::Problem;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::listener::{self, ListenerLimits};
use crate::websocket::backend::{Caller, GatewayBackend, SubscriptionGuard};
use crate::websocket::{GatewaySettings, router};

pub(super) const TENANT: TenantId = TenantId(7);
pub(super) const QUEUE: QueueId = QueueId(1);
/// A supervisor who belongs to no queue.
pub(super) const SUPERVISOR: AgentId = AgentId(99);

/// The state shared by all simulated nodes.
pub(super) struct World {
    inner: Mutex<Inner>,
    /// The percentage of live updates to drop. Each dropped update is followed by a resync request. The same percentage
    /// of updates is duplicated.
    pub faults_percent: AtomicU64,
    /// Whether queries and commands fail with `NoLeader`.
    pub leaderless: AtomicBool,
    /// Whether the tenant's signing key has been deleted.
    pub no_key: AtomicBool,
    /// Whether the customer `ann` is on the block list. Another contact always is.
    pub blocked: AtomicBool,
    /// Whether the cluster still has log version 1.
    pub is_upgrading: AtomicBool,
    /// The number of promotions of a standby site.
    pub timeline: AtomicU64,
    /// The number of queries with a read barrier.
    pub barriers: AtomicU64,
    /// The number of requests for a batch of queue positions.
    pub position_batches: AtomicU64,
    /// The total size of the requests that nodes have forwarded to each other.
    pub forwarded_bytes: AtomicU64,
    pub rights: RightsVersion,
    numbers: AtomicU64,
    gateways: Mutex<HashMap<u64, GatewayHandler>>,
}

struct Inner {
    state: State,
    manager: QueueManager,
    index: u64,
    transcripts: HashMap<ConversationId, Vec<Entry>>,
    followers: Vec<Follower>,
    loses_views: bool,
}

struct Follower {
    number: u64,
    what: What,
    reader: Option<Reader>,
    to: Inbox,
}

#[derive(Clone, Copy, PartialEq)]
enum What {
    Conversation(ConversationId),
    Agent(AgentId),
    Drain(u64),
}

struct Following {
    world: Arc<World>,
    number: u64,
}

impl Drop for Following {
    fn drop(&mut self) {
        self.world
            .inner
            .lock()
            .followers
            .retain(|follower| follower.number != self.number);
    }
}

impl World {
    /// Creates a tenant with one queue, a supervisor, and agents 1 to `agents`, all signed out.
    pub(super) fn new(agents: u128) -> Arc<Self> {
        let mut inner = Inner {
            state: State::new(),
            manager: QueueManager::new(Default::default()),
            index: 0,
            transcripts: HashMap::new(),
            followers: Vec::new(),
            loses_views: false,
        };
        let mut settings = QueueSettings::named("help");
        settings.wrap_up = WrapUp::Timed {
            length_ms: 60_000,
            extension_max_ms: 60_000,
        };
        let channel = ChannelCapacity {
            concurrent_max: 100,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        let mut commands = vec![
            Command::PutTenant { name: "test".into() },
            Command::PutQueue { queue: QUEUE, settings },
        ];
        commands.extend((1..=agents).map(|number| Command::PutAgent {
            agent: AgentId(number),
            settings: AgentSettings {
                name: format!("agent{number}"),
                queues: routing::settings::Membership::plain([QUEUE]),
                capacity: Capacity {
                    total: 100,
                    channels: [(Channel("web_chat".into()), channel.clone())].into(),
                    interruptible: 0,
                    other_channels: false,
                },
                disconnect_grace_ms: 30_000,
                ..AgentSettings::default()
            },
        }));
        commands.push(Command::PutAgent {
            agent: SUPERVISOR,
            settings: AgentSettings {
                name: "boss".to_owned(),
                role: "supervisor".to_owned(),
                disconnect_grace_ms: 30_000,
                ..AgentSettings::default()
            },
        });
        for command in commands {
            inner.apply(None, command, 0).expect("setup command is accepted");
        }
        let world = Arc::new(Self {
            inner: Mutex::new(inner),
            faults_percent: AtomicU64::new(0),
            leaderless: AtomicBool::new(false),
            no_key: AtomicBool::new(false),
            blocked: AtomicBool::new(false),
            is_upgrading: AtomicBool::new(false),
            timeline: AtomicU64::new(0),
            barriers: AtomicU64::new(0),
            position_batches: AtomicU64::new(0),
            rights: RightsVersion::default(),
            numbers: AtomicU64::new(1),
            gateways: Mutex::default(),
            forwarded_bytes: AtomicU64::new(0),
        });
        let weak = Arc::downgrade(&world);
        runtime::task::spawn(async move {
            while let Some(world) = weak.upgrade() {
                world.decide();
                drop(world);
                tokio::time::sleep(Duration::from_millis(10)).await; // polls the state's timers
            }
        });
        world
    }

    /// Applies a settings change and increments the permissions version.
    pub(super) fn set(&self, command: Command) {
        self.inner.lock().apply(None, command, 0).unwrap();
        self.rights.grow();
    }

    /// Applies all commands under one lock, so that no client can act between them.
    pub(super) fn happens_at_once(&self, commands: impl IntoIterator<Item = Command>) {
        let mut inner = self.inner.lock();
        for command in commands {
            inner.apply(None, command, 0).unwrap();
        }
    }

    /// Simulates lost live updates: applies commands without notifying subscribers, then tells the conversation's
    /// subscribers to resynchronize.
    pub(super) fn happens_unheard(&self, conversation: ConversationId, commands: impl IntoIterator<Item = Command>) {
        let mut inner = self.inner.lock();
        let followers = std::mem::take(&mut inner.followers);
        for command in commands {
            inner.apply(None, command, 0).unwrap();
        }
        inner.followers = followers;
        inner.push_to_followers(What::Conversation(conversation), &Push::Resync(conversation));
    }

    /// Drops all further pushes of a conversation's state, without a resync.
    pub(super) fn lose_views(&self) {
        self.inner.lock().loses_views = true;
    }

    /// Returns the number of subscriptions to conversations.
    pub(super) fn subscriptions(&self) -> usize {
        let inner = self.inner.lock();
        let of_conversation = |follower: &&Follower| matches!(follower.what, What::Conversation(_));
        inner.followers.iter().filter(of_conversation).count()
    }

    /// Sends `view` to the conversation's subscribers as a live update, even if it is out of date.
    pub(super) fn repeat(&self, view: ConversationView) {
        let what = What::Conversation(view.conversation);
        self.inner
            .lock()
            .push_to_followers(what, &Push::Conversation(Arc::new(view)));
    }

    /// Sends a signal to the conversation's subscribers, with the recipient that the leader chose.
    pub(super) fn relay(&self, id: ConversationId, from: Reader, to: Reader, signal: &str) {
        let push = Push::Signal(id, from, Some(to), signal.into());
        self.inner.lock().push_to_followers(What::Conversation(id), &push);
    }

    /// Returns the conversation with the given JSON-encoded ID.
    pub(super) fn view(&self, conversation: &serde_json::Value) -> ConversationView {
        let id = conversation.as_str().unwrap().parse().unwrap();
        let inner = self.inner.lock();
        inner.state.tenant(TENANT).unwrap().conversation(id).unwrap()
    }

    pub(super) fn settings(&self, agent: AgentId) -> AgentSettings {
        let view = self.inner.lock().state.tenant(TENANT).unwrap().agent(agent);
        AgentSettings::clone(&view.unwrap().settings)
    }

    fn decide(&self) {
        let faults = self.faults_percent.load(Ordering::Relaxed);
        let mut inner = self.inner.lock();
        loop {
            let decisions = inner.manager.decide(now_ms(), 64);
            if decisions.is_empty() {
                return;
            }
            for decision in decisions {
                let settled = match inner.apply(None, decision.command, faults) {
                    Ok(_) => DecisionOutcome::Applied,
                    Err(why) => DecisionOutcome::Rejected(why),
                };
                inner.manager.settle(decision.id, settled);
            }
        }
    }

    /// Returns all entries of a conversation.
    pub(super) fn transcript(&self, conversation: ConversationId) -> Vec<Entry> {
        self.inner
            .lock()
            .transcripts
            .get(&conversation)
            .cloned()
            .unwrap_or_default()
    }

    fn follow(self: &Arc<Self>, what: What, reader: Option<Reader>, to: Inbox) -> SubscriptionGuard {
        let number = self.numbers.fetch_add(1, Ordering::Relaxed);
        self.inner.lock().followers.push(Follower {
            number,
            what,
            reader,
            to,
        });
        Box::new(Following {
            world: Arc::clone(self),
            number,
        })
    }

    /// Notifies a node's connections that it is draining.
    pub(super) fn drain(&self, node: u64, url: Option<String>) {
        for follower in self
            .inner
            .lock()
            .followers
            .iter()
            .filter(|f| f.what == What::Drain(node))
        {
            follower.to.put(Push::Drain(url.clone()));
        }
    }

    fn answer(&self, query: &AnyQuery) -> AnyOutput {
        let inner = self.inner.lock();
        let tenant = inner.state.tenant(TENANT).expect("the tenant exists");
        let conversations = |page: &query::Conversations| -> Vec<ConversationView> {
            let ConversationFilter::Customer(customer) = &page.filter else {
                panic!("unexpected query from the gateway: {page:?}");
            };
            let ids = tenant
                .conversations_of_customer(customer)
                .filter(|id| Some(*id) > page.after)
                .take(page.limit);
            ids.filter_map(|id| tenant.conversation(id)).collect()
        };
        let entries = |page: &query::Entries| {
            let all = inner.transcripts.get(&page.conversation).into_iter().flatten();
            page_of(all.filter(|entry| entry.seq > page.after).cloned(), page.limit)
        };
        let queues = |_: &query::Queues| -> Vec<QueueRecord> {
            let records = tenant.queues().map(|view| QueueRecord {
                queue: view.queue,
                settings: view.settings,
                waiting: 0,
                oldest_since_ms: None,
            });
            records.collect()
        };
        let position = |of: &query::QueuePosition| {
            inner.manager.explain(of.conversation, None).map(|why| WaitStatus {
                position: why.ahead + 1,
                estimate: inner.manager.estimate(of.conversation),
            })
        };
        let positions = |batch: &query::QueuePositions| {
            self.position_batches.fetch_add(1, Ordering::Relaxed);
            let of = |&conversation: &ConversationId| {
                let status = position(&query::QueuePosition { conversation })?;
                Some((
                    conversation,
                    status,
                    inner.manager.wait_estimator().is_staffed(conversation),
                ))
            };
            batch.0.iter().filter_map(of).collect()
        };
        let block_list = |_: &query::Resources| {
            let name = if self.blocked.load(Ordering::Relaxed) {
                "ann"
            } else {
                "mallory"
            };
            vec![ResourceVersion {
                resource: ResourceId {
                    kind: BlocklistEntry::KIND.to_owned(),
                    name: name.to_owned(),
                },
                version: 1,
                at_ms: 0,
                by: Principal::Agent(SUPERVISOR),
                note: String::new(),
                body: Some(format!(r#"{{"contact": "{name}"}}"#).into()),
            }]
        };
        let changes = |since: &query::InboxChanges| {
            let position = query::InboxPosition::of(tenant);
            query::InboxDelta {
                position,
                conversations: since.after != Some(position),
                settings: since.after.is_none(),
            }
        };
        query
            .answer_with(|one: &query::Conversation| tenant.conversation(one.0))
            .or_else(|| query.answer_with(conversations))
            .or_else(|| query.answer_with(entries))
            .or_else(|| query.answer_with(queues))
            .or_else(|| query.answer_with(position))
            .or_else(|| query.answer_with(positions))
            .or_else(|| query.answer_with(block_list))
            .or_else(|| query.answer_with(changes))
            .or_else(|| query.answer_with(|_: &query::Contact| None))
            .or_else(|| query.answer_with(|events: &query::AgentEvents| events.read(tenant)))
            .or_else(|| query.answer_with(|search: &query::SearchAgents| search.read(tenant)))
            .unwrap_or_else(|| panic!("unexpected query from the gateway: {query:?}"))
    }
}

impl Inner {
    fn push_to_followers(&self, what: What, push: &Push) {
        for follower in self.followers.iter().filter(|follower| follower.what == what) {
            follower.to.put(push.clone());
        }
    }

    fn apply(
        &mut self,
        key: Option<IdempotencyKey>,
        command: Command,
        faults_percent: u64,
    ) -> Result<Receipt, routing::rejection::Rejection> {
        self.index += 1;
        let mut events = Vec::new();
        let envelope = Envelope {
            schema: COMMAND_SCHEMA,
            tenant: TENANT,
            key,
            command,
        };
        let receipt = self.state.apply(self.index, now_ms(), &envelope, &mut events)?;
        for event in events {
            self.manager.observe(self.index, &event.event);
            self.push(event.event, faults_percent);
        }
        Ok(receipt)
    }

    fn push(&mut self, event: Event, faults_percent: u64) {
        let (what, push) = match event {
            Event::Entry(entry) => {
                self.transcripts
                    .entry(entry.conversation)
                    .or_default()
                    .push(entry.clone());
                (What::Conversation(entry.conversation), Push::Entry(Arc::new(entry)))
            }
            Event::Conversation(view) if !self.loses_views => (
                What::Conversation(view.conversation),
                Push::Conversation(Arc::from(view)),
            ),
            Event::Read {
                conversation,
                reader,
                seq,
            } => (What::Conversation(conversation), Push::Read(conversation, reader, seq)),
            Event::Agent(item) => (What::Agent(item.agent), Push::AgentItem(Arc::new(item))),
            _ => return,
        };
        let mut rng = rand::rng();
        for follower in self.followers.iter().filter(|follower| follower.what == what) {
            let dice = rng.random_range(0..100);
            if dice < faults_percent {
                // Drop the push and send a resync shortly afterward, as the engine does.
                let (to, what) = (follower.to.clone(), what);
                let after = Duration::from_millis(rng.random_range(0..20));
                runtime::task::spawn(async move {
                    tokio::time::sleep(after).await;
                    to.put(match what {
                        What::Agent(agent) => Push::ResyncAgent(agent),
                        What::Conversation(conversation) => Push::Resync(conversation),
                        What::Drain(_) => return,
                    });
                });
                continue;
            }
            follower.to.put(push.clone());
            if dice < 2 * faults_percent {
                follower.to.put(push.clone());
            }
        }
    }
}

/// One simulated node.
#[derive(Clone)]
pub(super) struct Node {
    world: Arc<World>,
    number: u64,
    urls: Vec<String>,
    inbox_watchers: InboxWatchers,
    positions: PositionFollowers,
}

impl Node {
    pub(super) fn new(world: &Arc<World>, number: u64) -> Arc<Self> {
        Arc::new(Self {
            world: Arc::clone(world),
            number,
            urls: Vec::new(),
            inbox_watchers: InboxWatchers::default(),
            positions: PositionFollowers::default(),
        })
    }
}

impl CommandExecutor for Node {
    fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<Receipt, EngineError>> {
        Box::pin(async move {
            assert_eq!(tenant, TENANT);
            if self.world.leaderless.load(Ordering::Relaxed) {
                return Err(EngineError::NoLeader);
            }
            let faults = self.world.faults_percent.load(Ordering::Relaxed);
            let result = self.world.inner.lock().apply(key, command, faults);
            self.world.decide();
            tokio::task::yield_now().await;
            // Simulate a lost response.
            if faults > 0 && rand::rng().random_range(0..100) < faults {
                return Err(EngineError::OutcomeUnknown);
            }
            result.map_err(EngineError::Rejected)
        })
    }

    fn query_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        self.world.barriers.fetch_add(1, Ordering::Relaxed);
        self.query_stale_any(tenant, query)
    }

    fn query_stale_any(&self, _: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        Box::pin(async move {
            let needs = query.since();
            if needs > 1 && self.world.is_upgrading.load(Ordering::Relaxed) {
                return Err(EngineError::NotSwitchedOn { needs, on: 1 });
            }
            if self.world.leaderless.load(Ordering::Relaxed) {
                return Err(EngineError::NoLeader);
            }
            let answer = self.world.answer(&query);
            if self.world.faults_percent.load(Ordering::Relaxed) > 0 {
                let late = rand::rng().random_range(0..5);
                tokio::time::sleep(Duration::from_millis(late)).await;
            }
            Ok(answer)
        })
    }

    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        let inner = self.world.inner.lock();
        Some(inner.state.tenant(tenant)?.agent(agent)?.settings)
    }
}

impl GatewayBackend for Node {
    fn check_customer<'a>(&'a self, _identity: &'a Identity) -> Option<BoxFuture<'a, Result<(), Problem>>> {
        if !self.world.blocked.load(Ordering::Relaxed) {
            return None;
        }
        let problem = Problem::new(axum::http::StatusCode::FORBIDDEN, "blocked", "blocked");
        Some(Box::pin(std::future::ready(Err(problem))))
    }

    fn is_now_blocked<'a>(&'a self, identity: &'a Identity) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let sender = Sender {
                customer: identity.customer(),
                ..Sender::default()
            };
            // The caches do not expire in paused time, so each check gets new ones.
            let lists = Blocklists::default();
            lists.is_now_blocked(Arc::new(self.clone()), TENANT, sender).await
        })
    }

    /// Accepts `customer:<name>`, `agent:<number or name>` and `supervisor:<number or name>`, optionally followed by
    /// `@<expiry in ms>` or ` from <origin>`.
    fn identify<'a>(&'a self, token: &'a str) -> BoxFuture<'a, Result<Caller, Problem>> {
        Box::pin(async move {
            if self.world.no_key.load(Ordering::Relaxed) {
                return Err(Problem::unauthenticated("token_invalid", "no such key"));
            }
            let (token, origin) = match token.split_once(" from ") {
                Some((token, origin)) => (token, Some(origin.to_owned())),
                None => (token, None),
            };
            let (token, expires_at_ms) = match token.split_once('@') {
                Some((token, ends)) => (token, ends.parse().unwrap()),
                None => (token, now_ms() + 3_600_000),
            };
            let permissions = token
                .split_once(':')
                .and_then(|(role, _)| built_in_role(role))
                .unwrap_or_default();
            let (name, who) = match token.split_once(':') {
                Some(("customer", name)) => (name, IdentityKind::Customer(CustomerId(name.to_owned()))),
                Some((role @ ("agent" | "supervisor" | "read_only"), number)) => {
                    let inner = self.world.inner.lock();
                    let tenant = inner.state.tenant(TENANT).unwrap();
                    let agent = number.parse().ok().map(AgentId).or_else(|| tenant.agent_named(number));
                    let view = agent.and_then(|agent| tenant.agent(agent));
                    let view = view.ok_or_else(|| Problem::forbidden("no such agent"))?;
                    let (agent, settings) = (view.agent, view.settings);
                    match role {
                        "supervisor" if settings.role != "supervisor" => {
                            return Err(Problem::forbidden("no supervisor"));
                        }
                        _ => (number, IdentityKind::Agent { agent, settings }),
                    }
                }
                _ => return Err(Problem::unauthenticated("token_invalid", "no such token")),
            };
            Ok(Caller {
                address: None,
                identity: Identity::new(TENANT, who, permissions),
                name: name.to_owned(),
                origin,
                expires_at_ms,
                signed_by: SignedBy::default(),
            })
        })
    }

    fn permissions_version(&self) -> u64 {
        self.world.rights.now()
    }

    fn revocations(&self) -> u64 {
        self.world.rights.revocations()
    }

    fn timeline(&self) -> u64 {
        self.world.timeline.load(Ordering::Relaxed)
    }

    fn is_authorization_current(&self, caller: &Caller) -> bool {
        let inner = self.world.inner.lock();
        let tenant = inner.state.tenant(TENANT).unwrap();
        let is_there = match &caller.identity.who {
            IdentityKind::Agent { agent, settings } => {
                tenant.agent(*agent).is_some_and(|view| view.settings == *settings)
            }
            IdentityKind::Customer(_) | IdentityKind::ApiKey(_) | IdentityKind::Operator(_) => true,
        };
        is_there && !self.world.no_key.load(Ordering::Relaxed)
    }

    fn classify<'a>(&'a self, _: TenantId, _: &'a mut Start) -> BoxFuture<'a, Result<Classification, Problem>> {
        Box::pin(async move {
            Ok(Classification {
                queues: vec![QUEUE],
                priority: 5,
                ..Classification::default()
            })
        })
    }

    fn follow_conversation(
        &self,
        _: TenantId,
        conversation: ConversationId,
        listen_as: ListenAs,
        to: Inbox,
    ) -> SubscriptionGuard {
        let reader = (listen_as == ListenAs::Customer).then_some(Reader::Customer);
        let following = self.world.follow(What::Conversation(conversation), reader, to.clone());
        to.put(Push::Resync(conversation));
        following
    }

    fn follow_position(&self, tenant: TenantId, conversation: ConversationId, to: Inbox) -> SubscriptionGuard {
        Box::new(self.positions.follow(Arc::new(self.clone()), tenant, conversation, to))
    }

    fn follow_agent(&self, _: TenantId, agent: AgentId, to: Inbox) -> SubscriptionGuard {
        self.world.follow(What::Agent(agent), None, to)
    }

    fn follow_customer(&self, _: TenantId, _: CustomerId, _: Inbox) -> SubscriptionGuard {
        Box::new(())
    }

    fn watch_drain(&self, to: Inbox) -> SubscriptionGuard {
        self.world.follow(What::Drain(self.number), None, to)
    }

    fn signal(&self, _: TenantId, conversation: ConversationId, who: Reader, signal: &str) {
        let inner = self.world.inner.lock();
        for follower in inner
            .followers
            .iter()
            .filter(|f| f.what == What::Conversation(conversation))
        {
            follower.to.put(Push::Signal(conversation, who, None, signal.into()));
        }
    }

    fn typing(&self, _: TenantId, conversation: ConversationId, who: Reader, typing: bool) {
        let inner = self.world.inner.lock();
        let others = inner
            .followers
            .iter()
            .filter(|f| f.what == What::Conversation(conversation));
        for follower in others.filter(|f| f.reader != Some(who)) {
            follower.to.put(Push::Typing(conversation, who, typing));
        }
    }

    fn viewing(&self, _: TenantId, conversation: ConversationId, agent: AgentId, activity: ViewerActivity) {
        let push = Push::Viewing(conversation, agent, activity);
        self.world
            .inner
            .lock()
            .push_to_followers(What::Conversation(conversation), &push);
    }

    fn inbox_watchers(&self) -> InboxWatchers {
        self.inbox_watchers.clone()
    }

    fn draining(&self) -> bool {
        false
    }

    fn serve_peers(&self, handler: GatewayHandler) {
        self.world.gateways.lock().insert(self.number, handler);
    }

    fn call_peer(&self, node: u64, request: Bytes, _: Duration) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(async move {
            let handler = self.world.gateways.lock().get(&node).cloned()?;
            self.world
                .forwarded_bytes
                .fetch_add(request.len() as u64, Ordering::Relaxed);
            Some(handler(request).await)
        })
    }

    fn node(&self) -> u64 {
        self.number
    }

    fn nodes(&self) -> Vec<String> {
        self.urls.clone()
    }

    fn now_ms(&self) -> Millis {
        now_ms()
    }
}

/// Starts a simulated node on a free port and returns its address.
pub(super) async fn serve(world: &Arc<World>, number: u64, settings: GatewaySettings) -> SocketAddr {
    serve_behind(world, number, settings, ListenerLimits::default()).await
}

/// Starts a simulated node with custom listener limits.
pub(super) async fn serve_behind(
    world: &Arc<World>,
    number: u64,
    settings: GatewaySettings,
    limits: ListenerLimits,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let app = router(Node::new(world, number), settings);
    runtime::task::spawn(listener::serve(listener.into(), app, limits, CancellationToken::new()));
    address
}

/// A TCP proxy that can drop all of its connections at once.
pub(super) struct Wire {
    pub url: String,
    cut: mpsc::UnboundedSender<()>,
}

impl Wire {
    pub(super) async fn to(address: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("ws://{}", listener.local_addr().unwrap());
        let (cut, mut cuts) = mpsc::unbounded_channel();
        runtime::task::spawn(async move {
            let mut connections = JoinSet::new();
            loop {
                tokio::select! {
                    accepted = listener.accept() => {
                        let (mut near, _) = accepted.unwrap();
                        connections.spawn(async move {
                            let mut far = TcpStream::connect(address).await.unwrap();
                            let _ = tokio::io::copy_bidirectional(&mut near, &mut far).await;
                        });
                    }
                    cut = cuts.recv() => match cut {
                        Some(()) => connections.abort_all(),
                        None => return,
                    },
                }
            }
        });
        Self { url, cut }
    }

    pub(super) fn cut(&self) {
        let _ = self.cut.send(());
    }
}
