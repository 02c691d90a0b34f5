//! The names of the tables, and the days that partition them.

use jiff::Timestamp;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The version of the schema. It increases when a column is removed or changes its meaning, but not when one is added.
pub const SCHEMA_VERSION: u32 = 1;

const DAY_S: i64 = 86_400;

/// A table of the analytics export.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum AnalyticsTable {
    /// One row per conversation.
    Conversations,
    /// One row per finished assignment of a conversation to an agent.
    HandlingSegments,
    /// One row per message, note or file, without its content.
    Messages,
    /// One row per change of an agent's status.
    Presence,
    /// KPIs by 15-minute interval, queue and channel.
    QueueIntervals,
    /// KPIs by 15-minute interval and agent.
    AgentIntervals,
    /// The current queues.
    Queues,
    /// The current agents.
    Agents,
    /// The current teams.
    Teams,
}

impl AnalyticsTable {
    /// The tables that have one file per UTC day.
    pub const FACTS: [Self; 6] = [
        Self::Conversations,
        Self::HandlingSegments,
        Self::Messages,
        Self::Presence,
        Self::QueueIntervals,
        Self::AgentIntervals,
    ];
    /// The tables that have a single file.
    pub const DIMENSIONS: [Self; 3] = [Self::Queues, Self::Agents, Self::Teams];

    /// Returns the table's name in URLs and paths.
    pub fn name(self) -> &'static str {
        match self {
            Self::Conversations => "conversations",
            Self::HandlingSegments => "handling_segments",
            Self::Messages => "messages",
            Self::Presence => "presence",
            Self::QueueIntervals => "queue_intervals",
            Self::AgentIntervals => "agent_intervals",
            Self::Queues => "queues",
            Self::Agents => "agents",
            Self::Teams => "teams",
        }
    }
}

/// Formats a number of days since the Unix epoch as `YYYY-MM-DD`.
pub(crate) fn format_day(day: u32) -> String {
    let start = Timestamp::from_second(i64::from(day) * DAY_S).unwrap_or(Timestamp::MAX);
    TimeZone::UTC.to_datetime(start).date().to_string()
}

/// Reverses [`format_day`]. Returns `None` for any other text.
pub(crate) fn parse_day(text: &str) -> Option<u32> {
    let start = text.parse::<Date>().ok()?.to_zoned(TimeZone::UTC).ok()?;
    let day = u32::try_from(start.timestamp().as_second() / DAY_S).ok()?;
    (format_day(day) == text).then_some(day)
}
