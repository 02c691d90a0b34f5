//! Routes that snooze and unsnooze a conversation, request a callback or a human agent, and submit a rating.

use engine::http::action::ActionRequest;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply, routes};
use protocol::frames::{ClientFrame, ScheduledFor};
use routing::ids::Epoch;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::handling::EmptyRequest;

/// Returns the routes that handle snoozing, callbacks, handoffs and ratings.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(snooze))
        .routes(routes!(unsnooze))
        .routes(routes!(request_callback))
        .routes(routes!(request_human))
        .routes(routes!(rate))
}

/// A request to snooze a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SnoozeRequest {
    /// The conversation's `epoch` value, which identifies the current assignment. If it has changed, the request fails with
    /// `stale_epoch`. Omit it to act on the current assignment.
    pub epoch: Option<u64>,
    /// When the conversation should return to its queue.
    pub schedule: ScheduledFor,
}

/// A request to call a waiting customer back.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CallbackBody {
    /// The phone number at which to reach the customer, in international format or that of a voice line's country.
    #[schema(min_length = 1, max_length = 512, example = "+81 3 1234 5678")]
    pub contact: String,
}

/// A customer's satisfaction rating of a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RatingBody {
    /// The rating, from 1 (worst) to 5 (best).
    #[schema(minimum = 1, maximum = 5)]
    pub rating: u8,
    /// The customer's comment, at most 2,000 bytes.
    #[schema(max_length = 2000)]
    pub comment: Option<String>,
}

/// Schedules a conversation to be queued at a given time, or when an agent is available again.
///
/// This unassigns the conversation and adds a `scheduled` entry that the customer can see. To snooze silently and keep
/// the assignee, set `snoozed_until_ms` with `PATCH /v1/conversations/{conversation}`.
///
/// # Errors
/// Returns `invalid` if the time is not in the future, `too_large` if it is too far ahead, and `queue_closed` if the
/// queue is closed at that time. Returns `wrong_state` if the conversation is closed, and `not_permitted` if it is
/// assigned and the caller is neither the assignee nor a supervisor. Returns `stale_epoch` if `epoch` is not the
/// current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/snooze", tag = "scheduling", request_body = SnoozeRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:manage")),
        ("x-audit" = json!("none"))
    )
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

/// Returns a snoozed conversation to its queue immediately.
///
/// The customer, the last assignee, the agent for whom the conversation is waiting, or a supervisor can unsnooze it.
/// To end a silent snooze, set the status `open` with `PATCH /v1/conversations/{conversation}`.
///
/// # Errors
/// Returns `wrong_state` if the conversation is not snoozed, and `not_permitted` if any other agent tries to unsnooze
/// it.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/unsnooze", tag = "scheduling", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:manage")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn unsnooze(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Unsnooze {
        number: on.number(),
        conversation: on.conversation,
    };
    on.execute(frame).await
}

/// Requests a callback for a waiting customer.
///
/// The customer keeps their place in the queue and does not need to stay connected.
///
/// # Errors
/// Returns `forbidden` if the caller is neither a customer nor a supervisor, and `wrong_state` if the conversation is
/// neither in a queue nor snoozed. A customer gets `callback_unavailable` if no voice line allows callbacks, and
/// `invalid_phone_number` or `phone_number_not_allowed` if none can call the number.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/callback", tag = "scheduling", request_body = CallbackBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer | conversations:manage")), ("x-audit" = json!("none")))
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

/// Requests a handoff from a bot to a human agent.
///
/// If a bot is handling the conversation, the conversation returns to its queue and keeps its original arrival time.
/// From then on, it is routed only to human agents.
///
/// # Errors
/// Returns `forbidden` if the caller is not a customer, and `wrong_state` if the conversation is closed.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/handoff", tag = "automation", request_body = EmptyRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer")), ("x-audit" = json!("none")))
)]
pub async fn request_human(ActionRequest(on, EmptyRequest {}): ActionRequest<EmptyRequest>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::RequestHuman {
        number: on.number(),
        conversation: on.conversation,
    };
    on.execute(frame).await
}

/// Submits the customer's satisfaction rating of a conversation.
///
/// From log version 2, another rating replaces the earlier one of the same agent.
///
/// # Errors
/// Returns `forbidden` if the caller is not a customer, `wrong_state` if no agent has been assigned yet, and
/// `already_exists` if the conversation has a rating that cannot be replaced.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/rating", tag = "feedback", request_body = RatingBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer")), ("x-audit" = json!("none")))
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
