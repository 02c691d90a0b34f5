//! Messages and notes that staff pin to the top of a conversation.
//!
//! Like a [reaction](crate::reactions), each change is a staff-only entry. It copies no text, so a pin follows edits
//! and redactions.

use axum::extract::State;
use engine::feature::{Audience, EntryType};
use engine::http::caller::Caller;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::ReceiptBody;
use engine::service::records::Transaction;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::{Action, permit_on};
use routing::event::EntryKind;
use routing::ids::{AgentId, ConversationId, Seq};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::revisions::current_version;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(pin_entry))
}

/// A member of staff pinned or unpinned a message, note or file. The latest entry about it counts. Only staff see this
/// entry.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct EntryPinned {
    /// The sequence number of the message, note or file.
    of: u64,
    /// The member who made the change.
    agent: AgentId,
    /// Whether it is now pinned.
    pinned: bool,
}

impl EntryType for EntryPinned {
    const KIND: &'static str = "entry_pinned";
    const AUDIENCE: Audience = Audience::Staff;
    const VERBATIM_FIELDS: &'static [&'static str] = &["agent"];
}

/// A request to pin or unpin an entry.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct PinEntryRequest {
    /// Whether the entry is to be pinned.
    pinned: bool,
}

/// Pins or unpins a message, note or file for all staff.
///
/// Everyone who can add notes to the conversation can change its pins. Nobody is notified.
///
/// # Errors
///
/// Returns 404 `unknown_entry` if the entry is not a message, note or file, and 403 `forbidden` if you may not add notes.
#[utoipa::path(
    post, path = "/v1/conversations/{conversation}/entries/{seq}/pin", tag = "messages", request_body = PinEntryRequest,
    params(("conversation" = String, Path, description = "`conv_…`"), ("seq" = u64, Path, description = "The sequence number of the entry.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
async fn pin_entry(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    PathParams((conversation, seq)): PathParams<(ConversationId, Seq)>,
    JsonBody(PinEntryRequest { pinned }): JsonBody<PinEntryRequest>,
) -> Reply<ReceiptBody> {
    let view = state.authorize(&identity, Action::PostNote, conversation).await?;
    permit_on(&identity, Action::Read, &view)?;
    let Some(agent) = identity.agent() else {
        return Err(Problem::forbidden("only a member of the workspace can pin an entry"));
    };
    let (entry, _) = current_version(&state, identity.tenant, conversation, seq).await?;
    if !matches!(
        entry.kind,
        EntryKind::Message { .. } | EntryKind::Note { .. } | EntryKind::File { .. }
    ) {
        let detail = format!("entry {seq} is not a message, note or file");
        return Err(Problem::not_found("unknown_entry", detail));
    }
    let mut transaction = Transaction::default();
    transaction.add_entry(conversation, &EntryPinned { of: seq, agent, pinned });
    let command = state.records(identity.tenant).prepare(transaction).await?;
    state.submit(&identity, key, command).await
}
