//! Reads versions of scorecards.

use axum::Json;
use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::Caller;
use engine::{AppState, Reply, query, routes};
use policy::resources::{Resource, Scorecard, id_of};
use routing::ids::TenantId;
use routing::settings::resources::ResourceVersion;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Identifies one version of a scorecard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScorecardRef {
    /// The name of the `scorecard` resource.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
    /// The version of the resource.
    pub version: u64,
}

impl ScorecardRef {
    /// Loads this version, which outlives later changes and the scorecard's deletion.
    pub(crate) async fn load(&self, state: &AppState, tenant: TenantId) -> Result<Scorecard, Problem> {
        let (id, version) = (id_of::<Scorecard>(&self.name), Some(self.version));
        let stored = state.query(tenant, query::Resource { id, version }).await?;
        stored.as_ref().and_then(parse).ok_or_else(|| {
            let detail = format!("scorecard `{}` has no version {}", self.name, self.version);
            Problem::not_found("unknown_resource", detail)
        })
    }
}

fn parse(stored: &ResourceVersion) -> Option<Scorecard> {
    serde_json::from_str(stored.body.as_deref()?).ok()
}

/// The current version of a scorecard.
#[derive(Serialize, ToSchema)]
struct CurrentScorecard {
    /// The name and version to submit with a review.
    id: ScorecardRef,
    /// The questions and the passing score.
    scorecard: Scorecard,
}

/// The scorecards of a tenant.
#[derive(Serialize, ToSchema)]
struct CurrentScorecards {
    /// The scorecards, ordered by name.
    scorecards: Vec<CurrentScorecard>,
}

pub(crate) fn router() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list_current_scorecards))
}

/// Lists the scorecards that reviewers can use.
#[utoipa::path(
    get, path = "/v1/quality/scorecards", tag = "quality",
    responses((status = 200, body = CurrentScorecards)),
    extensions(("x-permission" = json!("quality:review | quality:manage")), ("x-audit" = json!("none")))
)]
async fn list_current_scorecards(State(state): State<AppState>, Caller(caller): Caller) -> Reply<CurrentScorecards> {
    let stored = list_resources(&*state.backend, caller.tenant, Scorecard::KIND).await?;
    let scorecards = stored.into_iter().filter_map(|stored| {
        Some(CurrentScorecard {
            scorecard: parse(&stored)?,
            id: ScorecardRef {
                name: stored.resource.name,
                version: stored.version,
            },
        })
    });
    Ok(Json(CurrentScorecards {
        scorecards: scorecards.collect(),
    }))
}
