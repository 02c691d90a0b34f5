//! Runs a command so that none of its processes outlives it or xtask, and measures their CPU time.
//!
//! The supervisor is a second xtask process between xtask and the command. It is a subreaper (see
//! `PR_SET_CHILD_SUBREAPER` in `prctl(2)`), so it also finds processes that were orphaned or started their own session.
//! Its standard input is a socket to xtask, which closes however xtask ends, even by SIGKILL. xtask therefore needs no
//! signal handler, and cannot mistake an interrupted command for a finished one.

use std::io::{self, Read};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{self, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use anyhow::{Context, Result, anyhow};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, kill_process_group, set_child_subreaper, wait};

use crate::Workspace;
use crate::runner::Step;

/// The environment variable that makes xtask a supervisor. It holds the command line as a JSON array.
const COMMAND: &str = "XTASK_SUPERVISED_COMMAND";

/// The time that an interrupted command has to clean up.
const INTERRUPT_GRACE: Duration = Duration::from_secs(10);

/// The time between SIGTERM and SIGKILL for the processes that a command leaves behind.
const TERMINATE_GRACE: Duration = Duration::from_secs(2);

/// The supervisor's reply: the command's raw wait status and CPU time, or an error message.
type Report = Result<(i32, Duration), String>;

/// Runs `step` without input, and stops any process that it leaves behind. Returns its output, and the user and system
/// CPU time of all its processes.
///
/// # Errors
///
/// Returns an error if the command cannot be started, or if the supervisor is killed.
pub(crate) fn run(workspace: &Workspace, step: &Step, stdout: Stdio, stderr: Stdio) -> Result<(Output, Duration)> {
    let (socket, child) = spawn(workspace, step, stdout, stderr)?;
    let mut output = child.wait_with_output()?;
    let report: Report = serde_json::from_reader(&socket)
        .with_context(|| format!("the supervisor of `{step}` ended without a result ({})", output.status))?;
    let (status, cpu) = report.map_err(|error| anyhow!(error))?;
    output.status = ExitStatus::from_raw(status);
    Ok((output, cpu))
}

fn spawn(workspace: &Workspace, step: &Step, stdout: Stdio, stderr: Stdio) -> Result<(UnixStream, process::Child)> {
    // Unlike the executable's path, this link still works after a build has replaced the file.
    let mut supervisor = Step::new("/proc/self/exe").env(COMMAND, serde_json::to_string(&step.words)?);
    supervisor.environment.extend(step.environment.clone());
    if cfg!(test) {
        supervisor = supervisor.args(["--quiet", "--exact", "supervisor::tests::entry_point"]);
    }
    let (ours, theirs) = UnixStream::pair()?;
    let mut command = workspace.command(&supervisor);
    command.stdin(OwnedFd::from(theirs)).stdout(stdout).stderr(stderr);
    // In its own process group, the supervisor survives a signal to xtask's group, such as Ctrl-C.
    let child = command.process_group(0).spawn();
    Ok((ours, child.with_context(|| format!("cannot start `{step}`"))?))
}

/// If [`run`] started this process, supervises the command and exits. Otherwise returns immediately.
pub(crate) fn take_over_if_requested() {
    let Ok(words) = env::var(COMMAND) else { return };
    let report: Report = supervise(&words).map_err(|error| format!("{error:#}"));
    let socket = io::stdin().as_fd().try_clone_to_owned().map(UnixStream::from);
    let is_sent = socket.is_ok_and(|socket| serde_json::to_writer(socket, &report).is_ok());
    process::exit(i32::from(!is_sent));
}

fn supervise(words: &str) -> Result<(i32, Duration)> {
    let words: Vec<String> = serde_json::from_str(words)?;
    set_child_subreaper(Some(getpid()))?;
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).env_remove(COMMAND).stdin(Stdio::null());
    let child = command.process_group(0).spawn();
    let leader = Pid::from_child(&child.with_context(|| format!("cannot start {}", words[0]))?);
    thread::spawn(move || {
        // xtask never writes, so this returns only when xtask has ended.
        let _ = io::stdin().read_to_end(&mut Vec::new());
        // Scripts run their cleanup code on SIGINT, but usually not on SIGTERM.
        let _ = kill_process_group(leader, Signal::INT);
        thread::sleep(INTERRUPT_GRACE);
        let _ = kill_process(leader, Signal::KILL);
    });
    let status = loop {
        match wait(WaitOptions::empty()) {
            Ok(Some((pid, status))) if pid == leader => break status.as_raw(),
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    };
    stop_descendants()?;
    Ok((status, children_cpu()?))
}

/// Stops and reaps this process's children until it has none. It inherits the children of each one that ends.
fn stop_descendants() -> Result<()> {
    let started = Instant::now();
    let mut terminated = Vec::new();
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some(_)) => continue,
            Ok(None) => {}
            Err(Errno::CHILD) => return Ok(()),
            Err(error) => return Err(error.into()),
        }
        for child in children()? {
            if started.elapsed() > TERMINATE_GRACE {
                kill_process(child, Signal::KILL)?;
            } else if !terminated.contains(&child) {
                kill_process(child, Signal::TERM)?;
                terminated.push(child);
            }
        }
        thread::sleep(Duration::from_millis(20));
    }
}

fn children() -> Result<Vec<Pid>> {
    const PARENT: usize = 4;
    let child = |entry: fs::DirEntry| {
        let name = entry.file_name().into_string().ok()?;
        let pid = Pid::from_raw(name.parse().ok()?)?;
        (stat_field(&name, PARENT)? == u64::from(process::id())).then_some(pid)
    };
    Ok(fs::read_dir("/proc")?.flatten().filter_map(child).collect())
}

/// Returns the user and system CPU time of the children that this process has waited for, and of their descendants.
///
/// # Errors
///
/// Returns an error if `/proc` is not mounted.
pub(crate) fn children_cpu() -> Result<Duration> {
    const CHILDREN_TIMES: [usize; 2] = [16, 17];
    /// The unit of times in `/proc` (`USER_HZ`), which does not depend on the kernel's configuration.
    const TICK_MS: u64 = 10;
    let ticks: Option<u64> = CHILDREN_TIMES.iter().map(|field| stat_field("self", *field)).sum();
    Ok(Duration::from_millis(
        ticks.context("cannot read /proc/self/stat")? * TICK_MS,
    ))
}

/// Returns a field of `/proc/<process>/stat`, by its number in `proc_pid_stat(5)`.
fn stat_field(process: &str, number: usize) -> Option<u64> {
    let stat = fs::read(format!("/proc/{process}/stat")).ok()?;
    // The second field is the program's name in parentheses, which can contain any character.
    let stat = String::from_utf8_lossy(&stat);
    stat.rsplit_once(") ")?.1.split(' ').nth(number - 3)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::path::Path;

    use super::*;

    /// Stands in for `main` when the test binary starts itself as a supervisor.
    #[test]
    fn entry_point() {
        take_over_if_requested();
    }

    fn shell(script: &str) -> Step {
        Step::new("sh -c").args([script])
    }

    fn output(step: &Step) -> Result<(Output, Duration)> {
        run(&Workspace::load()?, step, Stdio::null(), Stdio::piped())
    }

    fn is_running(pid: &str) -> bool {
        Path::new("/proc").join(pid.trim()).exists()
    }

    #[test]
    fn reports_how_the_command_ended() {
        assert_eq!(output(&shell("exit 3")).unwrap().0.status.code(), Some(3));
        assert_eq!(output(&shell("kill -9 $$")).unwrap().0.status.signal(), Some(9));
        let error = output(&Step::new("no-such-program")).unwrap_err();
        assert!(error.to_string().starts_with("cannot start no-such-program"), "{error}");
    }

    #[test]
    fn counts_the_cpu_time_of_an_orphan_but_no_idle_time() {
        // The kernel kills the orphan after one second of CPU time, which ends `cat`.
        let (_, busy) = output(&shell("( (ulimit -t 1; while :; do :; done) & ) | cat")).unwrap();
        let (_, idle) = output(&shell("sleep 1")).unwrap();
        assert!(busy > Duration::from_millis(700), "{busy:?}");
        assert!(idle < Duration::from_millis(500), "{idle:?}");
    }

    #[test]
    fn kills_a_leftover_process_that_ignores_sigterm() {
        let (output, _) = output(&shell("trap '' TERM; setsid sleep 600 2>&- & echo $! >&2")).unwrap();
        assert!(output.status.success());
        assert!(!is_running(&String::from_utf8(output.stderr).unwrap()));
    }

    #[test]
    fn stops_all_processes_when_xtask_ends() {
        let step = shell("setsid sleep 600 & echo $$ $! >&2; wait");
        let (socket, mut child) = spawn(&Workspace::load().unwrap(), &step, Stdio::null(), Stdio::piped()).unwrap();
        let mut pids = String::new();
        BufReader::new(child.stderr.take().unwrap())
            .read_line(&mut pids)
            .unwrap();
        assert!(pids.split(' ').all(is_running));
        drop(socket);
        child.wait().unwrap();
        assert!(!pids.split(' ').any(is_running));
    }
}
