//! Routes for additional participants in a conversation: invitations, supervisor monitoring, whispers and warm
//! transfers.
//!
//! The state machine authorizes each action. For the assignee, it checks the epoch, which identifies the current
//! assignment. For other participants, it checks their role.

use engine::http::action::ActionRequest;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply, routes};
use protocol::frames::{ClientFrame, Text};
use routing::command::Role;
use routing::ids::{AgentId, Epoch};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::handling::EmptyRequest;

/// Returns the routes that manage the participants of a conversation.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(invite))
        .routes(routes!(accept))
        .routes(routes!(decline))
        .routes(routes!(join))
        .routes(routes!(leave))
        .routes(routes!(remove))
        .routes(routes!(complete))
        .routes(routes!(whisper))
}

/// The role that an invited agent has in a conversation.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum InviteRole {
    /// The agent can read everything and write only to other agents. The customer does not see them.
    Consult,
    /// The agent can read everything and write to everyone, including the customer.
    Conference,
}

/// The role that a supervisor has after joining a conversation.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum JoinRole {
    /// The supervisor can read everything but cannot write. The customer does not see them.
    Monitor,
    /// The supervisor can read everything and write only to agents. The customer does not see them.
    Whisper,
    /// The supervisor can read everything and write to everyone, including the customer.
    Barge,
}

impl From<InviteRole> for Role {
    fn from(role: InviteRole) -> Self {
        match role {
            InviteRole::Consult => Self::Consult,
            InviteRole::Conference => Self::Conference,
        }
    }
}

impl From<JoinRole> for Role {
    fn from(role: JoinRole) -> Self {
        match role {
            JoinRole::Monitor => Self::Monitor,
            JoinRole::Whisper => Self::Whisper,
            JoinRole::Barge => Self::Barge,
        }
    }
}

/// A request to invite another agent to a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InviteBody {
    /// The conversation's `epoch` value, which identifies the current assignment. If it has changed, the request fails with
    /// `stale_epoch`. Omit it to act on the current assignment.
    pub epoch: Option<u64>,
    /// The ID of the agent to invite.
    pub agent: AgentId,
    /// The role in which the invited agent participates.
    pub role: InviteRole,
}

/// A supervisor's request to join a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinBody {
    /// The role in which the supervisor participates.
    pub role: JoinRole,
}

/// A request to remove a participant from a conversation or withdraw an invitation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveBody {
    /// The conversation's `epoch` value, which identifies the current assignment. If it has changed, the request fails with
    /// `stale_epoch`. Omit it to act on the current assignment.
    pub epoch: Option<u64>,
    /// The ID of the participating or invited agent.
    pub agent: AgentId,
}

/// A request to complete a warm transfer.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompleteBody {
    /// The conversation's `epoch` value, which identifies the current assignment. If it has changed, the request fails with
    /// `stale_epoch`. Omit it to act on the current assignment.
    pub epoch: Option<u64>,
    /// The ID of the agent who takes over the conversation. They must already be a participant with the `consult` or
    /// `conference` role.
    pub to: AgentId,
}

/// A private message to the agents in a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WhisperBody {
    /// The content of the message.
    pub body: Text,
}

/// Invites another agent to a consultation or conference.
///
/// Only the assignee can invite. The customer does not see a consulting agent. The invitation expires after the queue's
/// offer timeout.
///
/// # Errors
/// Returns `not_permitted` if the caller is not the assignee. Returns `not_eligible` if the agent is already invited or
/// already has the role, `wrong_presence` if they are not connected, and `no_capacity` if they are at capacity. Returns
/// `stale_epoch` if `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/invitations", tag = "participants", request_body = InviteBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn invite(ActionRequest(on, body): ActionRequest<InviteBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Invite {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
        agent: body.agent,
        role: body.role.into(),
    };
    on.execute(frame).await
}

/// Accepts an invitation to participate in a conversation.
///
/// # Errors
/// Returns `offer_over` if the caller has no pending invitation, `wrong_presence` if they are not connected, and
/// `no_capacity` if they are at capacity.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/invitation/accept", tag = "participants", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn accept(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::AnswerInvitation {
        number: on.number(),
        conversation: on.conversation,
        accept: true,
    };
    on.execute(frame).await
}

/// Declines an invitation to participate in a conversation.
///
/// # Errors
/// Returns `offer_over` if the caller has no pending invitation.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/invitation/decline", tag = "participants", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn decline(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::AnswerInvitation {
        number: on.number(),
        conversation: on.conversation,
        accept: false,
    };
    on.execute(frame).await
}

/// Joins a conversation as a supervisor.
///
/// The supervisor can observe silently (`monitor`), write only to agents (`whisper`) or write to everyone (`barge`).
/// Call this endpoint again to switch roles.
///
/// # Errors
/// Returns `forbidden` if the caller is not a supervisor. Returns `wrong_presence` if they are not connected, and
/// `wrong_state` if the conversation is closed. Returns `not_eligible` if the caller is the assignee, has a pending
/// invitation or already participates as an invited agent.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/join", tag = "participants", request_body = JoinBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:manage")), ("x-audit" = json!("always: join_as")))
)]
pub async fn join(ActionRequest(on, JoinBody { role }): ActionRequest<JoinBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Join {
        number: on.number(),
        conversation: on.conversation,
        role: role.into(),
    };
    on.execute(frame).await
}

/// Leaves a conversation in which the caller is a participant.
///
/// # Errors
/// Returns `not_a_participant` if the caller is not a participant, and `not_eligible` if they are the assignee.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/leave", tag = "participants", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn leave(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Leave {
        number: on.number(),
        conversation: on.conversation,
    };
    on.execute(frame).await
}

/// Removes an invited agent from a conversation, or withdraws their invitation.
///
/// # Errors
/// Returns `not_permitted` if the caller is not the assignee or the participant joined as a supervisor. Returns
/// `not_a_participant` if the agent is neither participating nor invited. Returns `stale_epoch` if `epoch` is not the
/// current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/participants/remove", tag = "participants", request_body = RemoveBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn remove(ActionRequest(on, RemoveBody { epoch, agent }): ActionRequest<RemoveBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Remove {
        number: on.number(),
        conversation: on.conversation,
        epoch: epoch.map(Epoch),
        agent,
    };
    on.execute(frame).await
}

/// Completes a warm transfer to an agent who is consulting or in conference.
///
/// That agent becomes the assignee, and the conversation gets a new `epoch`.
///
/// # Errors
/// Returns `not_permitted` if the caller is not the assignee. Returns `not_a_participant` if the target is not a
/// participant, `not_eligible` if they joined as a supervisor, and `wrong_presence` if they are not connected. Returns
/// `stale_epoch` if `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/transfer/complete", tag = "participants", request_body = CompleteBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn complete(
    ActionRequest(on, CompleteBody { epoch, to }): ActionRequest<CompleteBody>,
) -> Reply<ReceiptBody> {
    let frame = ClientFrame::CompleteTransfer {
        number: on.number(),
        conversation: on.conversation,
        epoch: epoch.map(Epoch),
        to,
    };
    on.execute(frame).await
}

/// Sends a whisper, which is a message that only the agents in a conversation can see.
///
/// # Errors
/// Returns `not_a_participant` if the caller is neither the assignee nor a participant, `not_permitted` if they have
/// the `monitor` role, and `wrong_state` if the conversation is closed.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/whispers", tag = "participants", request_body = WhisperBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn whisper(ActionRequest(on, WhisperBody { body }): ActionRequest<WhisperBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Whisper {
        number: on.number(),
        conversation: on.conversation,
        body,
    };
    on.execute(frame).await
}
