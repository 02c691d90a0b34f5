//! Computes the measurements of the reports from the model's results, as `docs/supervisors/reports.md` defines them.

use std::collections::{BTreeMap, BTreeSet};

use engine::measures::ReportMetric as Metric;

use crate::ledger::{HOUR_MS, Queue, Staff, Target, time};
use crate::model::{Conversation, Kind, Model, Scope, Status};

/// How a report is divided into rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum By {
    Total,
    Hour,
    Agent,
    Queue,
    Channel,
    Sla,
}

/// The grouping, the name of the row and the name of the metric. The row is empty for the total and for "none".
pub(crate) type Cell = (By, String, String);

/// The value and the number of conversations of each cell that has any.
pub(crate) type Measurements = BTreeMap<Cell, (Option<f64>, u64)>;

pub(crate) fn cell(by: By, row: &str, metric: Metric) -> Cell {
    (by, row.to_owned(), format!("{metric:?}"))
}

#[derive(Clone, Copy)]
enum Aggregate {
    Sum,
    Mean,
    Percentile(usize),
}

const METRICS: [(Metric, Aggregate); 36] = [
    (Metric::Created, Aggregate::Sum),
    (Metric::Unresolved, Aggregate::Sum),
    (Metric::Messages, Aggregate::Mean),
    (Metric::Transferred, Aggregate::Sum),
    (Metric::BotConversations, Aggregate::Sum),
    (Metric::BotHandoffs, Aggregate::Sum),
    (Metric::BotTime, Aggregate::Mean),
    (Metric::Answered, Aggregate::Sum),
    (Metric::Abandoned, Aggregate::Sum),
    (Metric::ServiceLevel, Aggregate::Mean),
    (Metric::AverageWait, Aggregate::Mean),
    (Metric::WaitP90, Aggregate::Percentile(90)),
    (Metric::LongestWait, Aggregate::Percentile(100)),
    (Metric::FirstResponseTime, Aggregate::Mean),
    (Metric::MedianFirstResponseTime, Aggregate::Percentile(50)),
    (Metric::NextResponseTime, Aggregate::Mean),
    (Metric::HandleTime, Aggregate::Mean),
    (Metric::TalkTime, Aggregate::Mean),
    (Metric::HoldTime, Aggregate::Mean),
    (Metric::WrapUpTime, Aggregate::Mean),
    (Metric::Resolved, Aggregate::Sum),
    (Metric::ResolutionTime, Aggregate::Mean),
    (Metric::ResolutionRate, Aggregate::Mean),
    (Metric::FirstContactResolution, Aggregate::Mean),
    (Metric::Ratings, Aggregate::Sum),
    (Metric::Csat, Aggregate::Mean),
    (Metric::OneStarRatings, Aggregate::Sum),
    (Metric::TwoStarRatings, Aggregate::Sum),
    (Metric::ThreeStarRatings, Aggregate::Sum),
    (Metric::FourStarRatings, Aggregate::Sum),
    (Metric::FiveStarRatings, Aggregate::Sum),
    (Metric::SlaBreached, Aggregate::Sum),
    (Metric::SlaAttainment, Aggregate::Mean),
    (Metric::SlaFirstResponse, Aggregate::Mean),
    (Metric::SlaNextResponse, Aggregate::Mean),
    (Metric::SlaResolution, Aggregate::Mean),
];

/// Returns the metrics that the model computes for a grouping.
pub(crate) fn metrics(by: By) -> Vec<Metric> {
    let all = METRICS.into_iter().map(|(metric, _)| metric);
    all.filter(|metric| by != By::Sla || format!("{metric:?}").starts_with("Sla"))
        .collect()
}

/// One addend of a metric: its conversation, its value, and its share of a mean's denominator.
type Sample = (usize, u64, u64);

pub(crate) fn compute(model: &Model) -> Measurements {
    let mut cells = BTreeMap::<Cell, (Aggregate, Vec<Sample>)>::new();
    for by in [By::Total, By::Hour, By::Agent, By::Queue, By::Channel, By::Sla] {
        for (number, conversation) in model.conversations.iter().enumerate() {
            let mut add = |row: &str, metric: Metric, value: u64, weight: u64| {
                let (_, aggregate) = METRICS.into_iter().find(|(other, _)| *other == metric).unwrap();
                let (_, samples) = cells.entry(cell(by, row, metric)).or_insert((aggregate, Vec::new()));
                samples.push((number, value, weight));
            };
            add_sla(conversation, by, &mut add);
            if by != By::Sla {
                add_results(conversation, by, &mut add);
            }
            if by != By::Sla && !conversation.is_merged {
                add_whole(conversation, by, &mut add);
            }
        }
    }
    let finished = cells
        .into_iter()
        .map(|(cell, (aggregate, samples))| (cell, finish(aggregate, &samples)));
    finished.collect()
}

fn finish(aggregate: Aggregate, samples: &[Sample]) -> (Option<f64>, u64) {
    let conversations: BTreeSet<usize> = samples.iter().map(|sample| sample.0).collect();
    let mut values: Vec<u64> = samples.iter().map(|sample| sample.1).collect();
    values.sort_unstable();
    let sum: u64 = values.iter().sum();
    let weight: u64 = samples.iter().map(|sample| sample.2).sum();
    let value = match aggregate {
        Aggregate::Sum => Some(sum as f64),
        Aggregate::Mean => (weight > 0).then(|| sum as f64 / weight as f64),
        Aggregate::Percentile(percent) => Some(values[(values.len() * percent).div_ceil(100) - 1] as f64),
    };
    (value, conversations.len() as u64)
}

/// Returns the name of the row for a time, an agent, a queue and an SLA policy.
fn row(
    conversation: &Conversation,
    by: By,
    (at_ms, agent, queue): (u64, Option<Staff>, Queue),
    policy: &str,
) -> String {
    match by {
        By::Total => String::new(),
        By::Hour => time(at_ms - at_ms % HOUR_MS),
        By::Agent => agent.map(|agent| format!("{agent:?}")).unwrap_or_default(),
        By::Queue => format!("{queue:?}"),
        By::Channel => conversation.channel.name().to_owned(),
        By::Sla => policy.to_owned(),
    }
}

/// A conversation counts once in each row, and misses a target there if it ever breached it.
fn add_sla(conversation: &Conversation, by: By, add: &mut impl FnMut(&str, Metric, u64, u64)) {
    for (metric, wanted) in [
        (Metric::SlaAttainment, None),
        (Metric::SlaFirstResponse, Some(Target::FirstResponse)),
        (Metric::SlaNextResponse, Some(Target::NextResponse)),
        (Metric::SlaResolution, Some(Target::Resolution)),
    ] {
        let mut rows = BTreeMap::<String, bool>::new();
        for fact in &conversation.facts {
            if let Kind::Sla { target, policy, is_met } = fact.kind
                && wanted.is_none_or(|wanted| wanted == target)
            {
                let row = row(conversation, by, (fact.at_ms, fact.agent, fact.queue), policy);
                *rows.entry(row).or_insert(true) &= is_met;
            }
        }
        for (row, is_met) in rows {
            add(&row, metric, u64::from(is_met), 1);
            if wanted.is_none() && !is_met {
                add(&row, Metric::SlaBreached, 1, 1);
            }
        }
    }
}

fn add_results(conversation: &Conversation, by: By, add: &mut impl FnMut(&str, Metric, u64, u64)) {
    let counted_scope = match by {
        By::Agent | By::Queue => Scope::Queue,
        _ => Scope::Customer,
    };
    for fact in &conversation.facts {
        let row = row(conversation, by, (fact.at_ms, fact.agent, fact.queue), "");
        let (threshold_ms, mut weight) = (fact.queue.threshold_ms(), 1);
        let values: Vec<(Metric, Option<u64>)> = match fact.kind {
            Kind::Answered(scope, _) | Kind::Abandoned(scope, _) if scope != counted_scope => continue,
            Kind::Answered(_, waited_ms) => vec![
                (Metric::Answered, Some(1)),
                (Metric::ServiceLevel, Some(u64::from(waited_ms <= threshold_ms))),
                (Metric::AverageWait, Some(waited_ms)),
                (Metric::WaitP90, Some(waited_ms)),
                (Metric::LongestWait, Some(waited_ms)),
            ],
            Kind::Abandoned(_, waited_ms) => vec![
                (Metric::Abandoned, Some(1)),
                (Metric::ServiceLevel, (waited_ms > threshold_ms).then_some(0)),
                (Metric::LongestWait, Some(waited_ms)),
            ],
            Kind::FirstResponse(ms) => vec![
                (Metric::FirstResponseTime, Some(ms)),
                (Metric::MedianFirstResponseTime, Some(ms)),
            ],
            Kind::NextResponse(ms) => vec![(Metric::NextResponseTime, Some(ms))],
            Kind::BotTime(ms) => vec![(Metric::BotTime, Some(ms))],
            Kind::Assignment { .. } if fact.agent == Some(Staff::Robo) && by != By::Agent => continue,
            Kind::Assignment { work, is_handled } => {
                weight = u64::from(is_handled);
                vec![
                    (Metric::HandleTime, Some(work.talk_ms + work.hold_ms + work.wrap_ms)),
                    (Metric::TalkTime, Some(work.talk_ms)),
                    (Metric::HoldTime, Some(work.hold_ms)),
                    (Metric::WrapUpTime, Some(work.wrap_ms)),
                ]
            }
            Kind::Closure {
                resolution_ms,
                has_reply,
            } => vec![
                (Metric::Resolved, resolution_ms.map(|_| 1)),
                (Metric::ResolutionTime, resolution_ms),
                (
                    Metric::ResolutionRate,
                    Some(u64::from(resolution_ms.is_some() && has_reply)),
                ),
                (
                    Metric::FirstContactResolution,
                    resolution_ms.map(|_| u64::from(conversation.returned_ms <= fact.at_ms)),
                ),
            ],
            Kind::Rating(_) if conversation.is_rating_excluded => continue,
            Kind::Rating(rating) => vec![
                (Metric::Ratings, Some(1)),
                (Metric::Csat, Some(u64::from(rating >= 4))),
                (Metric::OneStarRatings, (rating == 1).then_some(1)),
                (Metric::TwoStarRatings, (rating == 2).then_some(1)),
                (Metric::ThreeStarRatings, (rating == 3).then_some(1)),
                (Metric::FourStarRatings, (rating == 4).then_some(1)),
                (Metric::FiveStarRatings, (rating == 5).then_some(1)),
            ],
            Kind::Sla { .. } => continue,
        };
        for (metric, value) in values {
            if let Some(value) = value {
                add(&row, metric, value, weight);
            }
        }
    }
}

/// Adds the metrics that describe the conversation as it is at the end. They count at its start and in its last queue.
fn add_whole(it: &Conversation, by: By, add: &mut impl FnMut(&str, Metric, u64, u64)) {
    for (metric, agent, counts, value) in [
        (Metric::Created, it.last_assignee, true, 1),
        (Metric::Unresolved, it.last_assignee, it.status != Status::Resolved, 1),
        (Metric::Messages, it.last_assignee, true, it.messages),
        (Metric::Transferred, it.transferred_by, it.transferred_by.is_some(), 1),
        (Metric::BotConversations, Some(Staff::Robo), it.had_bot, 1),
        (Metric::BotHandoffs, Some(Staff::Robo), it.is_handed_off, 1),
    ] {
        if counts {
            add(&row(it, by, (it.started_ms, agent, it.queue), ""), metric, value, 1);
        }
    }
}
