//! The reasons that readers give after they vote that an article did not help.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::PathParams;
use engine::service::privacy::Subject;
use engine::service::records::{Collection, KeyRange};
use engine::service::subjects::ErasureReceipt;
use engine::{AppState, Reply, routes};
use futures::future::BoxFuture;
use protocol::access::Identity;
use routing::ids::{Millis, TenantId};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::anonymous_texts::{self, Texts};

/// The reasons by article name.
pub(crate) const REASONS: Collection<ArticleReasons> = Collection::new("knowledge.reasons");

pub(crate) const TEXT_MAX_CHARS: usize = 500;
const KEPT_MAX: usize = 100;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list_article_reasons))
}

/// Why a knowledge base article did not help a reader.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
struct ArticleReason {
    /// The reader's text, redacted.
    text: String,
    /// When it was sent, in Unix milliseconds.
    at_ms: u64,
}

/// The reasons why a knowledge base article did not help.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
pub(crate) struct ArticleReasons {
    /// The latest 100 reasons, newest first.
    reasons: Vec<ArticleReason>,
}

impl Texts for ArticleReasons {
    fn remove(&mut self, is_unwanted: &dyn Fn(&str) -> bool) -> usize {
        let before = self.reasons.len();
        self.reasons.retain(|reason| !is_unwanted(&reason.text));
        before - self.reasons.len()
    }
}

/// Stores a reason for the article `name`. A text that is sent again replaces its earlier copy.
pub(crate) async fn add(state: &AppState, tenant: TenantId, name: &str, text: &str) -> Result<(), Problem> {
    // A form sends two characters for a line break, which its `maxlength` counts as one.
    let mut text = text.trim().replace("\r\n", "\n");
    if text.chars().count() > TEXT_MAX_CHARS {
        let detail = format!("`reason` must have at most {TEXT_MAX_CHARS} characters");
        return Err(Problem::bad_request("bad_parameter", detail));
    }
    if text.is_empty() {
        return Ok(());
    }
    let records = state.records(tenant);
    if !records.supports_transactions().await? {
        return Err(Problem::bad_request("bad_parameter", "`reason` needs log version 2"));
    }
    let rules = engine::redaction::load_rules(&*state.backend, tenant).await?;
    rules.redact(&mut text);
    let text = anonymous_texts::mask(&text);
    let with_reason = |stored: Option<ArticleReasons>| {
        let mut reasons = stored.unwrap_or_default().reasons;
        reasons.retain(|reason| reason.text != text);
        let (text, at_ms) = (text.clone(), now_ms());
        reasons.insert(0, ArticleReason { text, at_ms });
        reasons.truncate(KEPT_MAX);
        Ok(ArticleReasons { reasons })
    };
    Box::pin(records.update(REASONS, name, with_reason)).await?;
    Ok(())
}

/// Removes the reasons that mention a contact.
pub(crate) fn erase<'a>(
    state: &'a AppState,
    by: &'a Identity,
    subject: &'a Subject,
    receipt: &'a mut ErasureReceipt,
) -> BoxFuture<'a, Result<(), Problem>> {
    Box::pin(anonymous_texts::erase(state, by.tenant, REASONS, subject, receipt))
}

/// Removes the reasons from before `cutoff_ms`.
pub(crate) fn expire(state: &AppState, tenant: TenantId, cutoff_ms: Millis) -> BoxFuture<'_, Result<(), Problem>> {
    Box::pin(async move {
        let records = state.records(tenant);
        for record in records.all(REASONS, KeyRange::all()).await? {
            if record.value.reasons.iter().any(|reason| reason.at_ms < cutoff_ms) {
                let recent = |stored: Option<ArticleReasons>| {
                    let mut stored = stored.unwrap_or_default();
                    stored.reasons.retain(|reason| reason.at_ms >= cutoff_ms);
                    Ok(stored)
                };
                Box::pin(records.update(REASONS, &record.key, recent)).await?;
            }
        }
        Ok(())
    })
}

/// Lists the reasons that readers gave why an article did not help.
///
/// The list is empty if the article does not exist.
///
/// # Errors
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/knowledge/articles/{name}/reasons", tag = "knowledge",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("name" = String, Path, description = "The name of the article.")),
    responses((status = 200, body = ArticleReasons)),
    extensions(("x-permission" = json!("reports:read | content:write")), ("x-audit" = json!("none")))
)]
async fn list_article_reasons(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
) -> Reply<ArticleReasons> {
    let record = state.records(tenant).get(REASONS, &name).await?;
    Ok(Json(record.map(|record| record.value).unwrap_or_default()))
}
