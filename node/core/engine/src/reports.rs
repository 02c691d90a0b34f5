//! Computes reports from 15-minute metric rows.
//!
//! A row is in exactly one of three places: in memory while it is recent, then in [`crate::store::tables::REPORTS`],
//! and finally in a rollup, an archived object that also holds sums over longer spans.
//!
//! These rows serve the interval KPIs, and are only ever added. A change of tags retracts the conversation's earlier
//! share with another row (`routing/src/state/report/tally.rs`). A report reads memory at one log index, and waits
//! until that entry's rows are in the row store (`query/kpis.rs`).

mod builder;
pub(crate) mod expiry;
pub mod intraday;
pub(crate) mod presence;
mod request;
mod rollup;
pub(crate) mod sealing;
pub(crate) mod source;
pub mod spreadsheet;
#[cfg(test)]
mod tests;
pub mod wallboard;

use std::collections::{BTreeMap, BTreeSet};

use protocol::access::QueueScope;
use routing::ids::{AgentId, Millis, QueueId};
use routing::report::{AgentTime, Metrics, QUARTER_HOUR_MS, Ratio, Subject, jain_index, quarter_hour_of};
use routing::state::{AgentView, Tenant};
use routing::view::{Presence, QueueRates};
use serde::{Deserialize, Serialize};

pub use self::builder::within;
pub(crate) use self::builder::{Directory, ReportBuilder};
pub use self::request::{Grouping, Intervals, LineKey, ReportLine, ReportQuery};
pub(crate) use self::rollup::changed_days;

/// Returns the agents of a scope in ascending order of ID, without looking at any others.
fn agent_views(tenant: &Tenant, scope: &QueueScope) -> Vec<AgentView> {
    let QueueScope::Only(queues) = scope else {
        return tenant.agents().collect();
    };
    let agents: BTreeSet<AgentId> = queues.iter().flat_map(|queue| tenant.agents_of_queue(*queue)).collect();
    agents.into_iter().filter_map(|agent| tenant.agent(agent)).collect()
}

/// A tenant's current backlog and recent KPIs. The KPIs cover the current 15-minute interval and the four before it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveReport {
    /// The time of the report, in Unix milliseconds.
    pub at_ms: Millis,
    /// The start of the first 15-minute interval that the report covers, in Unix milliseconds.
    pub from_ms: Millis,
    /// The metrics of all queues combined, including the time statistics of all agents.
    pub all: Metrics,
    /// How evenly work is spread over the agents: Jain's fairness index of their occupancy, where 1000 means perfectly
    /// even. `None` if there is no data.
    pub occupancy_jain_per_mille: Option<u64>,
    /// The number of agents per presence, in the order available, away, draining, disconnected, offline.
    pub agents: [u32; 5],
    /// The tenant's queues, ordered by ID.
    pub queues: Vec<LiveQueue>,
}

/// One queue's current backlog and recent KPIs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LiveQueue {
    /// The queue's ID.
    pub queue: QueueId,
    /// The queue's name.
    pub name: String,
    /// The queue's metrics for the report's period, including the time statistics of its agents.
    pub metrics: Metrics,
    /// How evenly work is spread over the queue's agents: Jain's fairness index of their occupancy, where 1000 means
    /// perfectly even. `None` if there is no data.
    pub occupancy_jain_per_mille: Option<u64>,
    /// The queue's measured statistics, such as mean handle time and how long customers wait before abandoning.
    pub rates: QueueRates,
    /// The backlog as `(priority, waiting conversations, longest wait in milliseconds)`, ordered by priority.
    pub waiting: Vec<(u8, u32, u64)>,
}

/// Builds the live report from a tenant's state as of `at_ms`, for the queues in `scope` and their agents.
pub fn live(tenant: &Tenant, at_ms: Millis, scope: &QueueScope) -> LiveReport {
    live_of(tenant, at_ms, scope, &agent_views(tenant, scope))
}

/// Like [`live`], with the scope's [`agent_views`].
fn live_of(tenant: &Tenant, at_ms: Millis, scope: &QueueScope, views: &[AgentView]) -> LiveReport {
    let from_ms = quarter_hour_of(at_ms).saturating_sub(routing::limits::RETAINED_REPORT_INTERVALS * QUARTER_HOUR_MS);
    let mut all = Metrics::default();
    let mut by_queue: BTreeMap<QueueId, Metrics> = BTreeMap::new();
    for (key, row) in tenant.report_of_queues(from_ms) {
        let is_in_total = match key.subject {
            Subject::Queue { queue, .. } => scope.covers(queue),
            // Customers are not counted per queue, so a limited total counts each wait in a queue instead.
            Subject::Visits { queue, .. } => !scope.is_all() && scope.covers(queue),
            Subject::Customers { .. } => scope.is_all(),
            _ => false,
        };
        if is_in_total {
            all.add(row);
        }
        if let Subject::Queue { queue: Some(queue), .. } | Subject::Visits { queue: Some(queue), .. } = key.subject
            && scope.contains(queue)
        {
            by_queue.entry(queue).or_default().add(row);
        }
    }
    let only: Option<BTreeSet<AgentId>> = (!scope.is_all()).then(|| views.iter().map(|view| view.agent).collect());
    let times = tenant.agents_time(from_ms, at_ms, only.as_ref());
    times.values().for_each(|time| all.time.add(time));
    let fairness = |ratios: Vec<Ratio>| jain_index(ratios).per_mille();
    let mut agents = [0; 5];
    let mut occupancies: BTreeMap<QueueId, Vec<Ratio>> = BTreeMap::new();
    for view in views {
        agents[place(&view.presence)] += 1;
        let Some(time) = times.get(&view.agent) else {
            continue;
        };
        for queue in view.settings.queues.keys() {
            by_queue.entry(*queue).or_default().time.add(time);
            occupancies.entry(*queue).or_default().push(time.occupancy());
        }
    }
    let mut waiting: BTreeMap<QueueId, Vec<(u8, u32, u64)>> = BTreeMap::new();
    for ((queue, priority), class) in tenant.waiting_classes() {
        let waited_ms = at_ms.saturating_sub(class.oldest_since_ms);
        waiting
            .entry(queue)
            .or_default()
            .push((priority, class.waiting, waited_ms));
    }
    let queues = tenant.queues().filter(|view| scope.contains(view.queue));
    let queues = queues.map(|view| LiveQueue {
        queue: view.queue,
        name: view.settings.name.clone(),
        metrics: by_queue.remove(&view.queue).unwrap_or_default(),
        occupancy_jain_per_mille: fairness(occupancies.remove(&view.queue).unwrap_or_default()),
        rates: tenant.rates(view.queue).unwrap_or_default(),
        waiting: waiting.remove(&view.queue).unwrap_or_default(),
    });
    LiveReport {
        at_ms,
        from_ms,
        occupancy_jain_per_mille: fairness(times.values().map(AgentTime::occupancy).collect()),
        agents,
        queues: queues.collect(),
        all,
    }
}

fn place(presence: &Presence) -> usize {
    match presence {
        Presence::Available => 0,
        Presence::Away(_) => 1,
        Presence::Draining => 2,
        Presence::Disconnected { .. } => 3,
        Presence::Offline => 4,
    }
}
