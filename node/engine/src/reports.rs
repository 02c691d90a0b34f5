//! Computes KPI reports by summing 15-minute metric rows into the requested groups. Older rows come from storage
//! ([`crate::store::tables::REPORTS`]) and recent ones from memory.

pub mod wallboard;

use std::collections::{BTreeMap, BTreeSet};

use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use protocol::access::QueueScope;
use routing::ids::{AgentId, Channel, Millis, QueueId, TenantId};
use routing::rejection::Rejection;
use routing::report::{Metrics, QUARTER_HOUR_MS, Ratio, RowKey, Subject, jain_index, quarter_hour_of};
use routing::state::Tenant;
use routing::view::{Presence, QueueRates};
use runtime::error::EngineError;
use runtime::limits::{REPORT_LINES_MAX, REPORT_PAGE, REPORT_ROWS_READ_MAX};
use serde::{Deserialize, Serialize};

use crate::store::state_machine::SharedState;
use crate::store::tables::{REPORTS, read_plain, report_index, report_key};

/// The dimensions by which a report is grouped. If none is set, the report has a single total line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grouping {
    /// Whether to group by 15-minute interval.
    pub quarter: bool,
    /// Whether to group by queue.
    pub queue: bool,
    /// Whether to group by agent.
    pub agent: bool,
    /// Whether to group by channel.
    pub channel: bool,
}

/// The period, grouping and filters of a KPI report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportQuery {
    /// The start of the period in Unix milliseconds. It is rounded down to a 15-minute interval.
    pub from_ms: Millis,
    /// The end of the period in Unix milliseconds. Intervals that start before it are included.
    pub until_ms: Millis,
    /// The dimensions by which the report's lines are grouped.
    pub by: Grouping,
    /// The queue to restrict the report to, or `None` for all queues.
    pub queue: Option<QueueId>,
    /// The agent to restrict the report to, or `None` for all agents.
    pub agent: Option<AgentId>,
    /// The channel to restrict the report to, or `None` for all channels.
    pub channel: Option<Channel>,
    /// The queues that the caller may see. The report covers only these queues and their agents.
    pub scope: QueueScope,
}

/// The group that a report line covers. A field is `None` if the report is not grouped by it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LineKey {
    /// The start of the line's 15-minute interval, in Unix milliseconds.
    pub quarter_ms: Option<Millis>,
    /// The line's queue. `Some(None)` groups conversations that never entered a queue.
    pub queue: Option<Option<QueueId>>,
    /// The line's agent, if the report is grouped by agent.
    pub agent: Option<AgentId>,
    /// The line's channel, if the report is grouped by channel.
    pub channel: Option<Channel>,
}

/// One line of a KPI report: a group and its summed metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportLine {
    /// The interval, queue, agent and channel that the line covers.
    pub key: LineKey,
    /// The current name of the line's queue or agent. `None` if the line has neither, or it was deleted.
    pub name: Option<String>,
    /// The metrics, summed over the line's group.
    pub figures: Metrics,
}

impl ReportQuery {
    /// Returns whether the report groups or filters by agent, and therefore uses per-agent rows.
    pub fn is_of_agents(&self) -> bool {
        self.by.agent || self.agent.is_some()
    }

    /// Returns whether the report groups or filters by queue. Per-queue and per-agent metrics count the same
    /// conversations, so a report never adds them together.
    pub fn is_of_queues(&self) -> bool {
        self.by.queue || self.queue.is_some() || (!self.scope.is_all() && !self.is_of_agents())
    }

    /// Returns the key of the report line that a metric row is added to, or `None` if the report excludes the row.
    fn line_of(&self, key: &RowKey) -> Option<LineKey> {
        if key.quarter_ms < quarter_hour_of(self.from_ms) || key.quarter_ms >= self.until_ms {
            return None;
        }
        let channels = self.by.channel || self.channel.is_some();
        let mut line = LineKey {
            quarter_ms: self.by.quarter.then_some(key.quarter_ms),
            ..LineKey::default()
        };
        let (agent, channel) = match &key.subject {
            // Queue reports count each wait in a queue. Tenant-wide reports count each customer once.
            Subject::Visits { .. } if !self.is_of_queues() => return None,
            Subject::Customers { channel } if !self.is_of_agents() && !self.is_of_queues() => (None, Some(channel)),
            Subject::Queue { queue, channel } | Subject::Visits { queue, channel } if !self.is_of_agents() => {
                if self.queue.is_some_and(|wanted| Some(wanted) != *queue) || !self.scope.covers(*queue) {
                    return None;
                }
                line.queue = self.by.queue.then_some(*queue);
                (None, Some(channel))
            }
            Subject::Agent { agent, channel } if self.is_of_agents() => (Some(*agent), Some(channel)),
            // Agent time has no queue or channel.
            Subject::Time { agent } if !self.is_of_queues() && !channels => (Some(*agent), None),
            _ => return None,
        };
        if self.agent.is_some() && self.agent != agent {
            return None;
        }
        if let (Some(wanted), Some(channel)) = (&self.channel, channel)
            && *wanted != **channel
        {
            return None;
        }
        line.agent = agent.filter(|_| self.by.agent);
        line.channel = channel
            .filter(|_| self.by.channel)
            .map(|channel| Channel::clone(channel));
        Some(line)
    }
}

/// Sums metric rows into the lines of a KPI report.
struct ReportBuilder<'a> {
    question: &'a ReportQuery,
    lines: BTreeMap<LineKey, Metrics>,
    /// The agents in the query's scope, or `None` if it is unlimited.
    agents: Option<BTreeSet<AgentId>>,
}

impl<'a> ReportBuilder<'a> {
    /// Creates a builder that contains the tenant's recent report rows, which are still in memory.
    fn of(tenant: &Tenant, question: &'a ReportQuery) -> Result<Self, EngineError> {
        let mut sheet = Self {
            question,
            lines: BTreeMap::new(),
            agents: agents_in(tenant, &question.scope),
        };
        for (key, figures) in tenant.report() {
            sheet.add(key, figures)?;
        }
        Ok(sheet)
    }

    fn lines(self, names: &Names) -> Vec<ReportLine> {
        let line = |(key, figures): (LineKey, Metrics)| ReportLine {
            name: names.get(&key),
            key,
            figures,
        };
        self.lines.into_iter().map(line).collect()
    }

    fn add(&mut self, key: &RowKey, figures: &Metrics) -> Result<(), EngineError> {
        if let (Subject::Agent { agent, .. } | Subject::Time { agent }, Some(visible)) = (&key.subject, &self.agents)
            && !visible.contains(agent)
        {
            return Ok(());
        }
        let Some(line) = self.question.line_of(key) else {
            return Ok(());
        };
        self.lines.entry(line).or_default().add(figures);
        within(
            "the number of report rows for this time range",
            self.lines.len(),
            REPORT_LINES_MAX,
        )
    }
}

/// Returns the members of the scope's queues, or `None` if the scope is unlimited.
fn agents_in(tenant: &Tenant, scope: &QueueScope) -> Option<BTreeSet<AgentId>> {
    let members = || tenant.agents().filter(|view| scope.has_agent(&view.settings));
    (!scope.is_all()).then(|| members().map(|view| view.agent).collect())
}

/// Checks that the value `is` does not exceed `max`. `what` names the value in the error message.
///
/// # Errors
/// Returns [`Rejection::TooLarge`] if the limit is exceeded.
pub fn within(what: &str, is: usize, max: usize) -> Result<(), EngineError> {
    if is <= max {
        return Ok(());
    }
    Err(EngineError::Rejected(Rejection::TooLarge {
        what: what.to_owned(),
        is: is as u64,
        max: max as u64,
    }))
}

/// Builds a KPI report from the state and the stored rows. Performs blocking I/O.
///
/// The state is read first. Rows that move to storage afterward have a later log index and are skipped, so nothing is
/// counted twice.
///
/// # Errors
/// Returns an error if the tenant is unknown, a row cannot be read, or the report exceeds [`REPORT_LINES_MAX`] lines or
/// [`REPORT_ROWS_READ_MAX`] rows.
pub fn read(
    state: &SharedState,
    rows: &dyn RowStore,
    shard: ShardId,
    tenant_id: TenantId,
    question: &ReportQuery,
) -> Result<Vec<ReportLine>, EngineError> {
    let (index, names, mut sheet) = {
        let state = state.read();
        let tenant = state.tenant(tenant_id).ok_or(EngineError::UnknownTenant)?;
        (state.index(), Names::of(tenant), ReportBuilder::of(tenant, question)?)
    };
    let until = report_key(tenant_id, question.until_ms, 0, 0);
    let mut from = report_key(tenant_id, quarter_hour_of(question.from_ms), 0, 0);
    let mut looked_at = 0;
    loop {
        let found = rows
            .scan(shard, REPORTS, &from, &until, REPORT_PAGE)
            .map_err(|error| EngineError::Internal(error.to_string()))?;
        for (key, row) in &found {
            if report_index(key).is_none_or(|left_at| left_at > index) {
                continue;
            }
            let (key, figures) = read_plain(row).map_err(|error| EngineError::Internal(error.to_string()))?;
            sheet.add(&key, &figures)?;
        }
        looked_at += found.len();
        within(
            "the number of records to scan for this time range",
            looked_at,
            REPORT_ROWS_READ_MAX,
        )?;
        match found.last() {
            Some((last, _)) if found.len() == REPORT_PAGE => {
                from = last.to_vec();
                from.push(0);
            }
            _ => break,
        }
    }
    Ok(sheet.lines(&names))
}

/// The current names of a tenant's queues and agents.
struct Names {
    queues: BTreeMap<QueueId, String>,
    agents: BTreeMap<AgentId, String>,
}

impl Names {
    fn of(tenant: &Tenant) -> Self {
        let queues = tenant.queues().map(|view| (view.queue, view.settings.name.clone()));
        let agents = tenant.agents().map(|view| (view.agent, view.settings.name.clone()));
        Self {
            queues: queues.collect(),
            agents: agents.collect(),
        }
    }

    fn get(&self, key: &LineKey) -> Option<String> {
        match (key.queue.flatten(), key.agent) {
            (Some(queue), _) => self.queues.get(&queue).cloned(),
            (None, Some(agent)) => self.agents.get(&agent).cloned(),
            (None, None) => None,
        }
    }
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
    pub figures: Metrics,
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
    let from_ms = quarter_hour_of(at_ms).saturating_sub(routing::limits::RETAINED_REPORT_INTERVALS * QUARTER_HOUR_MS);
    let mut all = Metrics::default();
    let mut by_queue: BTreeMap<QueueId, Metrics> = BTreeMap::new();
    for (key, row) in tenant.report().filter(|(key, _)| key.quarter_ms >= from_ms) {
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
        if let Subject::Queue { queue: Some(queue), .. } | Subject::Visits { queue: Some(queue), .. } = key.subject {
            by_queue.entry(queue).or_default().add(row);
        }
    }
    let visible = agents_in(tenant, scope);
    let times: BTreeMap<AgentId, Metrics> = tenant
        .agents_time(from_ms, at_ms)
        .into_iter()
        .filter(|(agent, _)| visible.as_ref().is_none_or(|visible| visible.contains(agent)))
        .map(|(agent, time)| {
            let figures = Metrics {
                time,
                ..Metrics::default()
            };
            (agent, figures)
        })
        .collect();
    times.values().for_each(|figures| all.add(figures));
    let fairness = |ratios: Vec<Ratio>| jain_index(ratios).per_mille();
    let mut agents = [0; 5];
    let mut occupancies: BTreeMap<QueueId, Vec<Ratio>> = BTreeMap::new();
    for view in tenant.agents().filter(|view| scope.has_agent(&view.settings)) {
        agents[place(&view.presence)] += 1;
        let Some(figures) = times.get(&view.agent) else {
            continue;
        };
        for queue in view.settings.queues.keys() {
            by_queue.entry(*queue).or_default().add(figures);
            occupancies.entry(*queue).or_default().push(figures.occupancy());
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
        figures: by_queue.remove(&view.queue).unwrap_or_default(),
        occupancy_jain_per_mille: fairness(occupancies.remove(&view.queue).unwrap_or_default()),
        rates: tenant.rates(view.queue).unwrap_or_default(),
        waiting: waiting.remove(&view.queue).unwrap_or_default(),
    });
    LiveReport {
        at_ms,
        from_ms,
        occupancy_jain_per_mille: fairness(times.values().map(Metrics::occupancy).collect()),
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    fn row(subject: Subject) -> RowKey {
        RowKey {
            quarter_ms: QUARTER_HOUR_MS,
            subject,
        }
    }

    fn asking(change: impl FnOnce(&mut ReportQuery)) -> ReportQuery {
        let mut question = ReportQuery {
            from_ms: QUARTER_HOUR_MS + 5,
            until_ms: 2 * QUARTER_HOUR_MS,
            ..ReportQuery::default()
        };
        change(&mut question);
        question
    }

    #[test]
    fn queue_rows_and_agent_rows_are_never_summed() {
        let channel = Arc::new(Channel("chat".to_owned()));
        let queue = row(Subject::Queue {
            queue: Some(QueueId(1)),
            channel: channel.clone(),
        });
        let agent = row(Subject::Agent {
            agent: AgentId(1),
            channel,
        });
        let time = row(Subject::Time { agent: AgentId(1) });
        let waits = row(Subject::Visits {
            queue: Some(QueueId(1)),
            channel: Arc::new(Channel("chat".to_owned())),
        });
        let customers = row(Subject::Customers {
            channel: Arc::new(Channel("chat".to_owned())),
        });
        let waited = |question: &ReportQuery| [&waits, &customers].map(|key| question.line_of(key).is_some());
        assert_eq!(waited(&asking(|_| {})), [false, true]);
        assert_eq!(waited(&asking(|q| q.by.channel = true)), [false, true]);
        assert_eq!(waited(&asking(|q| q.by.queue = true)), [true, false]);
        assert_eq!(waited(&asking(|q| q.queue = Some(QueueId(1)))), [true, false]);
        assert_eq!(waited(&asking(|q| q.queue = Some(QueueId(2)))), [false, false]);
        assert_eq!(waited(&asking(|q| q.by.agent = true)), [false, false]);
        let taken = |question: &ReportQuery| [&queue, &agent, &time].map(|key| question.line_of(key).is_some());
        assert_eq!(taken(&asking(|_| {})), [true, false, true]);
        assert_eq!(taken(&asking(|q| q.by.queue = true)), [true, false, false]);
        assert_eq!(taken(&asking(|q| q.by.channel = true)), [true, false, false]);
        assert_eq!(taken(&asking(|q| q.by.agent = true)), [false, true, true]);
        assert_eq!(taken(&asking(|q| q.agent = Some(AgentId(1)))), [false, true, true]);
        assert_eq!(taken(&asking(|q| q.agent = Some(AgentId(2)))), [false, false, false]);
        assert_eq!(taken(&asking(|q| q.queue = Some(QueueId(2)))), [false, false, false]);
        assert_eq!(taken(&asking(|q| q.until_ms = QUARTER_HOUR_MS)), [false, false, false]);
        assert_eq!(
            taken(&asking(|q| q.channel = Some(Channel("voice".to_owned())))),
            [false; 3]
        );
    }
}
