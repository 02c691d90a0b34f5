//! Tests that the namespace sandbox (the lab) is torn down completely, however its process ends.

use std::env;
use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use chaos_tests::lab;
use chaos_tests::lab::net::{Host, Net};
use rustix::process::{Pid, Signal, kill_process, kill_process_group};

/// The duration that the tests pass to the `sleep` command, in seconds. It outlasts any test, and the unusual value
/// identifies the process by its command line.
const NAP: &str = "86413.77";

/// Implements the `hold` subcommand, which keeps a namespace sandbox alive until a test kills it. Prints `ready` after
/// starting a long `sleep` process in the sandbox.
pub(crate) fn hold() -> Result<()> {
    lab::enter()?;
    let net = Net::make(3)?;
    let mut sleeper = net.command_in(Host::Node(1), "sleep").arg(NAP).spawn()?;
    println!("ready");
    sleeper.wait()?;
    Ok(())
}

/// Implements the `leave` subcommand, which tests cleanup after a normal exit. It starts a `sleep` process in a new
/// namespace sandbox, then exits with status 42 without stopping it.
pub(crate) fn leave() -> Result<()> {
    lab::enter()?;
    let _orphan = Command::new("sleep").arg(NAP).stdout(Stdio::null()).spawn()?;
    std::process::exit(42)
}

fn this(arguments: &[&str]) -> Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.args(arguments);
    Ok(command)
}

/// Runs the named test in a child process that has its own namespace sandbox.
pub(crate) fn in_a_lab_of_its_own(name: &str) -> Result<()> {
    let status = this(&["inside", name])?.status()?;
    ensure!(status.success(), "{status}");
    Ok(())
}

pub(crate) fn killed() -> Result<()> {
    all_ends_when(|lab| {
        kill_process(pid(lab)?, Signal::KILL)?;
        Ok(())
    })
}

/// Tests that a namespace sandbox leaves nothing behind when interrupted. Covers SIGINT sent to the whole process
/// group, as with Ctrl-C, and SIGTERM sent to the launching process.
pub(crate) fn interrupted() -> Result<()> {
    all_ends_when(|lab| {
        kill_process_group(pid(lab)?, Signal::INT)?;
        Ok(())
    })?;
    all_ends_when(|lab| {
        kill_process(pid(lab)?, Signal::TERM)?;
        Ok(())
    })
}

pub(crate) fn status() -> Result<()> {
    let before = name_spaces()?;
    let status = this(&["leave"])?.status()?;
    ensure!(status.code() == Some(42), "{status}");
    until_nothing_is_left(&before)
}

fn pid(child: &Child) -> Result<Pid> {
    Pid::from_raw(i32::try_from(child.id())?).context("the child has an invalid PID")
}

fn all_ends_when(end: impl FnOnce(&Child) -> Result<()>) -> Result<()> {
    let before = name_spaces()?;
    // A shell's background jobs and their descendants ignore SIGINT, so restore the default action.
    let mut lab = Command::new("env");
    lab.arg("--default-signal=INT").arg(env::current_exe()?).arg("hold");
    let lab = lab.process_group(0).stdout(Stdio::piped()).spawn()?;
    let mut lab = Held(lab);
    let mut stdout = BufReader::new(lab.0.stdout.take().context("the child has no stdout pipe")?);
    let mut line = String::new();
    stdout.read_line(&mut line)?;
    ensure!(line == "ready\n", "expected `ready`, but the lab printed {line:?}");
    // Poll, because a process has no visible arguments during an exec.
    until(|| Ok(sleepers()? == 1), "the sleeping process to start")?;
    end(&lab.0)?;
    let mut ended = None;
    until(
        || {
            ended = lab.0.try_wait()?;
            Ok(ended.is_some())
        },
        "the lab to exit",
    )?;
    let status = ended.context("the lab has no exit status")?;
    ensure!(
        status.signal().is_some(),
        "expected the lab to be killed by a signal, but it ended with {status}"
    );
    stdout.read_to_string(&mut line)?; // returns once every process that holds the pipe has exited
    until_nothing_is_left(&before)
}

/// A guard that kills a child process when dropped, so that a failing test does not leave it running.
struct Held(Child);

impl Drop for Held {
    fn drop(&mut self) {
        let _it_may_have_ended = self.0.kill();
    }
}

/// Waits until a sandbox's processes have exited and only the network namespaces in `before` remain. Polling is needed
/// because the kernel removes namespaces asynchronously.
fn until_nothing_is_left(before: &[String]) -> Result<()> {
    until(
        || Ok(sleepers()? == 0 && name_spaces()? == before),
        "the lab's processes and namespaces to disappear",
    )
}

fn until(mut is_so: impl FnMut() -> Result<bool>, what: &str) -> Result<()> {
    let until = Instant::now() + Duration::from_secs(10);
    while !is_so()? {
        ensure!(Instant::now() < until, "timed out after 10 s waiting for {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}

/// Counts the running `sleep` processes that these tests started inside namespace sandboxes.
fn sleepers() -> Result<usize> {
    let processes = fs::read_dir("/proc")?.flatten();
    let commands = processes.filter_map(|process| fs::read(process.path().join("cmdline")).ok());
    // Match the last argument, because the process may still be `nsenter`.
    let expected = format!("\0{NAP}\0");
    Ok(commands
        .filter(|command| command.ends_with(expected.as_bytes()))
        .count())
}

/// Lists the named network namespaces outside the test sandbox, so that tests can detect leaked ones.
fn name_spaces() -> Result<Vec<String>> {
    let Ok(dir) = fs::read_dir("/run/netns") else {
        return Ok(Vec::new());
    };
    let names = dir.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect()
}
