//! Helpers that let other tasks and threads run first.

use std::task::Poll;

use tokio::runtime::{Handle, RuntimeFlavor};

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
pub(crate) fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Lowers the priority of the current thread and the threads that it spawns. An unprivileged process cannot undo this.
pub(crate) fn yield_to_foreground(nice: i32) {
    // On Linux, `PRIO_PROCESS` applies to a single thread, and ID 0 means the caller.
    if let Err(error) = rustix::process::setpriority_process(None, nice) {
        tracing::debug!(%error, "failed to lower the thread's priority");
    }
}
