//! Tags of conversations. The tenant's `tag` resources define which tags staff may add.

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

/// Of those that are named to who asks for one that is not there.
const SUGGESTED_TAGS_MAX: usize = 50;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(change))
}

/// Tags that come and go.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct TagChanges {
    /// Resources of the kind `tag`, by name.
    #[schema(max_items = 64, example = json!(["press"]))]
    pub add: Vec<String>,
    /// Also those that are no resources any more.
    #[schema(max_items = 64)]
    pub remove: Vec<String>,
}

/// Returns the tags as a set, or `unknown_tag` for the first that is undefined or retired. `pointer` locates the list in the request.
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
            let detail = format!("there is no tag `{tag}` to put on conversations; there are: {there}");
            Err(Problem::not_found("unknown_tag", detail).at(format!("{pointer}/{at}")))
        }
    };
    tags.into_iter().enumerate().map(set).collect()
}

/// Puts tags on a conversation, and takes others off. For staff, as long as it is open. A conversation has at most 64 tags (`too_large`).
#[utoipa::path(
    patch, path = "/v1/conversations/{conversation}/tags", tag = "messages", request_body = TagChanges,
    params(("conversation" = String, Path, description = "`conv_…`")),
    responses((status = 200, body = ReceiptBody))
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
