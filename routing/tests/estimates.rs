//! Measures the accuracy of wait estimates in a simulated queue with ten agents and impatient customers (M/M/s+M).
//!
//! Only customers who never abandon are measured. About 50% of them should wait no longer than their P50 estimate, and
//! about 90% no longer than their P90 estimate. The tests also cover higher-priority arrivals and agents who are slow
//! to accept.

use std::collections::{BTreeMap, BTreeSet};

use routing::command::{Command, PresenceChange};
use routing::event::{Event, Phase};
use routing::ids::{AgentId, Channel, ConversationId, QueueId};
use routing::settings::*;
use routing::simulation::{Arrival, Input, InputKind, Outcome, Patience, Reply, Service, Sink, World};

const QUEUE: QueueId = QueueId(1);
const AGENTS: u128 = 10;
const SERVICE_MS: f64 = 60_000.0;
const PATIENCE_MS: f64 = 90_000.0;
const ARRIVALS: u128 = 12_000;
/// The number of initial arrivals that are not measured, because the estimator has too few observations.
const WARM_UP: u128 = 1_000;

/// A xorshift64* generator, so that every run has the same workload.
struct Draw(u64);

impl Draw {
    fn exponential(&mut self, mean: f64) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        let bits = self.0.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 11;
        let uniform = (bits as f64 + 0.5) / (1u64 << 53) as f64;
        (-uniform.ln() * mean).round() as u64
    }
}

#[derive(Default)]
struct Measured {
    patient: BTreeSet<ConversationId>,
    waited_ms: BTreeMap<ConversationId, u64>,
    within: [u32; 2],
    all: u32,
}

impl Sink for Measured {
    fn ended(&mut self, _: &Outcome) {}

    fn event(&mut self, _: u64, event: &Event) {
        match event {
            Event::Assigned {
                conversation,
                waited_ms,
                ..
            } => _ = self.waited_ms.insert(*conversation, *waited_ms),
            Event::Conversation(view) if view.phase == Phase::Assigned && self.patient.contains(&view.conversation) => {
                let estimate = view.explanation.as_ref().and_then(|why| why.estimate);
                let (Some(waited_ms), Some(estimate)) = (self.waited_ms.remove(&view.conversation), estimate) else {
                    return;
                };
                // A conversation that was offered immediately says nothing about the estimator.
                if estimate.p90_ms > 0 {
                    self.all += 1;
                    self.within[0] += u32::from(waited_ms <= estimate.p50_ms);
                    self.within[1] += u32::from(waited_ms <= estimate.p90_ms);
                }
            }
            _ => {}
        }
    }
}

fn world(auto_accept: bool) -> World {
    let mut world = World::new(1_000).expect("an empty world");
    let settings = QueueSettings {
        auto_accept,
        offer_timeout_ms: 60_000,
        reopen_window_ms: 0,
        ..QueueSettings::named("all")
    };
    let put = Command::PutQueue { queue: QUEUE, settings };
    world.set_up(put).expect("a valid queue");
    for agent in (1..=AGENTS).map(AgentId) {
        let slot = ChannelCapacity {
            concurrent_max: 1,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        let settings = AgentSettings {
            name: agent.to_string(),
            queues: BTreeMap::from([(QUEUE, Membership::default())]),
            capacity: Capacity {
                total: 1,
                interruptible: 0,
                other_channels: false,
                channels: BTreeMap::from([(Channel("chat".to_owned()), slot)]),
            },
            ..AgentSettings::default()
        };
        world
            .set_up(Command::PutAgent { agent, settings })
            .expect("a valid agent");
        let presence = PresenceChange::Available;
        world
            .set_up(Command::SignIn { agent, presence })
            .expect("a known agent");
    }
    world
}

/// The parameters of a simulated workload: traffic level, priority mix and customer patience.
struct Company {
    /// The incoming work as a fraction of the agents' total capacity. A value above 1 overloads the queue.
    load: f64,
    /// One in every `important` arrivals has a higher priority. If 0, all arrivals have the same priority.
    important: u128,
    patience_ms: f64,
}

/// Runs the workload and returns `(count, [p50, p90])`. `count` is the number of conversations measured. The other
/// values are the fractions, in thousandths, that waited no longer than their P50 and P90 estimates.
fn measure(mut world: World, company: &Company, reply: Option<Reply>) -> (u32, [u32; 2]) {
    let mut draw = Draw(20_261_121);
    let mut measured = Measured::default();
    let mut at_ms = 2_000;
    let mut arrivals = Vec::new();
    for n in 1..=ARRIVALS {
        at_ms += draw.exponential(SERVICE_MS / AGENTS as f64 / company.load);
        let important = company.important > 0 && n % company.important == 1;
        let classification = Classification {
            queues: vec![QUEUE],
            priority: if important { 9 } else { 5 },
            ..Classification::default()
        };
        let mut arrival = Arrival::new(ConversationId(n), Channel("chat".to_owned()), classification);
        arrival.service = Service::Takes(draw.exponential(SERVICE_MS));
        arrival.patience = Patience::Closes(draw.exponential(company.patience_ms));
        arrival.replies = reply.iter().cloned().collect();
        // One in twenty customers never abandons. Only these are measured, because abandonment would hide long waits.
        if n % 20 == 0 && !important {
            arrival.patience = Patience::Endless;
            if n > WARM_UP {
                measured.patient.insert(ConversationId(n));
            }
        }
        let what = InputKind::Arrival(Box::new(arrival));
        arrivals.push(Input { at_ms, what });
    }
    world
        .run(arrivals, &mut measured)
        .expect("the workload is sorted by time");
    let [half, most] = measured.within.map(|within| within * 1_000 / measured.all);
    eprintln!("{} waited: {half} ‰ within P50, {most} ‰ within P90", measured.all);
    (measured.all, [half, most])
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn p50_and_p90_estimates_are_calibrated() {
    let company = Company {
        load: 1.15,
        important: 0,
        patience_ms: PATIENCE_MS,
    };
    let (all, [half, most]) = measure(world(true), &company, None);
    assert!(all > 300, "{all} waited");
    assert!((420..=580).contains(&half), "{half} ‰ are within P50");
    assert!((840..=950).contains(&most), "{most} ‰ are within P90");
}

/// Checks that wait estimates for normal-priority conversations stay accurate when half of all arrivals have a higher
/// priority.
#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn estimates_account_for_overtaking() {
    let company = Company {
        load: 1.0,
        important: 2,
        patience_ms: 4.0 * PATIENCE_MS,
    };
    let (all, [half, most]) = measure(world(true), &company, None);
    assert!(all > 300, "{all} waited");
    assert!((420..=650).contains(&half), "{half} ‰ are within P50");
    assert!((840..=970).contains(&most), "{most} ‰ are within P90");
}

/// Checks that wait estimates include the time that an agent takes to accept an offer, which applies even if an agent
/// is free.
#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn estimates_include_offer_response_time() {
    let company = Company {
        load: 0.6,
        important: 0,
        patience_ms: PATIENCE_MS,
    };
    let reply = Reply {
        after_ms: 5_000,
        declines: None,
    };
    let (all, [_, most]) = measure(world(false), &company, Some(reply));
    assert!(all > 300, "{all} waited");
    assert!(most >= 900, "{most} ‰ are within P90");
}
