//! Reads the display names of a workspace and its settings.
//!
//! A display name is a resource of its own ([`DisplayName`]). It therefore has versions, audit records and a place in
//! tenant files, and a client that replaces the item without knowing of it cannot erase it.

use std::collections::BTreeMap;

use futures::future::BoxFuture;
use policy::resources::{Bot, DisplayName, Resource};
use routing::ids::{AgentId, TenantId};
use routing::settings::resources::ResourceVersion;
use runtime::problem::Problem;

use super::AppState;
use crate::executor::list_resources;
use crate::query::{self, is_full};

/// A page can run on into the next kind, so it is small.
const PAGE: usize = 50;

/// Display names by the kind of their item, and then by its name.
pub type DisplayNames = BTreeMap<String, BTreeMap<String, String>>;

fn text_of(stored: &ResourceVersion) -> Option<String> {
    let parsed: DisplayName = serde_json::from_str(stored.body.as_deref()?).ok()?;
    Some(parsed.text)
}

/// Returns the display name of one item, or `None` if it has none.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub fn get<'a>(
    state: &'a AppState,
    tenant: TenantId,
    kind: &'a str,
    name: &'a str,
) -> BoxFuture<'a, Result<Option<String>, Problem>> {
    Box::pin(async move {
        if !DisplayName::applies_to(kind) {
            return Ok(None);
        }
        let key = format!("{kind}/{name}");
        let found: Option<DisplayName> = state.resource(tenant, &key).await?;
        Ok(found.map(|found| found.text))
    })
}

/// Returns the display names of the items of one kind, by their names.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub fn of_kind<'a>(
    state: &'a AppState,
    tenant: TenantId,
    kind: &'a str,
) -> BoxFuture<'a, Result<BTreeMap<String, String>, Problem>> {
    Box::pin(async move {
        let (prefix, mut names) = (format!("{kind}/"), BTreeMap::new());
        let mut next = DisplayName::applies_to(kind).then(|| prefix.clone());
        while let Some(after) = next.take() {
            let question = query::Resources {
                kind: DisplayName::KIND.to_owned(),
                after,
                limit: PAGE,
            };
            let page = state.query(tenant, question).await?;
            for stored in &page {
                let Some(name) = stored.resource.name.strip_prefix(prefix.as_str()) else {
                    return Ok(names);
                };
                names.extend(text_of(stored).map(|text| (name.to_owned(), text)));
            }
            if is_full(&page, PAGE) {
                next = page.last().map(|last| last.resource.name.clone());
            }
        }
        Ok(names)
    })
}

/// Returns all of a tenant's display names.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn all(state: &AppState, tenant: TenantId) -> Result<DisplayNames, Problem> {
    let mut names = DisplayNames::new();
    for stored in list_resources(&*state.backend, tenant, DisplayName::KIND).await? {
        if let (Some((kind, name)), Some(text)) = (stored.resource.name.split_once('/'), text_of(&stored)) {
            names.entry(kind.to_owned()).or_default().insert(name.to_owned(), text);
        }
    }
    Ok(names)
}

/// Returns the display name of a bot's agent. For a person, it returns `None` without a query.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn of_bot(state: &AppState, tenant: TenantId, agent: AgentId) -> Result<Option<String>, Problem> {
    let settings = state.backend.agent_settings(tenant, agent);
    match settings {
        Some(settings) if settings.is_bot() => get(state, tenant, Bot::KIND, &settings.name).await,
        _ => Ok(None),
    }
}

/// Returns the workspace's display name, or else the tenant's name.
///
/// # Errors
/// Fails if the cluster is unavailable.
pub async fn of_workspace(state: &AppState, tenant: TenantId) -> Result<String, Problem> {
    if let Some(text) = get(state, tenant, DisplayName::WORKSPACE_KIND, DisplayName::WORKSPACE_NAME).await? {
        return Ok(text);
    }
    let metadata = state.backend.metadata();
    let record = metadata.tenants.get(&tenant);
    Ok(record.map(|record| record.name.clone()).unwrap_or_default())
}
