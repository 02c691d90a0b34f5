//! Failover and membership changes on loopback, with real-time deadlines: `cargo xtask suite failover`. Needs no root.

use tokio::sync::{Mutex, MutexGuard};

mod failover;
mod membership;
mod routing_failover;

/// Returns a guard that makes the tests run one at a time, because they check real-time deadlines.
async fn alone() -> MutexGuard<'static, ()> {
    static ONE: Mutex<()> = Mutex::const_new(());
    ONE.lock().await
}
