//! The JSON representations of calendars, tenant-wide routing settings and complete policies.

use std::collections::BTreeMap;

use routing::ids::{CalendarId, QueueId, SkillName};
use routing::settings::{
    Calendar, CalendarException, CalendarSettings, CrossQueue, Policy, QueueSettings, RoutingSettings, SlaPolicy,
    WeeklyHours,
};
use routing::util::json_encoding::Duration;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{ClassificationBody, RuleBody};

/// Routing settings that apply to the whole tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RoutingBody {
    /// The policy that decides which queue an available agent serves next, if the agent belongs to several.
    pub cross_queue: CrossQueue,
    /// The maximum number of conversations and agents that are matched together in one batch. 0 or 1 matches them one
    /// at a time.
    #[schema(maximum = 64)]
    pub batch_max: u8,
    /// The IANA time zone that determines when a new day starts for the tenant. An empty string means UTC.
    #[schema(example = "Asia/Tokyo")]
    pub time_zone: String,
    /// The window for first contact resolution (FCR), in milliseconds. A conversation counts as resolved if the
    /// customer does not return within the window. A value of 0 selects seven days.
    #[schema(value_type = Duration)]
    pub fcr_window_ms: u64,
    /// The maximum number of open conversations per customer and channel. A value of 0 is treated as 1. At the limit, a
    /// request to start a conversation continues the customer's newest one instead.
    #[serde(skip_serializing_if = "routing::util::json_encoding::is_default")]
    #[schema(maximum = 65535)]
    pub open_per_channel: u16,
    /// How long a closed conversation stays in memory after its last change, from one second to one hour. It is then
    /// read from storage when needed, and can be archived. A value of 0 selects one minute.
    #[serde(skip_serializing_if = "routing::util::json_encoding::is_default")]
    #[schema(value_type = Duration)]
    pub evict_after_ms: u64,
}

/// A business hours calendar: weekly opening hours in a time zone, with exceptions such as holidays.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CalendarBody {
    /// The calendar's name, which is unique within the tenant.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
    /// The IANA name of the time zone in which the hours apply.
    #[schema(min_length = 1, example = "Asia/Tokyo")]
    pub time_zone: String,
    /// The regular opening hours for each day of the week.
    #[serde(default)]
    pub weekly: Vec<WeeklyHours>,
    /// Dates whose hours replace the weekly hours, such as holidays.
    #[serde(default)]
    pub exceptions: Vec<ExceptionBody>,
}

/// A date with special opening hours, such as a holiday.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExceptionBody {
    /// The date as `YYYY-MM-DD`, or as `MM-DD` to repeat every year.
    #[schema(example = "2026-11-23")]
    pub date: String,
    /// A label for the exception, such as the name of the holiday.
    #[serde(default)]
    pub name: String,
    /// The opening hours on this date. Empty means closed all day.
    #[serde(default)]
    pub hours: Vec<HoursBody>,
}

/// A range of opening hours within one day.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct HoursBody {
    /// The opening time, in minutes since local midnight.
    #[schema(maximum = 1440)]
    pub from_minute: u16,
    /// The closing time (exclusive), in minutes since local midnight. 1440 is the end of the day.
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

/// A tenant's complete routing configuration, excluding agents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct PolicyBody {
    /// The descriptions of the tenant's skills, by skill name.
    pub skills: BTreeMap<SkillName, String>,
    /// The queues, by ID (`que_…`). The caller chooses the IDs of new queues.
    pub queues: BTreeMap<QueueId, QueueSettings>,
    /// The routing rules, in evaluation order. The first matching rule applies.
    pub rules: Vec<RuleBody>,
    /// The routing for conversations that match no rule.
    pub fallback: Option<ClassificationBody>,
    /// The SLA policies, in evaluation order. The first matching policy applies.
    pub slas: Vec<SlaPolicy>,
    /// The business hours calendars, by ID (`cal_…`). The caller chooses the IDs of new calendars.
    pub calendars: BTreeMap<CalendarId, CalendarBody>,
    /// The routing settings that apply to the whole tenant.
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
            evict_after_ms: from.evict_after_ms,
        }
    }
}

impl From<RoutingBody> for RoutingSettings {
    /// Converts the API representation to the stored routing settings. The start times of the tenant's local days are
    /// left for [`crate::calendars::prepare`] to compute.
    fn from(from: RoutingBody) -> Self {
        Self {
            cross_queue: from.cross_queue,
            batch_max: from.batch_max,
            time_zone: from.time_zone,
            fcr_window_ms: from.fcr_window_ms,
            open_per_channel: from.open_per_channel,
            evict_after_ms: from.evict_after_ms,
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
            slas: from.slas.clone(),
            calendars: calendars.collect(),
            routing: (&from.routing).into(),
        }
    }
}

impl From<PolicyBody> for Policy {
    /// Converts the API representation to the stored policy. Calendar opening times and the start times of local days
    /// are left for [`crate::calendars::prepare`] to compute.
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
            slas: from.slas,
            calendars: from
                .calendars
                .into_iter()
                .map(|(id, body)| (id, calendar(body)))
                .collect(),
            routing: from.routing.into(),
        }
    }
}
