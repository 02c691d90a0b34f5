//! `kaiwa-chaos` injects faults into clusters of real kaiwa processes and checks that the invariants hold.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chaos_tests::report::{self, Outcome};
use chaos_tests::run::{RunOptions, run};
use chaos_tests::scenarios::Scenario;
use chaos_tests::{faults, known_bugs, lab, scenarios, world};
use clap::{Args, Parser, Subcommand};

/// The seed of the `smoke` command. It is fixed so that every CI run injects the same faults.
const SMOKE_SEED: u64 = 1;

#[derive(Parser)]
#[command(about = "Inject faults into a cluster of real kaiwa processes and check its invariants")]
struct Cli {
    #[command(subcommand)]
    what: ChaosCommand,
}

#[derive(Subcommand)]
enum ChaosCommand {
    /// List the available scenarios and faults.
    List,
    /// Run one fault scenario.
    Run {
        /// The name of the scenario, as printed by `kaiwa-chaos list`.
        scenario: String,
        /// The random seed. The same seed injects the same faults.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Inject only these faults of the scenario (comma-separated).
        #[arg(long, value_delimiter = ',')]
        only: Vec<String>,
        /// The value of the `FAILPOINTS` environment variable on every node, for example to enable a known bug.
        #[arg(long)]
        failpoints: Option<String>,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Run the short scenario used in CI, with a fixed seed. It kills the leader, kills all nodes, partitions the
    /// network and simulates a power failure.
    Smoke {
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Run each scenario of the chaos suite in turn.
    Suite {
        /// The random seed of the first scenario. It is incremented for each further scenario.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Run a soak test: repeat the scenarios that combine many kinds of fault, with a new seed each time.
    Soak {
        /// The duration of the soak test in hours, such as `0.5`.
        hours: f64,
        /// The random seed of the first run. It is incremented for each further run.
        #[arg(long, default_value_t = 1)]
        seed: u64,
        #[command(flatten)]
        common: CommonArgs,
    },
    /// Deliberately enable each known bug in turn and check that the chaos tests detect it.
    Bugs {
        /// Test only these bugs (comma-separated failpoint names).
        #[arg(long, value_delimiter = ',')]
        only: Vec<String>,
        #[command(flatten)]
        common: CommonArgs,
    },
}

#[derive(Args, Clone)]
struct CommonArgs {
    /// How long to inject faults, in seconds. The run continues until each fault has had an effect. Defaults to 0 for
    /// `smoke`, 12 for `suite`, 100 for `soak` and 20 otherwise.
    #[arg(long = "for")]
    seconds: Option<u64>,
    /// The output directory for logs, histories and reports.
    #[arg(long, default_value = "target/chaos")]
    out: PathBuf,
}

impl CommonArgs {
    fn seconds(&self) -> u64 {
        self.seconds.unwrap_or(20)
    }

    fn with_default_seconds(mut self, seconds: u64) -> Self {
        self.seconds.get_or_insert(seconds);
        self
    }
}

fn main() -> ExitCode {
    match act(Cli::parse()) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("kaiwa-chaos: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn act(cli: Cli) -> Result<ExitCode> {
    match cli.what {
        ChaosCommand::List => {
            list();
            Ok(ExitCode::SUCCESS)
        }
        ChaosCommand::Run {
            scenario,
            seed,
            only,
            failpoints,
            common,
        } => one(&scenario, seed, only, failpoints, &common),
        ChaosCommand::Smoke { common } => suite(
            &[scenario(scenarios::SMOKE)?],
            SMOKE_SEED,
            &common.with_default_seconds(0),
        ),
        ChaosCommand::Suite { seed, common } => suite(
            &Vec::from_iter(scenarios::suite()),
            seed,
            &common.with_default_seconds(12),
        ),
        ChaosCommand::Soak { hours, seed, common } => soak(hours, seed, &common.with_default_seconds(100)),
        ChaosCommand::Bugs { only, common } => bugs(&only, &common),
    }
}

#[allow(clippy::print_stdout)]
fn list() {
    for scenario in scenarios::ALL {
        println!("{:<20} {}", scenario.name, scenario.about);
    }
    println!();
    for kind in faults::all() {
        println!("{:<20} {}", kind.name, kind.about);
    }
}

/// Returns the path of the binary called `name` in the directory of the current executable.
fn sibling_binary(name: &str) -> Result<PathBuf> {
    let path = std::env::current_exe()?.with_file_name(name);
    ensure!(
        path.is_file(),
        "{} does not exist; build the workspace first",
        path.display()
    );
    Ok(path)
}

fn scenario(name: &str) -> Result<&'static Scenario> {
    scenarios::named(name)
        .with_context(|| format!("unknown scenario `{name}`; run `kaiwa-chaos list` to see the scenarios"))
}

fn one(
    scenario: &str,
    seed: u64,
    only: Vec<String>,
    failpoints: Option<String>,
    common: &CommonArgs,
) -> Result<ExitCode> {
    let found = self::scenario(scenario)?;
    for name in &only {
        ensure!(
            faults::named(name).is_some(),
            "unknown fault `{name}`; run `kaiwa-chaos list` to see the faults"
        );
    }
    found.check_prerequisites()?;
    lab::enter()?;
    lab::raise_priority()?;
    // `KAIWA_BIN` may be a release build, which has no failpoints.
    let needs_failpoints = match only.as_slice() {
        [] => found.faults.iter().any(|(name, _)| faults::needs_failpoints(name)),
        names => names.iter().any(|name| faults::needs_failpoints(name)),
    };
    let binary = match std::env::var_os("KAIWA_BIN") {
        Some(path) if !needs_failpoints && failpoints.is_none() => PathBuf::from(path),
        _ => sibling_binary("kaiwa")?,
    };
    eprintln!("{scenario}: testing {}", binary.display());
    world::use_kaiwa(binary);
    tracing_subscriber::fmt()
        .with_env_filter(
            tracing_subscriber::EnvFilter::try_from_default_env()
                .unwrap_or_else(|_| "info,hyper=warn,fuser=off".into()),
        )
        .with_writer(std::io::stderr)
        .without_time()
        .with_ansi(false)
        .with_target(false)
        .init();
    let folder = std::path::absolute(common.out.join(format!("{scenario}-{seed}")))?;
    if folder.exists() {
        std::fs::remove_dir_all(&folder)?;
    }
    std::fs::create_dir_all(&folder)?;
    let options = RunOptions {
        seed,
        faults_for: Duration::from_secs(common.seconds()),
        folder: folder.clone(),
        failpoints: failpoints.clone(),
        only: only.clone(),
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    let outcome = runtime.block_on(run(found, &options))?;
    runtime.shutdown_timeout(Duration::from_secs(5));
    outcome.write(&folder.join("outcome.json"))?;
    eprint!("{}", outcome.text());
    if outcome.is_good() {
        return Ok(ExitCode::SUCCESS);
    }
    let mut again = format!(
        "cargo xtask chaos run {scenario} --seed {seed} --for {}",
        common.seconds()
    );
    if !only.is_empty() {
        again.push_str(&format!(" --only {}", only.join(",")));
    }
    if let Some(failpoints) = failpoints {
        again.push_str(&format!(" --failpoints '{failpoints}'"));
    }
    eprintln!("  logs, history and faults: {}", folder.display());
    eprintln!("  to inject the same faults again: {again}");
    Ok(ExitCode::FAILURE)
}

/// Runs a scenario in a child process, which gets its own namespaces. Returns `None` if the child wrote no outcome.
fn child(scenario: &str, seed: u64, common: &CommonArgs, more: &[&str]) -> Result<Option<Outcome>> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args([
        "run",
        scenario,
        "--seed",
        &seed.to_string(),
        "--for",
        &common.seconds().to_string(),
    ]);
    command.arg("--out").arg(&common.out).args(more);
    let path = common.out.join(format!("{scenario}-{seed}")).join("outcome.json");
    // An earlier run's outcome must not stand in for a run that fails before it writes its own.
    if path.exists() {
        std::fs::remove_file(&path)?;
    }
    let status = command.status()?;
    match Outcome::read(&path) {
        Ok(outcome) => Ok(Some(outcome)),
        Err(error) => {
            eprintln!("{scenario}, seed {seed}: the run ended with {status} and wrote no outcome: {error:#}");
            Ok(None)
        }
    }
}

#[allow(clippy::print_stdout)]
fn suite(all: &[&Scenario], seed: u64, common: &CommonArgs) -> Result<ExitCode> {
    all.iter().try_for_each(|scenario| scenario.check_prerequisites())?;
    std::fs::create_dir_all(&common.out)?;
    let mut outcomes = Vec::new();
    let mut failed = Vec::new();
    for (scenario, offset) in all.iter().zip(0..) {
        let seed = seed.wrapping_add(offset);
        let outcome = child(scenario.name, seed, common, &[])?;
        if !outcome.as_ref().is_some_and(Outcome::is_good) {
            failed.push(format!("{} (seed {seed})", scenario.name));
        }
        if let Some(outcome) = outcome {
            keep_little(&outcome, common)?;
            outcomes.push(outcome);
        }
    }
    conclude(&outcomes, &common.out)?;
    ensure!(failed.is_empty(), "failed scenarios: {}", failed.join(", "));
    println!("{0} of {0} scenarios passed (seed {seed})", all.len());
    Ok(ExitCode::SUCCESS)
}

/// Deletes the data directories and disk images of a successful run, and keeps its logs and reports.
fn keep_little(outcome: &Outcome, common: &CommonArgs) -> Result<()> {
    if !outcome.is_good() {
        return Ok(());
    }
    let dir = common.out.join(format!("{}-{}", outcome.scenario, outcome.seed));
    for entry in std::fs::read_dir(&dir)? {
        let path = entry?.path();
        if path.is_dir() {
            std::fs::remove_dir_all(&path)?;
        } else if path.extension().is_some_and(|extension| extension == "img") {
            std::fs::remove_file(&path)?;
        }
    }
    Ok(())
}

#[allow(clippy::print_stdout)]
fn conclude(outcomes: &[Outcome], out: &Path) -> Result<()> {
    let text = format!("{}\n{}", report::matrix(outcomes), report::fault_statistics(outcomes));
    std::fs::write(out.join("report.md"), &text)?;
    println!("{text}");
    let violated: Vec<&Outcome> = outcomes
        .iter()
        .filter(|outcome| !outcome.violations.is_empty())
        .collect();
    for outcome in &violated {
        println!(
            "VIOLATED in {} (seed {}): {:?}",
            outcome.scenario, outcome.seed, outcome.violations
        );
    }
    Ok(())
}

fn soak(hours: f64, seed: u64, common: &CommonArgs) -> Result<ExitCode> {
    let end = Instant::now() + Duration::from_secs_f64(hours * 3_600.0);
    let mut outcomes = Vec::new();
    let all: Vec<_> = scenarios::ALL
        .iter()
        .filter(|s| s.name.starts_with("everything"))
        .collect();
    all.iter().try_for_each(|scenario| scenario.check_prerequisites())?;
    for (round, seed) in (seed..).enumerate() {
        if Instant::now() >= end {
            break;
        }
        let scenario = all[round % all.len()];
        let outcome = child(scenario.name, seed, common, &[])?.context("a run failed without writing an outcome")?;
        let good = outcome.is_good();
        keep_little(&outcome, common)?;
        outcomes.push(outcome);
        conclude(&outcomes, &common.out)?;
        ensure!(good, "the soak test failed in run {}", outcomes.len());
    }
    Ok(ExitCode::SUCCESS)
}

#[allow(clippy::print_stdout)]
fn bugs(only: &[String], common: &CommonArgs) -> Result<ExitCode> {
    for name in only {
        ensure!(
            known_bugs::ALL.iter().any(|bug| bug.name == name),
            "`{name}` is not the name of a known bug"
        );
    }
    let mut missed = Vec::new();
    println!("| bug | scenario | seed | found by |\n|---|---|---|---|");
    for bug in known_bugs::ALL
        .iter()
        .filter(|bug| only.is_empty() || only.iter().any(|name| name == bug.name))
    {
        let found = find(bug, common)?;
        match found {
            Some((seed, letter, how)) => {
                let how: String = how.split_whitespace().collect::<Vec<_>>().join(" ");
                let how: String = how.chars().take(160).collect();
                println!(
                    "| `{}` | {} | {seed} | {letter}: {} |",
                    bug.name,
                    bug.scenario,
                    how.replace('|', "/")
                );
            }
            None => {
                println!("| `{}` | {} | – | NOT FOUND |", bug.name, bug.scenario);
                missed.push(bug.name);
            }
        }
    }
    ensure!(missed.is_empty(), "these known bugs were not detected: {missed:?}");
    Ok(ExitCode::SUCCESS)
}

/// Runs the bug's scenario with successive seeds until the bug is detected. Returns the seed, the violated invariant's
/// letter and the violation, or `None` if no seed detects the bug.
fn find(bug: &known_bugs::Bug, common: &CommonArgs) -> Result<Option<(u64, char, String)>> {
    let common = CommonArgs {
        out: common.out.join(format!("bug-{}", bug.name.replace("::", "-"))),
        ..common.clone()
    };
    scenario(bug.scenario)?.check_prerequisites()?;
    let failpoints = format!("{}=return", bug.name);
    for seed in 1..=bug.seeds {
        let mut more = vec!["--failpoints", &failpoints];
        if !bug.only.is_empty() {
            more.extend(["--only", bug.only]);
        }
        let outcome = child(bug.scenario, seed, &common, &more)?;
        let mut violations = outcome.into_iter().flat_map(|outcome| outcome.violations);
        if let Some((letter, how)) = violations.find(|(letter, how)| bug.is_shown_by(*letter, how)) {
            return Ok(Some((seed, letter, how)));
        }
    }
    Ok(None)
}
