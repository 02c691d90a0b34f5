//! Calendars, what holds for all, whole policies.

use std::collections::BTreeMap;

use routing::ids::{CalendarId, QueueId, SkillName};
use routing::json_encoding::Duration;
use routing::settings::{
    Calendar, CalendarException, CalendarSettings, CrossQueue, Policy, QueueSettings, RoutingSettings, WeeklyHours,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ClassificationBody, RuleBody};

/// What holds for the whole tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RoutingBody {
    /// Which queue an agent serves who is free for several.
    pub cross_queue: CrossQueue,
    /// So many conversations and agents that meet at once are matched together (0 and 1: one by one).
    #[schema(maximum = 64)]
    pub batch_max: u8,
    /// IANA zone of the tenant's day; empty: UTC.
    #[schema(example = "Asia/Tokyo")]
    pub time_zone: String,
    /// First contact resolution: who does not come back within so long was helped (0: seven days).
    #[schema(value_type = Duration)]
    pub fcr_window_ms: u64,
    /// Open conversations that a customer may have on one channel (0 and 1: one). Who starts one more goes on with the newest.
    #[serde(skip_serializing_if = "routing::json_encoding::is_default")]
    #[schema(maximum = 65535)]
    pub open_per_channel: u16,
}

/// Weekly hours in a time zone, and days that are different.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CalendarBody {
    /// Unique within the tenant.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
    /// IANA name of the time zone.
    #[schema(min_length = 1, example = "Asia/Tokyo")]
    pub time_zone: String,
    /// Every week.
    #[serde(default)]
    pub weekly: Vec<WeeklyHours>,
    /// Days that stand in the place of the weekly hours.
    #[serde(default)]
    pub exceptions: Vec<ExceptionBody>,
}

/// A day that differs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExceptionBody {
    /// `YYYY-MM-DD`, or `MM-DD` for every year.
    #[schema(example = "2026-11-23")]
    pub date: String,
    /// What for.
    #[serde(default)]
    pub name: String,
    /// Open in these; none: closed all day.
    #[serde(default)]
    pub hours: Vec<HoursBody>,
}

/// Hours of a day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HoursBody {
    /// From this minute of the local day.
    #[schema(maximum = 1440)]
    pub from_minute: u16,
    /// To this one (1440: midnight).
    #[schema(maximum = 1440)]
    pub to_minute: u16,
}

impl From<&CalendarSettings> for CalendarBody {
    fn from(from: &CalendarSettings) -> Self {
        let hours = |(from_minute, to_minute): &(u16, u16)| HoursBody {
            from_minute: *from_minute,
            to_minute: *to_minute,
        };
        let exceptions = from.exceptions.iter().map(|exception| ExceptionBody {
            date: exception.date.clone(),
            name: exception.name.clone(),
            hours: exception.hours.iter().map(hours).collect(),
        });
        Self {
            name: from.name.clone(),
            time_zone: from.time_zone.clone(),
            weekly: from.weekly.clone(),
            exceptions: exceptions.collect(),
        }
    }
}

impl From<CalendarBody> for CalendarSettings {
    fn from(from: CalendarBody) -> Self {
        let exceptions = from.exceptions.into_iter().map(|exception| CalendarException {
            date: exception.date,
            name: exception.name,
            hours: exception
                .hours
                .iter()
                .map(|hours| (hours.from_minute, hours.to_minute))
                .collect(),
        });
        Self {
            name: from.name,
            time_zone: from.time_zone,
            weekly: from.weekly,
            exceptions: exceptions.collect(),
        }
    }
}

/// All that decides routing but the agents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PolicyBody {
    /// Known skills and what they mean.
    pub skills: BTreeMap<SkillName, String>,
    /// Queues, by their ids: `que_…`, of the caller's choice for new ones.
    pub queues: BTreeMap<QueueId, QueueSettings>,
    /// In order.
    pub rules: Vec<RuleBody>,
    /// What no rule matches.
    pub fallback: Option<ClassificationBody>,
    /// By their ids: `cal_…`, of the caller's choice for new ones.
    pub calendars: BTreeMap<CalendarId, CalendarBody>,
    /// For all.
    pub routing: RoutingBody,
}

impl From<&RoutingSettings> for RoutingBody {
    fn from(from: &RoutingSettings) -> Self {
        Self {
            cross_queue: from.cross_queue,
            batch_max: from.batch_max,
            time_zone: from.time_zone.clone(),
            fcr_window_ms: from.fcr_window_ms,
            open_per_channel: from.open_per_channel,
        }
    }
}

impl From<RoutingBody> for RoutingSettings {
    /// Without the starts of days.
    fn from(from: RoutingBody) -> Self {
        Self {
            cross_queue: from.cross_queue,
            batch_max: from.batch_max,
            time_zone: from.time_zone,
            fcr_window_ms: from.fcr_window_ms,
            open_per_channel: from.open_per_channel,
            ..Self::default()
        }
    }
}

impl From<&Policy> for PolicyBody {
    fn from(from: &Policy) -> Self {
        let calendars = from
            .calendars
            .iter()
            .map(|(id, calendar)| (*id, (&calendar.settings).into()));
        Self {
            skills: from.skills.clone(),
            queues: from.queues.clone(),
            rules: from.rules.iter().map(Into::into).collect(),
            fallback: from.fallback.as_ref().map(Into::into),
            calendars: calendars.collect(),
            routing: (&from.routing).into(),
        }
    }
}

impl From<PolicyBody> for Policy {
    /// Without open hours and days: see [`crate::calendars::prepare`].
    fn from(from: PolicyBody) -> Self {
        let calendar = |body: CalendarBody| Calendar {
            settings: body.into(),
            ..Calendar::default()
        };
        Self {
            skills: from.skills,
            queues: from.queues,
            rules: from.rules.into_iter().map(Into::into).collect(),
            fallback: from.fallback.map(Into::into),
            calendars: from
                .calendars
                .into_iter()
                .map(|(id, body)| (id, calendar(body)))
                .collect(),
            routing: from.routing.into(),
        }
    }
}
