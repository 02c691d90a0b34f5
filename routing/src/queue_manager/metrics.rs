//! Computes queue metrics in one pass over all agents and waiting conversations.

use super::agent::{Agent, PresenceKind};
use super::bits::BitSet;
use super::index::Index;
use super::profile::Profile;
use super::{AgentMetrics, QueueMetrics};
use crate::limits::PRIORITY_MAX;

impl Index {
    pub(super) fn metrics(&self) -> Vec<QueueMetrics> {
        let mut metrics: Vec<QueueMetrics> = (self.queues.iter())
            .map(|queue| QueueMetrics {
                queue: queue.id,
                depth: [0; PRIORITY_MAX as usize + 1],
                oldest_since_ms: None,
                agents: AgentMetrics::default(),
                slots: 0,
                free_slots: 0,
                eligible_free_slots: 0,
            })
            .collect();
        for (_, waiting) in self.waiting.iter() {
            let queue = self.specs[self.classes[waiting.class].key.spec].key.queue;
            let entry = &mut metrics[queue as usize];
            entry.depth[usize::from(waiting.priority.min(PRIORITY_MAX))] += 1;
            if waiting.awaits_opening {
                continue; // the wait starts when the queue opens
            }
            let oldest = entry
                .oldest_since_ms
                .map_or(waiting.since_ms, |oldest| oldest.min(waiting.since_ms));
            entry.oldest_since_ms = Some(oldest);
        }
        let wanted: Vec<BitSet> = self
            .queues
            .iter()
            .map(|queue| self.pools_in_demand(&queue.specs))
            .collect();
        for (_, agent) in self.agents.iter() {
            let profile = &self.profiles[agent.profile];
            for &queue in &profile.queues {
                let entry = &mut metrics[queue as usize];
                *match agent.presence {
                    PresenceKind::Available => &mut entry.agents.available,
                    PresenceKind::Away => &mut entry.agents.away,
                    PresenceKind::Draining => &mut entry.agents.draining,
                    PresenceKind::Disconnected => &mut entry.agents.disconnected,
                    PresenceKind::Offline => &mut entry.agents.offline,
                } += 1;
                if agent.presence == PresenceKind::Available {
                    entry.slots += slots(profile);
                    entry.free_slots += free_slots(agent, profile, |_| true);
                    let wanted = &wanted[queue as usize];
                    entry.eligible_free_slots +=
                        free_slots(agent, profile, |slot| wanted.contains(profile.pools[slot]));
                }
            }
        }
        let mut known: Vec<_> = metrics
            .into_iter()
            .zip(&self.queues)
            .filter(|(_, queue)| queue.known)
            .map(|(entry, _)| entry)
            .collect();
        known.sort_by_key(|entry| entry.queue);
        known
    }

    /// Returns the pools (groups of interchangeable agents) that are eligible for at least one waiting conversation.
    /// Considers only the requirement sets in `specs`, and ignores conversations reserved for a preferred agent.
    fn pools_in_demand(&self, specs: &std::collections::BTreeSet<u32>) -> BitSet {
        let mut wanted = BitSet::default();
        for &spec in specs {
            let spec = &self.specs[spec];
            let waits = |class: &u32| self.nonempty.contains(*class) && self.classes[*class].key.only.is_none();
            if spec.classes.iter().any(waits) {
                wanted.add_all(&spec.row);
            }
        }
        wanted
    }
}

/// Returns the largest number of conversations that an idle agent with this profile could take on any one channel.
pub(super) fn slots(profile: &Profile) -> u32 {
    let most = (0..profile.channels().len()).map(|slot| slots_of(profile, slot));
    most.max().unwrap_or(0)
}

/// Returns how many conversations an idle agent could take on one channel. `slot` is the channel's index in `profile`.
pub(super) fn slots_of(profile: &Profile, slot: usize) -> u32 {
    let shape = &profile.channels()[slot];
    let by_total = profile.pool_of(shape).checked_div(shape.cost).unwrap_or(u32::MAX);
    let most = u32::from(shape.concurrent_max).min(by_total);
    if shape.exclusive { most.min(1) } else { most }
}

/// Returns how many more conversations the agent could take on the channel where they have the most spare capacity.
/// `asked` filters the channels by index.
fn free_slots(agent: &Agent, profile: &Profile, asked: impl Fn(usize) -> bool) -> u32 {
    let free = (profile.channels().iter().enumerate())
        .filter(|(slot, _)| agent.is_free(*slot) && asked(*slot))
        .map(|(slot, shape)| {
            if shape.exclusive {
                return 1;
            }
            let by_total = profile
                .pool_of(shape)
                .saturating_sub(agent.used_like(shape))
                .checked_div(shape.cost)
                .unwrap_or(u32::MAX);
            let held = agent.held.by_channel[slot].saturating_add(agent.reserved.by_channel[slot]);
            u32::from(shape.concurrent_max.saturating_sub(held)).min(by_total)
        });
    free.max().unwrap_or(0)
}
