//! The reports that a member has saved under a name. Each is a page of the web application with its filters.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::service::profiles::SAVED_REPORTS;
use engine::{AppState, Reply, routes};
use protocol::access::Identity;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The log version from which these records can be written. An earlier node would never delete them.
const SINCE: u16 = 2;
const REPORTS_MAX: usize = 50;

/// Paths by name.
type Paths = BTreeMap<String, String>;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list_saved_reports, change_saved_report))
}

/// A report with its period and filters.
#[derive(Debug, Serialize, ToSchema)]
struct SavedReport {
    /// The name.
    name: String,
    /// The path and query string of its page in the web application.
    path: String,
}

/// A member's saved reports.
#[derive(Debug, Serialize, ToSchema)]
struct SavedReportList {
    /// The reports, ordered by name.
    reports: Vec<SavedReport>,
}

/// A report to save or to remove.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SavedReportChange {
    /// The name. A report that already has it is replaced.
    #[schema(min_length = 1, max_length = 64, example = "Refunds this week")]
    name: String,
    /// The path and query string of its page, which starts with `/reports/`. Omit it to remove the report.
    #[schema(max_length = 4000, example = "/reports/agents?period=7d&tag=refund")]
    path: Option<String>,
}

fn key_of(identity: &Identity) -> Result<String, Problem> {
    let key = identity.agent().map(|agent| agent.to_string());
    key.ok_or_else(|| Problem::forbidden("this action needs a person's credential"))
}

async fn list(state: &AppState, identity: &Identity) -> Reply<SavedReportList> {
    let (records, key) = (state.records(identity.tenant), key_of(identity)?);
    let found = records.get(SAVED_REPORTS, &key).await?;
    let paths = found.map(|record| record.value).unwrap_or_default();
    let reports = paths
        .into_iter()
        .map(|(name, path)| SavedReport { name, path })
        .collect();
    Ok(Json(SavedReportList { reports }))
}

/// Lists your saved reports.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not a member.
#[utoipa::path(
    get, path = "/v1/me/saved-reports", tag = "me",
    responses((status = 200, body = SavedReportList)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn list_saved_reports(State(state): State<AppState>, Caller(identity): Caller) -> Reply<SavedReportList> {
    list(&state, &identity).await
}

/// Saves, replaces or removes one of your saved reports.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not a member, 409 `feature_not_enabled` before log version 2, 422
/// `invalid_value` if the name or path is invalid, and 422 `too_large` beyond 50 reports.
#[utoipa::path(
    patch, path = "/v1/me/saved-reports", tag = "me", request_body = SavedReportChange,
    responses((status = 200, body = SavedReportList)),
    extensions(("x-permission" = json!("reports:read")), ("x-audit" = json!("none")))
)]
async fn change_saved_report(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(SavedReportChange { name, path }): JsonBody<SavedReportChange>,
) -> Reply<SavedReportList> {
    let (key, name) = (key_of(&identity)?, name.trim());
    if name.is_empty() || name.contains(char::is_control) {
        return Err(Problem::invalid(
            "invalid_value",
            "/name",
            "the name must be one line of text",
        ));
    }
    if path.as_ref().is_some_and(|path| !path.starts_with("/reports/")) {
        return Err(Problem::invalid(
            "invalid_value",
            "/path",
            "the path must start with `/reports/`",
        ));
    }
    state.backend.require_version(identity.tenant, SINCE).await?;
    let change = |old: Option<Paths>| {
        let mut all = old.unwrap_or_default();
        match &path {
            Some(path) => all.insert(name.to_owned(), path.clone()),
            None => all.remove(name),
        };
        if all.len() > REPORTS_MAX {
            let detail = format!("you can have {REPORTS_MAX} saved reports");
            return Err(Problem::unprocessable("too_large", detail));
        }
        Ok(all)
    };
    let records = state.records(identity.tenant);
    records.update(SAVED_REPORTS, &key, change).await?;
    list(&state, &identity).await
}
