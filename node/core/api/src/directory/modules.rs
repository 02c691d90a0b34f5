//! Decides which optional modules the web application hides.

use engine::executor::list_resources;
use engine::service::records::Collection;
use engine::{AppState, query};
use policy::resources::{Campaign, Modules, Resource, Scorecard, VoiceLine};
use routing::ids::TenantId;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

/// The workforce feature has no resources. Any use of it writes to one of these collections.
const WORKFORCE_RECORDS: [Collection<()>; 6] = [
    Collection::new("workforce.settings"),
    Collection::new("workforce.profiles"),
    Collection::new("workforce.imports"),
    Collection::new("workforce.forecasts"),
    Collection::new("workforce.schedules"),
    Collection::new("workforce.requests"),
];

/// An optional part of the web application.
#[derive(Clone, Copy, Debug, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum WorkspaceModule {
    /// Phone lines, IVRs, call campaigns and the do-not-call list.
    Phone,
    /// Outbound message campaigns.
    Outbound,
    /// Forecasts, staffing plans and schedules.
    Workforce,
    /// Quality reviews.
    Quality,
}

async fn is_used(state: &AppState, tenant: TenantId, module: WorkspaceModule) -> Result<bool, Problem> {
    let kind = match module {
        WorkspaceModule::Phone => VoiceLine::KIND,
        WorkspaceModule::Outbound => Campaign::KIND,
        WorkspaceModule::Quality => Scorecard::KIND,
        WorkspaceModule::Workforce => {
            let store = state.records(tenant);
            for collection in WORKFORCE_RECORDS {
                if store.revision(collection).await? > 0 {
                    return Ok(true);
                }
            }
            return Ok(false);
        }
    };
    let (kind, after, limit) = (kind.to_owned(), String::new(), 1);
    let first = state.query(tenant, query::Resources { kind, after, limit }).await?;
    Ok(!first.is_empty())
}

/// Returns the modules that are turned off, and those that are neither turned on nor in use.
pub(super) async fn hidden(state: &AppState, tenant: TenantId) -> Result<Vec<WorkspaceModule>, Problem> {
    let stored = list_resources(&*state.backend, tenant, Modules::KIND).await?;
    let chosen: Modules = stored
        .iter()
        .find(|one| one.resource.name == Modules::NAME)
        .and_then(|one| serde_json::from_str(one.body.as_deref()?).ok())
        .unwrap_or_default();
    let mut hidden = Vec::new();
    for (module, choice) in [
        (WorkspaceModule::Phone, chosen.phone),
        (WorkspaceModule::Outbound, chosen.outbound),
        (WorkspaceModule::Workforce, chosen.workforce),
        (WorkspaceModule::Quality, chosen.quality),
    ] {
        let is_shown = match choice {
            Some(is_shown) => is_shown,
            None => is_used(state, tenant, module).await?,
        };
        if !is_shown {
            hidden.push(module);
        }
    }
    Ok(hidden)
}
