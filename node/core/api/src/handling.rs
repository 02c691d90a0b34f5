//! Routes for acting on a conversation: accepting or declining offers, assigning, pausing, transferring, closing,
//! wrapping up and overriding routing.

use engine::http::action::ActionRequest;
use engine::service::receipt::{Change, ReceiptBody};
use engine::{AppState, Reply, routes};
use protocol::access::Action;
use protocol::frames::{ClientFrame, Target};
use routing::command::Command;
use routing::ids::{AgentId, Epoch};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the routes that handle offers, transfers, closing and wrap-up.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(close))
        .routes(routes!(reopen))
        .routes(routes!(pause))
        .routes(routes!(resume))
        .routes(routes!(transfer))
        .routes(routes!(change))
        .routes(routes!(pull))
        .routes(routes!(assign))
        .routes(routes!(accept))
        .routes(routes!(decline))
        .routes(routes!(finish_wrap_up))
        .routes(routes!(extend_wrap_up))
}

/// A request body with no fields.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EmptyRequest {}

/// The request body for a conversation action that has no parameters except an optional `epoch` precondition.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ActBody {
    /// The conversation's `epoch` value, which identifies the current assignment. If it has changed, the request fails with
    /// `stale_epoch`. Omit it to act on the current assignment.
    pub epoch: Option<u64>,
}

/// A request to accept a conversation that was offered to an agent.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EpochBody {
    /// The `epoch` value that the agent received with the offer. It identifies the offer.
    pub epoch: u64,
}

/// The outcome to record when closing a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseBody {
    /// The conversation's `epoch` value, which identifies the current assignment. If it has changed, the request fails with
    /// `stale_epoch`. Omit it to act on the current assignment.
    pub epoch: Option<u64>,
    /// The disposition code that describes the outcome of the conversation.
    #[schema(min_length = 1, max_length = 64)]
    pub disposition: Option<String>,
    /// Whether the customer's issue was resolved. By default, a conversation counts as resolved if an agent has
    /// replied.
    pub resolved: Option<bool>,
}

/// A request to transfer a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferBody {
    /// The conversation's `epoch` value, which identifies the current assignment. If it has changed, the request fails with
    /// `stale_epoch`. Omit it to act on the current assignment.
    pub epoch: Option<u64>,
    /// The destination of the transfer: an agent or a queue.
    pub to: Target,
}

/// A request to override the routing of a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OverrideBody {
    /// The routing change to apply.
    pub change: Change,
}

/// A request to assign a conversation manually.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AssignBody {
    /// The ID of the agent to assign.
    pub agent: AgentId,
}

/// A request to decline a conversation that was offered to an agent.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeclineBody {
    /// The `epoch` value that the agent received with the offer. It identifies the offer.
    pub epoch: u64,
    /// The reason for declining the offer.
    #[serde(default)]
    #[schema(max_length = 64)]
    pub reason: String,
}

/// A request to finish wrap-up (after-contact work).
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FinishBody {
    /// The conversation's `epoch` value, which identifies the agent's assignment.
    pub epoch: u64,
    /// The disposition code that describes the outcome of the conversation.
    #[schema(min_length = 1, max_length = 64)]
    pub disposition: Option<String>,
}

/// A request to extend wrap-up (after-contact work).
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExtendBody {
    /// The conversation's `epoch` value, which identifies the agent's assignment.
    pub epoch: u64,
    /// The time to add to the wrap-up deadline, in milliseconds.
    pub by_ms: u64,
}

/// Closes a conversation.
///
/// The customer, the assignee or a supervisor can close it.
///
/// A supervisor can close a closed conversation again with a `disposition`, which only replaces the disposition.
///
/// # Errors
/// Returns `wrong_state` if the conversation is already closed, and `not_permitted` if an agent who is not the assignee
/// tries to close it. Returns `stale_epoch` if `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/close", tag = "handling", request_body = CloseBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:manage")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn close(ActionRequest(on, body): ActionRequest<CloseBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Close {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
        disposition: body.disposition,
        resolved: body.resolved,
    };
    on.execute(frame).await
}

/// Reopens a closed conversation.
///
/// The conversation returns to its queue, and routing prefers the agent who last handled it.
///
/// # Errors
/// Returns `wrong_state` if the conversation is not closed, and `too_late_to_reopen` if a customer asks after the
/// queue's reopening window or the conversation is a phone call.
/// Returns `not_permitted` if an agent other than the last assignee
/// tries to reopen it.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/reopen", tag = "handling", request_body = ActBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:manage")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn reopen(ActionRequest(on, body): ActionRequest<ActBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Reopen {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
    };
    on.execute(frame).await
}

/// Pauses a conversation.
///
/// The conversation remains assigned to its agent but no longer counts against their capacity.
///
/// # Errors
/// Returns `wrong_state` if the conversation is not assigned or is already paused, and `not_permitted` if the caller is
/// not the assignee. Returns `stale_epoch` if `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/pause", tag = "handling", request_body = ActBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn pause(ActionRequest(on, body): ActionRequest<ActBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Pause {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
    };
    on.execute(frame).await
}

/// Resumes a paused conversation.
///
/// If the customer or a supervisor resumes it while the assignee is at capacity, the queue's `return_when_full` setting
/// decides where it goes.
///
/// # Errors
/// Returns `wrong_state` if the conversation is not paused, and `no_capacity` if the assignee resumes it while at
/// capacity. Returns `stale_epoch` if `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/resume", tag = "handling", request_body = ActBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:manage")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn resume(ActionRequest(on, body): ActionRequest<ActBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Resume {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
    };
    on.execute(frame).await
}

/// Transfers a conversation to another agent or a queue (cold transfer).
///
/// The conversation keeps its original arrival time. The assignee or a supervisor can transfer it.
///
/// # Errors
/// Returns `wrong_state` if the conversation is not assigned, and `not_permitted` if the caller is neither the assignee
/// nor a supervisor. Returns `unknown_agent` or `unknown_queue` if the target does not exist, and `not_eligible` if the
/// target is already the assignee. Returns `stale_epoch` if `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/transfer", tag = "handling", request_body = TransferBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn transfer(ActionRequest(on, body): ActionRequest<TransferBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Transfer {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
        to: body.to,
    };
    on.execute(frame).await
}

/// Overrides the routing of a conversation.
///
/// A supervisor can change its priority, queue or skill requirements, or move it to the front of its queue. Only the
/// priority can be changed for a conversation that is not in a queue.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor. Returns `wrong_state` if the conversation is closed, or if
/// the change requires it to be in a queue and it is not. Returns `unknown_queue` if the target queue does not exist.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/override", tag = "handling", request_body = OverrideBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage")), ("x-audit" = json!("always: override_conversation")))
)]
pub async fn change(ActionRequest(on, OverrideBody { change }): ActionRequest<OverrideBody>) -> Reply<ReceiptBody> {
    on.authorize(Action::Override).await?;
    let command = Command::OverrideConversation {
        conversation: on.conversation,
        by: on.identity.principal(),
        change: change.into(),
    };
    on.submit(command).await
}

/// Assigns a waiting or snoozed conversation to the calling agent.
///
/// # Errors
/// Returns `forbidden` unless the caller is a supervisor or has `can_self_assign` enabled. Returns `wrong_state` if the
/// conversation is neither waiting nor snoozed, `wrong_presence` if the agent is not connected, and `no_capacity` if
/// they are at capacity.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/pull", tag = "handling", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn pull(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Pull {
        number: on.number(),
        conversation: on.conversation,
    };
    on.execute(frame).await
}

/// Assigns a conversation to an agent, bypassing automatic routing.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor. Returns `wrong_state` if the conversation is closed or
/// already assigned to that agent. Returns `unknown_agent` if the agent does not exist, `wrong_presence` if they are
/// not connected, and `no_capacity` if they are at capacity.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/assign", tag = "handling", request_body = AssignBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage")), ("x-audit" = json!("always: manual_assign")))
)]
pub async fn assign(ActionRequest(on, AssignBody { agent }): ActionRequest<AssignBody>) -> Reply<ReceiptBody> {
    on.authorize(Action::AssignByHand).await?;
    let command = Command::AssignManually {
        conversation: on.conversation,
        agent,
        by: on.identity.principal(),
    };
    on.submit(command).await
}

/// Accepts an offer and assigns the conversation to the calling agent.
///
/// A REST client finds the offered conversation and its `epoch` in the `conversations` list of `GET /v1/me`.
///
/// # Errors
/// Returns `offer_taken` if another agent accepted first, `offer_over` if the offer has ended for any other reason, and
/// `nothing_outstanding` if no offer with this `epoch` has been made.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/offer/accept", tag = "offers", request_body = EpochBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn accept(ActionRequest(on, EpochBody { epoch }): ActionRequest<EpochBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Accept {
        number: on.number(),
        conversation: on.conversation,
        epoch: Epoch(epoch),
    };
    on.execute(frame).await
}

/// Declines a conversation that was offered to the calling agent.
///
/// # Errors
/// Returns `offer_taken` if another agent has already accepted, `offer_over` if the offer has ended for any other
/// reason, and `nothing_outstanding` if no offer with this `epoch` has been made.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/offer/decline", tag = "offers", request_body = DeclineBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn decline(
    ActionRequest(on, DeclineBody { epoch, reason }): ActionRequest<DeclineBody>,
) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Decline {
        number: on.number(),
        conversation: on.conversation,
        epoch: Epoch(epoch),
        reason,
    };
    on.execute(frame).await
}

/// Finishes wrap-up (after-contact work) on a conversation.
///
/// # Errors
/// Returns `wrong_state` if the conversation is not in wrap-up, and `not_permitted` if another agent is wrapping it up.
/// Returns `stale_epoch` if `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/wrap-up/finish", tag = "handling", request_body = FinishBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn finish_wrap_up(
    ActionRequest(on, FinishBody { epoch, disposition }): ActionRequest<FinishBody>,
) -> Reply<ReceiptBody> {
    let frame = ClientFrame::FinishWrapUp {
        number: on.number(),
        conversation: on.conversation,
        epoch: Epoch(epoch),
        disposition,
    };
    on.execute(frame).await
}

/// Extends the wrap-up deadline of a conversation.
///
/// # Errors
/// Returns `too_large` if the total extension exceeds the queue's `extension_max_ms`. Returns `wrong_state` if the
/// conversation is not in wrap-up, and `not_permitted` if another agent is wrapping it up. Returns `stale_epoch` if
/// `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/wrap-up/extend", tag = "handling", request_body = ExtendBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn extend_wrap_up(
    ActionRequest(on, ExtendBody { epoch, by_ms }): ActionRequest<ExtendBody>,
) -> Reply<ReceiptBody> {
    let frame = ClientFrame::ExtendWrapUp {
        number: on.number(),
        conversation: on.conversation,
        epoch: Epoch(epoch),
        by_ms,
    };
    on.execute(frame).await
}
