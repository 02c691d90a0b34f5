//! Queries for live reports and feedback.

use protocol::access::QueueScope;
use routing::ids::{ConversationId, Millis};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::feedback::{self, FeedbackPage, Position};
use super::replica::Replica;
use super::summary::given_name;
use crate::reports::wallboard::{WallboardSnapshot, build_wallboard};
use crate::reports::{self, LiveReport};

/// Returns a tenant's recent KPIs, agent presence counts and queue backlogs, for the queues in a scope.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LiveMetrics(pub QueueScope);

impl LiveMetrics {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Box<LiveReport>, EngineError> {
        let state = replica.state.read();
        let tenant = state.tenant(replica.tenant).ok_or(EngineError::UnknownTenant)?;
        Ok(Box::new(reports::live(tenant, state.at_ms(), &self.0)))
    }
}

/// Returns a snapshot for the supervisors' live dashboard (the wallboard): a tenant's queues, agents and
/// longest-waiting conversations.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Wallboard {
    /// The caller's time in Unix milliseconds. It is needed because the log's clock does not advance while the shard is
    /// idle.
    pub now_ms: Millis,
    /// The queues to show, with their agents.
    pub scope: QueueScope,
}

impl Wallboard {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Box<WallboardSnapshot>, EngineError> {
        let at_ms = replica.state.read().at_ms().max(self.now_ms);
        replica.with_tenant(|tenant| {
            let mut board = build_wallboard(tenant, at_ms, &self.scope);
            for waiting in &mut board.longest {
                waiting.contact_name = tenant.conversation(waiting.conversation).as_ref().and_then(given_name);
            }
            Box::new(board)
        })
    }
}

/// Returns a page of customer feedback, ordered by conversation.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Feedback {
    /// The position of the first feedback row to return.
    pub from: Position,
    /// The conversation ID at which the range ends, exclusive.
    pub until: ConversationId,
}

impl Feedback {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<FeedbackPage, EngineError> {
        feedback::page(replica, self.from, self.until)
    }
}
