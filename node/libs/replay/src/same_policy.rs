//! Tests that replaying a trace under its original policy reproduces the original metrics.
//!
//! A simulated contact center runs for two hours and exercises every conversation action. Its transcripts are converted
//! to a trace, which is then replayed. When you add an action, add a case to [`everything`].

use std::collections::BTreeMap;
use std::sync::Arc;

use routing::command::{Command, PresenceChange, Principal, Role, Schedule, ScheduleUntil, TransferTarget};
use routing::event::{AgentItemKind, ConversationView, Entry, Event};
use routing::ids::{AgentId, CalendarId, Channel, ConversationId, Millis, QueueId};
use routing::settings::{
    AgentSettings, Calendar, CalendarSettings, Capacity, ChannelCapacity, Classification, Membership, Policy,
    QueueSettings, WeeklyHours,
};
use routing::simulation::{
    Arrival, End, Input, InputKind, Outcome, Patience, Reply, Service, Sink, Step, StepAction, World,
};
use routing::state::Tenant;
use routing::util::random::SplitMix64;
use routing::view::Presence;

use super::metrics::{Collector, Queues, RunMetrics, recorded};
use super::people::People;
use super::simulation::{recorded_plan, simulate};
use super::trace::{HistoryConversation, Setting, TRACE_FORMAT, Trace};

const SUPPORT: QueueId = QueueId(1);
const SALES: QueueId = QueueId(2);
const OFFICE: CalendarId = CalendarId(3);
const AGENTS: u128 = 8;
/// The agent who receives transfers and consultation requests. They have ample capacity and belong to no queue.
const EXPERT: AgentId = AgentId(99);
/// The start of the simulated period: Thursday, January 8, 1970, 09:00 UTC.
const FROM_MS: Millis = (7 * 24 + 9) * HOUR_MS;
const HOUR_MS: u64 = 3_600_000;
const LASTS_MS: u64 = 2 * HOUR_MS;
/// How long agents take to answer an offer, in milliseconds.
const ACCEPT_MS: u64 = 2_000;

/// A test case: its name, and a function that configures how a simulated conversation is handled.
type Treatment = (&'static str, fn(&mut Arrival));

/// Returns a test case for each way of handling a conversation. Step delays are in seconds.
fn everything() -> Vec<Treatment> {
    use StepAction::{Closes, HandsOver, Joins, Leaves, Pauses, Reopens, Resumes, Snoozes, Transfers};
    const LATER: StepAction = Snoozes {
        for_ms: 600_000,
        keep_age: false,
    };
    vec![
        ("served", |_| {}),
        ("paused", |a| {
            a.story = steps(&[(20, Pauses), (400, Resumes), (20, Closes)])
        }),
        ("paused twice", |a| {
            a.story = steps(&[(5, Pauses), (200, Resumes), (5, Pauses), (300, Resumes), (9, Closes)]);
        }),
        ("transferred to a queue", |a| {
            a.story = steps(&[(30, Transfers(TransferTarget::Queue(SALES))), (50, Closes)]);
        }),
        ("transferred to an agent", |a| {
            let (agent, wait_ms) = (EXPERT, 30_000);
            a.story = steps(&[(30, Transfers(TransferTarget::Agent { agent, wait_ms })), (40, Closes)]);
        }),
        ("warm transfer", |a| {
            let (agent, role) = (EXPERT, Role::Consult);
            a.story = steps(&[(20, Joins { agent, role }), (15, HandsOver { agent }), (40, Closes)]);
        }),
        ("a conference", |a| {
            let (agent, role) = (EXPERT, Role::Conference);
            a.story = steps(&[(20, Joins { agent, role }), (30, Leaves { agent }), (10, Closes)]);
        }),
        ("snoozed by its agent", |a| {
            a.story = steps(&[(15, LATER), (45, Closes)])
        }),
        ("reopened", |a| {
            a.story = steps(&[(40, Closes), (900, Reopens), (30, Closes)])
        }),
        ("declined", |a| {
            a.replies.insert(
                0,
                Reply {
                    after_ms: ACCEPT_MS,
                    declines: Some("busy".to_owned()),
                },
            );
        }),
        ("scheduled", |a| {
            let at_ms = FROM_MS + HOUR_MS;
            let until = ScheduleUntil::At { at_ms };
            a.schedule = Some(Schedule { until, keep_age: false });
        }),
        ("abandoned", |a| a.patience = Patience::Closes(1_000)),
    ]
}

fn steps(all: &[(u64, StepAction)]) -> Vec<Step> {
    let step = |(after_s, what): &(u64, StepAction)| Step {
        after_ms: after_s * 1_000,
        what: what.clone(),
    };
    all.iter().map(step).collect()
}

fn policy() -> Policy {
    let queue = |name: &str| QueueSettings {
        calendar: Some(OFFICE),
        offer_timeout_ms: 20_000,
        reoffer_delay_ms: 60_000,
        sla_threshold_ms: 10_000,
        reopen_window_ms: HOUR_MS,
        ..QueueSettings::named(name)
    };
    // Closed for the last ten minutes.
    let settings = CalendarSettings {
        name: "office".to_owned(),
        time_zone: "UTC".to_owned(),
        weekly: vec![WeeklyHours {
            weekday: 4,
            from_minute: 8 * 60,
            to_minute: 10 * 60 + 50,
        }],
        exceptions: Vec::new(),
    };
    let calendar = Calendar {
        settings,
        ..Calendar::default()
    };
    let mut policy = Policy {
        queues: BTreeMap::from([(SUPPORT, queue("support")), (SALES, queue("sales"))]),
        calendars: BTreeMap::from([(OFFICE, calendar)]),
        ..Policy::default()
    };
    policy::calendars::prepare(&mut policy, None, FROM_MS).expect("the calendar is valid");
    policy
}

fn agents() -> Vec<(AgentId, Arc<AgentSettings>)> {
    let agent = |id: AgentId| {
        let most = if id == EXPERT { 50 } else { 1 };
        let chat = ChannelCapacity {
            concurrent_max: most,
            cost: 1,
            exclusive: false,
            interruptible: false,
        };
        let settings = AgentSettings {
            name: id.to_string(),
            queues: if id == EXPERT {
                BTreeMap::new()
            } else {
                Membership::plain([SUPPORT, SALES])
            },
            capacity: Capacity {
                total: most.into(),
                channels: BTreeMap::from([(Channel("chat".to_owned()), chat)]),
                interruptible: 0,
                other_channels: false,
            },
            disconnect_grace_ms: 30_000,
            ..AgentSettings::default()
        };
        (id, Arc::new(settings))
    };
    (1..=AGENTS).map(AgentId).chain([EXPERT]).map(agent).collect()
}

/// The results of the original simulation: the history that a real cluster would have stored, and the metrics measured
/// directly.
struct RecordedRun {
    entries: BTreeMap<ConversationId, Vec<Entry>>,
    archived: Vec<ConversationView>,
    presences: Vec<(AgentId, Millis, Presence)>,
    really: Collector,
}

impl Sink for RecordedRun {
    fn ended(&mut self, outcome: &Outcome) {
        // Rejected conversations have no transcript, so a trace cannot contain them.
        if !matches!(outcome.end, End::Refused(_)) {
            self.really.ended(outcome);
        }
    }

    fn stood(&mut self, from_ms: Millis, until_ms: Millis, tenant: &Tenant) {
        self.really.stood(from_ms, until_ms, tenant);
    }

    fn event(&mut self, at_ms: Millis, event: &Event) {
        match event {
            Event::Entry(entry) => self.entries.entry(entry.conversation).or_default().push(entry.clone()),
            Event::Archived { view, .. } => self.archived.push((**view).clone()),
            Event::Restored { conversation, .. } => self.archived.retain(|view| view.conversation != *conversation),
            Event::Agent(item) => {
                if let AgentItemKind::Presence { presence } = &item.kind {
                    self.presences.push((item.agent, at_ms, presence.clone()));
                }
            }
            _ => {}
        }
    }
}

fn workload(of: &[Treatment]) -> Vec<Input> {
    let mut inputs = Vec::new();
    let mut act = |at_ms, command| {
        let what = InputKind::Command(Box::new(command));
        inputs.push(Input { at_ms, what });
    };
    for (agent, _) in agents() {
        let presence = PresenceChange::Available;
        act(FROM_MS, Command::SignIn { agent, presence });
    }
    // Two agents take a lunch break. A third signs out with conversations still assigned.
    for agent in [AgentId(1), AgentId(2)] {
        let away = PresenceChange::Away("lunch".to_owned());
        act(FROM_MS + HOUR_MS / 2, Command::SetPresence { agent, presence: away });
        let presence = PresenceChange::Available;
        act(FROM_MS + HOUR_MS, Command::SetPresence { agent, presence });
    }
    act(FROM_MS + HOUR_MS * 3 / 2, Command::SignOut { agent: AgentId(3) });
    let mut numbers = SplitMix64::new(20_261_217);
    let mut at_ms = FROM_MS + 1_000;
    for n in 0.. {
        at_ms += 2_000 + numbers.below(18_000);
        if at_ms >= FROM_MS + LASTS_MS {
            break;
        }
        let classification = Classification {
            queues: vec![SUPPORT],
            priority: 5,
            ..Classification::default()
        };
        let channel = Channel("chat".to_owned());
        let mut arrival = Arrival::new(ConversationId(n as u128 + 1), channel, classification);
        arrival.service = Service::Takes(20_000 + numbers.below(60_000));
        arrival.replies = vec![
            Reply {
                after_ms: ACCEPT_MS,
                declines: None,
            };
            8
        ];
        arrival.wrap_up_ms = Some(0);
        of[n % of.len()].1(&mut arrival);
        let what = InputKind::Arrival(Box::new(arrival));
        inputs.push(Input { at_ms, what });
    }
    inputs.sort_by_key(|input| input.at_ms);
    inputs
}

/// Simulates the test cases and returns three sets of metrics to compare: measured directly, computed from the exported
/// history, and measured by replaying that history.
fn three_times(of: &[Treatment]) -> [RunMetrics; 3] {
    let mut world = World::new(FROM_MS).expect("the simulation starts");
    let policy = Box::new(policy());
    let activate = Command::ActivatePolicy {
        policy: policy.clone(),
        expected: None,
        by: Principal::Admin("test".to_owned()),
        note: String::new(),
    };
    world.set_up(activate).expect("the policy is valid");
    for (agent, settings) in agents() {
        let settings = AgentSettings::clone(&settings);
        world
            .set_up(Command::PutAgent { agent, settings })
            .expect("the agent is valid");
    }
    let until_ms = FROM_MS + LASTS_MS;
    let mut kept = RecordedRun {
        entries: BTreeMap::new(),
        archived: Vec::new(),
        presences: Vec::new(),
        really: Collector::new(Queues::of(&policy), FROM_MS, until_ms),
    };
    world.run(workload(of), &mut kept).expect("the simulation succeeds");
    let mut views = kept.archived;
    views.extend(world.tenant().expect("the tenant exists").conversations(None));
    let traced = views.iter().filter_map(|view| {
        view.ended_at_ms?;
        let entries = kept.entries.get(&view.conversation).map_or(&[][..], |all| all);
        Some(HistoryConversation::of(view, entries))
    });
    let mut conversations: Vec<_> = traced.collect();
    conversations.sort_by_key(|one| (one.started_at_ms, one.conversation));
    let trace = Trace {
        kaiwa_trace: TRACE_FORMAT,
        tenant: "acme".to_owned(),
        from_ms: FROM_MS,
        until_ms,
        setting: Setting {
            policy,
            agents: agents(),
        },
        presences: kept.presences,
        conversations,
    };
    let people = People::of(&trace.conversations);
    let again = simulate(
        &trace,
        &people,
        &recorded_plan(&trace).expect("the plan is valid"),
        ACCEPT_MS,
    )
    .expect("the simulation succeeds");
    [kept.really.finish("really".to_owned()), recorded(&trace), again]
}

fn same(what: &str, of: &[Treatment]) {
    let [really, recorded, again] = three_times(of);
    let of_all = |metrics: &RunMetrics| {
        let (all, level) = (&metrics.all, metrics.all.service_level().unwrap_or(1.0));
        (level, all.asa_ms as f64 / 1_000.0, all.abandonment().unwrap_or(0.0))
    };
    let (was, reported, is) = (of_all(&really), of_all(&recorded), of_all(&again));
    let summary =
        format!("{what}: (service level, ASA, abandonment) actual {was:?}, recorded {reported:?}, replayed {is:?}");
    eprintln!("{summary}; occupancy {:?} and {:?}", really.occupancy, again.occupancy);
    for other in [reported, is] {
        assert!((was.0 - other.0).abs() <= 0.02, "{summary}");
        assert!((was.1 - other.1).abs() <= 0.5 + was.1 / 50.0, "{summary}");
        assert!((was.2 - other.2).abs() <= 0.01, "{summary}");
    }
    let busy = really.occupancy.zip(again.occupancy).map(|(was, is)| (was - is).abs());
    assert!(
        busy.is_some_and(|off| off <= 0.02),
        "{summary}; occupancy {:?} and {:?}",
        really.occupancy,
        again.occupancy
    );
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn replay_reproduces_metrics_for_each_action() {
    for one in everything() {
        same(one.0, &[one, ("served", |_| {})]);
    }
}

#[test]
fn replay_reproduces_metrics_for_mixed_workload() {
    same("everything", &everything());
}
