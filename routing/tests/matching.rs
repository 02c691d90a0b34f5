//! Tests the queue manager in isolation, without a state machine. Every routing decision must match the reference
//! model, regardless of the order in which events and results arrive. Incrementally updated indexes must equal ones
//! rebuilt from scratch.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use crate::simulation::harness::naive::Naive;
use proptest::prelude::*;
use routing::command::{Command, Due, Timer, Value};
use routing::event::{AgentItem, AgentItemKind, Event};
use routing::ids::{AgentId, Channel, ConversationId, CustomerId, Epoch, QueueId, SkillName};
use routing::limits::PRIORITIES;
use routing::queue_manager::{DecisionId, DecisionOutcome, QueueManager};
use routing::rejection::Rejection;
use routing::settings::{
    AgentSettings, AssignmentMethod, Capacity, ChannelCapacity, CrossQueue, CrossQueueTerms, Membership, Order,
    QueueSettings, Requirement, Ring, RingOpens, RoutingSettings, Selector, SelectorTest,
};
use routing::view::{Demand, HandleTimes, Presence, QueueRates, QueueView, RotationState, Supply, Views};

const CHANNELS: [&str; 3] = ["chat", "email", "voice"];
const CHOICES: &[AssignmentMethod] = &[
    AssignmentMethod::LongestIdle,
    AssignmentMethod::LeastLoaded,
    AssignmentMethod::MostSkilled,
    AssignmentMethod::LeastSkilled,
    AssignmentMethod::RoundRobin,
    AssignmentMethod::FixedOrder,
    AssignmentMethod::WeightedRandom,
    AssignmentMethod::FewestHandledToday,
    AssignmentMethod::LeastSlowdown,
];
/// The length of a simulated day in milliseconds, short enough for several days to pass in one run.
const DAY_MS: u64 = 150;
const SKILLS: [&str; 2] = ["billing", "ja"];

#[derive(Clone, Debug)]
struct DemandShape {
    queue: u8,
    channel: u8,
    priority: u8,
    expedited: bool,
    since: u8,
    required: Vec<(u8, u8)>,
    preferred: Vec<(u8, u8)>,
    only: Option<u8>,
    excluded: BTreeSet<u8>,
    held: bool,
    /// A bit mask of the tiers of backup agents that are eligible for the conversation.
    rings: u8,
}

#[derive(Clone, Debug)]
struct AgentShape {
    skills: BTreeMap<u8, u8>,
    /// The agent's queue memberships, as a map from queue ID to (tier, position, weight).
    queues: BTreeMap<u8, (u8, u8, u8)>,
    total: u8,
    channels: BTreeMap<u8, (u8, u8, bool)>,
}

#[derive(Clone, Debug)]
enum Step {
    Demand(u8, DemandShape),
    DemandEnds(u8),
    Agent(u8, AgentShape),
    Presence(u8, u8),
    /// An agent finishes one conversation on a channel.
    Finish(u8, u8),
    AgentEnds(u8),
    /// Configures a queue: ID, order, assignment method, and (cross-queue parameter, SLA threshold).
    Queue(u8, u8, u8, (u8, u8)),
    Routing(u8),
    Rates(u8, u8),
    /// Configures a queue's backup agents: (queue, number of backup tiers, bit mask of the tiers that are eligible for
    /// all of its conversations).
    Rings(u8, u8, u8),
    /// Sets an agent's statistics: (agent, conversations handled in one day, how many days ago that was, handle times
    /// by number of simultaneous conversations).
    Learned(u8, u8, u8, Vec<u8>),
    /// Commits a pending routing decision to the log (`true`), or drops it as if it had been lost (`false`).
    Commit(u8, bool),
    Hear(u8),
    Settle(u8),
    /// Tells the queue manager that it is unknown whether a pending decision was committed. The queue manager finds out
    /// once it has caught up with the log.
    Unknown(u8),
    Barrier,
    Decide(u8),
}

fn requirements() -> impl Strategy<Value = Vec<(u8, u8)>> {
    prop_oneof![3 => Just(vec![]), 1 => prop::collection::vec((0..2u8, 1..4u8), 1..3)]
}

fn demand() -> impl Strategy<Value = DemandShape> {
    let extras = || prop::bool::weighted(0.1);
    let only = prop_oneof![6 => Just(None), 1 => (0..6u8).prop_map(Some)];
    let excluded = prop_oneof![4 => Just(BTreeSet::new()), 1 => prop::collection::btree_set(0..6u8, 1..3)];
    let rings = prop_oneof![2 => Just(0), 1 => (0..4u8).prop_map(|bits| bits << 1)];
    let constraints = (requirements(), requirements(), only, excluded, rings);
    (0..3u8, 0..3u8, 0..10u8, extras(), 0..50u8, extras(), constraints).prop_map(
        |(queue, channel, priority, expedited, since, held, (required, preferred, only, excluded, rings))| {
            DemandShape {
                queue,
                channel,
                priority,
                expedited,
                since,
                required,
                preferred,
                only,
                excluded,
                held,
                rings,
            }
        },
    )
}

fn agent() -> impl Strategy<Value = AgentShape> {
    let tier = prop_oneof![2 => Just(0), 1 => 1..3u8];
    (
        prop::collection::btree_map(0..2u8, 1..4u8, 0..3),
        prop::collection::btree_map(0..3u8, (tier, 0..3u8, 1..4u8), 1..4),
        0..8u8,
        prop::collection::btree_map(0..3u8, (1..4u8, 0..3u8, prop::bool::weighted(0.2)), 1..4),
    )
        .prop_map(|(skills, queues, total, channels)| AgentShape {
            skills,
            queues,
            total,
            channels,
        })
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..24u8, demand()).prop_map(|(id, shape)| Step::Demand(id, shape)),
        2 => (0..24u8).prop_map(Step::DemandEnds),
        2 => (0..6u8, agent()).prop_map(|(id, shape)| Step::Agent(id, shape)),
        4 => (0..6u8, 0..8u8).prop_map(|(id, presence)| Step::Presence(id, presence)),
        6 => (0..6u8, 0..3u8).prop_map(|(id, channel)| Step::Finish(id, channel)),
        1 => (0..6u8).prop_map(Step::AgentEnds),
        2 => (0..3u8, 0..8u8, 0..CHOICES.len() as u8, (1..4u8, 1..4u8))
            .prop_map(|(id, order, choice, terms)| Step::Queue(id, order, choice, terms)),
        1 => (0..7u8).prop_map(Step::Routing),
        1 => (0..3u8, 0..4u8).prop_map(|(id, handle)| Step::Rates(id, handle)),
        2 => (0..3u8, 0..3u8, 0..4u8).prop_map(|(id, rings, shared)| Step::Rings(id, rings, shared << 1)),
        2 => (0..6u8, 0..4u8, 0..3u8, prop::collection::vec(0..4u8, 0..4))
            .prop_map(|(id, today, day, speeds)| Step::Learned(id, today, day, speeds)),
        8 => (any::<u8>(), prop::bool::weighted(0.9)).prop_map(|(at, taken)| Step::Commit(at, taken)),
        6 => (1..12u8).prop_map(Step::Hear),
        6 => any::<u8>().prop_map(Step::Settle),
        1 => any::<u8>().prop_map(Step::Unknown),
        1 => Just(Step::Barrier),
        8 => (1..6u8).prop_map(Step::Decide),
    ]
}

/// Derives a conversation's agent filter from the generated value `since`. If that is a multiple of 3, the filter
/// excludes agents at one of three sites. Otherwise it is empty.
fn selectors(since: u8) -> Arc<[Selector]> {
    let test = SelectorTest::NotEquals(Value::Number(i64::from(since / 3 % 3)));
    let attribute = "site".to_owned();
    let wanted = since.is_multiple_of(3).then_some(Selector { attribute, test });
    wanted.into_iter().collect()
}

fn list(shape: &[(u8, u8)]) -> Arc<[Requirement]> {
    let mut list: Vec<_> = (shape.iter())
        .map(|&(skill, level)| Requirement {
            skill: SkillName(SKILLS[usize::from(skill)].into()),
            level,
        })
        .collect();
    list.sort();
    list.dedup_by(|a, b| a.skill == b.skill);
    list.into()
}

fn channel(at: u8) -> Channel {
    Channel(CHANNELS[usize::from(at)].into())
}

fn id(n: u8) -> u128 {
    // Scramble the IDs, because the queue manager's handles must not depend on their order.
    u128::from(n).wrapping_mul(0x9e37_79b9) % 251
}

impl AgentShape {
    fn settings(&self) -> Arc<AgentSettings> {
        let channels = self.channels.iter().map(|(&at, &(concurrent_max, cost, exclusive))| {
            let capacity = ChannelCapacity {
                concurrent_max: concurrent_max.into(),
                cost: cost.into(),
                exclusive,
                interruptible: false,
            };
            (channel(at), capacity)
        });
        Arc::new(AgentSettings {
            skills: self
                .skills
                .iter()
                .map(|(&s, &l)| (SkillName(SKILLS[usize::from(s)].into()), l))
                .collect(),
            queues: (self.queues.iter())
                .map(|(&queue, &(tier, position, weight))| {
                    let membership = Membership {
                        tier,
                        position: position.into(),
                        weight: weight.into(),
                    };
                    (QueueId(id(queue)), membership)
                })
                .collect(),
            capacity: Capacity {
                total: self.total.into(),
                channels: channels.collect(),
                interruptible: 0,
                other_channels: false,
            },
            attributes: BTreeMap::from([("site".to_owned(), Value::Number(i64::from(self.total % 3)))]),
            ..AgentSettings::default()
        })
    }
}

fn order_of(n: u8) -> Order {
    let by_priority = |base: u32, step: u32| std::array::from_fn(|priority| base + step * priority as u32);
    match n {
        0 => Order::StrictPriority,
        1 => Order::NearestSlaBreach,
        2 => Order::LinearAging { step_ms: 3 },
        3 => Order::LinearAging { step_ms: 20 },
        4 => Order::AccumulatingPriority {
            rates: by_priority(1_000, 3),
        },
        5 => Order::AccumulatingPriority {
            rates: by_priority(0, 1),
        },
        6 => Order::EarliestDeadline {
            targets_ms: by_priority(0, 3).map(u64::from),
        },
        _ => Order::EarliestDeadline {
            targets_ms: [0; PRIORITIES],
        },
    }
}

#[derive(Clone, Debug)]
struct Flight {
    id: DecisionId,
    conversation: ConversationId,
    agent: AgentId,
    channel: Channel,
    /// Whether the queue manager has received the events that the decision caused.
    landed: bool,
    /// The decision's outcome, once it was committed or lost.
    result: Option<DecisionOutcome>,
    unsure: bool,
}

/// The test environment: a queue manager and a simulated log. `truth` holds the committed routing data, and `heard` the
/// possibly older data that the queue manager has received.
struct World {
    truth: Naive,
    heard: Naive,
    index: u64,
    unheard: VecDeque<(u64, Vec<Event>)>,
    flights: Vec<Flight>,
    /// Decisions that still await confirmation. Either their outcome was reported as unknown, or they were applied but
    /// their events have not reached the queue manager.
    settled: Vec<Flight>,
    manager: QueueManager,
    arrivals: u64,
    now_ms: u64,
}

impl World {
    fn new() -> Self {
        let mut world = Self {
            truth: Naive::default(),
            heard: Naive::default(),
            index: 0,
            unheard: VecDeque::new(),
            flights: Vec::new(),
            settled: Vec::new(),
            manager: QueueManager::new(Views::default()),
            arrivals: 0,
            now_ms: 1_000,
        };
        for queue in 0..3 {
            world.step(&Step::Queue(queue, 0, queue, (1, 3)));
        }
        world
    }

    fn commit(&mut self, events: Vec<Event>) {
        self.index += 1;
        for event in &events {
            learn(&mut self.truth, event);
        }
        self.unheard.push_back((self.index, events));
    }

    fn hear(&mut self, most: usize) {
        for _ in 0..most {
            let Some((index, events)) = self.unheard.pop_front() else {
                return;
            };
            for event in &events {
                learn(&mut self.heard, event);
                self.manager.observe(index, event);
                if let Event::Agent(AgentItem {
                    agent,
                    kind: AgentItemKind::Offered { conversation, .. },
                    ..
                }) = event
                {
                    for flight in self.flights.iter_mut().chain(&mut self.settled) {
                        flight.landed |= flight.conversation == *conversation && flight.agent == *agent;
                    }
                }
            }
        }
    }

    fn step(&mut self, step: &Step) {
        self.now_ms += 7;
        match step {
            Step::Demand(n, shape) => {
                let conversation = ConversationId(id(*n));
                self.arrivals += 1;
                let excluded: BTreeSet<_> = shape.excluded.iter().map(|&a| AgentId(id(a))).collect();
                let demand = Demand {
                    conversation,
                    queue: QueueId(id(shape.queue)),
                    channel: channel(shape.channel),
                    priority: shape.priority,
                    expedited: shape.expedited,
                    since_ms: shape.since.into(),
                    arrival: self.arrivals,
                    required: list(&shape.required),
                    preferred: list(&shape.preferred),
                    only: shape.only.map(|a| AgentId(id(a))),
                    excluded: excluded.into_iter().collect(),
                    held: shape.held,
                    rings: shape.rings,
                    selectors: selectors(shape.since),
                    offers: self.arrivals % 3,
                    awaits_opening: false,
                    awaits_pick: false,
                    awaits_rules: false,
                    skipped_agent: None,
                    sla_due_ms: (self.arrivals % 4 > 1).then_some(1 + self.arrivals * 7 % 5),
                };
                self.commit(vec![Event::Demand(demand)]);
            }
            Step::DemandEnds(n) => {
                let conversation = ConversationId(id(*n));
                if self.truth.demands.contains_key(&conversation) {
                    self.commit(vec![Event::DemandEnded { conversation }]);
                }
            }
            Step::Agent(n, shape) => {
                let agent = AgentId(id(*n));
                let settings = shape.settings();
                let old = self.truth.supplies.get(&agent);
                let load = old.map(|s| s.load.clone()).unwrap_or_default();
                let supply = Supply {
                    agent,
                    presence: old.map_or(Presence::Available, |s| s.presence.clone()),
                    used: load.iter().map(|(c, &n)| u32::from(n) * cost(&settings, c)).sum(),
                    load,
                    settings,
                    idle_since_ms: old.map_or(self.now_ms % 40, |s| s.idle_since_ms),
                    signed_in_at_ms: 0,
                    recent: Vec::new(),
                    handled_today: old.map_or(0, |s| s.handled_today),
                    today_since_ms: old.map_or(0, |s| s.today_since_ms),
                    speeds: old.map(|s| Arc::clone(&s.speeds)).unwrap_or_default(),
                };
                self.commit(vec![Event::Supply(supply)]);
            }
            Step::Presence(n, presence) => self.change_supply(*n, |supply, _| {
                supply.presence = match presence {
                    0 => Presence::Offline,
                    1 => Presence::Away("lunch".into()),
                    2 => Presence::Draining,
                    3 => Presence::Disconnected {
                        until_ms: 9,
                        was: Box::new(Presence::Available),
                    },
                    _ => Presence::Available,
                }
            }),
            Step::Learned(n, today, day, speeds) => self.change_supply(*n, |supply, now_ms| {
                supply.handled_today = (*today).into();
                supply.today_since_ms = (now_ms - now_ms % DAY_MS) - u64::from(*day) * DAY_MS;
                let mut learned = HandleTimes::default();
                for (level, ms) in speeds.iter().enumerate() {
                    learned.handle_ms[level] = u64::from(*ms) * 40;
                }
                supply.speeds = Arc::new(learned);
            }),
            Step::Finish(n, at) => self.change_supply(*n, |supply, now_ms| {
                let done = channel(*at);
                if let Some(count) = supply.load.get_mut(&done).filter(|count| **count > 0) {
                    *count -= 1;
                    supply.used = supply.used.saturating_sub(cost(&supply.settings, &done));
                    supply.idle_since_ms = now_ms % 40;
                }
            }),
            Step::AgentEnds(n) => {
                let agent = AgentId(id(*n));
                if self.truth.supplies.contains_key(&agent) {
                    self.commit(vec![Event::SupplyEnded { agent }]);
                }
            }
            Step::Routing(policy) => {
                let settings = RoutingSettings {
                    cross_queue: [
                        CrossQueue::PriorityThenAge,
                        CrossQueue::StrictRank,
                        CrossQueue::Weighted,
                        CrossQueue::LongestWait,
                        CrossQueue::EarliestDeadline,
                        CrossQueue::FixedQueueRatio,
                        CrossQueue::GeneralizedCmu,
                    ][usize::from(*policy)],
                    day_starts_ms: (0..40).map(|day| day * DAY_MS).collect(),
                    ..RoutingSettings::default()
                };
                self.commit(vec![Event::Routing(Arc::new(settings))]);
            }
            Step::Rates(n, handle) => {
                let rates = QueueRates {
                    queue: QueueId(id(*n)),
                    handle_ms: u64::from(*handle) * 50,
                    ..QueueRates::default()
                };
                self.commit(vec![Event::Rates(rates)]);
            }
            Step::Queue(n, order, choice, (term, target)) => {
                let queue = QueueId(id(*n));
                let mut settings = QueueSettings::named("q");
                settings.order = order_of(*order);
                settings.assignment_method = CHOICES[usize::from(*choice)];
                settings.sla_threshold_ms = u64::from(*target) * 10;
                settings.cross_queue = CrossQueueTerms {
                    weight: (*term).into(),
                    rank: term % 3,
                    ratio: (*term).into(),
                    cost: (*term).into(),
                };
                let before = self.truth.queues.get(&queue);
                settings.rings = before.map(|view| view.settings.rings.clone()).unwrap_or_default();
                let view = QueueView {
                    queue,
                    settings: Arc::new(settings),
                    version: self.index,
                    shared_rings: before.map_or(0, |view| view.shared_rings),
                    open: true,
                };
                self.commit(vec![Event::Queue(view)]);
            }
            Step::Rings(n, rings, shared) => {
                let mut view = self.truth.queues[&QueueId(id(*n))].clone();
                let mut settings = QueueSettings::clone(&view.settings);
                let ring = Ring {
                    opens: RingOpens::AfterMs(1),
                };
                settings.rings = vec![ring; usize::from(*rings)];
                view.settings = Arc::new(settings);
                view.shared_rings = *shared;
                self.commit(vec![Event::Queue(view)]);
            }
            Step::Commit(at, taken) => self.commit_flight(*at, *taken),
            Step::Hear(most) => self.hear(usize::from(*most)),
            Step::Settle(at) => self.settle(*at),
            Step::Unknown(at) => {
                if !self.flights.is_empty() {
                    let mut flight = self.flights.remove(usize::from(*at) % self.flights.len());
                    self.manager.settle(flight.id, DecisionOutcome::Unknown);
                    flight.unsure = true;
                    self.settled.push(flight);
                }
            }
            Step::Barrier => self.barrier(),
            Step::Decide(limit) => self.decide(usize::from(*limit)),
        }
    }

    fn change_supply(&mut self, n: u8, change: impl FnOnce(&mut Supply, u64)) {
        if let Some(mut supply) = self.truth.supplies.get(&AgentId(id(n))).cloned() {
            change(&mut supply, self.now_ms);
            self.commit(vec![Event::Supply(supply)]);
        }
    }

    /// Commits a pending decision, which is then applied or rejected. If `taken` is false, drops the decision as if it
    /// had been lost.
    fn commit_flight(&mut self, at: u8, taken: bool) {
        let open: Vec<usize> = (0..self.flights.len())
            .filter(|&i| self.flights[i].result.is_none())
            .collect();
        if open.is_empty() {
            return;
        }
        let at = open[usize::from(at) % open.len()];
        if !taken {
            self.flights[at].result = Some(DecisionOutcome::Unknown);
            return;
        }
        let flight = self.flights[at].clone();
        let good = self.truth.demands.get(&flight.conversation).filter(|demand| {
            let supply = self.truth.supplies.get(&flight.agent);
            !demand.held && demand.channel == flight.channel && supply.is_some_and(|s| self.truth.eligible(demand, s))
        });
        if good.is_none() {
            self.flights[at].result = Some(DecisionOutcome::Rejected(Rejection::NothingOutstanding));
            return;
        }
        let mut supply = self.truth.supplies[&flight.agent].clone();
        *supply.load.entry(flight.channel.clone()).or_default() += 1;
        supply.used += cost(&supply.settings, &flight.channel);
        let offered = AgentItemKind::Offered {
            conversation: flight.conversation,
            epoch: Epoch(1),
            deadline_ms: 0,
            queue: QueueId(0),
            channel: flight.channel.clone(),
            customer: CustomerId(String::new()),
        };
        let item = AgentItem {
            agent: flight.agent,
            agent_seq: 1,
            at_ms: 0,
            kind: offered,
        };
        self.flights[at].result = Some(DecisionOutcome::Applied);
        let mut events = vec![
            Event::DemandEnded {
                conversation: flight.conversation,
            },
            Event::Agent(item),
            Event::Supply(supply),
        ];
        let turn = self.index as usize % 3;
        events.rotate_left(turn);
        self.commit(events);
    }

    fn settle(&mut self, at: u8) {
        let done: Vec<usize> = (0..self.flights.len())
            .filter(|&i| self.flights[i].result.is_some())
            .collect();
        if done.is_empty() {
            return;
        }
        let flight = self.flights.remove(done[usize::from(at) % done.len()]);
        let result = flight.result.clone().expect("it has an outcome");
        if matches!(result, DecisionOutcome::Rejected(_)) {
            // Deliver the cause of the rejection first. Otherwise the queue manager backs off, unlike the oracle.
            self.hear(usize::MAX);
        }
        self.manager.settle(flight.id, result.clone());
        match result {
            DecisionOutcome::Applied => self.settled.push(flight),
            DecisionOutcome::Unknown => self.settled.push(Flight { unsure: true, ..flight }),
            _ => {}
        }
    }

    fn barrier(&mut self) {
        self.hear(usize::MAX);
        self.manager.barrier_passed();
        self.settled.clear();
    }

    fn reservations(&self) -> Vec<(ConversationId, AgentId, Channel)> {
        let open = self.flights.iter().chain(&self.settled).filter(|flight| !flight.landed);
        open.map(|flight| (flight.conversation, flight.agent, flight.channel.clone()))
            .collect()
    }

    fn decide(&mut self, limit: usize) {
        self.settled.retain(|flight| !flight.landed);
        self.heard.reserved = self.reservations();
        self.heard.now_ms = self.now_ms;
        let decisions = self.manager.decide(self.now_ms, limit);
        for decision in &decisions {
            let Command::Offer {
                conversation,
                agent,
                explanation,
            } = &decision.command
            else {
                panic!("this test sets no timers")
            };
            let demand = self.heard.demands[conversation].clone();
            let wanted = self.heard.next();
            assert_eq!(Some((*conversation, vec![*agent])), wanted, "the oracle disagrees");
            assert_eq!(explanation.best.first().map(|b| b.0), Some(*agent));
            let flight = Flight {
                id: decision.id,
                conversation: *conversation,
                agent: *agent,
                channel: demand.channel,
                landed: false,
                result: None,
                unsure: false,
            };
            self.flights.push(flight);
        }
        if decisions.len() < limit {
            assert_eq!(self.heard.next(), None, "a possible offer was not made");
        }
    }

    /// Completes all pending decisions, then asserts that the queue manager's indexes equal ones that are rebuilt from
    /// scratch.
    fn quiet(&mut self) {
        while !self.flights.is_empty() {
            self.commit_flight(0, true);
            self.settle(0);
        }
        self.barrier();
        // Release the reservations of offers whose events were observed.
        self.manager.decide(self.now_ms, 0);
        let views = Views {
            queues: self.heard.queues.values().cloned().collect(),
            supplies: self.heard.supplies.values().rev().cloned().collect(),
            demands: self.heard.demands.values().cloned().collect(),
            timers: Vec::new(),
            routing: Arc::new(self.heard.routing.clone()),
            rates: self.heard.rates.values().copied().collect(),
            policy_version: 0,
            turns: RotationState::default(),
        };
        let mut another = QueueManager::new(views);
        another.decide(self.now_ms, 0);
        assert_eq!(self.manager.canonical_state(), another.canonical_state());
        self.explanations();
    }

    /// Asserts that the queue manager's explanations of why agents are or are not eligible agree with the reference
    /// model.
    fn explanations(&mut self) {
        self.heard.reserved.clear();
        for demand in self.heard.demands.values() {
            let eligible = self
                .heard
                .supplies
                .values()
                .filter(|s| self.heard.eligible(demand, s))
                .count();
            for (id, supply) in &self.heard.supplies {
                let why = self.manager.explain(demand.conversation, Some(*id)).expect("it waits");
                let agent = why.agent.clone().expect("an agent was given");
                assert_eq!(
                    agent.failed.is_empty(),
                    self.heard.eligible(demand, supply),
                    "{agent:?} {demand:?} {supply:?}"
                );
                assert_eq!(why.eligible as usize, eligible, "{why:?}");
                if demand.only.is_none() {
                    let removed: u32 = why.removed.iter().map(|(_, count)| count).sum();
                    assert_eq!(why.considered, why.eligible + removed);
                }
            }
        }
    }
}

fn cost(settings: &AgentSettings, channel: &Channel) -> u32 {
    settings.capacity.channels.get(channel).map_or(0, |c| c.cost)
}

fn learn(views: &mut Naive, event: &Event) {
    match event {
        Event::Demand(demand) => {
            views.demands.insert(demand.conversation, demand.clone());
        }
        Event::DemandEnded { conversation } => {
            views.demands.remove(conversation);
        }
        Event::Supply(supply) => {
            views.supplies.insert(supply.agent, supply.clone());
        }
        Event::SupplyEnded { agent } => {
            views.supplies.remove(agent);
        }
        Event::Queue(view) => {
            views.queues.insert(view.queue, view.clone());
        }
        Event::Routing(settings) => views.routing = (**settings).clone(),
        Event::Rates(rates) => _ = views.rates.insert(rates.queue, *rates),
        _ => {}
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(600) })]

    #[test]
    fn decisions_match_reference_model(steps in prop::collection::vec(step(), 1..160)) {
        let mut world = World::new();
        for step in &steps {
            world.step(step);
        }
        world.quiet();
        world.decide(64);
    }
}

#[test]
fn due_timer_is_proposed_once_and_retried_if_not_applied() {
    let timer = Timer::AbandonHold {
        conversation: ConversationId(1),
    };
    let views = Views {
        timers: vec![Due { at_ms: 100, timer }],
        ..Views::default()
    };
    let mut manager = QueueManager::new(views);
    assert_eq!(manager.next_wakeup(), Some(100));
    assert!(manager.decide(99, 8).is_empty());
    let fired = manager.decide(100, 8);
    assert_eq!(fired.len(), 1);
    assert_eq!(fired[0].command, Command::Fire { timer });
    assert!(manager.decide(101, 8).is_empty());
    assert_eq!(manager.next_wakeup(), None);
    manager.settle(
        fired[0].id,
        DecisionOutcome::Rejected(Rejection::NotDue { due_ms: 100, at_ms: 96 }),
    );
    assert_eq!(manager.next_wakeup(), Some(105));
    let again = manager.decide(105, 8);
    manager.settle(again[0].id, DecisionOutcome::Unknown);
    assert!(manager.decide(200, 8).is_empty());
    manager.barrier_passed();
    let third = manager.decide(200, 8);
    assert_eq!(third[0].command, Command::Fire { timer });
    // The timer is reset while a proposal is in flight. That proposal's outcome must not affect the new timer.
    manager.observe(5, &Event::TimerSet(Due { at_ms: 300, timer }));
    manager.settle(third[0].id, DecisionOutcome::Rejected(Rejection::NothingOutstanding));
    assert_eq!(manager.next_wakeup(), Some(300));
    manager.observe(6, &Event::TimerCleared { timer });
    assert_eq!(manager.next_wakeup(), None);
}

#[test]
fn unexplained_rejections_back_off_exponentially() {
    let mut world = World::new();
    let shape = AgentShape {
        skills: BTreeMap::new(),
        queues: [(0, (0, 0, 1))].into(),
        total: 3,
        channels: [(0, (3, 1, false))].into(),
    };
    let demand = DemandShape {
        queue: 0,
        channel: 0,
        priority: 5,
        expedited: false,
        since: 1,
        required: vec![],
        preferred: vec![],
        only: None,
        excluded: BTreeSet::new(),
        held: false,
        rings: 0,
    };
    world.step(&Step::Agent(0, shape));
    world.step(&Step::Demand(0, demand));
    world.hear(9);
    let manager = &mut world.manager;
    let first = manager.decide(1_000, 8);
    manager.settle(
        first[0].id,
        DecisionOutcome::Rejected(Rejection::NotEligible { why: "?".into() }),
    );
    assert!(manager.decide(1_001, 8).is_empty());
    assert_eq!(manager.next_wakeup(), Some(1_050));
    let second = manager.decide(1_050, 8);
    assert_eq!(second.len(), 1);
    manager.settle(
        second[0].id,
        DecisionOutcome::Rejected(Rejection::NotEligible { why: "?".into() }),
    );
    assert_eq!(manager.next_wakeup(), Some(1_150));
    // An event about the conversation ends the backoff.
    let heard = world.heard.demands.values().next().expect("it waits").clone();
    manager.observe(99, &Event::Demand(heard));
    assert_eq!(manager.decide(1_060, 8).len(), 1);
}

#[test]
fn events_up_to_the_start_index_are_ignored() {
    let mut manager = QueueManager::starting_at(7, Views::default());
    let timer = Timer::ExpireIdempotency;
    manager.observe(7, &Event::TimerSet(Due { at_ms: 1, timer }));
    assert_eq!(manager.next_wakeup(), None);
    manager.observe(8, &Event::TimerSet(Due { at_ms: 1, timer }));
    assert_eq!(manager.next_wakeup(), Some(1));
}
