//! Progress reporting and cancellation of long computations.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// The error of a computation that was stopped by [`Control::cancel`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the computation was canceled")]
pub struct Canceled;

/// The state that a computation shares with the thread that supervises it.
#[derive(Debug, Default)]
pub struct Control {
    percent: AtomicU8,
    canceled: AtomicBool,
}

impl Control {
    /// Asks the computation to stop.
    pub fn cancel(&self) {
        self.canceled.store(true, Ordering::Relaxed);
    }

    /// Returns the progress from 0 to 100. It never decreases.
    pub fn percent(&self) -> u8 {
        self.percent.load(Ordering::Relaxed)
    }

    /// Records that `fraction` of the work, from 0 to 1, is done.
    ///
    /// # Errors
    ///
    /// Fails if the computation must stop.
    pub fn report(&self, fraction: f64) -> Result<(), Canceled> {
        let percent = (fraction.clamp(0.0, 1.0) * 100.0) as u8;
        self.percent.fetch_max(percent, Ordering::Relaxed);
        match self.canceled.load(Ordering::Relaxed) {
            true => Err(Canceled),
            false => Ok(()),
        }
    }
}
