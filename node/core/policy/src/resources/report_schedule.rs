use jiff::civil::Time;
use routing::ids::{AgentId, QueueId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};
use crate::time_zones;

/// A report, which is a selection of metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportKind {
    /// Volume, speed and quality at a glance.
    #[default]
    Overview,
    /// The conversations of each agent.
    Agents,
    /// The conversations of each team.
    Teams,
    /// How agents spent their time. Its metrics have no lists of conversations.
    Workload,
    /// The conversations of each queue.
    Queues,
    /// The conversations of each channel.
    Channels,
    /// The conversations with each tag.
    Tags,
    /// The attainment of SLA targets.
    Sla,
    /// CSAT, NPS and comments.
    Satisfaction,
    /// The scores of quality reviews, beside CSAT.
    Quality,
    /// What bots resolved and handed off.
    Bots,
    /// Conversion, revenue, carts and costs.
    Business,
}

/// A property by which a report groups or filters conversations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportDimension {
    /// The last assignee. Waits count for the first agent who replied, and bot metrics for the bot.
    Agent,
    /// The conversation's team or, if it has none, each current team of its agent.
    Team,
    /// The current or last queue.
    Queue,
    /// The channel.
    Channel,
    /// Each tag.
    Tag,
    /// Each tag, and the `topic` attribute.
    Topic,
    /// The disposition.
    Disposition,
    /// The SLA policy.
    Sla,
    /// Why a bot handed the conversation off.
    HandoffReason,
    /// The contact. Only the 100 with the most conversations have a row.
    Customer,
    /// The customer's company at the start of the conversation. Only the 100 with the most conversations have a row.
    Company,
}

impl ReportDimension {
    /// Returns whether the rows are contacts or companies, of which a report shows only the largest.
    pub fn is_ranking(self) -> bool {
        matches!(self, Self::Customer | Self::Company)
    }

    /// Returns the log version from which every node knows the dimension.
    pub fn since(self) -> u16 {
        if self.is_ranking() { 2 } else { 1 }
    }
}

/// The language of a report's labels.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportLanguage {
    /// English.
    #[default]
    En,
    /// Japanese.
    Ja,
}

impl ReportLanguage {
    /// Returns the BCP 47 tag.
    pub fn tag(self) -> &'static str {
        match self {
            Self::En => "en",
            Self::Ja => "ja",
        }
    }
}

/// How often a report is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ReportFrequency {
    /// Every day, for the previous day.
    Daily,
    /// Every Monday, for the previous week.
    Weekly,
    /// On the first of each month, for the previous month.
    Monthly,
}

/// A report that is emailed regularly, with its table attached as CSV.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ReportSchedule {
    /// The report to send.
    pub report: ReportKind,
    /// What each row stands for, other than `customer` or `company`. Each report has its own default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<ReportDimension>,
    /// Limits the report to this agent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agent: Option<AgentId>,
    /// Limits the report to this queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue: Option<QueueId>,
    /// Limits the report to this team.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub team: Option<String>,
    /// Limits the report to this channel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub channel: Option<String>,
    /// Limits the report to this tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 64)]
    pub tag: Option<String>,
    /// Limits the report to this tag or `topic` attribute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 128)]
    pub topic: Option<String>,
    /// Limits the report to this disposition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 128)]
    pub disposition: Option<String>,
    /// Limits the report to this SLA policy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 128)]
    pub sla: Option<String>,
    /// Limits the report to this reason for a handoff.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(min_length = 1, max_length = 128)]
    pub handoff_reason: Option<String>,
    /// How often the report is sent, which is also the period that it covers.
    pub frequency: ReportFrequency,
    /// The time of day at which it is sent, as `HH:MM`.
    #[serde(default = "default_time")]
    #[schema(pattern = "^([01][0-9]|2[0-3]):[0-5][0-9]$", example = "08:00")]
    pub time: String,
    /// The IANA time zone of `time` and of the report's days.
    #[schema(min_length = 1, max_length = 64, example = "Asia/Tokyo")]
    pub time_zone: String,
    /// The language of the email and the CSV file.
    #[serde(default)]
    pub language: ReportLanguage,
    /// The email addresses to send it to. Without `settings:write`, they must be those of members who have
    /// `reports:read` in all queues.
    #[schema(min_items = 1, max_items = 20)]
    pub recipients: Vec<String>,
    /// The name of the email `channel` resource that sends it.
    #[schema(min_length = 1, max_length = 64, example = "support")]
    pub mailbox: String,
    /// Whether sending is suspended. Reports that were due meanwhile are not sent later.
    #[serde(default)]
    pub paused: bool,
}

fn default_time() -> String {
    "08:00".to_owned()
}

impl ReportSchedule {
    /// Returns the filters that are set, each with its ID or name.
    pub fn filters(&self) -> Vec<(ReportDimension, String)> {
        let all = [
            (ReportDimension::Agent, self.agent.map(|agent| agent.to_string())),
            (ReportDimension::Queue, self.queue.map(|queue| queue.to_string())),
            (ReportDimension::Team, self.team.clone()),
            (ReportDimension::Channel, self.channel.clone()),
            (ReportDimension::Tag, self.tag.clone()),
            (ReportDimension::Topic, self.topic.clone()),
            (ReportDimension::Disposition, self.disposition.clone()),
            (ReportDimension::Sla, self.sla.clone()),
            (ReportDimension::HandoffReason, self.handoff_reason.clone()),
        ];
        all.into_iter().filter_map(|(by, key)| Some((by, key?))).collect()
    }

    /// Returns the time of day at which the report is sent, or `None` if it is malformed.
    pub fn time_of_day(&self) -> Option<Time> {
        Time::strptime("%H:%M", &self.time).ok()
    }
}

fn is_address(text: &str) -> bool {
    let is_part = |part: &str| {
        !part.is_empty() && !part.contains(|c: char| c.is_whitespace() || c.is_control() || "@<>,;\"".contains(c))
    };
    text.len() <= 254
        && text
            .split_once('@')
            .is_some_and(|(user, domain)| is_part(user) && is_part(domain))
}

impl Resource for ReportSchedule {
    const KIND: &'static str = "report_schedule";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        if let Some(invalid) = self.recipients.iter().find(|address| !is_address(address)) {
            return Some(("recipients", format!("`{invalid:.100}` is not an email address")));
        }
        if time_zones::current().get(&self.time_zone).is_none() {
            return Some(("time_zone", "use an IANA time zone such as Asia/Tokyo".to_owned()));
        }
        // An email cannot be erased with the contacts that it names.
        if self.by.is_some_and(ReportDimension::is_ranking) {
            return Some(("by", "a scheduled report cannot list customers or companies".to_owned()));
        }
        let mut dimensions = self.filters().into_iter().map(|(by, _)| by).chain(self.by);
        let is_of_people = dimensions.all(|by| matches!(by, ReportDimension::Agent | ReportDimension::Team));
        (self.report == ReportKind::Workload && !is_of_people).then(|| {
            (
                "report",
                "the workload report can only be grouped and filtered by agent or team".to_owned(),
            )
        })
    }
}
