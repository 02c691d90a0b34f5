//! Turns planned sends of outbound campaigns into expected replies.

use std::collections::BTreeMap;

use planning::LocalDate;
use planning::forecast::{ForecastAdjustment, ForecastAdjustmentKind, SeriesForecast};
use policy::resources::{Campaign, ChannelAccount};
use routing::ids::Channel;
use runtime::problem::Problem;

use super::stored::{ForecastWarning, ForecastWarningKind};
use crate::adjustments::ForecastAdjustments;
use crate::workspace::Workspace;

/// The largest increase that an adjustment can express.
const PERCENT_MAX: f64 = 10_000.0;

/// The replies that one queue and channel expects on one day.
pub(super) struct Replies {
    pub queue: String,
    pub channel: Channel,
    pub date: LocalDate,
    /// The name of the day's first campaign.
    campaign: String,
    contacts: f64,
}

/// Returns the replies to the sends of the campaigns that still exist.
pub(super) async fn expected_replies(
    workspace: &Workspace,
    planned: &ForecastAdjustments,
) -> Result<Vec<Replies>, Problem> {
    let (state, tenant, mut days) = (&workspace.state, workspace.tenant, BTreeMap::new());
    for name in planned.campaigns() {
        let Some(campaign) = state.resource::<Campaign>(tenant, name).await? else {
            continue;
        };
        let account = state.resource::<ChannelAccount>(tenant, &campaign.account).await?;
        let Some((account, queue)) = account.zip(workspace.queue_name(campaign.queue)) else {
            continue;
        };
        for send in planned.campaign_sends.iter().filter(|send| send.campaign == name) {
            let replies = days
                .entry((queue, account.channel.clone(), send.date))
                .or_insert_with(|| Replies {
                    queue: queue.clone(),
                    channel: Channel(account.channel.clone()),
                    date: send.date,
                    campaign: name.to_owned(),
                    contacts: 0.0,
                });
            replies.contacts += f64::from(send.recipients) * f64::from(campaign.expected_reply_percent) / 100.0;
        }
    }
    Ok(days.into_values().collect())
}

impl Replies {
    /// Marks the day as one of a campaign, so that its volume does not count as normal.
    pub(super) fn marker(&self) -> ForecastAdjustment {
        ForecastAdjustment {
            name: self.campaign.clone(),
            ..ForecastAdjustment::new(ForecastAdjustmentKind::Campaign, self.date)
        }
    }

    /// Returns the adjustment that adds the replies to `baseline`, or `None` if that has too little volume to scale.
    pub(super) fn uplift(&self, baseline: &SeriesForecast) -> Option<ForecastAdjustment> {
        let day = baseline.days.iter().find(|day| day.date == self.date)?;
        let percent = 100.0 * self.contacts / day.contacts.expected;
        (percent <= PERCENT_MAX).then(|| ForecastAdjustment {
            volume_percent: Some(percent),
            ..self.marker()
        })
    }

    pub(super) fn into_warning(self) -> ForecastWarning {
        ForecastWarning {
            kind: ForecastWarningKind::CampaignWithoutHistory,
            detail: format!(
                "{:.0} replies to campaign `{}` are left out, because its queue and channel have almost no other volume on {}",
                self.contacts, self.campaign, self.date
            ),
            queue: self.queue,
            channel: self.channel,
        }
    }
}
