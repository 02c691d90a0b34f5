//! SLA policies: which response and resolution targets apply to which conversations.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::conditions::{Conditions, Field, Usage};
use crate::ids::{CalendarId, QueueId};
use crate::limits::{DURATION_MAX_MS, NAME_MAX_BYTES};
use crate::util::json_encoding::PositiveDuration;

/// A duration for which an SLA policy can set a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SlaMetric {
    /// The time until a person first replies to the customer.
    FirstResponse,
    /// After the first response, the time from the customer's oldest unanswered message until a person replies.
    NextResponse,
    /// The time until the conversation is resolved.
    Resolution,
    /// The time from each reply of a person until the next, whether or not the customer has written.
    PeriodicUpdate,
    /// The time for which the conversation stays with one team, until it leaves that team or is resolved.
    TeamTime,
}

impl SlaMetric {
    /// All metrics, in the order of their discriminants.
    pub const ALL: [Self; 5] = [
        Self::FirstResponse,
        Self::NextResponse,
        Self::Resolution,
        Self::PeriodicUpdate,
        Self::TeamTime,
    ];

    /// Returns the log version that introduced the metric.
    pub(crate) fn since(self) -> u16 {
        match self {
            Self::FirstResponse | Self::NextResponse | Self::Resolution => 1,
            Self::PeriodicUpdate | Self::TeamTime => 2,
        }
    }

    /// Returns whether a conversation can meet or breach the target more than once.
    pub(crate) fn repeats(self) -> bool {
        !matches!(self, Self::FirstResponse | Self::Resolution)
    }

    /// Returns the metric's name in the API and in Prometheus labels.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::FirstResponse => "first_response",
            Self::NextResponse => "next_response",
            Self::Resolution => "resolution",
            Self::PeriodicUpdate => "periodic_update",
            Self::TeamTime => "team_time",
        }
    }
}

/// A service level agreement: the response and resolution targets of the conversations that match its conditions. It
/// must have at least one target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SlaPolicy {
    /// The policy's name, unique within the tenant.
    #[schema(min_length = 1, max_length = 64, example = "Urgent")]
    pub name: String,
    /// The conversations to which the policy applies. Without conditions, it applies to all.
    #[serde(default)]
    pub conditions: Conditions,
    /// The time within which a person must first reply, in milliseconds.
    #[serde(default)]
    #[schema(value_type = Option<PositiveDuration>)]
    pub first_response_ms: Option<u64>,
    /// The time within which a person must answer each later message, in milliseconds.
    #[serde(default)]
    #[schema(value_type = Option<PositiveDuration>)]
    pub next_response_ms: Option<u64>,
    /// The time within which the conversation must be resolved, in milliseconds.
    #[serde(default)]
    #[schema(value_type = Option<PositiveDuration>)]
    pub resolution_ms: Option<u64>,
    /// The calendar whose business hours count toward the targets. Without one, all time counts.
    #[serde(default)]
    pub calendar: Option<CalendarId>,
    /// The percentage of a target after which the conversation is at risk. Defaults to 80.
    #[serde(default = "default_warning_percent")]
    #[schema(minimum = 1, maximum = 99)]
    pub warning_percent: u8,
    /// The time after each reply within which a person must write to the customer again, in milliseconds. It needs log
    /// version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<PositiveDuration>)]
    pub periodic_update_ms: Option<u64>,
    /// The time within which the conversation's team must resolve it or pass it on, in milliseconds. It needs log
    /// version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<PositiveDuration>)]
    pub team_time_ms: Option<u64>,
}

fn default_warning_percent() -> u8 {
    80
}

impl SlaPolicy {
    /// Returns a policy for all conversations that has no targets yet.
    pub fn named(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            conditions: Conditions::default(),
            first_response_ms: None,
            next_response_ms: None,
            resolution_ms: None,
            calendar: None,
            warning_percent: default_warning_percent(),
            periodic_update_ms: None,
            team_time_ms: None,
        }
    }

    /// Returns the log version from which every node can decode the policy.
    pub(crate) fn since(&self) -> u16 {
        let used = SlaMetric::ALL
            .into_iter()
            .filter(|metric| self.target_ms(*metric).is_some());
        used.map(SlaMetric::since).max().unwrap_or(1)
    }

    /// Returns the target of `metric` in milliseconds of business time, if there is one.
    pub fn target_ms(&self, metric: SlaMetric) -> Option<u64> {
        match metric {
            SlaMetric::FirstResponse => self.first_response_ms,
            SlaMetric::NextResponse => self.next_response_ms,
            SlaMetric::Resolution => self.resolution_ms,
            SlaMetric::PeriodicUpdate => self.periodic_update_ms,
            SlaMetric::TeamTime => self.team_time_ms,
        }
    }

    /// Returns the queues that the conditions name.
    pub fn queues(&self) -> impl Iterator<Item = QueueId> {
        let on_queue = self
            .conditions
            .iter()
            .filter(|condition| condition.field == Field::Queue);
        on_queue
            .flat_map(|condition| &condition.values)
            .filter_map(|id| id.parse().ok())
    }

    /// Returns the first invalid setting as (key in a tenant file, message). The key is empty if the error concerns
    /// the whole policy. References to calendars and queues are not checked.
    pub fn validation_error(&self) -> Option<(&'static str, String)> {
        if self.name.trim().is_empty() || self.name.len() > NAME_MAX_BYTES {
            return Some(("name", format!("the name must have 1 to {NAME_MAX_BYTES} bytes")));
        }
        if SlaMetric::ALL.iter().all(|metric| self.target_ms(*metric).is_none()) {
            return Some((
                "",
                "set at least one target, such as a first response target".to_owned(),
            ));
        }
        for metric in SlaMetric::ALL {
            if self
                .target_ms(metric)
                .is_some_and(|ms| !(1..=DURATION_MAX_MS).contains(&ms))
            {
                return Some((
                    metric.as_str(),
                    "a target must be above 0 and at most 30 days".to_owned(),
                ));
            }
        }
        if !(1..=99).contains(&self.warning_percent) {
            return Some((
                "warning_percent",
                "the warning threshold must be from 1 to 99".to_owned(),
            ));
        }
        let error = self.conditions.validate(Usage::Sla).err()?;
        Some(("conditions", error.to_string()))
    }
}
