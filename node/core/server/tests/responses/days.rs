//! Compares the node with the model on generated days, and checks that the comparison finds known bugs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::Range;

use routing::report::Metrics;

use crate::generator::generate;
use crate::ledger::{Action, Channel, Content, MINUTE_MS, Queue, Rule, Run, START_MS, Sender, Staff, Step, time};
use crate::measurements::{self, By, Cell, Measurements, cell};
use crate::model::Model;
use crate::node::{Node, agent_id, queue_id, routing_policy, shared_kpis};
use crate::{FAILPOINTS, block_on};

/// The seeds of an ordinary test run. Any range of this length is expected to cover everything.
const DEFAULT_SEEDS: Range<u64> = 0..16;
/// The number of differences that a failure lists.
const DIFFERENCES_MAX: usize = 25;
/// The first step of a conversation in a scripted test.
const EMAIL: Action = Action::Start {
    channel: Channel::Email,
    queue: Queue::Support,
    has_message: true,
};

/// The actions and situations that must occur, besides a run of each rule.
const COVERAGE: [&str; 36] = [
    "Start",
    "StartOutbound",
    "Text by Customer",
    "File by Customer",
    "Text by Staff(Aiko)",
    "File by Staff(Aiko)",
    "Text by Staff(Sue)",
    "File by Staff(Sue)",
    "Note by Staff(Sue)",
    "Text by Staff(Robo)",
    "File by Staff(Robo)",
    "Text by ApiKey",
    "Assign",
    "Transfer",
    "RequestHuman",
    "Move",
    "SetPriority",
    "SetPending",
    "Snooze",
    "Wake",
    "Resolve",
    "Close",
    "Leave",
    "MergeInto",
    "Rate",
    "AnswerSurvey",
    "SetRatingExcluded",
    "abandoned",
    "assigned and unanswered at night",
    "customer came back",
    "handoff after a bot's reply",
    "merge of a breach",
    "merge of a deadline",
    "rating replaced",
    "reopened by staff",
    "undo",
];

/// Fails with the keys whose values differ. `sides` names the two maps.
fn compare<K: Ord + Debug, V: PartialEq + Debug>(sides: [&str; 2], maps: [&BTreeMap<K, V>; 2]) -> Result<(), String> {
    let ([left_name, right_name], [left, right]) = (sides, maps);
    let keys: BTreeSet<&K> = left.keys().chain(right.keys()).collect();
    let lines: Vec<String> = (keys.into_iter().map(|key| (key, left.get(key), right.get(key))))
        .filter(|(_, left, right)| left != right)
        .map(|(key, left, right)| format!("  {key:?}: {left_name} {left:?}, {right_name} {right:?}"))
        .collect();
    match lines.len() {
        0 => Ok(()),
        count => Err(format!(
            "{count} differences:\n{}",
            lines[..count.min(DIFFERENCES_MAX)].join("\n")
        )),
    }
}

/// Compares the properties that the model needs to follow a conversation, so that a failure names the step at fault.
fn compare_conversations(model: &Model, node: &Node) -> Result<(), String> {
    for (number, it) in model.conversations.iter().enumerate() {
        let Some(view) = node.view(number) else { continue };
        let status = format!("{:?}", it.status);
        let expected = (status, it.assignee.map(agent_id), Some(queue_id(it.queue)), it.priority);
        let actual = (format!("{:?}", view.status), view.assignee, view.queue, view.priority);
        if expected != actual {
            return Err(format!(
                "#{number} is {expected:?} in the model and {actual:?} on the node"
            ));
        }
    }
    Ok(())
}

fn count_runs(runs: &[Run]) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for (at_ms, number, rule) in runs {
        *counts
            .entry(format!("{} #{number} runs of {rule:?}", time(*at_ms)))
            .or_default() += 1;
    }
    counts
}

/// Returns the measurements that the interval KPIs must repeat. They have no row for conversations without an agent.
fn shared_measurements(reports: &Measurements) -> BTreeMap<Cell, f64> {
    let shared = shared_kpis(&Metrics::default()).map(|(metric, _)| cell(By::Total, "", metric).2);
    let mut measurements = BTreeMap::new();
    for (key, (value, _)) in reports {
        let (by, row, metric) = key;
        if shared.contains(metric) && (*by != By::Agent || !row.is_empty()) {
            measurements.extend(value.map(|value| (key.clone(), value)));
        }
    }
    measurements
}

/// Checks that a tag which all conversations have has the KPIs of the whole tenant.
async fn compare_tag(node: &Node) -> Result<(), String> {
    if !node.tags {
        return Ok(());
    }
    let values = |metrics: Metrics| {
        let shared = shared_kpis(&metrics).map(|(metric, value)| (format!("{metric:?}"), value));
        let (mut values, visits) = (BTreeMap::from(shared), metrics.visits);
        // A tag's longest wait is only an upper bound.
        values.remove("LongestWait");
        values.insert("Offered".to_owned(), Some(visits.arrived as f64));
        values.insert("Snoozed".to_owned(), Some(visits.snoozed as f64));
        values.insert("Canceled".to_owned(), Some(visits.canceled as f64));
        values
    };
    let (total, of_tag) = (node.total_kpis(false).await?, node.total_kpis(true).await?);
    compare(["total", "tag"], [&values(total), &values(of_tag)])
}

async fn replay(ledger: &[Step], model: &mut Model, node: &mut Node) -> Result<(), String> {
    for step in ledger {
        model.apply(*step);
        let result = node.step(*step).await.and_then(|()| compare_conversations(model, node));
        result.map_err(|error| format!("at {step}: {error}"))?;
    }
    let (runs, reports, kpis) = (node.runs().await?, node.reports().await?, node.kpis().await?);
    let results = [
        compare(["model", "node"], [&count_runs(&model.runs), &count_runs(&runs)]),
        compare(["model", "report"], [&measurements::compute(model), &reports]),
        compare(["report", "KPI"], [&shared_measurements(&reports), &kpis]),
        compare_tag(node).await,
    ];
    let errors: Vec<String> = results.into_iter().filter_map(Result::err).collect();
    match errors.is_empty() {
        true => Ok(()),
        false => Err(errors.join("\n")),
    }
}

/// Lists each conversation's steps, followed by its results in the model and, if it is in memory, on the node.
fn describe(ledger: &[Step], model: &Model, node: &mut Node) -> String {
    let mut lines = Vec::new();
    for (number, conversation) in model.conversations.iter().enumerate() {
        let steps = ledger
            .iter()
            .filter(|step| step.conversation == number || step.action == Action::MergeInto(number));
        lines.extend(steps.map(Step::to_string));
        for fact in &conversation.facts {
            let (at, agent, queue, kind) = (time(fact.at_ms), fact.agent, fact.queue, fact.kind);
            lines.push(format!("  model: {kind:?} for {agent:?} in {queue:?}, counted at {at}"));
        }
        let id = node.id(number);
        if let Some(summary) = node.read(|tenant| tenant.summary(id)) {
            for (at_ms, _, kind) in summary.results.iter() {
                lines.push(format!("  node: {kind:?}, recorded at {}", time(at_ms)));
            }
        }
        lines.push(String::new());
    }
    lines.join("\n")
}

/// Runs one seed, and returns the name of each action, rule run and situation in it.
fn run(seed: u64) -> Result<Vec<String>, String> {
    let (ledger, mut model) = (generate(seed), Model::default());
    block_on(async {
        let mut node = Node::new(routing_policy()).await;
        (node.evicts, node.tags) = (seed % 2 == 1, seed % 4 >= 2);
        let result = replay(&ledger, &mut model, &mut node).await;
        result.map_err(|error| {
            let command = "cargo test -p kaiwa-server --test responses days::the_node";
            let (ledger, next) = (describe(&ledger, &model, &mut node), seed + 1);
            format!("{ledger}\nseed {seed}: {error}\nto reproduce: KAIWA_SIMULATION_SEEDS={seed}..{next} {command}")
        })
    })?;
    let actions = ledger.iter().map(|step| match step.action {
        Action::Post(sender, content) => format!("{content:?} by {sender:?}"),
        action => format!("{action:?}")
            .chars()
            .take_while(char::is_ascii_alphabetic)
            .collect(),
    });
    let runs = model.runs.iter().map(|(.., rule)| format!("rule {rule:?}"));
    let situations = model
        .conversations
        .iter()
        .flat_map(|conversation| &conversation.situations);
    Ok(actions
        .chain(runs)
        .chain(situations.map(|name| (*name).to_owned()))
        .collect())
}

fn seeds() -> Range<u64> {
    let Ok(range) = std::env::var("KAIWA_SIMULATION_SEEDS") else {
        return DEFAULT_SEEDS;
    };
    let (start, end) = range.split_once("..").expect("a range such as 100..200");
    start.parse().unwrap()..end.parse().unwrap()
}

#[test]
fn the_node_agrees_with_the_model() {
    let _shared = FAILPOINTS.read();
    let (mut counts, mut failures) = (BTreeMap::<String, u64>::new(), Vec::new());
    for seed in seeds() {
        match run(seed) {
            Ok(names) => names.into_iter().for_each(|name| *counts.entry(name).or_default() += 1),
            Err(failure) => failures.push(failure),
        }
        // A few failures help to tell their causes apart.
        if failures.len() == 3 {
            break;
        }
    }
    assert!(failures.is_empty(), "\n{}", failures.join("\n\n"));
    eprintln!("{counts:#?}");
    if seeds().count() >= DEFAULT_SEEDS.count() {
        let rules = Rule::ALL.map(|rule| format!("rule {rule:?}"));
        let required = COVERAGE.map(str::to_owned).into_iter().chain(rules);
        let missing: Vec<String> = required.filter(|name| !counts.contains_key(name)).collect();
        assert!(missing.is_empty(), "these never occurred: {missing:?}");
    }
}

#[test]
fn a_merge_keeps_the_longer_wait_if_the_target_was_assigned_before_its_customer_wrote() {
    assert_agreement(&[
        (1, 0, Action::StartOutbound(Sender::ApiKey, Queue::Sales)),
        (2, 1, EMAIL),
        (5, 0, Action::Assign(Staff::Bert)),
        (8, 0, Action::Post(Sender::Customer, Content::Text)),
        (10, 1, Action::MergeInto(0)),
        (11, 0, Action::Post(Sender::Staff(Staff::Bert), Content::Text)),
        (12, 0, Action::Idle),
    ]);
}

#[test]
fn a_customer_who_leaves_an_answered_and_assigned_target_does_not_abandon_the_merged_wait() {
    assert_agreement(&[
        (1, 0, EMAIL),
        (2, 0, Action::Assign(Staff::Aiko)),
        (3, 0, Action::Post(Sender::Staff(Staff::Aiko), Content::Text)),
        (4, 1, EMAIL),
        (5, 1, Action::MergeInto(0)),
        (6, 0, Action::Leave),
        (12, 0, Action::Idle),
    ]);
}

#[test]
fn a_customer_who_leaves_after_a_transfer_abandons_that_wait_despite_a_merge() {
    assert_agreement(&[
        (1, 0, EMAIL),
        (2, 0, Action::Assign(Staff::Aiko)),
        (3, 0, Action::Post(Sender::Staff(Staff::Aiko), Content::Text)),
        (4, 1, EMAIL),
        (5, 1, Action::Resolve),
        (6, 1, Action::MergeInto(0)),
        (7, 0, Action::Transfer(Queue::Sales)),
        (8, 0, Action::Assign(Staff::Bert)),
        (9, 0, Action::Leave),
        (15, 0, Action::Idle),
    ]);
}

/// Asserts that the node agrees with the model on `steps`, each of which is a minute, a conversation and an action.
fn assert_agreement(steps: &[(u64, usize, Action)]) {
    let _shared = FAILPOINTS.read();
    let ledger = steps.iter().map(|&(minute, conversation, action)| Step {
        at_ms: START_MS + minute * MINUTE_MS,
        conversation,
        action,
    });
    let ledger: Vec<Step> = ledger.collect();
    block_on(async {
        let mut node = Node::new(routing_policy()).await;
        replay(&ledger, &mut Model::default(), &mut node).await.unwrap();
    });
}

/// Asserts that a seed fails with the failpoint `bug`, and passes without it.
fn assert_found(bug: &str) {
    let _exclusive = FAILPOINTS.write();
    fail::cfg(bug, "return").unwrap();
    let found = DEFAULT_SEEDS.into_iter().find(|seed| run(*seed).is_err());
    fail::remove(bug);
    let seed = found.unwrap_or_else(|| panic!("no seed found {bug}"));
    if let Err(failure) = run(seed) {
        panic!("the seed also fails without {bug}:\n{failure}");
    }
}

#[test]
fn known_bug_bot_reply_is_a_response() {
    assert_found("routing::bot_reply_is_a_response");
}

#[test]
fn known_bug_merge_drops_results() {
    assert_found("routing::merge_drops_results");
}

#[test]
fn known_bug_night_counts() {
    assert_found("routing::night_counts");
}
