//! Letting others go first, without a timer and without a call to the system.

use std::task::Poll;

/// Goes on when the tasks that are ready now have had their turn: at once, if there are none. tokio runs a task that is woken before
/// all others, so that who gathers work would find one piece at a time.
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

/// Lowers the priority of this thread alone, and of those that it starts. For good: few may raise it again.
pub(crate) fn yield_to_foreground(nice: i32) {
    // To Linux a thread is a process of this kind, and 0 the caller.
    if let Err(error) = rustix::process::setpriority_process(None, nice) {
        tracing::debug!(%error, "a thread keeps its priority");
    }
}
