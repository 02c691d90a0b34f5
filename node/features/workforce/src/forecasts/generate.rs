//! The job that computes a forecast.

use engine::service::records::Batch;
use planning::forecast::{
    ForecastError, ForecastMethod, ForecastOptions, HISTORY_DAYS_MAX, HISTORY_DAYS_MIN, SeriesForecast, forecast,
};
use planning::{Control, LocalDate};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::campaigns::{Replies, expected_replies};
use super::stored::{ForecastWarning, ForecastWarningKind, Overview};
use crate::adjustments::ForecastAdjustments;
use crate::catalog::PlanSummary;
use crate::compute::{Computation, Failure, unusable};
use crate::history::{self, HistorySource, Series};
use crate::period::{date_at, midnight_ms};
use crate::settings::{self, Configuration};
use crate::workspace::Workspace;

/// The most intervals of all series together: 18 weeks of quarter hours for 82 series.
const INTERVALS_MAX: usize = 1_000_000;

/// The parameters of a new forecast.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ForecastRequest {
    /// A label.
    #[serde(default)]
    #[schema(max_length = 200)]
    name: String,
    /// The first day. Only earlier history is used, so a day in the past shows how accurate a forecast would have been.
    start: LocalDate,
    /// The number of days.
    #[schema(minimum = 1, maximum = 126)]
    days: u16,
    /// The method for daily totals. By default, a backtest chooses it for each queue and channel.
    method: Option<ForecastMethod>,
    /// The history to use.
    #[serde(default)]
    history: HistorySource,
}

impl ForecastRequest {
    pub(crate) async fn describe(&self, workspace: &Workspace, id: &str) -> Result<PlanSummary, Problem> {
        // A later date could be stored, but not read again.
        let last = self.start.plus_days(self.days.into()).to_string().parse::<LocalDate>();
        last.map_err(|reason| Problem::invalid("invalid_value", "/start", reason))?;
        let zone = settings::time_zone(&workspace.state, workspace.tenant).await?;
        Ok(PlanSummary::new(id, &self.name, self.start, self.days, zone))
    }

    pub(crate) async fn run(
        self,
        workspace: Workspace,
        plan: PlanSummary,
        computation: &Computation,
    ) -> Result<Batch, Failure> {
        let (zone, planned) = (plan.period()?.zone, ForecastAdjustments::load(&workspace).await?);
        let first = self
            .start
            .min(date_at(now_ms(), &zone))
            .plus_days(-i32::from(HISTORY_DAYS_MAX));
        let history = history::load(
            &workspace,
            midnight_ms(first, &zone)..midnight_ms(self.start, &zone),
            self.history,
        )
        .await?;
        let interval_minutes = Configuration::load(&workspace).await?.settings.interval_minutes;
        let intervals = history.len() * usize::from(self.days) * usize::from(1_440 / interval_minutes);
        if intervals > INTERVALS_MAX {
            let detail = format!(
                "the forecast would have {intervals} intervals, but the limit is {INTERVALS_MAX}; choose fewer days"
            );
            return Err(Problem::unprocessable("too_large", detail).into());
        }
        let mut replies = expected_replies(&workspace, &planned).await?;
        replies.retain(|replies| replies.date.days_since(self.start) < self.days.into());
        let options = ForecastOptions {
            start: self.start,
            days: self.days,
            interval_minutes,
            time_zone: plan.time_zone,
            method: self.method,
            adjustments: planned.adjustments,
        };
        let forecaster = Forecaster {
            workspace,
            options,
            replies,
        };
        let work = move |control: &Control| {
            let overview = Overview {
                adjustments_version: planned.version,
                ..forecaster.all(history, control)?
            };
            Ok(overview.into_batch(&plan.id))
        };
        computation.run(work).await
    }
}

struct Forecaster {
    workspace: Workspace,
    options: ForecastOptions,
    /// The replies to campaigns. Those that a series has included are removed.
    replies: Vec<Replies>,
}

impl Forecaster {
    fn all(mut self, history: Vec<Series>, control: &Control) -> Result<Overview, Problem> {
        let (mut overview, count) = (Overview::default(), history.len());
        for (done, series) in history.into_iter().enumerate() {
            control.report(done as f64 / count as f64).map_err(unusable)?;
            match self.one(&series, control) {
                Ok(forecast) => overview.series.push((series.queue, forecast)),
                Err(error @ ForecastError::TooLittleHistory { .. }) => overview.warnings.push(ForecastWarning {
                    kind: ForecastWarningKind::TooLittleHistory,
                    queue: series.history.queue,
                    channel: series.history.channel,
                    detail: error.to_string(),
                }),
                Err(error) => return Err(unusable(error)),
            }
        }
        let start = self.options.start;
        if overview.series.is_empty() {
            let detail = overview.warnings.pop().map_or_else(
                || format!("there is no history in the {HISTORY_DAYS_MAX} days before {start}; import at least {HISTORY_DAYS_MIN} days"),
                |warning| warning.detail,
            );
            return Err(Problem::unprocessable("too_little_history", detail));
        }
        overview.warnings.extend(
            self.replies
                .into_iter()
                .filter(|replies| replies.date >= start)
                .map(Replies::into_warning),
        );
        Ok(overview)
    }

    fn one(&mut self, series: &Series, control: &Control) -> Result<SeriesForecast, ForecastError> {
        let (policy, history) = (&self.workspace.policy, &series.history);
        let calendar = policy
            .queues
            .get(&series.queue)
            .and_then(|queue| policy.calendars.get(&queue.calendar?));
        let calendar = calendar.map(|calendar| &calendar.settings);
        let is_own = |replies: &Replies| replies.queue == history.queue && replies.channel == history.channel;

        let mut options = self.options.clone();
        let past = self
            .replies
            .iter()
            .filter(|replies| is_own(replies) && replies.date < self.options.start);
        options.adjustments.extend(past.map(Replies::marker));
        let baseline = forecast(history, calendar, &options, control)?;

        // Adjustments are relative, so replies can be added only once the volume without them is known.
        let without_replies = options.adjustments.len();
        self.replies.retain(|replies| {
            let uplift = replies.uplift(&baseline).filter(|_| is_own(replies));
            uplift.map(|uplift| options.adjustments.push(uplift)).is_none()
        });
        match options.adjustments.len() == without_replies {
            true => Ok(baseline),
            false => forecast(history, calendar, &options, control),
        }
    }
}
