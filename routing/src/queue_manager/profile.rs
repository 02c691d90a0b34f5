//! Profiles, which group agents who are interchangeable for routing.

use std::collections::{BTreeMap, BTreeSet};

use super::index::{Mismatch, Relation};
use super::slab::NONE;
use super::waiting::SpecKey;
use crate::command::Value;
use crate::ids::{Channel, QueueId, SkillName};
use crate::settings::{AgentSettings, BOT, Membership, Rings};

/// The settings that define a profile. Agents with equal keys are eligible for the same conversations.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ProfileKey {
    skills: Vec<(SkillName, u8)>,
    pub(super) queues: Vec<(QueueId, Membership)>,
    total: u32,
    interruptible: u32,
    pub(super) channels: Vec<ChannelShape>,
    attributes: BTreeMap<String, Value>,
}

/// A profile's capacity settings for one channel.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChannelShape {
    /// The channel, or `None` for the last entry of a profile, which covers all text channels that the profile does not
    /// list.
    pub(super) channel: Option<Channel>,
    pub(super) concurrent_max: u16,
    pub(super) cost: u32,
    pub(super) exclusive: bool,
    pub(super) interruptible: bool,
}

impl ProfileKey {
    pub(super) fn of(settings: &AgentSettings) -> Self {
        let queues = settings
            .queues
            .iter()
            .map(|(queue, membership)| (*queue, *membership))
            .collect();
        Self {
            attributes: settings.attributes.clone(),
            skills: settings
                .skills
                .iter()
                .map(|(skill, level)| (skill.clone(), *level))
                .collect(),
            queues,
            total: settings.capacity.total,
            interruptible: settings.capacity.interruptible,
            channels: (settings.capacity.channels.iter())
                .map(|(channel, limits)| (Some(channel.clone()), limits))
                .chain(settings.capacity.unlisted().map(|limits| (None, limits)))
                .map(|(channel, c)| ChannelShape {
                    channel,
                    concurrent_max: c.concurrent_max,
                    cost: c.cost,
                    exclusive: c.exclusive,
                    interruptible: c.interruptible,
                })
                .collect(),
        }
    }
}

#[derive(Debug)]
pub(super) struct Profile {
    pub(super) key: ProfileKey,
    pub(super) queues: Vec<u32>,
    /// The handles of the profile's pools of free agents, one per channel, in the order of the profile's channels.
    pub(super) pools: Vec<u32>,
    pub(super) members: BTreeSet<u32>,
    pub(super) agents: u32,
    pub(super) available: u32,
}

impl Profile {
    pub(super) fn is_bot(&self) -> bool {
        self.key.attributes.get(BOT) == Some(&Value::Bool(true))
    }

    pub(super) fn total(&self) -> u32 {
        self.key.total
    }

    /// Returns the capacity limit, in units, that applies to the channel: the interruptible capacity if the channel is
    /// interruptible, or else the total capacity.
    pub(super) fn pool_of(&self, shape: &ChannelShape) -> u32 {
        match shape.interruptible {
            true => self.key.interruptible,
            false => self.key.total,
        }
    }

    pub(super) fn channels(&self) -> &[ChannelShape] {
        &self.key.channels
    }

    pub(super) fn channel(&self, channel: &Channel) -> Option<usize> {
        self.key.channels.iter().position(|shape| match &shape.channel {
            Some(listed) => listed == channel,
            None => !channel.is_spoken(),
        })
    }

    pub(super) fn membership(&self, queue: QueueId) -> Option<Membership> {
        let at = self.key.queues.binary_search_by_key(&queue, |(id, _)| *id).ok()?;
        Some(self.key.queues[at].1)
    }

    fn level(&self, skill: &SkillName) -> u8 {
        self.key
            .skills
            .binary_search_by(|(name, _)| name.cmp(skill))
            .map_or(0, |at| self.key.skills[at].1)
    }

    /// Computes whether this profile's agents meet the conversation requirements `spec` in `queue`. `rings` are the
    /// tiers of agents that may serve the conversation.
    pub(super) fn relation(&self, handle: u32, spec: &SpecKey, queue: QueueId, rings: Rings) -> Relation {
        let in_ring = self
            .membership(queue)
            .is_some_and(|membership| rings.serve(membership.tier));
        let lacking = spec
            .required
            .iter()
            .position(|wanted| self.level(&wanted.skill) < wanted.level);
        let slot = self.channel(&spec.channel);
        let failed = spec
            .selectors
            .iter()
            .position(|selector| !selector.holds(&self.key.attributes));
        let fails = match (lacking, slot) {
            _ if !in_ring => Mismatch::Ring,
            _ if failed.is_some() => Mismatch::Selector(failed.unwrap_or(0) as u8),
            (Some(at), _) => Mismatch::Skill(at as u8),
            (None, None) => Mismatch::Channel,
            (None, Some(_)) => Mismatch::Nothing,
        };
        let asked = spec.required.iter().chain(spec.preferred.iter());
        Relation {
            profile: handle,
            pool: slot.map_or(NONE, |slot| self.pools[slot]),
            fails,
            score: asked.map(|wanted| u32::from(self.level(&wanted.skill))).sum(),
        }
    }
}
