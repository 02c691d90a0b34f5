//! The columns of each table. A test keeps `docs/supervisors/analytics.md` equal to them.

use engine::query::{AgentRecord, ConversationFact, QueueRecord};
use engine::reports::ReportLine;
use policy::resources::Team;
use routing::ids::{AgentId, Millis};
use routing::report::{Visits, Work};
use routing::view::Presence;
use serde::Serialize;

use crate::encode::{Column, Value};
use crate::transcript::{Message, Segment};

/// Builds a list of columns from lines of the form `name: Type = value, "description";`.
macro_rules! columns {
    ($row:ident: $type:ty; $($name:ident: $kind:ident = $value:expr, $description:literal;)+) => {
        vec![$((stringify!($name), Value::<$type>::$kind(|$row| $value), $description)),+]
    };
}

pub(crate) fn conversations() -> Vec<Column<ConversationFact>> {
    columns! { row: ConversationFact;
        conversation_id: Text = text(row.id), "The conversation's ID";
        contact_key: Text = Some(format!("{:032x}", row.contact.0)),
            "A pseudonym of the contact. Merged contacts share one.";
        channel: Text = Some(row.channel.0.clone()), "The channel, such as `web_chat`";
        status: Text = name(&row.phase),
            "`waiting`, `offered`, `assigned`, `paused`, `scheduled`, `wrap_up` or `closed`";
        priority: Integer = Some(row.priority.into()), "The priority, from 0 to 9";
        first_queue_id: Text = row.first_queue.and_then(text), "The first queue that admitted the conversation";
        queue_id: Text = row.queue.and_then(text), "The current or last queue";
        agent_id: Text = row.agent.and_then(text), "The current or last assignee";
        tags: TextList = row.tags.clone(), "The current tags";
        disposition: Text = row.disposition.clone(), "The wrap-up code";
        outcome: Text = name(&row.outcome),
            "`answered`, `abandoned`, `short_abandoned`, `silent_abandoned`, `canceled` or `offline`";
        started_at: Timestamp = Some(row.started_at_ms), "When the conversation started";
        assigned_at: Timestamp = row.assigned_at_ms, "The first assignment since it started or was reopened";
        closed_at: Timestamp = row.closed_at_ms, "When it was closed";
        offered: Boolean = Some(row.metrics.visits.arrived > 0), "Whether it counts as conversation volume";
        wait_result: Text = wait_result(&row.metrics.visits).and_then(text),
            "How the first wait ended: `answered`, `abandoned` or `canceled`";
        wait_ms: Integer = has_waited(&row.metrics.visits).then_some(row.metrics.wait_max_ms),
            "The first wait, if it was answered or abandoned";
        within_sla: Boolean = within_sla(&row.metrics.visits),
            "Whether that wait was within the queue's SLA threshold at the time";
        first_reply_ms: Integer = (row.metrics.work.replied > 0).then_some(row.metrics.work.first_reply_ms),
            "The first response time";
        handle_ms: Integer = (row.metrics.work.handled > 0).then_some(row.metrics.work.talk_ms),
            "The handle time of all agents, once wrap-up has ended";
        resolution_ms: Integer = resolution_ms(&row.metrics.work),
            "The time to resolution, or null if it is not resolved";
        rating: Integer = (row.metrics.work.ratings > 0).then_some(row.metrics.work.rating_sum),
            "The chat rating, from 1 to 5";
    }
}

pub(crate) fn handling_segments() -> Vec<Column<Segment>> {
    columns! { row: Segment;
        conversation_id: Text = text(row.conversation), "The conversation's ID";
        agent_id: Text = text(row.agent), "The assignee";
        queue_id: Text = row.queue.and_then(text), "The queue at the time of the assignment";
        started_at: Timestamp = Some(row.started_at_ms), "When the assignment began";
        ended_at: Timestamp = Some(row.ended_at_ms), "When it ended, before any wrap-up";
        end_reason: Text = name(&row.reason),
            "`closed`, `transferred`, `reassigned`, `scheduled`, `no_reply`, `lease_lost`, `signed_out`, `owner_full`, \
             `away`, `out_of_office` or `deactivated`";
        talk_ms: Integer = Some(row.assigned_ms().saturating_sub(row.hold_ms)),
            "The time for which the conversation was active";
        hold_ms: Integer = Some(row.hold_ms), "The time for which it was paused";
        wrap_ms: Integer = Some(row.wrap_ms),
            "The wrap-up time. A reopened conversation has all of it in its last `closed` segment.";
    }
}

pub(crate) fn messages() -> Vec<Column<Message>> {
    columns! { row: Message;
        conversation_id: Text = text(row.conversation), "The conversation's ID";
        seq: Integer = Some(row.seq), "The position in the transcript";
        sent_at: Timestamp = Some(row.at_ms), "When it was sent";
        kind: Text = text(row.kind), "`message`, `file`, `note` or `whisper`";
        author: Text = text(row.author), "`customer`, `agent`, `supervisor`, `system` or `external`";
        agent_id: Text = row.agent.and_then(text), "The member who wrote it";
        characters: Integer = row.characters, "The length of the text, after redaction";
        file_bytes: Integer = row.file_bytes, "The size of the file";
    }
}

pub(crate) fn presence() -> Vec<Column<(AgentId, Millis, Presence)>> {
    columns! { row: (AgentId, Millis, Presence);
        agent_id: Text = text(row.0), "The agent's ID";
        changed_at: Timestamp = Some(row.1), "When the status changed";
        status: Text = text(status(&row.2)), "`available`, `away`, `draining`, `disconnected` or `offline`";
        away_reason: Text = away_reason(&row.2), "The reason for being away, such as `lunch`";
    }
}

/// Returns the columns that both tables of intervals have.
pub(crate) fn interval_columns() -> Vec<Column<ReportLine>> {
    columns! { row: ReportLine;
        interval_start: Timestamp = row.key.interval_ms, "The start of the 15-minute interval";
        answered: Integer = Some(row.metrics.visits.answered), "Answered conversations";
        answered_within: Integer = Some(row.metrics.visits.answered_within), "Those answered within the SLA threshold";
        answered_wait_ms: Integer = Some(row.metrics.visits.answered_wait_ms),
            "The total wait of answered conversations";
        offers_made: Integer = Some(row.metrics.work.offers_made), "Offers to agents";
        offers_accepted: Integer = Some(row.metrics.work.offers_accepted), "Accepted offers";
        offers_declined: Integer = Some(row.metrics.work.offers_declined), "Declined offers";
        offers_expired: Integer = Some(row.metrics.work.offers_expired), "Offers that expired";
        assignments: Integer = Some(row.metrics.work.assignments), "Assignments";
        handled: Integer = Some(row.metrics.work.handled), "Assignments that ended by closing or transfer";
        talk_ms: Integer = Some(row.metrics.work.talk_ms), "The total talk time";
        hold_ms: Integer = Some(row.metrics.work.hold_ms), "The total hold time";
        wrap_ms: Integer = Some(row.metrics.work.wrap_ms), "The total wrap-up time";
        requeued: Integer = Some(row.metrics.work.requeued), "Assignments that returned to the queue";
        transferred_cold: Integer = Some(row.metrics.work.transferred_cold), "Cold transfers";
        transferred_warm: Integer = Some(row.metrics.work.transferred_warm), "Warm transfers";
        replied: Integer = Some(row.metrics.work.replied), "First replies";
        first_reply_sum_ms: Integer = Some(row.metrics.work.first_reply_ms), "The total first response time";
        closed: Integer = Some(row.metrics.work.closed), "Closed conversations";
        resolved_by_agent: Integer = Some(row.metrics.work.resolved_by_agent), "Those resolved after an agent replied";
        resolved_without_agent: Integer = Some(row.metrics.work.resolved_without_agent),
            "Those resolved although no agent replied";
        resolution_ms: Integer = Some(row.metrics.work.resolution_ms), "The total time to resolution";
        repeated: Integer = Some(row.metrics.work.repeated), "Resolved conversations whose customer returned";
        ratings: Integer = Some(row.metrics.work.ratings), "Ratings from chats and surveys";
        satisfied: Integer = Some(row.metrics.work.satisfied), "Ratings of 4 or 5";
        rating_sum: Integer = Some(row.metrics.work.rating_sum), "The sum of the ratings";
    }
}

/// Returns the other columns of `queue_intervals`.
pub(crate) fn queue_columns() -> Vec<Column<ReportLine>> {
    columns! { row: ReportLine;
        queue_id: Text = row.key.queue.flatten().and_then(text),
            "The queue, or null for conversations that no queue admitted";
        channel: Text = row.key.channel.as_ref().map(|channel| channel.0.clone()), "The channel";
        arrived: Integer = Some(row.metrics.visits.arrived), "Conversations that began to wait in the queue";
        moved_in: Integer = Some(row.metrics.visits.moved_in), "Waiting conversations that came from another queue";
        moved_out: Integer = Some(row.metrics.visits.moved_out), "Waiting conversations that left for another queue";
        snoozed: Integer = Some(row.metrics.visits.snoozed), "Waiting conversations that were snoozed";
        abandoned: Integer = Some(row.metrics.visits.abandoned), "Abandoned conversations";
        abandoned_within: Integer = Some(row.metrics.visits.abandoned_within),
            "Those abandoned within the SLA threshold";
        short_abandoned: Integer = Some(row.metrics.visits.short_abandoned), "Short abandons";
        abandoned_wait_ms: Integer = Some(row.metrics.visits.abandoned_wait_ms),
            "The total wait of abandoned conversations";
        silent_abandoned: Integer = Some(row.metrics.visits.silent_abandoned), "Silent abandons";
        canceled: Integer = Some(row.metrics.visits.canceled), "Canceled conversations";
        offline: Integer = Some(row.metrics.visits.offline), "Conversations that ended with an offline message";
    }
}

/// Returns the other columns of `agent_intervals`.
pub(crate) fn agent_columns() -> Vec<Column<ReportLine>> {
    columns! { row: ReportLine;
        agent_id: Text = row.key.agent.and_then(text), "The agent's ID";
        signed_in_ms: Integer = Some(row.metrics.time.signed_in_ms), "The time signed in";
        available_ms: Integer = Some(row.metrics.time.available_ms), "The time in the available status";
        handling_ms: Integer = Some(row.metrics.time.handling_ms), "The time with at least one conversation";
        idle_ms: Integer = Some(row.metrics.time.idle_ms), "The time available without a conversation";
        concurrency_ms: Integer = Some(row.metrics.time.concurrency_ms),
            "The number of conversations, summed over each millisecond";
        used_unit_ms: Integer = Some(row.metrics.time.used_unit_ms),
            "The capacity in use, summed over each millisecond";
        offered_unit_ms: Integer = Some(row.metrics.time.offered_unit_ms),
            "The available capacity, summed over each millisecond";
    }
}

pub(crate) fn queues() -> Vec<Column<QueueRecord>> {
    columns! { row: QueueRecord;
        queue_id: Text = text(row.queue), "The queue's ID";
        name: Text = Some(row.settings.name.clone()), "Its name";
        sla_threshold_ms: Integer = Some(row.settings.sla_threshold_ms), "Its current SLA threshold";
    }
}

pub(crate) fn agents() -> Vec<Column<AgentRecord>> {
    columns! { row: AgentRecord;
        agent_id: Text = text(row.agent), "The agent's ID";
        name: Text = Some(row.settings.name.clone()), "The agent's name";
        role: Text = Some(row.settings.role.clone()), "The agent's role";
        teams: TextList = row.settings.teams.iter().cloned().collect(), "The names of the agent's teams";
        queue_ids: TextList = row.settings.queues.keys().filter_map(text).collect(), "The agent's queues";
    }
}

pub(crate) fn teams() -> Vec<Column<(String, Team)>> {
    columns! { row: (String, Team);
        name: Text = Some(row.0.clone()), "The team's name";
        display_name: Text = row.1.display_name.clone(), "Its display name";
        queue_ids: TextList = row.1.queues.iter().flatten().filter_map(text).collect(), "The queues that it lists";
    }
}

fn text(value: impl ToString) -> Option<String> {
    Some(value.to_string())
}

/// Returns the name that a variant has in the API.
fn name(variant: &impl Serialize) -> Option<String> {
    serde_json::to_value(variant).ok()?.as_str().map(str::to_owned)
}

fn has_waited(visits: &Visits) -> bool {
    visits.answered + visits.abandoned > 0
}

fn within_sla(visits: &Visits) -> Option<bool> {
    has_waited(visits).then_some(visits.answered_within + visits.abandoned_within > 0)
}

fn wait_result(visits: &Visits) -> Option<&'static str> {
    let counts = [
        (visits.answered, "answered"),
        (visits.abandoned, "abandoned"),
        (visits.canceled, "canceled"),
    ];
    counts
        .into_iter()
        .find(|(count, _)| *count > 0)
        .map(|(_, result)| result)
}

fn resolution_ms(work: &Work) -> Option<u64> {
    (work.resolved_by_agent + work.resolved_without_agent > 0).then_some(work.resolution_ms)
}

fn status(presence: &Presence) -> &'static str {
    match presence {
        Presence::Available => "available",
        Presence::Away(_) => "away",
        Presence::Draining => "draining",
        Presence::Disconnected { .. } => "disconnected",
        Presence::Offline => "offline",
    }
}

fn away_reason(presence: &Presence) -> Option<String> {
    match presence {
        Presence::Away(reason) => Some(reason.clone()),
        _ => None,
    }
}
