//! Reads past traffic from the rows of the interval KPIs.

use std::collections::BTreeMap;
use std::ops::Range;

use engine::query;
use engine::reports::{Grouping, ReportLine, ReportQuery};
use planning::forecast::VolumeObservation;
use routing::ids::{Channel, Millis, QueueId};
use routing::report::QUARTER_HOUR_MS;
use runtime::problem::Problem;

use crate::workspace::Workspace;

/// The period of the first query, about three weeks. It is halved whenever a report has too many lines.
const WINDOW_MS: u64 = 2_048 * QUARTER_HOUR_MS;

/// Returns the quarter hours with traffic, in order.
pub(super) async fn load(
    workspace: &Workspace,
    mut range: Range<Millis>,
) -> Result<BTreeMap<(QueueId, Channel), Vec<VolumeObservation>>, Problem> {
    let (mut series, mut window_ms) = (BTreeMap::<_, Vec<_>>::new(), WINDOW_MS);
    while !range.is_empty() {
        let until_ms = range.end.min(range.start + window_ms);
        let report = ReportQuery {
            from_ms: range.start,
            until_ms,
            by: Grouping {
                interval: true,
                queue: true,
                channel: true,
                ..Grouping::default()
            },
            ..ReportQuery::default()
        };
        match workspace.state.query(workspace.tenant, query::Report(report)).await {
            Err(problem) if problem.code == "too_large" && window_ms > QUARTER_HOUR_MS => window_ms /= 2,
            lines => {
                for (key, observation) in lines?.into_iter().filter_map(observation) {
                    series.entry(key).or_default().push(observation);
                }
                range.start = until_ms;
            }
        }
    }
    Ok(series)
}

fn observation(ReportLine { key, metrics, .. }: ReportLine) -> Option<((QueueId, Channel), VolumeObservation)> {
    let observation = VolumeObservation {
        start_ms: key.interval_ms?,
        contacts: metrics.offered().try_into().unwrap_or(u32::MAX),
        handled: metrics.work.handled.try_into().unwrap_or(u32::MAX),
        // A paused conversation uses no capacity, so hold time is left out.
        total_handle_seconds: (metrics.work.talk_ms as f64 + metrics.work.wrap_ms as f64) / 1_000.0,
    };
    (observation.contacts > 0 || observation.handled > 0).then_some(((key.queue??, key.channel?), observation))
}
