//! Computes KPIs and routing statistics from the changes that each command makes. See [`crate::report`] for the
//! definitions of the metrics.
//!
//! [`fold`] runs after a command has succeeded and before its changes are stored. It sees each conversation and agent
//! before and after the command, and the command's events. Command handlers therefore need no reporting code.

mod counters;
mod learned;
mod leg;
mod live;
mod meter;
mod past;
mod repeats;
mod summary;
mod tally;
mod undo;
mod visit;
mod waits;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use leg::Leg;
pub use live::{RecentReport, WaitingClass};
pub(crate) use meter::Meter;
pub(crate) use past::measure_past;
pub(crate) use repeats::count_repeats;
pub use summary::ConversationSummary;
pub(crate) use undo::Closure;
pub(crate) use waits::PackedWaits;

use super::draft::{Changes, Draft};
use super::rows::agent::Agent;
use super::rows::conversation::{Conversation, Stage};
use super::rows::queue::Queue;
use super::rows::tenant::{CalendarRow, TenantRows};
use crate::command::{Due, Timer};
use crate::event::{CloseOutcome, Event, Receipt};
use crate::ids::{AgentId, CalendarId, ConversationId, Millis, QueueId};
use crate::limits;
use crate::platform::keys::Keys;
use crate::platform::repeats::RepeatProgress;
use crate::rejection::Rejection;
use crate::report::{Metrics, QUARTER_HOUR_MS, RowKey, Subject, quarter_hour_of};
use crate::settings::RoutingSettings;
use crate::util::chunked_map::ChunkedMap;

/// A tenant's recent KPI metrics, and the running measurements needed to keep them up to date.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// The time at which the current 15-minute reporting interval ends, or `None` if there is nothing to report.
    pub due_ms: Option<Millis>,
    /// The metrics by 15-minute interval and subject, such as a queue or an agent. This holds the current and recent
    /// intervals, plus late updates to older ones.
    pub rows: ChunkedMap<RowKey, Metrics>,
    /// The time-tracking state of each agent who is signed in or still handling conversations.
    pub meters: ChunkedMap<AgentId, Meter>,
    /// How far repeat contacts have been counted.
    pub repeats: RepeatProgress,
    /// For each queue, the total time that customers have waited since the last abandonment, in milliseconds. It is
    /// used to estimate how long customers wait before giving up.
    pub waited_ms: BTreeMap<QueueId, u64>,
}

impl Report {
    fn is_empty(&self) -> bool {
        self.rows.len() == 0 && self.meters.len() == 0
    }

    /// Returns the timer that ends the current 15-minute interval, if one is needed.
    pub(crate) fn timer(&self) -> Option<Due> {
        self.due_ms.map(|at_ms| Due {
            at_ms,
            timer: Timer::QuarterHour,
        })
    }
}

/// Handles the timer that ends a 15-minute reporting interval. [`fold`] does the actual work.
pub(crate) fn quarter_hour(d: &mut Draft<'_>) -> Result<Receipt, Rejection> {
    d.must_be_due(d.stored().report.due_ms)?;
    d.end_interval();
    Ok(d.receipt())
}

/// The context for adding one command's changes to the report.
struct ReportFold<'a> {
    at_ms: Millis,
    report: &'a mut Report,
    /// The agents as they were before the command.
    agents: &'a ChunkedMap<AgentId, Agent>,
    queues: &'a BTreeMap<QueueId, Arc<Queue>>,
    calendars: &'a BTreeMap<CalendarId, Arc<CalendarRow>>,
    routing: &'a RoutingSettings,
    keys: &'a Keys,
    changes: &'a mut Changes,
    events: &'a [Event],
    /// The outcomes of the conversations that this command closed.
    outcomes: BTreeMap<ConversationId, CloseOutcome>,
    /// The agents whose time metrics have already been brought up to date for this command.
    met: BTreeSet<AgentId>,
    /// The events generated while updating the metrics. This excludes the `ReportClosed` events for metrics that are
    /// evicted from memory.
    emitted: Vec<Event>,
}

/// Updates the tenant's KPI metrics to reflect a command's changes.
///
/// This may also modify `changes`, by updating queue and agent statistics and each conversation's assignment
/// measurements. Old metrics that are evicted from memory are appended to `events`.
pub(crate) fn fold(stored: &mut TenantRows, changes: &mut Changes, events: &mut Vec<Event>) {
    let TenantRows {
        report,
        conversations,
        agents,
        queues,
        calendars,
        routing,
        keys,
        ..
    } = stored;
    let moved: Vec<ConversationId> = changes
        .conversations
        .iter()
        .filter(|(id, after)| {
            let is_reported = (changes.answers.iter())
                .any(|(answered, answer)| answered == *id && answer.first_response_ms.is_some())
                || events.iter().filter_map(closed).any(|(closed, _)| closed == **id)
                || changes.merge.as_ref().is_some_and(|(target, _)| target == *id);
            let before = conversations.get(id).map(|row| &**row);
            moves(before, after.as_deref())
                || (is_reported && after.as_ref().is_some_and(|row| row.responses().is_some()))
        })
        .map(|(id, _)| *id)
        .collect();
    let has_counted_events = events.iter().any(counters::counts) || !changes.ratings.is_empty();
    if moved.is_empty() && changes.agents.is_empty() && !has_counted_events && !changes.interval_ended {
        return;
    }
    let mut after = std::mem::take(&mut changes.conversations);
    let mut fold = ReportFold {
        at_ms: changes.at_ms,
        report,
        agents,
        queues,
        calendars,
        routing,
        keys,
        changes,
        events,
        outcomes: events.iter().filter_map(closed).collect(),
        met: BTreeSet::new(),
        emitted: Vec::new(),
    };
    fold.meet_changed_agents();
    for id in &moved {
        for row in [
            conversations.get(id).map(|row| &**row),
            after.get(id).and_then(Option::as_deref),
        ] {
            working(row).into_iter().for_each(|agent| fold.meet(agent));
        }
    }
    for id in moved {
        let before = conversations.get(&id).map(|row| &**row);
        let mut row = after.get_mut(&id).and_then(Option::as_mut).map(Arc::make_mut);
        let handled = fold.leg(before, row.as_deref_mut());
        let is_undo = match (before, row.as_deref_mut()) {
            (Some(before), Some(row)) => fold.track_closure(before, row, handled),
            _ => false,
        };
        if let Some(row) = &mut row {
            fold.record_closures(row);
        }
        fold.visit(before, row.as_deref_mut(), is_undo);
        fold.tally(before, row);
        fold.hold(before, after.get(&id).and_then(Option::as_deref));
    }
    for event in events.iter() {
        let row = |id: &ConversationId| match after.get(id) {
            Some(row) => row.as_deref(),
            None => conversations.get(id).map(|row| &**row),
        };
        fold.count_event(event, row);
    }
    for (id, rating) in std::mem::take(&mut fold.changes.ratings) {
        if let Some(Some(row)) = after.get(&id) {
            fold.count_rating(row, rating);
        }
    }
    fold.set_meters();
    if fold.changes.interval_ended {
        fold.end_interval();
    }
    for (queue, row) in &fold.changes.queues {
        if row.is_none() {
            fold.report.waited_ms.remove(queue);
        }
    }
    let (emitted, leaving) = (std::mem::take(&mut fold.emitted), fold.leaving());
    let (at_ms, over) = (fold.at_ms, fold.changes.interval_ended);
    if over || report.due_ms.is_none() {
        report.due_ms = (!report.is_empty()).then(|| quarter_hour_of(at_ms).saturating_add(QUARTER_HOUR_MS));
    }
    changes.conversations = after;
    events.extend(emitted);
    events.extend(leaving);
}

fn closed(event: &Event) -> Option<(ConversationId, CloseOutcome)> {
    match event {
        Event::Closed {
            conversation, outcome, ..
        } => Some((*conversation, *outcome)),
        _ => None,
    }
}

/// Returns whether a change to a conversation affects any metric. Most messages do not.
fn moves(before: Option<&Conversation>, after: Option<&Conversation>) -> bool {
    let (Some(a), Some(b)) = (before, after) else {
        return true;
    };
    a.stage != b.stage
        || a.queue != b.queue
        || a.answered != b.answered
        || a.since_ms != b.since_ms
        || a.extras != b.extras
        || a.waits() != b.waits()
        || a.is_unasked() != b.is_unasked()
        || tally::differs(a, b)
}

/// Returns the agents who are working on a conversation: the assignee, unless it is paused, and any consulting or
/// conferencing agents.
pub(crate) fn working(row: Option<&Conversation>) -> Vec<AgentId> {
    let Some(row) = row else { return Vec::new() };
    let owner = match row.stage {
        Stage::Assigned { agent, .. } | Stage::WrapUp { agent, .. } => Some(agent),
        _ => None,
    };
    let beside = row.extras.iter().flat_map(|extras| &extras.participants);
    let beside = beside.filter(|(_, role)| !role.supervises()).map(|(agent, _)| *agent);
    owner.into_iter().chain(beside).collect()
}

impl ReportFold<'_> {
    /// Applies `add` to the metrics of `subject` for the 15-minute interval that starts at `quarter_ms`. The metrics
    /// are created if they do not exist.
    fn book(&mut self, quarter_ms: Millis, subject: Subject, add: impl FnOnce(&mut Metrics)) {
        self.report.rows.change(RowKey { quarter_ms, subject }, add);
    }

    /// Applies `add` to the current 15-minute interval's metrics for the conversation's queue and, if given, for
    /// `agent`.
    fn book_work(&mut self, row: &Conversation, agent: Option<AgentId>, add: impl Fn(&mut Metrics)) {
        let quarter_ms = quarter_hour_of(self.at_ms);
        self.book_both(quarter_ms, row, agent, add);
    }

    fn book_both(
        &mut self,
        quarter_ms: Millis,
        row: &Conversation,
        agent: Option<AgentId>,
        add: impl Fn(&mut Metrics),
    ) {
        let (queue, channel) = (row.queue, row.reported_channel().clone());
        self.book(quarter_ms, Subject::Queue { queue, channel }, &add);
        if let Some(agent) = agent {
            let channel = row.reported_channel().clone();
            self.book(quarter_ms, Subject::Agent { agent, channel }, &add);
        }
    }

    /// Returns a queue with the command's changes applied.
    fn queue(&self, id: QueueId) -> Option<&Arc<Queue>> {
        match self.changes.queues.get(&id) {
            Some(changed) => changed.as_ref(),
            None => self.queues.get(&id),
        }
    }

    /// Returns an agent with the command's changes applied.
    fn agent(&self, id: AgentId) -> Option<&Agent> {
        match self.changes.agents.get(&id) {
            Some(changed) => changed.as_deref(),
            None => self.agents.get(&id).map(|row| &**row),
        }
    }

    /// Returns an agent for modification, adding it to the command's changes.
    fn agent_mut(&mut self, id: AgentId) -> Option<&mut Agent> {
        let agents = self.agents;
        let row = self.changes.agents.entry(id);
        row.or_insert_with(|| agents.get(&id).cloned())
            .as_mut()
            .map(Arc::make_mut)
    }

    /// Returns the time at which the queue closed, or `None` if it is open or unknown.
    fn closed_since_ms(&self, queue: Option<QueueId>) -> Option<Millis> {
        let calendar = self.queue(queue?)?.settings.calendar?;
        self.calendars.get(&calendar)?.closed_since_ms
    }

    /// Returns the queue's SLA threshold in milliseconds, or 0 if there is no such queue.
    fn target_ms(&self, queue: Option<QueueId>) -> u64 {
        let queue = queue.and_then(|queue| self.queue(queue));
        queue.map_or(0, |queue| queue.settings.sla_threshold_ms)
    }

    /// Ends a 15-minute reporting interval. Brings agents' time metrics and queues' service levels up to date, and
    /// resets daily counts if a new day has begun.
    fn end_interval(&mut self) {
        let everybody: Vec<AgentId> = self.report.meters.iter().map(|(id, _)| *id).collect();
        everybody.into_iter().for_each(|agent| self.meet(agent));
        let known: Vec<AgentId> = self.agents.iter().map(|(id, _)| *id).collect();
        known.into_iter().for_each(|agent| self.begin_day(agent));
        let served: Vec<QueueId> = self.queues.keys().copied().collect();
        served.into_iter().for_each(|queue| self.recent(queue));
    }

    /// Evicts the report rows that are too old or exceed the row limit, and returns an event for each.
    fn leaving(&mut self) -> Vec<Event> {
        let mut leaving = Vec::new();
        let rows = &mut self.report.rows;
        let kept_ms = (limits::RETAINED_REPORT_INTERVALS + 1) * QUARTER_HOUR_MS;
        let old = |key: &RowKey| key.quarter_ms.saturating_add(kept_ms) <= self.at_ms;
        loop {
            let first = rows.iter().next().map(|(key, _)| key.clone());
            let too_many = rows.len() > limits::REPORT_ROWS_MAX;
            let Some(key) = first.filter(|key| too_many || (self.changes.interval_ended && old(key))) else {
                return leaving;
            };
            if let Some(metrics) = rows.remove(&key) {
                leaving.push(Event::ReportClosed { key, metrics });
            }
        }
    }
}
