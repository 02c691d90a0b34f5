//! Aggregates conversations into a report's totals, rows and series.

use std::collections::BTreeMap;

use foldhash::HashMap;
use policy::resources::ReportDimension;
use routing::ids::{ConversationId, Millis};
use runtime::limits::REPORT_LINES_MAX;
use serde::{Deserialize, Serialize};

use super::context::{Context, Sample, Selection};
use super::facts::Facts;
use super::metric::{Aggregate, Measure, ReportMetric, backlog_sample};

/// Returns the values of measures in total, by group and by interval.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct MeasureConversations {
    /// The conversations to measure.
    pub selection: Selection,
    /// The measures. Every list of measurements in the output has this order.
    pub measures: Vec<Measure>,
    /// The dimension of the rows, or `None` for no rows.
    pub by: Option<ReportDimension>,
    /// The ascending starts of the series' intervals, in Unix milliseconds.
    pub starts_ms: Vec<Millis>,
}

/// One number of a report.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Measurement {
    /// The value, or `None` if it is undefined, like the mean of nothing.
    pub value: Option<f64>,
    /// The number of conversations that it was computed from.
    pub conversations: u64,
}

/// The output of [`MeasureConversations`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Measurements {
    /// The measurements of all selected conversations.
    pub total: Vec<Measurement>,
    /// The measurements of each group that has a conversation, by key.
    pub rows: BTreeMap<String, Vec<Measurement>>,
    /// The measurements of each interval.
    pub series: Vec<Vec<Measurement>>,
    /// The current names of the rows' agents or queues, by key.
    pub names: BTreeMap<String, String>,
    /// The number of the measured conversations' orders, by currency.
    pub currencies: BTreeMap<String, u64>,
    /// Whether conversations may be missing, because the index is being rebuilt or cannot read some of them.
    pub incomplete: bool,
}

#[derive(Clone, Default)]
struct Accumulator {
    /// The number of conversations, each of which can add several samples.
    count: u64,
    latest: Option<ConversationId>,
    sum: f64,
    weight: f64,
    cost: f64,
    /// Kept only for percentiles.
    values: Vec<f64>,
}

impl Accumulator {
    fn finish(mut self, aggregate: Aggregate) -> Measurement {
        let value = match aggregate {
            Aggregate::Sum => Some(self.sum),
            Aggregate::Mean | Aggregate::Percentile(_) if self.weight == 0.0 => None,
            Aggregate::Mean => Some(self.sum / self.weight),
            Aggregate::PerCost => (self.cost > 0.0).then(|| self.sum / self.cost),
            Aggregate::Percentile(percent) => {
                let rank = (self.values.len() * percent).div_ceil(100);
                Some(*self.values.select_nth_unstable_by(rank - 1, f64::total_cmp).1)
            }
        };
        Measurement {
            value,
            conversations: self.count,
        }
    }
}

pub(crate) struct Tally {
    request: MeasureConversations,
    context: Context,
    total: Vec<Accumulator>,
    rows: HashMap<String, Vec<Accumulator>>,
    series: Vec<Vec<Accumulator>>,
    currencies: BTreeMap<String, u64>,
}

impl Tally {
    pub(crate) fn new(request: MeasureConversations, context: Context) -> Self {
        let total = vec![Accumulator::default(); request.measures.len()];
        Self {
            series: vec![total.clone(); request.starts_ms.len()],
            total,
            rows: HashMap::default(),
            currencies: BTreeMap::new(),
            request,
            context,
        }
    }

    pub(crate) fn add(&mut self, facts: &Facts) {
        let (request, context, mut is_measured) = (&self.request, &self.context, false);
        for (column, measure) in request.measures.iter().enumerate() {
            let add_to = |row: &mut [Accumulator], sample: &Sample<'_>| {
                let cell = &mut row[column];
                cell.count += u64::from(cell.latest.replace(facts.id) != Some(facts.id));
                cell.sum += sample.value;
                cell.weight += sample.weight;
                match measure.metric.aggregate() {
                    Aggregate::Percentile(_) => cell.values.push(sample.value),
                    Aggregate::PerCost => cell.cost += context.cost(facts),
                    Aggregate::Sum | Aggregate::Mean => {}
                }
            };
            let is_level = measure.metric == ReportMetric::Backlog;
            measure.sample(facts, context, None, |sample| {
                is_measured = true;
                add_to(&mut self.total, &sample);
                let started = request.starts_ms.partition_point(|start_ms| *start_ms <= sample.at_ms);
                if let Some(point) = self.series[..started].last_mut().filter(|_| !is_level) {
                    add_to(point, &sample);
                }
            });
            if is_level {
                // Only the intervals between the start and the last closure are looked at.
                let started = (request.starts_ms).partition_point(|start_ms| *start_ms <= facts.started_at_ms);
                for (index, point) in self.series.iter_mut().enumerate().skip(started.saturating_sub(1)) {
                    let next_ms = request.starts_ms.get(index + 1).copied();
                    let end_ms = next_ms.unwrap_or(request.selection.until_ms);
                    if facts.closed_at_ms.is_some_and(|closed_ms| closed_ms < end_ms) {
                        break;
                    }
                    if let Some(sample) = backlog_sample(facts, context, end_ms) {
                        add_to(point, &sample);
                    }
                }
            }
            let Some(dimension) = request.by else { continue };
            let rows = &mut self.rows;
            measure.sample(facts, context, request.by, |sample| {
                context.for_each_key(facts, dimension, &sample, |key| {
                    if let Some(row) = rows.get_mut(key) {
                        add_to(row, &sample);
                    } else if rows.len() <= REPORT_LINES_MAX {
                        // One row beyond the limit is enough to fail the report.
                        let mut row = vec![Accumulator::default(); request.measures.len()];
                        add_to(&mut row, &sample);
                        rows.insert(key.to_owned(), row);
                    }
                });
            });
        }
        if is_measured {
            for (currency, _) in &facts.orders {
                *self.currencies.entry(currency.clone()).or_default() += 1;
            }
        }
    }

    /// Spreads the fixed costs over the series by time instead of by volume, because they also accrue on quiet days.
    fn spread_fixed_costs(&mut self) {
        let (selection, starts_ms) = (&self.request.selection, &self.request.starts_ms);
        let (rates, period_ms) = (
            &selection.costs,
            selection.until_ms.saturating_sub(selection.from_ms).max(1),
        );
        for (column, measure) in self.request.measures.iter().enumerate() {
            let sign: f64 = match measure.metric {
                ReportMetric::Cost | ReportMetric::CostPerContact => 1.0,
                ReportMetric::ReturnOnInvestment => -1.0,
                _ => continue,
            };
            let set_fixed = |cell: &mut Accumulator, fixed: f64| {
                let difference = fixed - rates.overhead * cell.count as f64;
                cell.sum += sign * difference;
                cell.cost += difference;
            };
            let fixed = rates.overhead * self.total[column].count as f64 + rates.unallocated;
            set_fixed(&mut self.total[column], fixed);
            for (index, point) in self.series.iter_mut().enumerate() {
                let end_ms = starts_ms.get(index + 1).copied().unwrap_or(selection.until_ms);
                let share = end_ms.saturating_sub(starts_ms[index]) as f64 / period_ms as f64;
                set_fixed(&mut point[column], fixed * share);
            }
        }
    }

    pub(crate) fn finish(mut self) -> Measurements {
        self.spread_fixed_costs();
        let measures = &self.request.measures;
        let finish = |row: Vec<Accumulator>| -> Vec<Measurement> {
            let cells = row.into_iter().zip(measures);
            cells
                .map(|(cell, measure)| cell.finish(measure.metric.aggregate()))
                .collect()
        };
        Measurements {
            total: finish(self.total),
            rows: self.rows.into_iter().map(|(key, row)| (key, finish(row))).collect(),
            series: self.series.into_iter().map(finish).collect(),
            currencies: self.currencies,
            ..Measurements::default()
        }
    }
}
