//! The routing policy: all of a tenant's routing configuration except its agents. Changes to a policy take effect
//! atomically.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::classification::{Classification, Rule};
use super::queue::QueueSettings;
use super::sla::SlaPolicy;
use crate::ids::{CalendarId, Millis, QueueId, SkillName};
use crate::payload::Principal;
use crate::util::json_encoding;

/// A tenant's routing rules, and the fallback that applies when no rule matches. They are always replaced together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rules {
    pub rules: Vec<Rule>,
    pub fallback: Option<Classification>,
}

/// The strategy that decides which queue an agent serves next when several of their queues have waiting conversations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum CrossQueue {
    /// Compares the first conversation of each queue by priority, and then by wait time.
    #[default]
    PriorityThenAge,
    /// Serves the queue with the lowest `rank` first. Queues of equal rank are compared by priority and wait time.
    StrictRank,
    /// Serves nonempty queues in proportion to their `weight` (stride scheduling; Waldspurger and Weihl, 1995).
    Weighted,
    /// Serves the queue whose first conversation has waited longest, regardless of priority.
    LongestWait,
    /// Serves the queue whose first conversation has the earliest SLA deadline. The deadline is the time when the
    /// conversation began to wait plus the queue's `sla_threshold_ms`.
    EarliestDeadline,
    /// Serves the queue whose share of all waiting conversations is furthest above its target, which is set by `ratio`
    /// (Gurvich and Whitt, 2009).
    FixedQueueRatio,
    /// Serves the queue where one more assignment reduces the cost of waiting fastest. Each queue's score is its
    /// marginal waiting cost times its observed service rate (the generalized cμ rule; Mandelbaum and Stolyar, 2004).
    GeneralizedCmu,
}

/// The routing settings that apply to a whole tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutingSettings {
    /// The strategy that decides which queue an agent serves next when several of their queues have waiting
    /// conversations.
    pub cross_queue: CrossQueue,
    /// The maximum batch size for batch matching, which pairs several waiting conversations with free agents at once
    /// instead of one by one. 0 or 1 disables batch matching.
    pub batch_max: u8,
    /// The IANA time zone that defines the tenant's day, such as `Asia/Tokyo`. Empty means UTC.
    pub time_zone: String,
    /// The start times of the tenant's local days, in Unix milliseconds and in ascending order. The server computes
    /// them from `time_zone`. Days beyond the end of the list are assumed to be 24 hours long.
    pub day_starts_ms: Vec<Millis>,
    /// The first contact resolution (FCR) window, in milliseconds. A customer who returns within it counts as a repeat
    /// contact. A value of 0 selects the default of seven days.
    pub fcr_window_ms: u64,
    /// The maximum number of open conversations that a customer can have on each channel. At the limit, an attempt to
    /// start another one continues the customer's newest conversation instead. 0 selects the default of one.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub open_per_channel: u16,
    /// How long a closed conversation stays in memory after its last change, in milliseconds. 0 selects
    /// [`crate::limits::EVICT_AFTER_MS`].
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub evict_after_ms: u64,
    /// The release of the time zone database that `day_starts_ms` was computed with, such as `2026f`. Empty if unknown.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub zones_release: String,
}

impl RoutingSettings {
    /// Returns the start of the tenant's local day that contains `at_ms`, in Unix milliseconds.
    pub fn day_start_ms(&self, at_ms: Millis) -> Millis {
        let begun = self.day_starts_ms.partition_point(|start| *start <= at_ms);
        let start_ms = begun.checked_sub(1).map_or(0, |last| self.day_starts_ms[last]);
        // Listed days have their real length, which can be 23 or 25 hours.
        let named = begun > 0 && begun < self.day_starts_ms.len();
        if named {
            start_ms
        } else {
            at_ms - (at_ms - start_ms) % DAY_MS
        }
    }
}

const DAY_MS: Millis = 24 * 3_600_000;

/// A business hours calendar: its definition and the opening intervals computed from it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Calendar {
    /// The weekly hours and exceptions, as configured.
    pub settings: CalendarSettings,
    /// The intervals during which the calendar is open, in ascending order and without overlaps. One node computes them
    /// and replicates the result, so replicas agree even if their time zone databases differ.
    pub hours: Vec<OpenHours>,
    /// The end of the period that `hours` covers, in Unix milliseconds. The calendar counts as open after this time.
    pub covered_until_ms: Millis,
    /// The release of the time zone database that `hours` was computed with, such as `2026f`. Empty if unknown.
    #[serde(default, skip_serializing_if = "json_encoding::is_default")]
    pub zones_release: String,
}

/// The definition of a business hours calendar: weekly hours in a time zone, and exceptions such as holidays.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CalendarSettings {
    /// The calendar's name, unique within the tenant.
    pub name: String,
    /// The IANA time zone of the hours, such as `Asia/Tokyo`.
    pub time_zone: String,
    /// The opening periods that repeat every week.
    pub weekly: Vec<WeeklyHours>,
    /// Holidays and other exceptions. Each replaces the weekly hours on its date.
    pub exceptions: Vec<CalendarException>,
}

/// An opening period on one day of the week, in the calendar's time zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct WeeklyHours {
    /// The day of the week, from 1 (Monday) to 7 (Sunday).
    #[schema(minimum = 1, maximum = 7)]
    pub weekday: u8,
    /// The opening time, in minutes after local midnight.
    #[schema(maximum = 1440)]
    pub from_minute: u16,
    /// The closing time, in minutes after local midnight. 1440 is the end of the day.
    #[schema(maximum = 1440)]
    pub to_minute: u16,
}

/// A date, such as a holiday, whose business hours differ from the weekly schedule.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CalendarException {
    /// The date as `YYYY-MM-DD`, or as `MM-DD` to repeat every year.
    pub date: String,
    /// A label for the exception, such as the name of the holiday.
    pub name: String,
    /// The opening periods as (start, end) in minutes after local midnight. Empty means closed all day.
    pub hours: Vec<(u16, u16)>,
}

/// A time interval during which a calendar is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpenHours {
    /// The opening time (inclusive), in Unix milliseconds.
    pub from_ms: Millis,
    /// The closing time (exclusive), in Unix milliseconds.
    pub to_ms: Millis,
}

/// A tenant's complete routing configuration, except for its agents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Policy {
    /// The defined skills, each with its description.
    pub skills: BTreeMap<SkillName, String>,
    /// The settings of each of the tenant's queues.
    pub queues: BTreeMap<QueueId, QueueSettings>,
    /// The routing rules, in evaluation order.
    pub rules: Vec<Rule>,
    /// The default classification (queue, priority and skills) for conversations that match no routing rule.
    pub fallback: Option<Classification>,
    /// The SLA policies, in evaluation order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub slas: Vec<SlaPolicy>,
    /// The business hours calendars that queues and SLAs can refer to.
    pub calendars: BTreeMap<CalendarId, Calendar>,
    /// The routing settings that apply to the whole tenant.
    pub routing: RoutingSettings,
}

impl Policy {
    /// Returns the log version from which every node can decode the policy.
    pub(crate) fn since(&self) -> u16 {
        let queues = self.queues.values().map(QueueSettings::since);
        queues.chain(self.slas.iter().map(SlaPolicy::since)).max().unwrap_or(1)
    }
}

/// One version in the history of a tenant's routing policy. Every change to the policy creates a version.
///
/// A version stores only the previous values of the settings that it changed. Use [`crate::state::Tenant::policy_of`]
/// to reconstruct the complete policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyVersion {
    /// The version number. It increases by one with each change, but skips ahead after a restore or a failover.
    pub version: u64,
    /// The index of the Raft log entry that created this policy version.
    pub index: u64,
    /// The time at which the version took effect, in Unix milliseconds.
    pub at_ms: Millis,
    /// The supervisor or administrator who made the change, if the command identified one.
    pub by: Option<Principal>,
    /// The author's description of the change. It may be empty.
    pub note: String,
    /// The previous values of the parts of the policy that this version changed.
    pub(crate) replaced: Arc<Replaced>,
}

/// The parts of a routing policy that one version changed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ChangedParts {
    /// The skills that were added, removed or given a new description.
    pub skills: Vec<SkillName>,
    /// The queues that were added, changed or removed.
    pub queues: Vec<QueueId>,
    /// Whether the routing rules changed, or the default classification for conversations that match no rule.
    pub rules: bool,
    /// Whether the SLA policies changed.
    pub slas: bool,
    /// The calendars that were added, changed or removed.
    pub calendars: Vec<CalendarId>,
    /// Whether the tenant-wide routing settings changed.
    pub routing: bool,
}

impl PolicyVersion {
    /// Returns the parts of the policy that this version changed.
    pub fn changed(&self) -> ChangedParts {
        let replaced = &self.replaced;
        ChangedParts {
            skills: replaced.skills.keys().cloned().collect(),
            queues: replaced.queues.keys().copied().collect(),
            rules: replaced.rules.is_some(),
            slas: replaced.slas.is_some(),
            calendars: replaced.calendars.keys().copied().collect(),
            routing: replaced.routing.is_some(),
        }
    }
}

/// The previous values of the settings that a routing policy change overwrote. In the maps, `None` means that the item
/// did not exist before the change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Replaced {
    pub skills: BTreeMap<SkillName, Option<String>>,
    pub queues: BTreeMap<QueueId, Option<Arc<QueueSettings>>>,
    pub rules: Option<Arc<Rules>>,
    pub slas: Option<Arc<Vec<SlaPolicy>>>,
    /// The previous definitions of the changed calendars. Their opening intervals are not stored, and are recomputed
    /// when an old version is restored.
    pub calendars: BTreeMap<CalendarId, Option<CalendarSettings>>,
    /// The previous tenant-wide settings, without `day_starts_ms`.
    pub routing: Option<RoutingSettings>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn day_start_uses_listed_days_then_24_hour_days() {
        let hour = 3_600_000;
        let settings = RoutingSettings {
            day_starts_ms: vec![30 * hour, 55 * hour, 78 * hour],
            ..RoutingSettings::default()
        };
        let starts = [
            (3, 0),
            (29, 24),
            (30, 30),
            (54, 30),
            (55, 55),
            (77, 55),
            (78, 78),
            (101, 78),
            (102, 102),
            (130, 126),
        ];
        for (at, start) in starts {
            assert_eq!(settings.day_start_ms(at * hour + 5), start * hour);
        }
        assert_eq!(RoutingSettings::default().day_start_ms(25 * hour), 24 * hour);
    }
}
