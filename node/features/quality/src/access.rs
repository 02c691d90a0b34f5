//! Which conversations can be reviewed, and by whom.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use engine::{AppState, query};
use futures::future::try_join_all;
use protocol::access::{Identity, Permission, Permissions, built_in_role};
use routing::event::ConversationView;
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, Channel, ConversationId, QueueId, TenantId};
use routing::platform::holds::HoldTarget;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const CONCURRENT_QUERIES: usize = 50;

/// A conversation as it was when it was selected for a review or a calibration.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct ReviewedConversation {
    /// The conversation's ID.
    pub id: ConversationId,
    /// The conversation's number.
    pub number: u64,
    /// The agent whose work is reviewed, who was the last assignee.
    pub agent: AgentId,
    /// The last queue.
    pub queue: Option<QueueId>,
    /// The channel.
    pub channel: Channel,
    /// The start time in Unix milliseconds.
    pub started_at_ms: u64,
}

impl ReviewedConversation {
    /// Returns `None` unless the conversation is resolved, has an assignee and counts in reports.
    pub(crate) fn of(view: &ConversationView) -> Option<Self> {
        let is_reported = !view.spam && view.quarantine.is_none() && view.merged_into.is_none();
        Some(Self {
            id: view.conversation,
            number: view.number,
            agent: view
                .assignee
                .filter(|_| is_reported && view.status == ConversationStatus::Resolved)?,
            queue: view.queue,
            channel: view.channel.clone(),
            started_at_ms: view.started_at_ms,
        })
    }

    /// Loads a conversation that the caller wants to review or calibrate.
    pub(crate) async fn select(state: &AppState, caller: &Identity, id: ConversationId) -> Result<Self, Problem> {
        caller.require(Permission::ConversationsRead)?;
        let view = state.view(caller.tenant, id).await?;
        if !caller.queues.covers(view.queue) {
            return Err(Problem::no_such_conversation());
        }
        let selected = Self::of(&view).ok_or_else(|| {
            wrong_state(
                "only a resolved conversation with an assignee can be reviewed, and not spam or a merged duplicate",
            )
        })?;
        match selected.belongs_to(caller) {
            true => Err(Problem::forbidden("you cannot review your own conversation")),
            false => Ok(selected),
        }
    }

    pub(crate) fn belongs_to(&self, caller: &Identity) -> bool {
        caller.agent() == Some(self.agent)
    }

    /// Returns whether the caller may see this conversation's reviews as a reviewer.
    pub(crate) async fn is_open_to(&self, state: &AppState, caller: &Identity) -> Result<bool, Problem> {
        if !may_review(caller.permissions) || self.belongs_to(caller) || !caller.queues.covers(self.queue) {
            return Ok(false);
        }
        if caller.queues.is_all() {
            return Ok(true);
        }
        // Comments quote the transcript, so they must follow it if it has since moved to a restricted queue.
        let view = state.query(caller.tenant, query::Conversation(self.id)).await?;
        Ok(view.is_some_and(|view| caller.queues.covers(view.queue)))
    }

    /// Returns the people who may review this conversation.
    pub(crate) async fn eligible_reviewers(
        &self,
        state: &AppState,
        tenant: TenantId,
    ) -> Result<BTreeSet<AgentId>, Problem> {
        let mut candidates = Vec::new();
        for (agent, settings) in state.query(tenant, query::Settings).await?.agents {
            let is_excluded = agent == self.agent || state.backend.metadata().is_disabled(tenant, agent);
            if !is_excluded && built_in_role(&settings.role).is_none_or(may_review) {
                candidates.push(agent);
            }
        }
        let mut eligible = BTreeSet::new();
        for chunk in candidates.chunks(CONCURRENT_QUERIES) {
            let reads: Vec<_> = chunk
                .iter()
                .map(|agent| state.query(tenant, query::Access::ById(*agent)))
                .collect();
            for access in try_join_all(reads).await?.into_iter().flatten() {
                if may_review(access.permissions) && access.scope().covers(self.queue) {
                    eligible.insert(access.agent);
                }
            }
        }
        Ok(eligible)
    }

    /// Fails if a legal hold protects the conversation, and therefore what was written about it.
    pub(crate) async fn check_not_held(&self, state: &AppState, caller: &Identity) -> Result<(), Problem> {
        let customer = state.view(caller.tenant, self.id).await?.customer;
        let ids = state.query(caller.tenant, query::ContactIds(customer)).await?;
        let targets = ids
            .into_iter()
            .map(HoldTarget::Contact)
            .chain([HoldTarget::Conversation(self.id)]);
        let is_held = query::IsHeld(targets.collect());
        match state.query(caller.tenant, is_held).await? {
            true => Err(Problem::new(
                StatusCode::CONFLICT,
                "legal_hold",
                "the conversation is under a legal hold",
            )),
            false => Ok(()),
        }
    }
}

pub(crate) fn may_review(permissions: Permissions) -> bool {
    permissions.contains(Permission::ConversationsRead)
        && (permissions.contains(Permission::QualityReview) || permissions.contains(Permission::QualityManage))
}

/// Returns the caller's agent ID. API keys can read reviews, but every score has a person as its author.
pub(crate) fn person(caller: &Identity) -> Result<AgentId, Problem> {
    caller
        .agent()
        .ok_or_else(|| Problem::forbidden("this action needs a person's credential"))
}

pub(crate) fn wrong_state(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "wrong_state", detail)
}
