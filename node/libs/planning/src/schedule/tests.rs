use std::collections::BTreeSet;

use jiff::ToSpan;
use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::ScheduleRule::*;
use super::*;
use crate::{Canceled, Control};

const HOUR: u64 = 3_600_000;
/// Berlin's clocks go forward in the night before this week's Sunday.
const SPRING: &str = "2027-03-22";

fn berlin() -> TimeZone {
    TimeZone::get("Europe/Berlin").unwrap()
}

/// Returns a week without demand. The agents are `a`, `b` and so on, with the given CSV fields.
fn week(monday: &str, columns: &str, agents: &[&str]) -> ScheduleProblem {
    let rows: Vec<_> = ('a'..)
        .zip(agents)
        .map(|(id, fields)| format!("{id},support,{fields}"))
        .collect();
    ScheduleProblem {
        week_start: monday.parse().unwrap(),
        time_zone: berlin(),
        requirements: Vec::new(),
        agents: read_agents(&format!("agent,groups,{columns}\n{}", rows.join("\n")), &berlin()).unwrap(),
        adjacent_shifts: Vec::new(),
    }
}

/// Returns a time on Berlin's clocks.
fn at(problem: &ScheduleProblem, day: i32, hour: i32) -> u64 {
    let local = DateTime::from(problem.week_start) + (24 * day + hour).hours();
    berlin().to_timestamp(local).unwrap().as_millisecond() as u64
}

/// Requires agents by day of the week, from 0, and local hour.
fn require(problem: &mut ScheduleProblem, group: &str, agents: impl Fn(i8, i8) -> u8) {
    let start_ms = at(problem, 0, 0);
    let hours = (start_ms..at(problem, 7, 0))
        .step_by(HOUR as usize)
        .map(|at| problem::local_time(at, &berlin()));
    let agents = hours
        .map(|time| agents(time.weekday().to_monday_zero_offset(), time.hour()).into())
        .collect();
    problem.requirements.push(Requirement {
        group: group.to_owned(),
        start_ms,
        interval_minutes: 60,
        agents,
    });
}

/// Returns a shift of `a` that lasts eight hours without a break.
fn shift(problem: &ScheduleProblem, day: i32, hour: i32) -> Shift {
    let start_ms = at(problem, day, hour);
    Shift {
        agent: "a".to_owned(),
        group: "support".to_owned(),
        start_ms,
        end_ms: start_ms + 8 * HOUR,
        breaks: Vec::new(),
    }
}

/// Returns a week whose agents work eight hours without a break.
fn plain_week(columns: &str, agents: &[&str]) -> ScheduleProblem {
    let mut problem = week(SPRING, columns, agents);
    for ScheduleAgent { contract, .. } in &mut problem.agents {
        (
            contract.min_shift_minutes,
            contract.max_shift_minutes,
            contract.step_minutes,
        ) = (480, 480, 60);
        contract.breaks.clear();
    }
    problem
}

fn solved(problem: &ScheduleProblem) -> Result<Vec<Shift>, ScheduleError> {
    solve(problem, &SolveOptions::default(), &Control::default())
}

fn broken(problem: &ScheduleProblem, shifts: &[Shift]) -> Vec<ScheduleRule> {
    check(problem, shifts).iter().map(|violation| violation.rule).collect()
}

#[test]
fn night_shifts_have_their_breaks_at_night_and_survive_the_rest_rules() {
    let columns = "min_shift_minutes,max_shift_minutes,breaks,min_rest_minutes,min_consecutive_days_off";
    let mut problem = week(SPRING, columns, &["480,480,30 unpaid 180-300,960,2"]);
    require(&mut problem, "support", |day, hour| {
        u8::from((day < 5 && hour >= 22) || ((1..6).contains(&day) && hour < 6))
    });
    let shifts = solved(&problem).unwrap();
    assert_eq!(shifts.len(), 5);
    for (day, shift) in (0..).zip(&shifts) {
        assert_eq!(
            (shift.start_ms, shift.end_ms),
            (at(&problem, day, 22), at(&problem, day + 1, 6))
        );
        assert!((at(&problem, day + 1, 1)..=at(&problem, day + 1, 3)).contains(&shift.breaks[0].start_ms));
    }
    assert_eq!(coverage(&problem, &shifts)[0].understaffed_hours, 2.5);
    assert_eq!(
        read_shifts(&write_shifts(&shifts, &berlin()), &TimeZone::UTC),
        Ok(shifts)
    );
}

#[test]
fn a_night_lasts_seven_or_nine_hours_when_the_clocks_change() {
    for (monday, hours) in [(SPRING, 7), ("2027-10-25", 9)] {
        let mut problem = week(monday, "min_shift_minutes,max_shift_minutes,breaks", &["360,600,none"]);
        require(&mut problem, "support", |day, hour| {
            u8::from((day == 5 && hour >= 22) || (day == 6 && hour < 6))
        });
        let found: Vec<_> = solved(&problem)
            .unwrap()
            .iter()
            .map(|shift| (shift.start_ms, shift.paid_ms()))
            .collect();
        assert_eq!(found, [(at(&problem, 5, 22), hours * HOUR)]);
    }
}

#[test]
fn an_agent_in_another_time_zone_covers_the_night_across_the_start_of_the_week() {
    let mut problem = plain_week(
        "time_zone,earliest_start,latest_start",
        &["Pacific/Auckland,8:00,10:00"],
    );
    require(&mut problem, "support", |day, hour| {
        u8::from((day == 6 && hour >= 20) || (day == 0 && hour < 4))
    });
    assert_eq!(solved(&problem).unwrap(), [shift(&problem, -1, 20)]);
}

#[test]
fn the_previous_week_covers_demand_and_limits_rest_and_consecutive_days() {
    let mut problem = plain_week("max_consecutive_days", &["3"]);
    require(&mut problem, "support", |day, hour| {
        u8::from(day == 0 && (5..20).contains(&hour))
    });
    problem.agents[0].contract.weekdays = vec![1];
    problem.adjacent_shifts = vec![shift(&problem, -2, 22), shift(&problem, -1, 22)];
    let shifts = solved(&problem).unwrap();
    assert_eq!(shifts, [shift(&problem, 0, 17)]);
    assert_eq!(coverage(&problem, &shifts)[0].understaffed_hours, 11.0);
    problem.adjacent_shifts.push(shift(&problem, -3, 22));
    assert_eq!(solved(&problem).unwrap(), []);
    assert_eq!(broken(&problem, &shifts), [MaxConsecutiveDays]);
}

#[test]
fn breaks_are_staggered_and_a_flexible_agent_fills_the_other_group() {
    let mut problem = week(SPRING, "earliest_start,latest_start", &["9:00,9:00"; 3]);
    problem.agents[0].groups.push("sales".to_owned());
    for group in ["support", "sales"] {
        require(&mut problem, group, |day, hour| {
            u8::from(day == 2 && (9..17).contains(&hour))
        });
    }
    let shifts = solved(&problem).unwrap();
    let missing: Vec<_> = coverage(&problem, &shifts)
        .iter()
        .map(|group| group.understaffed_hours)
        .collect();
    assert_eq!(missing, [0.0, 1.0]);
    assert_eq!(solved(&problem).unwrap(), shifts, "the search is deterministic");
}

#[test]
fn preferences_decide_between_schedules_with_equal_coverage() {
    let mut problem = plain_week("preferred_start,preferred_days_off", &["14:00,", "6:00,tue"]);
    require(&mut problem, "support", |day, hour| {
        u8::from((day == 3 && (6..22).contains(&hour)) || (day == 1 && (9..17).contains(&hour)))
    });
    let early = Shift {
        agent: "b".to_owned(),
        ..shift(&problem, 3, 6)
    };
    assert_eq!(
        solved(&problem).unwrap(),
        [shift(&problem, 1, 9), shift(&problem, 3, 14), early]
    );
}

#[test]
fn surplus_hours_fall_within_the_hours_of_the_other_groups() {
    let mut problem = plain_week("min_weekly_minutes", &["480", "0"]);
    problem.agents[1].groups = vec!["sales".to_owned()];
    require(&mut problem, "sales", |day, hour| {
        u8::from(day == 2 && (9..17).contains(&hour))
    });
    assert_eq!(solved(&problem).unwrap()[0], shift(&problem, 2, 9));
}

#[test]
fn two_flexible_agents_each_get_the_shift_that_suits_their_time_zone() {
    let mut problem = week(
        SPRING,
        "time_zone,min_shift_minutes,earliest_start",
        &[",,", "Asia/Tokyo,240,7:00"],
    );
    require(&mut problem, "support", |day, hour| {
        u8::from(matches!((day, hour), (0, 9..17 | 22..) | (1, ..6)))
    });
    let missing = coverage(&problem, &solved(&problem).unwrap())[0].understaffed_hours;
    assert!(missing <= 2.0, "more than the breaks is uncovered: {missing} hours");
}

#[test]
fn time_off_is_not_made_up_for_on_other_days() {
    let mut problem = plain_week("min_weekly_minutes,time_off", &["2400,2027-03-22/2027-03-23"]);
    require(&mut problem, "support", |_, hour| u8::from((9..17).contains(&hour)));
    let shifts = solved(&problem).unwrap();
    assert_eq!(shifts.len(), 3);
    assert!(shifts[0].start_ms >= at(&problem, 2, 0));
}

#[test]
fn conflicts_name_only_the_rules_that_take_part() {
    let columns = "min_weekly_minutes,max_weekly_minutes,weekdays,max_consecutive_days";
    let problem = plain_week(
        columns,
        &[
            "2400,2400,mon|tue,",
            "2400,2400,,",
            "2400,2400,mon|tue|wed|thu|fri,4",
            "2100,2200,,",
        ],
    );
    let conflict = |agent: &str, rules: &[ScheduleRule]| ScheduleConflict {
        agent: agent.to_owned(),
        rules: rules.to_vec(),
    };
    let expected = vec![
        conflict("a", &[Weekdays, MinWeeklyMinutes]),
        conflict("c", &[Weekdays, ShiftLength, MinWeeklyMinutes, MaxConsecutiveDays]),
        conflict("d", &[ShiftLength, MinWeeklyMinutes, MaxWeeklyMinutes]),
    ];
    assert_eq!(solved(&problem), Err(ScheduleError::Infeasible(expected)));
}

#[test]
fn the_checker_reports_each_rule_of_a_contract() {
    let cases = [
        ("min_rest_minutes", "900", None),
        // The clocks show 16 hours between Saturday's and Sunday's shifts.
        ("min_rest_minutes", "901", Some(MinRest)),
        ("min_weekly_minutes", "1441", Some(MinWeeklyMinutes)),
        ("max_weekly_minutes", "1439", Some(MaxWeeklyMinutes)),
        ("max_days_per_week", "2", Some(MaxDaysPerWeek)),
        ("max_consecutive_days", "1", Some(MaxConsecutiveDays)),
        ("min_consecutive_days_off", "2", Some(MinConsecutiveDaysOff)),
        ("weekdays", "sat|sun", Some(Weekdays)),
        ("latest_start", "9:59", Some(StartTime)),
        ("time_off", "2027-03-25 17:59/2027-03-26", Some(TimeOff)),
        ("time_off", "2027-03-25 18:00/2027-03-26", None),
    ];
    for (column, value, rule) in cases {
        let problem = plain_week(column, &[value]);
        let shifts = [shift(&problem, 6, 9), shift(&problem, 3, 10), shift(&problem, 5, 9)];
        assert_eq!(broken(&problem, &shifts), rule.as_slice(), "{column} = {value}");
    }
}

#[test]
fn the_checker_reports_invalid_edits() {
    let mut problem = plain_week("min_rest_minutes", &["0"]);
    let after = |edit: fn(&mut Shift)| {
        let mut edited = shift(&problem, 0, 9);
        edit(&mut edited);
        broken(&problem, &[edited])
    };
    assert_eq!(after(|shift| shift.end_ms = u64::MAX), [MalformedShift]);
    assert_eq!(
        after(|shift| shift.breaks.push(ShiftBreak {
            start_ms: 1,
            end_ms: 2,
            paid: true
        })),
        [MalformedShift]
    );
    assert_eq!(after(|shift| shift.end_ms += 1), [ShiftLength]);
    assert_eq!(after(|shift| shift.agent.clear()), [UnknownAgent]);
    assert_eq!(after(|shift| shift.group.clear()), [SkillGroup]);
    assert_eq!(broken(&problem, &[shift(&problem, 7, 0)]), [OutsideWeek]);
    assert_eq!(
        broken(&problem, &[shift(&problem, 0, 20), shift(&problem, 1, 3)]),
        [Overlap]
    );
    assert_eq!(
        broken(&problem, &[shift(&problem, 0, 1), shift(&problem, 0, 9)]),
        [OneShiftPerDay]
    );
    problem.agents[0].contract.breaks = Contract::default().breaks;
    assert_eq!(broken(&problem, &[shift(&problem, 0, 9)]), [Breaks; 3]);
}

fn random_week(rng: &mut ChaCha8Rng) -> ScheduleProblem {
    let zones = [
        "Europe/Berlin",
        "Asia/Kathmandu",
        "America/Nuuk",
        "Pacific/Pago_Pago",
        "Asia/Beirut",
    ];
    let mut problem = week(
        [SPRING, "2027-10-25"].choose(rng).unwrap(),
        "time_zone",
        &[zones.choose(rng).unwrap()],
    );
    require(&mut problem, "support", |day, hour| ((day + hour) % 3) as u8);
    let (earliest, shortest) = (15 * rng.random_range(0..96), 15 * rng.random_range(16..56));
    problem.agents[0].contract = Contract {
        min_weekly_minutes: rng.random_range(0..=4 * shortest),
        max_weekly_minutes: rng.random_range(4 * shortest..8 * shortest),
        min_shift_minutes: shortest,
        max_shift_minutes: shortest + 15 * rng.random_range(0..4),
        earliest_start_minute: earliest,
        latest_start_minute: rng.random_range(earliest..1440),
        max_days_per_week: rng.random_range(3..=7),
        max_consecutive_days: rng.random_range(1..=8),
        min_consecutive_days_off: rng.random_range(1..=3),
        min_rest_minutes: rng.random_range(0..2000),
        ..Contract::default()
    };
    for day in (-7..-1).chain([-1, 7, 8, 9]) {
        if rng.random_bool(0.5) {
            problem
                .adjacent_shifts
                .push(shift(&problem, day, rng.random_range(0..24)));
        }
    }
    let start = at(&problem, 0, rng.random_range(0..300));
    problem.agents[0]
        .time_off
        .push(start..start + rng.random_range(1..60) * HOUR);
    problem
}

/// With one permitted shift per day, the checker can try all 128 weeks.
#[test]
fn the_model_and_the_checker_agree_on_which_weeks_are_feasible() {
    let mut outcomes = BTreeSet::new();
    for seed in 0..300 {
        let mut problem = random_week(&mut ChaCha8Rng::seed_from_u64(seed));
        if let Some(shifts) = first_week(&problem) {
            assert_eq!(check(&problem, &shifts), [], "seed {seed}");
        }
        let ScheduleAgent {
            contract, time_zone, ..
        } = &mut problem.agents[0];
        let hour = contract.earliest_start_minute / 60;
        (contract.earliest_start_minute, contract.latest_start_minute) = (60 * hour, 60 * hour);
        (contract.min_shift_minutes, contract.max_shift_minutes, *time_zone) = (480, 480, berlin());
        contract.breaks.clear();
        let exists = (0..128).any(|days| {
            let days = (0..7).filter(|day| days >> day & 1 == 1);
            check(
                &problem,
                &days.map(|day| shift(&problem, day, hour as i32)).collect::<Vec<_>>(),
            )
            .is_empty()
        });
        assert_eq!(first_week(&problem).is_some(), exists, "seed {seed}");
        outcomes.insert(exists);
    }
    assert_eq!(outcomes.len(), 2);
}

/// Returns the only agent's shifts before any improvement.
fn first_week(problem: &ScheduleProblem) -> Option<Vec<Shift>> {
    let timeline = timeline::Timeline::new(problem);
    let week = encode::AgentWeek::new(&timeline, &problem.agents[0], problem.adjacent_shifts.iter().collect());
    let model = roster::RosterModel {
        cells: timeline.cells(),
        employees: vec![week.employee()],
    };
    let lines = roster::optimize(&model, 0, 0, &Control::default()).ok()?;
    Some(week.shifts(&model.employees[0], &lines[0]))
}

#[test]
fn invalid_input_and_cancellation_are_errors() {
    let mut problem = plain_week("weekdays", &["mon"]);
    let control = Control::default();
    control.cancel();
    assert_eq!(
        solve(&problem, &SolveOptions::default(), &control),
        Err(Canceled.into())
    );
    problem.agents[0].contract.step_minutes = 0;
    assert_eq!(
        solved(&problem).unwrap_err().to_string(),
        "`agents[a].step_minutes` must be 15, 30 or 60"
    );
    problem.agents.clear();
    assert_eq!(solved(&problem), Ok(Vec::new()));
}

#[test]
fn csv_errors_name_the_line() {
    for (text, start) in [
        (
            "agent,groups,min_rest\na,g,1",
            "line 1: the column `min_rest` is unknown",
        ),
        ("agent,groups\na,g\na,g", "line 3: `agent` is \"a\""),
        ("agent,groups,weekdays\na,g,mon|fry", "line 2: `weekdays` is"),
        (
            "agent,groups,breaks\na,g,30 paid 60-120|15 paid 135-180",
            "line 2: `breaks[1].earliest_after_minutes`",
        ),
    ] {
        let error = read_agents(text, &berlin()).unwrap_err().to_string();
        assert!(error.starts_with(start), "{error}");
    }
    let rows = "start,end,group,agents\n2027-01-04 10:00,2027-01-04 10:30,g,2\n2027-01-04 09:30,2027-01-04 09:45,g,1";
    assert_eq!(
        read_requirements(rows, &berlin()).unwrap()[0].agents,
        [1.0, 0.0, 2.0, 2.0]
    );
    assert_eq!(
        read_requirements(&rows.replace("09:45", "10:15"), &berlin())
            .unwrap_err()
            .line,
        3
    );
}
