//! Runs checks in parallel and reports the result of each.
//!
//! This is the only place where a check can be skipped. Tests and scripts fail when a prerequisite is missing.

#![expect(clippy::print_stdout, reason = "the report is this program's output")]

use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{LazyLock, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use crate::tools::{self, Prerequisite};
use crate::{Workspace, supervisor};

/// Linux's in-memory file system.
const TMPFS: &str = "/dev/shm";

/// Whether tests can use [`TMPFS`]. Containers often limit it to 64 MiB and forbid running programs from it.
static HAS_TMPFS: LazyLock<bool> = LazyLock::new(|| {
    const FREE_MIN_BYTES: u64 = 4 << 30;
    let arguments = ["--bytes", "--noheadings", "--output=AVAIL,OPTIONS", TMPFS];
    Command::new("findmnt").args(arguments).output().is_ok_and(|output| {
        let mount = String::from_utf8_lossy(&output.stdout);
        let free = mount
            .split_whitespace()
            .next()
            .and_then(|word| word.parse::<u64>().ok());
        free >= Some(FREE_MIN_BYTES) && !mount.contains("noexec")
    })
});

/// A command line with its environment variables.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    pub(crate) words: Vec<String>,
    pub(crate) environment: BTreeMap<&'static str, String>,
}

impl Step {
    /// Splits `line` at spaces. Pass paths with [`Step::path`], because they can contain spaces.
    pub(crate) fn new(line: &str) -> Self {
        Self {
            words: line.split_whitespace().map(str::to_owned).collect(),
            environment: BTreeMap::new(),
        }
    }

    pub(crate) fn program(path: PathBuf) -> Self {
        Self::new("").path(path)
    }

    pub(crate) fn args(mut self, words: impl IntoIterator<Item = impl ToString>) -> Self {
        self.words.extend(words.into_iter().map(|word| word.to_string()));
        self
    }

    pub(crate) fn path(self, path: PathBuf) -> Self {
        self.args([path.display()])
    }

    pub(crate) fn env(mut self, name: &'static str, value: impl ToString) -> Self {
        self.environment.insert(name, value.to_string());
        self
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in &self.environment {
            write!(f, "{name}={value} ")?;
        }
        f.write_str(&self.words.join(" "))
    }
}

/// How a check shares the machine with other checks.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Load {
    /// The check has no real-time deadlines. It runs at the lowest CPU priority, so it only uses time that other checks
    /// leave idle.
    Background,
    /// The check runs real processes or sockets. At most one such check runs per core.
    Shared,
    /// The check asserts on real-time deadlines. Only background checks run at the same time.
    Exclusive,
}

/// A unit of work that passes, fails or is skipped as a whole.
#[derive(Clone, Debug)]
pub(crate) struct Check {
    pub(crate) name: String,
    pub(crate) needs: Vec<Prerequisite>,
    /// The build commands. They run before any check starts, so that the compiler does not compete with checks.
    /// Identical builds run once.
    pub(crate) builds: Vec<Step>,
    /// The commands of the check, which run in order until one fails.
    pub(crate) steps: Vec<Step>,
    pub(crate) load: Load,
}

impl Check {
    pub(crate) fn new(name: &str, steps: impl IntoIterator<Item = Step>) -> Self {
        Self {
            name: name.to_owned(),
            needs: Vec::new(),
            builds: Vec::new(),
            steps: steps.into_iter().collect(),
            load: Load::Shared,
        }
    }

    pub(crate) fn needs(mut self, needs: &[Prerequisite]) -> Self {
        self.needs.extend_from_slice(needs);
        self
    }

    pub(crate) fn after(mut self, build: Step) -> Self {
        self.builds.push(build);
        self
    }

    /// Sets an environment variable for every step.
    pub(crate) fn env(mut self, name: &'static str, value: impl fmt::Display) -> Self {
        self.steps = self.steps.into_iter().map(|step| step.env(name, &value)).collect();
        self
    }

    /// Keeps the check's temporary files in memory, if possible. On a shared disk, a flush can wait seconds for the writes
    /// of other processes, which causes elections and timeouts.
    pub(crate) fn in_memory(self) -> Self {
        if *HAS_TMPFS { self.env("TMPDIR", TMPFS) } else { self }
    }

    pub(crate) fn load(self, load: Load) -> Self {
        Self { load, ..self }
    }

    /// Returns the steps as a shell command line.
    pub(crate) fn commands(&self) -> String {
        Vec::from_iter(self.steps.iter().map(Step::to_string)).join(" && ")
    }
}

/// How a check ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Outcome {
    Passed,
    /// The check failed. The text gives the reason, or the path of the log.
    Failed(String),
    /// The check did not run, for the given reason.
    Skipped(String),
}

/// Elapsed time, and the user and system CPU time of all processes that ran in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Time {
    pub(crate) wall: Duration,
    pub(crate) cpu: Duration,
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} s, CPU {} s", self.wall.as_secs(), self.cpu.as_secs())
    }
}

/// The number of checks that passed, failed or were skipped in a run.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Totals {
    pub(crate) passed: usize,
    pub(crate) failed: usize,
    pub(crate) skipped: usize,
}

impl Totals {
    pub(crate) fn count(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Passed => self.passed += 1,
            Outcome::Failed(_) => self.failed += 1,
            Outcome::Skipped(_) => self.skipped += 1,
        }
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} passed, {} failed, {} skipped",
            self.passed, self.failed, self.skipped
        )
    }
}

/// A callback that receives the result of each check as soon as it is known.
pub(crate) type Recorder<'a> = &'a mut dyn FnMut(&Check, Outcome, Time) -> Result<()>;

/// Installs what `checks` need, builds them and runs them. Returns whether none failed.
///
/// A check with a missing prerequisite is skipped, or fails if `CI=true`. A failed build fails the checks that need it.
/// Output goes to `target/checks/<title>/`.
///
/// # Errors
///
/// Returns an error if the log directory cannot be created, or if `record` fails.
pub(crate) fn run(workspace: &Workspace, title: &str, checks: Vec<Check>, record: Recorder) -> Result<bool> {
    let is_ci = std::env::var("CI").is_ok_and(|value| value == "true");
    let totals = run_checks(workspace, title, checks, is_ci, record)?;
    println!("{title}: {totals}");
    Ok(totals.failed == 0)
}

fn run_checks(workspace: &Workspace, title: &str, checks: Vec<Check>, is_ci: bool, record: Recorder) -> Result<Totals> {
    let mut totals = Totals::default();
    // Repeated at the end, where the output of failed checks cannot bury them. One failed build can fail every check,
    // so checks with the same problem share a line.
    let mut problems: BTreeMap<(&str, String), Vec<String>> = BTreeMap::new();
    let mut finish = |check: &Check, outcome: Outcome, time| {
        totals.count(&outcome);
        let problem = match &outcome {
            Outcome::Passed => None,
            Outcome::Failed(reason) => Some(("FAILED", reason.clone())),
            Outcome::Skipped(reason) => Some(("skipped", reason.clone())),
        };
        if let Some(problem) = problem {
            problems.entry(problem).or_default().push(check.name.clone());
        }
        record(check, outcome, time)
    };

    let (checks, setup_time) = timed(|| prepare(workspace, checks, is_ci, &mut finish))?;

    let logs = workspace.target("checks").join(title);
    fs::create_dir_all(&logs).with_context(|| format!("cannot create {}", logs.display()))?;
    let log_of = |check: &Check| logs.join(check.name.replace('/', "-") + ".log");
    let work = |check: &Check| {
        let mut time = Time::default();
        (execute(workspace, check, &log_of(check), &mut time), time)
    };
    let report = |check: &Check, (result, time): (Result<String>, Time)| {
        let log = log_of(check);
        match result {
            Ok(summary) => {
                println!("ok     {} ({time}) {summary}", check.name);
                finish(check, Outcome::Passed, time)
            }
            Err(error) => {
                println!("{}\nFAILED {} ({time}) {error:#}", read_log(&log), check.name);
                finish(check, Outcome::Failed(format!("see {}", log.display())), time)
            }
        }
    };
    let ((), run_time) = timed(|| schedule(&checks, work, report))?;

    println!("install and build: {setup_time}; run: {run_time}");
    for ((result, reason), names) in problems {
        println!("{result} {}: {reason}", names.join(", "));
    }
    Ok(totals)
}

/// Runs `work`, and measures it and the child processes that it waits for.
fn timed<T>(work: impl FnOnce() -> Result<T>) -> Result<(T, Time)> {
    let (started, cpu_before) = (Instant::now(), supervisor::children_cpu()?);
    let value = work()?;
    let (wall, cpu) = (started.elapsed(), supervisor::children_cpu()? - cpu_before);
    Ok((value, Time { wall, cpu }))
}

/// Installs and builds what `checks` need. Returns the checks that can run, and passes the others to `finish`.
fn prepare(workspace: &Workspace, checks: Vec<Check>, is_ci: bool, finish: Recorder) -> Result<Vec<Check>> {
    let missing = tools::install(workspace, checks.iter().flat_map(|check| &check.needs));
    let mut built: Vec<(Step, Option<String>)> = Vec::new();
    let mut build_error = |build: &Step| {
        if let Some((_, error)) = built.iter().find(|(step, _)| step == build) {
            return error.clone();
        }
        let error = supervise(
            workspace,
            build,
            Stdio::inherit(),
            Stdio::inherit(),
            &mut Time::default(),
        )
        .err();
        let error = error.map(|error| format!("cannot build: {error:#}"));
        built.push((build.clone(), error.clone()));
        error
    };
    let mut ready = Vec::new();
    for check in checks {
        let obstacle = match check.needs.iter().find_map(|need| missing.get(need)) {
            Some(reason) if is_ci => Some(Outcome::Failed(format!("needs {reason}"))),
            Some(reason) => Some(Outcome::Skipped(format!("needs {reason}"))),
            None => check.builds.iter().find_map(&mut build_error).map(Outcome::Failed),
        };
        match obstacle {
            Some(outcome) => finish(&check, outcome, Time::default())?,
            None => ready.push(check),
        }
    }
    Ok(ready)
}

/// Runs `work` for each check on its own thread, starting each one when the machine has capacity for it. Calls `report`
/// on the current thread with each result.
fn schedule<T: Send>(
    checks: &[Check],
    work: impl Fn(&Check) -> T + Sync,
    mut report: impl FnMut(&Check, T) -> Result<()>,
) -> Result<()> {
    let cores = thread::available_parallelism()?.get();
    let (sender, finished) = mpsc::channel();
    let mut waiting: Vec<&Check> = checks.iter().collect();
    let mut running: Vec<Load> = Vec::new();
    thread::scope(|scope| {
        loop {
            while let Some(next) = waiting.iter().position(|check| fits(check.load, &running, cores)) {
                let (check, sender, work) = (waiting.remove(next), sender.clone(), &work);
                println!("start  {}", check.name);
                running.push(check.load);
                scope.spawn(move || sender.send((check, work(check))));
            }
            if running.is_empty() {
                return Ok(());
            }
            let (check, result) = finished.recv()?;
            let slot = running.iter().position(|load| *load == check.load);
            running.remove(slot.expect("a finished check was running"));
            report(check, result)?;
        }
    })
}

/// Returns whether a check with scheduling class `load` can start, given the checks already running and the number of
/// CPU cores.
fn fits(load: Load, running: &[Load], cores: usize) -> bool {
    let count = |load| running.iter().filter(|other| **other == load).count();
    match load {
        Load::Background => count(Load::Background) < cores,
        Load::Shared => count(Load::Exclusive) == 0 && count(Load::Shared) < cores,
        Load::Exclusive => count(Load::Exclusive) + count(Load::Shared) == 0,
    }
}

/// Runs `step` under a supervisor and adds its duration to `time`. Fails if the step does.
fn supervise(workspace: &Workspace, step: &Step, stdout: Stdio, stderr: Stdio, time: &mut Time) -> Result<()> {
    let started = Instant::now();
    let (output, cpu) = supervisor::run(workspace, step, stdout, stderr)?;
    time.wall += started.elapsed();
    time.cpu += cpu;
    ensure!(output.status.success(), "`{step}`: {}", output.status);
    Ok(())
}

/// Runs a check, writes its output to the file `log` and adds its duration to `time`. Returns a summary: the number of
/// Rust tests that passed or, for other checks, the last line of output.
fn execute(workspace: &Workspace, check: &Check, log: &Path, time: &mut Time) -> Result<String> {
    let file = File::options().create(true).append(true).open(log)?;
    // The check's processes inherit the lock, so a new run waits while those of an interrupted run are still stopping.
    if let Err(TryLockError::WouldBlock) = file.try_lock() {
        println!("wait   {} (another run of this check has not ended)", check.name);
        file.lock()?;
    }
    file.set_len(0)?;
    for step in &check.steps {
        let mut prioritized = step.clone();
        if check.load == Load::Background {
            prioritized.words.splice(..0, Step::new("nice -n 19").words);
        }
        supervise(
            workspace,
            &prioritized,
            file.try_clone()?.into(),
            file.try_clone()?.into(),
            time,
        )?;
    }
    let output = read_log(log);
    match passed_tests(&output) {
        // A filter that matches nothing after a rename would otherwise pass forever.
        Some(0) => anyhow::bail!("`{}` ran no test", check.commands()),
        Some(count) => Ok(format!("{count} tests")),
        None => Ok(output.trim().lines().last().unwrap_or_default().to_owned()),
    }
}

fn read_log(log: &Path) -> String {
    String::from_utf8_lossy(&fs::read(log).unwrap_or_default()).into_owned()
}

/// Returns the total number of passed tests in the `test result:` lines of `cargo test` output, or `None` if there are
/// no such lines.
fn passed_tests(output: &str) -> Option<usize> {
    let passed = |line: &str| {
        line.strip_prefix("test result: ok. ")?
            .split(' ')
            .next()?
            .parse::<usize>()
            .ok()
    };
    output.lines().filter_map(passed).reduce(|sum, count| sum + count)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn totals(title: &str, is_ci: bool) -> Totals {
        let absent = Prerequisite::Program("a-program-that-no-machine-has", "a test fixture");
        let checks = vec![
            Check::new("passes", [Step::new("echo test result: ok. 2 passed")]).load(Load::Background),
            Check::new("fails", [Step::new("false"), Step::new("true")]).load(Load::Exclusive),
            Check::new("matches-no-test", [Step::new("echo test result: ok. 0 passed")]),
            Check::new("lacks-a-tool", [Step::new("true")]).needs(&[absent]),
        ];
        run_checks(&Workspace::load().unwrap(), title, checks, is_ci, &mut |_, _, _| Ok(())).unwrap()
    }

    #[test]
    fn a_missing_tool_is_counted_as_a_skip_outside_ci() {
        let Totals {
            passed,
            failed,
            skipped,
        } = totals("self-test-local", false);
        assert_eq!((passed, failed, skipped), (1, 2, 1));
    }

    #[test]
    fn a_missing_tool_is_a_failure_in_ci() {
        let Totals {
            passed,
            failed,
            skipped,
        } = totals("self-test-ci", true);
        assert_eq!((passed, failed, skipped), (1, 3, 0));
    }

    #[test]
    fn only_background_checks_run_beside_an_exclusive_one() {
        use Load::{Background, Exclusive, Shared};
        assert!(fits(Exclusive, &[Background, Background], 2) && fits(Background, &[Exclusive], 2));
        assert!(!fits(Exclusive, &[Shared], 2) && !fits(Shared, &[Exclusive], 2));
        assert!(fits(Shared, &[Shared], 2) && !fits(Shared, &[Shared, Shared], 2));
    }
}
