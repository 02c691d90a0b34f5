//! Sums metric rows into the lines of a KPI report.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use routing::ids::{AgentId, QueueId};
use routing::platform::archive::Catalog;
use routing::rejection::Rejection;
use routing::report::{Metrics, RowKey, Subject, quarter_hour_of};
use routing::settings::AgentSettings;
use runtime::error::EngineError;
use runtime::limits::REPORT_LINES_MAX;

use super::request::{LineKey, ReportLine, ReportQuery};
use super::rollup::Selection;
use super::source::{Source, decode};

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

/// A tenant's current queues, agents and teams, as far as a report needs them.
#[derive(Default)]
pub(crate) struct Directory {
    /// The name of each queue.
    pub queues: BTreeMap<QueueId, String>,
    pub agents: BTreeMap<AgentId, Arc<AgentSettings>>,
    /// The queues of each team that the report covers.
    pub teams: BTreeMap<String, BTreeSet<QueueId>>,
}

impl Directory {
    /// Returns the teams that a row counts for.
    fn teams_of(&self, subject: &Subject) -> Vec<&String> {
        match subject {
            Subject::Agent { agent, .. } | Subject::Time { agent } | Subject::RetractedAgent { agent, .. } => {
                let teams = self.agents.get(agent).into_iter().flat_map(|settings| &settings.teams);
                teams.filter(|team| self.teams.contains_key(*team)).collect()
            }
            Subject::Queue { queue, .. }
            | Subject::Visits { queue, .. }
            | Subject::Tag { queue, .. }
            | Subject::RetractedQueue { queue, .. } => {
                let teams = self.teams.iter();
                let teams = teams.filter(|(_, queues)| queue.is_some_and(|queue| queues.contains(&queue)));
                teams.map(|(name, _)| name).collect()
            }
            Subject::Customers { .. } | Subject::Load { .. } => Vec::new(),
        }
    }

    fn name(&self, key: &LineKey) -> Option<String> {
        match (key.queue.flatten(), key.agent) {
            (Some(queue), _) => self.queues.get(&queue).cloned(),
            (None, Some(agent)) => self.agents.get(&agent).map(|settings| settings.name.clone()),
            (None, None) => None,
        }
    }
}

/// The lines of a KPI report so far.
pub(crate) struct ReportBuilder<'a> {
    query: &'a ReportQuery,
    directory: &'a Directory,
    lines: BTreeMap<LineKey, Metrics>,
    /// What must be subtracted from `lines` once all rows are added.
    retracted: BTreeMap<LineKey, Metrics>,
}

impl<'a> ReportBuilder<'a> {
    pub(crate) fn new(query: &'a ReportQuery, directory: &'a Directory) -> Self {
        Self {
            query,
            directory,
            lines: BTreeMap::new(),
            retracted: BTreeMap::new(),
        }
    }

    /// Adds a row, unless the report excludes it.
    pub(crate) fn add(&mut self, key: &RowKey, metrics: &Metrics) -> Result<(), EngineError> {
        self.add_with(key, || Ok(Cow::Borrowed(metrics)))
    }

    /// Adds the rows that had left the state by log index `index`, at which the catalog was `catalog`. Returns `false`
    /// if a day was sealed meanwhile, in which case the report is incomplete and must be started again.
    pub(crate) fn add_stored(
        &mut self,
        source: &dyn Source,
        index: u64,
        catalog: &Catalog,
    ) -> Result<bool, EngineError> {
        let query = self.query;
        let selection = Selection {
            family: query.family(),
            from_ms: quarter_hour_of(query.from_ms),
            until_ms: query.until_ms,
            group_of: &|quarter_ms| query.interval_of(quarter_ms),
        };
        selection.read(source, (index, catalog), &mut |(key, metrics)| {
            self.add_with(&key, || decode::<Metrics>(&metrics.0).map(Cow::Owned))
        })
    }

    fn add_with<'m>(
        &mut self,
        key: &RowKey,
        metrics: impl FnOnce() -> Result<Cow<'m, Metrics>, EngineError>,
    ) -> Result<(), EngineError> {
        let (query, directory) = (self.query, self.directory);
        let Some(line) = query.line_of(key) else {
            return Ok(());
        };
        if let Subject::Agent { agent, .. } | Subject::Time { agent } | Subject::RetractedAgent { agent, .. } =
            &key.subject
            && !query.scope.is_all()
            && directory
                .agents
                .get(agent)
                .is_none_or(|settings| !query.scope.has_agent(settings))
        {
            return Ok(());
        }
        let sums = match key.subject.is_retraction() {
            true => &mut self.retracted,
            false => &mut self.lines,
        };
        if query.is_of_teams() {
            let teams = directory.teams_of(&key.subject);
            if teams.is_empty() {
                return Ok(());
            }
            let metrics = metrics()?;
            for team in teams {
                let team = query.by.team.then(|| team.clone());
                sums.entry(LineKey { team, ..line.clone() }).or_default().add(&metrics);
            }
        } else {
            sums.entry(line).or_default().add(&*metrics()?);
        }
        within(
            "the number of report rows for this time range",
            sums.len(),
            REPORT_LINES_MAX,
        )
    }

    pub(crate) fn finish(mut self) -> Vec<ReportLine> {
        for (key, retracted) in &self.retracted {
            let Some(metrics) = self.lines.get_mut(key) else {
                continue;
            };
            metrics.subtract(retracted);
            if *metrics == Metrics::default() {
                self.lines.remove(key);
            }
        }
        let directory = self.directory;
        let line = |(key, metrics): (LineKey, Metrics)| ReportLine {
            name: directory.name(&key),
            key,
            metrics,
        };
        self.lines.into_iter().map(line).collect()
    }
}
