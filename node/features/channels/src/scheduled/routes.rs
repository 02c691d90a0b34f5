//! The routes with which staff schedule, change, send and cancel replies.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::ReceiptBody;
use engine::service::records::{Record, Transaction, retry_on_conflict};
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::{Action, Identity, permit_on};
use protocol::frames::Text;
use routing::command::{Command, TicketCommand};
use routing::conversation::channels::TELEPHONE_LINE;
use routing::helpdesk::ConversationStatus;
use routing::ids::{ConversationId, Millis};
use routing::limits::BODY_MAX_BYTES;
use routing::rejection::Rejection;
use runtime::clock::now_ms;
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::{
    REPLIES, ScheduledEmail, ScheduledReply, ScheduledReplyStatus, StoredReply, command_for, commit, ended,
    is_window_closed, record_change, release_files, replies_of, reply_key, send,
};

/// The maximum number of unsent replies in one conversation.
const REPLIES_MAX: usize = 10;
/// How far ahead a reply can be scheduled.
const HORIZON_MS: Millis = 366 * 86_400_000;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_scheduled_replies, schedule_reply))
        .routes(routes!(replace_scheduled_reply, cancel_scheduled_reply))
        .routes(routes!(send_scheduled_reply))
}

/// A reply to send later.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ScheduleReplyRequest {
    /// When to send the reply, in Unix milliseconds. It must be within the next 366 days.
    send_at_ms: u64,
    /// The text, as `text/plain` or `text/markdown`.
    body: Text,
    /// The recipients, subject and files, if the reply is an email. Without it, the reply is an ordinary message.
    email: Option<ScheduledEmail>,
}

/// A request to send a scheduled reply now. It has no fields.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SendScheduledReplyRequest {}

/// The unsent replies of a conversation.
#[derive(Debug, Serialize, ToSchema)]
struct ScheduledReplyList {
    /// The replies, earliest first.
    replies: Vec<ScheduledReply>,
}

/// Lists a conversation's scheduled replies.
///
/// The list includes the replies that are held or have failed. It changes only with a `scheduled_reply` entry in the
/// transcript.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/scheduled-replies", tag = "messages",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ScheduledReplyList)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:read")),
        ("x-audit" = json!("sometimes: view"))
    )
)]
async fn list_scheduled_replies(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<ScheduledReplyList> {
    state.authorize_read(&identity, conversation).await?;
    let records = replies_of(&state, identity.tenant, conversation).await?;
    let replies = records.into_iter().map(|record| record.value.reply).collect();
    Ok(axum::Json(ScheduledReplyList { replies }))
}

/// Schedules a reply.
///
/// The server sends it in your name, if you may still reply then. It is held if the customer writes first or an entry is
/// redacted, and it fails if the conversation is resolved or merged. It is not a response until it is sent. A chat stays
/// with its assignee meanwhile, even if they sign out. The `seq` of the response is the reply's ID.
///
/// # Errors
/// Returns the errors of sending the message or email now. Returns `invalid_value` if the time is in the past, too far
/// ahead or after the end of a messaging service's reply window, and `too_large` if the conversation already has 10
/// unsent replies.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/scheduled-replies", tag = "messages", request_body = ScheduleReplyRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:write")),
        ("x-audit" = json!("sometimes: view"))
    )
)]
async fn schedule_reply(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    key: RequestKey,
    JsonBody(request): JsonBody<ScheduleReplyRequest>,
) -> Reply<ReceiptBody> {
    retry_on_conflict(|| Box::pin(save(&state, &identity, key, (conversation, None), &request))).await
}

/// Replaces a scheduled reply.
///
/// You become its author. A reply that was held or has failed is scheduled again. Staged files that it no longer has are
/// deleted, as when it is canceled.
///
/// # Errors
/// Returns `unknown_scheduled_reply` if the reply has been sent or canceled. Otherwise fails like scheduling a reply.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/scheduled-replies/{seq}", tag = "messages", request_body = ScheduleReplyRequest,
    params(
        ("conversation" = String, Path, description = "The ID of the conversation."),
        ("seq" = u64, Path, description = "The ID of the scheduled reply.")
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:write")),
        ("x-audit" = json!("sometimes: view | delete_file"))
    )
)]
async fn replace_scheduled_reply(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams((conversation, id)): PathParams<(ConversationId, u64)>,
    JsonBody(request): JsonBody<ScheduleReplyRequest>,
) -> Reply<ReceiptBody> {
    retry_on_conflict(|| Box::pin(save(&state, &identity, key, (conversation, Some(id)), &request))).await
}

async fn find(
    state: &AppState,
    identity: &Identity,
    conversation: ConversationId,
    id: u64,
) -> Result<Record<StoredReply>, Problem> {
    let (records, key) = (state.records(identity.tenant), reply_key(conversation, id));
    let detail = "the scheduled reply was not found; it may have been sent or canceled";
    (records.get(REPLIES, &key).await?).ok_or_else(|| Problem::not_found("unknown_scheduled_reply", detail))
}

fn validate(request: &ScheduleReplyRequest) -> Result<(), Problem> {
    let (now_ms, body) = (now_ms(), &request.body);
    let (pointer, detail) = if !(now_ms..=now_ms + HORIZON_MS).contains(&request.send_at_ms) {
        ("/send_at_ms", "the time must be within the next 366 days")
    } else if !["text/plain", text::markdown::MEDIA_TYPE].contains(&body.media_type.as_str()) {
        ("/body/media_type", "the body must be `text/plain` or `text/markdown`")
    } else if body.text.len() > BODY_MAX_BYTES || (request.email.is_none() && body.text.trim().is_empty()) {
        ("/body/text", "the text must have 1 to 32,768 bytes")
    } else {
        return Ok(());
    };
    Err(Problem::invalid("invalid_value", pointer, detail))
}

/// Creates a reply, or replaces the one with the given ID.
async fn save(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    (conversation, id): (ConversationId, Option<u64>),
    request: &ScheduleReplyRequest,
) -> Reply<ReceiptBody> {
    let tenant = identity.tenant;
    let view = state.authorize_read(identity, conversation).await?;
    permit_on(identity, Action::PostMessage, &view)?;
    validate(request)?;
    let is_call = view.live && view.attributes.contains_key(TELEPHONE_LINE);
    if view.status == ConversationStatus::Resolved || is_call {
        let is = if is_call { "a phone call" } else { "resolved" }.to_owned();
        let needs = "open and on a channel that delivers messages".to_owned();
        return Err(EngineError::Rejected(Rejection::WrongState { is, needs }).into());
    }
    if is_window_closed(&view, request.send_at_ms) {
        let detail = "the messaging service's reply window closes before this time";
        return Err(Problem::invalid("invalid_value", "/send_at_ms", detail));
    }
    let old = match id {
        Some(id) => Some(find(state, identity, conversation, id).await?),
        None if replies_of(state, tenant, conversation).await?.len() >= REPLIES_MAX => {
            let detail = format!("a conversation can have at most {REPLIES_MAX} scheduled replies");
            return Err(Problem::unprocessable("too_large", detail));
        }
        None => None,
    };
    let mut reply = ScheduledReply {
        id: id.unwrap_or(view.last_seq + 1),
        author: identity.agent(),
        send_at_ms: request.send_at_ms,
        status: ScheduledReplyStatus::Scheduled,
        reason: None,
        detail: None,
        body: request.body.clone(),
        email: request.email.clone(),
    };
    // The engine does not apply redaction rules to records.
    let rules = engine::redaction::load_rules(&*state.backend, tenant).await?;
    rules.redact(&mut reply.body.text);
    if let Some(subject) = reply.email.as_mut().and_then(|email| email.subject.as_mut()) {
        rules.redact(subject);
    }
    command_for(state, identity, &view, &reply).await?;
    if view.live {
        let follow_up = Command::Ticket(TicketCommand::FollowUp { conversation });
        state.submit(identity, RequestKey::own(), follow_up).await.map(drop)?;
    }
    let stored = StoredReply {
        reply,
        by: identity.principal(),
        seen: view.last_seq,
        timeline: state.backend.current_timeline(),
    };
    let mut transaction = Transaction::default();
    transaction.expect_last_entry(conversation, view.last_seq);
    record_change(&mut transaction, conversation, old.as_ref(), &stored, identity.agent());
    let receipt = commit(state, identity, key, transaction, stored.reply.status).await?;
    if let Some(old) = &old {
        release_files(state, identity, conversation, &old.value.reply).await;
    }
    Ok(receipt)
}

/// Cancels a scheduled reply, and deletes its text.
///
/// Its staged files are deleted too, unless another scheduled reply has them or the conversation is under a legal hold.
/// You can cancel your own replies, and all those in a conversation in which you may reply.
///
/// # Errors
/// Returns `unknown_scheduled_reply` if the reply has been sent or canceled.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}/scheduled-replies/{seq}", tag = "messages",
    params(
        ("conversation" = String, Path, description = "The ID of the conversation."),
        ("seq" = u64, Path, description = "The ID of the scheduled reply.")
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:write")),
        ("x-audit" = json!("sometimes: delete_file"))
    )
)]
async fn cancel_scheduled_reply(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams((conversation, id)): PathParams<(ConversationId, u64)>,
) -> Reply<ReceiptBody> {
    retry_on_conflict(|| async {
        let view = state.authorize(&identity, Action::Read, conversation).await?;
        let record = find(&state, &identity, conversation, id).await?;
        // The last assignee of a resolved conversation may update it, but not reply.
        if record.value.by != identity.principal() && permit_on(&identity, Action::Update, &view).is_err() {
            permit_on(&identity, Action::PostMessage, &view)?;
        }
        let canceled = ended(&record.value, ScheduledReplyStatus::Canceled);
        let (mut transaction, agent) = (Transaction::default(), identity.agent());
        record_change(&mut transaction, conversation, Some(&record), &canceled, agent);
        let receipt = commit(&state, &identity, key, transaction, canceled.reply.status).await?;
        release_files(&state, &identity, conversation, &canceled.reply).await;
        Ok(receipt)
    })
    .await
}

/// Sends a scheduled reply now, in your name.
///
/// This also works for a reply that is held or has failed. The `seq` of the response is that of the message.
///
/// # Errors
/// Returns `unknown_scheduled_reply` if the reply has been sent or canceled. Otherwise fails like sending the message or
/// email.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/scheduled-replies/{seq}/send", tag = "messages",
    request_body = SendScheduledReplyRequest,
    params(
        ("conversation" = String, Path, description = "The ID of the conversation."),
        ("seq" = u64, Path, description = "The ID of the scheduled reply.")
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:write")),
        ("x-audit" = json!("sometimes: email_outside_recipient"))
    )
)]
async fn send_scheduled_reply(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams((conversation, id)): PathParams<(ConversationId, u64)>,
    JsonBody(SendScheduledReplyRequest {}): JsonBody<SendScheduledReplyRequest>,
) -> Reply<ReceiptBody> {
    retry_on_conflict(|| async {
        let view = state.authorize(&identity, Action::PostMessage, conversation).await?;
        let record = find(&state, &identity, conversation, id).await?;
        Box::pin(send(&state, &identity, key, &view, &record)).await
    })
    .await
}
