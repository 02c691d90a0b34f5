//! Translates a queueing model into a tenant with queues and agents, and generates its customers from a seed.

use std::collections::BTreeMap;

use anyhow::Result;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use rand_distr::{Distribution, Exp1};
use routing::command::{Command, PresenceChange};
use routing::ids::{AgentId, Channel, ConversationId, QueueId};
use routing::settings::{
    AgentSettings, AssignmentMethod, Capacity, ChannelCapacity, Classification, CrossQueue, CrossQueueTerms,
    Membership, Order, QueueSettings, RoutingSettings,
};
use routing::simulation::{Arrival, Input, InputKind, Patience, Service, World};

/// The number of simulated milliseconds per unit of model time. A smaller value would cause rounding errors. A larger
/// one would slow the simulation, because the routing state does reporting work every 15 simulated minutes.
pub(super) const TICKS: f64 = 100_000.0;
/// The time at which a simulation starts, in units of model time.
pub(super) const START: f64 = 10.0;

/// A class of customers with the same arrival process, service rate, patience and routing.
#[derive(Clone, Debug)]
pub(super) struct Class {
    pub rate: Rate,
    /// The service rate of one conversation, which is the reciprocal of the mean handle time.
    pub mu: f64,
    /// The abandonment rate per waiting customer, or 0 for no abandonment.
    pub theta: f64,
    /// The index of the class's queue in [`Model::queues`].
    pub queue: usize,
    /// The priority, from 0 (lowest) to 9 (highest).
    pub priority: u8,
}

/// An arrival process, with rates in customers per unit of time.
#[derive(Clone, Copy, Debug)]
pub(super) enum Rate {
    /// A Poisson process with a constant rate.
    Constant(f64),
    /// A Poisson process with the time-varying rate `mean + amplitude·sin(omega·t)`.
    Sinusoid { mean: f64, amplitude: f64, omega: f64 },
}

/// A group of identically configured agents.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub agents: u32,
    /// The number of concurrent conversations per agent.
    pub slots: u16,
    /// The queues that these agents serve, as `(queue index, position)`. When several groups serve a queue, the one
    /// with the lowest position is offered conversations first.
    pub serves: Vec<(usize, u16)>,
}

/// A queueing model, consisting of customer classes, agent groups, queues and a routing policy.
#[derive(Clone, Debug)]
pub(super) struct Model {
    pub classes: Vec<Class>,
    pub groups: Vec<Group>,
    pub queues: Vec<CrossQueueTerms>,
    /// The policy that selects a queue when a free agent can serve several.
    pub cross_queue: CrossQueue,
    /// The wait threshold for the service level, in units of model time.
    pub target: f64,
}

fn channel() -> Channel {
    Channel("chat".to_owned())
}

fn queue_id(number: usize) -> QueueId {
    QueueId(number as u128 + 1)
}

fn agent_id(group: usize, number: u32) -> AgentId {
    AgentId(((group as u128) << 32) | (u128::from(number) + 1))
}

/// Returns the index of the agent's group, which is encoded in the agent ID.
pub(super) fn group_of(agent: AgentId) -> usize {
    (agent.0 >> 32) as usize
}

fn conversation_id(number: u64, class: usize) -> ConversationId {
    ConversationId((u128::from(number) << 8) | class as u128)
}

/// Returns the zero-based arrival number and the class index that are encoded in a conversation ID.
pub(super) fn arrival_of(conversation: ConversationId) -> (u64, usize) {
    ((conversation.0 >> 8) as u64, (conversation.0 & 0xff) as usize)
}

fn ticks(time: f64) -> u64 {
    (time * TICKS).round() as u64
}

impl Model {
    /// Returns the number of conversations that an agent group can handle at once.
    pub(super) fn slots(&self, group: usize) -> f64 {
        let group = &self.groups[group];
        f64::from(group.agents) * f64::from(group.slots)
    }

    /// Returns the IDs of the model's queues, in order.
    pub(super) fn queue_ids(&self) -> impl Iterator<Item = QueueId> {
        (0..self.queues.len()).map(queue_id)
    }

    /// Creates a simulated tenant with the model's queues and with all agents signed in and idle.
    pub(super) fn world(&self) -> Result<World> {
        let mut world = World::new(ticks(START))?;
        let cross_queue = self.cross_queue;
        world.set_up(Command::PutRouting {
            settings: RoutingSettings {
                cross_queue,
                ..RoutingSettings::default()
            },
        })?;
        for (number, terms) in self.queues.iter().enumerate() {
            let settings = QueueSettings {
                order: Order::StrictPriority,
                assignment_method: AssignmentMethod::FixedOrder,
                auto_accept: true,
                reopen_window_ms: 0,
                short_abandon_ms: 0,
                sla_threshold_ms: ticks(self.target),
                cross_queue: *terms,
                ..QueueSettings::named(&format!("queue {number}"))
            };
            let queue = queue_id(number);
            world.set_up(Command::PutQueue { queue, settings })?;
        }
        for (number, group) in self.groups.iter().enumerate() {
            for agent in (0..group.agents).map(|agent| agent_id(number, agent)) {
                let settings = group.settings(agent);
                world.set_up(Command::PutAgent { agent, settings })?;
                let presence = PresenceChange::Available;
                world.set_up(Command::SignIn { agent, presence })?;
            }
        }
        Ok(world)
    }

    /// Returns an iterator over `arrivals` randomly generated customers, in arrival order.
    pub(super) fn customers(&self, arrivals: u64, seed: u64) -> Customers<'_> {
        let streams = self.classes.iter().enumerate().map(|(number, class)| {
            let stream = |purpose| Stream::new(seed, 3 * number as u64 + purpose);
            let mut streams = Streams {
                next: START,
                arrival_gaps: stream(0),
                service: stream(1),
                patience: stream(2),
            };
            streams.next = class.rate.after(START, &mut streams.arrival_gaps);
            streams
        });
        Customers {
            model: self,
            streams: streams.collect(),
            given: 0,
            arrivals,
        }
    }
}

fn membership(&(queue, position): &(usize, u16)) -> (QueueId, Membership) {
    let membership = Membership {
        position,
        ..Membership::default()
    };
    (queue_id(queue), membership)
}

impl Group {
    fn settings(&self, agent: AgentId) -> AgentSettings {
        let slots = ChannelCapacity {
            concurrent_max: self.slots,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        AgentSettings {
            name: agent.to_string(),
            queues: self.serves.iter().map(membership).collect(),
            capacity: Capacity {
                total: self.slots.into(),
                channels: BTreeMap::from([(channel(), slots)]),
                ..Capacity::default()
            },
            ..AgentSettings::default()
        }
    }
}

impl Rate {
    /// Returns the long-run mean arrival rate.
    pub(super) fn mean(self) -> f64 {
        match self {
            Self::Constant(mean) | Self::Sinusoid { mean, .. } => mean,
        }
    }

    /// Draws the time of the next arrival after `now`. A time-varying rate is sampled by thinning (Lewis and Shedler
    /// 1979).
    fn after(self, now: f64, stream: &mut Stream) -> f64 {
        match self {
            Self::Constant(rate) => now + stream.exponential(rate),
            Self::Sinusoid { mean, amplitude, omega } => {
                let highest = mean + amplitude;
                let mut next = now;
                loop {
                    next += stream.exponential(highest);
                    let rate = mean + amplitude * (omega * (next - START)).sin();
                    if stream.below_one() * highest < rate {
                        return next;
                    }
                }
            }
        }
    }
}

/// A seeded stream of random numbers. It uses ChaCha8, whose output is stable across library versions.
struct Stream(ChaCha8Rng);

impl Stream {
    fn new(seed: u64, number: u64) -> Self {
        let mut generator = ChaCha8Rng::seed_from_u64(seed);
        generator.set_stream(number);
        Self(generator)
    }

    fn exponential(&mut self, rate: f64) -> f64 {
        let unit: f64 = Exp1.sample(&mut self.0);
        unit / rate
    }

    fn below_one(&mut self) -> f64 {
        rand::Rng::random(&mut self.0)
    }
}

/// The random number generators of one customer class. Each random quantity has its own generator, so the same
/// customers arrive regardless of the agent configuration.
struct Streams {
    next: f64,
    arrival_gaps: Stream,
    service: Stream,
    patience: Stream,
}

/// An iterator over a model's customer arrivals, in time order.
pub(super) struct Customers<'a> {
    model: &'a Model,
    streams: Vec<Streams>,
    given: u64,
    arrivals: u64,
}

impl Iterator for Customers<'_> {
    type Item = Input;

    fn next(&mut self) -> Option<Input> {
        if self.given == self.arrivals {
            return None;
        }
        let first = self
            .streams
            .iter()
            .enumerate()
            .min_by(|a, b| a.1.next.total_cmp(&b.1.next));
        let number = first.map(|(number, _)| number)?;
        let (class, streams) = (&self.model.classes[number], &mut self.streams[number]);
        let at_ms = ticks(streams.next);
        streams.next = class.rate.after(streams.next, &mut streams.arrival_gaps);
        let classification = Classification {
            queues: vec![queue_id(class.queue)],
            priority: class.priority,
            ..Classification::default()
        };
        let id = conversation_id(self.given, number);
        self.given += 1;
        let mut arrival = Arrival::new(id, channel(), classification);
        arrival.service = Service::Takes(ticks(streams.service.exponential(class.mu)));
        if class.theta > 0.0 {
            arrival.patience = Patience::Closes(ticks(streams.patience.exponential(class.theta)));
        }
        let what = InputKind::Arrival(Box::new(arrival));
        Some(Input { at_ms, what })
    }
}
