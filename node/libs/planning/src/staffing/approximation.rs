//! A fast approximation of a center with shared skills, and the search for the staff that meets the goals in it.
//!
//! Work is divided among the skill groups so that their utilization is as even as skills allow. Each class then sees an
//! Erlang A queue made of all the agents who can take it, loaded with all the work that those agents do. An agent with
//! two skills is therefore counted once. The result is exact for a single queue. A [`Correction`] from the simulation
//! accounts for everything else, such as priorities, overflow and calls that block chats.

use super::groups::Link;
use super::model::{Load, Model, Series};
use crate::erlang::Station;

/// The largest correction, as the logarithm of a factor on the load.
pub(super) const LOG_FACTOR_MAX: f64 = 1.5;
/// The work, in agents, below which the search chooses all agents beyond each group's whole share.
const SMALL_TEAM: u32 = 20;
const REPLACEMENTS_MAX: usize = 20;
const BALANCING_ROUNDS: usize = 12;
/// The number of groups that must be unable to spare an agent before the search ends.
const FAILED_REMOVALS_MAX: usize = 6;

/// The index of the conversations that are not answered within the threshold, in a pair of failure measures.
pub(super) const MISSED: usize = 0;
/// The index of the conversations that are never answered.
pub(super) const ABANDONED: usize = 1;

/// The difference between the router and the approximation, for one class and failure measure.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Correction {
    /// Scales the load by exp(shift / √servers). In this unit, a difference carries over between centers of different
    /// sizes (Halfin and Whitt 1981).
    pub shift: f64,
    /// The half-width of the 95% confidence interval of `shift`.
    pub margin: f64,
    /// The failure rate that no load explains.
    pub floor: f64,
}

/// The agents who can take a class, seen as one queue.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pool {
    pub agents: u32,
    pub servers: u32,
    /// The offered work per unit of capacity.
    pub utilization: f64,
    /// The part of `utilization` that can delay the class.
    pub contention: f64,
    pub handle_s: f64,
}

impl Pool {
    pub(super) fn is_overloaded(&self, series: &Series) -> bool {
        self.servers == 0 || (series.patience_s.is_none() && self.contention >= 1.0 - 1e-9)
    }

    /// Returns the fractions of [`MISSED`] and [`ABANDONED`] conversations.
    pub(super) fn failures(&self, series: &Series, shift: f64) -> [f64; 2] {
        if self.servers == 0 {
            return [1.0, series.patience_s.map_or(0.0, |_| 1.0)];
        }
        let servers = f64::from(self.servers);
        let factor = (shift / servers.sqrt()).clamp(-LOG_FACTOR_MAX, LOG_FACTOR_MAX).exp();
        let station = Station {
            lambda: (self.contention * factor * servers).max(1e-9) / self.handle_s,
            mu: 1.0 / self.handle_s,
            theta: series.patience_s.map_or(0.0, f64::recip),
            servers: self.servers,
        };
        let (long_run, service_level) = station.solve((series.queueing_s - series.accept_s).max(0.0));
        [1.0 - service_level, long_run.abandonment]
    }

    pub(super) fn meets_goals(&self, series: &Series, corrections: &[Correction; 2]) -> bool {
        let limits = failure_limits(series);
        let is_too_busy = |abandoned: f64| self.utilization * (1.0 - abandoned) > series.goals.max_occupancy + 1e-9;
        let failures = |measure: usize| self.failures(series, corrections[measure].shift)[measure];
        if self.is_overloaded(series) || failures(MISSED) > limits[MISSED] {
            return false;
        }
        if limits[ABANDONED] >= 1.0 && !is_too_busy(0.0) {
            return true;
        }
        let abandoned = failures(ABANDONED);
        abandoned <= limits[ABANDONED] && !is_too_busy(abandoned)
    }
}

/// Returns the highest failure rates that the goals allow.
pub(super) fn failure_limits(series: &Series) -> [f64; 2] {
    [
        1.0 - series.goals.service_level,
        series.goals.max_abandonment.unwrap_or(1.0),
    ]
}

/// The work of a group, in agents.
#[derive(Clone, Copy, Default)]
pub(super) struct GroupWork {
    pub total: f64,
    interruptible: f64,
}

/// Divides the work among the groups by iterative proportional scaling.
pub(super) fn balance(model: &Model, loads: &[Load], staff: &[u32]) -> Vec<GroupWork> {
    let mut weights: Vec<f64> = staff.iter().map(|agents| f64::from(*agents)).collect();
    let mut work = vec![GroupWork::default(); staff.len()];
    for _ in 0..BALANCING_ROUNDS {
        work.fill(GroupWork::default());
        for (links, load) in model.links.iter().zip(loads) {
            let capacity: f64 = links.iter().map(|link| weights[link.group] * link.slots).sum();
            let density = if capacity > 0.0 { load.erlangs / capacity } else { 0.0 };
            for link in links {
                let part = density * weights[link.group];
                work[link.group].total += part;
                work[link.group].interruptible += if link.interruptible { part } else { 0.0 };
            }
        }
        for ((weight, work), agents) in weights.iter_mut().zip(&work).zip(staff) {
            *weight *= f64::from(*agents) / work.total.max(1e-9);
        }
    }
    work
}

/// Returns the pool of each class, given the number of agents in each group.
pub(super) fn pools(model: &Model, loads: &[Load], staff: &[u32]) -> Vec<Pool> {
    let work = balance(model, loads, staff);
    let pool = |(links, load): (&Vec<Link>, &Load)| {
        let (mut agents, mut slots, mut used, mut yielding) = (0, 0.0, 0.0, 0.0);
        for link in links {
            agents += staff[link.group];
            slots += f64::from(staff[link.group]) * link.slots;
            used += work[link.group].total * link.slots;
            if !link.interruptible {
                yielding += work[link.group].interruptible * link.slots;
            }
        }
        Pool {
            agents,
            servers: slots.round() as u32,
            utilization: used / slots.max(1.0),
            contention: (used - yielding) / slots.max(1.0),
            handle_s: load.handle_s,
        }
    };
    model.links.iter().zip(loads).map(pool).collect()
}

/// Returns a small number of agents per group with which every class meets its goals.
///
/// The search adds agents greedily and then removes those who are not needed. It draws on groups in proportion to their
/// size, because the smallest possible staff would consist only of the few agents who have every skill.
pub(super) fn required_staff(model: &Model, loads: &[Load], corrections: &[[Correction; 2]]) -> Vec<u32> {
    let sizes: Vec<u32> = model.groups.iter().map(|group| group.members.len() as u32).collect();
    let fails = |class: usize, pools: &[Pool]| {
        loads[class].erlangs > 0.0 && !pools[class].meets_goals(model.series_of(class), &corrections[class])
    };
    let work: Vec<f64> = balance(model, loads, &sizes).iter().map(|work| work.total).collect();
    let mut staff = match work.iter().sum::<f64>() as u32 {
        // In a small team, rounding would pick other groups in every interval, which no shift can follow.
        ..SMALL_TEAM => work.iter().map(|agents| *agents as u32).collect(),
        total => apportion(total, &work),
    };
    loop {
        let pools = pools(model, loads, &staff);
        let mut failing: Vec<bool> = (0..loads.len()).map(|class| fails(class, &pools)).collect();
        if !failing.contains(&true) {
            break;
        }
        // The class with the fewest agents goes first, because an agent for it often helps the others too.
        while let Some(class) = (0..loads.len())
            .filter(|class| failing[*class])
            .min_by_key(|class| pools[*class].agents)
        {
            let cost = |group: usize| {
                let helped = model.groups[group]
                    .classes
                    .iter()
                    .filter(|class| failing[**class])
                    .count();
                let used = f64::from(staff[group] + 1) / f64::from(sizes[group]);
                if used > 1.0 { used } else { used / helped as f64 }
            };
            let costs = model.links[class].iter().map(|link| (cost(link.group), link.group));
            let (_, group) = costs
                .min_by(|a, b| a.0.total_cmp(&b.0))
                .expect("every class has a group");
            staff[group] += 1 + staff[group] / 100;
            model.groups[group]
                .classes
                .iter()
                .for_each(|class| failing[*class] = false);
        }
    }
    remove_spare_agents(model, loads, &mut staff, fails);
    even_out(model, &sizes, &mut staff, |staff| {
        let pools = pools(model, loads, staff);
        !(0..loads.len()).any(|class| fails(class, &pools))
    });
    staff
}

/// Replaces agents of the most used group with those of a less used one, as long as the staff `is_enough`.
fn even_out(model: &Model, sizes: &[u32], staff: &mut [u32], is_enough: impl Fn(&[u32]) -> bool) {
    for _ in 0..REPLACEMENTS_MAX {
        let used = |group: usize, more: u32| f64::from(staff[group] + more) / f64::from(sizes[group]);
        let Some(from) = (0..staff.len()).max_by(|a, b| used(*a, 0).total_cmp(&used(*b, 0))) else {
            return;
        };
        let related = model.groups[from]
            .classes
            .iter()
            .flat_map(|class| &model.links[*class])
            .map(|link| link.group);
        let less_used = related.filter(|group| used(*group, 1) < used(from, 0));
        let Some(to) = less_used.min_by(|a, b| used(*a, 1).total_cmp(&used(*b, 1))) else {
            return;
        };
        let mut changed = staff.to_vec();
        changed[from] -= 1;
        changed[to] += 1;
        if !is_enough(&changed) {
            return;
        }
        staff.copy_from_slice(&changed);
    }
}

/// Removes agents, starting where they are missed least, as long as no class `fails`.
fn remove_spare_agents(model: &Model, loads: &[Load], staff: &mut [u32], fails: impl Fn(usize, &[Pool]) -> bool) {
    let mut needed = Vec::new();
    let mut current = pools(model, loads, staff);
    while needed.len() < FAILED_REMOVALS_MAX {
        let pressure = |group: usize| {
            let active = model.groups[group]
                .classes
                .iter()
                .filter(|class| loads[**class].erlangs > 0.0);
            let without_one = |pool: Pool| pool.utilization * f64::from(pool.agents) / f64::from(pool.agents - 1);
            active.map(|class| without_one(current[*class])).fold(0.0, f64::max)
        };
        let candidates = (0..staff.len()).filter(|group| staff[*group] > 0 && !needed.contains(group));
        let Some((_, group)) = candidates
            .map(|group| (pressure(group), group))
            .min_by(|a, b| a.0.total_cmp(&b.0))
        else {
            break;
        };
        staff[group] -= 1;
        let reduced = pools(model, loads, staff);
        let mut own_first = model.groups[group].classes.iter().copied().chain(0..loads.len());
        if own_first.any(|class| fails(class, &reduced)) {
            staff[group] += 1;
            needed.push(group);
        } else {
            current = reduced;
        }
    }
}

/// Divides `total` in proportion to `weights` by the largest remainder method.
pub(super) fn apportion(total: u32, weights: &[impl Copy + Into<f64>]) -> Vec<u32> {
    let sum: f64 = weights.iter().map(|weight| (*weight).into()).sum();
    let quotas: Vec<f64> = weights
        .iter()
        .map(|weight| f64::from(total) * (*weight).into() / sum.max(1e-9))
        .collect();
    let mut parts: Vec<u32> = quotas.iter().map(|quota| *quota as u32).collect();
    let mut remainders: Vec<(usize, f64)> = quotas.iter().map(|quota| quota.fract()).enumerate().collect();
    remainders.sort_by(|a, b| b.1.total_cmp(&a.1));
    let left = total - parts.iter().sum::<u32>();
    remainders
        .iter()
        .take(left as usize)
        .for_each(|(index, _)| parts[*index] += 1);
    parts
}
