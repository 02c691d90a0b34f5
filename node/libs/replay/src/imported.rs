//! Infers the staffing and handling times of imported history, which records only who replied when.
//!
//! An agent is on shift while their replies follow each other closely, and serves the queues in which they replied.
//! Each reply to asynchronous work, such as email, takes a fixed time, and an agent writes one at a time. A chat lasts
//! from its first reply to its last. Work that left no reply, such as a meeting, is unknown. Simulated agents therefore
//! have more time than the real ones had.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use routing::ids::{AgentId, Channel, Millis, QueueId};
use routing::settings::{AgentSettings, Capacity, ChannelCapacity, Membership};
use routing::view::Presence;

use super::simulation::Plan;
use super::trace::{HistoryConversation, Trace};

/// The values that imported history does not contain.
#[derive(Clone, Copy, Debug)]
pub struct Assumptions {
    /// The work for one reply to an asynchronous conversation, in milliseconds.
    pub reply_ms: u64,
    /// The longest time without a reply that still belongs to a shift, in milliseconds.
    pub shift_gap_ms: u64,
}

/// What [`infer`] added to a trace. It displays as a note for the reader of the results.
#[derive(Debug)]
pub struct Inference {
    assumptions: Assumptions,
    agents: BTreeSet<AgentId>,
    channels: BTreeSet<Channel>,
    conversations: usize,
    unanswered: usize,
    staffed_ms: u64,
    work_ms: u64,
}

#[derive(Default)]
struct Activity {
    spans: Vec<(Millis, Millis)>,
    queues: BTreeSet<QueueId>,
}

/// Adds shifts, agents and handling times for a trace's imported conversations. Those without a reply or a queue are
/// removed. Returns `None` if the trace has no imported conversations.
pub fn infer(trace: &mut Trace, assumptions: Assumptions) -> Option<Inference> {
    let before = trace.conversations.len();
    trace
        .conversations
        .retain(|one| one.external_id().is_none() || (one.entered.is_some() && !one.imported_replies.is_empty()));
    let mut inference = Inference {
        assumptions,
        agents: BTreeSet::new(),
        channels: BTreeSet::new(),
        conversations: 0,
        unanswered: before - trace.conversations.len(),
        staffed_ms: 0,
        work_ms: 0,
    };
    let mut people: BTreeMap<String, Activity> = BTreeMap::new();
    for conversation in &mut trace.conversations {
        inference.add_work(conversation, &mut people);
    }
    for (number, (person, mut activity)) in (1..).zip(people) {
        activity
            .queues
            .retain(|queue| trace.setting.policy.queues.contains_key(queue));
        // Real IDs begin with a timestamp, so small numbers are free.
        let agent = person.parse().unwrap_or(AgentId(number));
        join_queues(trace, agent, activity.queues);
        inference.agents.insert(agent);
        // Recorded presence is better than inferred presence.
        let recorded_ms = trace
            .presences
            .iter()
            .find(|(id, ..)| *id == agent)
            .map_or(Millis::MAX, |(_, at_ms, _)| *at_ms);
        let is_recorded = |(_, until_ms): &(Millis, Millis)| recorded_ms >= trace.from_ms && *until_ms >= recorded_ms;
        for (from_ms, until_ms) in shifts(activity.spans, assumptions.shift_gap_ms)
            .into_iter()
            .filter(|shift| !is_recorded(shift))
        {
            inference.staffed_ms += until_ms - from_ms;
            trace.presences.extend([
                (agent, from_ms, Presence::Available),
                (agent, until_ms, Presence::Offline),
            ]);
        }
    }
    trace.presences.sort_by_key(|(_, at_ms, _)| *at_ms);
    (inference.conversations + inference.unanswered > 0).then_some(inference)
}

/// Makes an agent a member of `queues`, and creates the agent if they have no account.
fn join_queues(trace: &mut Trace, agent: AgentId, queues: BTreeSet<QueueId>) {
    let (agents, mut queues) = (&mut trace.setting.agents, Membership::plain(queues));
    if let Some((_, settings)) = agents.iter_mut().find(|(id, _)| *id == agent) {
        queues.extend(settings.queues.clone());
        Arc::make_mut(settings).queues = queues;
        return;
    }
    let settings = AgentSettings {
        name: agent.to_string(),
        queues,
        capacity: Capacity::every_channel(Capacity::DEFAULT_TOTAL),
        ..AgentSettings::default()
    };
    agents.push((agent, Arc::new(settings)));
}

/// Merges the spans of work that are at most `gap_ms` apart.
fn shifts(mut spans: Vec<(Millis, Millis)>, gap_ms: u64) -> Vec<(Millis, Millis)> {
    spans.sort_unstable();
    let mut shifts: Vec<(Millis, Millis)> = Vec::new();
    for (from_ms, until_ms) in spans {
        match shifts.last_mut() {
            Some((_, end_ms)) if from_ms <= end_ms.saturating_add(gap_ms) => *end_ms = until_ms.max(*end_ms),
            _ => shifts.push((from_ms, until_ms)),
        }
    }
    shifts
}

impl Inference {
    /// Replaces a conversation's wait and handling time. A ticket that was assigned for days was not worked on for days.
    fn add_work(&mut self, conversation: &mut HistoryConversation, people: &mut BTreeMap<String, Activity>) {
        let (reply_ms, replies) = (self.assumptions.reply_ms, &conversation.imported_replies);
        let Some(first) = replies.first() else { return };
        let is_asynchronous = conversation.channel.is_asynchronous();
        // A simulated wait ends when the work begins, so the recorded one must too.
        let lead_ms = if is_asynchronous { reply_ms } else { 0 };
        let begin = |at_ms: Millis| at_ms.saturating_sub(lead_ms).max(conversation.started_at_ms);
        for reply in replies {
            let activity = people.entry(reply.by.clone()).or_default();
            activity.spans.push((begin(reply.at_ms), begin(reply.at_ms) + reply_ms));
            activity.queues.extend(conversation.entered);
        }
        let further = replies.windows(2).map(|pair| match is_asynchronous {
            true => reply_ms,
            false => pair[1].at_ms.saturating_sub(pair[0].at_ms).min(reply_ms),
        });
        conversation.served_ms = reply_ms + further.sum::<u64>();
        conversation.answered_at_ms = Some(begin(first.at_ms));
        conversation.waited_ms = None;
        conversation.story.clear();
        self.channels.insert(conversation.channel.clone());
        self.conversations += 1;
        self.work_ms += conversation.served_ms;
    }

    /// Lets the inferred agents of a plan serve the imported channels, and one asynchronous conversation at a time.
    /// Their real limit counts assigned conversations, all of which the simulator would work on at once.
    pub fn limit_capacity(&self, plan: &mut Plan) {
        for (_, settings) in plan.agents.iter_mut().filter(|(agent, _)| self.agents.contains(agent)) {
            let capacity = &mut Arc::make_mut(settings).capacity;
            (capacity.interruptible, capacity.total) = (1, capacity.total.max(1));
            for channel in &self.channels {
                let interruptible = channel.is_asynchronous();
                if interruptible || !capacity.channels.contains_key(channel) {
                    let limits = ChannelCapacity {
                        concurrent_max: 1,
                        cost: 1,
                        exclusive: false,
                        interruptible,
                    };
                    capacity.channels.insert(channel.clone(), limits);
                }
            }
        }
    }
}

impl fmt::Display for Inference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [staffed, work] = [self.staffed_ms, self.work_ms].map(|ms| ms as f64 / 3_600_000.0);
        let [reply, gap] = [self.assumptions.reply_ms, self.assumptions.shift_gap_ms].map(|ms| ms as f64 / 60_000.0);
        let (conversations, agents, unanswered) = (self.conversations, self.agents.len(), self.unanswered);
        write!(
            f,
            "The staffing of {conversations} imported conversations is inferred from their replies, not recorded.\n\
             It comes to {agents} agents, {staffed:.0} hours on shift and {work:.0} hours of work, \
             if a reply takes {reply} min and a shift ends after {gap} min without one.\n\
             {unanswered} conversations without a reply or a queue are left out.\n\
             Simulated agents have no other duties, so a comparison with the recorded waits is optimistic. \
             A comparison of two policies uses the same staffing for both."
        )
    }
}
