//! The responses of the report routes.

use std::collections::BTreeMap;

use engine::measures::Measurement;
use engine::query::ReportConversation;
use policy::resources::ReportDimension;
use protocol::sla::SlaProgress;
use routing::ids::AgentId;
use routing::view::Presence;
use serde::Serialize;
use utoipa::ToSchema;

use crate::calendar::CalendarInterval;
use crate::goal::ServiceLevelGoal;

/// A report with its totals, rows and time series. Every list of values has the order of `metrics`.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReportSummary {
    /// The report's title.
    pub title: String,
    /// The IANA time zone of the dates and intervals.
    pub time_zone: String,
    /// The length of the series' intervals.
    pub interval: CalendarInterval,
    /// What each row stands for.
    pub by: ReportDimension,
    /// The heading of the rows' labels.
    pub by_label: String,
    /// The metrics.
    pub metrics: Vec<ReportColumn>,
    /// The groups that have data in the current period, sorted by label.
    pub rows: Vec<ReportGroup>,
    /// The requested period.
    pub current: ReportPeriod,
    /// The comparison period, unless `compare` is `none` or its data has expired.
    pub previous: Option<ReportPeriod>,
    /// Whether conversations may be missing, because the search index is being rebuilt or cannot read some of them.
    pub incomplete: bool,
    /// The time before which the retention policy has removed report data, in Unix milliseconds, if that affects this
    /// report. `current` then leaves out the days that begin earlier, and `previous` is `null` if it would have one.
    pub expired_before_ms: Option<u64>,
    /// The time of the upgrade from release 1.0, in Unix milliseconds, if either period begins before it. Earlier results
    /// keep the definitions of that release, in which a bot's reply counts as an answer.
    pub definitions_changed_at_ms: Option<u64>,
    /// The current goal of the queues that the report covers. It is `null` if their percentages differ, or if the report
    /// has no service level.
    pub service_level_goal: Option<ServiceLevelGoal>,
}

/// A metric of a report.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReportColumn {
    /// The metric's name, such as `first_response_time` or `revenue.EUR`.
    pub key: String,
    /// The name to display.
    pub label: String,
    /// What the metric measures.
    pub definition: String,
    /// The unit of its values.
    pub unit: ReportUnit,
    /// The ISO 4217 code of the amounts that it is based on.
    pub currency: Option<String>,
    /// Whether a higher value is better, or `null` if it is neither better nor worse.
    pub higher_is_better: Option<bool>,
    /// Whether it is one of the report's main metrics.
    pub headline: bool,
}

/// The unit of a metric: a `count` of conversations, a `duration` in milliseconds, a `percent` as a fraction (0.8 is 80%),
/// `money` in currency units, a `score` from -100 to 100, or another `number`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ReportUnit {
    Count,
    Duration,
    Percent,
    Money,
    Score,
    Number,
}

/// One number of a report.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReportValue {
    /// The value, rounded to four decimal places, or `null` if there is no data.
    pub value: Option<f64>,
    /// The number of conversations that it was computed from, and that its list has. It is 0 in the workload report.
    /// A count can be higher, because a conversation that is reopened is answered and resolved again.
    pub conversations: u64,
}

impl From<Measurement> for ReportValue {
    fn from(Measurement { value, conversations }: Measurement) -> Self {
        Self {
            value: value.map(|value| (value * 10_000.0).round() / 10_000.0),
            conversations,
        }
    }
}

/// A row of a report.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReportGroup {
    /// The ID of the agent, queue, contact or company, or a name. It is empty for the conversations that have none.
    pub key: String,
    /// The name to display.
    pub label: String,
    /// The group's values.
    pub values: Vec<ReportValue>,
    /// The group's values in the comparison period, or `null` if there is no such period or the group has no data in it.
    /// It is always `null` for a customer or a company.
    pub previous: Option<Vec<ReportValue>>,
    /// The current goal if the row is a queue, and otherwise the report's `service_level_goal`.
    pub service_level_goal: Option<ServiceLevelGoal>,
}

/// The totals and the time series of a period.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReportPeriod {
    /// The first day, as `YYYY-MM-DD`.
    pub from: String,
    /// The last day, as `YYYY-MM-DD`.
    pub to: String,
    /// The values of the whole period.
    pub totals: Vec<ReportValue>,
    /// The intervals, oldest first.
    pub series: Vec<ReportPoint>,
}

/// An interval of a time series.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReportPoint {
    /// The start of the interval, in Unix milliseconds.
    pub start_ms: u64,
    /// The interval's values.
    pub values: Vec<ReportValue>,
}

/// A page of the conversations behind a number.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ReportConversationPage {
    /// The conversations.
    pub conversations: Vec<ReportConversation>,
    /// The SLA of each conversation, by its ID. Present only for a metric of SLAs.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub slas: BTreeMap<String, SlaProgress>,
    /// The number of conversations on all pages. It is lower than in the report if the caller may not read them all.
    pub total: u64,
    /// The `cursor` of the next page, or `null` if this is the last one.
    pub next_cursor: Option<String>,
    /// Whether conversations may be missing, because the search index is being rebuilt or cannot read some of them.
    pub incomplete: bool,
}

/// A page of the intervals behind a number of the workload report.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct AgentIntervalPage {
    /// The intervals, oldest first.
    pub intervals: Vec<AgentInterval>,
    /// The `cursor` of the next page, or `null` if this is the last one.
    pub next_cursor: Option<String>,
}

/// A part of one agent's time. For `online_time`, it is an interval in one status, divided at local midnight. For the
/// other metrics, it is an hour of the local clock.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct AgentInterval {
    /// The ID of the agent.
    pub agent: AgentId,
    /// The agent's current name, or `null` if the agent was deleted.
    pub agent_name: Option<String>,
    /// The agent's status, or `null` unless the metric is `online_time`. It is also `null` after 31 days without a change.
    pub status: Option<Presence>,
    /// The start of the interval, in Unix milliseconds.
    pub start_ms: u64,
    /// The end of the interval (exclusive), in Unix milliseconds.
    pub end_ms: u64,
    /// The metric's value in the interval. Durations add up to the number, and other values average to it by `weight`.
    pub value: f64,
    /// The denominator of `value`: offers for `offer_acceptance`, otherwise milliseconds. It is `null` for a duration.
    pub weight: Option<u64>,
    /// Whether the agent is still in this status. The interval then ends at the time of the request, and the report's
    /// number can be up to 15 minutes behind it.
    pub ongoing: bool,
}
