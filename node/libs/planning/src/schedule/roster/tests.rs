use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::Control;

/// Returns an employee with a short early shift, and a long late one that no early shift may follow.
fn employee(days: u32, rng: &mut ChaCha8Rng) -> Employee {
    let day = |day: u32| {
        let choices = (0..2).map(|late| Choice {
            cells: 2 * day + late..2 * day + late + 1,
            start: 2 * day + late,
            ready: 2 * (day + 1) + late,
            minutes: 4 + 2 * late,
            quota: Some(late as u16),
            cost: rng.random_range(-9..5) as f32,
            ..Choice::default()
        });
        Day {
            choices: choices.collect(),
            off_cost: Some(0.0),
            weekend: day % 4 >= 2,
        }
    };
    let (days, count) = ((0..days).map(day).collect(), days as usize);
    let minutes = rng.random_range(count..5 * count / 2) as u32;
    let limits = Limits {
        minutes: minutes..=minutes + 3,
        working_run: rng.random_range(1..=2)..=rng.random_range(3..=5),
        min_days_off: rng.random_range(1..=2),
        weekends: count / 5,
        quotas: vec![count / 2, rng.random_range(count / 8..=count / 3)],
    };
    Employee {
        days,
        lanes: vec![Lane::default()],
        limits,
    }
}

fn keeps_rules(limits: &Limits, line: &Line) -> bool {
    let line: Vec<_> = line.iter().map(|day| day.map(|shift| shift.choice)).collect();
    let [early, late] = [0, 1].map(|kind| line.iter().filter(|day| **day == Some(kind)).count());
    let runs: Vec<_> = line.chunk_by(|a, b| a.is_some() == b.is_some()).collect();
    let shortest = |working| {
        if working {
            *limits.working_run.start()
        } else {
            limits.min_days_off
        }
    };
    limits.minutes.contains(&((4 * early + 6 * late) as u32))
        && early <= limits.quotas[0]
        && late <= limits.quotas[1]
        && line.windows(2).all(|pair| pair != [Some(1), Some(0)])
        && line.chunks(4).filter(|week| week[2..] != [None, None]).count() <= limits.weekends
        && runs
            .iter()
            .all(|run| run[0].is_none() || run.len() <= *limits.working_run.end())
        && runs
            .windows(3)
            .all(|runs| runs[1].len() >= shortest(runs[1][0].is_some()))
}

fn model(days: u32, staff: usize, seed: u64) -> RosterModel {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    RosterModel {
        cells: vec![
            Cell {
                demand: 1.0,
                under: 30.0,
                over: 1.0,
                growth: 0.0
            };
            2 * days as usize
        ],
        employees: (0..staff).map(|_| employee(days, &mut rng)).collect(),
    }
}

fn cost<'a>(model: &RosterModel, lines: impl IntoIterator<Item = &'a Line>) -> i32 {
    let (mut staffed, mut cost) = (vec![0; model.cells.len()], 0);
    for (employee, line) in model.employees.iter().zip(lines) {
        for choice in employee
            .days
            .iter()
            .zip(line)
            .filter_map(|(day, shift)| day.choices.get(shift.as_ref()?.choice))
        {
            staffed[choice.cells.start as usize] += 1;
            cost += choice.cost as i32;
        }
    }
    cost + staffed
        .iter()
        .map(|count| if *count == 0 { 30 } else { count - 1 })
        .sum::<i32>()
}

/// Enumerates the feasible lines of eight days.
fn all_lines(employee: &Employee) -> Vec<Line> {
    let shift = |digit: usize| {
        digit.checked_sub(1).map(|choice| Assignment {
            choice,
            ..Assignment::default()
        })
    };
    let lines = (0..3usize.pow(8)).map(|code| (0..8).map(|day| shift(code / 3usize.pow(day) % 3)).collect());
    lines.filter(|line| keeps_rules(&employee.limits, line)).collect()
}

#[test]
fn the_shortest_path_is_the_best_of_all_lines() {
    for seed in 0..30 {
        let model = model(8, 1, seed);
        let best = all_lines(&model.employees[0])
            .iter()
            .map(|line| cost(&model, [line]))
            .min();
        let found = optimize(&model, 0, 0, &Control::default()).ok();
        assert_eq!(found.map(|lines| cost(&model, &lines)), best, "seed {seed}");
    }
}

#[test]
fn the_search_finds_optima_that_the_first_roster_misses() {
    let mut missed = 0;
    for seed in 0..10 {
        let model = &model(8, 2, seed);
        let [first, second] = [0, 1].map(|index| all_lines(&model.employees[index]));
        let best = first
            .iter()
            .flat_map(|a| second.iter().map(move |b| cost(model, [a, b])))
            .min();
        let found = |work| {
            optimize(model, 0, work, &Control::default())
                .ok()
                .map(|lines| cost(model, &lines))
        };
        assert_eq!(found(4_000_000), best, "seed {seed}");
        missed += usize::from(found(0) != best);
    }
    assert!(missed > 0);
}

#[test]
fn improving_parts_of_a_long_horizon_keeps_the_rules_of_the_whole() {
    let model = model(200, 5, 1);
    let [first, improved] = [0, 60_000_000].map(|work| optimize(&model, 0, work, &Control::default()).unwrap());
    assert!(cost(&model, &improved) < cost(&model, &first));
    for (employee, line) in model.employees.iter().zip(&improved) {
        assert!(keeps_rules(&employee.limits, line));
    }
}
