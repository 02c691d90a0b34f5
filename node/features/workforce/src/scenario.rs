//! The inputs of a simulation: the tenant's policy, agents and forecast, with the changes of a what-if scenario.

use engine::query;
use planning::forecast::SeriesForecast;
use planning::staffing::{ContactCenter, Demand, StaffingOptions, VolumeUncertainty, WhatIf};
use policy::settings::PolicyBody;
use routing::ids::{AgentId, Millis};
use routing::settings::{AgentSettings, Policy};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::catalog::ScenarioSummary;
use crate::compute::unusable;
use crate::forecasts::{series_in, tracking};
use crate::period::Period;
use crate::settings::Configuration;
use crate::workspace::Workspace;

/// What-if assumptions. An empty object uses the forecast and the active routing policy as they are.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PlanningScenario {
    /// Changes in volume, handle time and attendance.
    what_if: WhatIf,
    /// The version of a saved routing policy to simulate.
    policy_version: Option<u64>,
    /// A routing policy to simulate without saving it. It takes precedence over `policy_version`.
    policy: Option<PolicyBody>,
    /// Whether to replace the rest of today with the intraday reforecast.
    reforecast: bool,
}

pub(crate) struct SimulationInput {
    /// Its agents are named by their IDs, so that results survive renaming and hold no personal data.
    pub center: ContactCenter,
    pub demand: Demand,
    pub options: StaffingOptions,
    pub uncertainty: VolumeUncertainty,
}

impl PlanningScenario {
    /// Validates the scenario. Returns its description, or `None` if it changes nothing.
    pub(crate) async fn describe(&self, workspace: &Workspace) -> Result<Option<ScenarioSummary>, Problem> {
        let options = StaffingOptions {
            what_if: self.what_if.clone(),
            ..StaffingOptions::default()
        };
        options
            .validate()
            .map_err(|error| Problem::invalid("invalid_value", "/scenario/what_if", error.to_string()))?;
        self.policy(workspace).await?;
        let summary = ScenarioSummary {
            what_if: options.what_if,
            policy_version: self.policy_version,
            custom_policy: self.policy.is_some(),
            reforecast: self.reforecast,
        };
        Ok((summary != ScenarioSummary::default()).then_some(summary))
    }

    async fn policy(&self, workspace: &Workspace) -> Result<Policy, Problem> {
        let mut policy: Policy = match (&self.policy, self.policy_version) {
            (Some(given), _) => given.clone().into(),
            (None, None) => Policy::clone(&workspace.policy),
            (None, version) => {
                let saved = workspace
                    .state
                    .query(workspace.tenant, query::Policy { version })
                    .await?;
                let detail = "the policy version was not found; old versions may have been deleted";
                *saved
                    .policy
                    .ok_or_else(|| Problem::invalid("unknown_version", "/scenario/policy_version", detail))?
            }
        };
        // The forecast and the goals use the current names.
        for (id, queue) in &mut policy.queues {
            if let Some(name) = workspace.queue_name(*id) {
                queue.name.clone_from(name);
            }
        }
        Ok(policy)
    }

    pub(crate) async fn input(
        self,
        workspace: &Workspace,
        forecast: &str,
        period: &Period,
        now_ms: Millis,
    ) -> Result<SimulationInput, Problem> {
        let (configuration, range) = (Configuration::load(workspace).await?, period.millis());
        let mut series = series_in(workspace, forecast, &range).await?;
        if self.reforecast {
            for update in tracking::intraday(workspace, forecast, period.zone.clone(), now_ms).await? {
                apply_reforecast(&mut series, &update);
            }
        }
        let policy = self.policy(workspace).await?;
        let agents = configuration.schedulable(workspace).into_iter();
        let agents = agents
            .map(|id| simulated_agent(id, &workspace.agents[&id], &policy))
            .collect();
        Ok(SimulationInput {
            center: ContactCenter { policy, agents },
            demand: Demand::from_forecasts(&series, range.start, range.end).map_err(unusable)?,
            options: StaffingOptions {
                what_if: self.what_if,
                ..configuration.settings.staffing
            },
            uncertainty: VolumeUncertainty::from_forecasts(&series),
        })
    }
}

impl SimulationInput {
    /// Computes the business hours of the simulated period. It is too slow for the async runtime.
    pub(crate) fn expand_calendars(&mut self) -> Result<(), Problem> {
        let expanded = policy::calendars::prepare(&mut self.center.policy, None, self.demand.start_ms);
        expanded.map_err(|(name, error)| unusable(format!("calendar `{name}`: {error}")))
    }
}

/// Returns an agent without the queues and skills that another policy may lack.
fn simulated_agent(id: AgentId, settings: &AgentSettings, policy: &Policy) -> AgentSettings {
    let mut agent = AgentSettings {
        name: id.to_string(),
        ..settings.clone()
    };
    agent.queues.retain(|queue, _| policy.queues.contains_key(queue));
    agent.skills.retain(|skill, _| policy.skills.contains_key(skill));
    agent
}

fn apply_reforecast(all: &mut [SeriesForecast], update: &tracking::SeriesReforecast) {
    for series in all
        .iter_mut()
        .filter(|series| series.queue == update.queue && series.channel == update.channel)
    {
        for new in &update.reforecast.intervals {
            if let Ok(index) = series.intervals.binary_search_by_key(&new.start_ms, |old| old.start_ms) {
                series.intervals[index] = *new;
            }
        }
    }
}
