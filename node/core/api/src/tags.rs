//! The route that tags conversations. The tenant's `tag` resources define which tags staff may add.

use axum::extract::State;
use engine::http::action::ActionRequest;
use engine::service::receipt::ReceiptBody;
use engine::service::tags::validate_tags;
use engine::{AppState, Reply, routes};
use protocol::access::Action;
use routing::command::Command;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the routes that change the tags of a conversation.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(change))
}

/// The tags to add to and remove from a conversation.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct TagChanges {
    /// The names of the tags to add. Each must be a `tag` resource that is not archived.
    #[schema(max_items = 64, example = json!(["press"]))]
    pub add: Vec<String>,
    /// The names of the tags to remove. These can include tags that have since been archived or deleted.
    #[schema(max_items = 64)]
    pub remove: Vec<String>,
}

/// Adds tags to a conversation and removes tags from it.
///
/// # Errors
/// Returns `forbidden` if the caller is neither the assignee nor a supervisor. Returns `unknown_tag` if a tag to add is
/// not defined or is archived, and `too_large` if the conversation would have more than 64 tags.
#[utoipa::path(
    patch, path = "/v1/conversations/{conversation}/tags", tag = "messages", request_body = TagChanges,
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle | conversations:write")), ("x-audit" = json!("none")))
)]
pub async fn change(
    State(state): State<AppState>,
    ActionRequest(on, TagChanges { add, remove }): ActionRequest<TagChanges>,
) -> Reply<ReceiptBody> {
    on.authorize(Action::Tag).await?;
    let command = Command::ChangeTags {
        conversation: on.conversation,
        add: validate_tags(&state, on.identity.tenant, add, "/add").await?,
        remove: remove.into_iter().collect(),
    };
    on.submit(command).await
}
