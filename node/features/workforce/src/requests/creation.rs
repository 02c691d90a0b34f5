//! Validates and stores new requests.

use axum::http::StatusCode;
use engine::AppState;
use engine::service::records::{Batch, retry_on_conflict};
use engine::service::request_key::RequestKey;
use jiff::SignedDuration;
use planning::LocalDate;
use planning::schedule::Shift;
use routing::ids::{AgentId, Millis, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;

use super::approval;
use super::model::{AgentRequest, AgentRequestStatus, RequestedChange, TimeOffReason};
use super::storage::{self, REQUESTS};
use crate::my_schedule::MyPreferences;
use crate::period::{date_at, time_zone};
use crate::published;
use crate::time_off::time_key;

const PAST_DAYS_MAX: i32 = 31;
const FUTURE_DAYS_MAX: i32 = 731;
/// The number of recent and upcoming requests that an agent can have, in any status.
const REQUESTS_MAX: usize = 300;

/// A request for time off, in the agent's time zone.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewTimeOff {
    /// The first day, at most 31 days ago.
    first_day: LocalDate,
    /// The last day, at most two years from today.
    last_day: LocalDate,
    /// The start on the first day, in minutes after midnight. Defaults to the start of the day.
    #[schema(maximum = 1439)]
    start_minute: Option<u16>,
    /// The end on the last day, in minutes after midnight. Defaults to the end of the day.
    #[schema(maximum = 1440)]
    end_minute: Option<u16>,
    /// The kind of absence.
    reason: TimeOffReason,
    /// A note for the planner.
    #[serde(default)]
    #[schema(max_length = 500)]
    note: String,
}

/// A request to swap a published shift, or to give it away.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct NewShiftSwap {
    /// The start of your shift, in Unix milliseconds.
    shift_start_ms: u64,
    /// The colleague who takes it.
    colleague: AgentId,
    /// The start of the colleague's shift that you take in return, if any.
    colleague_shift_start_ms: Option<u64>,
    /// A note for the colleague and the planner.
    #[serde(default)]
    #[schema(max_length = 500)]
    note: String,
}

/// The agent for whom a request is made.
pub(super) struct Requester<'a> {
    state: &'a AppState,
    tenant: TenantId,
    agent: AgentId,
    time_zone: String,
}

impl<'a> Requester<'a> {
    pub(super) async fn load(state: &'a AppState, tenant: TenantId, agent: AgentId) -> Result<Self, Problem> {
        let time_zone = MyPreferences::load(state, tenant, agent).await?.time_zone;
        Ok(Self {
            state,
            tenant,
            agent,
            time_zone,
        })
    }

    pub(super) async fn time_off(self, key: RequestKey, body: NewTimeOff) -> Result<AgentRequest, Problem> {
        let zone = time_zone(&self.time_zone)?;
        let today = date_at(now_ms(), &zone);
        let instant = |pointer: &str, day: LocalDate, minute: u16| {
            let local = day
                .0
                .at(0, 0, 0, 0)
                .saturating_add(SignedDuration::from_mins(minute.into()));
            match zone.to_timestamp(local) {
                Ok(at) if (-PAST_DAYS_MAX..=FUTURE_DAYS_MAX).contains(&day.days_since(today)) => {
                    Ok(at.as_millisecond() as u64)
                }
                _ => {
                    let detail =
                        format!("time off must lie within the last {PAST_DAYS_MAX} days and the next two years");
                    Err(Problem::invalid("invalid_value", pointer, detail))
                }
            }
        };
        let start_ms = instant("/first_day", body.first_day, body.start_minute.unwrap_or(0))?;
        let end_ms = instant("/last_day", body.last_day, body.end_minute.unwrap_or(1440))?;
        if end_ms <= start_ms {
            return Err(Problem::invalid(
                "invalid_value",
                "/last_day",
                "time off must end after it starts",
            ));
        }
        let change = RequestedChange::TimeOff {
            start_ms,
            end_ms,
            reason: body.reason,
        };
        self.submit(key, change, AgentRequestStatus::Pending, body.note).await
    }

    pub(super) async fn swap(self, key: RequestKey, body: NewShiftSwap) -> Result<AgentRequest, Problem> {
        let (state, tenant, colleague) = (self.state, self.tenant, body.colleague);
        if colleague == self.agent {
            return Err(Problem::invalid(
                "invalid_value",
                "/colleague",
                "you cannot swap a shift with yourself",
            ));
        }
        let shift = upcoming_shift(state, tenant, self.agent, body.shift_start_ms).await?;
        let colleague_shift = match body.colleague_shift_start_ms {
            Some(start_ms) => Some(upcoming_shift(state, tenant, colleague, start_ms).await?),
            None => None,
        };
        let change = RequestedChange::Swap {
            shift,
            colleague,
            colleague_shift,
        };
        approval::apply(state, tenant, self.agent, &change, &mut Batch::default()).await?;
        self.submit(key, change, AgentRequestStatus::AwaitingColleague, body.note)
            .await
    }

    /// Stores a request. The ID follows from the idempotency key, so a retry finds the first result.
    async fn submit(
        self,
        key: RequestKey,
        change: RequestedChange,
        status: AgentRequestStatus,
        note: String,
    ) -> Result<AgentRequest, Problem> {
        let (store, agent) = (self.state.records(self.tenant), self.agent);
        let id = format!("{}{:032x}", time_key(change.period().1), key.digest(agent.0));
        let request = AgentRequest {
            id,
            agent,
            time_zone: self.time_zone,
            change,
            note,
            status,
            created_at_ms: now_ms(),
            decision: None,
        };
        retry_on_conflict(|| async {
            let mut batch = Batch::default();
            batch.expect_revision(REQUESTS, store.revision(REQUESTS).await?);
            let earlier = storage::made_by(&store, agent).await?;
            if let Some(first) = earlier.iter().find(|other| other.id == request.id) {
                return Ok(first.clone());
            }
            if earlier.iter().any(|other| other.covers(&request.change)) {
                let detail = "another request of this agent already covers this time; cancel that one first";
                return Err(Problem::new(StatusCode::CONFLICT, "duplicate_request", detail));
            }
            if earlier.len() >= REQUESTS_MAX {
                let detail = format!("an agent can have at most {REQUESTS_MAX} recent and upcoming requests");
                return Err(Problem::unprocessable("too_large", detail));
            }
            storage::require_new(&mut batch, &request.id);
            storage::save(&store, batch, &request, None).await?;
            Ok(request.clone())
        })
        .await
    }
}

/// Returns the agent's published shift that starts at `start_ms`, which must be in the future.
pub(super) async fn upcoming_shift(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    start_ms: Millis,
) -> Result<Shift, Problem> {
    let shifts = published::shifts_of(state, tenant, agent, start_ms, start_ms.saturating_add(1)).await?;
    shifts
        .into_iter()
        .find(|shift| shift.start_ms == start_ms && start_ms > now_ms())
        .ok_or_else(published::shift_changed)
}
