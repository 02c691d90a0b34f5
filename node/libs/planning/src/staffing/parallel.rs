//! Runs independent parts of a calculation on several threads.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::output::StaffingError;
use crate::control::Control;

/// Returns the results of `task` for `0..count` in order, and advances the progress through the range `progress`.
///
/// The threads are started here instead of taken from a pool, so that they inherit the caller's scheduling priority.
pub(super) fn map<T: Send>(
    count: usize,
    threads: usize,
    control: &Control,
    progress: Range<f64>,
    task: impl Fn(usize) -> Result<T, StaffingError> + Sync,
) -> Result<Vec<T>, StaffingError> {
    let (next, done) = (AtomicUsize::new(0), AtomicUsize::new(0));
    let work = || -> Result<Vec<(usize, T)>, StaffingError> {
        let mut results = Vec::new();
        loop {
            let index = next.fetch_add(1, Ordering::Relaxed);
            if index >= count {
                return Ok(results);
            }
            results.push((index, task(index)?));
            let fraction = (done.fetch_add(1, Ordering::Relaxed) + 1) as f64 / count as f64;
            control.report(progress.start + fraction * (progress.end - progress.start))?;
        }
    };
    std::thread::scope(|scope| {
        let others: Vec<_> = (1..threads.min(count)).map(|_| scope.spawn(work)).collect();
        let mut results = work()?;
        for thread in others {
            results.extend(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?);
        }
        results.sort_by_key(|(index, _)| *index);
        Ok(results.into_iter().map(|(_, result)| result).collect())
    })
}
