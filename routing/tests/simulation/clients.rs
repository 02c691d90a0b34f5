//! Simulated customers, agents and administrators that send requests and retry until they get a reply.
//!
//! Clients read from replicas that may lag, so their requests are often stale. A request keeps its idempotency key
//! across retries. Some retries arrive long after newer requests from the same client.

use std::collections::BTreeMap;
use std::mem::{Discriminant, discriminant};

use proptest::strategy::{BoxedStrategy, Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use routing::command::{Command, IdempotencyKey, Principal};
use routing::conditions::{Condition, Conditions, Field, Operator};
use routing::event::Receipt;
use routing::ids::{AgentId, CalendarId, CustomerId, Millis};
use routing::rejection::Rejection;
use routing::settings::*;
use routing::state::Tenant;

use super::generators::{self, Act};
use super::oracle::Oracle;

/// The time during which a closed conversation can be reopened, in milliseconds. It is evicted afterward. All
/// simulated queues use this value.
const REOPEN_WINDOW_MS: u64 = 4_000;

/// The status of a request as its client sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Known {
    /// The request has no reply yet.
    Open,
    /// The command was applied.
    Done(Receipt),
    /// The command was rejected.
    Refused(Rejection),
}

/// A client's command, with its idempotency key and retry status.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub key: IdempotencyKey,
    pub command: Command,
    pub attempts: u32,
    pub known: Known,
}

/// All simulated clients and their requests.
#[derive(Debug)]
pub(super) struct Clients {
    pub requests: Vec<Request>,
    numbers: BTreeMap<usize, u64>,
    sent: u64,
    acts: BoxedStrategy<Act>,
    runner: TestRunner,
    /// The kinds of action that are disabled in this run. Disabling some at random lets different runs test different
    /// subsets of actions.
    never: Vec<Discriminant<Act>>,
}

impl Clients {
    /// Creates clients whose actions are determined by `rng`.
    pub(super) fn new(rng: &mut ChaCha8Rng) -> Self {
        let seed: [u8; 32] = rng.random();
        let config = Config {
            failure_persistence: None,
            ..Config::default()
        };
        let runner = TestRunner::new_with_rng(config, TestRng::from_seed(RngAlgorithm::ChaCha, &seed));
        let mut clients = Self {
            requests: Vec::new(),
            numbers: BTreeMap::new(),
            sent: 0,
            acts: generators::act().boxed(),
            runner,
            never: Vec::new(),
        };
        let always = |act: &Act| matches!(act, Act::Start { .. } | Act::SignIn(..) | Act::Accept(..));
        for _ in 0..rng.random_range(0..4) {
            let act = clients.draw();
            if !always(&act) {
                clients.never.push(discriminant(&act));
            }
        }
        clients
    }

    fn draw(&mut self) -> Act {
        loop {
            let act = self.acts.new_tree(&mut self.runner).expect("an act").current();
            if !self.never.contains(&discriminant(&act)) {
                return act;
            }
        }
    }

    /// Returns a random action, biased toward what agents do most: signing in, accepting offers and closing
    /// conversations.
    fn act(&mut self, rng: &mut ChaCha8Rng) -> Act {
        let (which, agent) = (rng.random(), rng.random_range(0..generators::AGENTS));
        match rng.random_range(0..12u8) {
            0 | 1 => Act::Accept(which, false),
            2 => Act::SignIn(agent, 2),
            3 => Act::Presence(agent, 2),
            4 => Act::Close(which, 2),
            _ => self.draw(),
        }
    }

    /// Creates a random request based on `tenant` and returns its index, or `None` if the action has no suitable
    /// target.
    pub(super) fn want(
        &mut self,
        tenant: &Tenant,
        at_ms: Millis,
        rng: &mut ChaCha8Rng,
        oracle: &mut Oracle,
    ) -> Option<usize> {
        let so_far = self.requests.len();
        let mut command = match rng.random_ratio(1, 40) {
            true => policy(tenant, at_ms, rng),
            false => self.act(rng).command(tenant, so_far, at_ms)?,
        };
        match &mut command {
            Command::PutQueue { settings, .. } => calmed(settings),
            Command::PostMessage { conversation, body, .. }
            | Command::PostNote { conversation, body, .. }
            | Command::PostWhisper { conversation, body, .. }
            | Command::StartConversation {
                conversation,
                message: Some(body),
                ..
            } => {
                self.sent += 1;
                body.text = format!("words {}", self.sent);
                oracle.sends(&body.text, *conversation);
            }
            _ => {}
        }
        let who = rng.random_range(0..7usize);
        let number = self.numbers.entry(who).or_default();
        // Skip some numbers, as if the client had dropped a request before sending it.
        *number += 1 + u64::from(rng.random_ratio(1, 20));
        let key = IdempotencyKey {
            principal: match who {
                0 | 1 => Principal::Customer(CustomerId(format!("c{who}"))),
                2 | 3 => Principal::Agent(AgentId(200 + who as u128)),
                _ => Principal::Admin("desk".to_owned()),
            },
            instance: who as u64 % 5,
            number: *number,
        };
        self.requests.push(Request {
            key,
            command,
            attempts: 0,
            known: Known::Open,
        });
        Some(so_far)
    }

    /// Returns the indexes of the requests that have no reply yet.
    pub(super) fn open(&self) -> impl Iterator<Item = usize> + '_ {
        let open = self.requests.iter().enumerate();
        open.filter(|(_, request)| request.known == Known::Open)
            .map(|(at, _)| at)
    }
}

/// Adapts the property tests' queue settings to the simulation. It shortens the reopening window so that a
/// conversation's whole lifecycle fits into one run. It also delays escalations and backup agents, so that offers stay
/// more frequent than queue moves.
fn calmed(settings: &mut QueueSettings) {
    settings.reopen_window_ms = REOPEN_WINDOW_MS;
    for step in &mut settings.escalations {
        if let EscalateWhen::WaitedMs(ms) = &mut step.when {
            *ms *= 8;
        }
    }
    for ring in &mut settings.rings {
        if let RingOpens::AfterMs(ms) = &mut ring.opens {
            *ms *= 3;
        }
    }
}

/// Returns the commands that create the tenant and its initial configuration.
pub(super) fn setting_up() -> impl Iterator<Item = Command> {
    let name = "simulation".to_owned();
    let settings = generators::setting_up().into_iter().map(|mut command| {
        if let Command::PutQueue { settings, .. } = &mut command {
            calmed(settings);
        }
        command
    });
    let routing = Command::PutRouting {
        settings: routing_settings(),
    };
    [Command::PutTenant { name }, routing].into_iter().chain(settings)
}

/// Returns the default routing settings, except that closed conversations are evicted within a run.
fn routing_settings() -> RoutingSettings {
    RoutingSettings {
        evict_after_ms: REOPEN_WINDOW_MS,
        ..RoutingSettings::default()
    }
}

/// Returns a random administrative change to a queue, a calendar, the cross-queue strategy or the whole policy.
fn policy(tenant: &Tenant, at_ms: Millis, rng: &mut ChaCha8Rng) -> Command {
    let calendar = CalendarId(u128::from(rng.random_range(1..3u8)));
    let queue = generators::queue(rng.random_range(0..generators::QUEUES));
    match rng.random_range(0..6u8) {
        0 => Command::PutCalendar {
            calendar,
            given: hours(calendar, at_ms, rng),
        },
        1 => Command::PutRouting {
            settings: RoutingSettings {
                cross_queue: [
                    CrossQueue::PriorityThenAge,
                    CrossQueue::StrictRank,
                    CrossQueue::LongestWait,
                    CrossQueue::EarliestDeadline,
                    CrossQueue::FixedQueueRatio,
                ][rng.random_range(0..5)],
                ..routing_settings()
            },
        },
        2 => {
            let mut policy = tenant.policy();
            if let Some(settings) = policy.queues.get_mut(&queue) {
                settings.offer_timeout_ms = rng.random_range(100..3_000);
                settings.auto_accept = rng.random_ratio(1, 4);
            }
            let calendar = policy.calendars.contains_key(&calendar).then_some(calendar);
            policy.slas = slas(calendar, rng);
            Command::ActivatePolicy {
                policy: Box::new(policy),
                expected: rng.random_bool(0.8).then(|| tenant.policy_version()),
                by: Principal::Admin("desk".to_owned()),
                note: "faster".to_owned(),
            }
        }
        _ => {
            let n = rng.random_range(0..generators::QUEUES);
            let mut settings = generators::queue_settings(n, rng.random());
            settings.order = order(rng);
            settings.assignment_method = [
                AssignmentMethod::FewestHandledToday,
                AssignmentMethod::FixedOrder,
                AssignmentMethod::WeightedRandom,
                AssignmentMethod::LeastSlowdown,
                AssignmentMethod::LeastSkilled,
            ][rng.random_range(0..5)];
            if tenant.calendars().any(|(id, ..)| id == calendar) {
                settings.calendar = Some(calendar);
                settings.when_closed = match rng.random_range(0..3u8) {
                    0 => WhenClosed::Reject,
                    1 => WhenClosed::Wait,
                    _ => WhenClosed::MoveQueue(generators::queue(n + 1)),
                };
            }
            Command::PutQueue {
                queue: generators::queue(n),
                settings,
            }
        }
    }
}

/// Returns a policy for high priorities, and usually one for the rest, with targets that expire within a run.
fn slas(calendar: Option<CalendarId>, rng: &mut ChaCha8Rng) -> Vec<SlaPolicy> {
    let mut slas = vec![SlaPolicy::named("urgent")];
    slas[0].conditions = Conditions::all([Condition::new(Field::Priority, Operator::AtLeast, [6])]);
    slas.extend(rng.random_ratio(3, 4).then(|| SlaPolicy::named("standard")));
    for sla in &mut slas {
        sla.first_response_ms = Some(rng.random_range(100..3_000));
        sla.next_response_ms = rng.random_bool(0.7).then(|| rng.random_range(100..2_000));
        sla.periodic_update_ms = sla.next_response_ms.map(|ms| 2 * ms);
        sla.resolution_ms = Some(rng.random_range(1_000..10_000));
        sla.calendar = calendar.filter(|_| rng.random_bool(0.5));
    }
    slas
}

fn order(rng: &mut ChaCha8Rng) -> Order {
    match rng.random_range(0..5u8) {
        4 => Order::NearestSlaBreach,
        0 => Order::StrictPriority,
        1 => Order::LinearAging { step_ms: 400 },
        2 => Order::AccumulatingPriority {
            rates: [1, 1, 1, 2, 2, 3, 3, 4, 5, 8],
        },
        _ => Order::EarliestDeadline {
            targets_ms: [0, 0, 9_000, 8_000, 7_000, 6_000, 5_000, 4_000, 3_000, 500],
        },
    }
}

/// Returns a calendar that opens and closes four times, at intervals of up to 1.5 s, starting around `at_ms`.
fn hours(calendar: CalendarId, at_ms: Millis, rng: &mut ChaCha8Rng) -> Calendar {
    let mut from_ms = at_ms.saturating_sub(500);
    let hours = (0..4).map(|_| {
        let opens_ms = from_ms + rng.random_range(1..900);
        let to_ms = opens_ms + rng.random_range(1..1_500);
        from_ms = to_ms + 1;
        OpenHours {
            from_ms: opens_ms,
            to_ms,
        }
    });
    let hours: Vec<_> = hours.collect();
    Calendar {
        settings: CalendarSettings {
            name: format!("calendar {calendar}"),
            time_zone: "UTC".to_owned(),
            ..CalendarSettings::default()
        },
        covered_until_ms: from_ms,
        hours,
        ..Calendar::default()
    }
}
