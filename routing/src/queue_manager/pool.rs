//! Pools, each of which holds the interchangeable agents who are free on one channel.

use std::collections::BTreeSet;

use super::bits::{BitSet, Members};
use super::ranked::Ranked;
use super::slab::Slab;
use super::slowdown::Slowdown;
use crate::ids::{AgentId, Millis};

/// A group of agents who have identical routing settings and are free on one channel. It keeps a separate sort order
/// for each assignment method that their queues use.
#[derive(Debug, Default)]
pub(super) struct Pool {
    pub(super) profile: u32,
    /// The index of the pool's channel in the agent profile's list of channels.
    pub(super) slot: u8,
    /// The conversation classes (groups with identical requirements) that the agents in this pool can serve.
    pub(super) row: BitSet,
    pub(super) by_idle: BTreeSet<(Millis, AgentId, u32)>,
    pub(super) by_load: Option<BTreeSet<(u32, Millis, AgentId, u32)>>,
    pub(super) by_id: Option<BTreeSet<(AgentId, u32)>>,
    pub(super) by_today: Option<BTreeSet<(u32, Millis, AgentId, u32)>>,
    pub(super) by_slowdown: Option<BTreeSet<(Slowdown, Millis, AgentId, u32)>>,
    pub(super) ranked: Option<Ranked<(AgentId, u32)>>,
}

impl Pool {
    pub(super) fn insert(&mut self, key: FreeKey, id: AgentId, agent: u32) {
        self.by_idle.insert((key.idle_since_ms, id, agent));
        if let Some(set) = &mut self.by_load {
            set.insert((key.used, key.idle_since_ms, id, agent));
        }
        if let Some(set) = &mut self.by_id {
            set.insert((id, agent));
        }
        if let Some(set) = &mut self.by_today {
            set.insert((key.today, key.idle_since_ms, id, agent));
        }
        if let Some(set) = &mut self.by_slowdown {
            set.insert((key.slowdown, key.idle_since_ms, id, agent));
        }
        if let Some(set) = &mut self.ranked {
            set.insert((id, agent));
        }
    }

    pub(super) fn remove(&mut self, key: FreeKey, id: AgentId, agent: u32) {
        self.by_idle.remove(&(key.idle_since_ms, id, agent));
        if let Some(set) = &mut self.by_load {
            set.remove(&(key.used, key.idle_since_ms, id, agent));
        }
        if let Some(set) = &mut self.by_id {
            set.remove(&(id, agent));
        }
        if let Some(set) = &mut self.by_today {
            set.remove(&(key.today, key.idle_since_ms, id, agent));
        }
        if let Some(set) = &mut self.by_slowdown {
            set.remove(&(key.slowdown, key.idle_since_ms, id, agent));
        }
        if let Some(set) = &mut self.ranked {
            set.remove(&(id, agent));
        }
    }

    /// Returns whether changing a free agent's sort key from `a` to `b` leaves their position unchanged in every sort
    /// order of this pool.
    pub(super) fn same_place(&self, a: FreeKey, b: FreeKey) -> bool {
        a.idle_since_ms == b.idle_since_ms
            && (a.used == b.used || self.by_load.is_none())
            && (a.today == b.today || self.by_today.is_none())
            && (a.slowdown == b.slowdown || self.by_slowdown.is_none())
    }
}

/// The number of consecutive agent pools that share one cache entry in [`Unions`].
const GROUP: usize = 16;

/// A cache of the conversations that agents are eligible for, combined over several pools (groups of interchangeable
/// agents). It saves work because consecutive routing decisions query nearly the same pools.
#[derive(Debug, Default)]
pub(super) struct Unions {
    /// One cache entry per group of agent pools, as `(pools, classes)`. `pools` is a bit mask within the group, and
    /// `classes` holds the conversation classes that those pools can serve.
    groups: Vec<(u64, BitSet)>,
}

impl Unions {
    /// Clears the cache. Must be called before any change to which agents are eligible for which conversations.
    pub(super) fn invalidate(&mut self) {
        self.groups.clear();
    }

    /// Adds to `classes` all conversation classes that the given agent pools can serve. `these` holds the handles of
    /// the pools.
    pub(super) fn add_rows(&mut self, these: &BitSet, pools: &Slab<Pool>, classes: &mut BitSet) {
        self.groups
            .resize_with(these.word_count() * 64 / GROUP, Default::default);
        for ((united, rows), base) in self.groups.iter_mut().zip((0..).step_by(GROUP)) {
            let bits = (these.word(base as usize / 64) >> (base % 64)) & ((1 << GROUP) - 1);
            if std::mem::replace(united, bits) != bits {
                rows.clear();
                Members { bits, base }.for_each(|pool| rows.add_all(&pools[pool].row));
            }
            classes.add_all(rows);
        }
    }
}

/// The values used to rank a free agent, such as current load and idle time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct FreeKey {
    pub(super) used: u32,
    pub(super) idle_since_ms: Millis,
    /// The number of conversations assigned to the agent today, including pending offers.
    pub(super) today: u32,
    pub(super) slowdown: Slowdown,
}
