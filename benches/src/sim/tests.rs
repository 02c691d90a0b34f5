//! Compares the routing core with exact results from queueing theory. The tests fail if the core serves customers in
//! the wrong order, leaves a customer waiting while an agent is free, or miscounts a queue.
//!
//! The seed is fixed even in the long suite, because a correct core misses a confidence interval on one seed in a
//! hundred.

use routing::settings::CrossQueue;

use super::case::{self, Case, Rates, Run};
use super::measure::Size;
use super::report::{self, Verdict, verdict};
use super::run_all;

const SIZE: Size = Size {
    arrivals: 60_000,
    batches: 30,
    seed: 1,
};

fn rates(agents: u32) -> Rates {
    Rates {
        mu: 1.0,
        theta: 0.5,
        agents,
        slots: 1,
    }
}

fn run(cases: &[Case], arrivals: u64) -> Vec<Run> {
    let size = Size { arrivals, ..SIZE };
    run_all(cases, size, 2).expect("the cases are valid")
}

/// Simulates the cases and asserts that every result agrees with queueing theory and is precise enough to be
/// conclusive.
fn agree(cases: &[Case], arrivals: u64) {
    let runs = run(cases, arrivals);
    assert!(report::good(&runs), "{}", report::text(&runs));
}

/// Simulates the case and returns the names of the quantities that differ from their exact values.
fn differ(case: &Case) -> Vec<String> {
    let runs = run(std::slice::from_ref(case), 30_000);
    let rows = runs[0].rows.iter();
    let wrong = rows.filter(|row| verdict(row, runs[0].rows.len()) == Verdict::Differs);
    wrong.map(|row| row.name.clone()).collect()
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn single_class_models_match_theory() {
    let chats = Rates {
        mu: 0.125,
        slots: 3,
        ..rates(10)
    };
    let patient = Rates {
        theta: 0.0,
        ..rates(10)
    };
    let impatient = [
        case::erlang(10.0, rates(10), 1.0 / 3.0).expect("valid rates"),
        case::erlang(3.6, chats, 0.5).expect("valid rates"),
    ];
    agree(&impatient, SIZE.arrivals);
    // Without abandonment, successive waits are more correlated, so the same precision takes more arrivals.
    agree(&[case::erlang(8.0, patient, 0.5).expect("valid rates")], 200_000);
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn multi_class_models_match_theory() {
    let cases = [
        case::priorities(&[4.0, 6.0], rates(10)).expect("valid rates"),
        case::priorities(&[3.0, 4.0, 5.0], rates(11)).expect("valid rates"),
        case::n_model([4.0, 3.0], rates(7), 3).expect("valid rates"),
        case::fixed_ratio([4.0, 6.0], [0.2, 0.8], rates(10)).expect("valid rates"),
    ];
    agree(&cases, SIZE.arrivals);
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn sinusoidal_arrivals_match_theory() {
    agree(
        &[case::load(100.0, 60.0, 24.0, 1.0).expect("valid rates")],
        SIZE.arrivals,
    );
}

/// Checks that the comparison fails when the simulated model differs from the one that was solved.
#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn wrong_routing_is_detected() {
    let mut upside_down = case::priorities(&[4.0, 6.0], rates(10)).expect("valid rates");
    upside_down.model.classes[0].priority = 0;
    let wrong = differ(&upside_down);
    assert!(wrong.contains(&"E[W] of class 1".to_owned()), "{wrong:?}");
    assert!(
        !wrong.contains(&"E[Q]".to_owned()),
        "the total queue length should not depend on the order: {wrong:?}"
    );

    let mut anybody_first = case::n_model([4.0, 3.0], rates(7), 3).expect("valid rates");
    anybody_first.model.groups[0].serves = vec![(0, 2)];
    let wrong = differ(&anybody_first);
    assert!(wrong.contains(&"occupancy of group 1".to_owned()), "{wrong:?}");

    let mut by_priority = case::fixed_ratio([4.0, 6.0], [0.2, 0.8], rates(10)).expect("valid rates");
    by_priority.model.cross_queue = CrossQueue::PriorityThenAge;
    let wrong = differ(&by_priority);
    assert!(wrong.contains(&"share of E[Q] of class 1".to_owned()), "{wrong:?}");
    assert!(!wrong.contains(&"E[Q]".to_owned()), "{wrong:?}");

    let mut one_too_few = case::erlang(10.0, rates(10), 1.0 / 3.0).expect("valid rates");
    one_too_few.model.groups[0].agents = 9;
    let wrong = differ(&one_too_few);
    assert!(wrong.contains(&"E[W]".to_owned()), "{wrong:?}");
    assert!(
        !wrong.contains(&"E[Q] − λE[W]".to_owned()),
        "Little's law should hold for any number of agents: {wrong:?}"
    );
}

#[test]
#[ignore = "slow unless optimized: cargo xtask suite simulation"]
fn equal_seeds_give_equal_results() {
    let case = case::erlang(10.0, rates(10), 0.5).expect("valid rates");
    let means = |seed| {
        let size = Size {
            arrivals: 2_000,
            seed,
            ..SIZE
        };
        let run = case.run(size).expect("the simulation succeeds");
        run.rows.iter().map(|row| row.simulated.mean).collect::<Vec<_>>()
    };
    assert_eq!(means(1), means(1));
    assert_ne!(means(1), means(2));
}
