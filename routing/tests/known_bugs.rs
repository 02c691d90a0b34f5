//! Checks that the simulation detects bugs, by injecting known bugs one at a time.
//!
//! This test has its own binary, because failpoints (the `fail` crate and the `failpoints` feature) are global to the
//! process.

#[path = "simulation/harness.rs"]
mod harness;

use harness::run::{Settings, run};

/// The maximum number of random seeds to try for each injected bug. The test fails if none of them detects the bug.
const SEEDS: u64 = 60;

/// The failpoint name of a rarely triggered bug, and a seed known to detect it. The search for this bug starts at that
/// seed.
const RARE: (&str, u64) = ("routing::epoch_unchecked", 11);

/// Each injected bug's failpoint name, and the letters of the invariants (listed in `simulation.rs`) that may detect
/// it. `P` stands for a panic.
const BUGS: [(&str, &str); 19] = [
    ("routing::epoch_unchecked", "C"),
    ("routing::offer_unchecked", "C"),
    ("routing::capacity_unchecked", "D"),
    ("routing::repeat_done_again", "A"),
    ("routing::windows_lost_in_snapshot", "AH"),
    ("routing::snapshot_without_side_tables", "EH"),
    ("routing::timers_only_in_memory", "HI"),
    ("routing::index_not_rebuilt", "HP"),
    ("routing::diverges", "H"),
    ("routing::deadline_unchecked", "I"),
    ("routing::clock_unclamped", "B"),
    ("routing::age_lost", "J"),
    ("queue_manager::newest_first", "J"),
    ("queue_manager::reservation_forgotten", "C"),
    ("queue_manager::room_unreserved", "D"),
    ("queue_manager::overdue_forgotten", "I"),
    ("queue_manager::timers_unheard", "I"),
    ("queue_manager::available_unheard", "I"),
    ("queue_manager::unknown_forgotten", "I"),
];

#[test]
fn every_known_bug_is_found() {
    // Panics are expected here and are reported as violations, so do not print them.
    std::panic::set_hook(Box::new(|_| {}));
    let mut table = String::from("| bug | seed | violated | steps until found | how |\n|---|---|---|---|---|\n");
    let mut missed = Vec::new();
    for (bug, letters) in BUGS {
        let first = if bug == RARE.0 { RARE.1 } else { 0 };
        fail::cfg(bug, "return").expect("the failpoint can be set");
        let found = (first..first + SEEDS).find_map(|seed| Some((seed, run(&Settings::new(seed)).found?)));
        fail::remove(bug);
        let Some((seed, found)) = found else {
            missed.push(format!("{bug} was not detected"));
            continue;
        };
        let how: String = found.what.chars().take(140).collect();
        table += &format!("| {bug} | {seed} | {} | {} | {how} |\n", found.letter, found.step);
        if !letters.contains(found.letter) {
            missed.push(format!("{bug} caused an unexpected violation: {found:?}"));
        }
    }
    let _ = std::panic::take_hook();
    eprintln!("{table}");
    assert!(missed.is_empty(), "{missed:#?}");
}
