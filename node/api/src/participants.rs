//! Who takes part beside customer and owner: invitations, roles, whispers, the warm transfer.
//!
//! Agents act under the epoch of their assignment or under their own part in the conversation; the state checks both.

use engine::http::action::ActionRequest;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply};
use protocol::frames::{ClientFrame, Text};
use routing::command::Role;
use routing::ids::{AgentId, Epoch};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::handling::EmptyRequest;

/// The routes of this file.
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

/// What an agent is asked in for.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum InviteRole {
    /// Reads all, writes to agents only; the customer does not see them.
    Consult,
    /// Reads all, writes to everybody.
    Conference,
}

/// What a supervisor joins as.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum JoinRole {
    /// Reads all, writes nothing; the customer does not see them.
    Monitor,
    /// Reads all, writes to agents only; the customer does not see them.
    Whisper,
    /// Reads all, writes to everybody.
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

/// Whom to ask in.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct InviteBody {
    /// Of the assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
    /// Whom.
    pub agent: AgentId,
    /// As what.
    pub role: InviteRole,
}

/// As what.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JoinBody {
    /// As what.
    pub role: JoinRole,
}

/// Who goes.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveBody {
    /// Of the assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
    /// Who takes part, or is asked in.
    pub agent: AgentId,
}

/// Who gets it.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CompleteBody {
    /// Of the assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
    /// Who gets it: a consulted or conferring agent.
    pub to: AgentId,
}

/// A whisper.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WhisperBody {
    /// What it says.
    pub body: Text,
}

/// Asks another agent in, to consult (unseen by the customer) or to confer; for as long as an offer of the queue. For the owner.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/invitations", tag = "participants", request_body = InviteBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Takes an invitation.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/invitation/accept", tag = "participants", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn accept(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::AnswerInvitation {
        number: on.number(),
        conversation: on.conversation,
        accept: true,
    };
    on.execute(frame).await
}

/// Turns an invitation down.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/invitation/decline", tag = "participants", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn decline(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::AnswerInvitation {
        number: on.number(),
        conversation: on.conversation,
        accept: false,
    };
    on.execute(frame).await
}

/// Comes in to monitor, whisper or barge, or changes from one to the other. For supervisors.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/join", tag = "participants", request_body = JoinBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn join(ActionRequest(on, JoinBody { role }): ActionRequest<JoinBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Join {
        number: on.number(),
        conversation: on.conversation,
        role: role.into(),
    };
    on.execute(frame).await
}

/// A participant goes.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/leave", tag = "participants", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn leave(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Leave {
        number: on.number(),
        conversation: on.conversation,
    };
    on.execute(frame).await
}

/// Lets a consulted or conferring agent go, or takes an invitation back. For the owner.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/participants/remove", tag = "participants", request_body = RemoveBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Warm transfer: a consulted or conferring agent becomes the owner, under a new epoch. For the owner.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/transfer/complete", tag = "participants", request_body = CompleteBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Says something to the agents in the conversation; the customer never sees it. For all of them but who monitors.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/whispers", tag = "participants", request_body = WhisperBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn whisper(ActionRequest(on, WhisperBody { body }): ActionRequest<WhisperBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Whisper {
        number: on.number(),
        conversation: on.conversation,
        body,
    };
    on.execute(frame).await
}
