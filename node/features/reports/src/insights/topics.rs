//! What customers write about, and how that changes.

use std::cmp::Reverse;

use engine::AppState;
use engine::measures::{ReportMetric, Selection};
use engine::query::Opening;
use nlu::clustering::Granularity;
use protocol::access::Identity;
use routing::ids::ConversationId;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::questions::{Analysis, Group, InsightCoverage, first_question};
use crate::calendar::CalendarInterval;
use crate::period::{Period, ReportComparison};

/// The fewest conversations, in both periods together, that make a topic.
const TOPIC_SIZE_MIN: usize = 3;
/// The two-sided 1% point of the normal distribution. At 5%, a list of 100 topics would show five false trends.
const SIGNIFICANT_Z: f64 = 2.576;

/// The topics of a period's conversations.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct TopicReport {
    /// The topics, most frequent first.
    topics: Vec<ConversationTopic>,
    /// The period's conversations whose question belongs to no topic, latest first.
    other: Vec<ConversationId>,
    /// The IANA time zone of the dates and intervals.
    time_zone: String,
    /// The length of the series' intervals.
    interval: CalendarInterval,
    /// The start of each interval, in Unix milliseconds.
    starts_ms: Vec<u64>,
    /// What was analyzed.
    coverage: InsightCoverage,
}

/// A group of conversations that began with similar questions.
#[derive(Debug, Serialize, ToSchema)]
struct ConversationTopic {
    /// A phrase that is typical of the topic. It is not a stable identifier.
    label: String,
    /// Up to five questions, most typical first.
    examples: Vec<String>,
    /// The conversations that started in each interval of the period, latest first.
    series: Vec<Vec<ConversationId>>,
    /// The number of conversations in `series`.
    count: usize,
    /// The conversations of the previous period, latest first.
    previous: Vec<ConversationId>,
    /// How the count changed, or `null` if the previous period has no questions at all.
    trend: Option<TopicTrend>,
}

/// The direction of a change. It is `steady` unless both the count and the share changed significantly, at the 1% level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum TopicTrend {
    Rising,
    Steady,
    Falling,
}

/// The current period's share of both periods, by length and by number of questions.
type Exposures = [f64; 2];

/// Compares two Poisson counts by the conditional test of Przyborowski and Wilenski (1940), in its normal approximation.
///
/// The rate must change both per day and per question. Otherwise growth would make every topic rise, and one incident
/// would make all other topics fall.
fn trend(current: usize, previous: usize, exposures: Exposures) -> TopicTrend {
    let [by_time, by_volume] = exposures.map(|share| {
        let expected = (current + previous) as f64 * share;
        (current as f64 - expected) / (expected * (1.0 - share)).sqrt()
    });
    if by_time >= SIGNIFICANT_Z && by_volume >= SIGNIFICANT_Z {
        TopicTrend::Rising
    } else if by_time <= -SIGNIFICANT_Z && by_volume <= -SIGNIFICANT_Z {
        TopicTrend::Falling
    } else {
        TopicTrend::Steady
    }
}

fn topic(group: &Group, starts_ms: &[u64], exposures: Option<Exposures>) -> ConversationTopic {
    let (mut series, mut previous) = (vec![Vec::new(); starts_ms.len()], Vec::new());
    for opening in group.conversations() {
        let started = starts_ms.partition_point(|start_ms| *start_ms <= opening.started_at_ms);
        series[..started].last_mut().unwrap_or(&mut previous).push(opening.id);
    }
    let count = series.iter().map(Vec::len).sum();
    ConversationTopic {
        label: group.label.clone(),
        examples: group.examples(),
        trend: exposures.map(|exposures| trend(count, previous.len(), exposures)),
        series,
        count,
        previous,
    }
}

pub(super) async fn report(
    state: &AppState,
    identity: &Identity,
    period: Period,
    selection: Selection,
) -> Result<TopicReport, Problem> {
    let interval = period.default_interval();
    let starts_ms = period.starts(interval)?;
    let earlier = period.comparison(ReportComparison::Previous).map(|earlier| Selection {
        from_ms: earlier.from_ms,
        until_ms: earlier.until_ms,
        ..selection.clone()
    });
    let length = |selection: &Selection| selection.until_ms.saturating_sub(selection.from_ms) as f64;
    let time_share = earlier
        .as_ref()
        .map(|earlier| length(&selection) / (length(&selection) + length(earlier)));
    let analysis = Analysis {
        selections: earlier.into_iter().chain([selection]).collect(),
        metric: ReportMetric::Created,
        question: first_question,
        granularity: Granularity::Topic,
    };
    let (groups, coverage) = analysis.run(state, identity).await?;
    let is_current = |opening: &Opening| opening.started_at_ms >= period.from_ms;
    let all: Vec<&Opening> = groups.iter().flat_map(Group::conversations).collect();
    let current = all.iter().filter(|one| is_current(one)).count();
    let exposures = time_share
        .filter(|_| current < all.len())
        .map(|share| [share, current as f64 / all.len() as f64]);
    let (large, small) = groups.split_at(groups.partition_point(|group| group.conversations().len() >= TOPIC_SIZE_MIN));
    let mut topics: Vec<ConversationTopic> = large.iter().map(|group| topic(group, &starts_ms, exposures)).collect();
    topics.sort_by_key(|topic| Reverse(topic.count));
    let mut other: Vec<&Opening> = small
        .iter()
        .flat_map(Group::conversations)
        .filter(|one| is_current(one))
        .collect();
    other.sort_by_key(|opening| Reverse(opening.started_at_ms));
    Ok(TopicReport {
        topics,
        other: other.into_iter().map(|opening| opening.id).collect(),
        time_zone: period.zone.iana_name().unwrap_or("UTC").to_owned(),
        interval,
        starts_ms,
        coverage,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chance_and_overall_volume_are_not_trends() {
        assert_eq!(trend(6, 2, [0.5; 2]), TopicTrend::Steady);
        assert_eq!(trend(60, 20, [0.5; 2]), TopicTrend::Rising);
        assert_eq!(trend(0, 8, [0.5; 2]), TopicTrend::Falling);
        assert_eq!(trend(60, 20, [0.5, 0.75]), TopicTrend::Steady);
        assert_eq!(trend(40, 40, [0.5, 0.75]), TopicTrend::Steady);
    }
}
