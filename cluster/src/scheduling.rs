//! Helpers that let other tasks and threads run first.

use std::task::Poll;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use tokio::runtime::{Handle, RuntimeFlavor};

/// How long waiting for a lock may delay the other tasks of a thread.
const LOCK_WAIT_MAX: Duration = Duration::from_millis(1);
/// How long a [`Pacer`] keeps the CPU before it lets other threads run.
const PACER_SLICE: Duration = Duration::from_micros(200);

/// Lets the tasks that are already runnable run first, without using a timer or a system call.
///
/// Call this before collecting a batch of work. Tokio runs a newly woken task ahead of all others, so the task would
/// otherwise find only one item each time.
pub async fn yield_now() {
    let mut has_waited = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// Runs `work`, which may block for long. On a Tokio worker, first hands the worker's other tasks to another thread.
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Calls `work` through [`block_in_place`] if it `may_be_long`, and otherwise directly, which saves waking a thread.
pub fn block_in_place_if<T>(may_be_long: bool, work: impl FnOnce() -> T) -> T {
    let (mut work, mut result) = (Some(work), None);
    // Erasing the type compiles `work` and Tokio's code only once.
    let run: &mut dyn FnMut() = &mut || result = work.take().map(|work| work());
    if may_be_long {
        block_in_place(run)
    } else {
        run()
    }
    result.expect("the work has run")
}

/// Locks `lock` for writing. If that takes more than a moment, waits through [`block_in_place`].
pub fn write_lock<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    let soon = lock.try_write_for(LOCK_WAIT_MAX);
    soon.unwrap_or_else(|| block_in_place_if(true, || lock.write()))
}

/// Works like [`write_lock`] for reading.
pub fn read_lock<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    let soon = lock.try_read_for(LOCK_WAIT_MAX);
    soon.unwrap_or_else(|| block_in_place_if(true, || lock.read()))
}

/// Works like [`write_lock`] for a mutex.
pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    let soon = mutex.try_lock_for(LOCK_WAIT_MAX);
    soon.unwrap_or_else(|| block_in_place_if(true, || mutex.lock()))
}

/// Makes a long computation give way to other threads.
///
/// While all cores are busy, a thread that wakes can wait for milliseconds until another one's time slice ends, and a
/// message passes through several threads. A lower priority does not shorten that slice. It also suits neither Tokio's
/// blocking threads, which are reused, nor code that takes the state's lock.
///
/// A pacer waits for about as long as its thread works at most, so the work cannot starve on a saturated node.
#[derive(Debug)]
pub struct Pacer {
    next_yield: Instant,
}

impl Default for Pacer {
    fn default() -> Self {
        Self {
            next_yield: Instant::now() + PACER_SLICE,
        }
    }
}

impl Pacer {
    /// Lets waiting threads run, if that is due. Call it between small steps, while no lock is held.
    pub fn pace(&mut self) {
        self.pace_with(Instant::now(), || {
            std::thread::yield_now();
            Instant::now()
        });
    }

    /// `give_way` returns the time at which the thread runs again.
    fn pace_with(&mut self, now: Instant, give_way: impl FnOnce() -> Instant) {
        if now >= self.next_yield {
            let resumed = give_way();
            self.next_yield = resumed + PACER_SLICE.max(resumed - now);
        }
    }
}

/// Lowers the priority of the current thread and the threads that it spawns. An unprivileged process cannot undo this.
pub fn yield_to_foreground(nice: i32) {
    // On Linux, `PRIO_PROCESS` applies to a single thread, and ID 0 means the caller.
    if let Err(error) = rustix::process::setpriority_process(None, nice) {
        tracing::debug!(%error, "failed to lower the thread's priority");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pacer_works_for_a_slice_or_for_as_long_as_it_waited() {
        let start = Instant::now();
        let mut pacer = Pacer { next_yield: start };
        pacer.pace_with(start, || start);
        assert_eq!(pacer.next_yield, start + PACER_SLICE);
        pacer.pace_with(start + PACER_SLICE / 2, || panic!("the slice has not ended"));

        let (now, wait) = (start + PACER_SLICE, Duration::from_millis(10));
        pacer.pace_with(now, || now + wait);
        assert_eq!(pacer.next_yield, now + 2 * wait);
    }
}
