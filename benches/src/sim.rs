//! `kaiwa-bench sim`: runs the real routing state and queue manager in virtual time, and compares the results with
//! exact values from queueing theory.

mod case;
mod chain;
mod exact;
mod measure;
mod model;
mod report;
pub(crate) mod statistics;
mod table;
#[cfg(test)]
mod tests;

use std::io::{self, Write};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};

use case::{Case, Rates, Run};
use measure::Size;

/// The arguments of `kaiwa-bench sim`.
#[derive(Debug, Args)]
pub(crate) struct SimArgs {
    #[command(subcommand)]
    model: SimCommand,
    #[command(flatten)]
    how: SimOptions,
}

/// The run length and output options shared by all simulation models.
#[derive(Debug, Args)]
struct SimOptions {
    /// Number of customer arrivals to measure per case, such as `1e6`. An additional 2% are simulated first as a
    /// warm-up
    #[arg(long, global = true, value_parser = whole_number, default_value = "1e6")]
    arrivals: u64,
    /// Number of batches used to compute confidence intervals
    #[arg(long, global = true, value_parser = clap::value_parser!(u64).range(10..=10_000), default_value_t = 50)]
    batches: u64,
    /// Random seed. The same seed gives the same results
    #[arg(long, global = true, default_value_t = 1)]
    seed: u64,
    /// Number of cases to simulate in parallel
    #[arg(long, global = true, default_value_t = 1)]
    jobs: usize,
    /// Print the results as JSON
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum SimCommand {
    /// Simulate a single queue and compare it with the Erlang C formula, or with Erlang A (customers may abandon) if
    /// --theta is set
    Erlang {
        #[command(flatten)]
        rates: RateArgs,
        /// Arrival rate, in customers per unit of time
        #[arg(long)]
        lambda: f64,
        /// Target wait time, in the same time unit as the rates. The service level is the fraction of customers
        /// answered within it
        #[arg(long, default_value_t = 0.5)]
        target: f64,
    },
    /// Simulate several customer classes that share the same agents and are served in strict priority order (the V
    /// model)
    Priorities {
        #[command(flatten)]
        rates: RateArgs,
        /// Comma-separated arrival rates per unit of time, one per class, highest priority first
        #[arg(long, num_args = 1.., required = true, value_delimiter = ',')]
        lambda: Vec<f64>,
    },
    /// Simulate two customer classes and two agent groups (the N model). Dedicated agents serve only class 1 and are
    /// tried first. Flexible agents serve both classes but prefer class 2
    NModel {
        #[command(flatten)]
        rates: RateArgs,
        /// Comma-separated arrival rates of the two classes, per unit of time
        #[arg(long, num_args = 1.., required = true, value_delimiter = ',')]
        lambda: Vec<f64>,
        /// Number of agents, out of --agents, who serve only class 1
        #[arg(long)]
        dedicated: u32,
    },
    /// Simulate two queues that share the same agents, with routing that keeps their lengths in a fixed ratio. Ties go
    /// to the first queue
    Ratio {
        #[command(flatten)]
        rates: RateArgs,
        /// Comma-separated arrival rates of the two classes, per unit of time
        #[arg(long, num_args = 1.., required = true, value_delimiter = ',')]
        lambda: Vec<f64>,
        /// Target fractions of all waiting customers for the two queues, such as `0.2,0.8`. They must add up to 1
        #[arg(long, num_args = 1.., required = true, value_delimiter = ',')]
        shares: Vec<f64>,
    },
    /// Simulate an M_t/M/∞ queue: a sinusoidal arrival rate with unlimited agents
    Load {
        /// Mean arrival rate, in customers per unit of time
        #[arg(long, default_value_t = 100.0)]
        mean: f64,
        /// Amplitude of the arrival rate around its mean
        #[arg(long, default_value_t = 60.0)]
        amplitude: f64,
        /// Period of the arrival rate, in units of time
        #[arg(long, default_value_t = 24.0)]
        period: f64,
        /// Service rate, which is the reciprocal of the mean handle time
        #[arg(long, default_value_t = 1.0)]
        mu: f64,
    },
    /// Simulate all built-in cases
    Table,
}

#[derive(Clone, Copy, Debug, Args)]
struct RateArgs {
    /// Rate at which a single conversation completes (1 / mean handle time)
    #[arg(long, default_value_t = 1.0)]
    mu: f64,
    /// Abandonment rate per waiting customer, which is the reciprocal of the mean patience. 0 disables abandonment
    #[arg(long, default_value_t = 0.0)]
    theta: f64,
    /// Number of agents
    #[arg(long)]
    agents: u32,
    /// Concurrent conversations per agent
    #[arg(long, default_value_t = 1)]
    slots: u16,
}

impl RateArgs {
    fn rates(self) -> Rates {
        Rates {
            mu: self.mu,
            theta: self.theta,
            agents: self.agents,
            slots: self.slots,
        }
    }
}

fn two(what: &str, given: &[f64]) -> Result<[f64; 2]> {
    let two = <[f64; 2]>::try_from(given).ok();
    two.with_context(|| format!("--{what} requires exactly two values, got {}", given.len()))
}

/// Parses an arrival count from 1,000 to 10¹¹, written as `10000` or `1e4`.
fn whole_number(text: &str) -> Result<u64, String> {
    let number: f64 = text.parse().map_err(|_| format!("`{text}` is not a number"))?;
    if number.fract() == 0.0 && (1e3..=1e11).contains(&number) {
        Ok(number as u64)
    } else {
        Err("expected an integer from 1000 to 1e11".to_owned())
    }
}

/// Runs the simulation and prints the results. Returns `false` if a value differs from theory, a confidence interval is
/// too wide, or the run had an unexpected outcome such as a rejected command.
///
/// # Errors
///
/// Fails if the model's parameters are invalid, its exact solution does not converge, or the simulation cannot be set
/// up.
pub(crate) fn run(args: &SimArgs) -> Result<bool> {
    let cases = match &args.model {
        SimCommand::Erlang { rates, lambda, target } => vec![case::erlang(*lambda, rates.rates(), *target)?],
        SimCommand::Priorities { rates, lambda } => vec![case::priorities(lambda, rates.rates())?],
        SimCommand::NModel {
            rates,
            lambda,
            dedicated,
        } => vec![case::n_model(two("lambda", lambda)?, rates.rates(), *dedicated)?],
        SimCommand::Ratio { rates, lambda, shares } => {
            vec![case::fixed_ratio(
                two("lambda", lambda)?,
                two("shares", shares)?,
                rates.rates(),
            )?]
        }
        SimCommand::Load {
            mean,
            amplitude,
            period,
            mu,
        } => vec![case::load(*mean, *amplitude, *period, *mu)?],
        SimCommand::Table => table::cases()?,
    };
    let size = Size {
        arrivals: args.how.arrivals,
        batches: args.how.batches,
        seed: args.how.seed,
    };
    let runs = run_all(&cases, size, args.how.jobs)?;
    let mut out = io::stdout();
    if args.how.json {
        writeln!(out, "{}", serde_json::to_string_pretty(&report::json(&runs))?)?;
    } else {
        write!(out, "{}", report::text(&runs))?;
    }
    Ok(report::good(&runs))
}

/// The offset between the seeds of consecutive cases. It is large enough not to collide with typical `--seed` values.
const SEEDS_APART: u64 = 1 << 32;

/// Simulates the cases on up to `jobs` threads and returns the results in the order of `cases`.
fn run_all(cases: &[Case], size: Size, jobs: usize) -> Result<Vec<Run>> {
    ensure!(jobs > 0, "--jobs must be greater than 0");
    let (next, done) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    std::thread::scope(|scope| {
        for _ in 0..jobs.min(cases.len()) {
            scope.spawn(|| {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    let Some(case) = cases.get(number) else { break };
                    // Give each case its own seed so that their sampling errors are independent.
                    let seed = size.seed.wrapping_add(number as u64 * SEEDS_APART);
                    let run = case.run(Size { seed, ..size });
                    done.lock()
                        .unwrap_or_else(|poisoned| poisoned.into_inner())
                        .push((number, run));
                }
            });
        }
    });
    let mut done = done.into_inner().unwrap_or_else(|poisoned| poisoned.into_inner());
    done.sort_by_key(|(number, _)| *number);
    done.into_iter().map(|(_, run)| run).collect()
}
