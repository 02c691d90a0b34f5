//! The JSON and CSV representations of reports. A row is flat and has the same fields in both formats.

use engine::reports::{LiveReport, ReportLine};
use routing::report::Ratio;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// One row of contact center metrics.
///
/// Ratios are fractions rather than percentages, and a metric with no data is `null`.
///
/// Queue metrics are attributed to the 15-minute interval in which the customer started to wait. These are the service
/// levels, wait times, abandonment rates and the fields from `arrived` to `within_p90`. All other metrics are
/// attributed to the interval in which the event occurred.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ReportRow {
    /// The start of the row's interval, in Unix milliseconds. `null` if the row covers the whole time range.
    pub interval_ms: Option<u64>,
    /// The ID of the row's queue, or `none` for conversations that were never admitted to a queue. `null` if the row
    /// covers all queues.
    pub queue: Option<String>,
    /// The ID of the row's agent. `null` if the row covers all agents.
    pub agent: Option<String>,
    /// The name of the row's queue or agent, if it still exists.
    pub name: Option<String>,
    /// The row's channel. `null` if the row covers all channels.
    pub channel: Option<String>,
    /// The row's team. `null` if the report is not grouped by team.
    pub team: Option<String>,
    /// The row's tag. `null` if the report is not grouped by tag.
    pub tag: Option<String>,
    /// The start of the row's interval in the report's time zone, in RFC 3339 format. `null` if the row covers the whole
    /// time range.
    pub interval_start: Option<String>,
    /// The default service level: the share of conversations answered within the SLA threshold, ignoring those
    /// abandoned within it. It is `answered_within / (answered + abandoned - abandoned_within)`.
    pub service_level: Option<f64>,
    /// The service level of answered conversations only: `answered_within / answered`.
    pub service_level_answered: Option<f64>,
    /// The service level with every abandonment counted as a miss: `answered_within / (answered + abandoned)`.
    pub service_level_abandon_negative: Option<f64>,
    /// The service level with abandonment within the SLA threshold counted as a success:
    /// `(answered_within + abandoned_within) / (answered + abandoned)`.
    pub service_level_abandon_positive: Option<f64>,
    /// The average speed of answer (ASA), which is the mean wait of answered conversations, in milliseconds.
    pub average_speed_of_answer_ms: Option<u64>,
    /// The median wait of answered conversations, in milliseconds. It can be up to 12.5% too high.
    pub wait_p50_ms: Option<u64>,
    /// The 90th-percentile wait of answered conversations, in milliseconds. It can be up to 12.5% too high.
    pub wait_p90_ms: Option<u64>,
    /// The longest wait of any answered or abandoned conversation, in milliseconds.
    pub wait_max_ms: u64,
    /// The abandonment rate: `abandoned / offered`.
    pub abandonment: Option<f64>,
    /// The abandonment rate, excluding customers who left sooner than the queue's `short_abandon_ms`:
    /// `(abandoned - short_abandoned) / (offered - short_abandoned)`.
    pub abandonment_without_short: Option<f64>,
    /// The average handling time (AHT), in milliseconds: `(talk_ms + hold_ms + wrap_ms) / handled`.
    pub average_handling_time_ms: Option<u64>,
    /// The median handling time per agent assignment, in milliseconds. It can be up to 12.5% too high.
    pub handling_time_p50_ms: Option<u64>,
    /// The average handling time adjusted for concurrency, in milliseconds. For example, 30 minutes spent on three
    /// simultaneous chats counts as 10 minutes for each.
    pub attention_time_ms: Option<u64>,
    /// The mean time from a customer's arrival or return to the first reply by an agent or bot, in milliseconds.
    /// Snoozed time is excluded.
    pub first_reply_ms: Option<u64>,
    /// The median time to the first reply, in milliseconds. It can be up to 12.5% too high.
    pub first_reply_p50_ms: Option<u64>,
    /// The 90th-percentile time to the first reply, in milliseconds. It can be up to 12.5% too high.
    pub first_reply_p90_ms: Option<u64>,
    /// The mean time from a conversation's start to its resolution, in milliseconds. Time spent snoozed or closed is
    /// excluded.
    pub full_resolution_ms: Option<u64>,
    /// The median time from a conversation's start to its resolution, in milliseconds. It can be up to 12.5% too high.
    pub full_resolution_p50_ms: Option<u64>,
    /// Agent occupancy, which is the share of working time spent handling conversations:
    /// `handling_ms / (handling_ms + idle_ms)`.
    pub occupancy: Option<f64>,
    /// The share of agent capacity that was in use: `used_unit_ms / offered_unit_ms`.
    pub utilization: Option<f64>,
    /// The mean number of simultaneous conversations per agent, excluding time with no conversations.
    pub concurrency: Option<f64>,
    /// First contact resolution (FCR), which is the share of resolved conversations whose customer did not return
    /// within the tenant's `fcr_window_ms`. The value is final once that window has passed. `null` if the report groups
    /// or filters by tag.
    pub first_contact_resolution: Option<f64>,
    /// The share of closed conversations that were resolved after an agent replied: `resolved_by_agent / closed`.
    pub resolution_by_agent: Option<f64>,
    /// The share of closed conversations that were resolved without an agent: `resolved_without_agent / closed`.
    pub resolution_without_agent: Option<f64>,
    /// Customer satisfaction (CSAT), which is the share of ratings that are 4 or 5.
    pub satisfaction: Option<f64>,
    /// The offer acceptance rate: `offers_accepted / (offers_accepted + offers_declined + offers_expired)`.
    pub offer_acceptance: Option<f64>,
    /// The offer timeout rate: `offers_expired / (offers_accepted + offers_declined + offers_expired)`.
    pub offer_timeouts: Option<f64>,
    /// The share of assignments that ended with the conversation returning to the queue: `requeued / assignments`.
    pub requeues: Option<f64>,
    /// The share of assignments that ended in a cold or warm transfer.
    pub transfers: Option<f64>,
    /// How well agents' skill levels matched the required and preferred levels: `levels_met / levels_asked`.
    pub skill_match: Option<f64>,
    /// How often the actual wait was within the estimated median wait: `within_p50 / estimated`. The value is 0.5 if
    /// the estimates are accurate.
    pub estimate_coverage_p50: Option<f64>,
    /// How often the actual wait was within the estimated 90th-percentile wait: `within_p90 / estimated`. The value is
    /// 0.9 if the estimates are accurate.
    pub estimate_coverage_p90: Option<f64>,
    /// The queue's net incoming volume, known as offered conversations: `arrived + moved_in - moved_out - snoozed`.
    pub offered: u64,
    /// The number of conversations that started waiting in a queue.
    pub arrived: u64,
    /// The number of waiting conversations that moved in from another queue. Each counts in the interval in which it
    /// first started to wait.
    pub moved_in: u64,
    /// The number of waiting conversations that moved to another queue.
    pub moved_out: u64,
    /// The number of conversations that were snoozed while waiting. Each counts as a new arrival when it resumes.
    pub snoozed: u64,
    /// The number of conversations that received a first reply from an agent.
    pub answered: u64,
    /// The number of conversations answered within the queue's `sla_threshold_ms`. The wait ends when the agent who
    /// sends the first reply is assigned.
    pub answered_within: u64,
    /// The number of conversations in which the customer left before an agent replied.
    pub abandoned: u64,
    /// The number of conversations that were abandoned within the queue's `sla_threshold_ms`.
    pub abandoned_within: u64,
    /// The number of conversations that were abandoned sooner than the queue's `short_abandon_ms`. These are included
    /// in `abandoned`.
    pub short_abandoned: u64,
    /// The number of conversations in which an agent replied but the customer had already gone. These are included in
    /// `answered`.
    pub silent_abandoned: u64,
    /// The number of conversations that were taken as offline messages because the queue was full or closed. These are
    /// not included in `offered`.
    pub offline: u64,
    /// The number of conversations that an agent, a supervisor or a rule closed before they were answered.
    pub canceled: u64,
    /// The total wait of answered conversations, in milliseconds. A wait ends when the agent who sends the first reply
    /// is assigned.
    pub answered_wait_ms: u64,
    /// The total time that customers waited before abandoning their conversations, in milliseconds.
    pub abandoned_wait_ms: u64,
    /// The number of answered conversations that had a wait estimate.
    pub estimated: u64,
    /// The number of answered conversations that waited no longer than their estimated median wait.
    pub within_p50: u64,
    /// The number of answered conversations that waited no longer than their estimated 90th-percentile wait.
    pub within_p90: u64,
    /// The number of times that a conversation was offered to an agent.
    pub offers_made: u64,
    /// The number of offers that agents accepted.
    pub offers_accepted: u64,
    /// The number of offers that agents declined.
    pub offers_declined: u64,
    /// The number of offers that expired without a response.
    pub offers_expired: u64,
    /// The number of offers that were withdrawn before the agent responded.
    pub offers_withdrawn: u64,
    /// The number of offers that ended because another agent accepted first.
    pub offers_taken: u64,
    /// The number of offers and assignments that were decided by batch matching, which pairs several waiting
    /// conversations with agents at once.
    pub batched: u64,
    /// The total improvement in routing score from matching several conversations with agents at once, compared with
    /// matching them one at a time.
    pub batch_gain: u64,
    /// The number of assignments to agents, through accepted offers, self-assignment, manual assignment or transfer.
    pub assignments: u64,
    /// The sum of the required and preferred skill levels of assigned conversations.
    pub levels_asked: u64,
    /// The sum of the assigned agents' levels in the skills that their conversations requested. Each level counts only
    /// up to the requested level.
    pub levels_met: u64,
    /// The number of completed assignments. An assignment is complete when the conversation is transferred, or when it
    /// is closed and any wrap-up is finished.
    pub handled: u64,
    /// The total time that agents actively handled conversations, in milliseconds. Only assignments that have ended are
    /// included.
    pub talk_ms: u64,
    /// The total time that conversations were paused, in milliseconds. Only assignments that have ended are included.
    pub hold_ms: u64,
    /// The total time spent in wrap-up (after-contact work), in milliseconds. Only assignments that have ended are
    /// included.
    pub wrap_ms: u64,
    /// The number of times that an assigned conversation returned to the queue because its agent did not reply,
    /// disconnected, signed out or had no capacity.
    pub requeued: u64,
    /// The number of assignments that ended because a supervisor reassigned the conversation.
    pub reassigned: u64,
    /// The number of cold transfers, in which the conversation waits for the target agent or queue.
    pub transferred_cold: u64,
    /// The number of warm transfers, in which an invited agent takes over the conversation.
    pub transferred_warm: u64,
    /// The number of times that a waiting conversation's skill requirements were relaxed to make more agents eligible.
    pub relaxed: u64,
    /// The number of times that a waiting conversation overflowed to an additional group (ring) of backup agents.
    pub rings_opened: u64,
    /// The number of first replies by agents, including bots.
    pub replied: u64,
    /// The total time from customers' arrival or return to the first reply, in milliseconds. Snoozed time is
    /// excluded.
    pub first_reply_sum_ms: u64,
    /// The number of conversations that were closed with any outcome. A reopened conversation counts each time that it
    /// closes.
    pub closed: u64,
    /// The number of conversations that were resolved after an agent replied.
    pub resolved_by_agent: u64,
    /// The number of conversations that were resolved without an agent's reply.
    pub resolved_without_agent: u64,
    /// The total time from start to resolution of resolved conversations, in milliseconds. Time spent snoozed or closed
    /// is excluded.
    pub resolution_ms: u64,
    /// The number of resolved conversations that were followed by a repeat contact from the customer within the
    /// tenant's `fcr_window_ms`. Each counts in the interval in which it was resolved. `null` if the report groups or
    /// filters by tag.
    pub repeated: Option<u64>,
    /// The number of ratings that customers submitted.
    pub ratings: u64,
    /// The number of ratings of 4 or 5.
    pub satisfied: u64,
    /// The sum of all ratings. Divide it by `ratings` for the mean rating.
    pub rating_sum: u64,
    /// The total time that agents were signed in, in milliseconds. This includes time during which they were
    /// disconnected.
    pub signed_in_ms: u64,
    /// The total time that agents were available, in milliseconds.
    pub available_ms: u64,
    /// The total time that agents had at least one conversation, in milliseconds. This includes wrap-up, consultations
    /// and conferences.
    pub handling_ms: u64,
    /// The total time that agents were available without a conversation, in milliseconds.
    pub idle_ms: u64,
    /// The agents' handling time multiplied by their number of simultaneous conversations, in milliseconds. For
    /// example, two conversations for one second add 2,000.
    pub concurrency_ms: u64,
    /// The agent capacity used over time, in capacity units multiplied by milliseconds. Capacity reserved for pending
    /// offers counts as used.
    pub used_unit_ms: u64,
    /// The total agent capacity over time, in capacity units multiplied by milliseconds. An available agent contributes
    /// their full capacity. Any other agent contributes only the capacity that is still in use.
    pub offered_unit_ms: u64,
}

/// Returns the ratio rounded to four decimal places, or `None` if its denominator is 0.
pub(super) fn share(ratio: Ratio) -> Option<f64> {
    (ratio.all > 0).then(|| (ratio.of as f64 / ratio.all as f64 * 10_000.0).round() / 10_000.0)
}

/// Converts a value in thousandths to a fraction.
fn thousandths(of: Option<u64>) -> Option<f64> {
    of.map(|of| of as f64 / 1_000.0)
}

impl From<&ReportLine> for ReportRow {
    fn from(line: &ReportLine) -> Self {
        let f = &line.metrics;
        Self {
            interval_ms: line.key.interval_ms,
            queue: line
                .key
                .queue
                .map(|queue| queue.map_or_else(|| "none".to_owned(), |queue| queue.to_string())),
            agent: line.key.agent.map(|agent| agent.to_string()),
            name: line.name.clone(),
            channel: line.key.channel.as_ref().map(|channel| channel.0.clone()),
            team: line.key.team.clone(),
            tag: line.key.tag.clone(),
            interval_start: None,
            service_level: share(f.service_level()),
            service_level_answered: share(f.service_level_answered()),
            service_level_abandon_negative: share(f.service_level_abandon_negative()),
            service_level_abandon_positive: share(f.service_level_abandon_positive()),
            average_speed_of_answer_ms: f.average_speed_of_answer_ms().mean(),
            wait_p50_ms: f.waits.percentile_ms(50),
            wait_p90_ms: f.waits.percentile_ms(90),
            wait_max_ms: f.wait_max_ms,
            abandonment: share(f.abandonment()),
            abandonment_without_short: share(f.abandonment_without_short()),
            average_handling_time_ms: f.average_handling_time_ms().mean(),
            handling_time_p50_ms: f.handle_times.percentile_ms(50),
            attention_time_ms: f.attention_time_ms().mean(),
            first_reply_ms: f.first_reply_ms().mean(),
            first_reply_p50_ms: f.first_replies.percentile_ms(50),
            first_reply_p90_ms: f.first_replies.percentile_ms(90),
            full_resolution_ms: f.full_resolution_ms().mean(),
            full_resolution_p50_ms: f.resolutions.percentile_ms(50),
            occupancy: share(f.occupancy()),
            utilization: share(f.utilization()),
            concurrency: share(f.concurrency()),
            first_contact_resolution: share(f.first_contact_resolution()),
            resolution_by_agent: share(f.resolution_by_agent()),
            resolution_without_agent: share(f.resolution_without_agent()),
            satisfaction: share(f.satisfaction()),
            offer_acceptance: share(f.offer_acceptance()),
            offer_timeouts: share(f.offer_timeouts()),
            requeues: share(f.requeues()),
            transfers: share(f.transfers()),
            skill_match: share(f.skill_match()),
            estimate_coverage_p50: share(f.coverage_p50()),
            estimate_coverage_p90: share(f.coverage_p90()),
            offered: f.offered(),
            arrived: f.visits.arrived,
            moved_in: f.visits.moved_in,
            moved_out: f.visits.moved_out,
            snoozed: f.visits.snoozed,
            answered: f.visits.answered,
            answered_within: f.visits.answered_within,
            abandoned: f.visits.abandoned,
            abandoned_within: f.visits.abandoned_within,
            short_abandoned: f.visits.short_abandoned,
            silent_abandoned: f.visits.silent_abandoned,
            offline: f.visits.offline,
            canceled: f.visits.canceled,
            answered_wait_ms: f.visits.answered_wait_ms,
            abandoned_wait_ms: f.visits.abandoned_wait_ms,
            estimated: f.visits.estimated,
            within_p50: f.visits.within_p50,
            within_p90: f.visits.within_p90,
            offers_made: f.work.offers_made,
            offers_accepted: f.work.offers_accepted,
            offers_declined: f.work.offers_declined,
            offers_expired: f.work.offers_expired,
            offers_withdrawn: f.work.offers_withdrawn,
            offers_taken: f.work.offers_taken,
            batched: f.work.batched,
            batch_gain: f.work.batch_gain,
            assignments: f.work.assignments,
            levels_asked: f.work.levels_asked,
            levels_met: f.work.levels_met,
            handled: f.work.handled,
            talk_ms: f.work.talk_ms,
            hold_ms: f.work.hold_ms,
            wrap_ms: f.work.wrap_ms,
            requeued: f.work.requeued,
            reassigned: f.work.reassigned,
            transferred_cold: f.work.transferred_cold,
            transferred_warm: f.work.transferred_warm,
            relaxed: f.work.relaxed,
            rings_opened: f.work.rings_opened,
            replied: f.work.replied,
            first_reply_sum_ms: f.work.first_reply_ms,
            closed: f.work.closed,
            resolved_by_agent: f.work.resolved_by_agent,
            resolved_without_agent: f.work.resolved_without_agent,
            resolution_ms: f.work.resolution_ms,
            repeated: Some(f.work.repeated),
            ratings: f.work.ratings,
            satisfied: f.work.satisfied,
            rating_sum: f.work.rating_sum,
            signed_in_ms: f.time.signed_in_ms,
            available_ms: f.time.available_ms,
            handling_ms: f.time.handling_ms,
            idle_ms: f.time.idle_ms,
            concurrency_ms: f.time.concurrency_ms,
            used_unit_ms: f.time.used_unit_ms,
            offered_unit_ms: f.time.offered_unit_ms,
        }
    }
}

/// A report of contact center metrics for a time range.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct Report {
    /// The start of the report's first 15-minute interval, in Unix milliseconds.
    pub from_ms: u64,
    /// The end of the report's last 15-minute interval (exclusive), in Unix milliseconds.
    pub until_ms: u64,
    /// The rows, ordered by interval, team, tag, queue, agent and channel.
    pub rows: Vec<ReportRow>,
    /// The time before which the retention policy has removed report data, in Unix milliseconds. It is present only if the
    /// requested range begins earlier. The report then starts at this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expired_before_ms: Option<u64>,
}

/// Statistics for the conversations that are waiting in a queue at one priority level.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct WaitingClassBody {
    /// The priority, from 0 (lowest) to 9 (highest).
    pub priority: u8,
    /// The number of conversations that are waiting or being offered.
    pub waiting: u32,
    /// The longest current wait among the queue's conversations of this priority, in milliseconds.
    pub longest_wait_ms: u64,
}

/// The real-time metrics of one queue.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct LiveQueueBody {
    /// The queue's metrics for the current 15-minute interval and the previous four. Occupancy includes work that the
    /// queue's agents did for other queues.
    pub row: ReportRow,
    /// The waiting conversations, grouped by priority.
    pub waiting: Vec<WaitingClassBody>,
    /// How evenly work is spread among the queue's agents, as Jain's fairness index of their occupancy. It is 1 if all
    /// `n` agents are equally busy, and `1/n` if one agent does all the work.
    pub occupancy_jain: Option<f64>,
    /// The exponential moving average (weight 1/16) of handling time, in milliseconds. 0 if there is no data yet.
    pub observed_handle_ms: u64,
    /// An estimate of how long customers wait before giving up, in milliseconds, or 0 if there is no data yet. It is an
    /// exponential moving average (weight 1/16) of the total waiting time per abandonment.
    pub observed_patience_ms: u64,
}

/// The number of agents in each presence state.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PresenceCounts {
    /// The number of agents who are available for new conversations.
    pub available: u32,
    /// The number of agents who are signed in but away.
    pub away: u32,
    /// The number of agents who are finishing their conversations before going away.
    pub draining: u32,
    /// The number of agents who lost their connection and can still reconnect.
    pub disconnected: u32,
    /// The number of agents who are signed out.
    pub offline: u32,
}

impl From<[u32; 5]> for PresenceCounts {
    fn from([available, away, draining, disconnected, offline]: [u32; 5]) -> Self {
        Self {
            available,
            away,
            draining,
            disconnected,
            offline,
        }
    }
}

/// The real-time metrics of a tenant.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct LiveBody {
    /// The time up to which the metrics are current, in Unix milliseconds.
    pub at_ms: u64,
    /// The start of the reported period, in Unix milliseconds. The period covers the current 15-minute interval and the
    /// previous four.
    pub from_ms: u64,
    /// The combined metrics of all queues.
    pub all: ReportRow,
    /// How evenly work is spread among all agents, as Jain's fairness index of their occupancy. It is 1 if all agents
    /// are equally busy.
    pub occupancy_jain: Option<f64>,
    /// The number of agents in each presence state.
    pub agents: PresenceCounts,
    /// The metrics of each queue, ordered by queue ID.
    pub queues: Vec<LiveQueueBody>,
}

impl From<LiveReport> for LiveBody {
    fn from(live: LiveReport) -> Self {
        let queue = |queue: engine::reports::LiveQueue| {
            let mut line = ReportLine {
                name: Some(queue.name),
                metrics: queue.metrics,
                ..ReportLine::default()
            };
            line.key.queue = Some(Some(queue.queue));
            let class = |(priority, waiting, longest_wait_ms)| WaitingClassBody {
                priority,
                waiting,
                longest_wait_ms,
            };
            LiveQueueBody {
                row: ReportRow::from(&line),
                waiting: queue.waiting.into_iter().map(class).collect(),
                occupancy_jain: thousandths(queue.occupancy_jain_per_mille),
                observed_handle_ms: queue.rates.handle_ms,
                observed_patience_ms: queue.rates.patience_ms,
            }
        };
        let all = ReportLine {
            metrics: live.all,
            ..ReportLine::default()
        };
        Self {
            at_ms: live.at_ms,
            from_ms: live.from_ms,
            all: ReportRow::from(&all),
            occupancy_jain: thousandths(live.occupancy_jain_per_mille),
            agents: live.agents.into(),
            queues: live.queues.into_iter().map(queue).collect(),
        }
    }
}
