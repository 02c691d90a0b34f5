//! Indexes agents for matching. Interchangeable agents are grouped into profiles, and each profile tracks which of its
//! agents are free on each channel.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::agent::{Agent, AgentLoad, PresenceKind};
use super::bits::Members;
use super::index::Index;
use super::pool::{FreeKey, Pool};
use super::profile::{Profile, ProfileKey};
use crate::ids::{AgentId, Channel, Millis};
use crate::settings::{AgentSettings, AssignmentMethod};
use crate::util::known_bugs;
use crate::view::Supply;

/// The cleanup threshold for empty agent profiles (groups of interchangeable agents). Cleanup runs when the number of
/// empty profiles exceeds this value plus half the total number of profiles.
const RETAINED_EMPTY_PROFILES: usize = 64;

impl Index {
    /// Adds or updates an agent.
    ///
    /// `changed` is the number of events that the queue manager has processed. It is stored to detect whether the agent
    /// changed after an offer was decided.
    ///
    /// `reserved` yields one pair per pending offer to the agent: the offer's channel, and whether the offer counts
    /// toward the agent's limit on how often they receive offers. It is called only if the agent is new or moves to
    /// another profile (a group of agents with the same routing settings).
    pub(super) fn put_supply<'a, I>(&mut self, supply: &Supply, changed: u64, reserved: impl FnOnce() -> I)
    where
        I: Iterator<Item = (&'a Channel, bool)>,
    {
        let known = self.agent_of.get(&supply.agent).copied();
        let handle = match known {
            Some(handle) if self.same_profile(handle, &supply.settings) => handle,
            _ => {
                if let Some(handle) = known {
                    self.remove_agent(handle);
                }
                let handle = self.add_agent(supply);
                for (channel, paced) in reserved() {
                    self.count_reserved(handle, channel, paced, true);
                }
                handle
            }
        };
        let agent = &mut self.agents[handle];
        let profile = &mut self.profiles[agent.profile];
        let presence = PresenceKind::from(&supply.presence);
        profile.available += u32::from(presence == PresenceKind::Available);
        profile.available -= u32::from(agent.presence == PresenceKind::Available);
        agent.presence = presence;
        agent.held.units = supply.used;
        agent.held.others = 0;
        agent.held.by_channel.fill(0);
        agent.held.interruptible = 0;
        for (channel, &count) in &supply.load {
            match profile.channel(channel) {
                Some(slot) => {
                    agent.held.by_channel[slot] = agent.held.by_channel[slot].saturating_add(count);
                    let shape = &profile.channels()[slot];
                    if shape.interruptible {
                        let units = shape.cost.saturating_mul(u32::from(count));
                        agent.held.interruptible = agent.held.interruptible.saturating_add(units);
                    }
                }
                None => agent.held.others += u32::from(count),
            }
        }
        agent.idle_since_ms = supply.idle_since_ms;
        agent.signed_in_at_ms = supply.signed_in_at_ms;
        agent.recent.clone_from(&supply.recent);
        agent.handled_today = supply.handled_today;
        agent.today_since_ms = supply.today_since_ms;
        if agent.speeds != supply.speeds {
            agent.speeds = Arc::clone(&supply.speeds);
        }
        agent.in_backoff = false;
        agent.changed = changed;
        let profile = agent.profile;
        self.refresh(handle);
        for at in 0..self.profiles[profile].queues.len() {
            let queue = self.profiles[profile].queues[at];
            self.touch(queue);
        }
    }

    /// Removes a deleted agent from the index.
    pub(super) fn end_supply(&mut self, id: AgentId) {
        if let Some(&handle) = self.agent_of.get(&id) {
            self.remove_agent(handle);
        }
    }

    /// Reserves an agent's capacity for a pending offer if `on` is true, and releases it otherwise.
    pub(super) fn reserve(&mut self, id: AgentId, channel: &Channel, paced: bool, on: bool) {
        if let Some(&handle) = self.agent_of.get(&id) {
            self.count_reserved(handle, channel, paced, on);
            self.refresh(handle);
        }
    }

    pub(super) fn reserve_for(&mut self, handle: u32, channel: &Channel, paced: bool) {
        if !known_bugs::is_injected("queue_manager::room_unreserved") {
            self.count_reserved(handle, channel, paced, true);
        }
        self.refresh(handle);
    }

    pub(super) fn unreserve_for(&mut self, handle: u32, channel: &Channel, paced: bool) {
        self.count_reserved(handle, channel, paced, false);
        self.refresh(handle);
    }

    pub(super) fn set_agent_backoff(&mut self, id: AgentId, in_backoff: bool) {
        if let Some(&handle) = self.agent_of.get(&id) {
            self.agents[handle].in_backoff = in_backoff;
            self.refresh(handle);
        }
    }

    /// Advances the time, and marks agents as free again if their rate limit or warm-up now allows an offer.
    pub(super) fn advance(&mut self, now_ms: Millis) {
        self.now_ms = now_ms;
        while let Some(&(until_ms, id)) = self.paces.first()
            && until_ms <= now_ms
        {
            self.paces.pop_first();
            if let Some(&handle) = self.agent_of.get(&id) {
                self.agents[handle].paced_until_ms = None;
                self.refresh(handle);
            }
        }
    }

    /// Returns the earliest time at which a rate limit or warm-up stops blocking an agent.
    pub(super) fn next_pace_ms(&self) -> Option<Millis> {
        self.paces
            .first()
            .map(|(until_ms, _)| *until_ms)
            .filter(|ms| *ms < Millis::MAX)
    }

    fn count_reserved(&mut self, handle: u32, channel: &Channel, paced: bool, on: bool) {
        let agent = &mut self.agents[handle];
        let profile = &self.profiles[agent.profile];
        let reserved = &mut agent.reserved;
        reserved.paced = match on {
            true => reserved.paced + u32::from(paced),
            false => reserved.paced.saturating_sub(u32::from(paced)),
        };
        match profile.channel(channel) {
            Some(slot) => {
                let shape = &profile.channels()[slot];
                let count = &mut reserved.by_channel[slot];
                let units = match shape.interruptible {
                    true => &mut reserved.interruptible,
                    false => &mut reserved.units,
                };
                if on {
                    *count += 1;
                    *units = units.saturating_add(shape.cost);
                } else {
                    *count = count.saturating_sub(1);
                    *units = units.saturating_sub(shape.cost);
                }
            }
            None if on => reserved.others += 1,
            None => reserved.others = reserved.others.saturating_sub(1),
        }
    }

    /// Stores `settings` and returns `true` if they keep the agent in the same profile (group of interchangeable
    /// agents). Otherwise, returns `false` and changes nothing.
    fn same_profile(&mut self, handle: u32, settings: &Arc<AgentSettings>) -> bool {
        let agent = &mut self.agents[handle];
        if Arc::ptr_eq(&agent.settings, settings) {
            return true;
        }
        let same = self.profiles[agent.profile].key == ProfileKey::of(settings);
        if same {
            agent.settings = Arc::clone(settings);
        }
        same
    }

    fn add_agent(&mut self, supply: &Supply) -> u32 {
        let profile = self.profile(&supply.settings);
        let handle = self.agents.insert(Agent {
            id: supply.agent,
            settings: Arc::clone(&supply.settings),
            profile,
            presence: PresenceKind::Offline,
            held: AgentLoad::default(),
            reserved: AgentLoad::default(),
            idle_since_ms: 0,
            handled_today: 0,
            today_since_ms: 0,
            speeds: Arc::default(),
            in_backoff: false,
            changed: 0,
            free: 0,
            room: 0,
            signed_in_at_ms: 0,
            recent: Vec::new(),
            paced_until_ms: None,
            key: FreeKey::default(),
        });
        self.agent_of.insert(supply.agent, handle);
        let profile_entry = &mut self.profiles[profile];
        profile_entry.agents += 1;
        profile_entry.members.insert(handle);
        self.empty_profiles.remove(&profile);
        handle
    }

    fn remove_agent(&mut self, handle: u32) {
        let agent = &mut self.agents[handle];
        let profile_handle = agent.profile;
        let profile = &mut self.profiles[profile_handle];
        profile.available -= u32::from(agent.presence == PresenceKind::Available);
        profile.agents -= 1;
        profile.members.remove(&handle);
        let emptied = profile.agents == 0;
        agent.presence = PresenceKind::Offline;
        self.refresh(handle);
        if let Some(agent) = self.agents.remove(handle) {
            self.agent_of.remove(&agent.id);
        }
        if emptied {
            self.empty_profiles.insert(profile_handle);
            if self.empty_profiles.len() > RETAINED_EMPTY_PROFILES + self.profiles.len() / 2 {
                self.sweep_profiles();
            }
        }
    }

    /// Updates the agent's entries in the pools of free agents to match their presence, load and pending offers.
    fn refresh(&mut self, handle: u32) {
        let agent = &mut self.agents[handle];
        let profile = &self.profiles[agent.profile];
        let (room, paced_until_ms) = agent.capacity_and_pace(profile, self.now_ms);
        if paced_until_ms != agent.paced_until_ms {
            if let Some(until_ms) = std::mem::replace(&mut agent.paced_until_ms, paced_until_ms) {
                self.paces.remove(&(until_ms, agent.id));
            }
            self.paces.extend(paced_until_ms.map(|until_ms| (until_ms, agent.id)));
        }
        let free = if paced_until_ms.is_some() { 0 } else { room };
        let was_room = std::mem::replace(&mut agent.room, room);
        let key = if free == 0 {
            agent.key
        } else {
            agent.free_key(self.today_ms)
        };
        let (was_free, was_key) = (agent.free, agent.key);
        let (id, profile) = (agent.id, agent.profile);
        agent.free = free;
        agent.key = key;
        for slot in (Members {
            bits: u64::from(was_free | free),
            base: 0,
        }) {
            let (was, is) = (was_free & (1 << slot) != 0, free & (1 << slot) != 0);
            let pool_handle = self.profiles[profile].pools[slot as usize];
            let pool = &mut self.pools[pool_handle];
            if was && is && pool.same_place(was_key, key) {
                continue;
            }
            if was {
                pool.remove(was_key, id, handle);
            }
            if is {
                pool.insert(key, id, handle);
            }
            self.idlest_ms[pool_handle as usize] = pool.by_idle.first().map_or(Millis::MAX, |first| first.0);
            match (was, is) {
                (false, true) => self.pool_gained(pool_handle),
                (true, false) if pool.by_idle.is_empty() => self.pool_emptied(pool_handle),
                _ => {}
            }
        }
        if room & !was_room != 0 {
            self.capacity_gained(id);
        }
    }

    fn pool_gained(&mut self, pool: u32) {
        self.free_pools.insert(pool);
        self.fresh_pools.insert(pool);
        if !self.reached.contains(pool) {
            self.reached.insert(pool);
            self.reach.add_all(&self.pools[pool].row);
        }
        self.unmatchable.clear();
        self.queue_heads.review_all();
    }

    fn pool_emptied(&mut self, pool: u32) {
        self.free_pools.remove(pool);
        self.fresh_pools.remove(pool);
        self.queue_heads.pool_emptied(pool);
        if self.fresh_pools.is_empty() {
            self.reach.clear();
            self.reached.clear();
            self.queue_heads.review_all();
        }
    }

    fn capacity_gained(&mut self, id: AgentId) {
        for &class in self.only_classes.get(&id).into_iter().flatten() {
            self.fresh_classes.insert(class);
            self.queue_heads.review(class);
        }
    }

    /// Returns how many more conversations on the channel the agent can take, up to `most`. Leaves the agent's load and
    /// the pools of free agents unchanged.
    pub(super) fn fitting(&mut self, handle: u32, channel: &Channel, paced: bool, most: usize) -> usize {
        let Agent {
            id,
            profile,
            room,
            free,
            ..
        } = self.agents[handle];
        let Some(slot) = self.profiles[profile].channel(channel) else {
            return 0;
        };
        let (mut count, mut room_left, mut free_left) = (0, room, free);
        while count < most && free_left & (1 << slot) != 0 {
            self.count_reserved(handle, channel, paced, true);
            let (room, paced_until_ms) = self.agents[handle].capacity_and_pace(&self.profiles[profile], self.now_ms);
            (room_left, free_left) = (room, if paced_until_ms.is_some() { 0 } else { room });
            count += 1;
        }
        (0..count).for_each(|_| self.count_reserved(handle, channel, paced, false));
        // Update the candidate classes as real reservations would, because they determine where the next batch ends.
        let filled = || Members {
            bits: u64::from(free & !free_left),
            base: 0,
        };
        for slot in filled() {
            let pool = self.profiles[profile].pools[slot as usize];
            if self.pools[pool].by_idle.len() == 1 {
                self.pool_emptied(pool);
            }
        }
        filled().for_each(|slot| self.pool_gained(self.profiles[profile].pools[slot as usize]));
        if room != room_left {
            self.capacity_gained(id);
        }
        count
    }

    fn profile(&mut self, settings: &AgentSettings) -> u32 {
        let key = ProfileKey::of(settings);
        if let Some(&profile) = self.profile_of.get(&key) {
            return profile;
        }
        let queues: Vec<u32> = key.queues.iter().map(|&(queue, _)| self.queue(queue)).collect();
        let slots = 0..key.channels.len();
        let handle = self.profiles.insert(Profile {
            key: key.clone(),
            queues: queues.clone(),
            pools: Vec::new(),
            members: BTreeSet::new(),
            agents: 0,
            available: 0,
        });
        let pools: Vec<u32> = slots
            .map(|slot| {
                self.pools.insert(Pool {
                    profile: handle,
                    slot: slot as u8,
                    ..Pool::default()
                })
            })
            .collect();
        let end = pools.iter().map(|&pool| pool as usize + 1).max().unwrap_or(0);
        self.idlest_ms.resize(end.max(self.idlest_ms.len()), Millis::MAX);
        self.profiles[handle].pools = pools;
        self.profile_of.insert(key, handle);
        self.empty_profiles.insert(handle);
        for queue in queues {
            self.queues[queue as usize].profiles.insert(handle);
            let specs: Vec<u32> = self.queues[queue as usize].specs.iter().copied().collect();
            for spec in specs {
                self.relate(spec, handle);
            }
        }
        self.reorder_pools(handle);
        handle
    }

    /// Rebuilds the sorted lists of free agents for one profile (group of interchangeable agents). Sort orders that
    /// none of the profile's queues use are dropped.
    pub(super) fn reorder_pools(&mut self, handle: u32) {
        let profile = &self.profiles[handle];
        let needs = |choice| {
            profile
                .queues
                .iter()
                .any(|&queue| self.queues[queue as usize].choice == choice)
        };
        let agents = &self.agents;
        for &pool in &profile.pools {
            let pool = &mut self.pools[pool];
            let free = || {
                let free = pool.by_idle.iter();
                free.map(|&(idle, id, agent)| (agents[agent].key, idle, id, agent))
            };
            let by_load = needs(AssignmentMethod::LeastLoaded)
                .then(|| free().map(|(key, idle, id, a)| (key.used, idle, id, a)).collect());
            let by_today = needs(AssignmentMethod::FewestHandledToday)
                .then(|| free().map(|(key, idle, id, a)| (key.today, idle, id, a)).collect());
            let by_slowdown = needs(AssignmentMethod::LeastSlowdown)
                .then(|| free().map(|(key, idle, id, a)| (key.slowdown, idle, id, a)).collect());
            let by_id = needs(AssignmentMethod::RoundRobin).then(|| free().map(|(_, _, id, a)| (id, a)).collect());
            let ranked = needs(AssignmentMethod::WeightedRandom).then(|| free().map(|(_, _, id, a)| (id, a)).collect());
            pool.by_load = by_load;
            pool.by_today = by_today;
            pool.by_slowdown = by_slowdown;
            pool.by_id = by_id;
            pool.ranked = ranked;
        }
    }

    /// Sets the start of the current day. If the day changed, resets every agent's daily assignment count.
    pub(super) fn put_today(&mut self, today_ms: Millis) {
        if self.today_ms != today_ms {
            self.today_ms = today_ms;
            let agents: Vec<u32> = self.agents.iter().map(|(handle, _)| handle).collect();
            agents.into_iter().for_each(|agent| self.refresh(agent));
        }
    }

    /// Frees every profile (group of interchangeable agents) that no longer has any agents.
    pub(super) fn sweep_profiles(&mut self) {
        for handle in std::mem::take(&mut self.empty_profiles) {
            let Some(profile) = self.profiles.remove(handle) else {
                continue;
            };
            self.profile_of.remove(&profile.key);
            for &queue in &profile.queues {
                self.queues[queue as usize].profiles.remove(&handle);
                for &spec in &self.queues[queue as usize].specs {
                    let spec = &mut self.specs[spec];
                    if let Ok(at) = spec.relations.binary_search_by_key(&handle, |r| r.profile) {
                        let relation = spec.relations.remove(at);
                        if relation.compatible() {
                            spec.row.remove(relation.pool);
                        }
                    }
                }
            }
            for pool in profile.pools {
                self.pools.remove(pool);
            }
        }
    }
}
