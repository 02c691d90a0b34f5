//! What is done with a conversation: closing, pausing, transfers, offers, wrap-up, and what supervisors change.

use engine::http::action::ActionRequest;
use engine::service::receipt::{Change, ReceiptBody};
use engine::{AppState, Reply};
use protocol::access::Action;
use protocol::frames::{ClientFrame, Target};
use routing::command::Command;
use routing::ids::{AgentId, Epoch};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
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

/// Nothing to say.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EmptyRequest {}

/// As whom the caller acts.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ActBody {
    /// Of an agent's assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
}

/// An agent's answer to an offer.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EpochBody {
    /// The epoch of the offer.
    pub epoch: u64,
}

/// How it ends.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CloseBody {
    /// Of an agent's assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
    /// What came of it.
    #[schema(min_length = 1, max_length = 64)]
    pub disposition: Option<String>,
    /// Whether the customer was helped; unless given, whether an agent has answered.
    pub resolved: Option<bool>,
}

/// Where to.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TransferBody {
    /// Of the assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
    /// Where to.
    pub to: Target,
}

/// What changes.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OverrideBody {
    /// What.
    pub change: Change,
}

/// To whom.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AssignBody {
    /// To whom.
    pub agent: AgentId,
}

/// Why not.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct DeclineBody {
    /// The epoch of the offer.
    pub epoch: u64,
    /// Why not.
    #[serde(default)]
    #[schema(max_length = 64)]
    pub reason: String,
}

/// What came of it.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FinishBody {
    /// The epoch of the assignment.
    pub epoch: u64,
    /// What came of it.
    #[schema(min_length = 1, max_length = 64)]
    pub disposition: Option<String>,
}

/// How much longer.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ExtendBody {
    /// The epoch of the assignment.
    pub epoch: u64,
    /// How much longer.
    pub by_ms: u64,
}

/// Ends the conversation: its customer, its agent, a supervisor.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/close", tag = "handling", request_body = CloseBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Opens a closed conversation again, within its queue's window: it waits again, with its last agent preferred.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/reopen", tag = "handling", request_body = ActBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn reopen(ActionRequest(on, body): ActionRequest<ActBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Reopen {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
    };
    on.execute(frame).await
}

/// Pauses it: the agent keeps it, and has room for another.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/pause", tag = "handling", request_body = ActBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn pause(ActionRequest(on, body): ActionRequest<ActBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Pause {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
    };
    on.execute(frame).await
}

/// Resumes a paused conversation with its owner; without room it waits for them first.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/resume", tag = "handling", request_body = ActBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn resume(ActionRequest(on, body): ActionRequest<ActBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Resume {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
    };
    on.execute(frame).await
}

/// Hands it to an agent or a queue; its age is kept.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/transfer", tag = "handling", request_body = TransferBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Changes its priority, its queue or the skills that it asks for at once, or puts it in front. For supervisors.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/override", tag = "handling", request_body = OverrideBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Takes a waiting conversation. For agents who may.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/pull", tag = "handling", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn pull(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Pull {
        number: on.number(),
        conversation: on.conversation,
    };
    on.execute(frame).await
}

/// Gives it to an agent by hand. For supervisors.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/assign", tag = "handling", request_body = AssignBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Takes an offer.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/offer/accept", tag = "offers", request_body = EpochBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn accept(ActionRequest(on, EpochBody { epoch }): ActionRequest<EpochBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Accept {
        number: on.number(),
        conversation: on.conversation,
        epoch: Epoch(epoch),
    };
    on.execute(frame).await
}

/// Turns an offer down.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/offer/decline", tag = "offers", request_body = DeclineBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Ends wrap-up by hand.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/wrap-up/finish", tag = "handling", request_body = FinishBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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

/// Makes wrap-up longer.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/wrap-up/extend", tag = "handling", request_body = ExtendBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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
