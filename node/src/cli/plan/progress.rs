//! Progress and notes on standard error.

use std::fmt::Display;
use std::io::{IsTerminal, Write, stderr};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use planning::Control;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn note(text: impl Display) {
    let _ = writeln!(stderr(), "{text}");
}

/// A percentage that is updated in place on a terminal, and printed in steps of ten elsewhere.
#[derive(Default)]
pub(super) struct Progress {
    shown: String,
}

impl Progress {
    pub(super) fn show(&mut self, label: &str, percent: u8) {
        let text = match stderr().is_terminal() {
            true => format!("\r\x1b[K{label}: {percent}%"),
            false => format!("{label}: {}%\n", percent / 10 * 10),
        };
        if text != self.shown {
            let _ = write!(stderr(), "{text}");
            self.shown = text;
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown.starts_with('\r') {
            let _ = write!(stderr(), "\r\x1b[K");
        }
    }
}

/// Runs `work` while another thread shows its progress.
pub(super) fn with_progress<T>(label: &str, work: impl FnOnce(&Control) -> T) -> T {
    let control = &Control::default();
    std::thread::scope(|scope| {
        let (_running, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            let mut progress = Progress::default();
            while ended.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                progress.show(label, control.percent());
            }
        });
        work(control)
    })
}
