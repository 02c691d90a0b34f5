//! Clock faults for a child process, injected by preloading libfaketime.
//!
//! The library reads the offset and rate from a control file. Usually only the wall clock jumps and drifts while the
//! monotonic clock runs normally, as when an operator sets the system time. libfaketime has these limitations:
//!
//! - If only the wall clock is faked, waiting for an absolute monotonic time fails (`clock_nanosleep` with
//!   `TIMER_ABSTIME`, which Python's `sleep` uses). Relative sleeps and polls are affected by the drift: on a clock
//!   that is 20% fast, a `thread::sleep` of 200 ms ends after 170 ms. Tokio checks the clock when it wakes and
//!   continues waiting.
//! - If all clocks are faked, the monotonic clock has a different origin than the kernel's. Standard library waits that
//!   pass an absolute deadline to the kernel (`Condvar::wait_timeout`, `park_timeout`, `recv_timeout`) never time out.
//!   Tokio's timers still work.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result};

const LIBRARY: &str = "faketime/libfaketimeMT.so.1";
const MILLION: i128 = 1_000_000;

/// The clocks of a process that libfaketime alters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AffectedClocks {
    /// Only the wall clock. The monotonic clock runs normally.
    Wall,
    /// Both the wall clock and the monotonic clock. A real monotonic clock never jumps, so use this only for drift, and
    /// only with programs that use Tokio for all timeouts.
    All,
}

/// A fake clock for one child process, with an adjustable offset and drift.
pub struct Clock {
    library: PathBuf,
    file: PathBuf,
    hands: AffectedClocks,
    offset_us: i64,
    drift_ppm: i32,
    /// The start time of the process, from which libfaketime accumulates drift.
    began: Instant,
}

/// Checks that clock faults can be injected on this machine.
///
/// # Errors
/// Returns a sentence that explains the problem if libfaketime is not installed.
pub fn is_possible() -> Result<(), String> {
    match library() {
        Some(_) => Ok(()),
        None => Err(format!(
            "Clock faults need libfaketime, but /usr/lib/*/{LIBRARY} does not exist."
        )),
    }
}

fn library() -> Option<PathBuf> {
    let dirs = ["/usr/lib", "/usr/lib64", "/usr/local/lib"].map(PathBuf::from);
    let below = dirs.iter().filter_map(|dir| fs::read_dir(dir).ok());
    let below: Vec<_> = below.flatten().flatten().map(|entry| entry.path()).collect();
    dirs.into_iter()
        .chain(below)
        .map(|dir| dir.join(LIBRARY))
        .find(|path| path.is_file())
}

impl Clock {
    /// Creates a clock with no offset or drift. Its control file is stored in the directory `dir`, which no other
    /// clock may use.
    ///
    /// # Errors
    /// Returns an error if libfaketime is not installed or the control file cannot be written.
    pub fn make(dir: &Path, hands: AffectedClocks) -> Result<Self> {
        let clock = Self {
            library: library().context("libfaketime is not installed")?,
            file: dir.join("faketime"),
            hands,
            offset_us: 0,
            drift_ppm: 0,
            began: Instant::now(),
        };
        clock.write()?;
        Ok(clock)
    }

    /// Sets the environment of `command` so that its process uses this clock.
    ///
    /// Call this just before each start of the process. The new process inherits the offset that the previous one
    /// accumulated.
    ///
    /// # Errors
    /// Returns an error if the control file cannot be written.
    pub fn dress(&mut self, command: &mut Command) -> Result<()> {
        self.offset_us = self.error_us();
        self.began = Instant::now();
        self.write()?;
        command.envs(self.environment());
        Ok(())
    }

    /// Steps the clock forward by `by_ms` milliseconds, or backward if the value is negative.
    ///
    /// # Errors
    /// Returns an error if the control file cannot be written.
    pub fn jump(&mut self, by_ms: i64) -> Result<()> {
        self.offset_us += by_ms * 1000;
        self.write()
    }

    /// Makes the clock gain `ppm` microseconds per second from now on, or lose them if the value is negative. The clock
    /// does not jump.
    ///
    /// # Errors
    /// Returns an error if the control file cannot be written.
    pub fn drift(&mut self, ppm: i32) -> Result<()> {
        let error_us = self.error_us();
        self.drift_ppm = ppm;
        self.offset_us = error_us - self.drifted_us();
        self.write()
    }

    /// Steps the clock back to the correct time and stops any drift.
    ///
    /// # Errors
    /// Returns an error if the control file cannot be written.
    pub fn heal(&mut self) -> Result<()> {
        (self.offset_us, self.drift_ppm) = (0, 0);
        self.write()
    }

    /// Returns the current offset from real time in milliseconds. The offset is positive if the clock is ahead.
    pub fn error_ms(&self) -> i64 {
        self.error_us() / 1000
    }

    fn error_us(&self) -> i64 {
        self.offset_us + self.drifted_us()
    }

    fn drifted_us(&self) -> i64 {
        let since_us = self.began.elapsed().as_micros() as i128;
        (since_us * i128::from(self.drift_ppm) / MILLION) as i64
    }

    fn environment(&self) -> Vec<(&'static str, OsString)> {
        let mut preload = self.library.clone().into_os_string();
        if let Some(others) = env::var_os("LD_PRELOAD").filter(|others| !others.is_empty()) {
            preload.push(":");
            preload.push(others);
        }
        let mut all = vec![
            ("LD_PRELOAD", preload),
            ("FAKETIME_TIMESTAMP_FILE", self.file.clone().into_os_string()),
            // Reread the file on every clock call (about 3 µs), so that a jump takes effect immediately.
            ("FAKETIME_NO_CACHE", "1".into()),
            ("NO_FAKE_STAT", "1".into()),
        ];
        if self.hands == AffectedClocks::Wall {
            all.push(("FAKETIME_DONT_FAKE_MONOTONIC", "1".into()));
            all.push(("DONT_FAKE_MONOTONIC", "1".into())); // the variable's older name
        }
        all
    }

    /// Writes the current offset and rate to libfaketime's control file. The file is replaced atomically because the
    /// child process may read it at any time. The rate is always included, because libfaketime would otherwise keep the
    /// previous one.
    fn write(&self) -> Result<()> {
        let sign = if self.offset_us < 0 { '-' } else { '+' };
        let (offset_s, offset_us) = (self.offset_us.abs() / 1_000_000, self.offset_us.abs() % 1_000_000);
        let rate = 1.0 + f64::from(self.drift_ppm) / 1_000_000.0;
        let new = self.file.with_extension("new");
        fs::write(&new, format!("{sign}{offset_s}.{offset_us:06} x{rate:.6}\n"))
            .and_then(|()| fs::rename(&new, &self.file))
            .with_context(|| format!("cannot write the clock control file {}", self.file.display()))
    }
}
