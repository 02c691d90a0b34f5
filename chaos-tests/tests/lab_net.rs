//! Tests that injected network and clock faults take effect and can be healed. Also tests that the namespace sandbox
//! (the lab) cleans up after itself.
//!
//! This test has its own `main` because a lab must be entered before any thread starts. The subcommands `hold`, `leave`
//! and `inside` are for child processes. It needs root, iproute2, nftables, libfaketime and Python. Run it with
//! `cargo xtask suite chaos network-faults`.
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

/// The tests that observe the namespace sandbox (the lab) from outside.
const OUTSIDE: [Check; 3] = [
    ("sigkill_tears_down_the_lab", ends::killed),
    ("sigint_and_sigterm_tear_down_the_lab", ends::interrupted),
    ("lab_exits_with_the_status_of_its_program", ends::status),
];

/// The tests that each run inside a new namespace sandbox (a lab).
const INSIDE: [Check; 14] = [
    ("all_hosts_are_connected", cuts::all_hosts_are_connected),
    (
        "connection_resumes_after_cut_is_healed",
        cuts::connection_resumes_after_cut_is_healed,
    ),
    (
        "partitions_cut_the_expected_links",
        cuts::partitions_cut_the_expected_links,
    ),
    ("reset_rule_resets_the_sender", cuts::reset_rule_resets_the_sender),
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
        "datagrams_are_duplicated_and_reordered",
        disturbances::datagrams_are_duplicated_and_reordered,
    ),
    ("fixed_delay_is_applied", disturbances::fixed_delay_is_applied),
    (
        "same_seed_drops_same_packets",
        disturbances::same_seed_drops_same_packets,
    ),
    (
        "rate_limit_is_enforced_and_idle_router_sleeps",
        disturbances::rate_limit_is_enforced_and_idle_router_sleeps,
    ),
    (
        "router_without_faults_forwards_all_packets",
        disturbances::router_without_faults_forwards_all_packets,
    ),
    (
        "wall_clock_faults_do_not_affect_monotonic_clock",
        clocks::wall_clock_faults_do_not_affect_monotonic_clock,
    ),
    ("all_clocks_drift", clocks::all_clocks_drift),
];

fn main() -> Result<()> {
    match std::env::args().nth(1).as_deref() {
        Some("hold") => ends::hold(),
        Some("leave") => ends::leave(),
        Some("inside") => inside(&std::env::args().nth(2).context("`inside` needs the name of a test")?),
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
    let (_, check) = INSIDE
        .iter()
        .find(|check| check.0 == name)
        .context("unknown test name")?;
    check()
}
