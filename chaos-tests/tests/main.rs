//! Failover and membership changes on loopback, with real-time deadlines: `cargo xtask suite failover`. Needs no root.

use tokio::sync::{Mutex, MutexGuard};

mod failover;
mod membership;
mod routing_failover;

/// Each of them has the machine for itself: their deadlines are those of people.
async fn alone() -> MutexGuard<'static, ()> {
    static ONE: Mutex<()> = Mutex::const_new(());
    ONE.lock().await
}
