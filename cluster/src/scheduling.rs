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
