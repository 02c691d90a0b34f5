//! Checks that writes acknowledged by the log or the row store survive a power failure.
//!
//! A child process writes to an ext4 image and prints each acknowledgment. The test suspends it and copies the image.
//! The copy lacks everything that is still in the file system's page cache, like a disk after a power failure. Another
//! process then reads the mounted copy.
//!
//! Requires root, `mkfs.ext4` and loop devices.

mod disk;
mod roles;

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use self::disk::ImageDisk;
use self::roles::{DIR, ROLE};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

const CUTS: u64 = 10;
/// How long one write may take. A whole run has no limit, because the row store's threads have a low priority and are
/// many times slower on a busy machine.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

/// The entry point of the writer and reader child processes, not a real test.
#[test]
fn child() {
    if let (Ok(role), Ok(folder)) = (std::env::var(ROLE), std::env::var(DIR)) {
        roles::play(&role, Path::new(&folder));
    }
}

#[test]
#[ignore = "needs root and loop devices: cargo xtask suite storage"]
fn acknowledged_log_writes_survive_power_loss() {
    cut_the_power("log", 1);
}

#[test]
#[ignore = "needs root and loop devices: cargo xtask suite storage"]
fn rows_written_before_a_barrier_survive_power_loss() {
    cut_the_power("rows", 2);
}

#[test]
#[ignore = "needs root and loop devices: cargo xtask suite storage"]
fn rows_survive_power_loss_during_compactions() {
    cut_the_power("compacted-rows", 3);
}

#[test]
#[ignore = "needs root and loop devices: cargo xtask suite storage"]
fn rows_imported_before_a_barrier_survive_power_loss() {
    cut_the_power("imports", 4);
}

#[test]
#[ignore = "needs root and loop devices: cargo xtask suite storage"]
fn rows_survive_power_loss_during_flushes_and_merges() {
    cut_the_power("merged-rows", 5);
}

#[test]
#[ignore = "needs root and loop devices: cargo xtask suite storage"]
fn rows_survive_power_loss_before_log_version_2() {
    cut_the_power("version-1-rows", 6);
}

fn cut_the_power(what: &str, seed: u64) {
    let mut random = SmallRng::seed_from_u64(seed);
    let disk = ImageDisk::create(256 << 20);
    let mut lost_controls = 0;
    for cut in 0..CUTS {
        let name = format!("run-{cut}");
        // Early cuts hit newly created files and directories. Later cuts hit file rotation.
        let wanted = if cut < 4 { cut } else { random.random_range(10..150) };
        let mut writer = Writer::start(what, &disk.dir().join(&name), cut);
        let promised = writer.run_until(wanted);
        // This control file is never synced. Losing it shows that the simulated power failure works.
        std::fs::write(disk.dir().join(format!("control-{cut}")), "unsynced").unwrap();
        let promised = writer.stop(promised);
        let copy = disk.copy_as_if_the_power_failed();
        drop(writer);
        let control = std::fs::read(copy.dir().join(format!("control-{cut}")));
        lost_controls += u64::from(control.map_or(true, |content| content != b"unsynced"));
        let found = read_back(what, &copy.dir().join(&name), cut);
        for (kind, promised) in &promised {
            let found = found.iter().find(|(found, _)| found == kind).map(|(_, number)| *number);
            assert!(
                found >= Some(*promised),
                "{what}, cut {cut}: {kind} {promised} was acknowledged, found {found:?}"
            );
        }
        std::fs::remove_dir_all(disk.dir().join(&name)).unwrap();
    }
    assert!(
        lost_controls >= CUTS / 2,
        "only {lost_controls} of {CUTS} cuts lost unsynced data, so the simulated power failure is ineffective"
    );
}

/// The highest sequence number that the writer process has acknowledged for each kind of write, such as
/// `("entries", 17)`. These writes must survive a power failure.
type Promises = Vec<(String, u64)>;

/// A child process that writes continuously and prints a line for each acknowledged write.
struct Writer {
    child: Child,
    lines: Receiver<(String, u64)>,
}

impl Writer {
    fn start(what: &str, dir: &Path, cut: u64) -> Self {
        let mut child = role_command(&format!("write-{what}"), dir, cut)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (sender, lines) = mpsc::channel();
        let output = BufReader::new(child.stdout.take().unwrap());
        thread::spawn(move || {
            for promise in output
                .lines()
                .map_while(Result::ok)
                .filter_map(|line| roles::parse(&line))
            {
                if sender.send(promise).is_err() {
                    return;
                }
            }
        });
        Self { child, lines }
    }

    /// Waits until the writer process has acknowledged `count + 1` writes. Returns the latest acknowledgment for each
    /// kind of write.
    fn run_until(&mut self, count: u64) -> Promises {
        let mut promises = Promises::new();
        for _ in 0..=count {
            match self.lines.recv_timeout(WRITE_TIMEOUT) {
                Ok(promise) => keep(&mut promises, promise),
                Err(error) => panic!("the writer stalled after {promises:?}: {error}\n{}", self.threads()),
            }
        }
        promises
    }

    /// Lists the writer's threads with the kernel function that each waits in, which tells a slow disk from a deadlock.
    fn threads(&self) -> String {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", self.child.id()));
        let lines = tasks.into_iter().flatten().flatten().map(|task| {
            let read = |name| std::fs::read_to_string(task.path().join(name)).unwrap_or_default();
            format!("{}: {}", read("comm").trim(), read("wchan"))
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    /// Suspends the writer process with SIGSTOP. Returns `promises`, updated with the acknowledgments that were printed
    /// but not yet read.
    fn stop(&mut self, mut promises: Promises) -> Promises {
        signal(&self.child, rustix::process::Signal::STOP);
        while let Ok(promise) = self.lines.recv_timeout(Duration::from_millis(30)) {
            keep(&mut promises, promise);
        }
        promises
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Records an acknowledged write in `promises`, replacing the previous entry for the same kind of write.
fn keep(promises: &mut Promises, promise: (String, u64)) {
    promises.retain(|(kind, _)| *kind != promise.0);
    promises.push(promise);
}

fn signal(child: &Child, signal: rustix::process::Signal) {
    let pid = rustix::process::Pid::from_raw(i32::try_from(child.id()).unwrap()).unwrap();
    rustix::process::kill_process(pid, signal).unwrap();
}

fn read_back(what: &str, dir: &Path, cut: u64) -> Promises {
    let output = role_command(&format!("read-{what}"), dir, cut)
        .stderr(Stdio::piped())
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{what}, cut {cut}: {text}\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    text.lines().filter_map(roles::parse).collect()
}

/// Builds a command that runs this test binary as a child process in the given role.
fn role_command(role: &str, dir: &Path, cut: u64) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .args(["--exact", "power_cut::child", "--nocapture"])
        .env(ROLE, role)
        .env(DIR, dir);
    command
        .env(roles::SIZES, if cut % 5 == 4 { "large" } else { "small" })
        .stdin(Stdio::null());
    command
}
