//! The uncommitted changes of one command: copies of the rows that it modifies, and the events that it emits.
//!
//! A rejected command's draft is dropped, so a rejection cannot change the tenant. A successful command's draft passes
//! through [`super::consequences`] and then to [`Tenant::commit`].

use std::collections::BTreeMap;
use std::sync::Arc;

use super::conversation::response;
use super::platform::erasure::KeyChange;
use super::platform::resources::Resource;
use super::rows::agent::{self, Agent};
use super::rows::conversation::{Alarm, Answer, Conversation, Rating, Stage};
use super::rows::email_tables::{KnownEmail, ReplyCount};
use super::rows::queue::Queue;
use super::rows::sla::TenantSlas;
use super::rows::tenant::{CalendarRow, OfferTurn, Tenant, TenantRows};
use crate::command::Principal;
use crate::conversation::files::Upload;
use crate::event::{ACTORS_SINCE, Actor, AgentItem, AgentItemKind, EntryKind, Event, Receipt};
use crate::ids::{AgentId, CalendarId, ConversationId, Epoch, FileId, Millis, QueueId, Seq, SkillName};
use crate::platform::archive::{ArchiveObject, ObjectId};
use crate::platform::holds::{Hold, HoldTarget};
use crate::rejection::Rejection;
use crate::response::RESPONSES_SINCE;
use crate::settings::resources::{Checkpoint, CheckpointSlot, ResourceId};
use crate::settings::{PolicyVersion, RoutingSettings, Rules};
use crate::util::known_bugs;

/// The log index and the timestamp of a command, and the log version that is enabled there.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogPosition {
    pub index: u64,
    pub at_ms: Millis,
    pub version: u16,
}

/// A copy-on-write view of a tenant that collects one command's changes. Reads through the draft include these changes.
pub(crate) struct Draft<'a> {
    base: &'a Tenant,
    pub index: u64,
    pub at_ms: Millis,
    /// The enabled log version.
    pub version: u16,
    /// The principal from the command's idempotency key, if it has one.
    by: Option<&'a Principal>,
    /// Who causes the entries that are appended now. See [`Self::acting`].
    actor: Option<Arc<Actor>>,
    /// The author and the note to record with a new routing policy version, if the command supplies them.
    pub(super) policy_note: Option<(Principal, String)>,
    /// Whether the command delivers a message from an asynchronous channel (email, SMS, messaging). Such a message is
    /// accepted even if its queue is closed or full.
    pub(super) asynchronous: bool,
    pub(super) changes: Changes,
}

/// The changes that one command makes to a tenant. In the maps of rows, `None` means that the row is removed.
#[derive(Default)]
pub(crate) struct Changes {
    pub at_ms: Millis,
    /// The log version under which the command runs.
    pub(super) version: u16,
    pub conversations: BTreeMap<ConversationId, Option<Arc<Conversation>>>,
    pub agents: BTreeMap<AgentId, Option<Arc<Agent>>>,
    pub queues: BTreeMap<QueueId, Option<Arc<Queue>>>,
    /// The responses that people gave.
    pub answers: Vec<(ConversationId, Answer)>,
    /// The ratings that customers gave.
    pub ratings: Vec<(ConversationId, Rating)>,
    /// The target of a merge, and its source as it was before.
    pub merge: Option<(ConversationId, Box<Conversation>)>,
    /// Whether the command ended a 15-minute reporting interval.
    pub interval_ended: bool,
    /// Whether the command fired a queue's `Timer::AdmitDeferred`, which admits conversations that the queue could not
    /// take earlier.
    pub(super) admit_deferred: bool,
    pub(super) name: Option<Arc<str>>,
    pub(super) skills: Option<Arc<BTreeMap<SkillName, String>>>,
    pub(super) rules: Option<Arc<Rules>>,
    pub(super) slas: Option<Arc<TenantSlas>>,
    pub(super) routing: Option<Arc<RoutingSettings>>,
    pub(super) calendars: BTreeMap<CalendarId, Option<Arc<CalendarRow>>>,
    pub(super) resources: BTreeMap<ResourceId, Option<Arc<Resource>>>,
    pub(super) checkpoint: Option<(ResourceId, CheckpointSlot, Checkpoint)>,
    /// Changes to uploads in progress. `None` means that the upload has finished or was removed.
    pub(super) uploads: Vec<(FileId, Option<Upload>)>,
    /// The new total size of the tenant's files in bytes, if it changed.
    pub(super) files_bytes: Option<u64>,
    /// The new total size of the files of anonymous visitors in bytes, if it changed.
    pub(super) visitor_files_bytes: Option<u64>,
    /// The finished files whose quota was released.
    pub(super) deleted_files: Vec<FileId>,
    pub(super) quotas: Option<crate::platform::quotas::StateQuotas>,
    /// The objects that enter and leave the catalog of the archive.
    pub(super) archive: Option<(Vec<ArchiveObject>, Vec<ObjectId>)>,
    pub(super) keys: Vec<KeyChange>,
    pub(super) emails: Vec<(u64, KnownEmail)>,
    pub(super) reply_counts: BTreeMap<u64, ReplyCount>,
    pub(super) automation: Option<super::platform::automation::Change>,
    pub(super) residency: Option<super::conversation::eviction::Residency>,
    /// The legal hold that was placed, updated or (if `None`) released.
    pub(super) hold: Option<(HoldTarget, Option<Hold>)>,
    pub(super) mentions: Vec<super::platform::mentions::Change>,
    pub(super) saved_view: Option<(
        AgentId,
        crate::ids::ViewId,
        Option<Arc<crate::settings::saved_views::SavedView>>,
    )>,
    pub(super) records: Option<Box<super::rows::records::RecordChanges>>,
    pub(super) policies: Option<Arc<Vec<PolicyVersion>>>,
    pub(super) arrivals: u64,
    pub(super) last_number: u64,
    pub(super) imports: Option<u64>,
    pub(super) responses_since_ms: Option<Millis>,
    pub(super) repeats: Option<crate::platform::repeats::RepeatProgress>,
    pub(super) turn: Option<OfferTurn>,
    pub(super) outbound: Option<super::platform::outbound::Pace>,
    pub(super) forget: Option<Vec<super::idempotency::WindowKey>>,
    pub(super) events: Vec<Event>,
}

impl<'a> Draft<'a> {
    /// Creates an empty set of uncommitted changes to the tenant `base`. `room` is an empty buffer that is reused for
    /// the command's events.
    pub(super) fn new(base: &'a Tenant, moment: LogPosition, by: Option<&'a Principal>, room: Vec<Event>) -> Self {
        let LogPosition { index, at_ms, version } = moment;
        let changes = Changes {
            at_ms,
            version,
            arrivals: base.stored.arrivals,
            last_number: base.stored.last_number,
            events: room,
            ..Changes::default()
        };
        Self {
            base,
            index,
            at_ms,
            version,
            by,
            actor: None,
            policy_note: None,
            asynchronous: false,
            changes,
        }
    }

    /// Returns the principal that sent the command, if the command has an idempotency key.
    pub(super) fn by(&self) -> Option<&'a Principal> {
        self.by
    }

    /// Attributes the entries that `operation` appends to `actor`, unless an enclosing call has named one.
    pub(super) fn acting<T>(&mut self, actor: Option<Actor>, operation: impl FnOnce(&mut Self) -> T) -> T {
        let is_outermost = self.actor.is_none();
        if is_outermost && self.version >= ACTORS_SINCE {
            self.actor = actor.map(Arc::new);
        }
        let result = operation(self);
        if is_outermost {
            self.actor = None;
        }
        result
    }

    /// Returns the tenant as it was before the command. Its indexes and counts do not include the draft's changes.
    pub(super) fn base(&self) -> &'a Tenant {
        self.base
    }

    pub(super) fn stored(&self) -> &'a TenantRows {
        &self.base.stored
    }

    pub(super) fn receipt(&self) -> Receipt {
        Receipt {
            at_ms: self.at_ms,
            ..Receipt::default()
        }
    }

    pub(super) fn receipt_for(&self, conversation: ConversationId) -> Receipt {
        Receipt {
            conversation: Some(conversation),
            ..self.receipt()
        }
    }

    /// Runs an operation on conversations, and undoes its changes if it fails. It must not change settings or files.
    pub(super) fn attempt<E>(&mut self, operation: impl FnOnce(&mut Self) -> Result<(), E>) -> Result<(), E> {
        let now = &self.changes;
        let rows = (
            now.conversations.clone(),
            now.agents.clone(),
            now.queues.clone(),
            now.reply_counts.clone(),
        );
        let counters = (now.arrivals, now.last_number, now.turn);
        let (events, mentions) = (now.events.len(), now.mentions.len());
        let result = operation(self);
        if result.is_err() {
            let now = &mut self.changes;
            (now.conversations, now.agents, now.queues, now.reply_counts) = rows;
            (now.arrivals, now.last_number, now.turn) = counters;
            now.events.truncate(events);
            now.mentions.truncate(mentions);
        }
        result
    }

    // ---- rows

    pub(super) fn conversation(&self, id: ConversationId) -> Result<&Conversation, Rejection> {
        match self.changes.conversations.get(&id) {
            Some(changed) => changed.as_deref(),
            None => self.base.stored.conversations.get(&id).map(|row| &**row),
        }
        .ok_or(Rejection::UnknownConversation(id))
    }

    pub(super) fn conversation_mut(&mut self, id: ConversationId) -> Result<&mut Conversation, Rejection> {
        let (stored, at_ms, version) = (&self.base.stored, self.at_ms, self.version);
        let row = self.changes.conversations.entry(id).or_insert_with(|| {
            let mut row = stored.conversations.get(&id)?.clone();
            if version >= RESPONSES_SINCE {
                response::open(stored, Arc::make_mut(&mut row), at_ms);
            }
            Some(row)
        });
        // `make_mut` copies the row on the first write, while the tenant still shares it.
        row.as_mut()
            .map(Arc::make_mut)
            .ok_or(Rejection::UnknownConversation(id))
    }

    pub(super) fn put_conversation(&mut self, mut row: Conversation) {
        if self.version >= RESPONSES_SINCE {
            response::open(self.stored(), &mut row, self.at_ms);
        }
        self.changes.conversations.insert(row.id, Some(Arc::new(row)));
    }

    pub(super) fn remove_conversation(&mut self, id: ConversationId) {
        self.changes.conversations.insert(id, None);
    }

    pub(super) fn agent(&self, id: AgentId) -> Result<&Agent, Rejection> {
        match self.changes.agents.get(&id) {
            Some(changed) => changed.as_deref(),
            None => self.base.stored.agents.get(&id).map(|row| &**row),
        }
        .ok_or(Rejection::UnknownAgent(id))
    }

    pub(super) fn agent_mut(&mut self, id: AgentId) -> Result<&mut Agent, Rejection> {
        let stored = &self.base.stored.agents;
        let row = self
            .changes
            .agents
            .entry(id)
            .or_insert_with(|| stored.get(&id).cloned());
        row.as_mut().map(Arc::make_mut).ok_or(Rejection::UnknownAgent(id))
    }

    pub(super) fn put_agent(&mut self, id: AgentId, row: Option<Agent>) {
        self.changes.agents.insert(id, row.map(Arc::new));
    }

    pub(super) fn queue(&self, id: QueueId) -> Result<Arc<Queue>, Rejection> {
        match self.changes.queues.get(&id) {
            Some(changed) => changed.clone(),
            None => self.base.stored.queues.get(&id).cloned(),
        }
        .ok_or(Rejection::UnknownQueue(id))
    }

    pub(super) fn put_queue(&mut self, id: QueueId, row: Option<Arc<Queue>>) {
        self.changes.queues.insert(id, row);
    }

    pub(super) fn put_name(&mut self, name: &str) {
        self.changes.name = Some(name.into());
        self.emit(Event::SettingsChanged);
    }

    pub(super) fn skills(&self) -> &BTreeMap<SkillName, String> {
        self.changes.skills.as_ref().unwrap_or(&self.base.stored.skills)
    }

    pub(super) fn put_skills(&mut self, skills: BTreeMap<SkillName, String>) {
        self.changes.skills = Some(Arc::new(skills));
        self.emit(Event::SettingsChanged);
    }

    pub(super) fn put_rules(&mut self, rules: Rules) {
        self.changes.rules = Some(Arc::new(rules));
        self.emit(Event::SettingsChanged);
    }

    pub(super) fn slas(&self) -> &Arc<TenantSlas> {
        self.changes.slas.as_ref().unwrap_or(&self.base.stored.slas)
    }

    pub(super) fn slas_mut(&mut self) -> &mut TenantSlas {
        let stored = &self.base.stored.slas;
        Arc::make_mut(self.changes.slas.get_or_insert_with(|| stored.clone()))
    }

    pub(super) fn routing(&self) -> Arc<RoutingSettings> {
        self.changes
            .routing
            .clone()
            .unwrap_or_else(|| self.base.stored.routing.clone())
    }

    pub(super) fn put_routing(&mut self, settings: RoutingSettings) {
        self.changes.routing = Some(Arc::new(settings));
    }

    pub(super) fn calendar(&self, id: CalendarId) -> Result<Arc<CalendarRow>, Rejection> {
        match self.changes.calendars.get(&id) {
            Some(changed) => changed.clone(),
            None => self.base.stored.calendars.get(&id).cloned(),
        }
        .ok_or(Rejection::UnknownCalendar(id))
    }

    /// Returns all calendars in ID order, including the draft's changes.
    pub(super) fn calendars(&self) -> Vec<(CalendarId, Arc<CalendarRow>)> {
        merged(&self.base.stored.calendars, &self.changes.calendars)
    }

    /// Returns all queues in ID order, including the draft's changes.
    pub(super) fn queues(&self) -> Vec<(QueueId, Arc<Queue>)> {
        merged(&self.base.stored.queues, &self.changes.queues)
    }

    pub(super) fn put_calendar(&mut self, id: CalendarId, row: Option<CalendarRow>) {
        self.changes.calendars.insert(id, row.map(Arc::new));
    }

    pub(super) fn resource(&self, id: &ResourceId) -> Option<&Resource> {
        match self.changes.resources.get(id) {
            Some(changed) => changed.as_deref(),
            None => self.base.stored.resources.get(id).map(|row| &**row),
        }
    }

    /// Returns all configuration resources, including the draft's changes.
    pub(super) fn resources(&self) -> impl Iterator<Item = (&ResourceId, &Resource)> {
        let stored = self.base.stored.resources.iter().map(|(id, row)| (id, &**row));
        let unchanged = stored.filter(|(id, _)| !self.changes.resources.contains_key(id));
        let changed = self.changes.resources.iter();
        unchanged.chain(changed.filter_map(|(id, row)| Some((id, row.as_deref()?))))
    }

    pub(super) fn put_resource(&mut self, id: &ResourceId, row: Option<Resource>) {
        self.changes.resources.insert(id.clone(), row.map(Arc::new));
    }

    /// Sets the author and the note for the policy version that this command creates.
    pub(super) fn note(&mut self, by: &Principal, note: &str) {
        self.policy_note = Some((by.clone(), note.to_owned()));
    }

    pub(super) fn expire_windows(&mut self, keys: Vec<super::idempotency::WindowKey>) {
        self.changes.forget = Some(keys);
    }

    /// Marks the current 15-minute reporting interval as ended.
    pub(super) fn end_interval(&mut self) {
        self.changes.interval_ended = true;
    }

    /// Records that the command fired a queue's `AdmitDeferred` timer. The commit then sets the timer again if
    /// conversations are still waiting to enter the queue.
    pub(super) fn mark_deferred_admitted(&mut self) {
        self.changes.admit_deferred = true;
    }

    /// Records which agent and queue an offer went to. Round-robin assignment and weighted queue selection use this to
    /// decide whose turn is next.
    pub(super) fn record_offer_turn(&mut self, turn: OfferTurn) {
        self.changes.turn = Some(turn);
    }

    pub(super) fn next_arrival(&mut self) -> u64 {
        self.changes.arrivals += 1;
        self.changes.arrivals
    }

    pub(super) fn next_number(&mut self) -> u64 {
        self.changes.last_number = super::numbers::number_after(self.changes.last_number, self.at_ms);
        self.changes.last_number
    }

    // ---- deadlines

    /// Checks that a timer's deadline has been reached, and returns the deadline.
    ///
    /// # Errors
    /// Returns `NotDue` if the deadline is in the future, or `NothingOutstanding` if it is `None`.
    pub(super) fn must_be_due(&self, due_ms: Option<Millis>) -> Result<Millis, Rejection> {
        match due_ms {
            None => Err(Rejection::NothingOutstanding),
            // Injected bug, used to verify the tests.
            Some(due_ms) if known_bugs::is_injected("routing::deadline_unchecked") => Ok(due_ms),
            Some(due_ms) if due_ms > self.at_ms => Err(Rejection::NotDue {
                due_ms,
                at_ms: self.at_ms,
            }),
            Some(due_ms) => Ok(due_ms),
        }
    }

    /// Checks that one of a conversation's timers is due, and returns its deadline. If `epoch` is given, it must match
    /// the conversation's current epoch (fencing token).
    pub(super) fn must_be_alarm_due(
        &self,
        id: ConversationId,
        epoch: Option<Epoch>,
        alarm: Alarm,
    ) -> Result<Millis, Rejection> {
        let row = self.conversation(id).map_err(|_| Rejection::NothingOutstanding)?;
        let current = epoch.is_none_or(|epoch| epoch == row.epoch);
        self.must_be_due(row.alarm(alarm).filter(|_| current))
    }

    // ---- operations shared by several commands

    /// Queues an event to be emitted when the draft is committed.
    pub(super) fn emit(&mut self, event: Event) {
        self.changes.events.push(event);
    }

    /// Appends an entry to a conversation's transcript and returns its sequence number.
    pub(super) fn entry(&mut self, id: ConversationId, kind: EntryKind) -> Result<Seq, Rejection> {
        let (at_ms, version) = (self.at_ms, self.version);
        let by = self.actor.clone().filter(|actor| actor.is_named_by(&kind));
        let row = self.conversation_mut(id)?;
        let before = row.last_seq_for_customer;
        let entry = row.append(kind, by, at_ms);
        if version >= crate::command::CORRECTIONS_SINCE {
            row.skip_notice(&entry.kind, before);
        }
        if version >= crate::helpdesk::ACTIVITY_SINCE {
            row.record_writing(&entry.kind, at_ms);
        }
        let seq = entry.seq;
        self.emit(Event::Entry(entry));
        Ok(seq)
    }

    /// Appends an item to an agent's notification stream.
    pub(super) fn agent_item(&mut self, agent: AgentId, kind: AgentItemKind) -> Result<(), Rejection> {
        let at_ms = self.at_ms;
        let row = self.agent_mut(agent)?;
        row.agent_seq += 1;
        let item = AgentItem {
            agent,
            agent_seq: row.agent_seq,
            at_ms,
            kind,
        };
        self.emit(Event::Agent(item));
        Ok(())
    }

    /// Moves a conversation to a new lifecycle stage, updates its agents' load, and clears the timers that do not apply
    /// in that stage. All stage changes must use this method.
    pub(super) fn enter(&mut self, id: ConversationId, stage: Stage) -> Result<&mut Conversation, Rejection> {
        if self.conversation(id)?.stage == Stage::Scheduled && stage != Stage::Scheduled {
            self.emit(Event::Scheduled {
                conversation: id,
                schedule: None,
            });
        }
        let at_ms = self.at_ms;
        self.occupying(id, |row| {
            row.end_snooze(at_ms);
            track_snoozed_time(row, &stage, at_ms);
            if let Some(since_ms) = row.stage.assigned_at_ms()
                && stage.assigned_at_ms() != Some(since_ms)
            {
                row.service.served_ms = row.service.served_ms.saturating_add(at_ms.saturating_sub(since_ms));
            }
            row.stage = stage;
            row.alarms.retain(|(alarm, _)| stage.allows(*alarm));
            if !stage.allows(Alarm::OfferDeadline) {
                row.offers.also_offered.clear();
            }
            if !stage.allows(Alarm::PreferenceEnd) {
                row.offers.only = None;
                row.expedited = false;
            }
            row.returns &= matches!(stage, Stage::Paused { .. });
            if !stage.allows(Alarm::ExclusionEnd) {
                row.offers.excluded.clear();
            }
            if stage != Stage::Scheduled
                && let Some(extras) = &mut row.extras
            {
                extras.schedule = None;
                row.compact();
            }
        })?;
        self.conversation_mut(id)
    }

    /// Applies `change` to a conversation and keeps agents' loads in sync. Use this for changes that affect which
    /// agents are working on the conversation.
    pub(super) fn occupying(
        &mut self,
        id: ConversationId,
        change: impl FnOnce(&mut Conversation),
    ) -> Result<(), Rejection> {
        let row = self.conversation_mut(id)?;
        let before = row.occupants();
        change(row);
        let (after, channel) = (row.occupants(), row.channel.clone());
        for agent in before.iter().filter(|agent| !after.contains(agent)) {
            self.agent_mut(*agent)?.release(&channel);
        }
        for agent in after.iter().filter(|agent| !before.contains(agent)) {
            self.agent_mut(*agent)?.take(&channel);
        }
        Ok(())
    }

    /// Increments and returns a conversation's epoch (fencing token), which invalidates commands that carry an older
    /// one.
    pub(super) fn next_epoch(&mut self, id: ConversationId) -> Result<Epoch, Rejection> {
        let row = self.conversation_mut(id)?;
        row.epoch = Epoch(row.epoch.0 + 1);
        Ok(row.epoch)
    }
}

/// Updates a conversation's snooze time accounting before it enters the lifecycle stage `next`. If the conversation is
/// leaving the queue, also clears its queue-related state, such as a pending move.
fn track_snoozed_time(row: &mut Conversation, next: &Stage, at_ms: Millis) {
    let (was, is) = (row.stage == Stage::Scheduled, *next == Stage::Scheduled);
    let waits = matches!(next, Stage::Waiting | Stage::Offered { .. } | Stage::Scheduled);
    if was == is && (waits || *row.queueing() == Default::default()) {
        return;
    }
    row.update_queueing(|queueing| {
        if let Some(since_ms) = queueing.snoozed_since_ms.take_if(|_| !is) {
            queueing.excluded_ms = queueing.excluded_ms.saturating_add(at_ms.saturating_sub(since_ms));
        }
        if is && !was {
            queueing.snoozed_since_ms = Some(at_ms);
        }
        if !waits {
            (queueing.pending_queue, queueing.awaits_opening, queueing.skipped_agent) = (None, false, None);
        }
    });
    if was && !matches!(next, Stage::Closed { .. }) {
        // The customer was told that they need not stay connected, so the conversation is served without them.
        row.waiting_since_ms = at_ms;
        row.extras_mut().promised = true;
    }
}

fn merged<K: Ord + Copy, V: Clone>(stored: &BTreeMap<K, V>, changed: &BTreeMap<K, Option<V>>) -> Vec<(K, V)> {
    let unchanged = stored.iter().filter(|(id, _)| !changed.contains_key(id));
    let unchanged = unchanged.map(|(id, row)| (*id, row.clone()));
    let changed = changed.iter().filter_map(|(id, row)| Some((*id, row.clone()?)));
    let mut all: Vec<_> = unchanged.chain(changed).collect();
    all.sort_unstable_by_key(|(id, _)| *id);
    all
}

/// Checks that an agent is signed in and connected, as required for manual assignment and self-assignment.
pub(crate) fn must_be_connected(row: &Agent) -> Result<(), Rejection> {
    if row.is_connected() {
        return Ok(());
    }
    Err(Rejection::WrongPresence {
        is: agent::presence_name(&row.presence).to_owned(),
        needs: "signed in".to_owned(),
    })
}
