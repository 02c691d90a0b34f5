//! Lints for agents' queues, skills and capacity.

use routing::ids::AgentId;
use routing::settings::AgentSettings;

use super::{FindingSubject, Linter, spot};

impl Linter<'_> {
    pub(super) fn people(&mut self) {
        let agents = self.agents;
        for (id, agent) in agents {
            self.capacity(*id, agent);
            let is_agent = agent.shares_inbox() || agent.role == routing::settings::roles::AGENT;
            // A bot's queues are in its resource.
            if agent.queues.is_empty() && is_agent && !agent.is_bot() {
                self.warning(
                    "agent_without_queues",
                    spot(FindingSubject::Agent(*id), "queues"),
                    "the agent is not in any queue and will receive no offers",
                );
            }
            for (queue, how) in &agent.queues {
                let Some(settings) = self.policy.queues.get(queue) else {
                    self.error(
                        "unknown_queue",
                        spot(FindingSubject::Agent(*id), "queues"),
                        "the agent belongs to a queue that is not in the policy",
                    );
                    continue;
                };
                if usize::from(how.tier) > settings.rings.len() {
                    let (queue, tier, rings) = (self.queue_name(*queue), how.tier, settings.rings.len());
                    let why = format!(
                        "tier {tier} of queue {queue} never receives offers because the queue has only {rings} ring(s); add a ring or lower the agent's tier"
                    );
                    self.warning("tier_without_ring", spot(FindingSubject::Agent(*id), "queues"), why);
                }
            }
            for skill in agent
                .skills
                .keys()
                .filter(|skill| !self.policy.skills.contains_key(*skill))
            {
                let why = format!("skill `{}` is not defined in the policy", skill.0);
                self.error("unknown_skill", spot(FindingSubject::Agent(*id), "skills"), why);
            }
        }
    }

    fn capacity(&mut self, id: AgentId, agent: &AgentSettings) {
        let here = || spot(FindingSubject::Agent(id), "channels");
        let takes_others = agent.capacity.other_channels && agent.capacity.total > 0;
        if agent.capacity.channels.is_empty() && !takes_others && !agent.queues.is_empty() {
            self.warning(
                "agent_without_channels",
                here(),
                "the agent does not accept any channel",
            );
        }
        for (channel, one) in &agent.capacity.channels {
            let pool = if one.interruptible {
                agent.capacity.interruptible
            } else {
                agent.capacity.total
            };
            if one.concurrent_max == 0 || one.cost > pool {
                let (channel, cost) = (&channel.0, one.cost);
                let why = format!(
                    "the agent can never take a {channel} conversation (cost {cost}, capacity {pool}); \
                    check `cost`, `concurrent_max` and `capacity`"
                );
                self.error("channel_never_fits", here(), why);
            }
        }
    }
}
