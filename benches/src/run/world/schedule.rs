//! The deterministic schedule of customer arrivals.
//!
//! Every generator iterates over the whole schedule and simulates only its own share. Together, the generators
//! therefore produce the same load as a single one would.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{customers::kind, lot};
use crate::scenario::{ArrivalPattern, Scenario};
use rand::Rng;

/// The subset of agents and customers that one generator simulates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Share {
    /// The zero-based index of this generator.
    pub generator: usize,
    /// The total number of generators.
    pub of: usize,
}

impl Share {
    /// Selects all agents and customers, for a run with a single load generator.
    pub(crate) const WHOLE: Self = Self { generator: 0, of: 1 };

    /// Returns whether this load generator simulates the given participant. `number` is the conversation number for a
    /// customer, or the run-wide agent number for an agent.
    pub(crate) fn has(self, number: usize) -> bool {
        number % self.of == self.generator
    }
}

/// A group of simulated customers that share a tenant and a `[[customers]]` definition. Also records their queue and
/// the agents that can serve them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClassPlan {
    pub plan: usize,
    pub tenant: usize,
    /// The indexes of the agent groups that can serve these customers.
    pub groups: Vec<usize>,
    /// The index of the customers' queue, unique across all tenants.
    pub queue: usize,
}

/// The customer groups, agent groups and queues of all tenants in a run, each identified by a run-wide index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layout {
    pub classes: Vec<ClassPlan>,
    /// The number of conversations that each agent group can handle at once. A group consists of the agents with the
    /// same tenant and the same definition in the scenario.
    pub places: Vec<i64>,
    /// The size of the queue index range: the number of tenants multiplied by the number of queue definitions.
    pub queues: usize,
}

impl Layout {
    /// Indexes the customer groups, agent groups and queues of `scenario`. For each tenant in the run, `tenants` holds
    /// the index of its definition in `Scenario::tenants`.
    pub(crate) fn new(scenario: &Scenario, tenants: &[usize]) -> Self {
        let mut layout = Self {
            queues: tenants.len() * scenario.queues.len(),
            ..Self::default()
        };
        for (tenant, &kind) in tenants.iter().enumerate() {
            let of_tenant = || scenario.agents.iter().filter(|agents| agents.tenant == kind);
            for (plan, customers) in scenario.customers.iter().enumerate() {
                if customers.tenant != kind {
                    continue;
                }
                let able = of_tenant().enumerate().filter(|(_, agents)| {
                    let knows = |(name, level): &(String, u64)| {
                        agents.skills.iter().any(|(known, at)| known == name && at >= level)
                    };
                    agents.queues.contains(&customers.queue) && customers.skills.iter().all(knows)
                });
                layout.classes.push(ClassPlan {
                    plan,
                    tenant,
                    groups: able.map(|(n, _)| layout.places.len() + n).collect(),
                    queue: tenant * scenario.queues.len() + customers.queue,
                });
            }
            let places = of_tenant().map(|agents| (agents.count * agents.concurrency) as i64);
            layout.places.extend(places);
        }
        layout
    }
}

/// An iterator over event times in ascending order, in seconds since the start of the run.
pub(crate) type Times = Box<dyn Iterator<Item = f64> + Send>;

/// Returns a sequence of times for each customer group in `layout`. They are normally arrival times. If the group's
/// conversations stay open for the whole run, they are the times to send messages.
pub(crate) fn schedules(scenario: &Scenario, layout: &Layout, seed: u64, scale: f64, until_us: u64) -> Vec<Times> {
    let times = |(class, plan): (usize, &ClassPlan)| -> Times {
        match &scenario.customers[plan.plan].arrival {
            ArrivalPattern::Arriving(arrivals)
            | ArrivalPattern::Standing {
                talk: Some(arrivals), ..
            } => {
                let seed = lot(seed, kind::ARRIVALS, (class as u64) << 8, 0).random();
                Box::new(arrivals.schedule(scale, until_us as f64 / 1e6, seed))
            }
            ArrivalPattern::Standing { talk: None, .. } => Box::new(std::iter::empty()),
        }
    };
    layout.classes.iter().enumerate().map(times).collect()
}

/// A scheduled customer arrival. Times are in microseconds since the start of the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arrival {
    pub class: usize,
    pub start_us: u64,
    pub connect_us: u64,
}

/// An iterator over the arrivals of all customer groups. Its order determines the conversation numbers.
///
/// Each group is read one arrival ahead: the next arrival is fetched when the group's previous customer connects.
pub(crate) struct Schedule {
    classes: Vec<(Times, u64)>,
    due: BinaryHeap<Reverse<(u64, u64, usize)>>,
    turn: u64,
}

impl Schedule {
    /// Creates a schedule with one entry per customer group, or `None` for a group without arrivals. An entry holds the
    /// arrival times and how early customers connect, in microseconds.
    pub(crate) fn new(classes: Vec<Option<(Times, u64)>>) -> Self {
        let due = classes.iter().enumerate().filter(|(_, times)| times.is_some());
        let due = due.map(|(class, _)| Reverse((0, class as u64, class))).collect();
        let nobody = || -> (Times, u64) { (Box::new(std::iter::empty()), 0) };
        Self {
            turn: classes.len() as u64,
            classes: classes.into_iter().map(|times| times.unwrap_or_else(nobody)).collect(),
            due,
        }
    }

    /// Returns the time at which the next arrival must be fetched, in microseconds, or `None` if the schedule is
    /// exhausted.
    pub(crate) fn due_us(&self) -> Option<u64> {
        self.due.peek().map(|Reverse((at_us, ..))| *at_us)
    }
}

impl Iterator for Schedule {
    type Item = Arrival;

    fn next(&mut self) -> Option<Arrival> {
        loop {
            let Reverse((_, _, class)) = self.due.pop()?;
            let (times, ahead_us) = &mut self.classes[class];
            let Some(at_s) = times.next() else { continue };
            let start_us = (at_s * 1e6) as u64;
            let connect_us = start_us.saturating_sub(*ahead_us);
            self.turn += 1;
            self.due.push(Reverse((connect_us, self.turn, class)));
            return Some(Arrival {
                class,
                start_us,
                connect_us,
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    const TEXT: &str = r#"
[scenario]
name = "t"
length = "60s"
[[tenant]]
name = "t"
count = 2
[[queue]]
name = "q"
tenant = "t"
[[agents]]
name = "a"
tenant = "t"
count = 5
concurrency = 2
queues = ["q"]
handle = { exponential = "1s" }
[[customers]]
name = "c"
tenant = "t"
queue = "q"
connect_ahead = "2s"
arrivals = { kind = "poisson", rate = 3 }
[[customers]]
name = "d"
tenant = "t"
queue = "q"
arrivals = { kind = "sine", mean = 3, amplitude = 2, period = "10s" }
"#;

    fn schedule() -> Schedule {
        let scenario = Scenario::parse("t", TEXT, Path::new(".")).unwrap();
        let layout = Layout::new(&scenario, &[0, 0]);
        assert_eq!(
            (layout.classes.len(), layout.places.as_slice()),
            (4, [10, 10].as_slice())
        );
        assert_eq!(
            (layout.classes[3].groups.as_slice(), layout.classes[3].queue),
            ([1].as_slice(), 1)
        );
        let times = schedules(&scenario, &layout, 7, 1.5, 60_000_000);
        let ahead = |class: usize| scenario.customers[layout.classes[class].plan].connect_ahead_ms * 1_000;
        let classes = times.into_iter().enumerate();
        Schedule::new(classes.map(|(class, times)| Some((times, ahead(class)))).collect())
    }

    #[test]
    fn generator_shares_partition_the_schedule() {
        let whole: Vec<Arrival> = schedule().collect();
        assert!(whole.len() > 700, "{}", whole.len());
        for of in [1, 2, 3, 5] {
            let mut together = vec![None; whole.len()];
            for generator in 0..of {
                let share = Share { generator, of };
                let played: Vec<(usize, Arrival)> = schedule()
                    .enumerate()
                    .filter(|(number, _)| share.has(*number))
                    .collect();
                assert!(played.len() >= whole.len() / of, "shares must be balanced");
                for (number, arrival) in played {
                    assert_eq!(
                        together[number].replace(arrival),
                        None,
                        "arrival {number} must belong to exactly one share"
                    );
                }
            }
            let together: Vec<Arrival> = together.into_iter().flatten().collect();
            assert_eq!(together, whole, "{of} generators");
        }
    }

    #[test]
    fn arrivals_are_fetched_before_they_connect() {
        let mut schedule = schedule();
        let mut last_us = 0;
        while let Some(due_us) = schedule.due_us() {
            assert!(due_us >= last_us, "due times must not decrease");
            last_us = due_us;
            if let Some(arrival) = schedule.next() {
                assert!(
                    arrival.connect_us >= due_us || due_us == 0,
                    "{arrival:?} after {due_us}"
                );
            }
        }
    }
}
