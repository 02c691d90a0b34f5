//! The replicated state of one shard: its tenants, each with queues, agents and conversations.
//!
//! [`State::apply`] advances the clock, checks the idempotency key, executes the command on a draft, and commits the
//! draft. The data is in `rows`, and the commands are in `conversation`, `presence`, `config` and `platform`. The state
//! only validates and records. Choosing an agent is the job of the [`crate::queue_manager`].
//!
//! These rules apply across commands:
//!
//! - An assignment keeps the epoch (fencing token) of the offer that was accepted.
//! - Only available agents have pending offers. Going away, draining or disconnecting withdraws them.
//! - An offer can be accepted until its `Timer::OfferDeadline` is applied. The order of the log decides, not the clock.
//! - A queue's length includes waiting and offered conversations. The length limit applies to new, transferred,
//!   reopened and escalated conversations. It does not apply after a declined offer, the loss of an agent, or a
//!   supervisor's override.
//! - A customer's message resumes a paused conversation, either with its assignee or as the queue's settings specify.
//!   An agent who is at capacity cannot resume a conversation.
//! - Timers for escalation, abandonment and agent exclusion fire only while a conversation is waiting, not while it is
//!   offered.

mod commit;
mod config;
mod consequences;
mod conversation;
mod digest;
mod draft;
mod idempotency;
mod moves;
mod numbers;
mod owners;
mod platform;
mod presence;
mod quotas;
mod report;
mod request_results;
mod restored;
mod rows;
mod snapshot;
mod timers;
mod validate;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

pub use conversation::admission_preview::AdmissionPreview;
pub use conversation::fast_path::MessageEnvelope;
pub use moves::{MoveRefusal, ShardMove};
pub use numbers::{CLOCK_ORIGIN_MS, TIMELINES_SINCE};
pub use platform::import::{validate_contact_import, validate_import};
pub use report::{ConversationSummary, RecentReport, WaitingClass};
pub use restored::{DUE_REMOVALS, REMOVAL_COLLECTIONS};
pub use rows::agent::{AgentView, StreamGap};
pub use rows::change_log::{Change, ChangeCursor, ChangeLog};
pub use rows::index::PhaseCounts;
pub use rows::settings_version::SettingsVersion;
pub use rows::tenant::Tenant;
pub use snapshot::CapturedState;

use self::config::{calendar, policy, put};
use self::conversation::{
    close, eviction, message, offer, participants, rating, relax, reroute, snooze, start, transfer,
};
use self::platform::{
    bot_turn, contacts, erasure, features, files, handoff, holds, inbound, mentions, outbound, redaction, resources,
};
use self::rows::conversation::{Conversation, Stage};
use self::rows::{index, tenant};
use crate::command::{COMMAND_SCHEMA, Command, Envelope, IdempotencyKey, Principal};
use crate::event::audit;
use crate::event::feed::FeedItem;
use crate::event::{Actor, Event, Receipt, TenantEvent};
use crate::ids::{Millis, TenantId};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::Classification;
use crate::util::known_bugs;
use draft::{Changes, Draft, LogPosition};
use idempotency::CommandFingerprint;

/// The replicated state machine of one shard, which holds the queues, agents and conversations of the shard's tenants.
///
/// # Examples
///
/// A customer starts a conversation. The queue manager observes the resulting events and decides to offer it to an
/// agent:
///
/// ```
/// use std::collections::BTreeMap;
///
/// use routing::command::{COMMAND_SCHEMA, Command, Envelope, PresenceChange};
/// use routing::ids::{AgentId, Channel, ConversationId, CustomerId, QueueId, TenantId};
/// use routing::queue_manager::QueueManager;
/// use routing::settings::{AgentSettings, Capacity, ChannelCapacity, Classification, Membership, QueueSettings};
/// use routing::state::State;
/// use routing::view::Views;
///
/// let (queue, mia, chat) = (QueueId(1), AgentId(1), Channel("chat".into()));
/// let two_chats = ChannelCapacity { concurrent_max: 2, cost: 1, exclusive: false, interruptible: false };
/// let capacity = Capacity { total: 2, channels: BTreeMap::from([(chat.clone(), two_chats)]), ..Capacity::default() };
/// let queues = Membership::plain([queue]);
/// let log = [
///     Command::PutTenant { name: "shop".into() },
///     Command::PutQueue { queue, settings: QueueSettings::named("support") },
///     Command::PutAgent { agent: mia, settings: AgentSettings { name: "mia".into(), queues, capacity, ..AgentSettings::default() } },
///     Command::SignIn { agent: mia, presence: PresenceChange::Available },
///     Command::StartConversation {
///         conversation: ConversationId(1),
///         channel: chat,
///         customer: CustomerId("hana".into()),
///         attributes: BTreeMap::new(),
///         tags: Default::default(),
///         classification: Classification { queues: vec![queue], ..Classification::default() },
///         message: None,
///         schedule: None,
///         callback: None,
///     },
/// ];
///
/// let (mut state, mut manager) = (State::new(), QueueManager::new(Views::default()));
/// let now_ms = 1_000;
/// for (index, command) in (1..).zip(log) {
///     let envelope = Envelope { schema: COMMAND_SCHEMA, tenant: TenantId(1), key: None, command };
///     let mut events = Vec::new();
///     state.apply(index, now_ms, &envelope, &mut events)?;
///     events.iter().for_each(|emitted| manager.observe(index, &emitted.event));
/// }
/// let decisions = manager.decide(now_ms, 10);
/// assert!(matches!(decisions[0].command, Command::Offer { agent, .. } if agent == mia));
/// # Ok::<(), routing::rejection::Rejection>(())
/// ```
#[derive(Debug, Default)]
pub struct State {
    tenants: BTreeMap<TenantId, Tenant>,
    /// The tenants that are frozen or still arriving during a move between shards.
    parked: BTreeMap<TenantId, Tenant>,
    moves: BTreeMap<TenantId, ShardMove>,
    /// The index of the last applied log entry.
    index: u64,
    at_ms: Millis,
    digest: u64,
    /// The version of the replicated log's command format that is enabled. The default, 0, is treated as version 1.
    version: u16,
    /// An empty buffer for a command's events, which is reused to avoid an allocation.
    scratch: Vec<Event>,
}

impl State {
    /// Creates an empty state with no tenants.
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies one command from the log entry at `index` and appends the resulting events to `events`.
    ///
    /// `at_ms` is the entry's timestamp in Unix milliseconds. It is clamped so that the state's clock never goes
    /// backward. A retry with the same idempotency key returns the original receipt and emits no events.
    ///
    /// # Errors
    ///
    /// Returns a [`Rejection`] if the command is invalid or not allowed in the current state. All replicas return the
    /// same rejection. No events are appended, and only the clock, the applied index and the digest change.
    pub fn apply(
        &mut self,
        index: u64,
        at_ms: Millis,
        envelope: &Envelope,
        events: &mut Vec<TenantEvent>,
    ) -> Result<Receipt, Rejection> {
        self.step(index, at_ms, events, |state, events| {
            state.apply_stamped(envelope, events)
        })
    }

    /// Works like [`Self::apply`] for a message, with the same result, events and digest. The body is taken out of
    /// `message`, and usually moves into its event without a copy.
    ///
    /// # Errors
    ///
    /// Returns the [`Rejection`] that [`Self::apply`] would return.
    pub fn apply_message(
        &mut self,
        index: u64,
        at_ms: Millis,
        message: &mut MessageEnvelope,
        events: &mut Vec<TenantEvent>,
    ) -> Result<Receipt, Rejection> {
        self.step(index, at_ms, events, |state, events| {
            let tenant = message.tenant;
            let rows = state.tenants.get_mut(&tenant).ok_or(Rejection::UnknownTenant)?;
            let Some(receipt) = rows.take_message(message, (state.at_ms, state.version), &mut state.scratch) else {
                return state.apply_stamped(&message.take_envelope(), events);
            };
            rows.grow_feed(&state.scratch, receipt.at_ms);
            events.extend(state.scratch.drain(..).map(|event| TenantEvent { tenant, event }));
            Ok(receipt)
        })
    }

    /// Advances the clock and the applied index, calls `apply`, and adds its result and events to the digest.
    fn step(
        &mut self,
        index: u64,
        at_ms: Millis,
        events: &mut Vec<TenantEvent>,
        apply: impl FnOnce(&mut Self, &mut Vec<TenantEvent>) -> Result<Receipt, Rejection>,
    ) -> Result<Receipt, Rejection> {
        self.at_ms = self.at_ms.max(at_ms);
        if known_bugs::is_injected("routing::clock_unclamped") {
            self.at_ms = at_ms; // injected bug, used to verify the tests
        }
        if known_bugs::is_injected("routing::diverges") && self.scratch.capacity() == 0 {
            self.digest = 0; // injected bug: the result depends on data that is not in snapshots
        }
        self.index = self.index.max(index);
        let emitted = events.len();
        let result = apply(self, events);
        let new = (index, self.at_ms, &result, &events[emitted..]);
        self.digest = digest::chain(self.digest, &new);
        result
    }

    fn apply_stamped(&mut self, envelope: &Envelope, events: &mut Vec<TenantEvent>) -> Result<Receipt, Rejection> {
        if envelope.schema != COMMAND_SCHEMA {
            return Err(Rejection::UnsupportedVersion(envelope.schema));
        }
        if matches!(envelope.command, Command::PutTenant { .. }) && !self.tenants.contains_key(&envelope.tenant) {
            // Renaming a tenant that is moving, or has left, must not create a second one.
            let known = self.moves.get(&envelope.tenant);
            if known.is_some_and(|known| !known.is_settled() || !known.retired.is_empty()) {
                return Err(Rejection::UnknownTenant);
            }
            return self.create_tenant(envelope, events);
        }
        let mut moment = self.moment();
        let tenant = self.tenants.get_mut(&envelope.tenant).ok_or(Rejection::UnknownTenant)?;
        moment.index = tenant.residence().position(moment.index);
        if matches!(envelope.command, Command::DeleteTenant) {
            let (receipt, _) = decide(tenant, moment, envelope, Vec::new())?;
            self.tenants.remove(&envelope.tenant);
            return Ok(receipt);
        }
        if let Some(first) = envelope
            .key
            .as_ref()
            .map(|key| tenant.answer(key, &envelope.command, moment.at_ms))
            .transpose()?
            .flatten()
            // Injected bug, used to verify the tests.
            .filter(|_| !known_bugs::is_injected("routing::repeat_done_again"))
        {
            return Ok(first);
        }
        let replaced = match &envelope.command {
            Command::PutAgent { agent, .. } => tenant.agent(*agent).map(|view| view.settings),
            _ => None,
        };
        let mut emitted = std::mem::take(&mut self.scratch);
        let receipt = match tenant.apply_fast_path(&envelope.command, (moment.at_ms, moment.version), &mut emitted) {
            Some(receipt) => receipt,
            None => {
                let decided = decide(tenant, moment, envelope, emitted);
                let (receipt, changes) = decided.map_err(|why| tenant.ask_for_restore(why, moment.at_ms))?;
                // A timer is proposed again until it fires, so it must not be rejected.
                if !matches!(envelope.command, Command::Fire { .. }) {
                    quotas::check(tenant, &changes)?;
                }
                if moment.version >= owners::LAST_OWNER_SINCE {
                    owners::check(tenant, &changes)?;
                }
                emitted = tenant.commit(changes);
                receipt
            }
        };
        self.scratch = finish(envelope, tenant, (&receipt, emitted), replaced.as_deref(), events);
        Ok(receipt)
    }

    /// Creates a new tenant by applying its first `PutTenant` command to an empty tenant.
    fn create_tenant(&mut self, envelope: &Envelope, events: &mut Vec<TenantEvent>) -> Result<Receipt, Rejection> {
        let mut tenant = Tenant::default();
        let (receipt, changes) = decide(&tenant, self.moment(), envelope, Vec::new())?;
        let emitted = tenant.commit(changes);
        finish(envelope, &mut tenant, (&receipt, emitted), None, events);
        self.tenants.insert(envelope.tenant, tenant);
        Ok(receipt)
    }

    fn moment(&self) -> LogPosition {
        LogPosition {
            index: self.index,
            at_ms: self.at_ms,
            version: self.version(),
        }
    }

    /// Enables a version of the replicated log's command format. Does nothing if a later version is already enabled.
    ///
    /// When a release changes how commands are applied, the new behavior must be conditional on this version. This
    /// makes all replicas switch to it at the same log index.
    pub fn enter(&mut self, version: u16) {
        if self.version < rows::settings_version::STORED_SINCE && version >= rows::settings_version::STORED_SINCE {
            for tenant in self.tenants.values_mut().chain(self.parked.values_mut()) {
                tenant.stored.settings_version = SettingsVersion::at(self.at_ms);
            }
        }
        self.version = self.version.max(version);
    }

    /// Returns the enabled version of the replicated log's command format, which is at least 1. See
    /// [`crate::command::VERSION`].
    pub fn version(&self) -> u16 {
        self.version.max(1)
    }

    /// Returns the latest timestamp of any applied command, in Unix milliseconds. It never decreases.
    pub fn at_ms(&self) -> Millis {
        self.at_ms
    }

    /// Returns the index of the last applied log entry.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Returns a running hash of the index, timestamp, result and events of every applied command, including message
    /// bodies. Replicas that applied the same log have the same digest.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns a hash of the entire serialized state. The cost is proportional to the size of the state.
    pub fn full_hash(&self) -> u64 {
        let mut hash = digest::HashWriter(xxhash_rust::xxh3::Xxh3::new());
        // Writing to a hasher cannot fail. If encoding failed, all replicas would still hash the same prefix.
        let _ = self.capture().write(&mut hash);
        hash.0.digest()
    }

    /// Returns a hash of the tenants' data, excluding the state machine's clock, applied log index and running digest.
    /// A rejected command does not change this hash.
    pub fn rows_hash(&self) -> u64 {
        let mut hash = digest::HashWriter(xxhash_rust::xxh3::Xxh3::new());
        let _ = CapturedState {
            index: 0,
            at_ms: 0,
            digest: 0,
            ..self.capture()
        }
        .write(&mut hash);
        hash.0.digest()
    }

    /// Takes a point-in-time snapshot that shares its rows with the live state. This takes about a millisecond for a
    /// million conversations.
    pub fn capture(&self) -> CapturedState {
        let capture = |(id, tenant): (&TenantId, &Tenant)| (*id, tenant.stored.as_captured());
        CapturedState {
            tenants: self.tenants.iter().map(capture).collect(),
            parked: self.parked.iter().map(capture).collect(),
            moves: self.moves.clone(),
            index: self.index,
            at_ms: self.at_ms,
            digest: self.digest,
            version: self.version(),
        }
    }

    /// Works like [`Self::capture`], but includes only one tenant and no moves.
    pub fn capture_tenant(&self, tenant: TenantId) -> CapturedState {
        let mut captured = self.capture();
        captured.tenants.retain(|(id, _)| *id == tenant);
        captured.parked.clear();
        captured.moves.clear();
        captured
    }

    /// Restores a state from a snapshot written by [`CapturedState::write`].
    ///
    /// # Errors
    ///
    /// Returns any I/O error from the reader, or `InvalidData` if the input is not a complete snapshot of a supported
    /// version.
    pub fn read(from: &mut dyn io::Read) -> io::Result<Self> {
        let CapturedState {
            tenants,
            parked,
            moves,
            index,
            at_ms,
            digest,
            version,
        } = snapshot::read(from)?;
        let indexed = |(id, stored)| (id, Tenant::of(stored));
        Ok(Self {
            tenants: tenants.into_iter().map(indexed).collect(),
            parked: parked.into_iter().map(indexed).collect(),
            moves,
            index,
            at_ms,
            digest,
            version,
            scratch: Vec::new(),
        })
    }

    /// Removes all tenants except `tenant`. Use this only on a copy of the state, because [`Self::digest`] still
    /// includes the commands of the removed tenants.
    pub fn retain_only_tenant(&mut self, tenant: TenantId) {
        self.tenants.retain(|id, _| *id == tenant);
        self.parked.retain(|id, _| *id == tenant);
        self.moves.retain(|id, _| *id == tenant);
    }

    /// Returns all tenants in ID order.
    pub fn tenants(&self) -> impl Iterator<Item = (TenantId, &Tenant)> {
        self.tenants.iter().map(|(id, tenant)| (*id, tenant))
    }

    /// Returns the tenant with the given ID, or `None` if it is not in this shard.
    pub fn tenant(&self, id: TenantId) -> Option<&Tenant> {
        self.tenants.get(&id)
    }
}

#[cfg(test)]
impl State {
    /// Returns a tenant mutably, so that tests can modify or corrupt it directly.
    pub(crate) fn tenant_mut(&mut self, id: TenantId) -> Option<&mut Tenant> {
        self.tenants.get_mut(&id)
    }
}

/// Completes a committed command: stores its receipt for idempotent retries, and updates the event feed and the audit
/// log. Moves the command's events to `events`, and returns the emptied buffer for reuse. `replaced` holds the agent
/// settings that the command overwrote, if any.
fn finish(
    envelope: &Envelope,
    tenant: &mut Tenant,
    (receipt, mut emitted): (&Receipt, Vec<Event>),
    replaced: Option<&crate::settings::AgentSettings>,
    events: &mut Vec<TenantEvent>,
) -> Vec<Event> {
    match &envelope.key {
        Some(key) if key.is_opaque() => tenant.stored.request_results.insert(key, receipt),
        Some(key) => tenant.remember(key, (receipt, CommandFingerprint::of(&envelope.command)), &mut emitted),
        None => {}
    }
    tenant.grow_feed(&emitted, receipt.at_ms);
    let mut actions = audit::actions(envelope.command.inner(), &emitted);
    if let (Command::PutAgent { agent, settings }, Some(before)) = (&envelope.command, replaced) {
        actions.extend(audit::membership_changes(*agent, before, settings));
    }
    if !actions.is_empty() {
        let chain = Arc::make_mut(&mut tenant.stored.audit);
        emitted.extend(chain.note(actions, envelope, receipt.at_ms));
    }
    events.extend(emitted.drain(..).map(|event| TenantEvent {
        tenant: envelope.tenant,
        event,
    }));
    emitted
}

/// Executes a command without modifying the tenant, and returns the receipt and the changes to commit. `room` is an
/// empty buffer for the events.
fn decide(
    tenant: &Tenant,
    moment: LogPosition,
    envelope: &Envelope,
    room: Vec<Event>,
) -> Result<(Receipt, Changes), Rejection> {
    let by = envelope.key.as_ref().map(|key| &key.principal);
    let mut draft = Draft::new(tenant, moment, by, room);
    // The consequences, such as resuming another conversation, have no actor.
    let receipt = draft.acting(Actor::of(&envelope.command), |d| execute(d, &envelope.command))?;
    Ok((receipt, consequences::follow(draft)?))
}

/// Passes a command to its handler.
fn execute(d: &mut Draft<'_>, command: &Command) -> Result<Receipt, Rejection> {
    match command {
        Command::PutTenant { name } => put::tenant(d, name),
        Command::SetQuotas { quotas } => {
            d.changes.quotas = Some(*quotas);
            Ok(d.receipt())
        }
        // The caller removes the tenant.
        Command::DeleteTenant => Ok(d.receipt()),
        Command::PutQueue { queue, settings } => put::queue(d, *queue, settings),
        Command::RemoveQueue { queue } => put::remove_queue(d, *queue),
        Command::PutSkill { skill, description } => put::skill(d, skill, description),
        Command::RemoveSkill { skill } => put::remove_skill(d, skill),
        Command::PutAgent { agent, settings } => put::agent(d, *agent, settings),
        Command::SetAgentDisabled { agent, disabled } => conversation::assignment::set_disabled(d, *agent, *disabled),
        Command::RemoveAgent { agent } => put::remove_agent(d, *agent),
        Command::PutRules { rules, fallback } => put::rules(d, rules, fallback.as_ref()),

        Command::StartConversation {
            conversation,
            channel,
            customer,
            attributes,
            tags,
            classification,
            message,
            schedule,
            callback,
        } => {
            let newcomer = start::NewConversation {
                id: *conversation,
                channel,
                customer,
                attributes,
                tags,
                classification,
                schedule: schedule.as_ref(),
                callback: callback.as_deref(),
                recipient: None,
            };
            start::start(d, newcomer, message.as_ref())
        }
        Command::PostMessage {
            conversation,
            author,
            body,
        } => message::message(d, *conversation, author, body),
        Command::PostNote { conversation, by, body } => message::note(d, *conversation, by, body),
        Command::MarkRead {
            conversation,
            reader,
            seq,
        } => message::read(d, *conversation, *reader, *seq),
        Command::SetAttributes {
            conversation,
            attributes,
        } => message::attributes(d, *conversation, attributes),
        Command::Pause {
            conversation,
            agent,
            epoch,
        } => transfer::pause(d, *conversation, *agent, *epoch),
        Command::Resume { conversation, by } => transfer::resume(d, *conversation, by),
        Command::Close {
            conversation,
            by,
            disposition,
            resolved,
        } => close::close(d, *conversation, by, disposition.as_deref(), *resolved),
        Command::Reopen { conversation, by } => close::reopen(d, *conversation, by),
        Command::Reroute {
            conversation,
            classification,
        } => reroute::reroute(d, *conversation, classification.as_ref()),
        Command::Restore {
            conversation,
            record,
            attributes,
            features,
            read_at_ms,
        } => eviction::restore(d, *conversation, (record, attributes, features), *read_at_ms),
        Command::SkipRestore { conversation } => Ok(eviction::skip_restore(d, *conversation)),
        Command::CustomerLeft { conversation } => start::customer_left(d, *conversation),
        Command::CustomerReturned { conversation } => start::customer_returned(d, *conversation),
        Command::CustomerConnected { conversation } => start::customer_connected(d, *conversation),
        Command::OverrideConversation {
            conversation,
            by,
            change,
        } => transfer::change(d, *conversation, by, change),
        Command::Transfer {
            conversation,
            by,
            epoch,
            target,
            supervising,
        } => transfer::transfer(d, *conversation, *by, *epoch, target, *supervising),
        Command::Pull {
            conversation,
            agent,
            supervising,
        } => offer::pull(d, *conversation, *agent, *supervising),
        Command::AssignManually {
            conversation,
            agent,
            by,
        } => conversation::assignment::assign_manually(d, *conversation, *agent, by),

        Command::SignIn { agent, presence } => presence::sign_in(d, *agent, presence),
        Command::SignOut { agent } => presence::sign_out(d, *agent),
        Command::SetPresence { agent, presence } => presence::change(d, *agent, presence),
        Command::ConnectionsLost { agent } => presence::lost(d, *agent),
        Command::ConnectionsBack { agent } => presence::back(d, *agent),
        Command::AcceptOffer {
            conversation,
            agent,
            epoch,
        } => offer::accept(d, *conversation, *agent, *epoch),
        Command::DeclineOffer {
            conversation,
            agent,
            epoch,
            reason,
        } => offer::decline(d, *conversation, *agent, *epoch, reason),
        Command::FinishWrapUp {
            conversation,
            agent,
            epoch,
            disposition,
        } => close::finish_wrap_up(d, *conversation, *agent, *epoch, disposition.as_deref()),
        Command::ExtendWrapUp {
            conversation,
            agent,
            epoch,
            by_ms,
        } => close::extend_wrap_up(d, *conversation, *agent, *epoch, *by_ms),

        Command::Offer {
            conversation,
            agent,
            explanation,
        } => offer::offer(d, *conversation, *agent, explanation),
        Command::Fire { timer } => timers::fire(d, *timer),
        Command::OfferToMany {
            conversation,
            agents,
            explanation,
        } => offer::offer_to_many(d, *conversation, agents, explanation),
        Command::ShareRing {
            queue,
            ring,
            shared,
            why,
        } => relax::share_ring(d, *queue, *ring, *shared, why),

        Command::ActivatePolicy {
            policy,
            expected,
            by,
            note,
        } => policy::activate(d, policy, *expected, by, note),
        Command::PutRouting { settings } => policy::put_routing(d, settings),
        Command::PutCalendar { calendar, given } => calendar::put(d, *calendar, given),
        Command::RemoveCalendar { calendar } => calendar::remove(d, *calendar),
        Command::ExtendCalendar {
            calendar,
            version,
            hours,
            covered_until_ms,
        } => calendar::extend(d, *calendar, *version, hours, *covered_until_ms),
        Command::ExtendDays { starts_ms } => policy::extend_days(d, starts_ms),

        Command::Invite {
            conversation,
            by,
            epoch,
            agent,
            role,
        } => participants::invite(d, *conversation, (*by, *epoch), *agent, *role),
        Command::AnswerInvitation {
            conversation,
            agent,
            accept,
        } => participants::answer(d, *conversation, *agent, *accept),
        Command::JoinAs {
            conversation,
            agent,
            role,
        } => participants::join_as(d, *conversation, *agent, *role),
        Command::LeaveConversation { conversation, agent } => participants::leave(d, *conversation, *agent),
        Command::RemoveParticipant {
            conversation,
            by,
            epoch,
            agent,
        } => participants::remove(d, *conversation, (*by, *epoch), *agent),
        Command::CompleteTransfer {
            conversation,
            by,
            epoch,
            to,
        } => participants::complete_transfer(d, *conversation, (*by, *epoch), *to),
        Command::PostWhisper {
            conversation,
            agent,
            body,
        } => participants::whisper(d, *conversation, *agent, body),

        Command::Schedule {
            conversation,
            by,
            schedule,
        } => snooze::snooze_until(d, *conversation, by, schedule),
        Command::CancelSchedule { conversation, by } => snooze::cancel(d, *conversation, by),
        Command::RequestCallback {
            conversation,
            by,
            contact,
        } => snooze::request_callback(d, *conversation, by, contact),
        Command::Rate {
            conversation,
            rating,
            comment,
        } => rating::rate(d, *conversation, *rating, comment.as_deref()),
        Command::SetRatingExcluded { conversation, excluded } => rating::set_excluded(d, *conversation, *excluded),
        Command::ChangeResources { changes, by, note } => resources::change(d, changes, by, note),
        Command::Checkpoint {
            resource,
            slot,
            expected,
            content,
        } => resources::checkpoint(d, resource, *slot, *expected, content),
        Command::UpdateContacts { updates, by } => contacts::update(d, updates, by),
        Command::Identify { visitor, customer } => contacts::identify(d, visitor, customer),
        Command::BeginFile {
            file,
            conversation,
            by,
            name,
            bytes,
            role,
        } => files::begin(d, *file, *conversation, by, (name, *bytes), role),
        Command::StoreFile(file) => files::store(d, file),
        Command::AppendFile { file, offset, content } => files::append(d, *file, *offset, content),
        Command::FinishFile {
            file,
            media_type,
            sha256,
            elsewhere,
        } => files::finish(d, *file, media_type, (*sha256, *elsewhere)),
        Command::RemoveFile { file } => Ok(files::cancel(d, *file)),
        Command::DeleteFile { file, by } => files::delete(d, *file, by),
        Command::ReleaseFiles { files } => files::release(d, files),
        Command::Redact(request) => redaction::redact(d, request),
        Command::Revise(request) => redaction::revise(d, request),
        Command::PlaceHold {
            target,
            reason,
            customers,
            conversations,
            by,
        } => holds::place(d, target, reason, (customers, conversations), by),
        Command::ReleaseHold { target, by } => holds::release(d, target, by),
        Command::UpdateArchive { add, remove, rekeyed } => platform::archive::update(d, add, remove, rekeyed),
        Command::Import(batch) => platform::import::import(d, batch),
        Command::WriteRecords(write) => platform::records::write(d, write),
        Command::Transaction(transaction) => platform::transaction::apply(d, transaction, execute),
        Command::CountRepeats(batch) => report::count_repeats(d, batch),
        Command::InitializeKeys { seed } => erasure::initialize_keys(d, *seed),
        Command::Erase {
            conversations,
            customers,
            by,
        } => erasure::erase_listed(d, conversations, customers, by),
        Command::PurgeBefore { rule, before_ms } => erasure::purge_older_than(d, *rule, *before_ms),
        Command::RecordView { conversation, by } => participants::record_view(d, *conversation, by),
        Command::RecordChange { did, to, by } => put::note_change(d, did, to, by),
        Command::Mention {
            conversation,
            agent,
            body,
            recipients,
        } => mentions::mention(d, *conversation, *agent, (body, recipients)),
        Command::PutView { agent, view, saved } => platform::saved_views::put(d, *agent, *view, saved.as_ref()),
        Command::ChangeGrant {
            conversation,
            grantee,
            expires_at_ms,
        } => features::change_grant(d, *conversation, *grantee, *expires_at_ms),
        Command::Ticket(command) => conversation::ticket::apply(d, command),
        Command::Privacy(command) => platform::privacy::apply(d, command),
        Command::MarkMentionsSeen { agent, until } => mentions::seen(d, *agent, *until),
        Command::RequestHuman { conversation } => handoff::request(d, *conversation),
        Command::ReceiveMessage {
            from,
            claim,
            provider,
            thread,
            continues_recent,
            is_opt_out,
            conversation,
            channel,
            customer,
            attributes,
            classification,
            body,
            chat,
        } => {
            let newcomer = start::NewConversation {
                id: *conversation,
                channel,
                customer,
                attributes,
                tags: &BTreeSet::new(),
                classification,
                schedule: None,
                callback: None,
                recipient: None,
            };
            let (provider, thread, continues_recent) = (*provider, *thread, *continues_recent);
            let received = inbound::Received {
                from,
                claim: claim.as_deref(),
                provider,
                thread,
                continues_recent,
                is_opt_out: *is_opt_out,
                body,
                chat: chat.as_deref(),
            };
            inbound::receive(d, newcomer, &received)
        }
        Command::ChangeTags {
            conversation,
            add,
            remove,
        } => features::change_tags(d, *conversation, add, remove),
        Command::SetExternalParticipant {
            conversation,
            name,
            contact,
        } => features::set_external_participant(d, *conversation, name, contact.as_ref()),
        Command::SetPushSubscription { conversation, change } => {
            features::set_push_subscription(d, *conversation, change)
        }
        Command::UpdateConversation {
            conversation,
            editor,
            update,
        } => conversation::update::update(d, *conversation, editor, update),
        Command::MergeConversations {
            conversation,
            source,
            editor,
        } => conversation::merge::merge(d, *conversation, *source, editor),
        Command::Automation(command) => platform::automation::apply(d, command),
        Command::ApplyTurn(turn) => bot_turn::take(d, turn),
        Command::StartOutbound(start) => outbound::start(d, start),
        Command::SendEmail(request) => platform::send_email::send(d, request),
        Command::RecordEmail(request) => platform::send_email::record(d, request),
        Command::RecordChatEvent(request) => platform::chat::record_event(d, request),
        Command::FailDownload {
            conversation,
            file,
            reason,
        } => platform::downloads::fail(d, *conversation, *file, reason),
        Command::ChangeChannel(change) => platform::channel_change::change(d, change),
        Command::UpdateDelivery { sent, status } => platform::delivery_status::update_delivery_status(d, sent, status),
        Command::BeginOutbound {
            to,
            conversation,
            channel,
            customer,
            attributes,
            queue,
            body,
            reply_window_ms,
            pace_ms,
        } => {
            let newcomer = start::NewConversation {
                id: *conversation,
                channel,
                customer,
                attributes,
                tags: &BTreeSet::new(),
                classification: &Classification {
                    queues: vec![*queue],
                    priority: limits::PRIORITY_DEFAULT,
                    ..Classification::default()
                },
                schedule: None,
                callback: None,
                recipient: None,
            };
            let (queue, reply_window_ms, pace_ms) = (*queue, *reply_window_ms, *pace_ms);
            let message = outbound::Outbound {
                to,
                queue,
                body,
                reply_window_ms,
                pace_ms,
            };
            outbound::begin(d, newcomer, &message)
        }
    }
}

impl Tenant {
    /// Counts the items that a command's events add to the event feed.
    fn grow_feed(&mut self, emitted: &[Event], at_ms: Millis) {
        let fed = emitted.iter().filter(|event| FeedItem::exists_for(event)).count() as u64;
        if fed > 0 {
            Arc::make_mut(&mut self.stored.feed).grow(fed, at_ms);
        }
    }

    /// Replaces the rejection for a missing conversation with one that asks for a restore. The state does not know
    /// which conversations are stored, only which are erased.
    fn ask_for_restore(&self, why: Rejection, at_ms: Millis) -> Rejection {
        match why {
            Rejection::UnknownConversation(conversation) if !self.keys().is_erased(conversation) => {
                Rejection::Evicted { conversation, at_ms }
            }
            other => other,
        }
    }

    /// Returns the receipt of the command that was applied under an opaque key, unless it has expired at `at_ms`.
    ///
    /// # Errors
    /// Returns [`Rejection::KeyReused`] if the key belongs to a different request.
    pub fn request_result(&self, key: &IdempotencyKey, at_ms: Millis) -> Result<Option<Receipt>, Rejection> {
        self.stored.request_results.get(key, at_ms)
    }

    /// Returns the original receipt if a command with this idempotency key was already applied.
    fn answer(&self, key: &IdempotencyKey, command: &Command, at_ms: Millis) -> Result<Option<Receipt>, Rejection> {
        if key.is_opaque() {
            return self.request_result(key, at_ms);
        }
        match self.stored.windows.get(&(key.principal.clone(), key.instance)) {
            Some(window) => match window.answer(key.number, || CommandFingerprint::of(command))? {
                // The window may have started over after a skipped restore.
                None if key.number < window.newest() && self.is_skipped_retry(key, at_ms) => {
                    Err(Rejection::TooOld { number: key.number })
                }
                answer => Ok(answer),
            },
            None => match self.evicted_with_window(key, at_ms) {
                Some(conversation) => Err(Rejection::Evicted { conversation, at_ms }),
                None => Ok(None),
            },
        }
    }

    fn remember(
        &mut self,
        key: &IdempotencyKey,
        (receipt, planned): (&Receipt, CommandFingerprint),
        emitted: &mut Vec<Event>,
    ) {
        let window = (key.principal.clone(), key.instance);
        let remember = |row: &mut idempotency::Window| row.remember(key.number, receipt, planned);
        if self.stored.windows.get_mut(&window).map(remember).is_none() {
            self.evict_windows_of(&key.principal);
            self.stored.windows.change(window, remember);
        }
        if self.stored.expire_at_ms.is_none() {
            self.stored.expire_at_ms = Some(idempotency::expire_at_ms(receipt.at_ms));
            emitted.extend(idempotency::expiry_timer(self.stored.expire_at_ms).map(Event::TimerSet));
        }
    }

    /// Discards the idempotency records of a caller's least recently used client instance, to make room for a new
    /// instance. Does nothing if the caller (`principal`) is below the instance limit. Each caller has its own limit,
    /// so one caller cannot evict another's records.
    fn evict_windows_of(&mut self, principal: &Principal) {
        let theirs = self.stored.windows_of(principal);
        let theirs: Vec<_> = theirs.map(|(key, window)| (window.last_used_ms, key.1)).collect();
        if theirs.len() >= limits::WINDOWS_PER_PRINCIPAL_MAX
            && let Some((_, instance)) = theirs.iter().min()
        {
            self.stored.windows.remove(&(principal.clone(), *instance));
        }
    }

    /// Builds a tenant from its stored rows and rebuilds its indexes.
    fn of(mut stored: tenant::TenantRows) -> Self {
        let mut index = index::Index::default();
        let ids: Vec<_> = stored.conversations.iter().map(|(id, _)| *id).collect();
        for id in ids {
            let Some(row) = stored.conversations.get(&id) else {
                continue;
            };
            let mut row = Conversation::clone(row);
            row.channel = index.channels.share(row.channel);
            row.rule = row.rule.map(|rule| index.rules.share(rule));
            row.attributes = index.attributes(row.attributes);
            row.needs = index.needs.share(row.needs);
            // Injected bug, used to verify the tests.
            if row.stage != Stage::Waiting || !known_bugs::is_injected("routing::index_not_rebuilt") {
                index.conversation(None, Some(&row));
            }
            stored.conversations.put(id, Arc::new(row));
        }
        for (id, row) in stored.agents.iter() {
            index.agent(*id, None, Some(row));
        }
        for (id, row) in &stored.queues {
            index.queue(*id, None, Some(row));
        }
        Self {
            stored,
            index,
            changes: ChangeLog::default(),
        }
    }
}

const _: () = assert!(
    limits::ESCALATIONS_MAX <= u8::BITS as usize,
    "completed escalation steps must fit in a u8 bit mask"
);
