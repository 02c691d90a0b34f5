//! The caller of a planning route.

use axum::extract::FromRequestParts;
use axum::http::StatusCode;
use axum::http::request::Parts;
use engine::AppState;
use engine::http::caller::Staff;
use engine::service::records::{Batch, RecordStore};
use protocol::access::Identity;
use runtime::problem::Problem;

use crate::workspace::Workspace;

/// An extractor for a caller who may see all queues. Shared agents tie the queues of a plan together, so a plan cannot
/// be limited to a team.
pub(crate) struct Planner {
    pub state: AppState,
    pub identity: Identity,
    pub store: RecordStore,
}

impl FromRequestParts<AppState> for Planner {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let Staff(identity) = Staff::from_request_parts(parts, state).await?;
        if !identity.queues.is_all() {
            return Err(Problem::forbidden(
                "not permitted: plans cover all queues, but your access is limited to your teams",
            ));
        }
        Ok(Self {
            state: state.clone(),
            store: state.records(identity.tenant),
            identity,
        })
    }
}

impl Planner {
    pub(crate) async fn workspace(&self) -> Result<Workspace, Problem> {
        Workspace::load(&self.state, self.identity.tenant).await
    }

    /// Commits a change and returns its version. The audit record comes first, so that no change lacks one.
    pub(crate) async fn commit(&self, batch: Batch, action: &str, target: &str) -> Result<u64, Problem> {
        self.state.audit_change(&self.identity, action, target).await?;
        self.store.commit(batch).await
    }
}

/// Checks that the version on which the caller based a change is the current one.
pub(crate) fn check_version(given: u64, current: u64) -> Result<(), Problem> {
    if given == current {
        return Ok(());
    }
    let detail = format!("the change is based on version {given}, but the current one is {current}; reload and retry");
    Err(Problem::new(StatusCode::CONFLICT, "stale_version", detail))
}
