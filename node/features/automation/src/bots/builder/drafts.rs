//! Unpublished edits of bots. A draft is stored without validation, so that unfinished work is not lost.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::records::{Batch, Collection, KeyRange, Record};
use engine::{AppState, Reply};
use routing::ids::TenantId;
use routing::limits::{NAME_MAX_BYTES, RESOURCE_BODY_MAX_BYTES};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

/// The drafts, by the name of their bot.
pub(crate) const DRAFTS: Collection<StoredDraft> = Collection::new("bots.drafts");
const DRAFTS_MAX: usize = 100;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct StoredDraft {
    updated_at_ms: u64,
    content: Value,
}

/// The unpublished edits of a bot.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BotDraft {
    /// The name of the bot, which may not exist yet.
    name: String,
    /// The version to send with the next change.
    version: u64,
    /// The time of the last change, in Unix milliseconds.
    updated_at_ms: u64,
    /// The editor's state.
    #[schema(value_type = std::collections::BTreeMap<String, Value>)]
    content: Value,
}

impl From<Record<StoredDraft>> for BotDraft {
    fn from(Record { key, version, value }: Record<StoredDraft>) -> Self {
        Self {
            name: key,
            version,
            updated_at_ms: value.updated_at_ms,
            content: value.content,
        }
    }
}

/// A tenant's bot drafts.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct BotDrafts {
    /// The drafts, ordered by name.
    drafts: Vec<BotDraft>,
}

/// A request to save a bot's draft.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BotDraftRequest {
    /// Any JSON object of up to 120 KiB.
    #[schema(value_type = std::collections::BTreeMap<String, Value>)]
    content: Value,
    /// The draft's current version, or 0 for a new draft.
    version: u64,
}

/// Lists the drafts of bots.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/bot-drafts", tag = "automation",
    params(("tenant" = String, Path, description = "The ID of the tenant.")), responses((status = 200, body = BotDrafts)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub(crate) async fn list_bot_drafts(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<BotDrafts> {
    let records = state.records(tenant).all(DRAFTS, KeyRange::all()).await?;
    Ok(Json(BotDrafts {
        drafts: records.into_iter().map(BotDraft::from).collect(),
    }))
}

/// Saves a bot's draft.
///
/// A draft can be incomplete or invalid. It does not affect conversations.
///
/// # Errors
///
/// Returns 409 `stale_version` if the draft has changed since `version`, 422 `invalid_value` if the name is invalid, or
/// 422 `too_large` if the draft is too large or the tenant already has 100 drafts.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/bot-drafts/{name}", tag = "automation", request_body = BotDraftRequest,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the bot.")),
    responses((status = 200, body = BotDraft)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("none")))
)]
pub(crate) async fn save_bot_draft(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    JsonBody(BotDraftRequest { content, version }): JsonBody<BotDraftRequest>,
) -> Reply<BotDraft> {
    if name.len() > NAME_MAX_BYTES || name.contains(char::is_control) {
        let detail = format!("a bot's name must have at most {NAME_MAX_BYTES} bytes and no control characters");
        return Err(Problem::unprocessable("invalid_value", detail));
    }
    if content.to_string().len() > RESOURCE_BODY_MAX_BYTES {
        return Err(Problem::invalid(
            "too_large",
            "/content",
            format!("the draft exceeds {RESOURCE_BODY_MAX_BYTES} bytes"),
        ));
    }
    let store = state.records(tenant);
    if version == 0 && store.keys(DRAFTS, KeyRange::all()).await?.len() >= DRAFTS_MAX {
        let detail = format!("there are already {DRAFTS_MAX} drafts of bots; publish or delete one");
        return Err(Problem::unprocessable("too_large", detail));
    }
    let value = StoredDraft {
        updated_at_ms: now_ms(),
        content,
    };
    let mut batch = Batch::default();
    batch.expect(DRAFTS, &name, version).put(DRAFTS, &name, &value);
    let version = store.commit(batch).await?;
    Ok(Json(
        Record {
            key: name,
            version,
            value,
        }
        .into(),
    ))
}

/// Deletes a bot's draft, if it has one.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/bot-drafts/{name}", tag = "automation",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the bot.")),
    responses((status = 204, description = "The bot has no draft.")),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("none")))
)]
pub(crate) async fn delete_bot_draft(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Result<StatusCode, Problem> {
    state.records(tenant).delete(DRAFTS, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Deletes a draft that was published, unless it has been edited since `version`.
pub(super) async fn delete_published(
    state: &AppState,
    tenant: TenantId,
    name: &str,
    version: u64,
) -> Result<(), Problem> {
    let mut batch = Batch::default();
    batch.expect(DRAFTS, name, version).delete(DRAFTS, name);
    match state.records(tenant).commit(batch).await {
        Err(problem) if problem.code != "stale_version" => Err(problem),
        _ => Ok(()),
    }
}
