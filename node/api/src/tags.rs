//! The route that tags conversations. The tenant's `tag` resources define which tags staff may add.

use std::collections::BTreeSet;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::action::ActionRequest;
use engine::service::receipt::ReceiptBody;
use engine::{AppState, Reply};
use policy::resources::{Resource, Tag};
use protocol::access::Action;
use routing::command::Command;
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The maximum number of valid tags to suggest in an `unknown_tag` error message.
const SUGGESTED_TAGS_MAX: usize = 50;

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

/// Checks that every tag is defined and not archived, and returns the tags as a set. Otherwise, returns an
/// `unknown_tag` error. `pointer` is the JSON pointer to the tag list in the request body.
pub(super) async fn validate_tags(
    state: &AppState,
    tenant: TenantId,
    tags: Vec<String>,
    pointer: &str,
) -> Result<BTreeSet<String>, Problem> {
    if tags.is_empty() {
        return Ok(BTreeSet::new());
    }
    let mut offered = Vec::new();
    for resource in list_resources(&*state.backend, tenant, Tag::KIND).await? {
        let tag: Option<Tag> = resource.body.and_then(|said| serde_json::from_str(&said).ok());
        offered.extend(tag.filter(|tag| !tag.archived).map(|_| resource.resource.name));
    }
    let set = |(at, tag): (usize, String)| match offered.contains(&tag) {
        true => Ok(tag),
        false => {
            let more = if offered.len() > SUGGESTED_TAGS_MAX {
                ", …"
            } else {
                ""
            };
            let names = offered[..offered.len().min(SUGGESTED_TAGS_MAX)].join(", ");
            let there = if names.is_empty() {
                "none".to_owned()
            } else {
                names + more
            };
            let detail = format!("the tag `{tag}` was not found or is archived; available tags: {there}");
            Err(Problem::not_found("unknown_tag", detail).at(format!("{pointer}/{at}")))
        }
    };
    tags.into_iter().enumerate().map(set).collect()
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
    extensions(("x-permission" = json!("conversations:handle | conversations:write")))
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
