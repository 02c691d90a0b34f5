//! Runs actions, the tool calls that change something.
//!
//! An action goes from `pending` to `running` by compare-and-set before its request is sent, so only one node ever
//! starts it. If that node fails, no other can tell whether the request arrived. The request is then repeated under the
//! same key if the tool is idempotent. Otherwise the outcome is `unknown`, and a person must check.

use std::time::Duration;

use axum::http::StatusCode;
use backon::{ConstantBuilder, Retryable};
use engine::AppState;
use engine::notifications::{Notice, NotificationKind, Recipients};
use engine::service::records::Batch;
use policy::resources::AiToolApproval;
use protocol::frames::Text;
use routing::command::{Command, Principal};
use routing::event::ConversationView;
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;

use super::identity::VerifiedContact;
use super::tools::{CALL_TIMEOUT, Tool};
use super::trace::{AiAction, AiCallStatus, TraceStore};
use crate::completions::redactor;

/// The retries of storing an outcome, which outlast an election.
const STORE_RETRIES: ConstantBuilder = ConstantBuilder::new()
    .with_delay(Duration::from_secs(1))
    .with_max_times(15);
const INTERRUPTED: &str = "the server failed while the action was running";

pub(super) fn not_pending(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "action_not_pending", detail.to_owned())
}

/// Shows an action as `unknown` if its node must have failed.
pub(super) fn mark_if_abandoned(action: &mut AiAction) {
    let age = Duration::from_millis(now_ms().saturating_sub(action.updated_at_ms));
    if action.call.status == AiCallStatus::Running && age > 2 * CALL_TIMEOUT {
        (action.call.status, action.call.result) = (AiCallStatus::Unknown, INTERRUPTED.to_owned());
    }
}

/// The actions of one conversation.
pub(super) struct Actions<'a> {
    pub state: &'a AppState,
    pub tenant: TenantId,
    pub view: &'a ConversationView,
}

impl Actions<'_> {
    pub(super) fn store(&self) -> TraceStore {
        TraceStore::new(self.state.records(self.tenant), self.view.conversation)
    }

    /// Notifies staff that an action awaits their approval, or that it no longer does.
    pub(super) async fn notify_approvers(&self, is_withdrawal: bool) {
        let notice = Notice {
            conversation: Some(self.view.conversation),
            is_withdrawal,
            ..Notice::new(Recipients::Responsible, NotificationKind::AiApproval)
        };
        let mut batch = Batch::default();
        // The handoff, which decides who is responsible, is committed after the turn.
        notice.add_delayed(&mut batch, Duration::from_secs(5));
        // A failure must not repeat the turn or stop the action. The handoff has its own notification.
        if let Err(problem) = self.state.records(self.tenant).commit(batch).await {
            tracing::warn!(tenant = %self.tenant, code = problem.code, "failed to notify the approvers of an action");
        }
    }

    /// Runs or declines a pending action. It expires instead if its tool or the customer's identity has changed.
    ///
    /// Fails with `action_not_pending` if another decision came first.
    pub(super) async fn decide(&self, action: &mut AiAction, is_agreed: bool) -> Result<(), Problem> {
        let tool = self.tool(action).await?.filter(|_| is_agreed);
        action.call.status = match (&tool, is_agreed) {
            (Some(_), _) => AiCallStatus::Running,
            (None, true) => AiCallStatus::Expired,
            (None, false) => AiCallStatus::Declined,
        };
        action.started_seq = tool.is_some().then_some(self.view.last_seq);
        action.updated_at_ms = now_ms();
        self.replace(action, &[AiCallStatus::Pending]).await?;
        if action.approval == AiToolApproval::Agent {
            self.notify_approvers(true).await;
        }
        match tool {
            Some(tool) => self.finish(action, Some(tool)).await,
            None => Ok(()),
        }
    }

    /// Settles a running action that an earlier turn did not finish.
    pub(super) async fn recover(&self, action: &mut AiAction) -> Result<(), Problem> {
        let tool = self.tool(action).await?.filter(|tool| tool.settings.idempotent);
        (action.call.status, action.call.result) = (AiCallStatus::Unknown, INTERRUPTED.to_owned());
        if tool.is_none() {
            metrics::ai_tool_call(AiCallStatus::Unknown.as_str());
        }
        self.finish(action, tool).await
    }

    /// Adds an internal note, which outlives the trace.
    pub(super) async fn note(&self, by: Principal, text: &str) -> Result<(), Problem> {
        let (conversation, body) = (self.view.conversation, Text::plain(text).into());
        self.state
            .backend
            .command(self.tenant, None, Command::PostNote { conversation, by, body })
            .await?;
        Ok(())
    }

    /// Returns the action's tool if it would still do what was proposed.
    async fn tool(&self, action: &AiAction) -> Result<Option<Tool>, Problem> {
        let contact = VerifiedContact::of(self.state, self.tenant, self.view).await?;
        let tool = Tool::load(self.state, self.tenant, &action.call.tool, &contact).await?;
        Ok(tool.filter(|tool| {
            tool.version == action.tool_version
                && tool.verified_arguments.as_ref() == Some(&action.call.verified_arguments)
        }))
    }

    /// Sends the request if there is a `tool`, and stores the outcome.
    async fn finish(&self, action: &mut AiAction, tool: Option<Tool>) -> Result<(), Problem> {
        if let Some(tool) = tool {
            let is_repeat = action.call.status == AiCallStatus::Unknown;
            let redactor = redactor(&*self.state.backend, self.tenant, &[]).await?;
            tool.run(self.state, self.tenant, &mut action.call, Some(&action.id), &redactor)
                .await;
            // A repeat that fails says nothing about the first request.
            if is_repeat && action.call.status != AiCallStatus::Succeeded {
                action.call.status = AiCallStatus::Unknown;
            }
        }
        action.updated_at_ms = now_ms();
        let (action, from) = (
            &*action,
            [AiCallStatus::Running, AiCallStatus::Unknown, action.call.status],
        );
        let attempt = || self.replace(action, &from);
        attempt.retry(STORE_RETRIES).when(is_transient).await
    }

    /// Stores `action` if its stored status is one of `from`.
    async fn replace(&self, action: &AiAction, from: &[AiCallStatus]) -> Result<(), Problem> {
        self.store()
            .update(|trace| {
                let stored = trace
                    .actions
                    .iter_mut()
                    .find(|one| one.id == action.id && from.contains(&one.call.status));
                *stored.ok_or_else(|| not_pending("the action has already been decided"))? = action.clone();
                Ok(())
            })
            .await
    }
}

fn is_transient(problem: &Problem) -> bool {
    problem.code != "action_not_pending"
}
