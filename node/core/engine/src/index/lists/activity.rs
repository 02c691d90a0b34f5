//! Remembers when the conversations of each agent and audience last changed, so that any number of nodes can ask what
//! is new to them.

use std::collections::BTreeMap;

use routing::command::Reader;
use routing::event::{ConversationView, Phase};
use routing::ids::AgentId;

use crate::query::{ActivityPosition, ActivityReport, Audience, Impact, involved_agents};

/// The rounds of the latest change of any kind, and of the latest with [`Impact::Membership`].
#[derive(Clone, Copy, Default)]
struct Latest {
    any: u64,
    membership: u64,
}

impl Latest {
    fn record(&mut self, impact: Impact, round: u64) {
        self.any = round;
        if impact == Impact::Membership {
            self.membership = round;
        }
    }

    fn since(self, round: u64) -> Option<Impact> {
        match self.membership > round {
            true => Some(Impact::Membership),
            false => (self.any > round).then_some(Impact::Row),
        }
    }
}

/// The latest changes of one table. Time is counted in rounds, each of which ends with a report.
pub(super) struct ActivityLog {
    current: ActivityPosition,
    agents: BTreeMap<AgentId, Latest>,
    audiences: BTreeMap<Audience, Latest>,
    views: BTreeMap<AgentId, u64>,
    history: u64,
}

impl Default for ActivityLog {
    fn default() -> Self {
        Self {
            current: ActivityPosition {
                observer: rand::random(),
                round: 1,
            },
            agents: BTreeMap::new(),
            audiences: BTreeMap::new(),
            views: BTreeMap::new(),
            history: 0,
        }
    }
}

impl ActivityLog {
    fn record(&mut self, view: &ConversationView, impact: Impact) {
        let round = self.current.round;
        for agent in involved_agents(view) {
            self.agents.entry(agent).or_default().record(impact, round);
        }
        self.audiences
            .entry(Audience::of(view))
            .or_default()
            .record(impact, round);
    }

    /// Records a change of what a conversation's row shows.
    pub(super) fn row(&mut self, view: &ConversationView) {
        self.record(view, Impact::Row);
    }

    /// Records new messages or read receipts. A receipt changes only its reader's row, whose `unread` depends on it.
    pub(super) fn messages(&mut self, before: &ConversationView, after: &ConversationView) {
        if before.last_seq != after.last_seq || before.sla != after.sla {
            self.row(after);
        }
        let added = after.read.iter().filter(|cursor| !before.read.contains(cursor));
        let removed = before.read.iter().filter(|cursor| !after.read.contains(cursor));
        for (reader, _) in added.chain(removed) {
            if let Reader::Agent(agent) | Reader::Inbox(agent) = reader {
                self.agents
                    .entry(*agent)
                    .or_default()
                    .record(Impact::Row, self.current.round);
            }
        }
    }

    /// Records any other change. A closed conversation that leaves memory stays in the same lists.
    pub(super) fn membership(&mut self, before: Option<&ConversationView>, after: Option<&ConversationView>) {
        if after.is_some() || before.is_some_and(|before| before.phase != Phase::Closed) {
            for view in before.into_iter().chain(after) {
                self.record(view, Impact::Membership);
            }
        }
    }

    pub(super) fn views_of(&mut self, agent: AgentId) {
        self.views.insert(agent, self.current.round);
    }

    pub(super) fn history(&mut self) {
        self.history = self.current.round;
    }

    pub(super) fn since(&mut self, after: Option<ActivityPosition>) -> ActivityReport {
        let position = self.current;
        self.current.round += 1;
        let Some(ActivityPosition { round, .. }) = after.filter(|after| after.observer == position.observer) else {
            return ActivityReport {
                position,
                ..ActivityReport::default()
            };
        };
        let views = self.views.iter().filter(|(_, saved)| **saved > round);
        ActivityReport {
            position,
            is_complete: true,
            agents: changed(&self.agents, round),
            audiences: changed(&self.audiences, round),
            views_of: views.map(|(agent, _)| *agent).collect(),
            history: self.history > round,
        }
    }
}

fn changed<K: Copy>(all: &BTreeMap<K, Latest>, round: u64) -> Vec<(K, Impact)> {
    let changed = all
        .iter()
        .filter_map(|(key, latest)| Some((*key, latest.since(round)?)));
    changed.collect()
}
