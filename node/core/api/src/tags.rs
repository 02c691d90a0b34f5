//! The routes that create tags and tag conversations. The tenant's `tag` resources define which tags staff may add.

use axum::extract::State;
use engine::http::action::ActionRequest;
use engine::http::caller::Staff;
use engine::http::input::JsonBody;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::service::tags::validate_tags;
use engine::{AppState, Reply, routes};
use protocol::access::{Action, Permission};
use routing::command::Command;
use routing::settings::resources::{ResourceChange, ResourceContent, ResourceId, TAG_KIND};
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the routes that create a tag and change the tags of a conversation.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(change)).routes(routes!(create))
}

/// A tag to create.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewTag {
    /// The tag's name, of at most 64 bytes and without commas or control characters.
    #[schema(
        min_length = 1,
        max_length = 64,
        pattern = r"^[^,\x00-\x1f\x7f-\x9f]*$",
        example = "recall"
    )]
    pub name: String,
}

/// Creates a tag.
///
/// The role `shared_inbox_agent` may do this without `content:write`, but may not change or delete a tag.
///
/// # Errors
/// Returns `forbidden` if the caller has neither that role nor `content:write`, and `stale_version` if the tag exists.
#[utoipa::path(
    post, path = "/v1/tags", tag = "messages", request_body = NewTag,
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | content:write")),
        ("x-audit" = json!("always: change_resources"))
    )
)]
pub async fn create(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    JsonBody(NewTag { name }): JsonBody<NewTag>,
) -> Reply<ReceiptBody> {
    if !identity.shares_inbox() {
        identity.require(Permission::ContentWrite)?;
    }
    let change = ResourceChange {
        resource: ResourceId {
            kind: TAG_KIND.to_owned(),
            name,
        },
        expected: Some(0),
        content: Some(ResourceContent {
            body: "{}".into(),
            needs: Vec::new(),
        }),
    };
    let command = Command::ChangeResources {
        changes: vec![change],
        by: identity.principal(),
        note: String::new(),
    };
    state.submit(&identity, key, command).await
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
