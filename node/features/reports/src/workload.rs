//! The workload report. Agents' time belongs to no conversation, so it comes from the KPIs per 15-minute interval.

mod intervals;

use engine::measures::{MeasureConversations, Measurement, Measurements, Selection};
use engine::reports::{Grouping, Intervals, ReportQuery};
use engine::{AppState, query};
use policy::resources::ReportDimension;
use routing::ids::TenantId;
use routing::report::{Metrics, Ratio};
use runtime::problem::Problem;

pub(crate) use self::intervals::IntervalList;
use crate::labels::label;
use crate::model::{ReportColumn, ReportUnit};

type Formula = fn(&Metrics) -> Ratio;

const HEADLINES: usize = 4;
const ONLINE_TIME: &str = "online_time";
const METRICS: [(&str, ReportUnit, Formula); 6] = [
    ("occupancy", ReportUnit::Percent, Metrics::occupancy),
    (ONLINE_TIME, ReportUnit::Duration, |sums| {
        Ratio::new(sums.time.signed_in_ms, 1_u8)
    }),
    ("busy_time", ReportUnit::Duration, |sums| {
        Ratio::new(sums.time.handling_ms, 1_u8)
    }),
    ("idle_time", ReportUnit::Duration, |sums| {
        Ratio::new(sums.time.idle_ms, 1_u8)
    }),
    ("concurrency", ReportUnit::Number, Metrics::concurrency),
    ("offer_acceptance", ReportUnit::Percent, Metrics::offer_acceptance),
];

pub(crate) fn columns(language: &str) -> Vec<ReportColumn> {
    let columns = METRICS
        .into_iter()
        .enumerate()
        .map(|(index, (key, unit, _))| ReportColumn {
            key: key.to_owned(),
            label: label(language, &format!("metric.{key}")),
            definition: label(language, &format!("definition.{key}")),
            unit,
            currency: None,
            higher_is_better: None,
            headline: index < HEADLINES,
        });
    columns.collect()
}

fn values(sums: &Metrics) -> Vec<Measurement> {
    let ratios = METRICS.into_iter().map(|(.., formula)| formula(sums));
    ratios
        .map(|Ratio { of, all }| Measurement {
            value: (all > 0).then(|| of as f64 / all as f64),
            conversations: 0,
        })
        .collect()
}

fn unsupported() -> Problem {
    Problem::bad_request(
        "bad_parameter",
        "the workload report can only be grouped and filtered by an agent's ID or a team",
    )
}

/// Returns the query for the KPIs of a selection, by interval.
fn kpi_query(selection: Selection) -> Result<ReportQuery, Problem> {
    let mut kpis = ReportQuery {
        from_ms: selection.from_ms,
        until_ms: selection.until_ms,
        // Within a queue scope, only a report by agent includes agents' time.
        by: Grouping {
            interval: true,
            agent: !selection.queues.is_all(),
            ..Grouping::default()
        },
        scope: selection.queues,
        ..ReportQuery::default()
    };
    for (dimension, key) in selection.filters {
        match dimension {
            ReportDimension::Agent => kpis.agent = Some(key.parse().map_err(|_| unsupported())?),
            ReportDimension::Team if !key.contains(Selection::OR) => kpis.team = Some(key),
            _ => return Err(unsupported()),
        }
    }
    Ok(kpis)
}

pub(crate) async fn measure(
    state: &AppState,
    tenant: TenantId,
    request: MeasureConversations,
) -> Result<Measurements, Problem> {
    let MeasureConversations {
        selection,
        by,
        starts_ms,
        ..
    } = request;
    let mut kpis = ReportQuery {
        intervals: Intervals::StartingAt(starts_ms.clone()),
        ..kpi_query(selection)?
    };
    let (mut total, mut series) = (Metrics::default(), vec![Metrics::default(); starts_ms.len()]);
    for line in state.query(tenant, query::Report(kpis.clone())).await? {
        total.add(&line.metrics);
        if let Ok(index) = starts_ms.binary_search(&line.key.interval_ms.unwrap_or(0)) {
            series[index].add(&line.metrics);
        }
    }
    let mut measured = Measurements {
        total: values(&total),
        series: series.iter().map(values).collect(),
        ..Measurements::default()
    };
    kpis.by = Grouping::default();
    match by {
        None => return Ok(measured),
        Some(ReportDimension::Agent) => kpis.by.agent = true,
        Some(ReportDimension::Team) => kpis.by.team = true,
        Some(_) => return Err(unsupported()),
    }
    for line in state.query(tenant, query::Report(kpis)).await? {
        let key = line
            .key
            .agent
            .map(|agent| agent.to_string())
            .or(line.key.team)
            .unwrap_or_default();
        measured.names.extend(line.name.map(|name| (key.clone(), name)));
        measured.rows.insert(key, values(&line.metrics));
    }
    Ok(measured)
}
