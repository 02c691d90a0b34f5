//! One replica without a log, with the indexer's worker and an index that records what is written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use async_trait::async_trait;
use cluster::codec;
use cluster::state_machine::{Batch, ShardId, StateMachine};
use cluster::storage::RowStore;
use cluster::storage::simulated::{DiskBehavior, HookedRows, RowAccess, SimulatedDisk};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use protocol::access::RightsVersion;
use routing::command::{Author, Body, Command, PresenceChange, Principal, RedactedKind, Redaction, Timer, VERSION};
use routing::event::{ConversationView, Phase, Receipt};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId, Seq, TenantId};
use routing::platform::contacts::ContactUpdate;
use routing::rejection::Rejection;
use routing::settings::{AgentSettings, ChannelCapacity, Membership, QueueSettings, WrapUp};
use runtime::error::EngineError;
use search::{Change, FactsVisitor, Filter, Page, Position, SearchError, SearchIndex, TantivyIndex};
use tokio::task::JoinHandle;

use crate::index::{Indexer, ReplicaSource};
use crate::query::{ListReader, LocalReader, Query, ReadPool, Replica, Search, SearchCriteria};
use crate::store::applied_events::EventFeed;
use crate::store::log_codec;
use crate::store::state_machine::{ShardStateMachine, SharedState};
use crate::store::tables::{ENTRIES, FEED};

pub(super) const TENANT: TenantId = TenantId(1);
pub(super) const QUEUES: [QueueId; 2] = [QueueId(1), QueueId(2)];
pub(super) const AGENT: AgentId = AgentId(1);
pub(super) const COLLEAGUE: AgentId = AgentId(2);
const SHARD: ShardId = ShardId(1);

pub(super) fn body(text: &str) -> Body {
    Body {
        media_type: "text/plain".to_owned(),
        text: text.to_owned(),
    }
}

/// Everything that was written to an index.
#[derive(Clone, Default)]
pub(super) struct Written {
    pub writes: usize,
    pub conversations: usize,
    pub contacts: usize,
    /// The text of all conversation documents.
    pub texts: Vec<String>,
}

struct RecordingIndex(TantivyIndex, Mutex<Written>);

#[async_trait]
impl SearchIndex for RecordingIndex {
    fn is_shared(&self) -> bool {
        false
    }

    async fn apply(&self, tenant: TenantId, changes: Vec<Change>, position: Position) -> Result<(), SearchError> {
        self.1.lock().writes += 1;
        for change in &changes {
            let mut written = self.1.lock();
            written.contacts += usize::from(matches!(change, Change::Contact(_)));
            if let Change::Conversation(document) = change {
                written.conversations += 1;
                written.texts.extend_from_slice(&document.text);
            }
        }
        self.0.apply(tenant, changes, position).await
    }

    async fn position(&self, tenant: TenantId) -> Result<Option<Position>, SearchError> {
        self.0.position(tenant).await
    }

    async fn search_conversations(
        &self,
        tenant: TenantId,
        query: &search::Query,
    ) -> Result<Page<ConversationId>, SearchError> {
        self.0.search_conversations(tenant, query).await
    }

    async fn search_contacts(&self, tenant: TenantId, query: &search::Query) -> Result<Page<CustomerId>, SearchError> {
        self.0.search_contacts(tenant, query).await
    }

    async fn scan_facts(&self, tenant: TenantId, filter: &Filter, visit: FactsVisitor) -> Result<(), SearchError> {
        self.0.scan_facts(tenant, filter, visit).await
    }

    async fn purge(&self) -> Result<(), SearchError> {
        self.0.purge().await
    }

    async fn clear(&self, tenant: TenantId) -> Result<(), SearchError> {
        self.0.clear(tenant).await
    }

    async fn remove(&self, tenant: TenantId) -> Result<(), SearchError> {
        self.0.remove(tenant).await
    }

    async fn tenants(&self) -> Result<Vec<TenantId>, SearchError> {
        self.0.tenants().await
    }
}

#[derive(Clone)]
struct Source {
    reader: LocalReader,
    events: Option<EventFeed>,
}

impl ReplicaSource for Source {
    fn node(&self) -> u64 {
        1
    }

    async fn read<T, F>(&self, tenant: TenantId, read: F) -> Result<T, EngineError>
    where
        T: Send + 'static,
        F: FnOnce(&Replica<'_>) -> Result<T, EngineError> + Send + 'static,
    {
        self.reader.read(tenant, read).await
    }

    fn events(&self, _: TenantId) -> Option<EventFeed> {
        self.events.clone()
    }

    fn catch_up(&self, _: TenantId) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async { Ok(()) })
    }
}

pub(super) struct Node {
    pub events: EventFeed,
    machine: Mutex<ShardStateMachine>,
    state: SharedState,
    rows: Arc<dyn RowStore>,
    scanned_entries: Arc<AtomicUsize>,
    withholds_feed_rows: AtomicBool,
    clock_ms: AtomicU64,
    source: Source,
    index: Arc<RecordingIndex>,
    indexer: Option<(Arc<Indexer>, JoinHandle<()>)>,
}

impl Node {
    pub(super) async fn start() -> Self {
        Self::start_with(true).await
    }

    /// Creates a tenant with two queues and two agents, and waits for its empty index.
    pub(super) async fn start_with(has_events: bool) -> Self {
        let (state, events) = (SharedState::default(), EventFeed::default());
        let rows = SimulatedDisk::new(0, DiskBehavior::default()).open_rows();
        let scanned_entries = Arc::new(AtomicUsize::new(0));
        let scanned = scanned_entries.clone();
        let rows: Arc<dyn RowStore> = Arc::new(HookedRows::new(Arc::new(rows), move |access: RowAccess| {
            if let RowAccess::Scanned { table: ENTRIES, count } = access {
                scanned.fetch_add(count, Ordering::Relaxed);
            }
            Ok(())
        }));
        let machine = ShardStateMachine::new(state.clone(), events.clone(), RightsVersion::default());
        let mut node = Self {
            source: Source {
                reader: ReadPool::default().reader(state.clone(), rows.clone(), SHARD),
                events: has_events.then(|| events.clone()),
            },
            events,
            machine: Mutex::new(machine),
            state,
            rows,
            scanned_entries,
            withholds_feed_rows: AtomicBool::new(false),
            clock_ms: AtomicU64::new(1_000),
            index: Arc::new(RecordingIndex(TantivyIndex::in_memory(), Mutex::default())),
            indexer: None,
        };
        node.configure();
        node.resume();
        assert_eq!(node.search("anything").await, []);
        node
    }

    fn configure(&self) {
        self.run(Command::PutTenant { name: "t".to_owned() });
        self.run(Command::InitializeKeys { seed: [7; 16] });
        for (queue, name) in QUEUES.into_iter().zip(["sales", "support"]) {
            let mut settings = QueueSettings::named(name);
            settings.wrap_up = WrapUp::Timed {
                length_ms: 60_000,
                extension_max_ms: 0,
            };
            self.run(Command::PutQueue { queue, settings });
        }
        for (agent, name) in [(AGENT, "aiko"), (COLLEAGUE, "bert")] {
            let mut settings = AgentSettings {
                name: name.to_owned(),
                queues: QUEUES.map(|queue| (queue, Membership::default())).into(),
                ..AgentSettings::default()
            };
            let capacity = ChannelCapacity {
                concurrent_max: 30,
                cost: 1,
                exclusive: false,
                interruptible: false,
            };
            settings.capacity.total = 30;
            settings.capacity.channels = [(Channel("web_chat".to_owned()), capacity)].into();
            self.run(Command::PutAgent { agent, settings });
            let presence = PresenceChange::Available;
            self.run(Command::SignIn { agent, presence });
        }
    }

    /// Starts an indexer that knows only what the index holds.
    pub(super) fn resume(&mut self) {
        let indexer = Arc::new(Indexer::default());
        indexer.set_index(self.index.clone());
        let (shared, source, state) = (Arc::clone(&indexer), self.source.clone(), self.state.clone());
        let worker = tokio::spawn(async move {
            loop {
                let head = (state.read().tenant(TENANT)).map(|of| (TENANT, (of.feed().1, Arc::downgrade(of.keys()))));
                shared.run_once(&source, BTreeMap::from_iter(head)).await;
            }
        });
        self.indexer = Some((indexer, worker));
    }

    pub(super) async fn stop(&mut self) {
        let (_, worker) = self.indexer.take().unwrap();
        worker.abort();
        assert!(worker.await.unwrap_err().is_cancelled());
    }

    /// Stops storing feed rows, so that only the applied events tell what has changed.
    pub(super) fn withhold_feed_rows(&self) {
        self.withholds_feed_rows.store(true, Ordering::Relaxed);
    }

    pub(super) fn install_snapshot(&self) {
        let (mut machine, mut snapshot) = (self.machine.lock(), Vec::new());
        machine.snapshot()(&mut snapshot).unwrap();
        machine.restore(&mut &snapshot[..]).unwrap();
        let index = self.state.read().index();
        machine.restored_at(index);
    }

    pub(super) fn advance_clock(&self, ms: u64) {
        self.clock_ms.fetch_add(ms, Ordering::Relaxed);
    }

    #[track_caller]
    pub(super) fn run(&self, command: Command) -> Receipt {
        let index = self.state.read().index() + 1;
        let batch = Batch {
            index,
            term: 1,
            at_ms: self.clock_ms.fetch_add(1, Ordering::Relaxed),
            version: VERSION,
            commands: &[log_codec::encode(TENANT, None, command).unwrap()],
        };
        let mut applied = self.machine.lock().apply(batch).unwrap();
        let withholds = self.withholds_feed_rows.load(Ordering::Relaxed);
        applied.rows.retain(|row| row.table != FEED || !withholds);
        self.rows.write(SHARD, index, applied.rows).unwrap();
        let result: Result<Receipt, Rejection> = codec::decode(&applied.replies[0], 1 << 20).unwrap();
        result.unwrap()
    }

    pub(super) fn written(&self) -> Written {
        self.index.1.lock().clone()
    }

    /// Returns the number of transcript entries that were read from rows.
    pub(super) fn entries_read(&self) -> usize {
        self.scanned_entries.load(Ordering::Relaxed)
    }

    pub(super) fn read_now<T>(&self, read: impl FnOnce(&Replica<'_>) -> T) -> T {
        self.source
            .reader
            .read_cached(TENANT, |replica| Ok(read(replica)))
            .unwrap()
    }

    pub(super) fn feed_end(&self) -> u64 {
        self.state.read().tenant(TENANT).unwrap().feed().1
    }

    pub(super) async fn query<Q: Query>(&self, query: Q) -> Q::Output {
        let (indexer, _) = self.indexer.as_ref().unwrap();
        Q::unwrap_output(indexer.answer(&self.source, TENANT, &query.into()).await.unwrap()).unwrap()
    }

    /// Returns the matches, newest first.
    pub(super) async fn find(&self, text: &str, criteria: SearchCriteria) -> Vec<ConversationId> {
        let request = Search {
            text: text.to_owned(),
            criteria,
            limit: 50,
            count: true,
            reader: Some(ListReader {
                agent: None,
                reads_contacts: true,
            }),
            ..Search::default()
        };
        let page = self.query(request).await;
        assert_eq!(
            (page.page.total, page.page.incomplete),
            (page.found.len() as u64, false)
        );
        page.found.iter().map(|hit| hit.view.conversation).collect()
    }

    pub(super) async fn search(&self, text: &str) -> Vec<ConversationId> {
        self.find(text, SearchCriteria::default()).await
    }

    fn view(&self, id: ConversationId) -> ConversationView {
        self.state.read().tenant(TENANT).unwrap().conversation(id).unwrap()
    }

    pub(super) fn phase(&self, id: ConversationId) -> Phase {
        self.view(id).phase
    }

    pub(super) fn start_chat(&self, number: u64, queue: QueueId) -> ConversationId {
        let (id, customer) = (ConversationId(u128::from(number) << 80), format!("customer{number}"));
        self.run(crate::samples::start_chat(id, &customer, queue, BTreeSet::new()));
        id
    }

    pub(super) fn post(&self, conversation: ConversationId, author: Author, text: &str) -> Seq {
        let command = Command::PostMessage {
            conversation,
            author,
            body: body(text),
        };
        self.run(command).seq.unwrap()
    }

    /// Posts a message as the customer.
    pub(super) fn write(&self, conversation: ConversationId, text: &str) -> Seq {
        self.post(conversation, Author::Customer, text)
    }

    pub(super) fn offer(&self, conversation: ConversationId) {
        self.run(Command::Offer {
            conversation,
            agent: AGENT,
            explanation: Default::default(),
        });
    }

    /// Accepts the offer, and returns the agent as an author.
    pub(super) fn accept(&self, conversation: ConversationId) -> Author {
        let (agent, epoch) = (AGENT, self.view(conversation).epoch);
        self.run(Command::AcceptOffer {
            conversation,
            agent,
            epoch,
        });
        Author::Agent { agent, epoch }
    }

    pub(super) fn close(&self, conversation: ConversationId, by: Author) {
        self.run(Command::Close {
            conversation,
            by,
            disposition: None,
            resolved: None,
        });
    }

    pub(super) fn finish_wrap_up(&self, conversation: ConversationId) {
        self.run(Command::FinishWrapUp {
            conversation,
            agent: AGENT,
            epoch: self.view(conversation).epoch,
            disposition: None,
        });
    }

    pub(super) fn evict(&self, conversation: ConversationId) {
        self.advance_clock(86_400_000);
        let timer = Timer::Archive { conversation };
        self.run(Command::Fire { timer });
        assert_eq!(self.state.read().tenant(TENANT).unwrap().last_seq(conversation), None);
    }

    pub(super) fn redact(&self, conversation: ConversationId, seq: Seq) {
        self.run(Command::Redact(Box::new(Redaction {
            conversation,
            seq,
            expected: None,
            prev_for_customer: 0,
            at_ms: 0,
            kind: RedactedKind::Message(Author::Customer),
            body: body("removed"),
            attributes: BTreeMap::new(),
            by: Principal::Agent(AGENT),
        })));
    }

    pub(super) fn update_contact(&self, customer: &str, update: ContactUpdate) {
        self.run(Command::UpdateContacts {
            updates: vec![(CustomerId(customer.to_owned()), update)],
            by: Principal::Admin("ops".to_owned()),
        });
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some((_, worker)) = &self.indexer {
            worker.abort();
        }
    }
}
