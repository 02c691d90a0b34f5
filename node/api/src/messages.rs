//! What is said in a conversation: transcript, messages, notes, read cursors and attributes.

use std::collections::BTreeMap;

use axum::extract::State;
use engine::http::action::ActionRequest;
use engine::http::caller::Caller;
use engine::http::input::{PathParams, QueryParams, page_limit};
use engine::service::reads::visible_entries;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply};
use protocol::access::Action;
use protocol::attribute::{Attribute, AttributeOrNull};
use protocol::conversation::EntryPage;
use protocol::frames::{ClientFrame, Text};
use routing::command::Command;
use routing::ids::{AgentId, ConversationId, Epoch};
use runtime::limits::ENTRIES_PAGE_MAX;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(entries))
        .routes(routes!(post_message))
        .routes(routes!(post_note))
        .routes(routes!(mark_read))
        .routes(routes!(set_attributes))
}

/// Which entries.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct EntryListParams {
    /// Those after this seq; from the first unless given.
    pub after: Option<u64>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// The transcript, in order. Customers see neither notes nor moves; `prev` tells each caller of gaps.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/entries", tag = "messages",
    params(("conversation" = String, Path, description = "`conv_…`"), EntryListParams),
    responses((status = 200, body = EntryPage))
)]
pub async fn entries(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(conversation): PathParams<ConversationId>,
    QueryParams(since): QueryParams<EntryListParams>,
) -> Reply<EntryPage> {
    let limit = page_limit(since.limit, ENTRIES_PAGE_MAX)?;
    state.authorize_read(&identity, conversation).await?;
    let (entries, next_after) =
        visible_entries(&state, &identity, conversation, since.after.unwrap_or(0), limit).await?;
    Ok(axum::Json(EntryPage { entries, next_after }))
}

/// A message.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MessageBody {
    /// What it says.
    pub body: Text,
    /// Of the owner's assignment: refused when it is another one by now. Left out: as it is.
    pub epoch: Option<u64>,
}

/// Posts a message; `receipt.seq` is its place.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/messages", tag = "messages", request_body = MessageBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn post_message(
    ActionRequest(on, MessageBody { body, epoch }): ActionRequest<MessageBody>,
) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Message {
        number: on.number(),
        conversation: on.conversation,
        body,
        epoch: epoch.map(Epoch),
    };
    on.execute(frame).await
}

/// A note.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NoteBody {
    /// What it says.
    pub body: Text,
    /// Colleagues who should look at it: they are told, and may read the conversation from then on.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub mentions: Vec<AgentId>,
}

/// Posts a note that customers never see. For the conversation's agent, and supervisors.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/notes", tag = "messages", request_body = NoteBody,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn post_note(ActionRequest(on, NoteBody { body, mentions }): ActionRequest<NoteBody>) -> Reply<ReceiptBody> {
    let frame = ClientFrame::Note {
        number: on.number(),
        conversation: on.conversation,
        body,
        mentions,
    };
    on.execute(frame).await
}

/// Up to where the caller has read.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MarkReadRequest {
    /// The last entry read.
    pub seq: u64,
}

/// Moves the caller's read cursor; it never goes back.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/read", tag = "messages", request_body = MarkReadRequest,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn mark_read(
    ActionRequest(on, MarkReadRequest { seq }): ActionRequest<MarkReadRequest>,
) -> Reply<ReceiptBody> {
    let conversation = on.conversation;
    on.execute(ClientFrame::Read { conversation, seq }).await
}

/// Attributes to set.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AttributeChanges {
    /// By key; `null` removes one. Those not named stay.
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub attributes: BTreeMap<String, Option<Attribute>>,
}

/// Sets attributes of the conversation. What staff set has `staff.` before its name: customers neither see nor change it.
#[utoipa::path(
    patch, path = "/v1/conversations/{conversation}/attributes", tag = "messages", request_body = AttributeChanges,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn set_attributes(
    ActionRequest(on, AttributeChanges { attributes }): ActionRequest<AttributeChanges>,
) -> Reply<ReceiptBody> {
    on.authorize(Action::SetAttributes).await?;
    let changes = attributes.into_iter().map(|(key, value)| (key, value.map(Into::into)));
    let command = Command::SetAttributes {
        conversation: on.conversation,
        attributes: on.identity.attribute_changes(changes.collect())?,
    };
    on.submit(command).await
}
