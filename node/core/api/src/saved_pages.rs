//! The reports and contact lists that a member has saved under a name. Each is a page of the web application with its
//! filters.

use std::collections::BTreeMap;

use axum::Json;
use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::query::ViewsOfContact;
use engine::service::profiles::SAVED_PAGES;
use engine::service::records::KeyRange;
use engine::{AppState, Reply, routes};
use protocol::access::Identity;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The log version from which these records can be written. An earlier node would never delete them.
const SINCE: u16 = 2;
/// The beginnings of the paths that can be saved. Names are unique, and limited in number, within each.
const SECTIONS: [&str; 2] = ["/reports/", "/contacts?"];
const PAGES_MAX: usize = 50;

/// Names by path.
type Names = BTreeMap<String, String>;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list_saved_pages, change_saved_page))
}

/// A report or a list of contacts, with its filters.
#[derive(Debug, Serialize, ToSchema)]
struct SavedPage {
    /// The name.
    name: String,
    /// The path and query string in the web application.
    path: String,
}

/// A member's saved pages.
#[derive(Debug, Serialize, ToSchema)]
struct SavedPageList {
    /// The pages, ordered by name.
    pages: Vec<SavedPage>,
}

/// A page to save or to remove.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SavedPageChange {
    /// The path and query string, which starts with `/reports/` or `/contacts?`.
    #[schema(
        max_length = 4000,
        pattern = "^/(reports/|contacts[?])",
        example = "/reports/agents?period=7d&tag=refund"
    )]
    path: String,
    /// The name, as one line of text. A page of the same kind that already has it is replaced. Omit it to remove the page.
    #[schema(
        min_length = 1,
        max_length = 64,
        pattern = r"^[^\x00-\x1f\x7f-\x9f]*[^\s\x00-\x1f\x7f-\x9f][^\x00-\x1f\x7f-\x9f]*$",
        example = "Refunds this week"
    )]
    name: Option<String>,
}

fn key_of(identity: &Identity) -> Result<String, Problem> {
    let key = identity.agent().map(|agent| agent.to_string());
    key.ok_or_else(|| Problem::forbidden("this action needs a person's credential"))
}

fn list(names: Names) -> Json<SavedPageList> {
    let mut pages = Vec::from_iter(names.into_iter().map(|(path, name)| SavedPage { name, path }));
    pages.sort_by_cached_key(|page| page.name.to_lowercase());
    Json(SavedPageList { pages })
}

/// Deletes every member's pages that filter by a contact, and returns their number.
pub(crate) async fn delete_matching(
    state: &AppState,
    by: &Identity,
    contact: &ViewsOfContact,
) -> Result<usize, Problem> {
    let matches = |path: &str| {
        let query = path.split_once('?').map_or("", |(_, query)| query);
        form_urlencoded::parse(query.as_bytes()).any(|(name, value)| contact.is_named_by(&name, &value))
    };
    let remove = |old: Option<Names>| {
        let mut all = old.unwrap_or_default();
        all.retain(|path, _| !matches(path));
        Ok(all)
    };
    let (records, mut count) = (state.records(by.tenant), 0);
    for record in records.all(SAVED_PAGES, KeyRange::all()).await? {
        let found = record.value.keys().filter(|path| matches(path)).count();
        if found > 0 {
            records.update(SAVED_PAGES, &record.key, remove).await?;
            count += found;
        }
    }
    Ok(count)
}

/// Lists your saved reports and contact lists.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not a member.
#[utoipa::path(
    get, path = "/v1/me/saved-pages", tag = "me",
    responses((status = 200, body = SavedPageList)),
    extensions(("x-permission" = json!("contacts:read | reports:read")), ("x-audit" = json!("none")))
)]
async fn list_saved_pages(State(state): State<AppState>, Caller(identity): Caller) -> Reply<SavedPageList> {
    let (records, key) = (state.records(identity.tenant), key_of(&identity)?);
    let found = records.get(SAVED_PAGES, &key).await?;
    Ok(list(found.map(|record| record.value).unwrap_or_default()))
}

/// Saves, renames or removes one of your saved reports or contact lists.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not a member, 409 `feature_not_enabled` before log version 2, 422
/// `invalid_value` if the name or path is invalid, and 422 `too_large` beyond 50 pages of one kind.
#[utoipa::path(
    patch, path = "/v1/me/saved-pages", tag = "me", request_body = SavedPageChange,
    responses((status = 200, body = SavedPageList)),
    extensions(("x-permission" = json!("contacts:read | reports:read")), ("x-audit" = json!("none")))
)]
async fn change_saved_page(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(SavedPageChange { path, name }): JsonBody<SavedPageChange>,
) -> Reply<SavedPageList> {
    let (key, name) = (key_of(&identity)?, name.as_deref().map(str::trim));
    let Some(section) = SECTIONS.into_iter().find(|start| path.starts_with(*start)) else {
        let detail = "the path must start with `/reports/` or `/contacts?`";
        return Err(Problem::invalid("invalid_value", "/path", detail));
    };
    state.backend.require_version(identity.tenant, SINCE).await?;
    let change = |old: Option<Names>| {
        let mut all = old.unwrap_or_default();
        all.remove(&path);
        if let Some(name) = name {
            all.retain(|other, its_name| !other.starts_with(section) || its_name.as_str() != name);
            all.insert(path.clone(), name.to_owned());
        }
        if all.keys().filter(|other| other.starts_with(section)).count() > PAGES_MAX {
            let detail = format!("you can have {PAGES_MAX} saved pages of this kind");
            return Err(Problem::unprocessable("too_large", detail));
        }
        Ok(all)
    };
    let records = state.records(identity.tenant);
    Ok(list(records.update(SAVED_PAGES, &key, change).await?.value))
}
