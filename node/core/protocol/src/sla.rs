//! The JSON representation of a conversation's SLA.

use routing::ids::Millis;
use routing::sla::{ConversationSla, SlaMetric, SlaStatus};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A conversation's progress against its SLA policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SlaProgress {
    /// The name of the policy that applies, or that applied last.
    pub policy: String,
    /// The most urgent status among the targets. Absent if none has a status.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub status: Option<SlaStatus>,
    /// Whether only business hours count toward the targets.
    pub business_hours: bool,
    /// The metrics that have a target or a result.
    pub targets: Vec<SlaTarget>,
}

/// A conversation's progress against one SLA target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SlaTarget {
    /// The duration that is measured.
    pub metric: SlaMetric,
    /// The target's status. Absent if nothing is being measured and there is no result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub status: Option<SlaStatus>,
    /// The current policy's target, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_ms: Option<u64>,
    /// The deadline in Unix milliseconds, while the clock is running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due_ms: Option<Millis>,
    /// The time that is left in milliseconds, while the clock is paused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remaining_ms: Option<u64>,
    /// The time by which `target_ms` was exceeded in milliseconds, once the clock has stopped. Absent for next responses,
    /// periodic updates and the time of an earlier team.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missed_by_ms: Option<u64>,
    /// How often the target was met. The first response and the resolution count at most once.
    pub met: u32,
    /// How often the target was breached.
    pub breached: u32,
}

impl SlaProgress {
    /// Returns the representation of `sla`, or `None` if it has neither targets nor results.
    pub fn new(sla: &ConversationSla) -> Option<Self> {
        let targets = SlaMetric::ALL.into_iter().filter_map(|metric| {
            let clock = sla.clock(metric);
            let status = clock.status();
            (status.is_some() || clock.target_ms.is_some()).then(|| SlaTarget {
                metric,
                status,
                target_ms: clock.target_ms,
                due_ms: clock.running_due_ms(),
                remaining_ms: clock.remaining_ms(),
                missed_by_ms: clock.missed_by_ms(),
                met: clock.met,
                breached: clock.breached,
            })
        });
        let targets: Vec<SlaTarget> = targets.collect();
        (!targets.is_empty()).then(|| Self {
            policy: sla.policy.clone(),
            status: sla.status(),
            business_hours: sla.calendar.is_some(),
            targets,
        })
    }
}
