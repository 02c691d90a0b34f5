//! Service level goals, such as 80% within 20 seconds.

use std::collections::BTreeMap;

use engine::{AppState, query};
use protocol::access::Identity;
use routing::ids::QueueId;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

/// The service level that one or more queues aim for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct ServiceLevelGoal {
    /// The percentage of conversations that should be answered within the threshold, from 1 to 100.
    pub percent: u8,
    /// The threshold in milliseconds, or `null` if the queues have different ones.
    pub threshold_ms: Option<u64>,
}

impl ServiceLevelGoal {
    /// Returns the current goal of each queue that the caller may see.
    pub(crate) async fn by_queue(state: &AppState, identity: &Identity) -> Result<BTreeMap<QueueId, Self>, Problem> {
        let mut goals = BTreeMap::new();
        for record in state.query(identity.tenant, query::Queues).await? {
            if identity.queues.contains(record.queue) {
                let goal = Self {
                    percent: record.settings.service_level_goal_percent,
                    threshold_ms: Some(record.settings.sla_threshold_ms),
                };
                goals.insert(record.queue, goal);
            }
        }
        Ok(goals)
    }

    /// Returns the goal of several queues together, or `None` if there are none or their percentages differ.
    pub(crate) fn common(mut goals: impl Iterator<Item = Self>) -> Option<Self> {
        let first = goals.next()?;
        goals.try_fold(first, |common, goal| {
            let threshold_ms = common.threshold_ms.filter(|ms| Some(*ms) == goal.threshold_ms);
            (common.percent == goal.percent).then_some(Self { threshold_ms, ..goal })
        })
    }
}
