//! Computes a staffing plan.

use super::approximation::{
    ABANDONED, Correction, MISSED, Pool, apportion, balance, failure_limits, pools, required_staff,
};
use super::calibration::{Calibration, calibrate, choose_levels, interpolate};
use super::groups::{Group, slots};
use super::input::{ContactCenter, Demand, StaffingOptions};
use super::model::{Load, Model};
use super::output::{
    PredictedService, QueueStaffing, RateEstimate, SkillGroupStaffing, StaffingError, StaffingInterval, StaffingPlan,
    StaffingWarningKind, fraction,
};
use super::parallel;
use super::shrinkage::scheduled_totals;
use crate::control::Control;
use crate::erlang::Station;

/// Returns the agents required in each interval and skill group, and the service that they are predicted to give.
///
/// # Errors
///
/// Fails if an input is out of range, the router rejects the policy or an agent, or `control` is canceled.
pub fn plan(
    center: &ContactCenter,
    demand: &Demand,
    options: &StaffingOptions,
    control: &Control,
) -> Result<StaffingPlan, StaffingError> {
    let mut model = Model::new(center, demand, options, control)?;
    let (threads, absent) = (options.threads, options.what_if.absent_agents);
    let loads: Vec<_> = (0..demand.intervals()).map(|interval| model.loads(interval)).collect();
    let levels = choose_levels(&model, &loads);
    let calibrated = if absent > 0 { 0.45 } else { 0.85 };
    let mut calibrations = parallel::map(levels.len(), threads, control, 0.0..calibrated, |at| {
        calibrate(&model, &levels[at], |corrections| {
            required_staff(&model, &levels[at].loads, corrections)
        })
    })?;
    warn_of_missed_goals(&mut model, &calibrations);
    let required = parallel::map(loads.len(), threads, control, calibrated..calibrated + 0.1, |at| {
        Ok(required_staff(
            &model,
            &loads[at],
            &interpolate(&levels, &calibrations, &loads[at]),
        ))
    })?;
    let conversations =
        |calibrations: &[Calibration]| calibrations.iter().map(|level| level.conversations).sum::<u64>();
    let mut simulated_conversations = conversations(&calibrations);
    let present = without_absent(&required, absent);
    if absent > 0 {
        calibrations = parallel::map(levels.len(), threads, control, calibrated + 0.1..0.95, |at| {
            calibrate(&model, &levels[at], |_| present[levels[at].interval].clone())
        })?;
        simulated_conversations += conversations(&calibrations);
    }
    let predictions = parallel::map(loads.len(), threads, control, 0.95..0.98, |at| {
        Ok(predict(
            &model,
            at,
            &present[at],
            &interpolate(&levels, &calibrations, &loads[at]),
        ))
    })?;
    let queues = parallel::map(model.series.len(), threads, control, 0.98..1.0, |series| {
        Ok(queue_staffing(&model, series, &predictions))
    })?;
    let scheduled = with_shrinkage(&model, &required, &loads);
    let interval = |(at, prediction): (usize, &Prediction)| {
        let total = ServiceSum::of(&prediction.series);
        StaffingInterval {
            volume: (model
                .series
                .iter()
                .map(|series| series.arrivals[at].volume)
                .sum::<f64>()
                * 100.0)
                .round()
                / 100.0,
            required: required[at].iter().sum(),
            with_shrinkage: scheduled[at].iter().sum(),
            erlang_c: queues.iter().map(|queue| queue.erlang_c[at]).sum(),
            erlang_a: queues.iter().map(|queue| queue.erlang_a[at]).sum(),
            service: total.service().filter(|_| !total.overloaded),
            occupancy: prediction.occupancy,
            overloaded: total.overloaded,
        }
    };
    Ok(StaffingPlan {
        start_ms: demand.start_ms,
        interval_minutes: demand.interval_minutes,
        intervals: predictions.iter().enumerate().map(interval).collect(),
        groups: (0..model.groups.len())
            .map(|group| group_staffing(&model, group, &required, &scheduled))
            .collect(),
        queues,
        service: ServiceSum::of(predictions.iter().flat_map(|prediction| &prediction.series)).service(),
        warnings: model.warnings,
        simulated_conversations,
    })
}

fn warn_of_missed_goals(model: &mut Model, calibrations: &[Calibration]) {
    for (class, corrections) in calibrations
        .iter()
        .flat_map(|level| level.corrections.iter().enumerate())
    {
        let limits = failure_limits(model.series_of(class));
        if corrections
            .iter()
            .zip(limits)
            .any(|(correction, limit)| correction.floor > limit)
        {
            model.warn(model.classes[class].series, StaffingWarningKind::GoalMissed);
        }
    }
}

/// Returns the agents to schedule, by interval and group.
fn with_shrinkage(model: &Model, required: &[Vec<u32>], loads: &[Vec<Load>]) -> Vec<Vec<u32>> {
    let net: Vec<u32> = required.iter().map(|staff| staff.iter().sum()).collect();
    let erlangs: Vec<f64> = loads
        .iter()
        .map(|classes| classes.iter().map(|load| load.erlangs).sum())
        .collect();
    let per_day = (1_440 / model.demand.interval_minutes as usize).max(1);
    let totals = scheduled_totals(&net, &erlangs, per_day, model.options.shrinkage);
    required
        .iter()
        .zip(totals)
        .map(|(staff, total)| fill_groups(model, staff, total))
        .collect()
}

/// Divides `total` agents among the groups in proportion. If a group has no members left, they come from the most
/// similar group that has.
fn fill_groups(model: &Model, required: &[u32], total: u32) -> Vec<u32> {
    let mut staff = apportion(total, required);
    let size = |group: usize| model.groups[group].members.len() as u32;
    for (full, group) in model.groups.iter().enumerate() {
        let shared = |other: &usize| {
            model.groups[*other]
                .classes
                .iter()
                .filter(|class| group.classes.contains(class))
                .count()
        };
        while staff[full] > size(full).max(required[full]) {
            let spare = (0..staff.len()).filter(|other| staff[*other] < size(*other));
            let Some(other) = spare.max_by_key(shared).filter(|other| shared(other) > 0) else {
                break;
            };
            staff[full] -= 1;
            staff[other] += 1;
        }
    }
    staff
}

/// Removes `absent` agents from the peak interval, and the same share from the others.
fn without_absent(required: &[Vec<u32>], absent: u32) -> Vec<Vec<u32>> {
    let total = |staff: &Vec<u32>| f64::from(staff.iter().sum::<u32>());
    let present = (1.0 - f64::from(absent) / required.iter().map(total).fold(1.0, f64::max)).max(0.0);
    required
        .iter()
        .map(|staff| apportion((total(staff) * present).round() as u32, staff))
        .collect()
}

/// Expected numbers of conversations. Bounds are added up as if all errors had the same sign, because the intervals and
/// classes share their simulations.
#[derive(Clone, Copy, Default)]
struct ServiceSum {
    volume: f64,
    /// The mean, lower bound and upper bound of each failure measure.
    failures: [[f64; 3]; 2],
    overloaded: bool,
}

impl ServiceSum {
    fn of<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        for part in parts {
            sum.volume += part.volume;
            sum.overloaded |= part.overloaded;
            for (total, value) in sum
                .failures
                .as_flattened_mut()
                .iter_mut()
                .zip(part.failures.as_flattened())
            {
                *total += value;
            }
        }
        sum
    }

    fn service(&self) -> Option<PredictedService> {
        let [missed, abandoned] = self.failures.map(|counts| counts.map(|count| count / self.volume));
        (self.volume > 0.0).then(|| PredictedService {
            service_level: RateEstimate::new(1.0 - missed[0], 1.0 - missed[2], 1.0 - missed[1]),
            abandonment: RateEstimate::new(abandoned[0], abandoned[1], abandoned[2]),
        })
    }
}

/// The service in one interval.
struct Prediction {
    series: Vec<ServiceSum>,
    occupancy: f64,
}

fn predict(model: &Model, interval: usize, staff: &[u32], corrections: &[[Correction; 2]]) -> Prediction {
    let mut loads = model.loads(interval);
    let mut series = vec![ServiceSum::default(); model.series.len()];
    for (class, pool) in pools(model, &loads, staff).iter().enumerate() {
        if loads[class].erlangs > 0.0 {
            let own = class_service(model, interval, class, pool, &corrections[class]);
            loads[class].erlangs *= 1.0 - own.failures[ABANDONED][0] / own.volume;
            let sum = &mut series[model.classes[class].series];
            *sum = ServiceSum::of([&*sum, &own]);
        }
    }
    let work = balance(model, &loads, staff);
    let busy: f64 = work
        .iter()
        .zip(staff)
        .map(|(work, agents)| work.total.min(f64::from(*agents)))
        .sum();
    Prediction {
        series,
        occupancy: fraction(busy / f64::from(staff.iter().sum::<u32>().max(1))),
    }
}

fn class_service(
    model: &Model,
    interval: usize,
    class: usize,
    pool: &Pool,
    corrections: &[Correction; 2],
) -> ServiceSum {
    let series = model.series_of(class);
    let (work, overloaded) = (series.work[interval], pool.is_overloaded(series));
    let mut rates = [MISSED, ABANDONED].map(|measure| {
        let Correction { shift, margin, floor } = corrections[measure];
        [shift, shift - margin, shift + margin].map(|shift| pool.failures(series, shift)[measure].max(floor))
    });
    let hopeless = if overloaded { 1.0 } else { work.overdue / work.volume };
    rates[MISSED] = rates[MISSED].map(|rate| hopeless + (1.0 - hopeless) * rate);
    let volume = work.volume * model.classes[class].share;
    ServiceSum {
        volume,
        failures: rates.map(|rates| rates.map(|rate| rate * volume)),
        overloaded,
    }
}

fn group_staffing(model: &Model, index: usize, required: &[Vec<u32>], scheduled: &[Vec<u32>]) -> SkillGroupStaffing {
    let group = &model.groups[index];
    let is_covered = |other: &&Group| {
        other.classes.len() < group.classes.len() && other.classes.iter().all(|class| group.classes.contains(class))
    };
    SkillGroupStaffing {
        name: group.name.clone(),
        agents: group
            .members
            .iter()
            .map(|member| model.agents[*member].name.clone())
            .collect(),
        covers: model
            .groups
            .iter()
            .filter(is_covered)
            .map(|other| other.name.clone())
            .collect(),
        required: required.iter().map(|staff| staff[index]).collect(),
        with_shrinkage: scheduled.iter().map(|staff| staff[index]).collect(),
    }
}

fn queue_staffing(model: &Model, index: usize, predictions: &[Prediction]) -> QueueStaffing {
    let (given, series) = (&model.demand.series[index], &model.series[index]);
    let sums = || predictions.iter().map(|prediction| &prediction.series[index]);
    let service_level = |sum: &ServiceSum| Some(sum.service().filter(|_| !sum.overloaded)?.service_level.mean);
    let deferred = series.work.iter().filter(|_| series.is_asynchronous);
    QueueStaffing {
        queue: given.queue.clone(),
        channel: given.channel.clone(),
        threshold_s: series.threshold_s,
        service: ServiceSum::of(sums()).service(),
        service_level: sums().map(service_level).collect(),
        erlang_c: erlang_staff(model, index, None),
        erlang_a: erlang_staff(model, index, series.patience_s),
        backlog: deferred.map(|work| work.backlog.round() as u32).collect(),
    }
}

/// Returns the textbook requirement of a series: each interval stands alone, and each chat slot is a server.
fn erlang_staff(model: &Model, index: usize, patience_s: Option<f64>) -> Vec<u32> {
    let series = &model.series[index];
    let classes = || model.classes.iter().filter(|class| class.series == index);
    let share: f64 = classes().map(|class| class.share).sum();
    let all_slots: Vec<f64> = classes()
        .flat_map(|class| {
            class
                .agents
                .iter()
                .map(|agent| slots(&model.agents[*agent].capacity, &class.channel))
        })
        .collect();
    let mean_slots = all_slots.iter().sum::<f64>() / all_slots.len() as f64;
    let limits = failure_limits(series);
    let agents = |load: Load| {
        let is_enough = |servers: u32| {
            let theta = patience_s.map_or(0.0, f64::recip);
            let station = Station {
                lambda: load.rate(),
                mu: 1.0 / load.handle_s,
                theta,
                servers,
            };
            let (long_run, service_level) = station.solve(series.queueing_s);
            station.stable()
                && 1.0 - service_level <= limits[MISSED]
                && long_run.abandonment <= limits[ABANDONED]
                && long_run.occupancy <= series.goals.max_occupancy + 1e-9
        };
        // Five standard deviations of spare capacity meet the strictest goals that the options allow.
        let mut enough = (load.erlangs / series.goals.max_occupancy + 5.0 * load.erlangs.sqrt()) as u32 + 5;
        let mut too_few = 0;
        while enough - too_few > 1 {
            let middle = u32::midpoint(too_few, enough);
            *(if is_enough(middle) { &mut enough } else { &mut too_few }) = middle;
        }
        (f64::from(enough) / mean_slots).ceil() as u32
    };
    let loads = series.work.iter().map(|work| Load {
        erlangs: share * work.seconds / model.interval_s(),
        handle_s: work.handle_s(),
    });
    loads
        .map(|load| if load.erlangs > 0.0 { agents(load) } else { 0 })
        .collect()
}
