//! The scheduler on the benchmark of Curtois and Qu, "Computational results on new staff scheduling benchmark
//! instances" (2014), from schedulingbenchmarks.org.

mod instance;

use std::io::Write;
use std::path::PathBuf;

use anyhow::{Context, Result};
use planning::Control;
use planning::schedule::roster::{Cell, Choice, Day, Employee, Lane, Limits, RosterModel, optimize};

use super::cpu_seconds;
use instance::{Instance, Person, ShiftType};

/// Solves each file with `effort` billion operations, and prints the verified cost. Returns whether all were feasible.
pub(super) fn run(files: &[PathBuf], effort: u32, seed: u64) -> Result<bool> {
    let mut out = std::io::stdout();
    writeln!(
        out,
        "| Instance | Days | Employees | Shift types | Cost | CPU seconds |\n|---|---|---|---|---|---|"
    )?;
    let mut feasible = true;
    for file in files {
        let text = std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
        let instance = Instance::parse(&text).with_context(|| format!("cannot parse {}", file.display()))?;
        let started = cpu_seconds();
        let cost =
            solve(&instance, seed, u64::from(effort) * 1_000_000_000).and_then(|roster| instance.evaluate(&roster));
        feasible &= cost.is_ok();
        writeln!(
            out,
            "| {} | {} | {} | {} | {} | {:.1} |",
            file.file_stem().unwrap_or_default().display(),
            instance.days,
            instance.staff.len(),
            instance.shifts.len(),
            cost.map_or_else(|error| format!("infeasible: {error:#}"), |cost| cost.to_string()),
            cpu_seconds() - started,
        )?;
    }
    Ok(feasible)
}

fn solve(instance: &Instance, seed: u64, work: u64) -> Result<Vec<Vec<Option<usize>>>> {
    let mut cells = vec![Cell::default(); instance.days * instance.shifts.len()];
    for cover in &instance.cover {
        cells[cover.day * instance.shifts.len() + cover.shift] = Cell {
            demand: cover.required as f32,
            under: cover.under as f32,
            over: cover.over as f32,
            growth: 0.0,
        };
    }
    let times = shift_times(&instance.shifts);
    let employees = instance
        .staff
        .iter()
        .map(|person| employee(instance, person, &times))
        .collect();
    let model = RosterModel { cells, employees };
    let lines = optimize(&model, seed, work, &Control::default())?;
    let roster = model.employees.iter().zip(lines).map(|(employee, line)| {
        employee
            .days
            .iter()
            .zip(line)
            .map(|(day, shift)| day.choices[shift?.choice].quota.map(usize::from))
            .collect()
    });
    Ok(roster.collect())
}

/// Returns each type's start, and the earliest start on the day after it, as ranks up to the number of types plus one.
///
/// This is exact if the forbidden successions stem from a minimum rest. Otherwise it forbids some more of them.
fn shift_times(shifts: &[ShiftType]) -> Vec<(usize, usize)> {
    let start = |id: &String| {
        shifts
            .iter()
            .filter(|before| !before.forbidden_next.contains(id))
            .count()
    };
    let ready = |shift: &ShiftType| shift.forbidden_next.iter().map(|id| start(id) + 1).max().unwrap_or(0);
    shifts.iter().map(|shift| (start(&shift.id), ready(shift))).collect()
}

fn employee(instance: &Instance, person: &Person, times: &[(usize, usize)]) -> Employee {
    let types = instance.shifts.len();
    let day = |day: usize| {
        let requests: Vec<_> = person.requests.iter().filter(|request| request.day == day).collect();
        let cost = |shift: Option<usize>| {
            let unmet = requests
                .iter()
                .filter(|request| (shift == Some(request.shift)) != request.wanted);
            unmet.map(|request| request.weight as f32).sum()
        };
        let permitted = (0..types).filter(|shift| person.max_shifts[*shift] > 0 && !person.days_off.contains(&day));
        let choices = permitted.map(|shift| {
            let cell = (day * types + shift) as u32;
            Choice {
                cells: cell..cell + 1,
                start: (day * (types + 1) + times[shift].0) as u32,
                ready: ((day + 1) * (types + 1) + times[shift].1) as u32,
                minutes: instance.shifts[shift].minutes,
                quota: Some(shift as u16),
                cost: cost(Some(shift)),
                ..Choice::default()
            }
        });
        Day {
            choices: choices.collect(),
            off_cost: Some(cost(None)),
            weekend: day % 7 >= 5,
        }
    };
    Employee {
        days: (0..instance.days).map(day).collect(),
        lanes: vec![Lane::default()],
        limits: Limits {
            minutes: person.min_minutes..=person.max_minutes,
            working_run: person.min_run..=person.max_run,
            min_days_off: person.min_days_off,
            weekends: person.max_weekends,
            quotas: person.max_shifts.clone(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INSTANCE: &str = "SECTION_HORIZON\n7\nSECTION_SHIFTS\nE,480,\nL,480,E\n\
        SECTION_STAFF\nA,E=7|L=2,1920,960,3,2,2,0\nSECTION_DAYS_OFF\nA,4\n\
        SECTION_SHIFT_ON_REQUESTS\nA,3,E,3\nSECTION_COVER\n0,L,1,100,1\n1,E,1,50,1\n1,L,0,100,1";

    #[test]
    fn the_solver_finds_the_optimum_of_a_tiny_instance() {
        let instance = Instance::parse(INSTANCE).unwrap();
        assert_eq!(instance.evaluate(&solve(&instance, 0, 100_000).unwrap()).unwrap(), 54);
    }

    #[test]
    fn the_evaluation_rejects_each_broken_rule() {
        let instance = Instance::parse(INSTANCE).unwrap();
        for (line, reason) in [
            ("...EE..", "day off"),
            ("LE.....", "succession"),
            ("LLL....", "one type"),
            ("E......", "minutes"),
            ("E.EE...", "too short"),
            ("E..E...", "too short"),
            ("EEEE...", "too long"),
            (".....EE", "weekends"),
        ] {
            let error = instance
                .evaluate(&[line.chars().map(|shift| "EL".find(shift)).collect()])
                .unwrap_err();
            assert!(format!("{error:#}").contains(reason), "{line}: {error:#}");
        }
    }
}
