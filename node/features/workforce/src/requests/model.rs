//! A request and the transitions of its status.

use axum::http::StatusCode;
use planning::schedule::Shift;
use routing::ids::{AgentId, Millis};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use self::AgentRequestStatus::{Approved, AwaitingColleague, Canceled, Declined, Denied, Expired, Pending};

/// An agent's request for time off or a shift swap.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(super) struct AgentRequest {
    /// The request's ID.
    pub id: String,
    /// The agent who wants the change.
    pub agent: AgentId,
    /// The agent's IANA time zone when the request was made.
    pub time_zone: String,
    /// What would change.
    pub change: RequestedChange,
    /// The agent's note. Planners see it, and so does the colleague in a swap.
    pub note: String,
    /// The request's status.
    pub status: AgentRequestStatus,
    /// When the request was made, in Unix milliseconds.
    pub created_at_ms: u64,
    /// The last decision of a planner.
    pub decision: Option<RequestDecision>,
}

/// A change to an agent's schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "type", rename_all = "snake_case")]
pub(super) enum RequestedChange {
    /// The agent does not work during a period.
    TimeOff {
        /// The start, in Unix milliseconds.
        start_ms: u64,
        /// The exclusive end.
        end_ms: u64,
        /// The kind of absence.
        reason: TimeOffReason,
    },
    /// A colleague takes one of the agent's shifts.
    Swap {
        /// The shift that the colleague takes.
        shift: Shift,
        /// The colleague.
        colleague: AgentId,
        /// The shift that the agent takes in return, if any.
        colleague_shift: Option<Shift>,
    },
}

/// The kind of an absence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum TimeOffReason {
    Vacation,
    Sick,
    Personal,
    Training,
    Other,
}

/// The status of a request. A `pending` request waits for a planner. A colleague `declined` it, or a planner `denied`
/// it. A swap has `expired` if one of its shifts began before it was decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum AgentRequestStatus {
    AwaitingColleague,
    Pending,
    Approved,
    Declined,
    Denied,
    Canceled,
    Expired,
}

/// A planner's decision on a request.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(super) struct RequestDecision {
    /// The planner, or null for an API key.
    pub by: Option<AgentId>,
    /// When it was made, in Unix milliseconds.
    pub at_ms: u64,
    /// The planner's reply.
    pub note: String,
}

/// What an agent does with a request. The colleague can `accept` or `decline` it, and its owner can `cancel` it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum AgentRequestAction {
    Accept,
    Decline,
    Cancel,
}

/// What a planner does with a request. `cancel` applies to approved time off.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum PlannerRequestAction {
    Approve,
    Deny,
    Cancel,
}

impl RequestedChange {
    /// Returns the start and the end of the period that changes.
    pub(super) fn period(&self) -> (Millis, Millis) {
        match self {
            Self::TimeOff { start_ms, end_ms, .. } => (*start_ms, *end_ms),
            Self::Swap {
                shift, colleague_shift, ..
            } => {
                let other = colleague_shift.as_ref().unwrap_or(shift);
                (shift.start_ms.min(other.start_ms), shift.end_ms.max(other.end_ms))
            }
        }
    }

    pub(super) fn colleague(&self) -> Option<AgentId> {
        match self {
            Self::TimeOff { .. } => None,
            Self::Swap { colleague, .. } => Some(*colleague),
        }
    }

    pub(super) fn is_time_off(&self) -> bool {
        matches!(self, Self::TimeOff { .. })
    }
}

impl AgentRequest {
    pub(super) fn parties(&self) -> impl Iterator<Item = AgentId> + use<> {
        [self.agent].into_iter().chain(self.change.colleague())
    }

    fn is_open(&self) -> bool {
        matches!(self.status, AwaitingColleague | Pending)
    }

    /// Applies expiry, which is not stored. Time off does not expire, because sick leave is often approved afterward.
    pub(super) fn at(mut self, now_ms: Millis) -> Self {
        if self.is_open() && !self.change.is_time_off() && self.change.period().0 <= now_ms {
            self.status = Expired;
        }
        self
    }

    /// Returns whether this request already asks for some of `change`.
    pub(super) fn covers(&self, change: &RequestedChange) -> bool {
        if !(self.change.is_time_off() && change.is_time_off()) {
            return self.is_open() && self.change == *change;
        }
        let ((start_ms, end_ms), (other_start_ms, other_end_ms)) = (self.change.period(), change.period());
        matches!(self.status, Pending | Approved) && start_ms < other_end_ms && other_start_ms < end_ms
    }

    /// Applies the action of one of the [parties](Self::parties). Returns `false` if it had been applied before.
    pub(super) fn respond(&mut self, by: AgentId, action: AgentRequestAction, now_ms: Millis) -> Result<bool, Problem> {
        if (by == self.agent) != (action == AgentRequestAction::Cancel) {
            return Err(Problem::forbidden(
                "only the colleague can answer a request, and only its owner can cancel it",
            ));
        }
        let is_upcoming = self.is_approved_time_off() && self.change.period().0 > now_ms;
        match action {
            AgentRequestAction::Accept => self.enter(Pending, self.status == AwaitingColleague),
            AgentRequestAction::Decline => self.enter(Declined, self.is_open()),
            AgentRequestAction::Cancel => self.enter(Canceled, self.is_open() || is_upcoming),
        }
    }

    /// Applies a planner's action. Returns `false` if it had been applied before.
    pub(super) fn decide(&mut self, action: PlannerRequestAction) -> Result<bool, Problem> {
        match action {
            PlannerRequestAction::Approve => self.enter(Approved, self.status == Pending),
            PlannerRequestAction::Deny => self.enter(Denied, self.is_open()),
            PlannerRequestAction::Cancel => self.enter(Canceled, self.is_approved_time_off()),
        }
    }

    pub(super) fn is_approved_time_off(&self) -> bool {
        self.status == Approved && self.change.is_time_off()
    }

    fn enter(&mut self, status: AgentRequestStatus, is_allowed: bool) -> Result<bool, Problem> {
        if !is_allowed && self.status != status {
            let (from, to) = (serde_json::json!(self.status), serde_json::json!(status));
            let detail = format!("this request cannot change from {from} to {to}");
            return Err(Problem::new(StatusCode::CONFLICT, "wrong_request_status", detail));
        }
        Ok(std::mem::replace(&mut self.status, status) != status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn swap_expires_when_its_first_shift_starts() {
        let shift = |start_ms| Shift {
            agent: String::new(),
            group: String::new(),
            start_ms,
            end_ms: start_ms + 10,
            breaks: Vec::new(),
        };
        let request = AgentRequest {
            id: String::new(),
            agent: AgentId(1),
            time_zone: "UTC".to_owned(),
            change: RequestedChange::Swap {
                shift: shift(200),
                colleague: AgentId(2),
                colleague_shift: Some(shift(100)),
            },
            note: String::new(),
            status: Pending,
            created_at_ms: 0,
            decision: None,
        };
        let can_approve = |now_ms| request.clone().at(now_ms).decide(PlannerRequestAction::Approve).is_ok();
        assert_eq!([99, 100].map(can_approve), [true, false]);
    }
}
