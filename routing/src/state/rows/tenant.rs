//! A tenant's rows and the queries on them.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::agent::{Agent, AgentStream, AgentView, StreamGap};
use super::chunked_map::ChunkedMap;
use super::conversation::Conversation;
use super::index::{Index, PhaseCounts};
use super::queue::Queue;
use crate::audit::AuditChain;
use crate::command::Principal;
use crate::event::{AgentItem, ConversationView};
use crate::feed::FeedCount;
use crate::files::Upload;
use crate::ids::{AgentId, CalendarId, ConversationId, CustomerId, FileId, Millis, QueueId, Seq, SkillName};
use crate::keys::Keys;
use crate::known_bugs;
use crate::resources::{BOT_KIND, Checkpoint, ResourceId};
use crate::settings::{Calendar, Classification, PolicyVersion, RoutingSettings, Rule, Rules};
use crate::state::idempotency::{Window, WindowKey};
use crate::state::platform::resources::Resource;
use crate::state::report::Report;
use crate::view::{Mention, Presence, QueueRates, QueueView, RotationState, Views, stride};

/// A calendar, and whether it is open as of its last edge.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct CalendarRow {
    pub given: Calendar,
    /// Index of the last change of its settings.
    pub version: u64,
    pub open: bool,
    /// When it opens or closes next.
    pub edge_ms: Option<Millis>,
    /// When it closed; `None` while it is open.
    pub closed_since_ms: Option<Millis>,
}

/// The rows: all that a snapshot holds. Cloning shares them.
#[derive(Clone, Debug, Default)]
pub(crate) struct TenantRows {
    pub name: Arc<str>,
    pub conversations: ChunkedMap<ConversationId, Conversation>,
    pub agents: ChunkedMap<AgentId, Agent>,
    pub streams: ChunkedMap<AgentId, AgentStream>,
    pub windows: ChunkedMap<WindowKey, Window>,
    pub queues: BTreeMap<QueueId, Arc<Queue>>,
    pub skills: Arc<BTreeMap<SkillName, String>>,
    pub rules: Arc<Rules>,
    pub routing: Arc<RoutingSettings>,
    pub calendars: BTreeMap<CalendarId, Arc<CalendarRow>>,
    /// The last versions of the policy, oldest first; each change, whole or in part, is one.
    pub policies: Arc<Vec<PolicyVersion>>,
    /// KPIs, and what is learned.
    pub report: Report,
    /// Arrivals given so far.
    pub arrivals: u64,
    /// When unused idempotency windows are looked through next.
    pub expire_at_ms: Option<Millis>,
    pub resources: ChunkedMap<ResourceId, Resource>,
    /// The number of resource changes so far.
    pub resources_version: u64,
    pub keys: Arc<Keys>,
    /// The state of round robin and weighted scheduling, so that a new leader continues where the last one stopped.
    pub turns: Arc<RotationState>,
    pub feed: Arc<FeedCount>,
    pub audit: Arc<AuditChain>,
    /// Incomplete uploads.
    pub uploads: Arc<BTreeMap<FileId, Upload>>,
    /// The size of all files, including incomplete uploads.
    pub files_bytes: u64,
    /// Each agent's unread mentions, oldest first.
    pub mentions: Arc<BTreeMap<AgentId, Vec<Mention>>>,
    /// When the next campaign message may be sent, by the queue that receives the replies.
    pub next_outbound_ms: Arc<BTreeMap<QueueId, Millis>>,
}

/// The facts of an automatic offer that later choices depend on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OfferTurn {
    pub queue: QueueId,
    /// The agent, if the queue uses round robin.
    pub agent: Option<AgentId>,
    /// The queue's weight, if queues are served by weight.
    pub weight: Option<u32>,
    /// Whether the conversation was served first regardless of the weights.
    pub expedited: bool,
}

impl TenantRows {
    /// Advances round robin and weighted scheduling past an offer.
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

    /// Records since when the rings of a queue are shared. `before` and `after` have one bit per ring.
    pub(crate) fn record_shared_rings(&mut self, queue: QueueId, before: u8, after: u8, at_ms: Millis) {
        for ring in (0..8).filter(|ring| (before ^ after) >> ring & 1 == 1) {
            let since_ms = &mut Arc::make_mut(&mut self.turns).shared_since_ms;
            match after >> ring & 1 {
                1 => _ = since_ms.insert((queue, ring), at_ms),
                _ => _ = since_ms.remove(&(queue, ring)),
            }
        }
    }

    /// Drops the scheduling and pacing state of a deleted queue.
    pub(crate) fn remove_queue_state(&mut self, queue: QueueId) {
        let turns = Arc::make_mut(&mut self.turns);
        turns.last.remove(&queue);
        turns.passes.remove(&queue);
        Arc::make_mut(&mut self.next_outbound_ms).remove(&queue);
    }

    /// The idempotency windows of somebody.
    pub(crate) fn windows_of(&self, whose: &Principal) -> impl Iterator<Item = (&WindowKey, &Arc<Window>)> {
        let windows = self.windows.iter_from((whose.clone(), 0));
        windows.take_while(move |((principal, _), _)| principal == whose)
    }

    /// Its rows, shared.
    pub(crate) fn as_captured(&self) -> Self {
        let mut stored = self.clone();
        // Known bugs, for the tests of the tests.
        if known_bugs::put_in("routing::windows_lost_in_snapshot") {
            stored.windows = ChunkedMap::default();
        }
        if known_bugs::put_in("routing::snapshot_without_side_tables") {
            (stored.calendars, stored.streams) = (BTreeMap::new(), ChunkedMap::default());
        }
        if known_bugs::put_in("routing::timers_only_in_memory") {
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

/// A tenant, with queues, agents and conversations of its own.
#[derive(Debug, Default)]
pub struct Tenant {
    pub(crate) stored: TenantRows,
    pub(crate) index: Index,
}

impl Tenant {
    /// Its name.
    pub fn name(&self) -> &str {
        &self.stored.name
    }

    /// All that a queue manager starts from; equal to what the events so far fold to.
    pub fn views(&self) -> Views {
        let stored = &self.stored;
        let mut timers: Vec<_> = stored.conversations.iter().flat_map(|(_, row)| row.timers()).collect();
        timers.extend(stored.agents.iter().filter_map(|(id, agent)| agent.lease_timer(*id)));
        timers.extend(crate::state::idempotency::expiry_timer(stored.expire_at_ms));
        timers.extend(stored.report.timer());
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

    /// One conversation, until it is archived.
    pub fn conversation(&self, id: ConversationId) -> Option<ConversationView> {
        self.stored.conversations.get(&id).map(|row| row.view())
    }

    /// Its last entry, as long as the state has it.
    pub fn last_seq(&self, id: ConversationId) -> Option<Seq> {
        self.stored.conversations.get(&id).map(|row| row.last_seq)
    }

    /// In order of their ids, from the one after `after`.
    pub fn conversations(&self, after: Option<ConversationId>) -> impl Iterator<Item = ConversationView> {
        let rows = &self.stored.conversations;
        let after = after.unwrap_or(ConversationId(0));
        rows.iter_after(after).map(|(_, row)| row.view())
    }

    /// Those of a customer, oldest id first.
    pub fn conversations_of_customer(&self, customer: &CustomerId) -> impl Iterator<Item = ConversationId> {
        let customer = Arc::new(customer.clone());
        let range = (customer.clone(), ConversationId(0))..=(customer, ConversationId(u128::MAX));
        self.index.customers.range(range).map(|(_, id)| *id)
    }

    /// Those that an agent has to do with: offered to them, theirs (assigned, paused, in wrap-up), where they take part or are asked
    /// in, and those that are put off until they return.
    pub fn conversations_of_agent(&self, agent: AgentId) -> impl Iterator<Item = ConversationId> {
        let range = (agent, ConversationId(0))..=(agent, ConversationId(u128::MAX));
        self.index.owners.range(range).map(|(_, id)| *id)
    }

    /// Returns whether the conversation is one of [`Self::conversations_of_agent`].
    pub fn involves(&self, agent: AgentId, conversation: ConversationId) -> bool {
        self.index.owners.contains(&(agent, conversation))
    }

    /// Returns whether the cluster runs this agent as a bot, which therefore needs no connection.
    pub fn is_hosted_bot(&self, agent: AgentId) -> bool {
        let bot = self.agent(agent).filter(|view| view.settings.is_bot());
        bot.is_some_and(|view| {
            let (kind, name) = (BOT_KIND.to_owned(), view.settings.name.clone());
            self.resource(&ResourceId { kind, name }).is_some()
        })
    }

    /// One agent.
    pub fn agent(&self, id: AgentId) -> Option<AgentView> {
        self.stored.agents.get(&id).map(|agent| agent.view(id))
    }

    /// All agents, by id.
    pub fn agents(&self) -> impl Iterator<Item = AgentView> {
        self.stored.agents.iter().map(|(id, agent)| agent.view(*id))
    }

    /// Agents who are available, by id, and whether they have work: for those who look at every step.
    pub fn agents_available(&self) -> impl Iterator<Item = (AgentId, bool)> {
        let available = self.stored.agents.iter();
        let available = available.filter(|(_, agent)| agent.presence == Presence::Available);
        available.map(|(id, agent)| (*id, !agent.load.is_empty()))
    }

    /// The agent of that name.
    pub fn agent_named(&self, name: &str) -> Option<AgentId> {
        self.index.agent_names.get(name).copied()
    }

    /// The items of an agent's own stream after position `after` (0: from the start).
    ///
    /// # Errors
    /// The stream does not reach back so far, or has not come so far; for an agent who is not known, `first` is 1 and `last` 0.
    pub fn agent_stream(&self, agent: AgentId, after: u64) -> Result<Vec<AgentItem>, StreamGap> {
        let Some(row) = self.stored.agents.get(&agent) else {
            return Err(StreamGap { first: 1, last: 0 });
        };
        match self.stored.streams.get(&agent) {
            Some(stream) => stream.after(after, row.agent_seq),
            None => AgentStream::default().after(after, row.agent_seq),
        }
    }

    /// The first and the last number of the feed that are kept; none, when the first is greater.
    pub fn feed(&self) -> (u64, u64) {
        let feed = &self.stored.feed;
        (feed.first(), feed.last)
    }

    /// The first and the last record of the audit log that are kept; none, when the first is greater.
    pub fn audit(&self) -> (u64, u64) {
        let count = &self.stored.audit.count;
        (count.first(), count.last)
    }

    /// The version of a resource that is there.
    pub fn resource(&self, id: &ResourceId) -> Option<u64> {
        self.stored.resources.get(id).map(|row| row.version)
    }

    /// How far somebody has come who reads the feed for this resource.
    pub fn checkpoint(&self, id: &ResourceId) -> Option<&Checkpoint> {
        self.stored.resources.get(id).map(|row| &row.checkpoint)
    }

    /// What is kept of people is sealed with these.
    pub fn keys(&self) -> &Arc<Keys> {
        &self.stored.keys
    }

    /// A file that is not whole yet.
    pub fn upload(&self, id: FileId) -> Option<&Upload> {
        self.stored.uploads.get(&id)
    }

    /// All such files.
    pub fn uploads(&self) -> impl Iterator<Item = (&FileId, &Upload)> {
        self.stored.uploads.iter()
    }

    /// Grows with each change of any resource.
    pub fn resources_version(&self) -> u64 {
        self.stored.resources_version
    }

    /// Resources of a kind by name, from the one after `after`, with their versions.
    pub fn resources(&self, kind: &str, after: &str) -> impl Iterator<Item = (&ResourceId, u64)> {
        let (kind, name) = (kind.to_owned(), after.to_owned());
        let from = ResourceId { kind, name };
        let rows = self.stored.resources.iter_after(from.clone());
        rows.take_while(move |(id, _)| id.kind == from.kind)
            .map(|(id, row)| (id, row.version))
    }

    /// One queue.
    pub fn queue(&self, id: QueueId) -> Option<QueueView> {
        self.stored.queues.get(&id).map(|queue| queue.view(id))
    }

    /// How long an agent has a conversation of a queue, in the mean; 0: not observed.
    pub fn handle_ms(&self, id: QueueId) -> u64 {
        self.stored.queues.get(&id).map_or(0, |queue| queue.rates.handle_ms)
    }

    /// All queues, by id.
    pub fn queues(&self) -> impl Iterator<Item = QueueView> {
        self.stored.queues.iter().map(|(id, queue)| queue.view(*id))
    }

    /// The queue of that name.
    pub fn queue_named(&self, name: &str) -> Option<QueueId> {
        self.index.queue_names.get(name).copied()
    }

    /// Conversations of a queue per phase; waiting and offered make its length.
    pub fn queue_counts(&self, queue: QueueId) -> PhaseCounts {
        self.index.queues.get(&queue).map(|now| now.counts).unwrap_or_default()
    }

    /// Since when the oldest in a queue (waiting or offered) waits.
    pub fn oldest_in_queue(&self, queue: QueueId) -> Option<Millis> {
        let (since_ms, ..) = self.index.queues.get(&queue)?.oldest()?;
        Some(since_ms)
    }

    /// All conversations per phase.
    pub fn counts(&self) -> PhaseCounts {
        self.index.counts
    }

    /// Known skills and what they mean.
    pub fn skills(&self) -> &BTreeMap<SkillName, String> {
        &self.stored.skills
    }

    /// What holds for the whole tenant.
    pub fn routing(&self) -> &RoutingSettings {
        &self.stored.routing
    }

    /// When a calendar opens or closes next, as far as is known.
    pub fn calendar_edge(&self, id: CalendarId) -> Option<Millis> {
        self.stored.calendars.get(&id)?.edge_ms
    }

    /// All calendars, by id: as set, the version, and whether it is open.
    pub fn calendars(&self) -> impl Iterator<Item = (CalendarId, &Calendar, u64, bool)> {
        let rows = self.stored.calendars.iter();
        rows.map(|(id, row)| (*id, &row.given, row.version, row.open))
    }

    /// The ordered rules, and what holds when none matches.
    pub fn rules(&self) -> (&[Rule], Option<&Classification>) {
        (&self.stored.rules.rules, self.stored.rules.fallback.as_ref())
    }
}
