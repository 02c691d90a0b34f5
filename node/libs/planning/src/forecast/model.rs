//! Fits the parts of the model to a history and combines them into a forecast.

use routing::settings::CalendarSettings;

use super::averages::{ratio, ratio_of_sums};
use super::backtest::Backtest;
use super::calendar::{ForecastCalendar, IntervalShare};
use super::daily::DailyModel;
use super::events::Events;
use super::handle_time::{HandleTimeModel, HandleTimeNoise};
use super::history::{DayPosition, PastDay, past_days};
use super::input::{ForecastError, ForecastOptions, HISTORY_DAYS_MIN, VolumeHistory};
use super::outliers::{keep_each_weekday, mark_outages, mark_outliers, normal_total, outlier_risk};
use super::output::{ForecastDay, ForecastInterval, ForecastOutlier, ForecastUncertainty, SeriesForecast, rounded};
use super::profile::Profiles;
use crate::{Control, LocalDate};

/// The longest time from the end of the history to the start of a forecast.
const HISTORY_AGE_DAYS_MAX: i32 = 2 * 365;

/// Forecasts the volume and handle time of one queue on one channel.
///
/// `business_hours` is the queue's calendar. Its exceptions count as holidays, and a live channel gets no contacts while
/// it is closed. `control` is only checked for cancellation, so the caller can report progress across several series.
///
/// # Errors
///
/// Fails if an input is invalid, the history has fewer than [`HISTORY_DAYS_MIN`] usable days in the last two years or
/// none on some weekday, or `control` is canceled.
pub fn forecast(
    history: &VolumeHistory,
    business_hours: Option<&CalendarSettings>,
    options: &ForecastOptions,
    control: &Control,
) -> Result<SeriesForecast, ForecastError> {
    options.validate()?;
    control.report(0.0)?;
    let mut calendar = ForecastCalendar::new(options, history.interval_minutes)?;
    let mut past = past_days(history, &calendar, options.start);
    past.retain(|day| day.at.offset >= -HISTORY_AGE_DAYS_MAX);
    if let (Some(settings), Some(first)) = (business_hours, past.first()) {
        calendar.set_business_hours(
            settings,
            &history.channel,
            first.date..options.start.plus_days(options.days.into()),
        )?;
    }
    let model = Model::fit(history, past, &calendar, options)?;
    let (mut days, mut intervals) = (Vec::new(), Vec::new());
    for offset in 0..options.days {
        control.report(0.0)?;
        let date = options.start.plus_days(offset.into());
        let (day, day_intervals) = model.predict(date, DayPosition::new(date, options.start));
        days.push(day);
        intervals.extend(day_intervals);
    }
    Ok(SeriesForecast {
        queue: history.queue.clone(),
        channel: history.channel.clone(),
        interval_minutes: options.interval_minutes,
        method: model.backtest.method,
        backtest: model.backtest.scores,
        outliers: model.outliers,
        uncertainty: model.uncertainty,
        days,
        intervals,
    })
}

struct Model<'a> {
    calendar: &'a ForecastCalendar,
    events: Events<'a>,
    daily: DailyModel,
    backtest: Backtest,
    profiles: Profiles,
    handle_time: Option<HandleTimeModel>,
    handle_noise: Option<HandleTimeNoise>,
    outliers: Vec<ForecastOutlier>,
    uncertainty: ForecastUncertainty,
}

impl<'a> Model<'a> {
    fn fit(
        history: &VolumeHistory,
        mut past: Vec<PastDay>,
        calendar: &'a ForecastCalendar,
        options: &'a ForecastOptions,
    ) -> Result<Self, ForecastError> {
        let adjustments = options
            .adjustments
            .iter()
            .filter(|own| own.applies_to(&history.queue, &history.channel));
        let mut events = Events::new(calendar, adjustments.collect());
        past.retain(|day| !events.is_excluded(day.date));
        let (mut days, special): (Vec<PastDay>, Vec<PastDay>) =
            past.into_iter().partition(|day| events.on(day.date).is_empty());
        let lacks_weekday = (0..7).any(|weekday| days.iter().all(|day| day.at.weekday != weekday));
        if days.len() < HISTORY_DAYS_MIN.into() || lacks_weekday {
            return Err(ForecastError::TooLittleHistory {
                queue: history.queue.clone(),
                channel: history.channel.0.clone(),
                days: days.len(),
            });
        }
        mark_outliers(&mut days);
        let outage_probability = mark_outages(&mut days);
        keep_each_weekday(&mut days);
        let daily = DailyModel::fit(&days);
        let horizon_days =
            daily.lead_days(DayPosition::new(options.start, options.start)) as usize - 1 + usize::from(options.days);
        let forced = options.method.filter(|method| daily.supports(*method));
        let backtest = Backtest::run(&days, &daily, horizon_days, forced);
        let profiles = Profiles::fit(&days, calendar.slots());
        let rebounds: Vec<&PastDay> = days.iter().filter(|day| events.is_rebound(day.date)).collect();
        for day in special.iter().chain(rebounds) {
            let shares = calendar.distribute(day.date, &profiles.shares[day.at.weekday]);
            let open_slots = day
                .slots
                .iter()
                .enumerate()
                .filter(|(slot, _)| shares.iter().any(|own| own.open && own.slot == *slot));
            let actual = open_slots.map(|(_, slot)| slot.contacts).sum();
            events.learn(day.date, actual, normal_total(&days, day.at) * total_share(&shares));
        }
        let outlier = |day: &PastDay| {
            Some(ForecastOutlier {
                date: day.date,
                actual: day.total,
                expected: day.outlier_from?.round(),
            })
        };
        let outliers: Vec<ForecastOutlier> = days.iter().filter_map(outlier).collect();
        let (outlier_probability, outlier_cv) = outlier_risk(&days);
        let handle_time = HandleTimeModel::fit(&days, calendar.slots());
        Ok(Self {
            uncertainty: ForecastUncertainty {
                day_cv: rounded(backtest.day_cv(1)),
                interval_cv: rounded(profiles.noise.cv),
                outlier_probability: rounded(outlier_probability),
                outlier_cv: rounded(outlier_cv),
                outage_probability: rounded(outage_probability),
                dispersion: rounded(profiles.noise.dispersion),
            },
            handle_noise: handle_time
                .as_ref()
                .and_then(|model| HandleTimeNoise::fit(&days, model)),
            handle_time,
            calendar,
            events,
            daily,
            backtest,
            profiles,
            outliers,
        })
    }

    fn predict(&self, date: LocalDate, at: DayPosition) -> (ForecastDay, Vec<ForecastInterval>) {
        let effect = self.events.effect(date);
        let mut shares = self.calendar.distribute(date, &self.profiles.shares[at.weekday]);
        let scale = match effect.contacts {
            None => self.backtest.total(&self.daily.predict(at)) * effect.factor,
            Some(contacts) => {
                // An override can put contacts on a weekday, or into opening hours, that the history has not seen.
                for profile in [self.profiles.overall(), vec![1.0; self.calendar.slots()]] {
                    if total_share(&shares) == 0.0 {
                        shares = self.calendar.distribute(date, &profile);
                    }
                }
                ratio(contacts, total_share(&shares)).unwrap_or(0.0)
            }
        };
        let day_cv = self.backtest.day_cv(self.daily.lead_days(at)).hypot(effect.factor_cv);
        let uncertainty = ForecastUncertainty {
            day_cv,
            ..self.uncertainty
        };
        let learned_seconds = |slot| Some(rounded(self.handle_time.as_ref()?.seconds(at.weekday, slot)));
        let intervals: Vec<ForecastInterval> = shares
            .iter()
            .map(|interval| {
                let contacts = uncertainty.interval(scale * interval.share);
                let handle_seconds = effect.handle_seconds.or_else(|| learned_seconds(interval.slot));
                let bounds = |seconds| self.handle_noise.as_ref()?.bounds(seconds, contacts.expected);
                ForecastInterval {
                    start_ms: interval.start_ms,
                    contacts,
                    handle_seconds,
                    handle_bounds: handle_seconds.and_then(bounds),
                }
            })
            .collect();
        let workloads = intervals
            .iter()
            .filter_map(|own| Some((own.handle_seconds? * own.contacts.expected, own.contacts.expected)));
        let day = ForecastDay {
            date,
            start_ms: self.calendar.start_ms(date),
            end_ms: self.calendar.start_ms(date.plus_days(1)),
            contacts: uncertainty.day(scale * total_share(&shares)),
            handle_seconds: ratio_of_sums(workloads).map(rounded),
            events: effect.names,
            overridden: effect.overridden,
        };
        (day, intervals)
    }
}

fn total_share(intervals: &[IntervalShare]) -> f64 {
    intervals.iter().map(|interval| interval.share).sum()
}
