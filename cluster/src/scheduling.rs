//! Helpers that let other tasks and threads run first.

use std::task::Poll;

/// Yields to the tasks that are already runnable, without a timer or a system call.
///
/// Tokio runs a newly woken task before all others. A task that batches work should yield first, or it would find only
/// one item at a time.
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

/// Lowers the priority of the current thread and the threads that it spawns. An unprivileged process cannot undo this.
pub(crate) fn yield_to_foreground(nice: i32) {
    // On Linux, `PRIO_PROCESS` applies to a single thread, and ID 0 means the caller.
    if let Err(error) = rustix::process::setpriority_process(None, nice) {
        tracing::debug!(%error, "failed to lower the thread's priority");
    }
}
