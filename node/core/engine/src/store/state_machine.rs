//! Adapts the routing state to the cluster's state machine interface. Applying commands produces receipts, rows for the
//! row store, and events for the shard's supervisor and this node's sockets.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cluster::codec::{self, CodecError};
use cluster::scheduling::{block_in_place, block_in_place_if, write_lock};
use cluster::state_machine::{Applied, Batch, Row, SnapshotWriter, StateMachine, Validator};
use parking_lot::RwLock;
use protocol::access::RightsVersion;
use routing::command::Command;
use routing::conversation::files::{StoredFile, parts};
use routing::event::feed::FeedItem;
use routing::event::{
    AgentItem, AgentItemKind, ClosedConversation, ConversationChange, ConversationView, Entry, EntryKind, Event, Phase,
    Receipt, TenantEvent,
};
use routing::ids::{ConversationId, Millis, TenantId};
use routing::platform::appearances::{APPEARANCES_SINCE, Appearance};
use routing::platform::contacts::{ContactUpdate, Feedback, FeedbackKind};
use routing::platform::keys::{CustomerNumber, KeyPath, Slot};
use routing::platform::records::RecordEvent;
use routing::platform::repeats::{Mark, MarkId};
use routing::rejection::Rejection;
use routing::settings::resources::{ERASABLE_RESOURCES_SINCE, ResourceVersion};
use routing::state::State;
use runtime::metrics::TenantCommands;
use serde::Serialize;
use smallvec::SmallVec;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::appearances;
use super::applied_events::EventFeed;
use super::journal::{Journals, Record};
use super::log_codec;
use super::log_encryption::{self, LogCiphers, Logged, Subkeys};
use super::move_steps::MoveCommand;
use super::provided_details::{detail_name, provided_in};
use super::report_rows::ReportBatches;
use super::tables::{
    ADDRESSES, APPEARANCES, AUDIT, CLOSED, CONTACT_VISIBILITY, CUSTOMERS, ContactVisibility, DERIVED, ENTRIES,
    EncryptedContent, Encryptor, FEED, FEEDBACK, FILE_PARTS, FILES, FeedData, FeedRow, MARKS, PRESENCES, RECORD_PARTS,
    REPLACEMENTS, REPORTS, RESOURCES, STORED_FILES, address_key, child_key, conversation_key, detail_key, edit_key,
    entry_key, fact_key, feed_key, feedback_key, file_key, mark_key, part_key, plain, presence_key, record_part_key,
    replacement_key, resource_key, visit_key,
};
use super::tenant_rows;

/// A tenant shard's routing state, shared between the state machine and its readers.
pub type SharedState = Arc<RwLock<State>>;

/// A hook that the state machine calls on its own thread, without holding the state's lock. It must not block.
pub(crate) trait ReplicaObserver: Send + Sync {
    /// Receives the events of a log entry. The state already has the entry, but the row store does not.
    fn applied(&self, events: &[TenantEvent]);
    /// Learns that the state was replaced without events, because the replica was opened or installed a snapshot.
    fn restored(&self);
}

/// The Raft state machine of one replica of a tenant shard.
pub struct ShardStateMachine {
    state: SharedState,
    feed: EventFeed,
    rights: RightsVersion,
    encryptor: Encryptor,
    /// Only `apply` uses these, and it drops those of deleted tenants, so they always agree with the state.
    log_ciphers: LogCiphers,
    /// Cleared together with `log_ciphers`.
    subkeys: Subkeys,
    journals: Journals,
    counters: TenantCommands,
    observer: Option<Box<dyn ReplicaObserver>>,
}

impl ShardStateMachine {
    /// Creates a state machine that applies commands to `state` and publishes events to `feed`. It increments `rights`
    /// whenever an agent is added, changed or removed.
    pub fn new(state: SharedState, feed: EventFeed, rights: RightsVersion) -> Self {
        let encryptor = Encryptor::default();
        Self {
            state,
            feed,
            rights,
            encryptor,
            log_ciphers: LogCiphers::default(),
            subkeys: Subkeys::default(),
            journals: Journals::default(),
            counters: TenantCommands::default(),
            observer: None,
        }
    }

    /// Makes the state machine write to the open ones of `journals`.
    pub fn with_journals(self, journals: Journals) -> Self {
        Self { journals, ..self }
    }

    pub(crate) fn with_observer(mut self, observer: Box<dyn ReplicaObserver>) -> Self {
        self.observer = Some(observer);
        self
    }

    /// Appends the accepted commands and the rows of an entry to the journals of tenants that are being copied.
    fn write_journals<'a>(
        &self,
        state: &State,
        accepted: impl Iterator<Item = (TenantId, &'a [u8], &'a Receipt)>,
        rows: &[Row],
    ) {
        let journals = self.journals.all();
        if journals.is_empty() {
            return;
        }
        for (tenant, command, receipt) in accepted {
            if let Some(journal) = journals.get(&tenant) {
                journal.push(Record::Command {
                    index: state.index(),
                    at_ms: state.at_ms(),
                    version: state.version(),
                    command: Bytes::copy_from_slice(command),
                    receipt: codec::encode(receipt),
                });
            }
        }
        for row in rows {
            if let Some(journal) = tenant_rows::tenant_of(&row.key).and_then(|tenant| journals.get(&tenant)) {
                journal.push(Record::Row(row.table, row.key.clone().into(), row.value.clone()));
            }
        }
    }

    /// Applies a step of a move and returns its reply.
    fn apply_move(&mut self, command: MoveCommand, rows: &mut Vec<Row>) -> Bytes {
        let tenant = command.tenant;
        let is_served = || self.state.read().tenant(tenant).is_some();
        let was_served = is_served();
        let result = command.apply(&self.state, &self.journals, rows);
        if is_served() != was_served {
            self.encryptor.keys_changed();
            self.log_ciphers.clear();
            self.subkeys.clear();
            self.feed.moved(tenant);
            self.rights.grow();
        }
        codec::encode(&result)
    }
}

/// Blocks like a hung disk while a test has set the failpoint `store::stall` to `return`.
fn stall_if_injected() {
    fn is_stalled() -> bool {
        cluster::fail_point!("store::stall", |_| true);
        false
    }
    while is_stalled() {
        block_in_place(|| std::thread::sleep(Duration::from_millis(50)));
    }
}

/// Returns whether a command is frequent and takes little time however large the tenant is. Only these are applied
/// without leaving the commit thread's other tasks to another thread.
fn is_short(command: &Command) -> bool {
    matches!(
        command.inner(),
        Command::PostMessage { .. }
            | Command::MarkRead { .. }
            | Command::StartConversation { .. }
            | Command::CustomerConnected { .. }
            | Command::CustomerLeft { .. }
            | Command::Offer { .. }
            | Command::AcceptOffer { .. }
            | Command::Close { .. }
            | Command::FinishWrapUp { .. }
            | Command::Fire { .. }
            | Command::Checkpoint { .. }
    )
}

/// Returns about how many events a command emits. Events are large, so growing their vector is expensive.
fn expected_events(command: Option<&Command>) -> usize {
    match command.map(Command::inner) {
        Some(
            Command::StartConversation { .. }
            | Command::Offer { .. }
            | Command::AcceptOffer { .. }
            | Command::Close { .. },
        ) => 12,
        _ => 1,
    }
}

/// Returns a tenant's value in a sorted list, after inserting `initial` if it has none. Most entries have one tenant,
/// for which a map would cost more.
fn value_of(values: &mut SmallVec<[(TenantId, u64); 1]>, tenant: TenantId, initial: impl FnOnce() -> u64) -> &mut u64 {
    let found = values.binary_search_by_key(&tenant, |(id, _)| *id);
    let at = found.unwrap_or_else(|at| {
        values.insert(at, (tenant, initial()));
        at
    });
    &mut values[at].1
}

/// The commands of an entry, and the steps of moves among them with their positions.
type DecodedBatch<'a> = (SmallVec<[Result<Logged<'a>, Rejection>; 1]>, Vec<(usize, MoveCommand)>);

impl ShardStateMachine {
    fn decode<'a>(&mut self, batch: &Batch<'a>) -> Result<DecodedBatch<'a>, CodecError> {
        let mut decoded = SmallVec::with_capacity(batch.commands.len());
        let mut move_steps = Vec::new();
        for (place, bytes) in batch.commands.iter().enumerate() {
            if let Some(step) = MoveCommand::decode(bytes)? {
                move_steps.push((place, step));
                // A placeholder, whose reply is replaced below.
                decoded.push(Err(Rejection::UnknownTenant));
                continue;
            }
            // A proposer knows a log key only after an earlier entry has created it.
            let cipher_of = |tenant| self.log_ciphers.get_or_load(tenant, &self.state);
            decoded.push(log_encryption::decode(bytes, &mut self.subkeys, cipher_of)?);
        }
        Ok((decoded, move_steps))
    }

    fn apply_decoded(&mut self, batch: &Batch<'_>, (mut decoded, move_steps): DecodedBatch<'_>) -> Applied {
        let mut contents = SmallVec::new();
        let expected = decoded.iter().flatten().map(Logged::other).map(expected_events);
        let mut events = Vec::with_capacity(expected.sum());
        let mut results = SmallVec::<[Result<Receipt, Rejection>; 1]>::with_capacity(batch.commands.len());
        let mut commands = SmallVec::new();
        let mut of_agents = false;
        let mut state = write_lock(&self.state);
        state.enter(batch.version);
        for command in &mut decoded {
            let command = match command {
                Ok(Logged::Message(message)) => {
                    *value_of(&mut commands, message.tenant, || 0) += 1;
                    results.push(state.apply_message(batch.index, batch.at_ms, message, &mut events));
                    continue;
                }
                Ok(Logged::Other(command)) => command,
                Err(why) => {
                    // Commands for an absent tenant are normal around a move.
                    if *why != Rejection::UnknownTenant {
                        runtime::metrics::command_undecryptable();
                    }
                    results.push(Err(why.clone()));
                    continue;
                }
            };
            let envelope = &command.envelope;
            *value_of(&mut commands, envelope.tenant, || 0) += 1;
            of_agents |= match &envelope.command {
                Command::PutAgent { .. } | Command::RemoveAgent { .. } => true,
                Command::ChangeResources { changes, .. } => changes
                    .iter()
                    .any(|change| policy::resources::defines_access(&change.resource)),
                _ => false,
            };
            if matches!(envelope.command.inner(), Command::Checkpoint { .. }) {
                self.feed.checkpointed(envelope.tenant);
            }
            let first = events.len();
            results.push(state.apply(batch.index, batch.at_ms, envelope, &mut events));
            command.match_contents(&events, first, &mut contents);
        }
        let feed_end = |(id, count)| {
            let tenant = state.tenant(id)?;
            self.counters.add(tenant.name(), count);
            Some((id, tenant.feed().1))
        };
        let feed_ends = commands.into_iter().filter_map(feed_end).collect();
        let mut rows = rows_reusing(&events, &contents, batch.index, &state, &mut self.encryptor);
        let outcomes = decoded.iter().zip(batch.commands).zip(&results);
        let accepted = outcomes.filter_map(|((command, bytes), result)| {
            Some((command.as_ref().ok()?.tenant(), &bytes[..], result.as_ref().ok()?))
        });
        self.write_journals(&state, accepted, &rows);
        tenant_rows::relocate_all(&state, &mut rows);
        // Publish under the lock, so that a reader of the state at an index receives every later event.
        let published = self.feed.publish(batch.index, events, feed_ends);
        if decoded
            .iter()
            .flatten()
            .any(|command| matches!(command.other(), Some(Command::DeleteTenant)))
        {
            // Restarting the actors from the state stops all those of the deleted tenant.
            self.feed.restored_at(batch.index);
            self.encryptor.keys_changed();
            self.log_ciphers.clear();
            self.subkeys.clear();
        }
        drop(state);
        if of_agents {
            self.rights.grow();
        }
        if let (Some(observer), Some(published)) = (&self.observer, published) {
            observer.applied(&published.events);
        }
        let mut replies = codec::encode_each(&results);
        // Moves come last, so that a tenant is served either for all of the entry's commands or for none.
        for (place, step) in move_steps {
            self.state
                .write()
                .record_move_step(batch.index, batch.at_ms, &batch.commands[place]);
            replies[place] = self.apply_move(step, &mut rows);
        }
        Applied { replies, rows }
    }
}

impl StateMachine for ShardStateMachine {
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError> {
        stall_if_injected();
        let is_packed = batch.commands.iter().any(|bytes| log_codec::is_packed(bytes));
        let decoded = block_in_place_if(is_packed, || self.decode(&batch))?;
        let mut commands = decoded.0.iter().flatten().filter_map(Logged::other);
        let may_be_long = is_packed || !commands.all(is_short);
        Ok(block_in_place_if(may_be_long, || self.apply_decoded(&batch, decoded)))
    }

    fn validator(&self) -> Validator {
        let (state, ciphers) = (self.state.clone(), LogCiphers::default());
        Arc::new(move |bytes| {
            block_in_place_if(log_codec::is_packed(bytes), || match MoveCommand::decode(bytes)? {
                Some(_) => Ok(cluster::version::FIRST),
                None => log_encryption::validate(bytes, |tenant| ciphers.get_or_load(tenant, &state)),
            })
        })
    }

    fn digest(&self) -> u64 {
        self.state.read().digest()
    }

    fn snapshot(&mut self) -> SnapshotWriter {
        let captured = self.state.read().capture();
        Box::new(move |to| captured.write(to))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        *self.state.write() = State::read(from)?;
        self.encryptor.keys_changed();
        self.log_ciphers.clear();
        self.subkeys.clear();
        self.rights.grow();
        Ok(())
    }

    fn log_was_cut(&mut self) {
        self.state.write().skip_lost_numbers();
    }

    fn restored_at(&mut self, index: u64) {
        for journal in self.journals.all().values() {
            journal.fail("the source replica was restarted or restored from a snapshot");
        }
        self.feed.restored_at(index);
        if let Some(observer) = &self.observer {
            observer.restored();
        }
    }
}

/// Returns the row writes and deletions for the events of log entry `index`. `state` must already have applied that
/// entry.
pub fn rows(events: &[TenantEvent], index: u64, state: &State, encryptor: &mut Encryptor) -> Vec<Row> {
    rows_reusing(events, &[], index, state, encryptor)
}

/// Works like [`rows`], but reuses ciphertext from the log. `contents` is sorted by the position of each one's event.
fn rows_reusing(
    events: &[TenantEvent],
    contents: &[(usize, EncryptedContent<'_>)],
    index: u64,
    state: &State,
    encryptor: &mut Encryptor,
) -> Vec<Row> {
    if events.iter().any(|emitted| emitted.event == Event::KeysChanged) {
        encryptor.keys_changed();
    }
    let mut writing = RowWriter {
        // A message needs two rows: its transcript entry and its feed item.
        rows: Vec::with_capacity(2 * events.len()),
        state,
        encryptor,
    };
    writing.events(events, contents, index);
    writing.customers(events, index);
    writing.feedback(events);
    let contacted = writing.marks(events, index);
    writing.feed(events, index, &contacted);
    writing.rows
}

/// The customer of each conversation that was started, reopened or imported, and the times of its first and last mark.
type Contacted = BTreeMap<(TenantId, ConversationId), (CustomerNumber, Millis, Millis)>;

struct RowWriter<'a> {
    rows: Vec<Row>,
    state: &'a State,
    encryptor: &'a mut Encryptor,
}

impl RowWriter<'_> {
    /// Returns the tenant's position at log entry `index`.
    fn position(&self, tenant: TenantId, index: u64) -> u64 {
        self.state
            .tenant(tenant)
            .map_or(index, |of| of.residence().position(index))
    }

    fn put(&mut self, table: u8, key: Vec<u8>, value: Option<Bytes>) {
        self.rows.push(Row { table, key, value });
    }

    fn encrypt<T: Serialize>(&mut self, tenant: TenantId, place: KeyPath, value: &T) -> Option<Bytes> {
        let keys = self.state.tenant(tenant)?.keys();
        self.encryptor.encrypt(tenant, keys, place, value)
    }

    /// Encodes a version of a resource. Returns `None` if a later command of the same log entry has erased it.
    fn resource_row(&mut self, tenant: TenantId, version: &ResourceVersion) -> Option<Bytes> {
        let is_erasable = version.body.is_some() && self.state.version() >= ERASABLE_RESOURCES_SINCE;
        let Some(owner) = version.resource.key_owner().filter(|_| is_erasable) else {
            return Some(plain(version));
        };
        let of = self.state.tenant(tenant)?;
        of.resource(&version.resource)?;
        let place = KeyPath::customer(of.keys().customer(&owner));
        self.encrypt(tenant, place, version)
    }

    /// Encrypts a value that may contain a plaintext whose ciphertext is already in the log.
    fn encrypt_reusing<T: Serialize>(
        &mut self,
        tenant: TenantId,
        place: KeyPath,
        value: &T,
        content: Option<(&[u8], EncryptedContent<'_>)>,
    ) -> Option<Bytes> {
        let keys = self.state.tenant(tenant)?.keys();
        match content {
            Some(content) => self.encryptor.encrypt_reusing(tenant, keys, place, value, content),
            None => self.encryptor.encrypt(tenant, keys, place, value),
        }
    }

    /// Writes transcript entries, closed conversations, presence changes, KPIs, resources, files and audit records.
    fn events(&mut self, events: &[TenantEvent], contents: &[(usize, EncryptedContent<'_>)], index: u64) {
        let mut contents = contents.iter().peekable();
        let mut reports: BTreeMap<TenantId, ReportBatches> = BTreeMap::new();
        for (position, TenantEvent { tenant, event }) in events.iter().enumerate() {
            let tenant = *tenant;
            let encrypted = contents.next_if(|(of, _)| *of == position).map(|(_, content)| *content);
            let reusable = log_encryption::content_of(event).zip(encrypted);
            match event {
                Event::Entry(entry) => self.entry(tenant, entry, reusable),
                Event::Redacted { entry, slot } => {
                    let sealed = self.encrypt(tenant, KeyPath::replacement(entry.conversation, *slot), entry);
                    self.put(REPLACEMENTS, replacement_key(tenant, entry.conversation, *slot), sealed);
                }
                Event::Edited { entry, slot } => self.edit(tenant, entry, *slot),
                Event::Imported {
                    entries,
                    closed,
                    feedback,
                } => {
                    entries.iter().for_each(|entry| self.entry(tenant, entry, None));
                    if let Some((seq, feedback)) = feedback.as_deref() {
                        let sealed = self.encrypt(tenant, KeyPath::conversation(feedback.conversation), feedback);
                        self.put(FEEDBACK, feedback_key(tenant, (feedback.conversation, *seq)), sealed);
                    }
                    if let Some(closed) = closed {
                        self.closed(tenant, closed);
                    }
                }
                Event::Derived { source, conversation } => {
                    let key = child_key(tenant, *source, conversation.0);
                    self.put(DERIVED, key, Some(plain(conversation)));
                }
                Event::Appeared {
                    conversation,
                    how,
                    address,
                } => self.appearance(tenant, (*how, address.as_str()), *conversation),
                Event::FileDeleted(stored) => {
                    self.put(
                        STORED_FILES,
                        child_key(tenant, stored.conversation, stored.file.0),
                        None,
                    );
                }
                // This includes changes that emit no view, such as a note after closing.
                Event::Archived { view, record, .. } => {
                    let (view, record) = (ConversationView::clone(view), record.clone());
                    self.closed(tenant, &ClosedConversation { view, record });
                }
                Event::Conversation(view) if view.phase == Phase::Closed => {
                    // A later command of the same log entry may have reopened or evicted it.
                    if let Some(closed) = self.state.tenant(tenant).and_then(|of| of.closed(view.conversation)) {
                        self.closed(tenant, &closed);
                    }
                }
                Event::Erased { conversation } => self.put(CLOSED, conversation_key(tenant, *conversation), None),
                Event::Agent(AgentItem {
                    agent,
                    agent_seq,
                    at_ms,
                    kind: AgentItemKind::Presence { presence },
                }) => {
                    let key = presence_key(tenant, *at_ms, *agent, *agent_seq);
                    self.put(PRESENCES, key, Some(plain(&(*agent, *at_ms, presence))));
                }
                Event::ReportClosed { key, metrics } => reports.entry(tenant).or_default().add(key, metrics),
                Event::Resource(version) => {
                    let key = resource_key(tenant, &version.resource, version.version);
                    let row = self.resource_row(tenant, version);
                    self.put(RESOURCES, key, row);
                }
                Event::FilePart {
                    file,
                    conversation,
                    offset,
                    content,
                } => {
                    let sealed = self.encrypt_reusing(tenant, KeyPath::conversation(*conversation), content, reusable);
                    self.put(FILE_PARTS, part_key(tenant, *file, *offset), sealed);
                }
                Event::File(head) => {
                    let sealed = self.encrypt(tenant, KeyPath::conversation(head.conversation), head);
                    self.put(FILES, file_key(tenant, head.file), sealed);
                    let key = child_key(tenant, head.conversation, head.file.0);
                    self.put(STORED_FILES, key, Some(plain(&StoredFile::from(&**head))));
                }
                Event::FileRemoved { file, bytes } => {
                    for offset in parts(*bytes) {
                        self.put(FILE_PARTS, part_key(tenant, *file, offset), None);
                    }
                    self.put(FILES, file_key(tenant, *file), None);
                }
                Event::Records(event) => self.record(tenant, event),
                Event::Audit(record) => {
                    let key = feed_key(tenant, record.number);
                    self.put(AUDIT, key, Some(plain(&record.line)));
                }
                _ => {}
            }
        }
        for (tenant, batches) in reports {
            for (key, batch) in batches.finish(tenant, self.position(tenant, index)) {
                self.put(REPORTS, key, Some(batch));
            }
        }
    }

    fn record(&mut self, tenant: TenantId, event: &RecordEvent) {
        match event {
            RecordEvent::Staged(part) => {
                let place = part
                    .value
                    .conversation
                    .map_or_else(KeyPath::records, KeyPath::conversation);
                let sealed = self.encrypt(tenant, place, &part.content);
                self.put(
                    RECORD_PARTS,
                    record_part_key(tenant, part.value.id, part.offset),
                    sealed,
                );
            }
            RecordEvent::Released(value) => {
                for offset in parts(value.bytes) {
                    self.put(RECORD_PARTS, record_part_key(tenant, value.id, offset), None);
                }
            }
            RecordEvent::Committed => {}
        }
    }

    fn entry(&mut self, tenant: TenantId, entry: &Entry, content: Option<(&[u8], EncryptedContent<'_>)>) {
        let names_third_party = entry.kind.names_third_party() && self.state.version() >= APPEARANCES_SINCE;
        let place = match entry.kind.is_redactable() || names_third_party {
            true => KeyPath::message(entry.conversation, entry.seq),
            false => KeyPath::conversation(entry.conversation),
        };
        let mut stored = Cow::Borrowed(entry);
        if matches!(entry.kind, EntryKind::Redacted { .. })
            && let EntryKind::Redacted { replacement, .. } = &mut stored.to_mut().kind
        {
            // Readers fill in the current text, so that a second redaction leaves no copy here.
            replacement.text.clear();
        }
        let sealed = self.encrypt_reusing(tenant, place, &*stored, content);
        // Run tables do not support deleting single rows.
        if sealed.is_some() {
            self.put(ENTRIES, entry_key(tenant, entry.conversation, entry.seq), sealed);
            let of = names_third_party.then(|| self.state.tenant(tenant)).flatten();
            let view = of.and_then(|of| of.conversation(entry.conversation));
            let participants = view.as_ref().map(|view| view.features.external_participants.as_slice());
            for address in entry.kind.addresses(participants.unwrap_or_default()) {
                self.appearance(tenant, address, entry.conversation);
            }
        }
    }

    fn edit(&mut self, tenant: TenantId, entry: &Entry, slot: Option<Slot>) {
        let (id, seq) = (entry.conversation, entry.seq);
        let sealed = self.encrypt(tenant, KeyPath::edit(id, seq, slot), entry);
        self.put(REPLACEMENTS, edit_key(tenant, id, seq, slot), sealed);
    }

    fn appearance(&mut self, tenant: TenantId, address: (Appearance, &str), conversation: ConversationId) {
        if self.state.version() >= APPEARANCES_SINCE
            && let Some(of) = self.state.tenant(tenant)
            && let Some(key) = appearances::key(tenant, of.keys(), address, conversation)
        {
            self.put(APPEARANCES, key, Some(plain(&conversation)));
        }
    }

    fn closed(&mut self, tenant: TenantId, closed: &ClosedConversation) {
        let id = closed.view.conversation;
        let sealed = self.encrypt(tenant, KeyPath::conversation(id), closed);
        if sealed.is_some() {
            let visibility = plain(&ContactVisibility::from(&closed.view));
            self.put(CONTACT_VISIBILITY, conversation_key(tenant, id), Some(visibility));
        }
        self.put(CLOSED, conversation_key(tenant, id), sealed);
    }

    /// Writes contact updates and the index of each customer's conversations.
    fn customers(&mut self, events: &[TenantEvent], index: u64) {
        for (place, TenantEvent { tenant, event }) in (0..).zip(events) {
            let (tenant, Some(of)) = (*tenant, self.state.tenant(*tenant)) else {
                continue;
            };
            let index = of.residence().position(index);
            let number = |customer| of.keys().customer(customer);
            match event {
                Event::Started {
                    customer, conversation, ..
                }
                | Event::ImportedOpen { customer, conversation } => {
                    let number = number(customer);
                    let sealed = self.encrypt(tenant, KeyPath::customer(number), customer);
                    self.put(CUSTOMERS, visit_key(tenant, number, *conversation), sealed);
                }
                Event::CustomerChanged { conversation, former } => {
                    for customer in former {
                        self.put(CUSTOMERS, visit_key(tenant, number(customer), *conversation), None);
                    }
                }
                // The conversation may have passed to the contact of the new address.
                Event::Entry(entry) if matches!(entry.kind, routing::event::EntryKind::ChannelChanged { .. }) => {
                    if let Some(view) = of.conversation(entry.conversation) {
                        let number = of.keys().customer(&view.customer);
                        let sealed = self.encrypt(tenant, KeyPath::customer(number), &view.customer);
                        self.put(CUSTOMERS, visit_key(tenant, number, view.conversation), sealed);
                    }
                }
                // A new conversation reports its initial attributes in the same way.
                Event::Updated { conversation, changes } => {
                    let has_details = changes.iter().any(|change| match change {
                        ConversationChange::Attributes(all) => all.keys().any(|name| detail_name(name).is_some()),
                        _ => false,
                    });
                    let view = has_details.then(|| of.conversation(*conversation)).flatten();
                    for detail in view.iter().flat_map(provided_in) {
                        let number = of.keys().customer(&detail.customer);
                        // A redacted value is unverified, so it would not overwrite its verified original.
                        if !detail.source.is_verified() && redacts(events, *conversation, changes, &detail.name) {
                            self.put(CUSTOMERS, detail_key(tenant, number, &detail.name, true), None);
                        }
                        let key = detail_key(tenant, number, &detail.name, detail.source.is_verified());
                        let sealed = self.encrypt(tenant, KeyPath::customer(number), &detail);
                        self.put(CUSTOMERS, key, sealed);
                        self.appearance(tenant, (Appearance::Typed, detail.value.as_str()), *conversation);
                    }
                }
                Event::Imported {
                    closed: Some(closed), ..
                } => {
                    let (view, number) = (&closed.view, number(&closed.view.customer));
                    let sealed = self.encrypt(tenant, KeyPath::customer(number), &view.customer);
                    self.put(CUSTOMERS, visit_key(tenant, number, view.conversation), sealed);
                }
                Event::Customer(fact) | Event::ContactImported(fact)
                    if !matches!(fact.update, ContactUpdate::Feedback(_)) =>
                {
                    // A merge is stored under both IDs, so that either leads to the other.
                    let other = match &fact.update {
                        ContactUpdate::Merge { other, .. } => Some(other),
                        _ => None,
                    };
                    for customer in [&fact.customer].into_iter().chain(other) {
                        let number = number(customer);
                        let sealed = self.encrypt(tenant, KeyPath::customer(number), fact);
                        self.put(CUSTOMERS, fact_key(tenant, number, index, place), sealed);
                    }
                    if let ContactUpdate::Address { channel, address, .. } = &fact.update {
                        let sealed = self.encrypt(tenant, KeyPath::customer(number(&fact.customer)), fact);
                        self.put(
                            ADDRESSES,
                            address_key(tenant, of.keys(), channel, address, index, place),
                            sealed,
                        );
                    }
                }
                _ => {}
            }
        }
    }

    /// Writes the marks from which repeat contacts are found.
    fn marks(&mut self, events: &[TenantEvent], index: u64) -> Contacted {
        let mut contacted = Contacted::new();
        for (place, TenantEvent { tenant, event }) in (0..).zip(events) {
            match event {
                Event::Marked {
                    conversation,
                    customer,
                    at_ms,
                    mark,
                } => {
                    let (customer, at_ms) = (*customer, *at_ms);
                    let id = MarkId {
                        at_ms,
                        index: self.position(*tenant, index),
                        place,
                        customer,
                    };
                    self.put(MARKS, mark_key(*tenant, id), Some(plain(mark)));
                    let entry = contacted.entry((*tenant, *conversation));
                    let entry = entry.and_modify(|(.., until_ms)| *until_ms = at_ms);
                    if *mark == Mark::Contacted {
                        entry.or_insert((customer, at_ms, at_ms));
                    }
                }
                Event::RepeatCounted(id) => self.put(MARKS, mark_key(*tenant, *id), Some(plain(&Mark::Counted))),
                _ => {}
            }
        }
        contacted
    }

    /// Writes ratings, survey answers and orders.
    fn feedback(&mut self, events: &[TenantEvent]) {
        // A rating has two events. The transcript entry has the comment, and `Event::Rated` has the agent.
        let mut entries = events.iter().filter_map(|emitted| match &emitted.event {
            Event::Entry(Entry {
                seq,
                kind: EntryKind::Rated { comment, .. },
                ..
            }) => Some((*seq, comment.clone())),
            _ => None,
        });
        for TenantEvent { tenant, event } in events {
            let (number, feedback) = match event {
                &Event::Rated {
                    conversation,
                    agent,
                    rating,
                    ..
                } => {
                    let (seq, comment) = entries.next().unwrap_or_default();
                    let verdict = FeedbackKind::Survey {
                        survey: None,
                        rating: Some(rating),
                        nps: None,
                        comments: comment.into_iter().map(|text| ("comment".to_owned(), text)).collect(),
                    };
                    (
                        seq,
                        Feedback {
                            conversation,
                            agent,
                            kind: verdict,
                        },
                    )
                }
                Event::Customer(fact) => {
                    let ContactUpdate::Feedback(feedback) = &fact.update else {
                        continue;
                    };
                    let (kind, name) = match &feedback.kind {
                        FeedbackKind::Survey { survey, .. } => (0, survey.as_deref().unwrap_or_default()),
                        FeedbackKind::Order { id, .. } => (1, id.as_str()),
                        FeedbackKind::Review(_) => (2, ""),
                    };
                    // The number is above every sequence number, and can be incremented without overflow.
                    (
                        xxh3_64_with_seed(name.as_bytes(), kind) >> 2 | 1 << 62,
                        Feedback::clone(feedback),
                    )
                }
                _ => continue,
            };
            let sealed = self.encrypt(*tenant, KeyPath::conversation(feedback.conversation), &feedback);
            self.put(FEEDBACK, feedback_key(*tenant, (feedback.conversation, number)), sealed);
        }
    }

    /// Appends `events` to their tenants' event feeds. Rows are numbered consecutively, ending at each tenant's latest
    /// event number.
    fn feed(&mut self, events: &[TenantEvent], index: u64, contacted: &Contacted) {
        let mut after = SmallVec::new();
        for source in events.iter().filter(|source| FeedItem::exists_for(&source.event)) {
            let last = || self.state.tenant(source.tenant).map_or(0, |tenant| tenant.feed().1);
            let after = value_of(&mut after, source.tenant, last);
            *after = after.saturating_sub(1);
        }
        for (place, source) in (0..).zip(events) {
            let Some(mut item) = FeedItem::of(&source.event) else {
                continue;
            };
            let number = value_of(&mut after, source.tenant, || 0);
            *number += 1;
            let data = self.take_personal_data(source, &mut item, (index, place));
            let data = data.or_else(|| {
                let (customer, from_ms, until_ms) = *contacted.get(&(source.tenant, item.conversation()?))?;
                Some(FeedData::Contacted(customer, from_ms, until_ms))
            });
            let row: FeedRow = (self.state.at_ms(), item, data);
            self.put(FEED, feed_key(source.tenant, *number), Some(plain(&row)));
        }
    }

    /// Removes the personal data from the feed item for `source`, because feed rows are not encrypted.
    fn take_personal_data(
        &mut self,
        source: &TenantEvent,
        item: &mut FeedItem,
        (index, place): (u64, u32),
    ) -> Option<FeedData> {
        let tenant = source.tenant;
        let encrypted = match (item, &source.event) {
            (FeedItem::Started { customer, .. }, _) => {
                customer.0.clear();
                None
            }
            (FeedItem::Customer { customer } | FeedItem::CustomerImported { customer }, _) => {
                let number = self.state.tenant(tenant).map(|of| of.keys().customer(customer));
                customer.0.clear();
                return number.map(|number| FeedData::Contact(number, self.position(tenant, index), place));
            }
            (FeedItem::Updated { conversation, changes }, _) if changes.iter().any(ConversationChange::is_personal) => {
                self.encrypt(tenant, KeyPath::conversation(*conversation), &std::mem::take(changes))
            }
            (FeedItem::External(event), _) => {
                let event = event.take()?;
                let key = match event.conversation {
                    Some(conversation) => KeyPath::conversation(conversation),
                    None => KeyPath::customer(self.state.tenant(tenant)?.keys().customer(&event.customer)),
                };
                self.encrypt(tenant, key, &event)
            }
            (FeedItem::Feature(event), _) => {
                let key = event.conversation.map_or_else(KeyPath::records, KeyPath::conversation);
                self.encrypt(tenant, key, &std::mem::take(&mut Arc::make_mut(event).json))
            }
            (FeedItem::Survey { conversation } | FeedItem::Order { conversation }, Event::Customer(fact)) => {
                self.encrypt(tenant, KeyPath::conversation(*conversation), fact)
            }
            _ => None,
        };
        encrypted.map(|row| FeedData::Encrypted(row.to_vec()))
    }
}

#[cfg(test)]
mod encryption_tests;

/// Returns whether `changes` rewrite the contact detail `name` as part of a redaction in `conversation`.
fn redacts(
    events: &[TenantEvent],
    conversation: routing::ids::ConversationId,
    changes: &[ConversationChange],
    name: &str,
) -> bool {
    let attribute = format!("{}{name}", routing::command::STAFF_ATTRIBUTES);
    changes
        .iter()
        .any(|change| matches!(change, ConversationChange::Attributes(all) if all.contains_key(&attribute)))
        && events
            .iter()
            .any(|one| matches!(&one.event, Event::Redacted { entry, .. } if entry.conversation == conversation))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rights_version_increases_only_when_an_agent_changes() {
        use routing::ids::AgentId;
        use routing::settings::AgentSettings;

        let rights = RightsVersion::default();
        let mut host = ShardStateMachine::new(SharedState::default(), EventFeed::default(), rights.clone());
        let (agent, settings) = (AgentId(1), AgentSettings::default());
        let commands = [
            (Command::PutTenant { name: "t".into() }, false),
            (Command::PutAgent { agent, settings }, true),
            (Command::SignOut { agent }, false),
            (Command::RemoveAgent { agent }, true),
        ];
        for (index, (command, changes)) in (1..).zip(commands) {
            let (before, version) = (rights.now(), routing::command::VERSION);
            let command = crate::engine::encoded(TenantId(1), None, command, version).expect("allowed");
            host.apply(Batch {
                index,
                term: 1,
                at_ms: index,
                version,
                commands: &[command],
            })
            .unwrap();
            assert_eq!(rights.now() > before, changes, "{index}");
        }
    }

    /// Checks that the largest possible conversation fits in one storage row. An oversized row would terminate the
    /// process on every replica, and again after each restart.
    #[test]
    fn largest_conversation_fits_in_a_row() {
        use routing::command::{Author, Body, Command, Value};
        use routing::ids::{Channel, ConversationId, CustomerId, QueueId};
        use routing::limits;
        use routing::settings::{Classification, QueueSettings, Selector, SelectorTest};

        let (tenant, conversation, queue) = (TenantId(1), ConversationId(2), QueueId(3));
        let most = |number: usize| {
            let key = format!("{number:0>width$}", width = limits::ATTRIBUTE_KEY_MAX_BYTES);
            (key, Value::Text("\0".repeat(limits::ATTRIBUTE_VALUE_MAX_BYTES)))
        };
        // The largest selectors that fit in one command. The attributes follow in separate commands.
        let selector = |number| Selector {
            attribute: most(number).0,
            test: SelectorTest::In((0..6).map(|_| most(number).1).collect()),
        };
        let customer = CustomerId("c".repeat(limits::CUSTOMER_MAX_BYTES));
        let commands = [
            Command::PutTenant { name: "t".to_owned() },
            Command::InitializeKeys { seed: [7; 16] },
            Command::PutQueue {
                queue,
                settings: QueueSettings::named("q"),
            },
            Command::StartConversation {
                conversation,
                channel: Channel("web_chat".to_owned()),
                customer,
                attributes: BTreeMap::new(),
                tags: Default::default(),
                classification: Classification {
                    queues: vec![queue],
                    selectors: (0..limits::SELECTORS_MAX).map(selector).collect(),
                    ..Classification::default()
                },
                message: Some(Body {
                    media_type: "text/plain".to_owned(),
                    text: "\0".repeat(limits::BODY_MAX_BYTES - 4_096),
                }),
                schedule: None,
                callback: Some("0".repeat(limits::REMARK_MAX_BYTES)),
            },
            Command::SetAttributes {
                conversation,
                attributes: (0..limits::ATTRIBUTES_MAX)
                    .map(most)
                    .map(|(k, v)| (k, Some(v)))
                    .collect(),
            },
            // Fill the space that is reserved for staff, bots and the platform.
            Command::SetAttributes {
                conversation,
                attributes: (0..(limits::ALL_ATTRIBUTES_MAX_BYTES - limits::CUSTOMER_ATTRIBUTES_MAX_BYTES) / 1_032)
                    .map(|number| (format!("staff.{number:02}"), Some(most(number).1)))
                    .collect(),
            },
            Command::Close {
                conversation,
                by: Author::Customer,
                disposition: None,
                resolved: None,
            },
        ];
        let mut host = ShardStateMachine::new(SharedState::default(), EventFeed::default(), RightsVersion::default());
        let mut largest = 0;
        for (index, command) in (1..).zip(commands) {
            let version = routing::command::VERSION;
            let command = crate::engine::encoded(tenant, None, command, version).expect("allowed");
            let applied = host.apply(Batch {
                index,
                term: 1,
                at_ms: index,
                version,
                commands: &[command],
            });
            let applied = applied.unwrap();
            let reply: Result<Receipt, Rejection> = codec::decode(&applied.replies[0], 1 << 20).unwrap();
            reply.expect("allowed");
            let sizes = applied.rows.iter().filter_map(|row| row.value.as_ref()).map(Bytes::len);
            largest = largest.max(sizes.max().unwrap_or(0));
        }
        let attributes = limits::ATTRIBUTES_MAX * limits::ATTRIBUTE_VALUE_MAX_BYTES;
        assert!(
            (attributes..=cluster::limits::ROW_VALUE_MAX_BYTES).contains(&largest),
            "{largest}"
        );
    }
}
