//! What planners know about particular days: exclusions, holidays, campaigns and overrides.

use std::collections::BTreeSet;

use engine::service::records::{Batch, Collection};
use planning::LocalDate;
use planning::forecast::ForecastAdjustment;
use policy::resources::Campaign;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::planner::{Planner, check_version};
use crate::workspace::Workspace;

pub(crate) const ADJUSTMENTS: Collection<ForecastAdjustments> = Collection::new("workforce.adjustments");
const KEY: &str = "current";

/// The adjustments that apply to every new forecast.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ForecastAdjustments {
    /// The version, which is 0 at first. In a request, it is the version to replace.
    pub version: u64,
    /// Excluded days, additional holidays, marketing campaigns and overrides.
    #[schema(max_items = 500)]
    pub adjustments: Vec<ForecastAdjustment>,
    /// The days on which the tenant's outbound campaigns are sent.
    #[schema(max_items = 250)]
    pub campaign_sends: Vec<CampaignSend>,
}

/// One day of an outbound campaign. Its expected replies are added to the campaign's queue and channel on that day.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct CampaignSend {
    /// The name of the `campaign` resource.
    #[schema(min_length = 1, max_length = 64)]
    pub campaign: String,
    /// The day.
    pub date: LocalDate,
    /// The number of recipients on that day.
    #[schema(minimum = 1, maximum = 10_000_000)]
    pub recipients: u32,
}

impl ForecastAdjustments {
    pub(crate) async fn load(workspace: &Workspace) -> Result<Self, Problem> {
        let stored = workspace.store.get(ADJUSTMENTS, KEY).await?;
        let mut all = stored.map_or_else(Self::default, |record| Self {
            version: record.version,
            ..record.value
        });
        all.adjustments.retain_mut(|one| {
            one.queue
                .as_mut()
                .is_none_or(|queue| workspace.restore_queue_name(queue))
        });
        Ok(all)
    }

    pub(crate) fn campaigns(&self) -> BTreeSet<&str> {
        self.campaign_sends.iter().map(|send| send.campaign.as_str()).collect()
    }

    /// Replaces the stored adjustments and returns their new version.
    pub(crate) async fn save(mut self, planner: &Planner) -> Result<u64, Problem> {
        let workspace = planner.workspace().await?;
        for (index, adjustment) in self.adjustments.iter_mut().enumerate() {
            let pointer = format!("/adjustments/{index}");
            adjustment
                .validate()
                .map_err(|error| Problem::invalid("invalid_value", &pointer, error.to_string()))?;
            if let Some(queue) = &mut adjustment.queue {
                *queue = workspace
                    .queue_id(queue)
                    .map_err(|problem| problem.at(format!("{pointer}/queue")))?
                    .to_string();
            }
        }
        let current = Self::load(&workspace).await?;
        check_version(self.version, current.version)?;
        // A campaign that was deleted since must not block other changes.
        for name in &self.campaigns() - &current.campaigns() {
            if planner
                .state
                .resource::<Campaign>(workspace.tenant, name)
                .await?
                .is_none()
            {
                return Err(Problem::invalid(
                    "unknown_name",
                    "/campaign_sends",
                    format!("no campaign is named `{name}`"),
                ));
            }
        }
        let mut batch = Batch::default();
        batch
            .expect(ADJUSTMENTS, KEY, self.version)
            .put(ADJUSTMENTS, KEY, &self);
        planner
            .commit(batch, "update_forecast_adjustments", "adjustments")
            .await
    }
}
