//! Development tasks: tests, long-running suites, lints, release artifacts and the documentation site.
//!
//! ```sh
//! cargo xtask test
//! cargo xtask suite browser --list
//! cargo xtask --help
//! ```
//!
//! [`suites`] declares what is checked, [`tools`] provides the external programs that checks need, and [`runner`] runs
//! them, each under a [`supervisor`]. [`plan`] runs several suites, [`ledger`] keeps their results, and [`changes`]
//! finds the suites that a change can affect. [`budget`] limits the amount of compiled code.
//!
//! This crate does not depend on kaiwa's own crates, so that it builds quickly. It runs their tests and binaries as
//! child processes.

use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use clap::builder::{PossibleValue, PossibleValuesParser};
use clap::{Args, Parser, ValueEnum};

use self::ledger::Ledger;
use self::plan::Plan;
use self::runner::{Check, Step};
use self::suites::Suite;
use self::tools::Prerequisite;

mod budget;
mod changes;
mod ledger;
mod plan;
mod runner;
mod suites;
mod supervisor;
#[cfg(test)]
mod tidy;
mod tools;

/// Builds, lints and tests kaiwa
#[derive(Parser)]
#[command(bin_name = "cargo xtask")]
enum Task {
    /// Run the Rust tests. Requires neither root privileges nor external programs
    Test {
        /// Run only these checks, for example `kaiwa-routing/lib`
        checks: Vec<String>,
    },
    /// Run one test suite, all of them, or those that a change can affect. Installs the programs that they need
    Suite(SuiteArgs),
    /// Install the programs that the given suites need, without running the suites
    Install {
        #[arg(required = true)]
        suites: Vec<Suite>,
    },
    /// Build the debug binary, and compare its machine code and dependencies with `.ci/budget.txt`
    Budget {
        /// Set this architecture's budget from the measured values
        #[arg(long)]
        update: bool,
    },
    /// Check formatting and run clippy. Changes no files
    Lint,
    /// Apply clippy's fixes and format the code
    Fix,
    /// Build the documentation site into `target/site`. Installs mdBook
    Docs,
    /// Build the release artifacts into `target/artifacts`. Pass `--help` for the options
    #[command(disable_help_flag = true)]
    Dist {
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Build the fault injection harness (`kaiwa-chaos`) and run it with the given arguments
    #[command(disable_help_flag = true)]
    Chaos {
        #[arg(allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
}

#[derive(Args)]
struct SuiteArgs {
    #[arg(value_parser = suite_names(), required_unless_present = "changed")]
    suite: Option<String>,
    /// Run only these checks of the suite
    checks: Vec<String>,
    /// Run the suites that the working tree's changes since its merge base with BASE can affect [default: the upstream
    /// branch, or main]
    #[arg(long, value_name = "BASE", conflicts_with_all = ["suite", "arguments"])]
    changed: Option<Option<String>>,
    /// With `all`: discard the recorded results and the seed, and run every check again
    #[arg(long, conflicts_with_all = ["changed", "list"])]
    fresh: bool,
    /// Seed for randomized checks [default: a new one, which is printed]
    #[arg(long)]
    seed: Option<u32>,
    /// Test this `kaiwa` binary, such as a release build. Checks that need failpoints still use the debug build
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Run nothing. List a suite's commands, the recorded results of `all`, or the suites that `--changed` selects
    #[arg(long)]
    list: bool,
    /// Extra arguments for each check's command
    #[arg(last = true)]
    arguments: Vec<String>,
}

fn suite_names() -> PossibleValuesParser {
    let all = PossibleValue::new("all").help("Run every check of every suite, except those that have already passed");
    let suites = Suite::value_variants().iter().filter_map(Suite::to_possible_value);
    PossibleValuesParser::new(suites.chain([all]))
}

/// The cargo workspace that tasks run in.
struct Workspace(cargo_metadata::Metadata);

impl Workspace {
    fn load() -> Result<Self> {
        let metadata = cargo_metadata::MetadataCommand::new().no_deps().exec();
        Ok(Self(metadata.context("cannot read the cargo workspace")?))
    }

    /// Returns the absolute path of a file in cargo's target directory.
    fn target(&self, path: &str) -> PathBuf {
        self.0.target_directory.join(path).into()
    }

    /// Returns a command that runs `step` in the workspace root, with the installed tools in its environment.
    fn command(&self, step: &Step) -> Command {
        let mut command = Command::new(&step.words[0]);
        command.args(&step.words[1..]).current_dir(&self.0.workspace_root);
        // `cargo run` sets these for xtask itself. Some build scripts watch them, and would rebuild half of the workspace.
        for (name, _) in std::env::vars_os() {
            let name = name.to_string_lossy();
            if name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_") {
                command.env_remove(&*name);
            }
        }
        command.envs(tools::environment(self)).envs(step.environment.clone());
        command
    }

    /// Runs the command `step`, which inherits this process's standard input and output.
    fn run(&self, step: &Step) -> Result<()> {
        let status = self.command(step).status();
        let status = status.with_context(|| format!("cannot start `{step}`"))?;
        ensure!(status.success(), "`{step}` failed: {status}");
        Ok(())
    }

    /// Runs `git <arguments>` and returns its output, without trailing whitespace.
    fn git(&self, arguments: &[&str]) -> Result<String> {
        // `git status` would otherwise lock the index, and could make a concurrent `git commit` fail.
        let step = Step::new("git --no-optional-locks").args(arguments);
        let output = self.command(&step).output().context("cannot start git")?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "`{step}` failed: {}", errors.trim());
        Ok(String::from_utf8_lossy(&output.stdout).trim_end().to_owned())
    }

    /// Creates a workspace without packages in a temporary Git repository, with one commit on `main`.
    #[cfg(test)]
    fn temporary() -> (Self, tempfile::TempDir) {
        let directory = tempfile::tempdir().unwrap();
        let mut workspace = Self::load().unwrap();
        workspace.0.packages.clear();
        workspace.0.workspace_members.clear();
        workspace.0.workspace_root = directory.path().to_str().unwrap().into();
        workspace.0.target_directory = workspace.0.workspace_root.join("target");
        std::fs::write(directory.path().join(".gitignore"), "/target\n").unwrap();
        workspace.git(&["init", "--initial-branch=main"]).unwrap();
        workspace.commit();
        (workspace, directory)
    }

    /// Commits all files of a [temporary](Self::temporary) workspace, and returns the abbreviated hash.
    #[cfg(test)]
    fn commit(&self) -> String {
        self.git(&["add", "--all"]).unwrap();
        let commit = "-c user.name=Test -c user.email=test@example.com commit --no-gpg-sign --allow-empty -m test";
        self.git(&Vec::from_iter(commit.split(' '))).unwrap();
        self.git(&["rev-parse", "--short=8", "HEAD"]).unwrap()
    }
}

fn main() -> ExitCode {
    supervisor::take_over_if_requested();
    match run(Task::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a task and returns whether it passed.
fn run(task: Task) -> Result<bool> {
    let workspace = Workspace::load()?;
    // `--all-targets` leaves out the test binaries that only long suites run.
    let clippy = Step::new("cargo clippy --workspace --all-targets --test *");
    match task {
        Task::Test { checks } => {
            let checks = select(suites::tests(&workspace), &checks)?;
            return runner::run(&workspace, "test", checks, &mut |_, _, _| Ok(()));
        }
        Task::Suite(args) => return run_suites(&workspace, args),
        Task::Budget { update } => return budget::run(&workspace, update),
        Task::Install { suites } => {
            let checks: Vec<Check> = suites
                .iter()
                .flat_map(|suite| suite.checks(&workspace, 0, None))
                .collect();
            install(&workspace, checks.iter().flat_map(|check| &check.needs))?;
        }
        Task::Lint => {
            workspace.run(&Step::new("cargo fmt --all --check"))?;
            workspace.run(&clippy.args(["--", "--deny", "warnings"]))?;
        }
        Task::Fix => {
            workspace.run(&clippy.args(["--fix", "--allow-dirty", "--allow-staged"]))?;
            workspace.run(&Step::new("cargo fmt --all"))?;
        }
        Task::Docs => {
            install(&workspace, suites::SITE_TOOLS.iter())?;
            workspace.run(&suites::build_site(workspace.target("site")))?;
        }
        Task::Dist { arguments } => {
            install(&workspace, suites::DIST_TOOLS.iter().chain(suites::SDK_TOOLS))?;
            workspace.run(&suites::build_artifacts().args(arguments))?;
        }
        Task::Chaos { arguments } => {
            workspace.run(&suites::build_binaries())?;
            workspace.run(&Step::program(workspace.target("debug/kaiwa-chaos")).args(arguments))?;
        }
    }
    Ok(true)
}

/// Installs the prerequisites that are missing, and fails if any cannot be installed.
fn install<'a>(workspace: &Workspace, needs: impl Iterator<Item = &'a Prerequisite>) -> Result<()> {
    let missing = tools::install(workspace, needs);
    ensure!(
        missing.is_empty(),
        "missing: {}",
        Vec::from_iter(missing.into_values()).join("; ")
    );
    Ok(())
}

fn run_suites(workspace: &Workspace, mut args: SuiteArgs) -> Result<bool> {
    let binary = args.binary.map(std::fs::canonicalize).transpose();
    args.binary = binary.context("cannot find --binary")?;
    let ledger = Ledger::new(workspace, args.binary.as_deref());
    let seed = match args.seed {
        Some(seed) => seed,
        None => SystemTime::now().duration_since(UNIX_EPOCH)?.subsec_nanos(),
    };
    match args.suite.as_deref().map(|name| Suite::from_str(name, false)) {
        Some(Ok(suite)) => run_suite(workspace, &args, &ledger, seed, suite),
        Some(Err(_)) => run_all(workspace, &args, &ledger, seed),
        None => run_changed(workspace, &args, &ledger, seed),
    }
}

#[expect(clippy::print_stdout, reason = "the list is this command's output")]
fn run_suite(workspace: &Workspace, args: &SuiteArgs, ledger: &Ledger, seed: u32, suite: Suite) -> Result<bool> {
    ensure!(!args.fresh, "--fresh applies only to `cargo xtask suite all`");
    let name = suite.name();
    let mut checks = select(suite.checks(workspace, seed, args.binary.as_deref()), &args.checks)?;
    for step in checks.iter_mut().filter_map(|check| check.steps.last_mut()) {
        step.words.extend_from_slice(&args.arguments);
    }
    if args.list {
        for check in &checks {
            println!("{}\n    {}", check.name, check.commands());
        }
        return Ok(true);
    }
    if suite.is_randomized() {
        println!("seed {seed} (to repeat: cargo xtask suite {name} --seed {seed})");
    }
    Plan::new(workspace, ledger, seed).run_suite(suite, checks, &mut ledger::Results::new())
}

fn run_all(workspace: &Workspace, args: &SuiteArgs, ledger: &Ledger, new_seed: u32) -> Result<bool> {
    ensure!(
        args.checks.is_empty() && args.arguments.is_empty(),
        "`all` takes no checks or extra arguments; name a suite instead"
    );
    if args.fresh {
        ledger.clear()?;
    }
    let (recorded_seed, results) = ledger.read()?;
    let seed = recorded_seed.unwrap_or(new_seed);
    ensure!(
        args.seed.is_none_or(|given| given == seed),
        "the recorded run has seed {seed}; add --fresh to start again with another seed"
    );
    let plan = Plan::new(workspace, ledger, seed);
    if args.list {
        plan.print_table("all", Suite::value_variants(), &results, recorded_seed);
        return Ok(true);
    }
    ledger.keep_seed(seed)?;
    plan.run("all", Suite::value_variants(), results)
}

#[expect(clippy::print_stdout, reason = "the list is this command's output")]
fn run_changed(workspace: &Workspace, args: &SuiteArgs, ledger: &Ledger, seed: u32) -> Result<bool> {
    let (base, files) = changes::changed_files(workspace, args.changed.clone().flatten())?;
    if files.is_empty() {
        println!("Nothing differs from {base}, so no suite is selected.");
        println!("To test commits, name an earlier base, for example: cargo xtask suite --changed HEAD~1");
        return Ok(true);
    }
    let selected = changes::Rules::new(workspace).select(&files);
    println!(
        "files that differ from {base}: {}; suites that they can affect: {}",
        files.len(),
        selected.len()
    );
    for (suite, reason) in &selected {
        println!("{:<14}{reason}", suite.name());
    }
    if args.list || selected.is_empty() {
        return Ok(true);
    }
    let suites = Vec::from_iter(selected.iter().map(|(suite, _)| *suite));
    Plan::new(workspace, ledger, seed).run("changed", &suites, ledger::Results::new())
}

/// Keeps the checks with the given names, or all of them if no name is given.
fn select(mut checks: Vec<Check>, names: &[String]) -> Result<Vec<Check>> {
    let known: Vec<&str> = checks.iter().map(|check| check.name.as_str()).collect();
    for name in names {
        ensure!(
            known.contains(&name.as_str()),
            "unknown check `{name}`; choose from: {}",
            known.join(", ")
        );
    }
    checks.retain(|check| names.is_empty() || names.contains(&check.name));
    Ok(checks)
}
