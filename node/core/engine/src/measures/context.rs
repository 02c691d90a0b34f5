//! Which conversations a report covers, and what it needs to know besides their facts.

use std::collections::BTreeMap;

use foldhash::HashMap;
use policy::resources::ReportDimension;
use protocol::access::QueueScope;
use routing::ids::{AgentId, IdBuffer, Millis};
use routing::report::Credit;
use serde::{Deserialize, Serialize};

use super::facts::Facts;

/// The conversations that a report covers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Selection {
    /// The start of the period in Unix milliseconds, inclusive.
    pub from_ms: Millis,
    /// The end of the period in Unix milliseconds, exclusive.
    pub until_ms: Millis,
    /// The keys that a conversation must all have. A key is an ID, a name, or empty for "none". It can
    /// list alternatives, separated by [`Self::OR`].
    pub filters: Vec<(ReportDimension, String)>,
    /// The queues that the caller may see.
    pub queues: QueueScope,
    /// What the conversations cost.
    pub costs: CostRates,
}

impl Selection {
    /// Separates the alternatives of a filter, from log version 2. The peer format has one string for each filter.
    pub const OR: char = '\0';

    /// Returns the log version from which every node knows the filters' dimensions.
    pub(crate) fn since(&self) -> u16 {
        let versions = self.filters.iter().map(|(dimension, _)| dimension.since());
        versions.max().unwrap_or(1)
    }
}

/// The parts of a conversation's cost, in currency units.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CostRates {
    /// Each conversation's share of the fixed costs.
    pub overhead: f64,
    /// The fixed costs of a period that has no conversation to bear them.
    pub unallocated: f64,
    /// The cost of an hour of handle time, excluding that of bots.
    pub per_handle_hour: f64,
    /// The cost of a conversation with a bot.
    pub per_bot_conversation: f64,
    /// The cost of a conversation, by channel.
    pub per_conversation: BTreeMap<String, f64>,
}

/// Whose waits and work a number describes. A conversation that passes through two queues has one wait for its customer,
/// and one in each queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Perspective {
    Customer,
    Queue,
    Agent,
}

/// One contribution of a conversation to a measure.
#[derive(Clone, Copy)]
pub(super) struct Sample<'a> {
    pub at_ms: Millis,
    pub credit: Credit,
    /// The SLA policy of an SLA result.
    pub policy: Option<&'a str>,
    /// The team that had the conversation. Without one, the sample counts for the agent's teams.
    pub team: Option<&'a str>,
    /// The addend of a sum, or of a mean's numerator.
    pub value: f64,
    /// The addend of a mean's denominator.
    pub weight: f64,
}

pub(crate) struct Context {
    pub selection: Selection,
    /// The current teams of each agent.
    pub teams: HashMap<AgentId, Vec<String>>,
    /// The primary ID of each contact that has a row or is filtered by, by [`Facts::contact`].
    pub customers: HashMap<u64, String>,
    /// The contact and the time of each start or return that may be a repeat contact, sorted.
    pub starts: Vec<(u64, Millis)>,
    pub repeat_window_ms: u64,
    /// The time from which conversations have all their results recorded, or `None` under log version 1.
    pub responses_since_ms: Option<Millis>,
}

impl Context {
    /// Calls `visit` with each of a sample's keys in a dimension, or with the empty key if it has none.
    pub(super) fn for_each_key(
        &self,
        facts: &Facts,
        dimension: ReportDimension,
        sample: &Sample<'_>,
        mut visit: impl FnMut(&str),
    ) {
        let (mut buffer, Credit { agent, queue }) = (IdBuffer::default(), sample.credit);
        let names: &[String] = match dimension {
            ReportDimension::Agent => return visit(agent.map_or("", |id| id.written(&mut buffer))),
            ReportDimension::Queue => return visit(queue.map_or("", |id| id.written(&mut buffer))),
            ReportDimension::Channel => return visit(&facts.channel),
            ReportDimension::Company => facts.company.as_slice(),
            // Other contacts have no row, not even a common one.
            ReportDimension::Customer => match self.customers.get(&facts.contact) {
                Some(id) => return visit(id),
                None => return,
            },
            ReportDimension::HandoffReason => {
                return visit(
                    facts
                        .bot
                        .and_then(|bot| bot.handoff)
                        .map_or("", |reason| reason.as_str()),
                );
            }
            ReportDimension::Team => match sample.team {
                Some(team) => return visit(team),
                None => agent.and_then(|id| self.teams.get(&id)).map_or(&[], Vec::as_slice),
            },
            ReportDimension::Tag | ReportDimension::Topic => &facts.tags,
            ReportDimension::Disposition => facts.disposition.as_slice(),
            ReportDimension::Sla => return visit(sample.policy.or(facts.sla_policy.as_deref()).unwrap_or("")),
        };
        let topic = facts.topic.as_ref().filter(|_| dimension == ReportDimension::Topic);
        if names.is_empty() && topic.is_none() {
            visit("");
        }
        for name in names.iter().chain(topic) {
            visit(name);
        }
    }

    pub(super) fn passes_filters(&self, facts: &Facts, sample: &Sample<'_>) -> bool {
        let is_visible = (sample.credit.queue).is_none_or(|queue| self.selection.queues.contains(queue));
        is_visible
            && self.selection.filters.iter().all(|(dimension, wanted)| {
                let mut has_key = false;
                self.for_each_key(facts, *dimension, sample, |key| {
                    has_key |= wanted.split(Selection::OR).any(|one| one == key);
                });
                has_key
            })
    }

    /// Returns the subject of the interval KPIs that corresponds to the filters and to rows by `by`.
    pub(super) fn perspective(&self, by: Option<ReportDimension>) -> Perspective {
        let dimensions = self.selection.filters.iter().map(|(dimension, _)| *dimension).chain(by);
        let of = |dimension| match dimension {
            ReportDimension::Agent | ReportDimension::Team => Perspective::Agent,
            ReportDimension::Queue => Perspective::Queue,
            _ => Perspective::Customer,
        };
        let least = match self.selection.queues.is_all() {
            true => Perspective::Customer,
            false => Perspective::Queue,
        };
        dimensions.map(of).fold(least, Perspective::max)
    }

    /// Returns whether the contact started or came back to a conversation soon after a closure of this one.
    pub(super) fn has_repeat(&self, facts: &Facts, closed_at_ms: Option<Millis>) -> bool {
        closed_at_ms.is_some_and(|closed_at_ms| {
            let earliest = (facts.contact, closed_at_ms.max(facts.started_at_ms + 1));
            let latest = (facts.contact, closed_at_ms.saturating_add(self.repeat_window_ms));
            let next = self.starts.get(self.starts.partition_point(|start| *start < earliest));
            next.is_some_and(|start| *start <= latest)
        })
    }

    pub(super) fn cost(&self, facts: &Facts) -> f64 {
        let rates = &self.selection.costs;
        let human_ms = facts
            .handle_ms
            .unwrap_or(0)
            .saturating_sub(facts.bot.map_or(0, |bot| bot.handle_ms));
        rates.overhead
            + rates.per_handle_hour * human_ms as f64 / 3_600_000.0
            + facts.bot.map_or(0.0, |_| rates.per_bot_conversation)
            + rates.per_conversation.get(&facts.channel).copied().unwrap_or(0.0)
    }
}
