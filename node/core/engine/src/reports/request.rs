//! The parameters and the result of a KPI report.

use protocol::access::QueueScope;
use routing::ids::{AgentId, Channel, Millis, QueueId};
use routing::report::{Metrics, QUARTER_HOUR_MS, RowKey, Subject, quarter_hour_of};
use serde::{Deserialize, Serialize};

use crate::store::report_rows::Family;

/// The dimensions by which a report is grouped. If none is set, the report has a single total line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grouping {
    /// Whether to group by [`ReportQuery::intervals`].
    pub interval: bool,
    /// Whether to group by queue.
    pub queue: bool,
    /// Whether to group by agent.
    pub agent: bool,
    /// Whether to group by channel.
    pub channel: bool,
    /// Whether to group by team.
    pub team: bool,
    /// Whether to group by tag.
    pub tag: bool,
}

/// How a report divides its period.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Intervals {
    /// Intervals of this many quarter hours, counted from the start of the period.
    Fixed(u16),
    /// Intervals that start at these ascending times, such as local midnights.
    StartingAt(Vec<Millis>),
}

impl Default for Intervals {
    fn default() -> Self {
        Self::Fixed(1)
    }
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
    /// The intervals, if the report is grouped by interval.
    pub intervals: Intervals,
    /// The queue to restrict the report to, or `None` for all queues.
    pub queue: Option<QueueId>,
    /// The agent to restrict the report to, or `None` for all agents.
    pub agent: Option<AgentId>,
    /// The channel to restrict the report to, or `None` for all channels.
    pub channel: Option<Channel>,
    /// The team to restrict the report to.
    pub team: Option<String>,
    /// The tag to restrict the report to.
    pub tag: Option<String>,
    /// The queues that the caller may see. The report covers only these queues and their agents.
    pub scope: QueueScope,
}

/// The group that a report line covers. A field is `None` if the report is not grouped by it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LineKey {
    /// The start of the line's interval, in Unix milliseconds.
    pub interval_ms: Option<Millis>,
    /// The line's team.
    pub team: Option<String>,
    /// The line's tag.
    pub tag: Option<String>,
    /// The line's queue. `Some(None)` groups conversations that never entered a queue.
    pub queue: Option<Option<QueueId>>,
    /// The line's agent.
    pub agent: Option<AgentId>,
    /// The line's channel.
    pub channel: Option<Channel>,
}

/// One line of a KPI report: a group and its summed metrics.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportLine {
    /// The group that the line covers.
    pub key: LineKey,
    /// The current name of the line's queue or agent. `None` if the line has neither, or it was deleted.
    pub name: Option<String>,
    /// The metrics, summed over the line's group.
    pub metrics: Metrics,
}

impl ReportQuery {
    /// Returns whether the report groups or filters by tag.
    pub fn is_of_tags(&self) -> bool {
        self.by.tag || self.tag.is_some()
    }

    /// Returns whether the report groups or filters by team.
    pub fn is_of_teams(&self) -> bool {
        self.by.team || self.team.is_some()
    }

    /// Returns whether the report uses per-agent rows. A team stands for its members, unless the report is about queues
    /// or tags.
    pub fn is_of_agents(&self) -> bool {
        let of_members = self.is_of_teams() && !self.by.queue && self.queue.is_none() && !self.is_of_tags();
        self.by.agent || self.agent.is_some() || of_members
    }

    /// Returns whether the report groups or filters by queue. Per-queue and per-agent metrics count the same
    /// conversations, so a report never adds them together.
    pub fn is_of_queues(&self) -> bool {
        self.by.queue || self.queue.is_some() || (!self.scope.is_all() && !self.is_of_agents())
    }

    /// Returns the only family of stored rows that the report needs.
    pub(super) fn family(&self) -> Family {
        match (self.is_of_tags(), self.is_of_agents()) {
            (true, _) => Family::Tags,
            (false, true) => Family::Agents,
            (false, false) => Family::Queues,
        }
    }

    /// Returns the start of the interval to which a quarter hour of the period belongs, or `None` if the report is not
    /// grouped by interval.
    pub(super) fn interval_of(&self, quarter_ms: Millis) -> Option<Millis> {
        let from_ms = quarter_hour_of(self.from_ms);
        self.by.interval.then(|| match &self.intervals {
            Intervals::Fixed(quarters) => {
                let step_ms = u64::from(*quarters).max(1) * QUARTER_HOUR_MS;
                quarter_ms - quarter_ms.saturating_sub(from_ms) % step_ms
            }
            Intervals::StartingAt(starts) => {
                let started = starts.partition_point(|start_ms| *start_ms <= quarter_ms);
                starts[..started].last().copied().unwrap_or(from_ms)
            }
        })
    }

    /// Returns the key of the report line that a metric row is added to, or `None` if the report excludes the row.
    /// Teams and the caller's agents are left to the caller.
    pub(super) fn line_of(&self, key: &RowKey) -> Option<LineKey> {
        if key.quarter_ms < quarter_hour_of(self.from_ms) || key.quarter_ms >= self.until_ms {
            return None;
        }
        let channels = self.by.channel || self.channel.is_some();
        let mut line = LineKey::default();
        let (queue, agent, channel) = match &key.subject {
            Subject::Tag {
                tag, queue, channel, ..
            } if self.is_of_tags() => {
                if self.tag.as_ref().is_some_and(|wanted| wanted != tag) {
                    return None;
                }
                line.tag = self.by.tag.then(|| tag.clone());
                (Some(*queue), None, Some(channel))
            }
            _ if self.is_of_tags() => return None,
            // Queue reports count each wait in a queue. Tenant-wide reports count each customer once.
            Subject::Visits { .. } if !self.is_of_queues() => return None,
            Subject::Customers { channel } if !self.is_of_agents() && !self.is_of_queues() => {
                (None, None, Some(channel))
            }
            Subject::Queue { queue, channel }
            | Subject::Visits { queue, channel }
            | Subject::RetractedQueue { queue, channel }
                if !self.is_of_agents() =>
            {
                (Some(*queue), None, Some(channel))
            }
            Subject::Agent { agent, channel } | Subject::RetractedAgent { agent, channel } if self.is_of_agents() => {
                (None, Some(*agent), Some(channel))
            }
            // Agent time has no queue or channel.
            Subject::Time { agent } if !self.is_of_queues() && !channels => (None, Some(*agent), None),
            _ => return None,
        };
        if let Some(queue) = queue
            && (self.queue.is_some_and(|wanted| Some(wanted) != queue) || !self.scope.covers(queue))
        {
            return None;
        }
        if self.agent.is_some() && self.agent != agent {
            return None;
        }
        if let (Some(wanted), Some(channel)) = (&self.channel, channel)
            && *wanted != **channel
        {
            return None;
        }
        line.interval_ms = self.interval_of(key.quarter_ms);
        line.queue = queue.filter(|_| self.by.queue);
        line.agent = agent.filter(|_| self.by.agent);
        line.channel = channel
            .filter(|_| self.by.channel)
            .map(|channel| Channel::clone(channel));
        Some(line)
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
