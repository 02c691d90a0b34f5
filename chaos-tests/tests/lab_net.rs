//! The lab itself: what it breaks is broken, what it heals is whole, and nothing of it is left.
//!
//! It has its own `main` because a lab must be entered before any thread starts. The subcommands `hold`, `leave` and `inside` are
//! for child processes. Needs root, iproute2, nftables, libfaketime and Python: `cargo xtask suite chaos network-faults`.
#![allow(clippy::print_stdout)]

#[path = "lab_net/clocks.rs"]
mod clocks;
#[path = "lab_net/cuts.rs"]
mod cuts;
#[path = "lab_net/disturbances.rs"]
mod disturbances;
#[path = "lab_net/ends.rs"]
mod ends;
#[path = "lab_net/talk.rs"]
mod talk;

use anyhow::{Context, Result};
use chaos_tests::lab;
use libtest_mimic::{Arguments, Trial};

type Check = (&'static str, fn() -> Result<()>);

/// Outside, before the lab is entered.
const OUTSIDE: [Check; 3] = [
    ("killed_from_outside_all_of_a_lab_ends", ends::killed),
    ("interrupted_all_of_a_lab_ends", ends::interrupted),
    ("a_lab_ends_with_the_status_of_its_program", ends::status),
];

/// Each in a lab of its own.
const INSIDE: [Check; 14] = [
    ("everybody_hears_everybody", cuts::everybody_hears_everybody),
    ("a_cut_line_goes_on_when_healed", cuts::a_cut_line_goes_on_when_healed),
    ("partitions_cut_what_they_say", cuts::partitions_cut_what_they_say),
    ("a_reset_line_resets_the_sender", cuts::a_reset_line_resets_the_sender),
    ("resets_are_counted", cuts::resets_are_counted),
    (
        "severed_connections_end_for_both",
        cuts::severed_connections_end_for_both,
    ),
    (
        "a_stream_survives_loss_and_delay",
        disturbances::a_stream_survives_loss_and_delay,
    ),
    (
        "datagrams_come_twice_and_out_of_order",
        disturbances::datagrams_come_twice_and_out_of_order,
    ),
    ("a_fixed_delay_is_kept", disturbances::a_fixed_delay_is_kept),
    ("a_seed_repeats_what_is_lost", disturbances::a_seed_repeats_what_is_lost),
    (
        "a_rate_is_kept_and_idle_costs_nothing",
        disturbances::a_rate_is_kept_and_idle_costs_nothing,
    ),
    (
        "an_undisturbed_detour_passes_everything",
        disturbances::an_undisturbed_detour_passes_everything,
    ),
    (
        "the_wall_clock_jumps_and_drifts_alone",
        clocks::the_wall_clock_jumps_and_drifts_alone,
    ),
    ("all_clocks_drift", clocks::all_clocks_drift),
];

fn main() -> Result<()> {
    match std::env::args().nth(1).as_deref() {
        Some("hold") => ends::hold(),
        Some("leave") => ends::leave(),
        Some("inside") => inside(&std::env::args().nth(2).context("a check's name")?),
        _ => {
            let trial =
                |&(name, _): &Check| Trial::test(name, move || Ok(run(name).map_err(|error| format!("{error:#}"))?));
            // The checks measure delays and rates, so they run one at a time.
            let arguments = Arguments {
                test_threads: Some(1),
                ..Arguments::from_args()
            };
            libtest_mimic::run(&arguments, OUTSIDE.iter().chain(&INSIDE).map(trial).collect()).exit()
        }
    }
}

fn run(name: &str) -> Result<()> {
    lab::is_possible().map_err(anyhow::Error::msg)?;
    match OUTSIDE.iter().find(|check| check.0 == name) {
        Some((_, check)) => check(),
        None => ends::in_a_lab_of_its_own(name),
    }
}

fn inside(name: &str) -> Result<()> {
    lab::enter()?;
    let (_, check) = INSIDE.iter().find(|check| check.0 == name).context("no such check")?;
    check()
}
