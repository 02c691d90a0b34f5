//! A tenant's rows and the queries on them.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::agent::{Agent, AgentStream, AgentView, StreamGap};
use super::change_log::{Change, ChangeLog};
use super::conversation::{Conversation, Stage};
use super::email_tables::{KnownEmail, ReplyCount};
use super::index::{Index, PhaseCounts};
use super::queue::Queue;
use super::sla::TenantSlas;
use super::tombstones::Tombstones;
use crate::command::Principal;
use crate::conversation::files::Upload;
use crate::event::audit::AuditChain;
use crate::event::feed::FeedCount;
use crate::event::{AgentItem, ClosedConversation, ConversationView};
use crate::ids::{AgentId, CalendarId, ConversationId, CustomerId, FileId, Millis, QueueId, Seq, SkillName, ViewId};
use crate::platform::archive::Catalog;
use crate::platform::holds::{Hold, HoldTarget};
use crate::platform::keys::{Keys, Slot};
use crate::platform::quotas::StateQuotas;
use crate::settings::resources::{BOT_KIND, Checkpoint, CheckpointSlot, ResourceId};
use crate::settings::saved_views::SavedView;
use crate::settings::{Calendar, Classification, PolicyVersion, RoutingSettings, Rule, Rules};
use crate::state::idempotency::{Window, WindowKey};
use crate::state::numbers::CLOCK_ORIGIN_MS;
use crate::state::platform::resources::Resource;
use crate::state::report::Report;
use crate::state::rows::settings_version::SettingsVersion;
use crate::util::chunked_map::ChunkedMap;
use crate::util::known_bugs;
use crate::view::{Mention, Presence, QueueRates, QueueView, RotationState, Views, stride};

/// A business hours calendar and its current open or closed status.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct CalendarRow {
    pub given: Calendar,
    /// The log index of the last change to the calendar's settings.
    pub version: u64,
    pub open: bool,
    /// The time of the next opening or closing, if known.
    pub edge_ms: Option<Millis>,
    /// The time at which the calendar closed, or `None` while it is open.
    pub closed_since_ms: Option<Millis>,
}

/// All of a tenant's data that is stored in snapshots. Cloning is cheap, because clones share the rows.
#[derive(Clone, Debug, Default)]
pub(crate) struct TenantRows {
    pub name: Arc<str>,
    pub residence: crate::platform::residence::Residence,
    pub conversations: ChunkedMap<ConversationId, Conversation>,
    pub tombstones: Tombstones,
    /// Recent inbound emails, both by their content and by their `Message-ID`.
    pub emails: ChunkedMap<u64, KnownEmail>,
    /// The automatic emails that were recently sent, by limit and address.
    pub reply_counts: ChunkedMap<u64, ReplyCount>,
    pub automation: Arc<super::automation::AutomationProgress>,
    /// The time until which each recent external event is remembered, by a keyed hash of its source and ID.
    pub event_ids: ChunkedMap<u64, Millis>,
    pub agents: ChunkedMap<AgentId, Agent>,
    pub streams: ChunkedMap<AgentId, AgentStream>,
    pub windows: ChunkedMap<WindowKey, Window>,
    pub request_results: crate::state::request_results::RequestResults,
    pub queues: BTreeMap<QueueId, Arc<Queue>>,
    pub skills: Arc<BTreeMap<SkillName, String>>,
    pub rules: Arc<Rules>,
    pub slas: Arc<TenantSlas>,
    pub routing: Arc<RoutingSettings>,
    pub calendars: BTreeMap<CalendarId, Arc<CalendarRow>>,
    /// The most recent versions of the routing policy, oldest first. Each full or partial change creates a version.
    pub policies: Arc<Vec<PolicyVersion>>,
    /// The KPIs and the data needed to compute them.
    pub report: Report,
    /// The number of arrival sequence numbers issued to conversations so far. These numbers break ties between
    /// conversations that have waited equally long.
    pub arrivals: u64,
    /// The number of import batches that have been applied.
    pub imports: u64,
    /// The number of the newest conversation. A restore or a failover sets its highest bit (`state/numbers.rs`).
    pub last_number: u64,
    /// The time of the next cleanup of expired idempotency records, if one is scheduled. These records hold the results
    /// of clients' recent commands.
    pub expire_at_ms: Option<Millis>,
    pub resources: ChunkedMap<ResourceId, Resource>,
    /// The version of the last change to the tenant's configuration resources.
    pub resources_version: u64,
    /// Whether a restore or a failover may have lost versions that clients still hold (`state/numbers.rs`).
    pub has_lost_versions: bool,
    pub settings_version: SettingsVersion,
    /// See [`Tenant::responses_since_ms`].
    pub responses_since_ms: Option<Millis>,
    pub records: super::records::RecordRows,
    pub archive: Arc<Catalog>,
    pub keys: Arc<Keys>,
    pub holds: Arc<BTreeMap<HoldTarget, Hold>>,
    /// The state that determines whose turn is next in round-robin assignment and weighted queue selection. It is
    /// replicated so that the rotation continues after a leader change.
    pub turns: Arc<RotationState>,
    pub feed: Arc<FeedCount>,
    pub audit: Arc<AuditChain>,
    /// The file uploads that have started but not finished.
    pub uploads: Arc<BTreeMap<FileId, Upload>>,
    /// The total size in bytes of the tenant's files, including incomplete uploads.
    pub files_bytes: u64,
    /// The part of `files_bytes` that anonymous visitors uploaded.
    pub visitor_files_bytes: u64,
    /// The most recently deleted files, oldest first.
    pub deleted_files: Arc<VecDeque<FileId>>,
    pub quotas: StateQuotas,
    /// The saved views, by owner and ID. A shared view has no owner.
    pub saved_views: ChunkedMap<(Option<AgentId>, ViewId), SavedView>,
    /// Each agent's unread mentions, oldest first.
    pub mentions: Arc<BTreeMap<AgentId, Vec<Mention>>>,
    /// The earliest time at which the next outbound campaign message may be sent, keyed by the queue that receives the
    /// replies.
    pub next_outbound_ms: Arc<BTreeMap<QueueId, Millis>>,
}

/// The details of an automatic offer that are needed to update round-robin and weighted scheduling.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OfferTurn {
    pub queue: QueueId,
    /// The agent who received the offer, if the queue uses round-robin assignment.
    pub agent: Option<AgentId>,
    /// The queue's weight, if queues are served by weight.
    pub weight: Option<u32>,
    /// Whether the conversation was expedited, and so was served first regardless of the queues' weights.
    pub expedited: bool,
}

impl TenantRows {
    /// Returns the version that follows `last` for a change at `at_ms`.
    pub(crate) fn version_after(&self, last: u64, at_ms: Millis) -> u64 {
        match self.has_lost_versions {
            false => last + 1,
            true => (last + 1).max(at_ms.saturating_sub(CLOCK_ORIGIN_MS)),
        }
    }

    /// Advances round-robin assignment and weighted queue selection after an offer, so that the next agent or queue
    /// gets its turn.
    pub(crate) fn record_turn(&mut self, turn: OfferTurn) {
        let turns = Arc::make_mut(&mut self.turns);
        if let Some(agent) = turn.agent {
            turns.last.insert(turn.queue, agent);
        }
        if let Some(weight) = turn.weight {
            let pass = turns.passes.entry(turn.queue).or_default();
            let (start, next) = stride(*pass, turns.pass, weight);
            *pass = next;
            if !turn.expedited {
                turns.pass = start;
            }
        }
    }

    /// Stores the activation time of each backup agent tier that a queue has just enabled, and removes it for each tier
    /// just disabled. `before` and `after` are bitmasks of the enabled tiers.
    pub(crate) fn record_shared_rings(&mut self, queue: QueueId, before: u8, after: u8, at_ms: Millis) {
        for ring in (0..8).filter(|ring| (before ^ after) >> ring & 1 == 1) {
            let since_ms = &mut Arc::make_mut(&mut self.turns).shared_since_ms;
            match after >> ring & 1 {
                1 => _ = since_ms.insert((queue, ring), at_ms),
                _ => _ = since_ms.remove(&(queue, ring)),
            }
        }
    }

    /// Removes a deleted queue's rotation state, such as its round-robin position, and its outbound rate limit state.
    pub(crate) fn remove_queue_state(&mut self, queue: QueueId) {
        let turns = Arc::make_mut(&mut self.turns);
        turns.last.remove(&queue);
        turns.passes.remove(&queue);
        Arc::make_mut(&mut self.next_outbound_ms).remove(&queue);
    }

    /// Returns a principal's caches of recent command results (idempotency windows), one per client instance.
    pub(crate) fn windows_of(&self, whose: &Principal) -> impl Iterator<Item = (&WindowKey, &Arc<Window>)> {
        let windows = self.windows.iter_from((whose.clone(), 0));
        windows.take_while(move |((principal, _), _)| principal == whose)
    }

    /// Returns a copy-on-write clone of the rows for a snapshot.
    pub(crate) fn as_captured(&self) -> Self {
        let mut stored = self.clone();
        // Deliberate bugs, which can be injected to verify that the tests detect them.
        if known_bugs::is_injected("routing::windows_lost_in_snapshot") {
            stored.windows = ChunkedMap::default();
        }
        if known_bugs::is_injected("routing::snapshot_without_side_tables") {
            (stored.calendars, stored.streams) = (BTreeMap::new(), ChunkedMap::default());
        }
        if known_bugs::is_injected("routing::timers_only_in_memory") {
            for (id, row) in self.conversations.iter() {
                let alarms = Default::default();
                stored.conversations.put(
                    *id,
                    Arc::new(Conversation {
                        alarms,
                        ..Conversation::clone(row)
                    }),
                );
            }
        }
        stored
    }
}

/// The replicated state of one tenant, including its queues, agents and conversations.
#[derive(Debug, Default)]
pub struct Tenant {
    pub(crate) stored: TenantRows,
    pub(crate) index: Index,
    pub(crate) changes: ChangeLog,
}

impl Tenant {
    /// Returns the recent changes of this copy of the tenant.
    pub fn changes(&self) -> &ChangeLog {
        &self.changes
    }

    pub(crate) fn record_change(&mut self, change: Change) {
        self.changes.record(change, self.stored.conversations.len());
    }

    /// Returns the name that the tenant was last given by `Command::PutTenant`.
    pub fn name(&self) -> &str {
        &self.stored.name
    }

    /// Returns the SLA policies, in evaluation order.
    pub fn slas(&self) -> &[crate::settings::SlaPolicy] {
        &self.stored.slas.policies
    }

    /// Returns a snapshot of the tenant's routing data, used to initialize a queue manager. It reflects all of the
    /// tenant's events so far.
    pub fn views(&self) -> Views {
        let stored = &self.stored;
        let mut timers: Vec<_> = stored.conversations.iter().flat_map(|(_, row)| row.timers()).collect();
        timers.extend(stored.agents.iter().filter_map(|(id, agent)| agent.lease_timer(*id)));
        timers.extend(crate::state::idempotency::expiry_timer(stored.expire_at_ms));
        timers.extend(stored.report.timer());
        timers.extend(stored.slas.timer());
        timers.extend(self.admission_timers());
        timers.extend(stored.calendars.iter().filter_map(|(id, row)| row.timer(*id)));
        timers.sort_unstable();
        Views {
            queues: self.queues().collect(),
            supplies: stored.agents.iter().map(|(id, agent)| agent.supply(*id)).collect(),
            demands: stored
                .conversations
                .iter()
                .filter_map(|(_, row)| row.demand())
                .collect(),
            timers,
            routing: stored.routing.clone(),
            rates: stored
                .queues
                .values()
                .map(|queue| queue.rates)
                .filter(QueueRates::observed)
                .collect(),
            policy_version: self.policy_version(),
            turns: RotationState::clone(&stored.turns),
        }
    }

    /// Returns a conversation, or `None` if it is unknown or evicted.
    pub fn conversation(&self, id: ConversationId) -> Option<ConversationView> {
        self.stored.conversations.get(&id).map(|row| row.view())
    }

    /// Returns the time of a conversation's latest message or note, or of its start if it has none. Returns `None` if the
    /// conversation is unknown or evicted.
    pub fn active_at_ms(&self, id: ConversationId) -> Option<Millis> {
        Some(self.stored.conversations.get(&id)?.active_at_ms())
    }

    /// Returns the time since which a person has owed a conversation's customer a [response](crate::response), if they
    /// do. It is always `None` in log version 1.
    pub fn owed_since_ms(&self, id: ConversationId) -> Option<Millis> {
        self.stored.conversations.get(&id)?.owed_since_ms()
    }

    /// Returns the stored form of a conversation, or `None` unless it is closed and in memory.
    pub fn closed(&self, id: ConversationId) -> Option<ClosedConversation> {
        let row = self.stored.conversations.get(&id)?;
        matches!(row.stage, Stage::Closed { .. }).then(|| row.to_closed(Vec::new()))
    }

    /// Returns the sequence number of a conversation's last transcript entry, or `None` if the conversation is unknown
    /// or evicted.
    pub fn last_seq(&self, id: ConversationId) -> Option<Seq> {
        self.stored.conversations.get(&id).map(|row| row.last_seq)
    }

    /// Returns whether an author has edited an entry of a conversation, or `None` if it is not in memory.
    pub fn has_edits(&self, id: ConversationId) -> Option<bool> {
        let row = self.stored.conversations.get(&id)?;
        Some(row.extension().edits.is_some())
    }

    /// Returns the [expected version](crate::command::Redaction::expected) for a redaction or an edit of an entry.
    pub fn entry_version(&self, id: ConversationId, seq: Seq) -> Option<Slot> {
        let edit = self.stored.conversations.get(&id).and_then(|row| row.edit_version(seq));
        edit.or_else(|| self.stored.keys.replacement(id, seq))
    }

    /// Returns the in-memory conversations in ascending order of ID, starting after `after` if it is given.
    pub fn conversations(&self, after: Option<ConversationId>) -> impl Iterator<Item = ConversationView> {
        let rows = &self.stored.conversations;
        let after = after.unwrap_or(ConversationId(0));
        rows.iter_after(after).map(|(_, row)| row.view())
    }

    /// Returns whether a conversation is open and its customer's presence depends on a connection. See
    /// [`Command::CustomerConnected`](crate::command::Command::CustomerConnected).
    pub fn is_customer_connected(&self, id: ConversationId) -> bool {
        self.stored
            .conversations
            .get(&id)
            .is_some_and(|row| row.customer_connected())
    }

    /// Returns the conversations for which [`Self::is_customer_connected`] holds. This scans all that are in memory.
    pub fn conversations_with_connected_customer(&self) -> impl Iterator<Item = ConversationId> {
        let rows = self.stored.conversations.iter();
        rows.filter(|(_, row)| row.customer_connected()).map(|(id, _)| *id)
    }

    /// Returns the IDs of a customer's in-memory conversations, in ascending order.
    pub fn conversations_of_customer(&self, customer: &CustomerId) -> impl Iterator<Item = ConversationId> {
        let customer = Arc::new(customer.clone());
        let range = (customer.clone(), ConversationId(0))..=(customer, ConversationId(u128::MAX));
        self.index.customers.range(range).map(|(_, id)| *id)
    }

    /// Returns the IDs of the in-memory conversations that have this number.
    pub fn conversations_with_number(&self, number: u64) -> impl Iterator<Item = ConversationId> {
        let range = (number, ConversationId(0))..=(number, ConversationId(u128::MAX));
        self.index.numbers.range(range).map(|(_, id)| *id)
    }

    /// Returns the IDs of the conversations that an agent is involved in.
    ///
    /// An agent is involved if they are the assignee (even while paused or in wrap-up), are a participant, or have a
    /// pending offer or invitation. They are also involved if the conversation is snoozed until they return.
    pub fn conversations_of_agent(&self, agent: AgentId) -> impl Iterator<Item = ConversationId> {
        let range = (agent, ConversationId(0))..=(agent, ConversationId(u128::MAX));
        self.index.owners.range(range).map(|(_, id)| *id)
    }

    /// Returns whether the conversation is one of [`Self::conversations_of_agent`].
    pub fn involves(&self, agent: AgentId, conversation: ConversationId) -> bool {
        self.index.owners.contains(&(agent, conversation))
    }

    /// Returns whether the agent is a bot that runs inside the cluster. Such a bot needs no client connection.
    pub fn is_hosted_bot(&self, agent: AgentId) -> bool {
        let bot = self.agent(agent).filter(|view| view.settings.is_bot());
        bot.is_some_and(|view| {
            let (kind, name) = (BOT_KIND.to_owned(), view.settings.name.clone());
            self.resource(&ResourceId { kind, name }).is_some()
        })
    }

    /// Returns an agent's settings, presence and workload, or `None` if the agent does not exist.
    pub fn agent(&self, id: AgentId) -> Option<AgentView> {
        self.stored.agents.get(&id).map(|agent| agent.view(id))
    }

    /// Returns all agents in ascending order of ID.
    pub fn agents(&self) -> impl Iterator<Item = AgentView> {
        self.stored.agents.iter().map(|(id, agent)| agent.view(*id))
    }

    /// Returns the agents whose ID is greater than `after`, in ascending order of ID.
    pub fn agents_after(&self, after: AgentId) -> impl Iterator<Item = AgentView> {
        self.stored.agents.iter_after(after).map(|(id, agent)| agent.view(*id))
    }

    /// Returns the members of a queue in ascending order of ID.
    pub fn agents_of_queue(&self, queue: QueueId) -> impl Iterator<Item = AgentId> {
        let range = (queue, AgentId(0))..=(queue, AgentId(u128::MAX));
        self.index.queue_members.range(range).map(|(_, agent)| *agent)
    }

    /// Returns the members of a team in ascending order of ID.
    pub fn agents_of_team(&self, team: &str) -> impl Iterator<Item = AgentId> + use<'_> {
        let range = (team.to_owned(), AgentId(0))..=(team.to_owned(), AgentId(u128::MAX));
        self.index.team_members.range(range).map(|(_, agent)| *agent)
    }

    /// Returns the ID of each available agent, in ascending order, and whether they have any work. This is cheaper than
    /// [`Self::agents`].
    pub fn agents_available(&self) -> impl Iterator<Item = (AgentId, bool)> {
        let available = self.stored.agents.iter();
        let available = available.filter(|(_, agent)| agent.presence == Presence::Available);
        available.map(|(id, agent)| (*id, !agent.load.is_empty()))
    }

    /// Returns the ID of the agent with exactly this name, if there is one.
    pub fn agent_named(&self, name: &str) -> Option<AgentId> {
        self.index.agent_names.get(name).copied()
    }

    /// Returns the items of an agent's event stream after position `after`. Pass 0 to read from the start.
    ///
    /// # Errors
    /// Returns [`StreamGap`] if the requested items are no longer retained or `after` is past the end of the stream.
    /// For an unknown agent, the error has `first` set to 1 and `last` set to 0.
    pub fn agent_stream(&self, agent: AgentId, after: u64) -> Result<Vec<AgentItem>, StreamGap> {
        let Some(row) = self.stored.agents.get(&agent) else {
            return Err(StreamGap { first: 1, last: 0 });
        };
        match self.stored.streams.get(&agent) {
            Some(stream) => stream.after(after, row.agent_seq),
            None => AgentStream::default().after(after, row.agent_seq),
        }
    }

    /// Returns the `(first, last)` sequence numbers of the retained items in the event feed. The feed is empty if
    /// `first > last`.
    pub fn feed(&self) -> (u64, u64) {
        let feed = &self.stored.feed;
        (feed.first(), feed.last)
    }

    /// Returns the `(first, last)` sequence numbers of the retained audit log records. The log is empty if
    /// `first > last`.
    pub fn audit(&self) -> (u64, u64) {
        let count = &self.stored.audit.count;
        (count.first(), count.last)
    }

    /// Returns the current version of a configuration resource, or `None` if it does not exist.
    pub fn resource(&self, id: &ResourceId) -> Option<u64> {
        self.stored.resources.get(id).map(|row| row.version)
    }

    /// Returns a resource's checkpoint, such as a webhook's position in the feed, or `None` if the resource does not
    /// exist.
    pub fn checkpoint(&self, id: &ResourceId, slot: CheckpointSlot) -> Option<&Checkpoint> {
        self.stored.resources.get(id).map(|row| &row.checkpoints[slot as usize])
    }

    /// Returns the keys that encrypt the tenant's personal data, such as messages, contacts and files.
    pub fn keys(&self) -> &Arc<Keys> {
        &self.stored.keys
    }

    /// Returns the number of bytes that count toward the tenant's file storage quota.
    pub fn files_bytes(&self) -> u64 {
        self.stored.files_bytes
    }

    /// Returns an incomplete file upload, or `None` if the file is unknown or its upload has finished.
    pub fn upload(&self, id: FileId) -> Option<&Upload> {
        self.stored.uploads.get(&id)
    }

    /// Returns all incomplete file uploads, in ascending order of file ID.
    pub fn uploads(&self) -> impl Iterator<Item = (&FileId, &Upload)> {
        self.stored.uploads.iter()
    }

    /// Returns a counter that increases whenever any of the tenant's configuration resources changes.
    pub fn resources_version(&self) -> u64 {
        self.stored.resources_version
    }

    /// Returns the versions of the settings that clients keep a copy of. From log version 2, they are equal on all
    /// replicas.
    pub fn settings_version(&self) -> SettingsVersion {
        self.stored.settings_version
    }

    /// Returns the IDs and versions of the resources of one kind, in order of name, starting after the name `after`.
    /// Pass an empty string to list all of them.
    pub fn resources(&self, kind: &str, after: &str) -> impl Iterator<Item = (&ResourceId, u64)> {
        let (kind, name) = (kind.to_owned(), after.to_owned());
        let from = ResourceId { kind, name };
        let rows = self.stored.resources.iter_after(from.clone());
        rows.take_while(move |(id, _)| id.kind == from.kind)
            .map(|(id, row)| (id, row.version))
    }

    /// Returns a queue's settings and status, or `None` if the queue does not exist.
    pub fn queue(&self, id: QueueId) -> Option<QueueView> {
        self.stored.queues.get(&id).map(|queue| queue.view(id))
    }

    /// Returns a queue's average handle time in milliseconds, or 0 if the queue is unknown or has no data yet.
    pub fn handle_ms(&self, id: QueueId) -> u64 {
        self.stored.queues.get(&id).map_or(0, |queue| queue.rates.handle_ms)
    }

    /// Returns all queues in ascending order of ID.
    pub fn queues(&self) -> impl Iterator<Item = QueueView> {
        self.stored.queues.iter().map(|(id, queue)| queue.view(*id))
    }

    /// Returns the ID of the queue with exactly this name, if there is one.
    pub fn queue_named(&self, name: &str) -> Option<QueueId> {
        self.index.queue_names.get(name).copied()
    }

    /// Returns the number of a queue's conversations in each phase. All counts are zero for an unknown queue.
    pub fn queue_counts(&self, queue: QueueId) -> PhaseCounts {
        self.index.queues.get(&queue).map(|now| now.counts).unwrap_or_default()
    }

    /// Returns the time at which the oldest waiting or offered conversation in a queue began to wait, or `None` if
    /// there is none.
    pub fn oldest_in_queue(&self, queue: QueueId) -> Option<Millis> {
        let (since_ms, ..) = self.index.queues.get(&queue)?.oldest()?;
        Some(since_ms)
    }

    /// Returns the number of the tenant's in-memory conversations in each phase.
    pub fn counts(&self) -> PhaseCounts {
        self.index.counts
    }

    /// Returns the tenant's skills, as a map from name to description.
    pub fn skills(&self) -> &BTreeMap<SkillName, String> {
        &self.stored.skills
    }

    /// Returns the routing settings that apply to all of the tenant's queues.
    pub fn routing(&self) -> &RoutingSettings {
        &self.stored.routing
    }

    /// Returns the time at which a calendar next opens or closes, or `None` if the calendar or that time is unknown.
    pub fn calendar_edge(&self, id: CalendarId) -> Option<Millis> {
        self.stored.calendars.get(&id)?.edge_ms
    }

    /// Returns `(id, calendar, version, is_open)` for each business hours calendar, in ascending order of ID.
    pub fn calendars(&self) -> impl Iterator<Item = (CalendarId, &Calendar, u64, bool)> {
        let rows = self.stored.calendars.iter();
        rows.map(|(id, row)| (*id, &row.given, row.version, row.open))
    }

    /// Returns the routing rules in evaluation order, and the default queues, priority and skills that apply if no rule
    /// matches.
    pub fn rules(&self) -> (&[Rule], Option<&Classification>) {
        (&self.stored.rules.rules, self.stored.rules.fallback.as_ref())
    }
}
