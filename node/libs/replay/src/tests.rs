use std::collections::BTreeMap;
use std::sync::Arc;

use routing::command::Value;
use routing::event::CloseOutcome;
use routing::ids::{AgentId, CalendarId, Channel, ConversationId, QueueId};
use routing::settings::{
    AgentSettings, Calendar, CalendarSettings, Capacity, ChannelCapacity, Classification, Membership, Policy,
    Preference, QueueSettings, Rule, WeeklyHours,
};
use routing::view::Presence;

use super::imported::{Assumptions, infer};
use super::metrics::{RunMetrics, recorded};
use super::people::People;
use super::simulation::{plan_from_file, recorded_plan, simulate, simulate_until};
use super::trace::{HistoryConversation, ImportedReply, Setting, TRACE_FORMAT, Trace};
use super::{plot, table, waits};
use policy::calendars::build;
use policy::rules::split_draw;

const SUPPORT: QueueId = QueueId(1);
const MINUTE_MS: u64 = 60_000;

fn agent(name: &str, queue: QueueId) -> Arc<AgentSettings> {
    let chat = ChannelCapacity {
        concurrent_max: 1,
        cost: 1,
        exclusive: false,
        interruptible: false,
    };
    Arc::new(AgentSettings {
        name: name.to_owned(),
        queues: Membership::plain([queue]),
        capacity: Capacity {
            total: 1,
            channels: BTreeMap::from([(Channel("chat".to_owned()), chat)]),
            interruptible: 0,
            other_channels: false,
        },
        disconnect_grace_ms: 30_000,
        ..AgentSettings::default()
    })
}

fn policy(names: &[(&str, QueueId)]) -> Policy {
    Policy {
        queues: names
            .iter()
            .map(|(name, id)| (*id, QueueSettings::named(name)))
            .collect(),
        ..Policy::default()
    }
}

/// Returns a trace with one available agent, one arrival per minute and a handling time of three minutes. Every third
/// customer abandons after four minutes.
fn trace() -> Trace {
    let conversations = (0..60_u64).map(|n| {
        let left = n % 3 == 2;
        let started_at_ms = (n + 10) * MINUTE_MS;
        let wait_ms = if left { 4 * MINUTE_MS } else { n * 1_000 };
        HistoryConversation {
            conversation: ConversationId(u128::from(n) + 1),
            channel: Channel("chat".to_owned()),
            started_at_ms,
            rule: None,
            entered: Some(SUPPORT),
            priority: 5,
            required: Vec::new(),
            preferred: Vec::new(),
            selectors: Vec::new(),
            attributes: BTreeMap::new(),
            unverified: Default::default(),
            tags: Default::default(),
            answered_at_ms: (!left).then_some(started_at_ms + wait_ms),
            ended_at_ms: Some(started_at_ms + wait_ms + if left { 0 } else { 3 * MINUTE_MS }),
            outcome: Some(if left {
                CloseOutcome::Abandoned
            } else {
                CloseOutcome::Answered
            }),
            served_ms: if left { 0 } else { 3 * MINUTE_MS },
            waited_ms: None,
            story: Vec::new(),
            schedule: None,
            offers_failed: 0,
            imported_replies: Vec::new(),
        }
    });
    Trace {
        kaiwa_trace: TRACE_FORMAT,
        tenant: "acme".to_owned(),
        from_ms: 10 * MINUTE_MS,
        until_ms: 70 * MINUTE_MS,
        setting: Setting {
            policy: Box::new(policy(&[("support", SUPPORT)])),
            agents: vec![
                (AgentId(1), agent("mia", SUPPORT)),
                (AgentId(2), agent("noor", SUPPORT)),
            ],
        },
        // Noor signs out before the period starts.
        presences: vec![
            (AgentId(2), 5, Presence::Available),
            (AgentId(1), 5, Presence::Available),
            (AgentId(2), 6, Presence::Offline),
        ],
        conversations: conversations.collect(),
    }
}

#[test]
fn recorded_metrics_match_the_trace() {
    let metrics = recorded(&trace());
    assert_eq!(
        (metrics.all.offered, metrics.all.answered, metrics.all.abandoned),
        (60, 40, 20)
    );
    assert_eq!(metrics.all.longest_ms, 4 * MINUTE_MS);
    assert_eq!(metrics.queues["support"], metrics.all);
    assert_eq!(metrics.quarters.iter().map(|(_, offered, ..)| offered).sum::<u64>(), 60);
}

#[test]
fn reclassifying_with_same_policy_preserves_splits_and_preferences() {
    const PILOT: QueueId = QueueId(2);
    let mut trace = trace();
    let part = |queue| Classification {
        queues: vec![queue],
        priority: 5,
        preferred_agent: (queue == PILOT).then_some(Preference {
            agent: AgentId(1),
            wait_ms: MINUTE_MS,
        }),
        ..Classification::default()
    };
    let mut policy = policy(&[("support", SUPPORT), ("pilot", PILOT)]);
    policy.rules.push(Rule {
        name: "pilot".to_owned(),
        conditions: Default::default(),
        when: "true".to_owned(),
        parts: vec![(2, part(SUPPORT)), (1, part(PILOT))],
    });
    for of in &mut trace.conversations {
        let second = split_draw(of.conversation) % 3 == 2;
        (of.rule, of.entered) = (Some("pilot".to_owned()), Some(if second { PILOT } else { SUPPORT }));
    }
    *trace.setting.policy = policy.clone();
    let both = Membership::plain([SUPPORT, PILOT]);
    for (_, settings) in &mut trace.setting.agents {
        Arc::make_mut(settings).queues = both.clone();
    }
    let people = People::of(&trace.conversations);
    let run = |plan| simulate(&trace, &people, &plan, 0).expect("the simulation succeeds");
    let was = run(recorded_plan(&trace).expect("the plan is valid"));
    let (plan, lost) = plan_from_file(&trace, "the same", policy, Vec::new()).expect("the plan is valid");
    assert_eq!(lost, Vec::<String>::new());
    let again = run(plan);
    assert_eq!((&again.waits_ms, &again.queues), (&was.waits_ms, &was.queues));
    assert!(was.queues["pilot"].offered > 10, "{:?}", was.queues["pilot"]);
}

#[test]
fn replay_is_deterministic_and_follows_recorded_presence() {
    let trace = trace();
    let people = People::of(&trace.conversations);
    let run = || {
        simulate(&trace, &people, &recorded_plan(&trace).expect("the plan is valid"), 0)
            .expect("the simulation succeeds")
    };
    let (first, again) = (run(), run());
    assert_eq!(first.waits_ms, again.waits_ms);
    assert_eq!(first.all, again.all);
    assert_eq!(first.all.offered, 60);
    assert_eq!(first.agents.len(), 1, "noor is signed out");
    // One agent can handle 20 conversations per hour, but 60 arrive.
    assert!(first.all.answered < 40, "{:?}", first.all);
    assert!(
        first.occupancy.is_some_and(|share| share > 0.95),
        "{:?}",
        first.occupancy
    );
}

#[test]
fn alternative_policy_gets_the_same_arrivals() {
    let trace = trace();
    let people = People::of(&trace.conversations);
    let before = simulate(&trace, &people, &recorded_plan(&trace).expect("the plan is valid"), 0)
        .expect("the simulation succeeds");
    // A queue length limit rejects customers who would otherwise have abandoned.
    let mut short = policy(&[("support", QueueId(9)), ("other", QueueId(8))]);
    if let Some(queue) = short.queues.get_mut(&QueueId(9)) {
        queue.length_max = 1;
    }
    // Give the queue the trace's ID, as callers do by matching names.
    let support = short.queues.remove(&QueueId(9)).expect("the queue exists");
    short.queues.insert(SUPPORT, support);
    let (plan, lost) = plan_from_file(&trace, "short", short, Vec::new()).expect("the plan is valid");
    assert_eq!(lost, Vec::<String>::new());
    let after = simulate(&trace, &people, &plan, 0).expect("the simulation succeeds");
    assert_eq!(after.all.offered, before.all.offered);
    assert!(after.all.turned_away > 0 && before.all.turned_away == 0);
    assert!(
        after.all.longest_ms < before.all.longest_ms,
        "{:?} {:?}",
        after.all,
        before.all
    );

    let runs: Vec<RunMetrics> = vec![recorded(&trace), before, after];
    let text = table::table(&runs);
    for word in [
        "recorded",
        "current policy",
        "short",
        "service level",
        "── support",
        "Jain",
    ] {
        assert!(text.contains(word), "{word} is not in\n{text}");
    }
    let picture = plot::svg("acme", &runs).expect("the chart renders");
    assert!(picture.starts_with("<svg") && picture.contains("short"));
}

#[test]
fn business_hours_are_recomputed_for_the_trace_period() {
    const OFFICE: CalendarId = CalendarId(7);
    // The trace starts on Thursday, January 1, 1970, at 09:10 in Tokyo.
    let office = CalendarSettings {
        name: "office".to_owned(),
        time_zone: "Asia/Tokyo".to_owned(),
        weekly: vec![WeeklyHours {
            weekday: 4,
            from_minute: 9 * 60,
            to_minute: 9 * 60 + 30,
        }],
        exceptions: Vec::new(),
    };
    let with = |calendar: Calendar| {
        let mut policy = policy(&[("support", SUPPORT)]);
        if let Some(queue) = policy.queues.get_mut(&SUPPORT) {
            queue.calendar = Some(OFFICE);
        }
        policy.calendars.insert(OFFICE, calendar);
        policy
    };
    // The calendar was saved after the period, so its computed hours do not cover the period.
    let mut trace = trace();
    let saved = build(&office, trace.until_ms).expect("the calendar is valid");
    assert!(saved.hours.iter().all(|hours| hours.from_ms >= trace.until_ms));
    *trace.setting.policy = with(saved);
    // A calendar from a file has weekly hours but no computed intervals.
    let of_a_file = Calendar {
        settings: office,
        ..Calendar::default()
    };
    let people = People::of(&trace.conversations);
    let (by_file, _) = plan_from_file(&trace, "file", with(of_a_file), Vec::new()).expect("the plan is valid");
    for plan in [recorded_plan(&trace).expect("the plan is valid"), by_file] {
        let metrics = simulate(&trace, &people, &plan, 0).expect("the simulation succeeds");
        let in_time = trace
            .conversations
            .iter()
            .filter(|one| one.started_at_ms < 30 * MINUTE_MS);
        let in_time = in_time.count() as u64;
        assert_eq!((metrics.all.offered, in_time), (60, 20), "{}", plan.name);
        // Arrivals after closing time are rejected. Earlier ones are answered or abandoned.
        assert_eq!(
            metrics.all.turned_away,
            60 - in_time,
            "{}: {:?}",
            plan.name,
            metrics.all
        );
        assert_eq!(metrics.queues["support"].offered, in_time, "{}", plan.name);
    }
}

#[test]
fn new_rule_applies_to_conversations_that_used_the_fallback() {
    let (trace, sales) = (trace(), QueueId(5));
    let mut new = policy(&[("support", SUPPORT), ("sales", sales)]);
    let to_sales = Classification {
        queues: vec![sales],
        ..Classification::default()
    };
    new.rules = vec![Rule {
        name: "all".to_owned(),
        conditions: Default::default(),
        when: "true".to_owned(),
        parts: vec![(1, to_sales)],
    }];
    let (plan, _) = plan_from_file(&trace, "new", new, Vec::new()).expect("the plan is valid");
    let people = People::of(&trace.conversations);
    assert_eq!(
        simulate(&trace, &people, &plan, 0)
            .expect("the simulation succeeds")
            .queues["sales"]
            .offered,
        60
    );
    let late = simulate_until(&trace, &people, &plan, 0, Some(std::time::Instant::now()));
    assert_eq!(
        late.unwrap_err().to_string(),
        "new: the simulation took too long and was aborted"
    );
}

#[test]
fn an_unverified_attribute_is_not_trusted() {
    let (mut trace, sales) = (trace(), QueueId(5));
    for (n, one) in trace.conversations.iter_mut().enumerate() {
        one.attributes.insert("staff.vip".to_owned(), Value::Bool(true));
        one.unverified.extend((n >= 7).then(|| "staff.vip".to_owned()));
    }
    let to = |queue| Classification {
        queues: vec![queue],
        ..Classification::default()
    };
    let rule = |name: &str, when: &str, queue| Rule {
        name: name.to_owned(),
        conditions: Default::default(),
        when: when.to_owned(),
        parts: vec![(1, to(queue))],
    };
    let mut new = policy(&[("support", SUPPORT), ("sales", sales)]);
    new.rules = vec![rule("vip", "has(trusted.vip)", sales), rule("rest", "true", SUPPORT)];
    let (plan, _) = plan_from_file(&trace, "new", new, Vec::new()).expect("the plan is valid");
    let metrics = simulate(&trace, &People::of(&trace.conversations), &plan, 0).expect("the simulation succeeds");
    assert_eq!(metrics.queues["sales"].offered, 7);
}

#[test]
fn message_conditions_hold_only_in_the_recorded_rule() {
    use routing::conditions::{Condition, Conditions, Field, Operator};

    let (mut trace, sales) = (trace(), QueueId(5));
    for conversation in &mut trace.conversations[..7] {
        conversation.rule = Some("quotes".to_owned());
    }
    let to_sales = Classification {
        queues: vec![sales],
        ..Classification::default()
    };
    let rule = |name: &str, operator| Rule {
        name: name.to_owned(),
        conditions: Conditions::all([Condition::new(Field::Message, operator, ["quote"])]),
        when: String::new(),
        parts: vec![(1, to_sales.clone())],
    };
    let mut new = policy(&[("support", SUPPORT), ("sales", sales)]);
    new.rules = vec![
        rule("quotes", Operator::Contains),
        rule("others", Operator::NotContains),
    ];
    let (plan, _) = plan_from_file(&trace, "new", new, Vec::new()).expect("the plan is valid");
    let outcome = simulate(&trace, &People::of(&trace.conversations), &plan, 0).expect("the simulation succeeds");
    assert_eq!(outcome.queues["sales"].offered, 7);
}

#[test]
fn agents_of_missing_queues_are_reported() {
    let (plan, lost) =
        plan_from_file(&trace(), "new", policy(&[("sales", QueueId(5))]), Vec::new()).expect("the plan is valid");
    assert_eq!(lost.len(), 2);
    assert_eq!(
        lost[0],
        "agent mia is a member of queue support, which is not defined in new"
    );
    assert!(plan.agents.iter().all(|(_, settings)| settings.queues.is_empty()));
}

#[test]
fn trace_round_trips_through_json() {
    let trace = trace();
    let text = serde_json::to_string(&trace).expect("the trace serializes");
    assert_eq!(
        serde_json::from_str::<Trace>(&text).expect("the trace deserializes"),
        trace
    );
}

#[test]
fn urgent_imported_email_overtakes_the_backlog_of_an_inferred_shift() {
    // Three emails arrive before a former agent's shift, who answers them in order, although the last is urgent.
    let mut trace = trace();
    trace.presences.clear();
    trace.conversations.truncate(4);
    for (n, one) in (0..).zip(&mut trace.conversations) {
        one.channel = Channel("email".to_owned());
        one.outcome = Some(CloseOutcome::Answered);
        one.attributes.insert(
            protocol::attribute::reserved::EXTERNAL_ID.to_owned(),
            Value::Text(n.to_string()),
        );
        one.priority = if n == 2 { 9 } else { 5 };
        let (at_ms, by) = ((35 + 5 * n) * MINUTE_MS, "Kim".to_owned());
        one.imported_replies
            .extend((n < 3).then_some(ImportedReply { at_ms, by }));
    }
    let assumptions = Assumptions {
        reply_ms: 5 * MINUTE_MS,
        shift_gap_ms: 60 * MINUTE_MS,
    };
    trace.setting.agents.clear();
    let inference = infer(&mut trace, assumptions).unwrap();
    let mut plan = recorded_plan(&trace).unwrap();
    inference.limit_capacity(&mut plan);
    let (before, after) = (
        recorded(&trace),
        simulate(&trace, &People::of(&trace.conversations), &plan, 0).unwrap(),
    );

    let minutes = |run: &RunMetrics| run.answered.values().map(|ms| ms / MINUTE_MS).collect::<Vec<_>>();
    assert_eq!(
        (minutes(&before), minutes(&after)),
        (vec![20, 24, 28], vec![25, 29, 18])
    );
    let groups = waits::compare(&trace, &before, &after);
    assert_eq!((groups["priority 9"].shorter, groups["priority 5"].longer), (1, 2));
}
