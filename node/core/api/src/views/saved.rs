//! Routes that create, replace and delete saved views.

use std::collections::BTreeMap;

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::ReceiptBody;
use engine::service::references;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query};
use protocol::access::{Identity, Permission};
use routing::command::Command;
use routing::ids::{AgentId, ViewId};
use routing::settings::saved_views::SavedView;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;

use super::model::{View, parse_filter};

/// The definition of a saved view.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct SaveViewRequest {
    /// The display name.
    #[schema(min_length = 1, max_length = 256, example = "Urgent refunds")]
    name: String,
    /// Query parameters of `GET /v1/conversations`, except `cursor` and `limit`, up to 2 KiB in total. `me` stands for
    /// the agent who opens the view.
    #[schema(example = json!({"status": "open", "priority_min": "7"}))]
    filter: BTreeMap<String, String>,
    /// Whether all staff get the view, which requires `content:write`. Otherwise only you can see it.
    #[serde(default)]
    shared: bool,
}

fn agent_of(identity: &Identity) -> Result<AgentId, Problem> {
    identity
        .agent()
        .ok_or_else(|| Problem::forbidden("only a member of the workspace can save views"))
}

async fn validate(state: &AppState, identity: &Identity, request: SaveViewRequest) -> Result<SavedView, Problem> {
    let SaveViewRequest { name, filter, shared } = request;
    let name = name.trim().to_owned();
    if name.is_empty() || name.contains(char::is_control) {
        return Err(Problem::invalid(
            "invalid_value",
            "/name",
            "a view's name must be one line of text",
        ));
    }
    parse_filter(state, identity, &filter).await?;
    Ok(SavedView { name, filter, shared })
}

/// Authorizes and commits a change to a view. `None` deletes it.
async fn commit(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    (view, saved): (ViewId, Option<SavedView>),
    must_exist: bool,
) -> Reply<ReceiptBody> {
    let agent = agent_of(identity)?;
    let visible = state.query(identity.tenant, query::SavedViews(Some(agent))).await?;
    let current = visible
        .into_iter()
        .find_map(|(id, current)| (id == view).then_some(current));
    if must_exist && current.is_none() {
        return Err(Problem::not_found("unknown_view", "the view was not found"));
    }
    if let Some(saved) = &saved {
        references::check_view(state, identity.tenant, current.as_ref(), saved).await?;
    }
    if current.iter().chain(&saved).any(|version| version.shared) {
        identity.require(Permission::ContentWrite)?;
        state.audit_change(identity, "change_shared_view", view).await?;
    }
    state
        .submit(identity, key, Command::PutView { agent, view, saved })
        .await
}

/// Saves a new view.
///
/// Each agent can have 50 personal views, and the workspace 50 shared ones.
///
/// # Errors
/// Returns `invalid_value` if the name or filter is invalid, `too_large` if a limit is exceeded, and `forbidden` if the
/// view is shared and the caller lacks `content:write`.
#[utoipa::path(
    post, path = "/v1/views", tag = "conversations", request_body = SaveViewRequest,
    responses((status = 200, body = View)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("sometimes: change_shared_view")))
)]
pub(super) async fn create(
    State(state): State<AppState>,
    Staff(identity): Staff,
    key: RequestKey,
    JsonBody(request): JsonBody<SaveViewRequest>,
) -> Reply<View> {
    let view = ViewId(key.digest(agent_of(&identity)?.0));
    let saved = validate(&state, &identity, request).await?;
    let _receipt = commit(&state, &identity, key, (view, Some(saved.clone())), false).await?;
    Ok(axum::Json(View::saved(&identity, view, saved)))
}

/// Replaces a saved view.
///
/// A view that stops being shared becomes your personal view.
///
/// # Errors
/// Returns `unknown_view` if the view does not exist or is another agent's, `invalid_value` if the name or filter is
/// invalid, and `forbidden` if the view is or becomes shared and the caller lacks `content:write`.
#[utoipa::path(
    put, path = "/v1/views/{view}", tag = "conversations", request_body = SaveViewRequest,
    params(("view" = inline(ViewId), Path, description = "The ID of the saved view.")),
    responses((status = 200, body = View)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("sometimes: change_shared_view")))
)]
pub(super) async fn replace(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(view): PathParams<ViewId>,
    key: RequestKey,
    JsonBody(request): JsonBody<SaveViewRequest>,
) -> Reply<View> {
    let saved = validate(&state, &identity, request).await?;
    let _receipt = commit(&state, &identity, key, (view, Some(saved.clone())), true).await?;
    Ok(axum::Json(View::saved(&identity, view, saved)))
}

/// Deletes a saved view.
///
/// # Errors
/// Returns `unknown_view` if the view does not exist or is another agent's, and `forbidden` if it is shared and the
/// caller lacks `content:write`.
#[utoipa::path(
    delete, path = "/v1/views/{view}", tag = "conversations",
    params(("view" = inline(ViewId), Path, description = "The ID of the saved view.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("sometimes: change_shared_view")))
)]
pub(super) async fn delete(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(view): PathParams<ViewId>,
    key: RequestKey,
) -> Reply<ReceiptBody> {
    commit(&state, &identity, key, (view, None), true).await
}
