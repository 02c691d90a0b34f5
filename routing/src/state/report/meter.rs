//! Measures agents' time. Before an agent's status or load changes, the elapsed time is recorded under the previous
//! values.

use serde::{Deserialize, Serialize};

use super::{ReportFold, working};
use crate::ids::{AgentId, Millis};
use crate::limits;
use crate::report::{ATTENTION_ONE, AgentTime, QUARTER_HOUR_MS, Subject, quarter_hour_of};
use crate::settings::Capacity;
use crate::state::rows::agent::Agent;
use crate::state::rows::conversation::Conversation;
use crate::view::Presence;

/// Tracks how one agent spends their time. It holds the agent's status and load since `at_ms`, and running counters for
/// dividing their time among concurrent conversations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Meter {
    /// The time when the agent's time metrics were last updated, in Unix milliseconds.
    pub at_ms: Millis,
    pub signed_in: bool,
    pub available: bool,
    /// The number of conversations that the agent is working on.
    pub held: u32,
    /// The number of the agent's capacity units that their conversations occupy.
    pub used: u32,
    /// The capacity units that count as the denominator of the agent's utilization. This is their full usable capacity
    /// while they are available. In any other status, it is only the units in use.
    pub offered: u32,
    /// A running total that divides the agent's time equally among concurrent conversations, in units of
    /// 1/[`ATTENTION_ONE`] ms. For example, a minute spent on three conversations adds 20 seconds.
    pub attention: u64,
    /// The agent's number of concurrent conversations integrated over time, in conversation-milliseconds.
    pub crowd_ms: u64,
    /// A running total of the time for which the agent was offline with assigned conversations, in milliseconds.
    pub offline_ms: u64,
}

impl Meter {
    /// Returns a closure that updates the time-tracking state with the agent's current status and capacity. The closure
    /// does not change the conversation count or the running totals.
    fn reading(row: &Agent) -> impl FnOnce(&mut Self) + use<> {
        let (signed_in, available) = (row.presence != Presence::Offline, row.presence == Presence::Available);
        let used = row.used();
        let offered = if available {
            usable(&row.settings.capacity).max(used)
        } else {
            used
        };
        move |meter| {
            (meter.signed_in, meter.available) = (signed_in, available);
            (meter.used, meter.offered) = (used, offered);
        }
    }

    /// Adds a period of `span_ms` milliseconds to an agent's totals in `time`. The agent's current status and load
    /// determine which totals increase, such as available, handling or idle time.
    pub(crate) fn time(&self, span_ms: u64, time: &mut AgentTime) {
        if !self.signed_in {
            return;
        }
        let if_so = |so: bool| if so { span_ms } else { 0 };
        time.signed_in_ms += span_ms;
        time.available_ms += if_so(self.available);
        time.handling_ms += if_so(self.held > 0);
        time.idle_ms += if_so(self.held == 0 && self.available);
        time.concurrency_ms += span_ms * u64::from(self.held);
        time.used_unit_ms += span_ms * u64::from(self.used);
        time.offered_unit_ms += span_ms * u64::from(self.offered);
    }

    fn over(&self) -> bool {
        !self.signed_in && self.held == 0
    }
}

/// Returns the capacity units that an agent can use at once: the total, capped by the sum of the per-channel limits.
fn usable(capacity: &Capacity) -> u32 {
    let channels = capacity.limits();
    let all = channels.map(|channel| channel.cost.saturating_mul(u32::from(channel.concurrent_max)));
    all.fold(0, u32::saturating_add).min(capacity.total)
}

impl ReportFold<'_> {
    pub(super) fn meet_changed_agents(&mut self) {
        let changed: Vec<AgentId> = self.changes.agents.keys().copied().collect();
        changed.into_iter().for_each(|agent| self.meet(agent));
    }

    /// Adds the time since the last update to an agent's time metrics, split across the 15-minute reporting intervals
    /// that it spans.
    pub(super) fn meet(&mut self, agent: AgentId) {
        if !self.met.insert(agent) {
            return;
        }
        let Some(meter) = self.report.meters.get(&agent) else {
            return;
        };
        let mut meter = Meter::clone(meter);
        // Cap the span, because agents were not working during a long outage of the shard.
        let longest_ms = limits::REPORT_SPAN_MAX_MS;
        let mut from_ms = meter.at_ms.max(self.at_ms.saturating_sub(longest_ms));
        while from_ms < self.at_ms {
            let quarter_ms = quarter_hour_of(from_ms);
            let to_ms = quarter_ms.saturating_add(QUARTER_HOUR_MS).min(self.at_ms);
            self.book_time(quarter_ms, agent, &meter, to_ms - from_ms);
            from_ms = to_ms;
        }
        let span_ms = self.at_ms.saturating_sub(meter.at_ms).min(longest_ms);
        if !meter.signed_in {
            meter.offline_ms = meter.offline_ms.saturating_add(self.at_ms.saturating_sub(meter.at_ms));
        } else if let Some(share) = (span_ms.saturating_mul(ATTENTION_ONE)).checked_div(u64::from(meter.held)) {
            meter.attention = meter.attention.saturating_add(share);
            meter.crowd_ms = (meter.crowd_ms).saturating_add(span_ms.saturating_mul(u64::from(meter.held)));
        }
        meter.at_ms = self.at_ms;
        if let Some(row) = self.report.meters.get_mut(&agent) {
            *row = meter;
        }
    }

    fn book_time(&mut self, quarter_ms: Millis, agent: AgentId, meter: &Meter, span_ms: u64) {
        if !meter.signed_in {
            return;
        }
        self.book(quarter_ms, Subject::Time { agent }, |row| {
            meter.time(span_ms, &mut row.time)
        });
    }

    /// Returns the running totals `(attention, crowd_ms, offline_ms)` of an agent's [`Meter`], or zeros if their time is
    /// not being tracked.
    pub(super) fn clocks(&self, agent: AgentId) -> (u64, u64, u64) {
        let meter = self.report.meters.get(&agent);
        meter.map_or((0, 0, 0), |meter| (meter.attention, meter.crowd_ms, meter.offline_ms))
    }

    /// Updates the conversation counts of the agents who started or stopped working on a conversation.
    pub(super) fn hold(&mut self, before: Option<&Conversation>, after: Option<&Conversation>) {
        let (was, is) = (working(before), working(after));
        for agent in was.iter().filter(|agent| !is.contains(agent)) {
            self.meter(*agent, |meter| meter.held = meter.held.saturating_sub(1));
        }
        for agent in is.iter().filter(|agent| !was.contains(agent)) {
            self.meter(*agent, |meter| meter.held += 1);
        }
    }

    /// Applies `change` to an agent's time-tracking state, creating it if necessary. The agent's time must already be
    /// recorded up to now.
    fn meter(&mut self, agent: AgentId, change: impl FnOnce(&mut Meter)) {
        if !self.report.meters.contains(&agent) {
            let new = Meter {
                at_ms: self.at_ms,
                ..Meter::default()
            };
            self.report.meters.put(agent, new.into());
        }
        if let Some(meter) = self.report.meters.get_mut(&agent) {
            change(meter);
        }
    }

    /// Copies each affected agent's new status into their time-tracking state. Stops tracking deleted agents, and
    /// offline agents with no conversations.
    pub(super) fn set_meters(&mut self) {
        for agent in self.met.clone() {
            let Some(row) = self.agent(agent) else {
                self.report.meters.remove(&agent);
                continue;
            };
            if row.presence != Presence::Offline || self.report.meters.contains(&agent) {
                let set = Meter::reading(row);
                self.meter(agent, set);
            }
            if self.report.meters.get(&agent).is_some_and(|meter| meter.over()) {
                self.report.meters.remove(&agent);
            }
        }
    }
}
