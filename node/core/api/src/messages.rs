//! Routes for the contents of a conversation: its transcript, messages, notes, read cursors and attributes.

use std::collections::BTreeMap;

use axum::extract::State;
use engine::http::action::ActionRequest;
use engine::http::caller::Caller;
use engine::http::input::{PathParams, QueryParams, page_limit};
use engine::service::reads::visible_entries;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply, routes};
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

/// Returns the routes that read and add to transcripts.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(entries))
        .routes(routes!(post_message))
        .routes(routes!(post_note))
        .routes(routes!(mark_read))
        .routes(routes!(set_attributes))
}

/// Pagination parameters for reading a transcript.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct EntryListParams {
    /// Returns only entries whose `seq` is greater than this value. If omitted, the page starts at the first entry.
    pub after: Option<u64>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// Lists a conversation's transcript entries, oldest first.
///
/// Customers do not see internal entries, such as notes and queue changes, so `seq` can skip numbers. Use each entry's
/// `prev` field to detect missed entries.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist or is not visible to the caller. Returns
/// `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/entries", tag = "messages",
    params(("conversation" = String, Path, description = "The ID of the conversation."), EntryListParams),
    responses((status = 200, body = EntryPage)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:read")),
        ("x-audit" = json!("sometimes: view"))
    )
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

/// A message to send in a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MessageBody {
    /// The content of the message.
    pub body: Text,
    /// The conversation's `epoch` value, which identifies the current assignment. If it has changed, the request fails with
    /// `stale_epoch`. Omit it to act on the current assignment.
    pub epoch: Option<u64>,
}

/// Sends a message in a conversation.
///
/// The `seq` field of the response is the message's position in the transcript.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist or is not visible to the caller. Returns
/// `too_large` if the message is too long. For staff, returns `wrong_state` if the conversation is closed or is a phone
/// call or voicemail, `not_permitted` or `not_a_participant` if the caller may not write to the customer, and
/// `stale_epoch` if `epoch` is not the current epoch.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/messages", tag = "messages", request_body = MessageBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write")),
        ("x-audit" = json!("none"))
    )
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

/// An internal note to add to a conversation.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NoteBody {
    /// The content of the note.
    pub body: Text,
    /// The IDs of agents to mention. They are notified and gain read access to the conversation. Your own ID is
    /// ignored.
    #[serde(default)]
    #[schema(max_items = 16)]
    pub mentions: Vec<AgentId>,
}

/// Adds an internal note, which the customer cannot see.
///
/// The assignee, participants, mentioned agents and supervisors can add notes.
///
/// # Errors
/// Returns `forbidden` if the caller may not add notes to the conversation, `unknown_agent` if a mentioned agent does
/// not exist, and `too_large` if the note is too long.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/notes", tag = "messages", request_body = NoteBody,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle | conversations:write")), ("x-audit" = json!("none")))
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

/// A request to mark transcript entries as read.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MarkReadRequest {
    /// The `seq` of the last entry that the caller has read.
    pub seq: u64,
}

/// Marks a conversation as read up to a transcript entry.
///
/// The caller's read cursor never moves backward.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation does not exist or is not visible to the caller. Returns `invalid`
/// if `seq` is beyond the last entry.
#[utoipa::path(
    put, path = "/v1/conversations/{conversation}/read", tag = "messages", request_body = MarkReadRequest,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("customer | conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn mark_read(
    ActionRequest(on, MarkReadRequest { seq }): ActionRequest<MarkReadRequest>,
) -> Reply<ReceiptBody> {
    let conversation = on.conversation;
    on.execute(ClientFrame::Read { conversation, seq }).await
}

/// The changes to apply to a conversation's attributes.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AttributeChanges {
    /// The attributes to set, keyed by name. A `null` value removes the attribute, and omitted attributes are
    /// unchanged.
    #[schema(value_type = BTreeMap<String, AttributeOrNull>)]
    pub attributes: BTreeMap<String, Option<Attribute>>,
}

/// Updates a conversation's attributes.
///
/// Attributes that staff set get the prefix `staff.`, and customers can neither see nor change them.
///
/// # Errors
/// Returns `wrong_state` if a customer changes a closed conversation. Returns `forbidden` if the caller may not change the
/// conversation, if a name starts with `token.`, or if a customer uses the `staff.` prefix.
/// Returns `reserved_attribute` if the request changes a reserved attribute that the caller may not write.
#[utoipa::path(
    patch, path = "/v1/conversations/{conversation}/attributes", tag = "messages", request_body = AttributeChanges,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("customer | conversations:handle | conversations:write")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn set_attributes(
    ActionRequest(on, AttributeChanges { attributes }): ActionRequest<AttributeChanges>,
) -> Reply<ReceiptBody> {
    let view = on.authorize(Action::SetAttributes).await?;
    let changes = attributes.into_iter().map(|(key, value)| (key, value.map(Into::into)));
    let command = Command::SetAttributes {
        conversation: on.conversation,
        attributes: on.identity.attribute_changes(changes.collect(), &view.attributes)?,
    };
    on.submit(command).await
}
