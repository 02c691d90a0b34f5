//! Development tasks: tests, long-running suites, lints, release artifacts and the documentation site.
//!
//! ```sh
//! cargo xtask test
//! cargo xtask suite browser --list
//! cargo xtask --help
//! ```
//!
//! [`suites`] declares what is checked, [`tools`] provides the external programs that checks need, and [`runner`] runs
//! them.
//!
//! This crate does not depend on kaiwa's own crates, so that it builds quickly. It runs their tests and binaries as
//! child processes.

use std::path::PathBuf;
use std::process::{Command, ExitCode};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use clap::{Args, Parser};

use self::runner::{Check, Step};
use self::suites::Suite;
use self::tools::Prerequisite;

mod runner;
mod suites;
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
    /// Run a test suite, first installing the programs that it needs
    Suite(SuiteArgs),
    /// Install the programs that the given suites need, without running the suites
    Install {
        #[arg(required = true)]
        suites: Vec<Suite>,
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
    suite: Suite,
    /// Run only these checks of the suite
    checks: Vec<String>,
    /// Seed for randomized checks [default: a new one, which is printed]
    #[arg(long)]
    seed: Option<u32>,
    /// Test this `kaiwa` binary, such as a release build. Checks that need failpoints still use the debug build
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// List the checks and their commands without running them
    #[arg(long)]
    list: bool,
    /// Extra arguments for each check's command
    #[arg(last = true)]
    arguments: Vec<String>,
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
}

fn main() -> ExitCode {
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
        Task::Test { checks } => return runner::run(&workspace, "test", select(suites::tests(&workspace), &checks)?),
        Task::Suite(args) => return run_suite(&workspace, args),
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

#[expect(clippy::print_stdout, reason = "the list is this command's output")]
fn run_suite(workspace: &Workspace, args: SuiteArgs) -> Result<bool> {
    let name = args.suite.name();
    let seed = match args.seed {
        Some(seed) => seed,
        None => SystemTime::now().duration_since(UNIX_EPOCH)?.subsec_nanos(),
    };
    let binary = args
        .binary
        .map(std::fs::canonicalize)
        .transpose()
        .context("cannot find --binary")?;
    let mut checks = select(args.suite.checks(workspace, seed, binary.as_deref()), &args.checks)?;
    for step in checks.iter_mut().filter_map(|check| check.steps.last_mut()) {
        step.words.extend_from_slice(&args.arguments);
    }
    if args.list {
        for check in &checks {
            println!("{}\n    {}", check.name, check.commands());
        }
        return Ok(true);
    }
    if args.suite.is_randomized() {
        println!("seed {seed} (to repeat: cargo xtask suite {name} --seed {seed})");
    }
    runner::run(workspace, &name, checks)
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
