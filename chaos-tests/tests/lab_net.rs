//! The lab itself: what it breaks is broken, what it heals is whole, and nothing of it is left.
//!
//! Has a `main` of its own, because a lab is entered before there are threads. Arguments pick checks by parts of their
//! names; `hold` is for the check that kills a lab from outside. Every check needs root, so all count as ignored unless
//! `--ignored` or `--include-ignored` is given. The output follows libtest's format.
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

use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, Result};
use chaos_tests::lab;
use clap::Parser;

const NEEDS: &str = "needs root, network namespaces, iproute2, nftables, libfaketime and python3";

/// The libtest options that select tests, and those that are accepted without effect.
#[derive(Parser)]
struct Options {
    filters: Vec<String>,
    #[arg(long)]
    skip: Vec<String>,
    #[arg(long)]
    exact: bool,
    #[arg(long, alias = "include-ignored", overrides_with = "ignored")]
    ignored: bool,
    #[arg(long)]
    list: bool,
    #[arg(short = 'q', long = "quiet", aliases = ["nocapture", "no-capture", "show-output"], action = clap::ArgAction::Count)]
    _verbosity: u8,
    #[arg(long = "test-threads", aliases = ["format", "color"])]
    _output: Vec<String>,
}

impl Options {
    fn selects(&self, name: &str) -> bool {
        // The prefix lets the filter `lab` select these together with the disk tests of the library.
        let name = format!("lab::{name}");
        let matches = |part: &String| if self.exact { name == *part } else { name.contains(part) };
        (self.filters.is_empty() || self.filters.iter().any(matches)) && !self.skip.iter().any(matches)
    }
}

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

fn main() -> Result<ExitCode> {
    let options = Options::parse();
    match options.filters.first().map(String::as_str) {
        Some("hold") => ends::hold()?,
        Some("leave") => ends::leave()?,
        Some("inside") => inside(options.filters.get(1).context("a check's name")?)?,
        _ => return Ok(run_all(&options)),
    }
    Ok(ExitCode::SUCCESS)
}

fn run_all(options: &Options) -> ExitCode {
    let all = OUTSIDE.iter().chain(&INSIDE).map(|(name, _)| *name);
    let selected: Vec<&str> = all.filter(|name| options.selects(name)).collect();
    if options.list {
        selected.iter().for_each(|name| println!("lab::{name}: test"));
        return ExitCode::SUCCESS;
    }
    let began = Instant::now();
    let (mut passed, mut failed, mut ignored) = (0, 0, 0);
    println!("\nrunning {} tests", selected.len());
    for name in &selected {
        match options.ignored.then(|| run(name)) {
            None => {
                ignored += 1;
                println!("test lab::{name} ... ignored, {NEEDS}");
            }
            Some(Ok(())) => {
                passed += 1;
                println!("test lab::{name} ... ok");
            }
            Some(Err(error)) => {
                failed += 1;
                println!("test lab::{name} ... FAILED\n{error:#}");
            }
        }
    }
    let (result, code) = match failed {
        0 => ("ok", ExitCode::SUCCESS),
        _ => ("FAILED", ExitCode::FAILURE),
    };
    println!(
        "\ntest result: {result}. {passed} passed; {failed} failed; {ignored} ignored; 0 measured; {} filtered out; finished in {:.2}s\n",
        OUTSIDE.len() + INSIDE.len() - selected.len(),
        began.elapsed().as_secs_f64()
    );
    code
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
