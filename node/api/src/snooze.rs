//! Later: put off until a time or an agent's return, called back; and what the customer says of it at the end.

use engine::http::action::ActionRequest;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply};
use protocol::frames::{ClientFrame, ScheduledFor};
use routing::ids::Epoch;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::handling::EmptyRequest;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(snooze))
        .routes(routes!(unsnooze))
        .routes(routes!(request_callback))
        .routes(routes!(request_human))
        .routes(routes!(rate))
}

/// Until when.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SnoozeRequest {
    /// Of an agent's assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
    /// Until when.
    pub schedule: ScheduledFor,
}

/// Where.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CallbackBody {
    /// A telephone number, an address: at most 512 bytes.
    #[schema(min_length = 1, max_length = 512, example = "+81 3 1234 5678")]
    pub contact: String,
}

/// How it was.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RatingBody {
    /// 1–5, 5 is best.
    #[schema(minimum = 1, maximum = 5)]
    pub rating: u8,
    /// In the customer's words: at most 512 bytes.
    #[schema(max_length = 512)]
    pub comment: Option<String>,
}

/// Puts an open conversation off until a time, or until an agent is available again.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/snooze", tag = "scheduling", request_body = SnoozeRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn snooze(ActionRequest(on, body): ActionRequest<SnoozeRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Snooze {
        number: on.number(),
        conversation: on.conversation,
        epoch: body.epoch.map(Epoch),
        schedule: body.schedule,
    };
    on.execute(frame).await
}

/// What was put off waits now. For its customer, the agent who had it last or is waited for, and supervisors.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/unsnooze", tag = "scheduling", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn unsnooze(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Unsnooze {
        number: on.number(),
        conversation: on.conversation,
    };
    on.execute(frame).await
}

/// A waiting customer wants to be called back: keeps the place, and need not stay. For customers and supervisors.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/callback", tag = "scheduling", request_body = CallbackBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn request_callback(
    ActionRequest(on, CallbackBody { contact }): ActionRequest<CallbackBody>,
) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Callback {
        number: on.number(),
        conversation: on.conversation,
        contact,
    };
    on.execute(frame).await
}

/// The customer wants to talk to a person. If a bot has the conversation, it waits again, with its age, for people alone.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/handoff", tag = "automation", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn request_human(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::RequestHuman {
        number: on.number(),
        conversation: on.conversation,
    };
    on.execute(frame).await
}

/// The customer says how it was: once, after an agent has answered.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/rating", tag = "feedback", request_body = RatingBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn rate(ActionRequest(on, RatingBody { rating, comment }): ActionRequest<RatingBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Rate {
        number: on.number(),
        conversation: on.conversation,
        rating,
        comment,
    };
    on.execute(frame).await
}
