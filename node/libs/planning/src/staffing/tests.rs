//! Fixtures for the staffing tests.

mod accuracy;
mod inputs;
mod plans;
mod schedules;

use routing::ids::QueueId;
use routing::settings::{AgentSettings, Calendar, CalendarSettings, Capacity, Membership, OpenHours, QueueSettings};

use super::*;
use crate::Control;

const HOUR_MS: u64 = 3_600_000;
/// Monday, January 4, 2027, 00:00 UTC.
const START_MS: u64 = 1_799_020_800_000;
const HANDLE_S: f64 = 180.0;
const POISSON: VolumeUncertainty = VolumeUncertainty::Forecast {
    daily_error: 0.0,
    interval_error: 0.0,
};

/// Returns a center with the queues `q1` and `q2`, and teams given as their size and queues.
fn center(teams: &[(usize, &[u128])]) -> ContactCenter {
    let mut center = ContactCenter::default();
    center.policy.queues = [1, 2]
        .map(|id| (QueueId(id), QueueSettings::named(&format!("q{id}"))))
        .into();
    for queues in teams
        .iter()
        .flat_map(|(size, queues)| std::iter::repeat_n(queues, *size))
    {
        center.agents.push(AgentSettings {
            name: format!("a{}", center.agents.len()),
            queues: Membership::plain(queues.iter().copied().map(QueueId)),
            capacity: Capacity::every_channel(3),
            ..AgentSettings::default()
        });
    }
    center
}

fn queue(center: &mut ContactCenter, id: u128) -> &mut QueueSettings {
    center.policy.queues.get_mut(&QueueId(id)).unwrap()
}

/// Opens `q1` from 09:00 to 17:00.
fn set_office_hours(center: &mut ContactCenter) {
    let at = |day: u64, hour| START_MS + (24 * day + hour) * HOUR_MS;
    let calendar = Calendar {
        settings: CalendarSettings {
            name: "office".into(),
            time_zone: "UTC".into(),
            ..CalendarSettings::default()
        },
        hours: (0..30)
            .map(|day| OpenHours {
                from_ms: at(day, 9),
                to_ms: at(day, 17),
            })
            .collect(),
        covered_until_ms: at(30, 0),
        ..Calendar::default()
    };
    let id = routing::ids::CalendarId(1);
    center.policy.calendars.insert(id, calendar);
    queue(center, 1).calendar = Some(id);
}

/// Returns a constant demand in hourly intervals, from each series' queue, channel and load in erlangs.
fn demand(hours: usize, series: &[(&str, &str, f64)]) -> Demand {
    let series = series.iter().map(|&(queue, channel, erlangs)| DemandSeries {
        queue: queue.into(),
        channel: channel.into(),
        volume: vec![erlangs * 3_600.0 / HANDLE_S; hours],
        handle_time_s: vec![HANDLE_S; hours],
    });
    Demand {
        start_ms: START_MS,
        interval_minutes: 60,
        series: series.collect(),
    }
}

/// Returns the smallest sample size, and no limit on occupancy.
fn options() -> StaffingOptions {
    let goals = StaffingGoals {
        max_occupancy: 1.0,
        ..StaffingGoals::default()
    };
    StaffingOptions {
        goals,
        sample_size: 1_000,
        concurrency: [("email".into(), 1)].into(),
        ..StaffingOptions::default()
    }
}

fn planned(center: &ContactCenter, demand: &Demand, options: &StaffingOptions) -> StaffingPlan {
    plan(center, demand, options, &Control::default()).unwrap()
}

fn on_duty(agent: &str, hours: std::ops::Range<u64>) -> DutyPeriod {
    DutyPeriod {
        agent: agent.into(),
        start_ms: START_MS + hours.start * HOUR_MS,
        end_ms: START_MS + hours.end * HOUR_MS,
    }
}

/// Evaluates a schedule in which every agent is always on duty.
fn fully_staffed(center: &ContactCenter, demand: &Demand, options: &StaffingOptions) -> ScheduleEvaluation {
    let schedule: Vec<_> = center
        .agents
        .iter()
        .map(|agent| on_duty(&agent.name, 0..100_000))
        .collect();
    evaluate(center, demand, options, &schedule, POISSON, &Control::default()).unwrap()
}

fn service_level(service: Option<PredictedService>) -> f64 {
    service.unwrap().service_level.mean
}

fn warnings(warnings: &[StaffingWarning]) -> Vec<StaffingWarningKind> {
    warnings.iter().map(|warning| warning.kind).collect()
}

#[track_caller]
fn assert_near(actual: f64, expected: f64, tolerance: f64) {
    assert!(
        (actual - expected).abs() <= tolerance,
        "{actual} is not within {tolerance} of {expected}"
    );
}
