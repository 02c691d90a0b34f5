//! The lab, a disposable sandbox for injecting network, disk and clock faults.
//!
//! The harness re-executes itself in new network, mount and PID namespaces. PID 1 in the lab is a shell that waits for
//! the harness and reaps orphaned processes. The shell exits when the harness finishes or the outer process dies. The
//! kernel then kills every process in the lab and removes its devices, routes, firewall rules and mounts.
//!
//! A lab has no access to outside networks and no name resolution.

pub mod clock;
pub mod disk;
pub mod net;

use std::env;
use std::ffi::{OsStr, OsString};
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

/// The environment variable used to detect whether a process runs inside the test sandbox. It holds the ID of the
/// original network namespace, which differs from the sandbox's.
const MARKER: &str = "KAIWA_LAB";

const NAMESPACES: [&str; 6] = ["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// The shell script that runs as PID 1 of the test sandbox.
///
/// The final `exit` stops the shell from replacing itself with the harness, which as PID 1 would ignore signals and
/// leave orphans unreaped.
///
/// Each sandbox has its own `/dev/shm` for libfaketime. That library names shared memory objects by PID, which is not
/// unique across sandboxes, and leaves them behind when a process is killed.
const FIRST_PROCESS: &str = r#"set -e
mkdir -p /run/netns
mount -t tmpfs -o mode=755 lab /run/netns
mount -t tmpfs lab /dev/shm
ip link set lo up
set +e
"$@"
exit $?"#;

/// Re-executes this program with the same arguments inside a lab (a sandbox of Linux namespaces), and exits with its
/// status. Returns immediately if the process is already inside one.
///
/// Call this first, on the main thread, because the sandbox is destroyed when the thread that created it exits.
///
/// # Errors
/// Returns an error if a prerequisite is missing (see [`is_possible`]) or the sandbox cannot be started.
pub fn enter() -> Result<()> {
    if is_inside()? {
        return Ok(());
    }
    is_possible().map_err(anyhow::Error::msg)?;
    let status = in_fresh_namespaces(&own_name_space()?)
        .arg(env::current_exe().context("cannot find the current executable")?)
        .args(env::args_os().skip(1))
        .status()
        .context("cannot start the lab")?;
    let signal = status.signal().map(|number| 128 + number);
    std::process::exit(status.code().or(signal).unwrap_or(1))
}

/// Raises the CPU scheduling priority of this process. Threads and processes that it starts later inherit the priority.
///
/// Otherwise, other work such as a compilation can make debug builds of the nodes miss their 300 ms election timeout,
/// causing unplanned elections. Call this inside the test sandbox, before starting threads.
///
/// # Errors
/// Returns an error if the kernel denies the change, for example because the process lacks `CAP_SYS_NICE`.
pub fn raise_priority() -> Result<()> {
    const NICE: i32 = -15;
    rustix::process::setpriority_process(None, NICE).context("cannot raise the scheduling priority")?;
    // With autogroups, the kernel divides the CPU among sessions first. Start a new session to leave the caller's
    // priority unchanged.
    let autogroup = Path::new("/proc/self/autogroup");
    if autogroup.exists() {
        rustix::process::setsid().context("cannot start a session")?;
        std::fs::write(autogroup, NICE.to_string()).context("cannot raise the priority of the session")?;
    }
    Ok(())
}

/// Returns whether this process runs inside a lab, the namespace sandbox that [`enter`] creates.
///
/// # Errors
/// Returns an error if `/proc/self/ns/net` cannot be read.
pub fn is_inside() -> Result<bool> {
    let here = own_name_space()?;
    Ok(env::var_os(MARKER).is_some_and(|outside| outside != here))
}

/// Checks that this machine can create a lab, the namespace sandbox that chaos tests run in.
///
/// # Errors
/// Returns an explanation if the process is not root, a required tool or `/dev/net/tun` is missing, or a trial sandbox
/// fails to start.
pub fn is_possible() -> Result<(), String> {
    if !rustix::process::geteuid().is_root() {
        return Err("The chaos lab must be run as root.".into());
    }
    for name in ["setpriv", "unshare", "nsenter", "mount", "ip", "ss", "nft"] {
        if !is_installed(name) {
            return Err(format!("The chaos lab needs `{name}`, which is not installed."));
        }
    }
    if !Path::new("/dev/net/tun").exists() {
        return Err("The chaos lab needs /dev/net/tun, which does not exist.".into());
    }
    let trial = in_fresh_namespaces(OsStr::new("trial"))
        .args(["nft", "list", "tables"])
        .stdin(Stdio::null())
        .output()
        .map_err(|error| format!("The chaos lab cannot be started: {error}."))?;
    if !trial.status.success() {
        let stderr = String::from_utf8_lossy(&trial.stderr);
        return Err(format!(
            "The chaos lab's namespaces cannot be set up: {}.",
            stderr.trim()
        ));
    }
    Ok(())
}

fn is_installed(name: &str) -> bool {
    let path = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&path).any(|dir| dir.join(name).is_file())
}

/// Builds a command that runs a program in new network, mount and PID namespaces. The caller appends the program and
/// its arguments.
///
/// `unshare` ignores SIGINT and SIGTERM while it waits, so it is set up to receive SIGKILL when this process dies.
fn in_fresh_namespaces(outside: &OsStr) -> Command {
    let mut command = Command::new("setpriv");
    command
        .args(["--pdeathsig", "KILL", "unshare"])
        .args(NAMESPACES)
        .args(["sh", "-c", FIRST_PROCESS, "lab"])
        .env(MARKER, outside);
    command
}

fn own_name_space() -> Result<OsString> {
    let link = std::fs::read_link("/proc/self/ns/net").context("cannot read /proc/self/ns/net")?;
    Ok(link.into_os_string())
}

/// Runs a command to completion with `input` on stdin, and returns its stdout.
pub(crate) fn run(mut command: Command, input: &str) -> Result<String> {
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
    let mut stdin = child.stdin.take().context("the child process has no stdin pipe")?;
    let written = stdin.write_all(input.as_bytes());
    drop(stdin);
    let output = child
        .wait_with_output()
        .with_context(|| format!("cannot wait for {command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}\n{input}",
        String::from_utf8_lossy(&output.stderr).trim()
    );
    // Checked last, because the command's stderr is more informative than a broken pipe.
    written.with_context(|| format!("cannot write to {command:?}"))?;
    String::from_utf8(output.stdout).context("the command's output is not UTF-8")
}
