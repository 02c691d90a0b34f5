//! The planning settings of a tenant and of its agents.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use engine::service::records::{Batch, Collection};
use engine::{AppState, query};
use planning::schedule::{Contract, ShiftPreferences};
use planning::staffing::{StaffingOptions, WhatIf};
use routing::ids::{AgentId, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::period;
use crate::planner::{Planner, check_version};
use crate::workspace::Workspace;

pub(crate) const SETTINGS: Collection<PlanningSettings> = Collection::new("workforce.settings");
/// One record holds all profiles, because every check of a schedule reads them all.
pub(crate) const PROFILES: Collection<BTreeMap<AgentId, PlanningProfile>> = Collection::new("workforce.profiles");
const KEY: &str = "current";

/// A tenant's settings for forecasts, staffing plans and schedules.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlanningSettings {
    /// The IANA time zone in which days begin and end. It is the tenant's until the settings are first saved.
    #[schema(min_length = 1, max_length = 64, example = "Asia/Tokyo")]
    pub time_zone: String,
    /// The length of the intervals of new forecasts: 15 or 30.
    #[schema(minimum = 15, maximum = 30, multiple_of = 15)]
    pub interval_minutes: u16,
    /// The service goals and shrinkage. Its `what_if` must have the default values.
    pub staffing: StaffingOptions,
    /// The contracts. The first applies to agents whose profile names none.
    #[schema(min_items = 1, max_items = 100)]
    pub contracts: Vec<NamedContract>,
    /// The shift templates.
    #[schema(max_items = 100)]
    pub shift_templates: Vec<ShiftTemplate>,
}

/// Working time rules that agents share.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NamedContract {
    /// A unique name.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
    /// The rules.
    pub rules: Contract,
}

/// Fixed working hours. For an agent who has the template, they replace the contract's start times and shift lengths.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ShiftTemplate {
    /// A unique name.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
    /// The start, in minutes after midnight in the agent's time zone.
    #[schema(maximum = 1425, multiple_of = 15)]
    pub start_minute: u32,
    /// The length, including the contract's breaks.
    #[schema(minimum = 60, maximum = 960, multiple_of = 15)]
    pub minutes: u32,
}

/// The planning settings with their version.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VersionedPlanningSettings {
    /// The version, which is 0 for the defaults. In a request, it is the version to replace.
    pub version: u64,
    /// The settings.
    pub settings: PlanningSettings,
}

/// How one agent is scheduled.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct PlanningProfile {
    /// Whether staffing plans and schedules leave the agent out.
    pub excluded: bool,
    /// The name of the agent's contract. The default is the first contract.
    pub contract: Option<String>,
    /// The name of a shift template, if the agent always works the same hours.
    pub shift_template: Option<String>,
    /// The IANA time zone of the contract and the preferences. The default is the planning time zone.
    pub time_zone: Option<String>,
    /// The agent's wishes.
    pub preferences: ShiftPreferences,
}

/// A new profile for an agent.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PlanningProfileChange {
    /// The agent.
    pub agent: AgentId,
    /// The profile, which replaces the current one.
    pub profile: PlanningProfile,
}

fn invalid(pointer: impl Into<String>, reason: impl ToString) -> Problem {
    Problem::invalid("invalid_value", pointer, reason.to_string())
}

fn check_unique<'a>(list: &str, names: impl Iterator<Item = &'a String>) -> Result<(), Problem> {
    let mut seen = BTreeSet::new();
    match names.enumerate().find(|(_, name)| !seen.insert(*name)) {
        Some((index, name)) => Err(invalid(
            format!("/settings/{list}/{index}/name"),
            format!("`{name}` is used twice"),
        )),
        None => Ok(()),
    }
}

impl ShiftTemplate {
    fn apply(&self, contract: Contract) -> Contract {
        Contract {
            earliest_start_minute: self.start_minute,
            latest_start_minute: self.start_minute,
            min_shift_minutes: self.minutes,
            max_shift_minutes: self.minutes,
            ..contract
        }
    }
}

impl PlanningSettings {
    fn defaults(tenant_zone: &str) -> Self {
        Self {
            time_zone: if tenant_zone.is_empty() { "UTC" } else { tenant_zone }.to_owned(),
            interval_minutes: 30,
            staffing: StaffingOptions {
                shrinkage: 0.1,
                ..StaffingOptions::default()
            },
            contracts: vec![NamedContract {
                name: "Full time".to_owned(),
                rules: Contract::default(),
            }],
            shift_templates: vec![ShiftTemplate {
                name: "Day".to_owned(),
                start_minute: 9 * 60,
                minutes: 510,
            }],
        }
    }

    /// Returns the rules of an agent with this profile, or the reason why the profile does not fit the settings.
    pub(crate) fn contract_of(&self, profile: &PlanningProfile) -> Result<Contract, String> {
        let wanted = profile.contract.as_deref();
        let contract = self
            .contracts
            .iter()
            .find(|contract| wanted.is_none_or(|name| name == contract.name));
        let contract = contract.ok_or_else(|| format!("there is no contract `{:.64}`", wanted.unwrap_or_default()))?;
        let Some(name) = &profile.shift_template else {
            return Ok(contract.rules.clone());
        };
        let template = self.shift_templates.iter().find(|template| template.name == *name);
        let template = template.ok_or_else(|| format!("there is no shift template `{name:.64}`"))?;
        let rules = template.apply(contract.rules.clone());
        rules
            .validate()
            .map_err(|error| format!("the shift template `{name}` does not fit the contract: {error}"))?;
        Ok(rules)
    }

    fn validate(&self) -> Result<(), Problem> {
        period::time_zone(&self.time_zone).map_err(|problem| problem.at("/settings/time_zone"))?;
        if ![15, 30].contains(&self.interval_minutes) {
            return Err(invalid(
                "/settings/interval_minutes",
                "the interval must be 15 or 30 minutes",
            ));
        }
        self.staffing
            .validate()
            .map_err(|error| invalid("/settings/staffing", error))?;
        if self.staffing.what_if != WhatIf::default() {
            return Err(invalid(
                "/settings/staffing/what_if",
                "set `what_if` in the scenario of a plan instead",
            ));
        }
        for (index, contract) in self.contracts.iter().enumerate() {
            contract.rules.validate().map_err(|error| {
                let field = error.field.replace(['[', '.'], "/").replace(']', "");
                invalid(format!("/settings/contracts/{index}/rules/{field}"), error)
            })?;
        }
        for (index, template) in self.shift_templates.iter().enumerate() {
            if !template.start_minute.is_multiple_of(15) || !template.minutes.is_multiple_of(15) {
                return Err(invalid(
                    format!("/settings/shift_templates/{index}"),
                    "a shift must start and end on a quarter hour",
                ));
            }
        }
        check_unique("contracts", self.contracts.iter().map(|contract| &contract.name))?;
        check_unique(
            "shift_templates",
            self.shift_templates.iter().map(|template| &template.name),
        )
    }
}

/// The settings together with a profile for each current agent.
pub(crate) struct Configuration {
    pub settings: PlanningSettings,
    pub version: u64,
    pub profiles: BTreeMap<AgentId, PlanningProfile>,
    profiles_version: u64,
}

impl Configuration {
    pub(crate) async fn load(workspace: &Workspace) -> Result<Self, Problem> {
        let (version, mut settings) = match workspace.store.get(SETTINGS, KEY).await? {
            Some(record) => (record.version, record.value),
            None => (0, PlanningSettings::defaults(&workspace.policy.routing.time_zone)),
        };
        settings
            .staffing
            .queues
            .retain_mut(|options| workspace.restore_queue_name(&mut options.queue));
        let stored = workspace.store.get(PROFILES, KEY).await?;
        let (profiles_version, mut stored) = stored.map(|record| (record.version, record.value)).unwrap_or_default();
        let profiles = workspace
            .agents
            .keys()
            .map(|agent| (*agent, stored.remove(agent).unwrap_or_default()));
        Ok(Self {
            settings,
            version,
            profiles: profiles.collect(),
            profiles_version,
        })
    }

    /// Returns the agents who are neither excluded nor disabled.
    pub(crate) fn schedulable(&self, workspace: &Workspace) -> BTreeSet<AgentId> {
        let metadata = workspace.state.backend.metadata();
        let included = self
            .profiles
            .iter()
            .filter(|(_, profile)| !profile.excluded)
            .map(|(agent, _)| *agent);
        included
            .filter(|agent| !metadata.is_disabled(workspace.tenant, *agent))
            .collect()
    }

    /// Returns a batch that stores the profiles, and so drops those of removed agents. Profiles refer to the settings,
    /// so it requires that neither has changed.
    fn batch(&self) -> Batch {
        let mut batch = Batch::default();
        batch
            .expect(SETTINGS, KEY, self.version)
            .expect(PROFILES, KEY, self.profiles_version);
        batch.put(PROFILES, KEY, &self.profiles);
        batch
    }
}

/// Replaces the settings and returns their new version.
pub(crate) async fn save(planner: &Planner, version: u64, mut settings: PlanningSettings) -> Result<u64, Problem> {
    settings.validate()?;
    let workspace = planner.workspace().await?;
    let current = Configuration::load(&workspace).await?;
    check_version(version, current.version)?;
    for (agent, profile) in &current.profiles {
        settings.contract_of(profile).map_err(|reason| {
            let detail = format!(
                "first change the profile of {}, because {reason}",
                workspace.agents[agent].name
            );
            Problem::new(StatusCode::CONFLICT, "in_use", detail)
        })?;
    }
    for (index, options) in settings.staffing.queues.iter_mut().enumerate() {
        let queue = workspace.queue_id(&options.queue);
        options.queue = queue
            .map_err(|problem| problem.at(format!("/settings/staffing/queues/{index}/queue")))?
            .to_string();
    }
    let mut batch = current.batch();
    batch.put(SETTINGS, KEY, &settings);
    planner.commit(batch, "update_planning_settings", "settings").await
}

/// Replaces the profiles of some agents, all or none.
pub(crate) async fn save_profiles(planner: &Planner, changes: &[PlanningProfileChange]) -> Result<(), Problem> {
    let mut current = Configuration::load(&planner.workspace().await?).await?;
    for (index, PlanningProfileChange { agent, profile }) in changes.iter().enumerate() {
        let pointer = format!("/agents/{index}/profile");
        current
            .settings
            .contract_of(profile)
            .map_err(|reason| invalid(&pointer, reason))?;
        profile
            .preferences
            .validate()
            .map_err(|error| invalid(format!("{pointer}/preferences"), error))?;
        if let Some(zone) = &profile.time_zone {
            period::time_zone(zone).map_err(|problem| problem.at(format!("{pointer}/time_zone")))?;
        }
        let stored = current.profiles.get_mut(agent);
        stored
            .ok_or_else(|| Problem::not_found("unknown_agent", format!("agent {agent} was not found")))?
            .clone_from(profile);
    }
    let agents = Vec::from_iter(changes.iter().map(|change| change.agent.to_string())).join(", ");
    planner
        .commit(current.batch(), "update_planning_profiles", &agents)
        .await
        .map(drop)
}

/// Returns the name of the planning time zone.
pub(crate) async fn time_zone(state: &AppState, tenant: TenantId) -> Result<String, Problem> {
    Ok(match state.records(tenant).get(SETTINGS, KEY).await? {
        Some(record) => record.value.time_zone,
        None => PlanningSettings::defaults(&state.query(tenant, query::TimeZone).await?).time_zone,
    })
}

pub(crate) async fn profile(state: &AppState, tenant: TenantId, agent: AgentId) -> Result<PlanningProfile, Problem> {
    let stored = state.records(tenant).get(PROFILES, KEY).await?;
    Ok(stored
        .and_then(|mut record| record.value.remove(&agent))
        .unwrap_or_default())
}

/// Replaces an agent's preferences and keeps the rest of the profile.
pub(crate) async fn set_preferences(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    preferences: ShiftPreferences,
) -> Result<(), Problem> {
    preferences
        .validate()
        .map_err(|error| invalid(format!("/{}", error.field), error))?;
    let change = |profiles: Option<BTreeMap<AgentId, PlanningProfile>>| {
        let mut profiles = profiles.unwrap_or_default();
        profiles.entry(agent).or_default().preferences = preferences.clone();
        Ok(profiles)
    };
    state.records(tenant).update(PROFILES, KEY, change).await.map(drop)
}
